"""Dates, times and intervals: operators, constructors, and the clock.

_ext/values/kernels/dates.pyx, arithmetic.py and fields.py have the definitions. This module gives
each its names, types and DuckDB's SQL; duckdb_sql.py has the longer SQL.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import date, datetime, time, tzinfo
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, cast

from phantomdb.core.support.clock import utc_now
from phantomdb.query import context
from phantomdb.query._ext.values import KERNELS, NumericSource, is_infinite
from phantomdb.query._ext.values import kernels as dates
from phantomdb.query._ext.values.kernels import to_local
from phantomdb.query.errors import DatetimeOutOfRange, InvalidParameterValue
from phantomdb.query.functions.datetimes import arithmetic, duckdb_sql, fields, zones
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import DuckDBSql, Pattern, Volatility, scalar
from phantomdb.query.values import (
    BOOL,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    NUMERIC,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    Interval,
    Type,
)
from phantomdb.query.values import digits as cast_digits
from phantomdb.query.values.datetimes import MICROSECONDS_PER_DAY, clock_of, local_bound, time_of
from phantomdb.query.values.ordering import equal_intervals

if TYPE_CHECKING:
    pass

T = TypeVar("T")
U = TypeVar("U")

IMMUTABLE, STABLE, VOLATILE = Volatility.IMMUTABLE, Volatility.STABLE, Volatility.VOLATILE
_MICROSECONDS_PER_SECOND = arithmetic.MICROSECONDS_PER_SECOND


def _scalar(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Type,
    python: Callable[..., object],
    duckdb: DuckDBSql | None = None,
    volatility: Volatility = IMMUTABLE,
    *,
    summary: str,
    **more: Any,
) -> None:
    if volatility is STABLE:
        more.setdefault("depends_on", Source.TIME_ZONE)
    scalar(name, arguments, result, python, duckdb, summary, volatility=volatility, **more)


_python: Callable[..., Any]
_duckdb_sql: DuckDBSql | None


# ---- + and -


def _add_time(day: date, clock: time) -> datetime:
    if is_infinite(day):
        return dates.midnight(day)
    return datetime.combine(day, clock)


def _move_clock(clock: time, span: Interval) -> time:
    return time_of((clock_of(clock) + span.microseconds) % MICROSECONDS_PER_DAY)


def _swapped(python: Callable[[T, U], object]) -> Callable[[U, T], object]:
    return lambda a, b: python(b, a)


for _left, _right, _result, _python, _duckdb_sql, _volatility in (
    (DATE, INT, DATE, dates.add_days, duckdb_sql.in_years("({0} + {1})"), IMMUTABLE),
    (
        DATE,
        INTERVAL,
        TIMESTAMP,
        dates.add,
        duckdb_sql.in_years("({0} + {1})"),
        IMMUTABLE,
    ),
    (DATE, TIME, TIMESTAMP, _add_time, "({0} + {1})", IMMUTABLE),
    (TIMESTAMP, INTERVAL, TIMESTAMP, dates.add, duckdb_sql.in_years("({0} + {1})"), IMMUTABLE),
    (TIMESTAMPTZ, INTERVAL, TIMESTAMPTZ, dates.add, duckdb_sql.moved_timestamptz("+"), STABLE),
    (TIME, INTERVAL, TIME, _move_clock, None, IMMUTABLE),
):
    _scalar(
        "+",
        (_left, _right),
        _result,
        _python,
        _duckdb_sql,
        _volatility,
        summary="the timestamp that much later",
        operation=Operation.LATER,
    )
    _mirror = _duckdb_sql
    if isinstance(_duckdb_sql, str):
        _mirror = "({1} + {0})"
    elif _left is TIMESTAMPTZ:
        _mirror = duckdb_sql.moved_timestamptz("+", is_span_first=True)
    elif _duckdb_sql is not None:
        _mirror = duckdb_sql.in_years("({1} + {0})")
    _scalar(
        "+", (_right, _left), _result, _swapped(_python), _mirror, _volatility, summary="the timestamp that much later"
    )
_scalar(
    "+",
    (INTERVAL, INTERVAL),
    INTERVAL,
    dates.sum_of,
    duckdb_sql.spans("+"),
    summary="the sum of two intervals, part by part",
)

for _left, _right, _result, _python, _duckdb_sql, _volatility in (
    (DATE, DATE, INT, dates.days_between, "CAST({0} - {1} AS INTEGER)", IMMUTABLE),
    (DATE, INT, DATE, dates.subtract_days, duckdb_sql.in_years("({0} - {1})"), IMMUTABLE),
    (
        DATE,
        INTERVAL,
        TIMESTAMP,
        dates.subtract,
        duckdb_sql.in_years("({0} - {1})"),
        IMMUTABLE,
    ),
    (TIMESTAMP, TIMESTAMP, INTERVAL, dates.difference, "({0} - {1})", IMMUTABLE),
    (TIMESTAMPTZ, TIMESTAMPTZ, INTERVAL, dates.difference, duckdb_sql.difference, IMMUTABLE),
    (
        TIMESTAMP,
        INTERVAL,
        TIMESTAMP,
        dates.subtract,
        duckdb_sql.in_years("({0} - {1})"),
        IMMUTABLE,
    ),
    (
        TIMESTAMPTZ,
        INTERVAL,
        TIMESTAMPTZ,
        dates.subtract,
        duckdb_sql.moved_timestamptz("-"),
        STABLE,
    ),
    (
        TIME,
        TIME,
        INTERVAL,
        lambda a, b: Interval(0, 0, clock_of(a) - clock_of(b)),
        "to_microseconds(epoch_us({0}) - epoch_us({1}))",
        IMMUTABLE,
    ),
    (TIME, INTERVAL, TIME, lambda t, i: _move_clock(t, dates.negate(i)), None, IMMUTABLE),
):
    _scalar(
        "-",
        (_left, _right),
        _result,
        _python,
        _duckdb_sql,
        _volatility,
        summary="the timestamp that much earlier; the time between two timestamps",
        operation=Operation.OTHER if _left == _right else Operation.EARLIER,
    )
_scalar(
    "-",
    (INTERVAL, INTERVAL),
    INTERVAL,
    lambda a, b: dates.sum_of(a, dates.negate(b)),
    duckdb_sql.spans("-"),
    summary="the difference of two intervals, part by part",
)
_scalar(
    "negate",
    (INTERVAL,),
    INTERVAL,
    dates.negate,
    duckdb_sql.negated_span,
    summary="the opposite interval",
    is_internal=True,
    shown_as="(-{0})",
)
_scalar(
    "*",
    (INTERVAL, DOUBLE),
    INTERVAL,
    dates.multiply,
    duckdb_sql.multiplied_span(0),
    summary="the interval multiplied by a number",
)
_scalar(
    "*",
    (DOUBLE, INTERVAL),
    INTERVAL,
    _swapped(dates.multiply),
    duckdb_sql.multiplied_span(1),
    summary="the interval multiplied by a number",
)
_scalar("/", (INTERVAL, DOUBLE), INTERVAL, dates.divide, summary="the interval divided by a number")


# ---- fields

_EXTRACT = (
    (DATE, dates.extract, IMMUTABLE),
    (TIMESTAMP, dates.extract, IMMUTABLE),
    (TIMESTAMPTZ, dates.extract, STABLE),
    (TIME, dates.extract_time, IMMUTABLE),
    (INTERVAL, dates.extract_interval, IMMUTABLE),
)


for _type, _python, _volatility in _EXTRACT:
    _scalar(
        "extract",
        (TEXT, _type),
        NUMERIC,
        NumericSource(_python, KERNELS["numeric"]),
        duckdb_sql.extracted,
        _volatility,
        summary="a field of a timestamp or interval",
        operation=Operation.EXTRACT,
    )
    if _type is not DATE:
        _scalar(
            "date_part",
            (TEXT, _type),
            DOUBLE,
            NumericSource(_python, KERNELS["float8"]),
            duckdb_sql.extracted,
            _volatility,
            summary="extract() as a float",
            is_linear=True,
        )
_scalar(
    "date_part",
    (TEXT, DATE),
    DOUBLE,
    NumericSource(lambda field, day: dates.extract(field, dates.midnight(day)), KERNELS["float8"]),
    duckdb_sql.extracted,
    summary="extract() as a float",
    is_linear=True,
)

_scalar(
    "date_trunc",
    (TEXT, TIMESTAMP),
    TIMESTAMP,
    dates.truncate,
    duckdb_sql.truncated,
    summary="the start of the year, month, day, ... that the timestamp is in",
    is_linear=True,
)
_scalar(
    "date_trunc",
    (TEXT, TIMESTAMPTZ),
    TIMESTAMPTZ,
    dates.truncate,
    duckdb_sql.truncated_timestamptz,
    STABLE,
    summary="... in the session's zone",
    is_linear=True,
)
_scalar(
    "date_trunc",
    (TEXT, TIMESTAMPTZ, TEXT),
    TIMESTAMPTZ,
    fields.truncate_in_zone,
    None,
    summary="... in a zone",
    is_linear=True,
)
_scalar(
    "date_trunc", (TEXT, INTERVAL), INTERVAL, fields.truncate_interval, summary="... of an interval", is_linear=True
)
for _type in (TIMESTAMP, TIMESTAMPTZ):
    _scalar(
        "date_bin",
        (INTERVAL, _type, _type),
        _type,
        dates.date_bin,
        duckdb_sql.binned,
        summary="the start of the bin that the timestamp is in; bins begin at the third argument",
    )
for _type in (DATE, TIMESTAMP, TIMESTAMPTZ):
    _scalar("isfinite", (_type,), BOOL, lambda value: not is_infinite(value), summary="whether the timestamp is finite")
_scalar("isfinite", (INTERVAL,), BOOL, lambda _value: True, summary="true")


# ---- age, overlaps


def _today() -> datetime:
    return dates.midnight(to_local(context.current().now).date())


_scalar(
    "age",
    (TIMESTAMP, TIMESTAMP),
    INTERVAL,
    dates.age,
    "age({0}, {1})",
    summary="the years, months and days between two timestamps",
)
_scalar(
    "age",
    (TIMESTAMPTZ, TIMESTAMPTZ),
    INTERVAL,
    dates.age,
    duckdb_sql.age_of_timestamptz,
    STABLE,
    summary="the years, months and days between two timestamps",
)
_scalar(
    "age",
    (TIMESTAMP,),
    INTERVAL,
    lambda t: dates.age(_today(), t),
    duckdb_sql.age_today,
    STABLE,
    summary="... until today",
    depends_on=Source.CLOCK,
)
_scalar(
    "age",
    (TIMESTAMPTZ,),
    INTERVAL,
    lambda t: dates.age(_today(), to_local(t)),
    duckdb_sql.age_today,
    STABLE,
    summary="... until today",
    depends_on=Source.CLOCK,
)


def _overlaps_spans(
    add: Callable[[Any, Any], Any], first_is_span: bool, second_is_span: bool
) -> Callable[..., bool | None]:
    """OVERLAPS, where the second and the fourth argument may be a length instead of an end."""

    def python(start: Any, stop: Any, other_start: Any, other_stop: Any) -> bool | None:
        if first_is_span:
            stop = None if start is None or stop is None else add(start, stop)
        if second_is_span:
            other_stop = None if other_start is None or other_stop is None else add(other_start, other_stop)
        return arithmetic.overlaps(start, stop, other_start, other_stop)

    return python


for _type, _add, _volatility in (
    (TIMESTAMP, dates.add, IMMUTABLE),
    (TIMESTAMPTZ, dates.add, STABLE),
    (TIME, _move_clock, IMMUTABLE),
):
    for _first in (False, True):
        for _second in (False, True):
            _scalar(
                "overlaps",
                (_type, INTERVAL if _first else _type, _type, INTERVAL if _second else _type),
                BOOL,
                _overlaps_spans(_add, _first, _second),
                None if _first or _second or _type is TIME else duckdb_sql.overlaps,
                _volatility if _first or _second else IMMUTABLE,
                is_strict=False,
                summary="whether two periods have an instant in common",
            )


# ---- intervals made and put in order


def _make_interval(
    years: int = 0,
    months: int = 0,
    weeks: int = 0,
    days: int = 0,
    hours: int = 0,
    minutes: int = 0,
    seconds: float = 0.0,
) -> Interval:
    if not math.isfinite(seconds * _MICROSECONDS_PER_SECOND):
        raise DatetimeOutOfRange("interval out of range")
    clock = (hours * 60 + minutes) * 60 * _MICROSECONDS_PER_SECOND + round(seconds * _MICROSECONDS_PER_SECOND)
    return dates.interval(years * 12 + months, weeks * 7 + days, clock)


_scalar(
    "make_interval",
    (INT, INT, INT, INT, INT, INT, DOUBLE),
    INTERVAL,
    _make_interval,
    duckdb_sql.made_span,
    optional=7,
    summary="an interval from years, months, weeks, days, hours, minutes, seconds",
)
_scalar(
    "justify_days", (INTERVAL,), INTERVAL, arithmetic.justify_days, summary="the interval with each 30 days as a month"
)
_scalar(
    "justify_hours", (INTERVAL,), INTERVAL, arithmetic.justify_hours, summary="the interval with each 24 hours as a day"
)
_scalar(
    "justify_interval",
    (INTERVAL,),
    INTERVAL,
    arithmetic.justify_interval,
    summary="justify_days() and justify_hours() together",
)


# ---- constructors


def _make_date(year: int, month: int, day: int) -> date:
    try:
        return date(year, month, day)
    except (ValueError, OverflowError):
        raise DatetimeOutOfRange(f"date field value out of range: {year}-{month:02}-{day:02}") from None


def _clock(hour: int, minute: int, second: float) -> int:
    """Microseconds since midnight. As in PostgreSQL, 24:00 and second 60 are the start of the next day or minute."""
    clock = -1
    if 0 <= hour <= 24 and 0 <= minute < 60 and 0 <= second <= 60:  # false for NaN
        clock = (hour * 60 + minute) * 60 * _MICROSECONDS_PER_SECOND + round(second * _MICROSECONDS_PER_SECOND)
    if not 0 <= clock <= MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange(f"time field value out of range: {hour}:{minute:02}:{second:02g}")
    return clock


def _make_time(hour: int, minute: int, second: float) -> time:
    clock = _clock(hour, minute, second)
    if clock == MICROSECONDS_PER_DAY:
        raise DatetimeOutOfRange("the time 24:00:00 is not supported")
    return time_of(clock)


def _make_timestamp(year: int, month: int, day: int, hour: int, minute: int, second: float) -> datetime:
    local = dates.midnight(_make_date(year, month, day))
    return dates.add(local, Interval(0, 0, _clock(hour, minute, second)))


def _make_timestamptz(
    year: int, month: int, day: int, hour: int, minute: int, second: float, zone: str | None = None
) -> datetime:
    return dates.in_utc(
        _make_timestamp(year, month, day, hour, minute, second), None if zone is None else _constructor_zone(zone)
    )


def _constructor_zone(name: str) -> tzinfo:
    """The zone that make_timestamptz() takes: unlike in AT TIME ZONE, +02 is two hours ahead of UTC."""
    if name[:1] in ("+", "-"):
        return zones.zone_of({"+": "-", "-": "+"}[name[0]] + name[1:])
    if name[:1].isdigit():
        raise InvalidParameterValue(f'invalid input syntax for type numeric time zone: "{name}"')
    return zones.zone_of(name)


_NUMBERS = (INT, INT, INT, INT, INT, DOUBLE)
_scalar("make_date", (INT, INT, INT), DATE, _make_date, duckdb_sql.MADE_DATE, summary="a date from year, month, day")
_scalar("make_time", (INT, INT, DOUBLE), TIME, _make_time, summary="a time from hour, minute, seconds")
_scalar(
    "make_timestamp",
    _NUMBERS,
    TIMESTAMP,
    _make_timestamp,
    summary="a timestamp from year, month, day, hour, minute, seconds",
)
_scalar("make_timestamptz", _NUMBERS, TIMESTAMPTZ, _make_timestamptz, None, STABLE, summary="... in the session's zone")
_scalar("make_timestamptz", (*_NUMBERS, TEXT), TIMESTAMPTZ, _make_timestamptz, summary="... in a zone")
_scalar(
    "to_timestamp",
    (DOUBLE,),
    TIMESTAMPTZ,
    dates.from_epoch,
    duckdb_sql.FROM_EPOCH,
    summary="the timestamp n seconds after 1970 began",
    is_stable_in_postgresql=True,
)


# ---- zones


_at_named_zone = partial(dates.at_time_zone, zones.zone_of)
_at_offset = partial(dates.at_time_zone, zones.zone_of_interval)
for _type, _zone_type, _result, _python in (
    (TIMESTAMPTZ, TEXT, TIMESTAMP, _at_named_zone),
    (TIMESTAMP, TEXT, TIMESTAMPTZ, _at_named_zone),
    (TIMESTAMPTZ, INTERVAL, TIMESTAMP, _at_offset),
    (TIMESTAMP, INTERVAL, TIMESTAMPTZ, _at_offset),
):
    _duckdb_sql = None if _zone_type is INTERVAL else "make_timestamp({local_in}{1}, {0}))"
    if _duckdb_sql is not None and _type is TIMESTAMP:
        _duckdb_sql = "make_timestamptz({timestamptz_in}{1}, {0}))"
    _scalar(
        "at time zone",
        (_type, _zone_type),
        _result,
        _python,
        _duckdb_sql,
        summary="the local time of a timestamptz in a zone, and back",
        is_linear=True,
    )
    _mirror = _duckdb_sql and _duckdb_sql.replace("{1}, {0}", "{0}, {1}")
    _scalar(
        "timezone",
        (_zone_type, _type),
        _result,
        _swapped(_python),
        _mirror,
        summary="AT TIME ZONE, with the zone first",
        is_linear=True,
    )


# ---- the clock


def _to_precision(timestamp: datetime, digits: int | None) -> datetime:
    if digits is None or digits >= 6:
        return timestamp
    if digits < 0:
        raise InvalidParameterValue(f"TIMESTAMP({digits}) precision must not be negative")
    rounded: datetime = cast_digits.rounded(timestamp, digits)
    return rounded


def _now(digits: int | None = None) -> datetime:
    now = context.current().now
    return now if digits is None else _to_precision(now, digits)


def _local_now(digits: int | None = None) -> datetime:
    return to_local(_now(digits))


def _statement_started() -> datetime:
    statement = context.current()
    if statement.statement_started is None and (caller := context.caller()) is not None:
        return cast(datetime, caller[0].statement_time(statement.now))
    return statement.statement_started or statement.now


_scalar(
    "now",
    (),
    TIMESTAMPTZ,
    _now,
    None,
    STABLE,
    summary="the start of the transaction",
    operation=Operation.TRANSACTION_TIME,
    depends_on=Source.CLOCK,
)
_scalar(
    "transaction_timestamp",
    (),
    TIMESTAMPTZ,
    _now,
    None,
    STABLE,
    summary="the start of the transaction",
    operation=Operation.TRANSACTION_TIME,
    depends_on=Source.CLOCK,
)
_scalar(
    "current_timestamp",
    (INT,),
    TIMESTAMPTZ,
    _now,
    None,
    STABLE,
    optional=1,
    summary="the start of the transaction",
    operation=Operation.TRANSACTION_TIME,
    depends_on=Source.CLOCK,
)
_scalar(
    "statement_timestamp",
    (),
    TIMESTAMPTZ,
    _statement_started,
    None,
    STABLE,
    summary="the start of the statement",
    depends_on=Source.CLOCK,
)
_scalar(
    "clock_timestamp",
    (),
    TIMESTAMPTZ,
    utc_now,
    None,
    VOLATILE,
    summary="the current timestamp, which moves within a statement",
    is_traceless=True,
    depends_on=Source.CLOCK,
)
_scalar(
    "current_date",
    (),
    DATE,
    lambda: _local_now().date(),
    None,
    STABLE,
    summary="today's date in the session's zone",
    depends_on=Source.CLOCK,
)
_scalar(
    "localtimestamp",
    (INT,),
    TIMESTAMP,
    _local_now,
    None,
    STABLE,
    optional=1,
    summary="the start of the transaction in the session's zone",
    depends_on=Source.CLOCK,
)
_scalar(
    "localtime",
    (INT,),
    TIME,
    lambda digits=None: _local_now(digits).time(),
    None,
    STABLE,
    optional=1,
    summary="the time of day when the transaction began, in the session's zone",
    depends_on=Source.CLOCK,
)


# -------------------------------------------------------------------- for indexes

scalar(
    "interval start",
    (INTERVAL,),
    INTERVAL,
    lambda value: equal_intervals(value)[0],
    None,
    "the first of all intervals equal to this one, in an index",
    is_internal=True,
)
scalar(
    "interval end",
    (INTERVAL,),
    INTERVAL,
    lambda value: equal_intervals(value)[1],
    None,
    "the last of all intervals equal to this one",
    is_internal=True,
)
_scalar(
    "local time start",
    (TIMESTAMPTZ,),
    TIMESTAMP,
    lambda timestamp: local_bound(timestamp, -1),
    None,
    STABLE,
    summary="a local time that is not after any of those that mean this timestamp or a later one",
    is_internal=True,
)
_scalar(
    "local time end",
    (TIMESTAMPTZ,),
    TIMESTAMP,
    lambda timestamp: local_bound(timestamp, 1),
    None,
    STABLE,
    summary="a local time that is not before any of those that mean this timestamp or an earlier one",
    is_internal=True,
)
