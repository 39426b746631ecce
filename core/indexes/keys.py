"""Keys in order: of a table's rows, and of its index entries.

    row      t | table id | primary key                      -> record of the other columns
    index    t | index id | indexed values | row key         -> (empty)
    unique   t | index id | indexed values                   -> row key

A transaction's keyspace already adds the prefix `t`, so the keys here begin with the id.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Context, Decimal
from functools import partial
from operator import itemgetter
from typing import Any

from phantomdb.core._ext.rows.row_expressions import only_item
from phantomdb.core._ext.values.key_tuple import KeyCodec
from phantomdb.core.catalog.keys import id_prefix, id_range
from phantomdb.core.values import MAX_DECIMAL_PRECISION, Kind, Type, Value

ID_BYTES = 4

Row = tuple[Value, ...]
ByteRange = tuple[bytes, bytes]  # start <= key < stop

_DIGITS = Context(prec=MAX_DECIMAL_PRECISION + 1)


def after(prefix: bytes) -> bytes:
    """The first key after all keys that begin with `prefix`. It always exists, because keys begin with an id."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes((head[-1] + 1,))


def picker(positions: Sequence[int]) -> Callable[[Sequence[Any]], tuple[Any, ...]]:
    """A function from a sequence to the tuple of its items at `positions`."""
    if len(positions) == 1:
        return partial(only_item, positions[0])
    if not positions:
        return lambda values: ()
    return itemgetter(*positions)


class OrderedKeys:
    """Keys of one table or index, ordered by values: encoding, decoding, ranges."""

    __slots__ = (
        "_changes",
        "_restores",
        "codec",
        "encode",
        "first_interval",
        "is_plain",
        "nulls_first",
        "prefix",
        "reversed",
        "start",
        "stop",
        "types",
    )

    def __init__(
        self, number: int, types: Sequence[Type], descending: Sequence[bool], nulls_first: Sequence[bool]
    ) -> None:
        self.prefix = id_prefix(number)
        self.start, self.stop = id_range(number)
        self.types = tuple(types)
        self.reversed, self.nulls_first = tuple(descending), tuple(nulls_first)
        self.codec = KeyCodec(
            [(int(type_.kind), down, first) for type_, down, first in zip(types, descending, nulls_first, strict=True)]
        )
        # trailing blanks of character(n) are not significant
        self._changes = [position for position, type_ in enumerate(types) if type_.is_padded]
        self._restores = [
            (position, restore) for position, type_ in enumerate(types) if (restore := _restoring(type_)) is not None
        ]
        self.is_plain = not self._changes  # the codec takes the values unchanged
        # Equal intervals may have several adjacent keys: see holder().
        self.first_interval = next((at for at, type_ in enumerate(types) if type_.kind is Kind.INTERVAL), None)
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
        for position in self._changes:
            if position < len(changed) and isinstance(text := changed[position], str):
                changed[position] = text.rstrip(" ")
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
        prefix, null = self.prefix_of(equal), self.prefix_of((*equal, None))
        start, stop = (after(null), prefix + b"\xff") if self.nulls_first[at] else (prefix + b"\x01", null)
        if self.reversed[at]:
            low, high, low_inclusive, high_inclusive = high, low, high_inclusive, low_inclusive
        if low is not None:
            edge = self.prefix_of((*equal, low))
            start = edge if low_inclusive else after(edge)
        if high is not None:
            edge = self.prefix_of((*equal, high))
            stop = after(edge) if high_inclusive else edge
        return start, max(start, stop)


def _restoring(type_: Type) -> Callable[[Any], Any] | None:
    """Restores what a key does not preserve: declared digits, and trailing blanks."""
    if type_.kind is Kind.DECIMAL and type_.precision is not None:
        unit = Decimal((0, (1,), -(type_.scale or 0)))
        return lambda value: value.quantize(unit, context=_DIGITS) if value.is_finite() else value
    if type_.is_padded:
        return lambda value: value.ljust(type_.length or 1)
    return None
