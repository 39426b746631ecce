"""DuckDB's SQL for the functions on dates, times and intervals.

local() gives the local time in the session's zone, and timestamptz_of() converts it back. A literal unit or template is
resolved while the SQL is written; for any other text the SQL calls the Python definition. DuckDB truncates the parts of
an interval toward zero, as we do.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from phantomdb.query._ext.values.kernels import UNITS
from phantomdb.query.functions.datetimes.fields import digits_of_field
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE
from phantomdb.query.functions.duckdb_sql import (
    IS_UTC,
    LOCAL,
    NOW,
    PYTHON,
    fast,
    local,
    once,
    text_of,
    timestamptz_of,
    without_zone,
)
from phantomdb.query.functions.registry import DuckDBSql
from phantomdb.query.values import Kind, Type

_DOUBLE_EXACT_MAX = 2**53  # whole numbers up to this one are exact as floats


# ---- arithmetic


def in_years(value: str) -> DuckDBSql:
    """SQL that calls the definition, which raises, where DuckDB's result leaves the years 1 to 9999."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        def body(names: Sequence[str]) -> str:
            computed = value.format(*names)
            return (
                f"CASE WHEN (year({computed}) BETWEEN 1 AND 9999) IS NOT FALSE THEN {computed} "
                f"ELSE {PYTHON}({', '.join(names)}) END"
            )

        return once(arguments, body)

    return to_sql


def difference(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    """The difference of two timestamps in days of 24 hours and microseconds, which is the same in any zone."""
    return f"({without_zone(arguments[0])} - {without_zone(arguments[1])})"


def overlaps(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    """OVERLAPS of two periods. The definition takes those that are reversed, a single moment, or partly NULL."""
    text = "CASE WHEN {0} < {1} AND {2} < {3} THEN {0} < {3} AND {2} < {1} ELSE {python}({0}, {1}, {2}, {3}) END"
    return once(arguments, lambda names: text.format(*names, python=PYTHON))


def moved_timestamptz(symbol: str, *, is_span_first: bool = False) -> DuckDBSql:
    """A timestamp plus or minus an interval. Hours and smaller units are the same in any zone. Months and days follow
    the session's clock, each in a step of its own; so outside UTC the definition adds an interval of several parts."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        def body(names: Sequence[str]) -> str:
            start, span = reversed(names) if is_span_first else names
            moved = f"({without_zone(start)} {symbol} {span})"
            no_months, no_days = f"{_months(span)} = 0", f"date_part('day', {span}) = 0"
            is_clock, is_one_step = f"{no_months} AND {no_days}", f"({no_months} OR {no_days}) AND {_clock(span)} = 0"
            return (
                f"CASE WHEN (({IS_UTC} OR ({is_clock})) AND year({moved}) BETWEEN 1 AND 9999) IS NOT FALSE "
                f"THEN make_timestamptz(epoch_us({moved})) "
                f"WHEN {is_one_step} AND year({moved}) BETWEEN 2 AND 9998 "
                f"THEN {timestamptz_of(f'({local(start)} {symbol} {span})')} ELSE {PYTHON}({', '.join(names)}) END"
            )

        return once(arguments, body)

    return to_sql


def age_of_timestamptz(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    return f"age({local(arguments[0])}, {local(arguments[1])})"


def age_today(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str:
    start = local(arguments[0]) if types[0].kind is Kind.TIMESTAMPTZ else arguments[0]
    return f"age({_truncated('day', local(NOW))}, {start})"


# ---- intervals


def _months(span: str) -> str:
    return f"(date_part('year', {span}) * 12 + date_part('month', {span}))"


def _clock(span: str) -> str:
    """The interval's microseconds, without its days."""
    return (
        f"((date_part('hour', {span}) * 60 + date_part('minute', {span})) * 60000000 "
        f"+ date_part('microseconds', {span}))"
    )


def _is_ordinary(span: str) -> str:
    """A condition for intervals whose sums and differences stay in range."""
    return f"abs({_months(span)}) < 1000000 AND abs(date_part('day', {span})) < 1000000000 AND {_is_short(span)}"


def _is_short(span: str) -> str:
    return f"abs(date_part('hour', {span})) < 1000000"


def _guarded(test: Callable[[Sequence[str]], str], value: Callable[[Sequence[str]], str]) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        return once(
            arguments,
            lambda names: (
                f"CASE WHEN ({test(names)}) IS NOT FALSE THEN {value(names)} ELSE {PYTHON}({', '.join(names)}) END"
            ),
        )

    return to_sql


def spans(symbol: str) -> DuckDBSql:
    return _guarded(
        lambda names: " AND ".join(map(_is_ordinary, names)), lambda names: f"({names[0]} {symbol} {names[1]})"
    )


negated_span: DuckDBSql = _guarded(lambda names: _is_ordinary(names[0]), lambda names: f"(-{names[0]})")


def multiplied_span(position: int) -> DuckDBSql:
    """The product with a whole number, which leaves no fraction of any part. `position`: the interval's argument
    number."""

    def test(names: Sequence[str]) -> str:
        span, factor = names[position], names[1 - position]
        parts = " AND ".join(
            (
                f"abs({_months(span)} * {factor}) < 1000000",
                f"abs(date_part('day', {span}) * {factor}) < 1000000000",
                f"abs({_clock(span)} * {factor}) < {_DOUBLE_EXACT_MAX}",
            )
        )
        return f"isfinite({factor}) AND abs({factor}) < 1e9 AND {factor} = trunc({factor}) AND {parts}"

    return _guarded(test, lambda names: f"({names[position]} * CAST({names[1 - position]} AS BIGINT))")


def binned(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    """date_bin(), in microseconds since 1970."""
    step, make = "epoch_us({0})", "make_timestamptz" if result.kind is Kind.TIMESTAMPTZ else "make_timestamp"
    start = f"(epoch_us({{1}}) - ((epoch_us({{1}}) - epoch_us({{2}})) % {step} + {step}) % {step})"
    test = f"{_months('{0}')} = 0 AND epoch({{0}}) BETWEEN 0.001 AND 1e9 AND epoch_us({{1}}) > -6e16"
    return fast(test, f"{make}({start})")(arguments, types, result)


# ---- made of numbers

MADE_DATE = fast("{0} BETWEEN 1 AND 9999 AND {1} BETWEEN 1 AND 12 AND {2} BETWEEN 1 AND 28", "make_date({0}, {1}, {2})")
FROM_EPOCH = fast("abs({0}) < 5e10", "make_timestamptz(CAST(({0} - 946684800) * 1e6 AS BIGINT) + 946684800000000)")
_UNITS_OF_SPAN = ("years", "months", "weeks", "days", "hours", "minutes", "seconds")


def made_span(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    """make_interval() of whole numbers that cannot overflow."""
    units = list(enumerate(_UNITS_OF_SPAN[: len(arguments)]))
    test = " AND ".join(f"{{{at}}} BETWEEN -1e8 AND 1e8 AND {{{at}}} = trunc({{{at}}})" for at, _ in units)
    value = " + ".join(f"to_{unit}({{{at}}})" for at, unit in units)
    return fast(test, f"({value})")(arguments, types, result) if arguments else None


# ---- fields

_OF_DAY = {
    "year": "year({0})",
    "month": "month({0})",
    "day": "day({0})",
    "quarter": "quarter({0})",
    "dow": "dayofweek({0})",
    "isodow": "isodow({0})",
    "doy": "dayofyear({0})",
    "week": "weekofyear({0})",
    "isoyear": "isoyear({0})",
}
_OF_CLOCK = {
    "hour": "hour({0})",
    "minute": "minute({0})",
    "second": "(CAST(date_part('microseconds', {0}) AS DECIMAL(18,0)) * 0.000001)",
    "millisecond": "(CAST(date_part('microseconds', {0}) AS DECIMAL(18,0)) * 0.001)",
    "microsecond": "date_part('microseconds', {0})",
}
_EPOCH = "(CAST(epoch_us({0}) AS DECIMAL(20,0)) * 0.000001)"
_MICROSECONDS_PER_QUARTER_OF_A_DAY = 21_600_000_000
# a year has 365.25 days
_EPOCH_OF_SPAN = (
    "(CAST((date_part('year', {0}) * 1461 + (date_part('month', {0}) * 30 + date_part('day', {0})) * 4)"
    f" * {_MICROSECONDS_PER_QUARTER_OF_A_DAY} + {_clock('{0}')} AS DECIMAL(20,0)) * 0.000001)"
)
_OF_SPAN = {unit: f"date_part('{unit}', {{0}})" for unit in ("year", "month", "day", "hour", "minute")}
_FIELDS: dict[Kind, dict[str, str]] = {
    Kind.DATE: _OF_DAY,
    Kind.TIMESTAMP: _OF_DAY | _OF_CLOCK | {"epoch": _EPOCH},
    Kind.TIMESTAMPTZ: _OF_DAY | _OF_CLOCK,
    Kind.TIME: _OF_CLOCK,
    Kind.INTERVAL: _OF_SPAN
    | {unit: _OF_CLOCK[unit] for unit in ("second", "millisecond", "microsecond")}
    | {"epoch": _EPOCH_OF_SPAN},
}


def extracted(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str | None:
    """extract() and date_part(). A numeric gets its own scale at once: lowering a scale divides in 128 bits."""
    unit = UNITS.get((text_of(arguments[0]) or "").lower(), "")
    if types[1].kind is Kind.TIMESTAMPTZ and unit == "epoch":
        field, value = _EPOCH, arguments[1]
    else:
        field = _FIELDS[types[1].kind].get(unit, "")
        value = local(arguments[1]) if types[1].kind is Kind.TIMESTAMPTZ else arguments[1]
    if not field:
        return None
    digits = digits_of_field(unit, types[1]) or 0
    name = "DOUBLE" if result.kind is Kind.FLOAT else f"DECIMAL({DECIMAL_DIGITS_MAX - FREE_SCALE + digits},{digits})"
    there = f"CAST({field} AS {name})".format
    return there(value) if field.count("{0}") == 1 else once([value], lambda names: there(names[0]))


# ---- date_trunc

_UNITS_OF_CLOCK = ("microsecond", "millisecond", "second", "minute", "hour")
_UNITS_OF_DAY = ("day", "week", "month", "quarter", "year")


def _unit(argument: str) -> str | None:
    unit = UNITS.get((text_of(argument) or "").lower(), "")
    return unit if unit in _UNITS_OF_CLOCK or unit in _UNITS_OF_DAY else None


def _truncated(unit: str, local_time: str) -> str:
    return f"CAST(date_trunc('{unit}', {local_time}) AS TIMESTAMP)"


def truncated(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    unit = _unit(arguments[0])
    return None if unit is None else _truncated(unit, arguments[1])


def truncated_timestamptz(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    unit = _unit(arguments[0])
    if unit is None:
        return None
    if unit in _UNITS_OF_DAY:
        return timestamptz_of(_truncated(unit, local(arguments[1])))

    # Within a day the offset is kept: of the two hours that show 01:30, each has its own start.
    def body(names: Sequence[str]) -> str:
        there, clock = names
        return f"make_timestamptz({there} - ({clock} - epoch_us({_truncated(unit, f'make_timestamp({clock})')})))"

    return (
        f"CASE WHEN {IS_UTC} THEN make_timestamptz(epoch_us({_truncated(unit, without_zone(arguments[1]))})) "
        f"ELSE {once([f'epoch_us({arguments[1]})', f'{LOCAL}{arguments[1]})'], body)} END"
    )
