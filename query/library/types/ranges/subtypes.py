"""The type of a range's bounds. In a span (algebra.py) a value is an element, which Python compares rightly."""

from __future__ import annotations

import datetime
from collections.abc import Callable
from decimal import Decimal
from functools import cache
from operator import attrgetter
from typing import Any

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values import int_in_range, write_timestamp
from phantomdb.query.errors import InvalidRange
from phantomdb.query.library.types.ranges.algebra import AFTER, AT, BEFORE, FINITE, HIGHEST, LOWEST, Bound, Span
from phantomdb.query.types.ranges.syntax import Written
from phantomdb.query.values import Kind, Type, ordering
from phantomdb.query.values.infinite import Infinite
from phantomdb.query.values.keys import key_of, part_key

_ONE_DAY = datetime.timedelta(1)


def bounds_of(lower: Bound, upper: Bound) -> str:
    """Returns the brackets of a span, such as "[)"."""
    return ("[" if lower[2] == AT else "(") + ("]" if upper[2] == AT else ")")


class Keyed(bytes):
    """The element for a value that Python would compare wrongly, such as a float: its sort key, with the value."""

    value: object

    def spilled_as(self) -> tuple[object, tuple[bytes, object]]:
        """For the temporary files of a sort: query/_ext/rows/spilling/codec.pyx."""
        return _keyed, (bytes(self), self.value)


def _keyed(key: bytes, value: object) -> Keyed:
    element = Keyed(key)
    element.value = value
    return element


class _OrderedNan(Decimal):
    """The element for a numeric NaN, which is equal to itself and above all numbers. These can then be their own
    elements: Python asks a subclass first, on whichever side it stands."""

    __hash__ = Decimal.__hash__

    def __eq__(self, other: object) -> bool:
        return self is other

    def __gt__(self, other: object) -> bool:
        return self is not other

    def __lt__(self, other: object) -> bool:
        return False

    def __ge__(self, other: object) -> bool:
        return True

    __le__, __ne__ = __eq__, __gt__


_NAN, _ORDERED_NAN = Decimal("NaN"), _OrderedNan("NaN")


class Subtype:
    """The type of a range's bounds. `is_discrete`: spans are rewritten as `[a,b)`. Only integers and dates can be."""

    def __init__(self, type_: Type, is_discrete: bool) -> None:
        self.type, self.is_discrete = type_, is_discrete
        self.data_type = type_.data_type
        self._key = part_key(type_)
        self.is_plain = key_of(type_) is None and ordering.is_plain(type_)
        self.element: Callable[[Any], Any] = unchanged if self.is_plain else self._keyed
        self.value_of: Callable[[Any], Any] = unchanged if self.is_plain else attrgetter("value")  # of an element
        if type_.is_primitive and type_.kind is Kind.DECIMAL:
            self.element = lambda number: _ORDERED_NAN if number != number else number
            self.value_of = lambda element: _NAN if element is _ORDERED_NAN else element
        # A stored bound is a text that no setting of a session changes. Other data types have their own.
        kind = type_.kind if type_.is_primitive or type_.kind is Kind.TEXT else None
        self._stored_text: Callable[[Any], str] = _WRITERS.get(kind, self.data_type.format)
        self._of_stored_text = _READERS.get(kind, self.data_type.parse)
        self.has_simple_texts = kind in _SIMPLE  # without a comma, bracket or backslash, and quoted only as a whole

    def _keyed(self, value: object) -> Keyed:
        return _keyed(self._key(value), value)

    def stored_bounds(self, lower: Bound, upper: Bound) -> str:
        """Returns the text of a span in a stored value."""
        if not self.has_simple_texts:
            return self.written(lower, upper, self._stored_text)
        first, last = self._simple_text(lower), self._simple_text(upper)
        return f"{'[' if lower[2] == AT else '('}{first},{last}{']' if upper[2] == AT else ')'}"

    def _simple_text(self, bound: Bound) -> str:
        if bound[0] != FINITE:
            return ""
        text = self._stored_text(bound[1] if self.is_plain else self.value_of(bound[1]))
        return f'"{text}"' if " " in text else text

    def shown_bounds(self, lower: Bound, upper: Bound) -> str:
        """Returns the text of a span for a client."""
        return self.written(lower, upper, self.data_type.format)

    def written(self, lower: Bound, upper: Bound, write: Callable[[object], str]) -> str:
        first, last = (write(self.value(bound)) if bound[0] == FINITE else None for bound in (lower, upper))
        return str(Written(first, last, bounds_of(lower, upper)))

    def stored_bound(self, text: str, side: int) -> Bound:
        """Returns the finite bound that a stored range has."""
        try:
            value = self._of_stored_text(text)
        except ValueError:  # an infinite date or timestamp
            value = self.data_type.parse(text)
        return FINITE, value if self.is_plain else self.element(value), side

    def value(self, bound: Bound) -> Any:
        """Returns the value at a bound; None if the bound is infinite."""
        if bound[0] != FINITE:
            return None
        return bound[1] if self.is_plain else self.value_of(bound[1])

    def key(self, bound: Bound) -> bytes:
        """Returns bytes that compare as the bounds do, and after which more may follow."""
        finiteness, element, side = bound
        if finiteness != FINITE:
            return bytes((finiteness + 2,))
        key = element if type(element) is Keyed else self._key(element if self.is_plain else self.value_of(element))
        return b"%c%b%c" % (finiteness + 2, key, side + 1)

    def spans(self, lower: object, upper: object, bounds: str) -> list[Span]:
        """Returns the canonical span between two values, of which None is infinite; or nothing if it is empty.
        Raises InvalidRange."""
        first = LOWEST if lower is None else (FINITE, self.element(lower), AT if bounds[0] == "[" else AFTER)
        last = HIGHEST if upper is None else (FINITE, self.element(upper), AT if bounds[1] == "]" else BEFORE)
        if first[:2] > last[:2]:
            raise InvalidRange("range lower bound must be less than or equal to range upper bound")
        if self.is_discrete and first <= last:
            if first[2] == AFTER and (following := self._next(lower)) is not None:
                first = FINITE, following, AT
            if last[2] == AT and (following := self._next(upper)) is not None:
                last = FINITE, following, BEFORE
        return [(first, last)] if first <= last else []

    def _next(self, value: Any) -> Any:
        """The value after this one; None after an infinite bound, an infinite date, and the last date that there is."""
        if isinstance(value, int):
            return int_in_range(value + 1, self.type.bits)
        if value is None or isinstance(value, Infinite) or value == datetime.date.max:
            return None
        return value + _ONE_DAY


_WRITERS: dict[Kind | None, Callable[[Any], str]] = {
    Kind.TEXT: unchanged,
    Kind.INT: str,
    Kind.TIMESTAMPTZ: lambda value: write_timestamp(value, datetime.UTC),
}
_READERS: dict[Kind | None, Callable[[str], object]] = {
    Kind.TEXT: unchanged,
    Kind.INT: int,
    Kind.DECIMAL: Decimal,
    Kind.DATE: datetime.date.fromisoformat,
    Kind.TIMESTAMP: datetime.datetime.fromisoformat,
    Kind.TIMESTAMPTZ: datetime.datetime.fromisoformat,
}
_SIMPLE = (Kind.INT, Kind.FLOAT, Kind.DECIMAL, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)


@cache
def subtype_of(type_: Type, is_discrete: bool) -> Subtype:
    """Returns the one instance that a range type and its multirange type share."""
    return Subtype(type_, is_discrete)
