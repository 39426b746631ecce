"""Keys in order: of a table's rows, and of its index entries.

    row      t | table id | primary key                      -> record of the other columns
    index    t | index id | indexed values | row key         -> (empty)
    unique   t | index id | indexed values                   -> row key

A transaction's keyspace already adds the prefix `t`, so the keys here begin with the id.

Most values stand in a key as they are stored. A type with an order or equality of its own stands there as its sort key
(query/values/keys.py), from which the value cannot be read back. The catalog records the format of each such part; the
empty format means the stored value, which is what releases before format 5 wrote for all types.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from decimal import Context, Decimal
from functools import partial
from operator import itemgetter
from typing import Any

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query._ext.values import only_item
from phantomdb.query.catalog.keys import id_prefix, id_range
from phantomdb.query.errors import NotInThatState
from phantomdb.query.values import MAX_DECIMAL_PRECISION, Kind, Type, Value
from phantomdb.query.values.keys import key_format, key_of

ID_BYTES = 4

Row = tuple[Value, ...]
ByteRange = tuple[bytes, bytes]  # start <= key < stop

_DIGITS = Context(prec=MAX_DECIMAL_PRECISION + 1)


def after(prefix: bytes) -> bytes:
    """The first key after all keys that begin with `prefix`. It always exists, because keys begin with an id."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes((head[-1] + 1,))


def picker(positions: Sequence[int]) -> Callable[[Sequence[Any]], Row]:
    """A function from a sequence to the tuple of its items at `positions`."""
    if len(positions) == 1:
        return partial(only_item, positions[0])
    if not positions:
        return lambda values: ()
    return itemgetter(*positions)


class SortKey(bytes):
    """What decoding a key gives in place of a value that stands there as its sort key. Encoding takes it back."""


def format_at(formats: Sequence[str], position: int) -> str:
    """The recorded format of a part of a key."""
    return formats[position] if position < len(formats) else ""


def finds_equal(type_: Type, recorded: str) -> bool:
    """Whether equal values of the type have the same bytes in keys of the recorded format."""
    return recorded == key_format(type_) or (not recorded and type_.is_canonical)


class OrderedKeys:
    """Keys of one table or index, ordered by values: encoding, decoding, ranges. `formats`: as the catalog records
    them. `conversions`: for each part, the function from a value to what the codec takes, or None."""

    __slots__ = (
        "_changes",
        "_restores",
        "codec",
        "conversions",
        "encode",
        "first_interval",
        "formats",
        "is_plain",
        "nulls_first",
        "prefix",
        "reversed",
        "start",
        "stop",
        "types",
    )

    def __init__(
        self,
        number: int,
        types: Sequence[Type],
        descending: Sequence[bool],
        nulls_first: Sequence[bool],
        formats: Sequence[str] = (),
    ) -> None:
        self.prefix = id_prefix(number)
        self.start, self.stop = id_range(number)
        self.types = tuple(types)
        self.reversed, self.nulls_first = tuple(descending), tuple(nulls_first)
        self.formats = tuple([format_at(formats, position) for position in range(len(types))])
        parts = list(zip(types, self.formats, strict=True))
        kinds = [Kind.BYTES if recorded else type_.kind for type_, recorded in parts]
        self.codec = KeyCodec(list(zip(map(int, kinds), descending, nulls_first, strict=True)))
        self.conversions = tuple([_conversion(type_, recorded) for type_, recorded in parts])
        self._changes = [(position, convert) for position, convert in enumerate(self.conversions) if convert]
        restores = [SortKey if recorded else _restoring(type_) for type_, recorded in parts]
        self._restores = [(position, restore) for position, restore in enumerate(restores) if restore]
        self.is_plain = not self._changes  # the codec takes the values unchanged
        # Equal intervals may have several adjacent keys: see holder().
        self.first_interval = next((at for at, kind in enumerate(kinds) if kind is Kind.INTERVAL), None)
        # values[, count] -> the key tuple without the prefix; `count` limits it to the first values
        self.encode: Callable[..., bytes] = self._encode_changed if self._changes else self.codec.encode

    def decode(self, key: bytes) -> tuple[Value, ...]:
        """The values in a whole key, which includes the prefix."""
        values: Row = self.codec.decode(key, ID_BYTES)  # type: ignore[assignment]
        if not self._restores:
            return values
        restored: list[Any] = list(values)
        for position, restore in self._restores:
            if restored[position] is not None:
                restored[position] = restore(restored[position])
        return tuple(restored)

    def restore(self, position: int) -> Callable[[Any], Any] | None:
        """The function that turns the codec's value at a position into the original; None if they are the same."""
        return next((restore for at, restore in self._restores if at == position), None)

    def _encode_changed(self, values: tuple[Value, ...], count: int | None = None) -> bytes:
        changed = list(values)
        for position, convert in self._changes:
            if position < len(changed) and changed[position] is not None:
                changed[position] = convert(changed[position])
        return self.codec.encode(changed, count)

    def prefix_of(self, values: Sequence[Value]) -> bytes:
        """The common prefix of all keys whose first values are `values`."""
        return self.prefix + self.encode(tuple(values), len(values)) if values else self.prefix

    def all_values(self) -> ByteRange:
        """The range of all entries, without those that mark arrays (IndexLayout.array_mark)."""
        return (self.prefix, self.prefix + b"\xff") if self.nulls_first[0] else (self.prefix + b"\x01", self.stop)

    def range(
        self,
        equal: Sequence[Value] = (),
        low: Value = None,
        high: Value = None,
        *,
        low_inclusive: bool = True,
        high_inclusive: bool = True,
        is_bounded: bool | None = None,
    ) -> ByteRange:
        """The range of keys whose first values are `equal` (None means NULL) and whose next value lies between `low`
        and `high` (None means no bound). If there is a bound, or `is_bounded`, a NULL in that column is excluded.
        Callers need not consider the column's sort direction."""
        if low is None and high is None and not is_bounded:
            prefix = self.prefix_of(equal)
            return prefix, after(prefix)
        at = len(equal)
        if self.reversed[at]:
            low, high, low_inclusive, high_inclusive = high, low, high_inclusive, low_inclusive
        edge = self.prefix_of((*equal, low))
        if low is not None:
            start = edge if low_inclusive else after(edge)
        else:
            start = after(edge) if self.nulls_first[at] else self.prefix_of(equal) + b"\x01"
        edge = self.prefix_of((*equal, high))
        if high is not None:
            stop = after(edge) if high_inclusive else edge
        else:
            stop = self.prefix_of(equal) + b"\xff" if self.nulls_first[at] else edge
        return start, max(start, stop)

    def class_range(self, equal: Sequence[Value], low: Value, high: Value) -> ByteRange:
        """The keys whose next value has the class of the bounds and lies between them, as documents compare. Works for
        values of any class. Bounds that are numbers are inclusive, since keys store numbers with another precision."""
        at, prefix = len(equal), self.prefix_of(equal)
        bound = low if low is not None else high
        first = self.codec.encode((*equal, bound), at + 1)[len(prefix) - len(self.prefix)]
        mask = 0xFF if self.reversed[at] else 0
        class_ = first ^ mask
        begin, end = (
            (0x20, 0x25) if 0x20 <= class_ <= 0x25 else (0x70, 0x71) if 0x70 <= class_ <= 0x71 else (class_, class_)
        )
        start, stop = (
            (prefix + bytes((begin,)), prefix + bytes((end + 1,)))
            if not mask
            else (prefix + bytes((end ^ mask,)), prefix + bytes(((begin ^ mask) + 1,)))
        )
        low, high = _widened(low, -math.inf), _widened(high, math.inf)
        if mask:
            low, high = high, low
        if low is not None:
            start = self.prefix_of((*equal, low))
        if high is not None:
            stop = after(self.prefix_of((*equal, high)))
        return start, max(start, stop)

    def denied_ranges(self, equal: Sequence[Value], operator: str, bound: Value) -> list[ByteRange]:
        """The keys for which a comparison is false, also since the value is missing or of another class."""
        is_below = operator in ("lt", "lte")
        start, stop = self.class_range(equal, None if is_below else bound, bound if is_below else None)
        edge = self.prefix_of((*equal, _widened(bound, -math.inf if is_below else math.inf)))
        if is_below != self.reversed[len(equal)]:  # the range ends at the bound, or just after it
            stop = edge
        else:
            start = after(edge)
        first, last = self.range(equal) if equal else self.all_values()
        ranges = [(first, start), (stop, max(stop, last))]
        if not is_below and isinstance(bound, int | float | Decimal) and not isinstance(bound, bool):
            ranges.append(self.range((*equal, math.nan)))  # its key is after all numbers, but NaN is not greater
        return ranges


def _widened(bound: Value, direction: float) -> Value:
    """A float has the key of its shortest digits, so an integer or decimal may lie between that key and its value. The
    next float is beyond both."""
    if isinstance(bound, int) and abs(bound) <= 2**53:
        return bound
    if not isinstance(bound, int | float | Decimal) or (isinstance(bound, Decimal) and bound.is_nan()):
        return bound
    near = float(bound)
    return bound if math.isnan(near) or Decimal(repr(near)) == bound == near else math.nextafter(near, direction)


def _conversion(type_: Type, recorded: str) -> Callable[[Value], Any] | None:
    if not recorded:
        return _without_blanks if type_.is_padded else None
    key = key_of(type_) if recorded == key_format(type_) else None

    def sort_key(value: object) -> bytes:
        if type(value) is SortKey:
            return bytes(value)
        if key is None:
            raise NotInThatState(
                f'an index or primary key has keys of format "{recorded}", and type {type_} now has '
                f'"{key_format(type_)}": run REINDEX'
            )
        return key(value)

    return sort_key


def _without_blanks(text: object) -> object:
    """The trailing blanks of character(n) are not significant."""
    return text.rstrip(" ") if isinstance(text, str) else text


def _restoring(type_: Type) -> Callable[[Any], Any] | None:
    """Restores what a key does not preserve: declared digits, and trailing blanks."""
    if type_.kind is Kind.DECIMAL and type_.precision is not None:
        unit = Decimal((0, (1,), -(type_.scale or 0)))
        return lambda value: value.quantize(unit, context=_DIGITS) if value.is_finite() else value
    if type_.is_padded:
        return lambda value: value.ljust(type_.length or 0)
    return None
