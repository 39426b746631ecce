"""Table functions, which return rows: the elements of arrays, and the state of a sequence. json/ has those for JSON.

`python` returns an iterable of values, or of tuples if the overload has columns. DuckDB's SQL is a list, which the
vector executor unnests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import zip_longest
from typing import Any

from phantomdb.query import context
from phantomdb.query.functions.arrays import base_type, flat, lengths
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import (
    DuckDBSql,
    FunctionKind,
    Like,
    Overload,
    Pattern,
    Volatility,
    register,
)
from phantomdb.query.values import BIGINT, BOOL, INT, Type


def table_function(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Pattern | Callable[[Sequence[Type]], Type],
    python: Callable[..., Iterable[object]],
    duckdb: DuckDBSql | None,
    summary: str,
    **more: Any,
) -> None:
    register(Overload(name, FunctionKind.TABLE, arguments, result, python, duckdb, summary=summary, **more))


# ---- arrays


def _unnest(types: Sequence[Type], items: list[object]) -> Iterable[object]:
    return flat(items, types[0])


def _unnest_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str:
    text, element = arguments[0], types[0].element
    while element is not None and element.element is not None:
        text, element = f"flatten({text})", element.element
    return text


def _unnest_all(types: Sequence[Type], *arrays: list[object] | None) -> Iterable[tuple[object, ...]]:
    return zip_longest(*(flat(items or [], type_) for items, type_ in zip(arrays, types, strict=True)))


def _unnested_columns(types: Sequence[Type]) -> tuple[tuple[str, Type], ...] | None:
    return tuple(("unnest", base_type(type_)) for type_ in types) if all(type_.element for type_ in types) else None


def _subscripts(types: Sequence[Type], items: list[object], dimension: int, is_backward: bool = False) -> Iterable[int]:
    sizes = lengths(items, types[0])
    if not 1 <= dimension <= len(sizes):
        return range(0)
    numbers = range(1, sizes[dimension - 1] + 1)
    return reversed(numbers) if is_backward else numbers


table_function(
    "unnest",
    (Like.ARRAY,),
    lambda types: base_type(types[0]),
    _unnest,
    _unnest_sql,
    "a row for each element",
    takes_types=True,
    is_linear=True,
)
table_function(
    "unnest",
    (Like.ANY, Like.ANY, Like.ANY),
    lambda types: base_type(types[0]),
    _unnest_all,
    None,
    "several arrays as columns; shorter ones are filled up with NULL",
    is_variadic=True,
    is_strict=False,
    takes_types=True,
    columns_of=_unnested_columns,
    is_linear=True,
)
table_function(
    "generate_subscripts",
    (Like.ARRAY, INT, BOOL),
    INT,
    _subscripts,
    None,
    "a row for each subscript of a dimension",
    optional=1,
    takes_types=True,
    is_linear=True,
)


# ---- sequences

table_function(
    "sequence state",
    (BIGINT,),
    BIGINT,
    lambda number: [context.current().sequences.state(number)],
    None,
    "the state of a sequence as a row",
    columns=(("last_value", BIGINT), ("log_cnt", BIGINT), ("is_called", BOOL)),
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    operation=Operation.SEQUENCE_STATE,
    is_internal=True,
)
