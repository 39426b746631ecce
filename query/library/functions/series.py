"""Functions that return rows: series, and the pieces of texts."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from typing import TypeVar

from phantomdb.query._ext.values import interval_key
from phantomdb.query._ext.values import kernels as dates
from phantomdb.query._ext.values.kernels import split
from phantomdb.query.errors import DatetimeOutOfRange, InvalidParameterValue
from phantomdb.query.functions.arrays import TEXTS
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import (
    Volatility,
)
from phantomdb.query.functions.tables import table_function
from phantomdb.query.functions.text.pattern_syntax import regular_expression
from phantomdb.query.functions.text.patterns import split_by
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BIGINT, INT, INTERVAL, NUMERIC, TEXT, TIMESTAMP, TIMESTAMPTZ, Interval, Type
from phantomdb.query.values.numbers import EXACT

Step = TypeVar("Step", Decimal, datetime)

_NOT_ZERO = pattern(r"\(?-?[1-9]\d*\)?")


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
    table_function(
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
table_function(
    "generate_series",
    (NUMERIC, NUMERIC, NUMERIC),
    NUMERIC,
    _numbers,
    None,
    "numbers from the first to the second, by steps of the third",
    optional=1,
    operation=Operation.SERIES,
)
table_function(
    "generate_series",
    (TIMESTAMP, TIMESTAMP, INTERVAL),
    TIMESTAMP,
    _timestamps(dates.add),
    None,
    "timestamps from the first to the second, by steps of an interval",
    operation=Operation.SERIES,
    limits_itself=True,
)
table_function(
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


table_function(
    "regexp_matches",
    (TEXT, TEXT, TEXT),
    TEXTS,
    _matches,
    None,
    "the groups of the first match; with flag g, a row for each match",
    optional=1,
    searches_text=True,
)
table_function(
    "regexp_split_to_table",
    (TEXT, TEXT, TEXT),
    TEXT,
    _split_rows,
    None,
    "a row for each part of a text between matches",
    optional=1,
    searches_text=True,
)
table_function(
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
