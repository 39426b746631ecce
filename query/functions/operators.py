"""Operators for all types: logic, comparison, and tests for NULL.

Comparisons take any two values of one type; values/ordering.py defines their order. The row executor has its own "and",
"or", "in" and others, which skip operands that cannot matter; here they are ordinary functions. numbers/ and
datetimes/ have arithmetic.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Sequence
from typing import Any

from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import DuckDBSql, Like, Pattern, scalar
from phantomdb.query.values import BOOL, Kind, Type
from phantomdb.query.values.ordering import is_plain, sort_key

_COMPARISONS = {
    "=": operator.eq,
    "<>": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_COMMUTATORS = {"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}
_NEGATORS = {"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}
_SUMMARIES = {
    "=": "equal",
    "<>": "not equal",
    "<": "less",
    "<=": "less or equal",
    ">": "greater",
    ">=": "greater or equal",
}


def _compare(compare: Callable[[Any, Any], bool]) -> Callable[[Sequence[Type]], Callable[[object, object], bool]]:
    def for_types(types: Sequence[Type]) -> Callable[[object, object], bool]:
        if is_plain(types[0]) and is_plain(types[1]):
            return compare
        key = sort_key(types[0])
        return lambda left, right: compare(key(left), key(right))

    return for_types


def _is_known_to_duckdb(type_: Type) -> bool:
    """Whether DuckDB orders values of the type as we do. It does not order documents, which are texts there."""
    if type_.has_key:
        return False
    while type_.element is not None:
        type_ = type_.element
        if type_.is_padded:
            return False
    return type_.kind not in (Kind.JSON, Kind.ANY)


def _in_duckdb(symbol: str) -> Callable[[Sequence[str], Sequence[Type], Type], str | None]:
    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        if not all(
            _is_known_to_duckdb(type_ if symbol in ("<", "<=", ">", ">=") else type_.for_equality) for type_ in types
        ):
            return None
        left, right = (
            f"rtrim({argument}, ' ')" if type_.is_padded else argument
            for argument, type_ in zip(arguments, types, strict=True)
        )
        if types[0].element is not None and symbol in ("<", "<=", ">", ">="):
            # DuckDB merges two bounds of a list into BETWEEN, which it then refuses
            return (
                f"(CASE WHEN {left} {symbol} {right} THEN TRUE WHEN {left} {_NEGATORS[symbol]} {right} THEN FALSE END)"
            )
        return f"({left} {symbol} {right})"

    return to_sql


def _scalar(
    name: str, arguments: tuple[Pattern, ...], python: Callable[..., object], duckdb: DuckDBSql, **more: Any
) -> None:
    scalar(name, arguments, BOOL, python, duckdb, is_leakproof=True, **more)


for _symbol, _function in _COMPARISONS.items():
    _scalar(
        _symbol,
        (Like.ELEMENT, Like.ELEMENT),
        _compare(_function),
        _in_duckdb(_symbol),
        is_made_for_types=True,
        summary=_SUMMARIES[_symbol],
        operation=Operation(_symbol),
        commutator=_COMMUTATORS[_symbol],
        negator=_NEGATORS[_symbol],
    )


# ---- three values of truth


def _and(*values: bool | None) -> bool | None:
    return False if False in values else None if None in values else True


def _or(*values: bool | None) -> bool | None:
    return True if True in values else None if None in values else False


_scalar(
    "and",
    (BOOL, BOOL),
    _and,
    lambda a, _t, _r: f"({' AND '.join(a)})",
    is_strict=False,
    is_variadic=True,
    summary="all are true",
    operation=Operation.AND,
)
_scalar(
    "or",
    (BOOL, BOOL),
    _or,
    lambda a, _t, _r: f"({' OR '.join(a)})",
    is_strict=False,
    is_variadic=True,
    summary="one is true",
    operation=Operation.OR,
)
_scalar("not", (BOOL,), operator.not_, "(NOT {0})", summary="the opposite", operation=Operation.NOT)
for _name, _test, _duckdb_sql, _operation in (
    ("is null", lambda value: value is None, "({0} IS NULL)", Operation.IS_NULL),
    ("is not null", lambda value: value is not None, "({0} IS NOT NULL)", Operation.IS_NOT_NULL),
):
    _summary = f"whether the value {_name.removesuffix('null')}NULL"
    _scalar(_name, (Like.ANY,), _test, _duckdb_sql, is_strict=False, summary=_summary, operation=_operation)
for _name, _test, _duckdb_sql in (
    ("is true", lambda value: value is True, "({0} IS NOT DISTINCT FROM TRUE)"),
    ("is not true", lambda value: value is not True, "({0} IS DISTINCT FROM TRUE)"),
    ("is false", lambda value: value is False, "({0} IS NOT DISTINCT FROM FALSE)"),
    ("is not false", lambda value: value is not False, "({0} IS DISTINCT FROM FALSE)"),
    ("is unknown", lambda value: value is None, "({0} IS NULL)"),
    ("is not unknown", lambda value: value is not None, "({0} IS NOT NULL)"),
):
    _summary = "a test whose result is never NULL"
    _operation = {"is true": Operation.IS_TRUE, "is false": Operation.IS_FALSE}.get(_name, Operation.OTHER)
    _scalar(_name, (BOOL,), _test, _duckdb_sql, is_strict=False, summary=_summary, operation=_operation)


def _differ(types: Sequence[Type], left: object, right: object) -> bool:
    if left is None or right is None:
        return left is not right
    key = sort_key(types[0].for_equality)
    return bool(key(left) != key(right))


def _agree(types: Sequence[Type], left: object, right: object) -> bool:
    return not _differ(types, left, right)


_scalar(
    "is distinct from",
    (Like.ELEMENT, Like.ELEMENT),
    _differ,
    _in_duckdb("IS DISTINCT FROM"),
    is_strict=False,
    takes_types=True,
    summary="whether the two differ; NULL equals NULL",
    operation=Operation.DISTINCT,
)
_scalar(
    "is not distinct from",
    (Like.ELEMENT, Like.ELEMENT),
    _agree,
    _in_duckdb("IS NOT DISTINCT FROM"),
    is_strict=False,
    takes_types=True,
    summary="whether the two are equal; NULL equals NULL",
    operation=Operation.NOT_DISTINCT,
)


# ---- in, between


def _in(types: Sequence[Type], value: object, *others: object) -> bool | None:
    if value is None:
        return None if others else False
    key = sort_key(types[0].for_equality)
    if any(other is not None and key(other) == key(value) for other in others):
        return True
    return None if None in others else False


def _in_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if len(arguments) == 1:
        return "FALSE"
    if not all(_is_known_to_duckdb(type_.for_equality) for type_ in types):
        return None
    if any(type_.is_padded for type_ in types):
        arguments = [f"rtrim({argument}, ' ')" for argument in arguments]
    return f"({arguments[0]} IN ({', '.join(arguments[1:])}))"


def _between(types: Sequence[Type], value: object, low: object, high: object) -> bool | None:
    key = sort_key(types[0])
    above = None if value is None or low is None else key(value) >= key(low)
    below = None if value is None or high is None else key(value) <= key(high)
    return _and(above, below)


def _between_symmetric(types: Sequence[Type], value: object, low: object, high: object) -> bool | None:
    return _or(_between(types, value, low, high), _between(types, value, high, low))


def _between_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if not all(_is_known_to_duckdb(type_) for type_ in types):
        return None
    if any(type_.is_padded for type_ in types):
        arguments = [f"rtrim({argument}, ' ')" for argument in arguments]
    return f"({arguments[0]} BETWEEN {arguments[1]} AND {arguments[2]})"


def _symmetric_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    if (there := _between_sql(arguments, types, result)) is None:
        return None
    value, low, high = arguments
    return f"({there} OR {_between_sql((value, high, low), types, result)})"


_scalar(
    "in",
    (Like.ELEMENT, Like.ELEMENT),
    _in,
    _in_sql,
    is_strict=False,
    is_variadic=True,
    takes_types=True,
    summary="whether the first argument equals one of the others",
    operation=Operation.IN,
)
_scalar(
    "between",
    (Like.ELEMENT, Like.ELEMENT, Like.ELEMENT),
    _between,
    _between_sql,
    is_strict=False,
    takes_types=True,
    summary="whether the first argument is between the other two",
    operation=Operation.BETWEEN,
)
_scalar(
    "between symmetric",
    (Like.ELEMENT, Like.ELEMENT, Like.ELEMENT),
    _between_symmetric,
    _symmetric_sql,
    is_strict=False,
    takes_types=True,
    summary="whether the first argument is between the other two, in either order",
)
