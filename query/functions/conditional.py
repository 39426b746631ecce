"""Functions that choose one of their arguments, as coalesce, nullif, greatest and least do, and counts of NULLs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from phantomdb.query._ext.rows import extreme, nullif
from phantomdb.query.errors import CheckViolation, FeatureNotSupported, NotNullViolation
from phantomdb.query.functions.duckdb_sql import once
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, FunctionKind, Like, Overload, register
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BOOL, INT, OID, TEXT, Kind, Type
from phantomdb.query.values.casts import fields_reader
from phantomdb.query.values.ordering import sort_key

T = TypeVar("T")
_NESTED_NULLIFS = 4


def _coalesce(*values: T | None) -> T | None:
    return next((value for value in values if value is not None), None)


def _null_fields(types: Sequence[Type]) -> Callable[[str | None], int]:
    row = types[0].composite
    assert row is not None
    fields = fields_reader(row)
    return lambda value: len(row.types) if value is None else sum(field is None for field in fields(value))


def _nullif(types: Sequence[Type]) -> Callable[[object, object], object]:
    return partial(nullif, sort_key(types[0].for_equality))


def _nullif_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    """DuckDB's nullif is a macro that repeats its first argument, so each nesting would double the expression."""
    text = _call("nullif")(arguments, types, result)
    if text is None or arguments[0].count("nullif(") < _NESTED_NULLIFS:
        return text
    return once(arguments, lambda names: f"nullif({', '.join(names)})")


def _first_equal(types: Sequence[Type], value: object, *others: object) -> int:
    return next(
        (place for place, other in enumerate(others) if value is not None and _nullif(types)(value, other) is None),
        len(others),
    )


def _order_of(types: Sequence[Type], one: object, other: object) -> int:
    if one is None or other is None:
        return 3
    first, second = map(sort_key(types[0]), (one, other))
    return 0 if first < second else 1 if first == second else 2


def _extreme(is_greatest: bool, types: Sequence[Type]) -> Callable[..., object]:
    return partial(extreme, is_greatest, sort_key(types[0]))


def _under_condition(value: T, holds: bool | None, message: str) -> T:
    if holds is not False:
        return value
    raise (NotNullViolation if value is None else CheckViolation)(message)


def _is_ordered_alike(types: Sequence[Type]) -> bool:
    return all(
        type_.kind not in (Kind.JSON, Kind.ANY, Kind.ARRAY, Kind.INTERVAL) and not (type_.is_padded or type_.has_key)
        for type_ in types
    )


def _call(name: str) -> Callable[[Sequence[str], Sequence[Type], Type], str | None]:
    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        return f"{name}({', '.join(arguments)})" if _is_ordered_alike(types) else None

    return to_sql


def _coalesce_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    return f"coalesce({', '.join(arguments)})"


def _count_sql(test: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        return "(" + " + ".join(f"CAST(({argument}) {test} AS INTEGER)" for argument in arguments) + ")"

    return to_sql


for _name, _python, _duckdb_sql, _summary, _is_made in (
    ("coalesce", _coalesce, _coalesce_sql, "the first argument that is not NULL", False),
    ("greatest", partial(_extreme, True), _call("greatest"), "the greatest argument, ignoring NULLs", True),
    ("least", partial(_extreme, False), _call("least"), "the least argument, ignoring NULLs", True),
):
    register(
        Overload(
            _name,
            FunctionKind.SCALAR,
            (Like.ELEMENT, Like.ELEMENT),
            Like.ELEMENT,
            _python,
            _duckdb_sql,
            is_variadic=True,
            is_strict=False,
            is_made_for_types=_is_made,
            summary=_summary,
            operation=Operation.COALESCE if _name == "coalesce" else Operation.EXTREME,
            is_not_longer=True,
        )
    )
register(
    Overload(
        "nullif",
        FunctionKind.SCALAR,
        (Like.ELEMENT, Like.ELEMENT),
        lambda types: types[0],
        _nullif,
        _nullif_sql,
        is_strict=False,
        is_made_for_types=True,
        summary="NULL if the two are equal, else the first",
        operation=Operation.NULL_IF,
        digits=Digits.OF_FIRST,
        needs_rows_if_volatile=True,
        is_not_longer=True,
    )
)
# CASE x WHEN ... with a volatile x is choice(first equal(x, ...), ...), so that x is computed once.
register(
    Overload(
        "first equal",
        FunctionKind.SCALAR,
        (Like.ELEMENT, Like.ELEMENT),
        INT,
        _first_equal,
        is_variadic=True,
        is_strict=False,
        takes_types=True,
        summary="how many further arguments come before one that equals the first",
        operation=Operation.FIRST_EQUAL,
        is_internal=True,
        shown_as="CASE {0} WHEN {rest}",
    )
)
register(
    Overload(
        "order of",
        FunctionKind.SCALAR,
        (Like.ELEMENT, Like.ELEMENT),
        INT,
        _order_of,
        is_strict=False,
        takes_types=True,
        summary="0, 1 or 2 if the first value is less, equal or greater; 3 if one is NULL",
        is_internal=True,
    )
)
register(
    Overload(
        "null fields",
        FunctionKind.SCALAR,
        (Like.ANY,),
        INT,
        _null_fields,
        is_strict=False,
        is_made_for_types=True,
        summary="how many fields of a row are NULL; all, if the row is",
        is_internal=True,
    )
)
register(
    Overload(
        "choice",
        FunctionKind.SCALAR,
        (INT, Like.ELEMENT),
        Like.ELEMENT,
        lambda place, *values: values[place],
        is_variadic=True,
        is_strict=False,
        summary="the further argument at a place, counted from 0",
        operation=Operation.CHOICE,
        needs_rows_if_volatile=True,
        is_not_longer=True,
        is_internal=True,
        shown_as="CASE {0} THEN {rest}",
    )
)
register(
    Overload(
        "num_nulls",
        FunctionKind.SCALAR,
        (Like.ANY, Like.ANY),
        INT,
        lambda *values: sum(value is None for value in values),
        _count_sql("IS NULL"),
        is_variadic=True,
        is_strict=False,
        summary="the number of arguments that are NULL",
        is_linear=True,
    )
)
register(
    Overload(
        "num_nonnulls",
        FunctionKind.SCALAR,
        (Like.ANY, Like.ANY),
        INT,
        lambda *values: sum(value is not None for value in values),
        _count_sql("IS NOT NULL"),
        is_variadic=True,
        is_strict=False,
        summary="the number of arguments that are not NULL",
        is_linear=True,
    )
)
register(
    Overload(
        "under condition",
        FunctionKind.SCALAR,
        (Like.ELEMENT, BOOL, TEXT),
        Like.ELEMENT,
        _under_condition,
        operation=Operation.CHECKED_VALUE,
        is_strict=False,
        summary="the value, or an error where the condition is false",
        is_internal=True,
    )
)


def _narrowing(target: Type, types: Sequence[Type]) -> Callable[[object], object]:
    return partial(target.data_type.narrow, source=types[0])


for _target in (Type(Kind.TEXT, length=63, name="name"), Type(Kind.TEXT, length=1, name="char"), OID):
    register(
        Overload(
            f"as {_target.name}",
            FunctionKind.SCALAR,
            (Like.ANY,),
            _target,
            partial(_narrowing, _target),
            summary="a text or an integer as a value of that type",
            is_made_for_types=True,
            is_internal=True,
            shown_as='({0})::"char"' if _target.name == "char" else f"({{0}})::{_target.name}",
        )
    )


_ROW_ADDRESS = pattern(r"\s*\(\s*[0-9]+\s*,\s*[0-9]+\s*\)\s*")


def _no_row_address(value: object) -> object:
    for item in value if isinstance(value, list) else [value]:
        text = item.decode("latin-1") if isinstance(item, bytes) else item
        if isinstance(text, str) and _ROW_ADDRESS.fullmatch(text):
            raise FeatureNotSupported(
                f"a ctid such as '{text}' is not supported: rows have no pages here; compare ctid with a value that "
                "a query has given, or use the primary key"
            )
    return value


register(
    Overload(
        "no row address",
        FunctionKind.SCALAR,
        (Like.ELEMENT,),
        Like.ELEMENT,
        _no_row_address,
        summary="the value, or an error if it is or holds a ctid of PostgreSQL's",
        is_internal=True,
        operation=Operation.CHECK_ROW_ADDRESS,
    )
)
