"""The range and multirange types.

A value is stored as its canonical text: a discrete range as `[a,b)`, the ranges of a multirange merged and in order,
and timestamps in UTC. Clients get the same text in the session's time zone. Both kinds are computed on as lists of
spans.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any, ClassVar, cast

from phantomdb.query.errors import NullValueNotAllowed
from phantomdb.query.library._ext.values import DATES, INTEGERS, MOMENTS, TIMESTAMPS, UsualRanges
from phantomdb.query.library.types.ranges import algebra
from phantomdb.query.library.types.ranges.algebra import AFTER, AT, BEFORE, HIGHEST, LOWEST, Span, Spans
from phantomdb.query.library.types.ranges.subtypes import Subtype, bounds_of, subtype_of
from phantomdb.query.types import Cast
from phantomdb.query.types.ranges import syntax
from phantomdb.query.types.ranges.interface import AbstractRange
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, DATE, INT, NUMERIC, TIMESTAMP, TIMESTAMPTZ, Kind, Type
from phantomdb.query.values.coercion import Context

if TYPE_CHECKING:
    from phantomdb.query.types.ranges.values import Bounds, Multirange, Range
    from phantomdb.query.types.styles import Styles

RECENT_CHARACTERS = 20_000
RECENT_MIN = 16  # values, however long

# The flags that begin a range in PostgreSQL's binary format.
_IS_EMPTY, _LOWER_INCLUDED, _UPPER_INCLUDED, _LOWER_INFINITE, _UPPER_INFINITE = 1, 2, 4, 8, 16
_LENGTH = struct.Struct(">I")
_USUAL = {Kind.INT: INTEGERS, Kind.DATE: DATES, Kind.TIMESTAMP: TIMESTAMPS, Kind.TIMESTAMPTZ: MOMENTS}


class _Recent(dict[str, Spans]):
    """The spans of the latest values of one type: a constant meets every row, and each index reads a written row."""

    characters = 0

    def keep(self, value: str, spans: Spans) -> Spans:
        if self.characters > RECENT_CHARACTERS and len(self) > RECENT_MIN:
            self.clear()
            self.characters = 0
        self.characters += len(value)
        self[value] = spans
        return spans


@lru_cache(maxsize=256)
def _recent_of(type_: Type) -> _Recent:
    return _Recent()


class SpanType(AbstractRange):
    """What a range type and its multirange type share."""

    category = "R"
    graphql_operators = (("contains", "@>"), ("containedIn", "<@"), ("overlaps", "&&"), ("adjacent", "-|-"))
    is_discrete = False
    usual: UsualRanges | None = None  # reads most values of the commonest range types
    write: ClassVar[Callable[[Iterable[str]], str]]

    def __init__(self, type_: Type) -> None:
        super().__init__(type_)
        self._recent = _recent_of(type_)
        has_spellings = self.element_type.kind in (Kind.DECIMAL, Kind.FLOAT, Kind.INTERVAL, Kind.ARRAY)
        self.is_canonical = self.element_type.is_canonical and not (has_spellings or self.element_type.is_padded)

    @cached_property
    def subtype(self) -> Subtype:
        return subtype_of(self.element_type, self.is_discrete)

    @property
    def _reads_datetimes(self) -> bool:
        """Whether the text of a bound may depend on the time zone, or be "now"."""
        inner = self.element_type.innermost
        return inner.is_datetime or inner.kind is Kind.TIME or inner.needs_format

    # ---------------------------------------------------------------- stored values and spans

    def spans(self, value: str) -> Spans:
        """Returns the spans of a stored value."""
        spans = self._recent.get(value)
        return self._recent.keep(value, self._decode(value)) if spans is None else spans

    def stored(self, spans: Spans) -> str:
        """Returns the stored value with these spans."""
        write = self.subtype.stored_bounds
        value = type(self).write([write(lower, upper) for lower, upper in spans])
        self._recent.keep(value, spans)
        return value

    def _decode(self, value: str) -> Spans:
        bound = self.subtype.stored_bound
        if not self.subtype.has_simple_texts:
            return [
                (
                    LOWEST if lower is None else bound(lower, AT if bounds[0] == "[" else AFTER),
                    HIGHEST if upper is None else bound(upper, AT if bounds[1] == "]" else BEFORE),
                )
                for lower, upper, bounds in type(self).read(value)
            ]
        halves, spans = value.strip("{}").replace('"', "").split(","), []  # such as "[1" and "5)"
        for at in range(1, len(halves), 2):
            lower, upper = halves[at - 1], halves[at]
            first = LOWEST if lower == "(" else bound(lower[1:], AT if lower[0] == "[" else AFTER)
            last = HIGHEST if upper == ")" else bound(upper[:-1], AT if upper[-1] == "]" else BEFORE)
            spans.append((first, last))
        return spans

    # ---------------------------------------------------------------- DataType

    def parse(self, text: str) -> str:
        parse, spans = self.subtype.data_type.parse, []
        for written in type(self).read(text):
            lower, upper = (None if bound is None else parse(bound) for bound in (written.lower, written.upper))
            spans += self.subtype.spans(lower, upper, written.bounds)
        return self.stored(algebra.merged(spans))

    def format(self, value: str) -> str:
        if self.stores_text:
            return value
        return type(self).write([self.subtype.shown_bounds(*span) for span in self.spans(value)])

    def styled_format(self, styles: Styles) -> Callable[[str], str] | None:
        if (write := self.subtype.data_type.styled_format(styles)) is None:
            return None
        return lambda value: type(self).write([self.subtype.written(*span, write) for span in self.spans(value)])

    @cached_property
    def stores_text(self) -> bool:
        """False if the text of a bound may depend on the session."""
        return self.element_type.innermost.kind is not Kind.TIMESTAMPTZ and not self.element_type.needs_format

    def key(self, value: str) -> bytes:
        """Ranges are ordered by their lower bounds, then their upper ones; the empty one comes first."""
        return b"".join([self.subtype.key(bound) for span in self.spans(value) for bound in span])

    def cast_from(self, source: Type) -> Cast | None:
        if source.is_text:
            return Cast(Context.EXPLICIT, self.parse, is_immutable=not self._reads_datetimes)
        return None

    def cast_to(self, target: Type) -> Cast | None:
        if target.is_text:
            return Cast(Context.ASSIGNMENT, self.format, is_immutable=self.stores_text)
        return None

    # ---------------------------------------------------------------- one range, for both kinds

    def _send_range(self, spans: Spans, encoding: str) -> bytes:
        if not spans:
            return bytes((_IS_EMPTY,))
        lower, upper = values = list(map(self.subtype.value, spans[0]))
        bounds = bounds_of(*spans[0])
        flags = _LOWER_INFINITE if lower is None else _LOWER_INCLUDED * (bounds[0] == "[")
        flags |= _UPPER_INFINITE if upper is None else _UPPER_INCLUDED * (bounds[1] == "]")
        send = self.subtype.data_type.send
        return bytes((flags,)) + _joined(send(value, encoding) for value in values if value is not None)

    def _receive_range(self, data: bytes, encoding: str) -> list[Span]:
        flags = data[0]
        is_present = [not flags & (_IS_EMPTY | infinite) for infinite in (_LOWER_INFINITE, _UPPER_INFINITE)]
        parts = iter(_split(data, 1, sum(is_present)))
        if flags & _IS_EMPTY:
            return []
        receive = self.subtype.data_type.receive
        lower, upper = (receive(next(parts), encoding) if has_bound else None for has_bound in is_present)
        bounds = ("[" if flags & _LOWER_INCLUDED else "(") + ("]" if flags & _UPPER_INCLUDED else ")")
        return self.subtype.spans(lower, upper, bounds)

    def _python_ranges(self, value: str) -> list[Range[Any]]:
        from phantomdb.query.types.ranges.values import Range

        convert, ranges = self.subtype.data_type.to_python, []
        for span in self.spans(value):
            lower, upper = (None if bound is None else convert(bound) for bound in map(self.subtype.value, span))
            ranges.append(Range(lower, upper, cast("Bounds", bounds_of(*span))))
        return ranges


def _joined(parts: Iterable[bytes]) -> bytes:
    return b"".join([_LENGTH.pack(len(part)) + part for part in parts])


def _split(data: bytes, at: int, count: int) -> list[bytes]:
    """The inverse of _joined(), from an offset on. Raises ValueError or struct.error unless the parts fill the data."""
    parts = []
    for _ in range(count):
        start = at + _LENGTH.size
        at = start + _LENGTH.unpack_from(data, at)[0]
        parts.append(data[start:at])
    if at != len(data):
        raise ValueError
    return parts


class RangeType(SpanType):
    typtype, graphql_form = "r", "range"
    python_classes = (
        "phantomdb.query.types.ranges.values.Range",
        "psycopg.types.range.Range",
        "psycopg2._range.Range",
        "asyncpg.types.Range",
        "sqlalchemy.dialects.postgresql.ranges.Range",
    )
    read, write = syntax.read_range, syntax.write_range

    def __init__(self, type_: Type) -> None:
        super().__init__(type_)
        element = self.element_type
        if element.is_primitive and element.precision is None and element.kind in _USUAL:
            kind = _USUAL[element.kind]
            self.usual = UsualRanges(kind, element.bits, self.is_discrete, LOWEST, HIGHEST, self.parse, self.spans)
            self.parse, self.spans = self.usual.parse, self.usual.spans  # type: ignore[method-assign]

    def send(self, value: str, encoding: str) -> bytes:
        return self._send_range(self.spans(value), encoding)

    def receive(self, data: bytes, encoding: str) -> str:
        return self.stored(self._receive_range(data, encoding))

    @classmethod
    def from_python(cls, instance: Any) -> str:
        from phantomdb.query.types.ranges.values import range_text

        return range_text(instance)

    def to_python(self, value: str) -> Range[Any]:
        from phantomdb.query.types.ranges.values import Range

        return next(iter(self._python_ranges(value)), None) or Range(isempty=True)


class MultirangeType(SpanType):
    typtype, graphql_form = "m", "multirange"
    python_classes = (
        "phantomdb.query.types.ranges.values.Multirange",
        "psycopg.types.multirange.Multirange",
        "sqlalchemy.dialects.postgresql.ranges.MultiRange",
    )
    read, write = syntax.read_multirange, syntax.write_multirange

    def of_range(self, value: str) -> str:
        return "{}" if value == syntax.EMPTY else f"{{{value}}}"

    def cast_from(self, source: Type) -> Cast | None:
        if source.element is not None and (source.element.is_text or source.element.kind is Kind.NULL):
            return Cast(Context.EXPLICIT, self._of_list, is_immutable=not self._reads_datetimes)
        return Cast(Context.EXPLICIT, self.of_range) if source == self.range_type else super().cast_from(source)

    def _of_list(self, texts: list[str | None]) -> str:
        """Programs pass a multirange as a list of ranges too, as asyncpg and SQLAlchemy take it."""
        if None in texts:
            raise NullValueNotAllowed("multirange values cannot contain null members")
        return self.parse(syntax.write_multirange(map(str, texts)))

    def send(self, value: str, encoding: str) -> bytes:
        spans = self.spans(value)
        return _LENGTH.pack(len(spans)) + _joined(self._send_range([span], encoding) for span in spans)

    def receive(self, data: bytes, encoding: str) -> str:
        parts = _split(data, _LENGTH.size, _LENGTH.unpack_from(data)[0])
        return self.stored(algebra.merged(span for part in parts for span in self._receive_range(part, encoding)))

    @classmethod
    def from_python(cls, instance: Any) -> str:
        from phantomdb.query.types.ranges.values import multirange_text

        return multirange_text(instance)

    def to_python(self, value: str) -> Multirange[Any]:
        from phantomdb.query.types.ranges.values import Multirange

        return Multirange(self._python_ranges(value))


def _built_in(prefix: str, element: Type, range_oids: tuple[int, int], multirange_oids: tuple[int, int]) -> Type:
    """Registers a range type and its multirange type, each with its oid and that of its arrays; returns the first."""
    range_type, multirange_type = Type(Kind.TEXT, name=f"{prefix}range"), Type(Kind.TEXT, name=f"{prefix}multirange")
    shared = {
        "__module__": __name__,
        "range_type": range_type,
        "multirange_type": multirange_type,
        "element_type": element,
        "is_discrete": element.kind in (Kind.INT, Kind.DATE),
    }
    for base, type_, oids in ((RangeType, range_type, range_oids), (MultirangeType, multirange_type, multirange_oids)):
        register(type(type_.name, (base,), shared | {"name": type_.name, "oid": oids[0], "array_oid": oids[1]}))
    return range_type


BUILT_IN = (
    _built_in("int4", INT, (3904, 3905), (4451, 6150)),
    _built_in("int8", BIGINT, (3926, 3927), (4536, 6157)),
    _built_in("num", NUMERIC, (3906, 3907), (4532, 6151)),
    _built_in("date", DATE, (3912, 3913), (4535, 6155)),
    _built_in("ts", TIMESTAMP, (3908, 3909), (4533, 6152)),
    _built_in("tstz", TIMESTAMPTZ, (3910, 3911), (4534, 6153)),
)


def span_type(type_: Type) -> SpanType:
    """Returns the behaviour of a range or multirange type."""
    assert isinstance(type_.data_type, SpanType)
    return type_.data_type
