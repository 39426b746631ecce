"""Constructors, operators, functions and aggregates of ranges and multiranges.

Each is defined once over spans (algebra.py), for every range type and for ranges, multiranges and elements alike.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import product
from typing import Any

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values import Staged
from phantomdb.query.errors import InvalidRange, NullValueNotAllowed, SyntaxFailure
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Derived, FunctionKind, Overload, Pattern, register, scalar
from phantomdb.query.library.types.ranges import algebra, duckdb_sql
from phantomdb.query.library.types.ranges.algebra import AT, FINITE, Span, Spans
from phantomdb.query.library.types.ranges.data_types import BUILT_IN, SpanType, span_type
from phantomdb.query.values import BOOL, TEXT, Type

Types = Sequence[Type]
MERGED_EVERY = 4096  # range_agg() merges its spans after at least this many, so its memory follows the result


def _derived(name: str, pick: Callable[[SpanType], Type]) -> Derived:
    def of(types: Types) -> Type | None:
        data_types = (type_.data_type for type_ in types if not type_.is_primitive)
        return next((pick(found) for found in data_types if isinstance(found, SpanType)), None)

    return Derived(name, of)


RANGE = _derived("anyrange", lambda found: found.range_type)
MULTIRANGE = _derived("anymultirange", lambda found: found.multirange_type)
ELEMENT = _derived("anyelement", lambda found: found.element_type)
_WORDS = {RANGE: "range", MULTIRANGE: "multirange", ELEMENT: "elem"}  # in the names of the operators' functions


def _define(
    name: str, arguments: tuple[Derived, ...], result: Pattern, compute: Callable[..., Any], summary: str, **more: Any
) -> None:
    """Adds a function that takes spans, and gives spans if its result is a range or a multirange."""

    def make(types: Types) -> Callable[..., object]:
        of_range = span_type(RANGE(types))
        of_multirange = span_type(of_range.multirange_type)
        element = of_range.subtype.element
        readers: dict[Pattern, Callable[[Any], Spans]] = {
            RANGE: of_range.spans,
            MULTIRANGE: of_multirange.spans,
            ELEMENT: lambda value: algebra.point(element(value)),
        }
        writers: dict[Pattern, Callable[[Any], object]] = {
            RANGE: of_range.stored,
            MULTIRANGE: of_multirange.stored,
            ELEMENT: lambda bound: None if bound is None else of_range.subtype.value(bound),
        }
        first, last, write = readers[arguments[0]], readers[arguments[-1]], writers.get(result, bool)
        if len(arguments) == 1:
            return lambda value: write(compute(first(value)))
        return Staged(lambda one, spans: write(compute(first(one), spans)), last)

    scalar(name, arguments, result, make, summary=summary, is_made_for_types=True, is_linear=True, **more)


# -------------------------------------------------------------------- constructors


def _range(of_range: SpanType, lower: object, upper: object, bounds: str | None = "[)") -> str:
    if bounds is None:
        raise InvalidRange("range constructor flags argument must not be null")
    if bounds not in ("[)", "[]", "(]", "()"):
        raise SyntaxFailure("invalid range bound flags", detail='Valid values are "[]", "[)", "(]", and "()".')
    if of_range.usual is not None and (stored := of_range.usual.between(lower, upper, bounds)) is not None:
        return stored
    return of_range.stored(of_range.subtype.spans(lower, upper, bounds))


def _multirange(of_multirange: SpanType, *ranges: str | None) -> str | None:
    if ranges == (None,):
        return None
    spans = list[Span]()
    for value in ranges:
        if value is None:
            raise NullValueNotAllowed("multirange values cannot contain null members")
        spans += span_type(of_multirange.range_type).spans(value)
    return of_multirange.stored(algebra.merged(spans))


_RANGE_CALL: dict[str, Any] = {
    "summary": "the range between two bounds, of which NULL is infinite; by default `[)`",
    "optional": 1,
    "is_strict": False,
}
_MULTIRANGE_CALL: dict[str, Any] = {"summary": "the union of the ranges", "is_variadic": True, "is_strict": False}
for _type in BUILT_IN:
    _element, _multi = span_type(_type).element_type, span_type(_type).multirange_type
    scalar(
        _type.name,
        (_element, _element, TEXT),
        _type,
        partial(_range, span_type(_type)),
        duckdb_sql.constructed,
        is_linear=True,
        **_RANGE_CALL,
    )
    scalar(_multi.name, (_type,), _multi, partial(_multirange, span_type(_multi)), **_MULTIRANGE_CALL)
    for _same in (_type, _multi):
        scalar(_same.name, (_same,), _same, unchanged, summary="a literal as this type")

# Those of users' types, which get a NULL of their type first: plan.CONSTRUCT_RANGE.
for _patterns, _construct, _call in (
    ((RANGE, ELEMENT, ELEMENT, TEXT), _range, _RANGE_CALL),
    ((MULTIRANGE, RANGE), _multirange, _MULTIRANGE_CALL),
):
    scalar(
        "construct range",
        _patterns,
        _patterns[0],
        lambda types, _null, *values, construct=_construct: construct(span_type(types[0]), *values),
        takes_types=True,
        is_internal=True,
        **_call,
        operation=Operation.CONSTRUCT_RANGE,
    )
_define("multirange", (RANGE,), MULTIRANGE, list, "the multirange of one range")


# -------------------------------------------------------------------- operators

_SETS = list(product((RANGE, MULTIRANGE), repeat=2))
for _symbol, _word, _commutator, _pairs, _test, _summary in (
    ("&&", "overlaps", "&&", _SETS, algebra.overlaps, "whether they have a value in common"),
    ("@>", "contains", "<@", [*_SETS, (RANGE, ELEMENT), (MULTIRANGE, ELEMENT)], algebra.contains,
     "whether the first contains the second"),
    ("<@", "contained_by", "@>", [*_SETS, (ELEMENT, RANGE), (ELEMENT, MULTIRANGE)], algebra.is_contained,
     "whether the second contains the first"),
    ("<<", "before", ">>", _SETS, algebra.is_before, "whether the first ends before the second begins"),
    (">>", "after", "<<", _SETS, algebra.is_after, "whether the first begins after the second ends"),
    ("&<", "overleft", "", _SETS, algebra.ends_no_later, "whether the first ends no later than the second"),
    ("&>", "overright", "", _SETS, algebra.begins_no_earlier, "whether the first begins no earlier than the second"),
    ("-|-", "adjacent", "-|-", _SETS, algebra.is_adjacent, "whether one ends where the other begins"),
):  # fmt: skip
    for _pair in _pairs:
        _sql = None if MULTIRANGE in _pair else duckdb_sql.TESTS.get(_symbol)
        _define(_symbol, _pair, BOOL, _test, _summary, commutator=_commutator, duckdb=_sql)
        _name = f"{_WORDS[_pair[0]]}_{_word}_{_WORDS[_pair[1]]}"
        _define(_name.removesuffix("_range") if _pair == (RANGE, RANGE) else _name, _pair, BOOL, _test, f"`{_symbol}`")


def _one_range(compute: Callable[[Spans, Spans], Spans], what: str) -> Callable[[Spans, Spans], Spans]:
    def checked(one: Spans, other: Spans) -> Spans:
        if len(spans := compute(one, other)) > 1:
            raise InvalidRange(
                f"result of range {what} would not be contiguous",
                detail="A multirange can hold it: convert the ranges with multirange().",
            )
        return spans

    return checked


for _symbol, _word, _what, _compute in (
    ("+", "union", "union", algebra.union),
    ("*", "intersect", "intersection", algebra.intersection),
    ("-", "minus", "difference", algebra.difference),
):
    for _kind, _checked in ((RANGE, _one_range(_compute, _what)), (MULTIRANGE, _compute)):
        _define(_symbol, (_kind, _kind), _kind, _checked, f"the {_what}")
        _define(f"{_WORDS[_kind]}_{_word}", (_kind, _kind), _kind, _checked, f"`{_symbol}`")


# -------------------------------------------------------------------- functions

for _kind in (RANGE, MULTIRANGE):
    for _name, _result, _of_spans, _summary in (
        ("lower", ELEMENT, lambda spans: spans[0][0] if spans else None, "the lower bound; NULL if there is none"),
        ("upper", ELEMENT, lambda spans: spans[-1][1] if spans else None, "the upper bound; NULL if there is none"),
        ("isempty", BOOL, lambda spans: not spans, "whether it has no values"),
        ("lower_inc", BOOL, lambda spans: spans and spans[0][0][2] == AT, "whether it includes its lower bound"),
        ("upper_inc", BOOL, lambda spans: spans and spans[-1][1][2] == AT, "whether it includes its upper bound"),
        ("lower_inf", BOOL, lambda spans: spans and spans[0][0][0] != FINITE, "whether it has no lower limit"),
        ("upper_inf", BOOL, lambda spans: spans and spans[-1][1][0] != FINITE, "whether it has no upper limit"),
    ):
        _define(_name, (_kind,), _result, _of_spans, _summary)

_define("range_merge", (MULTIRANGE,), RANGE, algebra.hull, "the smallest range that contains it")
_define(
    "range_merge",
    (RANGE, RANGE),
    RANGE,
    lambda one, other: algebra.hull(algebra.union(one, other)),
    "the smallest range that contains both",
)


def _unnest(types: Types, value: str) -> Iterator[str]:
    of_multirange = span_type(types[0])
    stored = span_type(of_multirange.range_type).stored
    return (stored([span]) for span in of_multirange.spans(value))


register(
    Overload(
        "unnest", FunctionKind.TABLE, (MULTIRANGE,), RANGE, _unnest, takes_types=True, summary="a row for each range"
    )
)


# -------------------------------------------------------------------- aggregates


class _Union:
    def __init__(self, types: Types) -> None:
        self._type = span_type(types[0])
        self._spans: list[Span] | None = None
        self._limit = MERGED_EVERY

    def add(self, value: str | None) -> None:
        if value is None:
            return
        if self._spans is None:
            self._spans = []
        self._spans += self._type.spans(value)
        if len(self._spans) > self._limit:
            self._spans = algebra.merged(self._spans)
            self._limit = max(MERGED_EVERY, 2 * len(self._spans))

    def result(self) -> str | None:
        if self._spans is None:
            return None
        return span_type(self._type.multirange_type).stored(algebra.merged(self._spans))


class _Intersection:
    def __init__(self, types: Types) -> None:
        self._type = span_type(types[0])
        self._spans: Spans | None = None

    def add(self, value: str | None) -> None:
        if value is not None:
            spans = self._type.spans(value)
            self._spans = spans if self._spans is None else algebra.intersection(self._spans, spans)

    def result(self) -> str | None:
        return None if self._spans is None else self._type.stored(self._spans)


for _kind in (RANGE, MULTIRANGE):
    for _name, _result, _state, _summary in (
        ("range_agg", MULTIRANGE, _Union, "the union of the values"),
        ("range_intersect_agg", _kind, _Intersection, "the intersection of the values"),
    ):
        register(
            Overload(
                _name,
                FunctionKind.AGGREGATE,
                (_kind,),
                _result,
                _state,
                is_strict=False,
                takes_types=True,
                summary=_summary,
            )
        )
