"""DuckDB's SQL that makes and tests ranges of integers, dates and timestamps.

It writes and reads their stored texts (subtypes.py), in which a timestamptz is of UTC. DuckDB reads the bounds of a
constant once.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from phantomdb.query.functions.duckdb_sql import PYTHON, once, text_of, without_zone
from phantomdb.query.functions.registry import DuckDBSql
from phantomdb.query.library.types.ranges.data_types import RangeType, span_type
from phantomdb.query.types.ranges.syntax import EMPTY
from phantomdb.query.values import Kind, Type

_BOUND_TYPES = {Kind.INT: "BIGINT", Kind.DATE: "DATE", Kind.TIMESTAMP: "TIMESTAMP", Kind.TIMESTAMPTZ: "TIMESTAMP"}
_STORED_BOUNDS = {
    Kind.INT: "{0}",
    Kind.DATE: "{0}",
    Kind.TIMESTAMP: """'"' || {0} || '"'""",
    Kind.TIMESTAMPTZ: f"""'"' || {without_zone("{0}")} || '+00"'""",
}


def constructed(arguments: Sequence[str], _types: Sequence[Type], result: Type) -> str | None:
    """A range with constant brackets. The definition gets the bounds that are not in rising order, and raises."""
    of_range, brackets = span_type(result), text_of(arguments[2]) if arguments[2:] else "[)"
    stored = _STORED_BOUNDS.get(of_range.element_type.kind)
    canonical = ("[)",) if of_range.subtype.is_discrete else ("[)", "[]", "(]", "()")
    if stored is None or brackets is None or brackets not in canonical:
        return None

    def body(names: Sequence[str]) -> str:
        lower, upper = map(stored.format, names)
        text = f"concat(coalesce('{brackets[0]}' || {lower}, '('), ',', coalesce({upper} || '{brackets[1]}', ')'))"
        defined = f"{PYTHON}({', '.join([*names, *arguments[2:]])})"
        return f"CASE WHEN {names[0]} >= {names[1]} THEN {defined} ELSE {text} END"

    return once(arguments[:2], body)


class _Bound(NamedTuple):
    value: str  # NULL: there is no limit
    is_included: str


class _Span(NamedTuple):
    lower: _Bound
    upper: _Bound
    is_empty: str


def _bound_type(type_: Type) -> str | None:
    """DuckDB's type for a range's bounds, or for an element; None for a multirange, and for other elements."""
    if not type_.is_primitive and isinstance(type_.data_type, RangeType):
        type_ = type_.data_type.element_type
    return _BOUND_TYPES.get(type_.kind) if type_.is_primitive else None


def _span(sql: str, type_: Type) -> _Span:
    if type_.is_primitive:
        point = _Bound(without_zone(sql) if type_.kind is Kind.TIMESTAMPTZ else sql, "TRUE")
        return _Span(point, point, "FALSE")
    comma = f"instr({sql}, ',')"
    lower, upper = (
        f"""TRY_CAST(nullif(replace({part}, '"', ''), '') AS {_bound_type(type_)})"""
        for part in (f"substr({sql}, 2, {comma} - 2)", f"substr({sql}, {comma} + 1, strlen({sql}) - {comma} - 1)")
    )
    return _Span(_Bound(lower, f"prefix({sql}, '[')"), _Bound(upper, f"suffix({sql}, ']')"), f"({sql} = '{EMPTY}')")


def _is_less(one: _Bound, other: _Bound, may_be_equal: str) -> str:
    return f"CASE WHEN {may_be_equal} THEN {one.value} <= {other.value} ELSE {one.value} < {other.value} END"


def _overlaps(one: _Span, other: _Span) -> str:
    reaches = [
        f"coalesce({_is_less(lower, upper, f'{lower.is_included} AND {upper.is_included}')}, TRUE)"
        for lower, upper in ((one.lower, other.upper), (other.lower, one.upper))
    ]
    return f"NOT {one.is_empty} AND NOT {other.is_empty} AND {' AND '.join(reaches)}"


def _contains(outer: _Span, inner: _Span) -> str:
    begins = _is_less(outer.lower, inner.lower, f"{outer.lower.is_included} OR NOT {inner.lower.is_included}")
    ends = _is_less(inner.upper, outer.upper, f"{outer.upper.is_included} OR NOT {inner.upper.is_included}")
    return (
        f"{inner.is_empty} OR NOT {outer.is_empty} AND coalesce({begins}, {outer.lower.value} IS NULL) "
        f"AND coalesce({ends}, {outer.upper.value} IS NULL)"
    )


def _tested(
    test: Callable[[_Span, _Span], str], arguments: Sequence[str], types: Sequence[Type], _result: Type
) -> str | None:
    if not all(map(_bound_type, types)):
        return None

    def body(names: Sequence[str]) -> str:
        one, other = (f"({name if text_of(sql) is None else sql})" for name, sql in zip(names, arguments, strict=True))
        outcome = test(_span(one, types[0]), _span(other, types[1]))
        return f"CASE WHEN {one} IS NOT NULL AND {other} IS NOT NULL THEN {outcome} END"

    return once(arguments, body)


TESTS: dict[str, DuckDBSql] = {
    "&&": partial(_tested, _overlaps),
    "@>": partial(_tested, _contains),
    "<@": partial(_tested, lambda inner, outer: _contains(outer, inner)),
}
