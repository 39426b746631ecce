"""Functions that return rows: series, the elements of arrays, the pieces of texts. json/ has those for JSON.

`python` returns an iterable of values, or of tuples if the overload has columns. DuckDB's SQL is a list, which the
vector executor unnests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from itertools import zip_longest
from typing import Any, TypeVar

from phantomdb.query import context
from phantomdb.query._ext.kernels.texts import split
from phantomdb.query._ext.values import dates
from phantomdb.query._ext.values.row_expressions import interval_key
from phantomdb.query.errors import DatetimeOutOfRange, InvalidParameterValue
from phantomdb.query.functions.arrays import TEXTS, base_type, flat, lengths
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
from phantomdb.query.functions.text.pattern_syntax import regular_expression
from phantomdb.query.functions.text.patterns import split_by
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BIGINT, BOOL, INT, INTERVAL, NUMERIC, TEXT, TIMESTAMP, TIMESTAMPTZ, Interval, Type
from phantomdb.query.values.numbers import EXACT

Step = TypeVar("Step", Decimal, datetime)

_NOT_ZERO = pattern(r"\(?-?[1-9]\d*\)?")


def _table(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Pattern | Callable[[Sequence[Type]], Type],
    python: Callable[..., Iterable[object]],
    duckdb: DuckDBSql | None,
    summary: str,
    **more: Any,
) -> None:
    register(Overload(name, FunctionKind.TABLE, arguments, result, python, duckdb, summary=summary, **more))


# ---- series


def _zero_step() -> InvalidParameterValue:
    return InvalidParameterValue("step size cannot equal zero")


def _integers(start: int, stop: int, step: int = 1) -> Iterable[int]:
    if step == 0:
        raise _zero_step()
    return range(start, stop + (1 if step > 0 else -1), step)


def _integers_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    if len(arguments) == 3 and not _NOT_ZERO.fullmatch(arguments[2]):
        return None
    wide = ", ".join(f"CAST({argument} AS BIGINT)" for argument in arguments)
    return f"generate_series({wide})" if result == BIGINT else f"CAST(generate_series({wide}) AS INTEGER[])"


def _numbers(start: Decimal, stop: Decimal, step: Decimal = Decimal(1)) -> Iterable[Decimal]:
    for name, value in (("start value", start), ("stop value", stop), ("step size", step)):
        if not value.is_finite():
            raise InvalidParameterValue(f"{name} cannot be {'NaN' if value.is_nan() else 'infinity'}")
    if not step:
        raise _zero_step()
    return _steps(start, stop, lambda value: EXACT.add(value, step), is_up=step > 0)


def _steps(start: Step, stop: Step, following: Callable[[Step], Step], *, is_up: bool) -> Iterator[Step]:
    value = start
    while value <= stop if is_up else value >= stop:
        yield value
        try:
            value = following(value)
        except DatetimeOutOfRange:  # beyond the last possible timestamp, and so beyond `stop`
            return


def _timestamps(add: Callable[[datetime, Interval], datetime]) -> Callable[..., Iterable[datetime]]:
    def python(start: datetime, stop: datetime, step: Interval) -> Iterable[datetime]:
        length = interval_key(step)
        if length == 0:
            raise _zero_step()

        def following(timestamp: datetime) -> datetime:
            if (later := add(timestamp, step)) == timestamp:  # infinity, or months and days that cancel out
                raise InvalidParameterValue("the series would never end: a step leaves its value as it is")
            return later

        return _steps(start, stop, following, is_up=length > 0)

    return python


for _type in (INT, BIGINT):
    _table(
        "generate_series",
        (_type, _type, _type),
        _type,
        _integers,
        _integers_sql,
        "numbers from the first to the second, by steps of the third",
        optional=1,
        operation=Operation.SERIES,
        limits_itself=True,
    )
_table(
    "generate_series",
    (NUMERIC, NUMERIC, NUMERIC),
    NUMERIC,
    _numbers,
    None,
    "numbers from the first to the second, by steps of the third",
    optional=1,
    operation=Operation.SERIES,
)
_table(
    "generate_series",
    (TIMESTAMP, TIMESTAMP, INTERVAL),
    TIMESTAMP,
    _timestamps(dates.add),
    None,
    "timestamps from the first to the second, by steps of an interval",
    operation=Operation.SERIES,
    limits_itself=True,
)
_table(
    "generate_series",
    (TIMESTAMPTZ, TIMESTAMPTZ, INTERVAL),
    TIMESTAMPTZ,
    _timestamps(dates.add),
    None,
    "timestamps from the first to the second, by steps of an interval in the session's zone",
    volatility=Volatility.STABLE,
    operation=Operation.SERIES,
    limits_itself=True,
)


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


_table(
    "unnest",
    (Like.ARRAY,),
    lambda types: base_type(types[0]),
    _unnest,
    _unnest_sql,
    "a row for each element",
    takes_types=True,
    is_linear=True,
)
_table(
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
_table(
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

_table(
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


# ---- texts


def _matches(text: str, pattern: str, flags: str = "") -> Iterable[list[str | None]]:
    for match in regular_expression(pattern, flags).matches(text, count=None if "g" in flags else 1):
        yield list(match.groups()) or [match.group()]


def _split_rows(text: str, pattern: str, flags: str = "") -> Iterable[str]:
    if "g" in flags:
        raise InvalidParameterValue('regexp_split_to_table() does not support the "global" option')
    return split_by(text, regular_expression(pattern, flags))


def _string_rows(text: str | None, separator: str | None, null_text: str | None = None) -> Iterable[str | None]:
    return split(text, separator, null_text) or []


_table(
    "regexp_matches",
    (TEXT, TEXT, TEXT),
    TEXTS,
    _matches,
    None,
    "the groups of the first match; with flag g, a row for each match",
    optional=1,
    searches_text=True,
)
_table(
    "regexp_split_to_table",
    (TEXT, TEXT, TEXT),
    TEXT,
    _split_rows,
    None,
    "a row for each part of a text between matches",
    optional=1,
    searches_text=True,
)
_table(
    "string_to_table",
    (TEXT, TEXT, TEXT),
    TEXT,
    _string_rows,
    None,
    "a row for each part of a text between separators",
    optional=1,
    is_strict=False,
    searches_text=True,
    is_linear=True,
)
