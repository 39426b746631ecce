"""Statistical and ordered-set aggregates.

Variances of integers and numerics are exact and rounded like quotients. Variances of floats use Youngs and Cramer's
recurrence, which keeps the digits that a difference of squares would lose.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

from phantomdb.query._ext.rows import Count, Mode, OrderedSet
from phantomdb.query._ext.values import NumericVariance
from phantomdb.query.errors import InvalidParameterValue, NumericValueOutOfRange
from phantomdb.query.functions.aggregates import aggregate
from phantomdb.query.functions.duckdb_sql import EACH, ORDER, TAIL, VARIANCE, VARIANCES, once
from phantomdb.query.functions.numbers.arithmetic import INTEGERS, numeric_root
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, Like
from phantomdb.query.library._ext.values import MomentSums
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BIGINT, DOUBLE, INTERVAL, NUMERIC, Interval, Kind, Type, array
from phantomdb.query.values.ordering import sort_key

SQUARED_DIGITS = 15  # of a numeric whose squares DuckDB can sum in 128 bits
OF_MOMENTS: dict[str, Callable[[Moments], float | None]] = {}  # the result of each aggregate of floats

# -------------------------------------------------------------------- variance


def squarable(value: str, type_: Type) -> str | None:
    """DuckDB's SQL for the value in a type whose squares it can sum, or None if these may not fit."""
    digits, scale = len(str(1 << type_.bits - 1)) if type_.kind is Kind.INT else type_.precision, type_.scale or 0
    fits = digits is not None and 0 <= scale <= digits <= SQUARED_DIGITS
    return f"CAST({value} AS DECIMAL(19,{scale}))" if fits else None


def _exact_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    """DuckDB sums the values and their squares, where the type tells that these fit."""
    (value,), (type_,) = arguments, types
    if (wide := squarable(value, type_)) is None:
        return None
    return f"{EACH}{VARIANCE}(count({value}){TAIL}, sum({wide}){TAIL}, sum({wide} * {wide}){TAIL})"


class Moments(MomentSums):
    """The state of an aggregate whose result `finish` computes from the sums."""

    def __init__(self, finish: Callable[[Moments], float | None]) -> None:
        self.finish = finish

    def result(self) -> float | None:
        value = self.finish(self)
        if value is not None and (math.isinf(self.xx) or math.isinf(self.yy)):
            raise NumericValueOutOfRange("value out of range: overflow")
        return value


class PairCount(Count):
    """Counts the rows in which neither value is NULL."""

    def add(self, value: object = None, other: object = None) -> None:
        self.count += value is not None and other is not None

    def remove(self, value: object = None, other: object = None) -> bool:
        self.count -= value is not None and other is not None
        return True


def _variance(is_sample: bool, is_deviation: bool) -> Callable[[Moments], float | None]:
    def finish(moments: Moments) -> float | None:
        divisor = moments.count - is_sample
        if divisor <= 0:
            return None
        return math.sqrt(moments.yy / divisor) if is_deviation else moments.yy / divisor

    return finish


def finite_sql(name: str) -> DuckDBSql:
    """DuckDB's SQL, which raises NumericValueOutOfRange where a float overflows. A window would give infinity."""
    value = f"{name}({{distinct}}{{0}}){{tail}}"
    overflow = "error('phantomdb[numeric_value_out_of_range] value out of range: overflow')"
    total = "sum({distinct}{0}){tail}"
    has_overflown = f"isinf({value}) OR isfinite({value}) AND isinf({total})"
    return f"CASE WHEN {has_overflown} THEN {overflow} ELSE {value} + 0 * {total} END"  # DuckDB gives 0 for one NaN


for _name, _duckdb, _summary in (
    ("stddev", "stddev_samp", "the standard deviation of a sample"),
    ("stddev_samp", "stddev_samp", "the standard deviation of a sample"),
    ("stddev_pop", "stddev_pop", "the standard deviation of the population"),
    ("variance", "var_samp", "the variance of a sample"),
    ("var_samp", "var_samp", "the variance of a sample"),
    ("var_pop", "var_pop", "the variance of the population"),
):
    _is_sample, _is_deviation = VARIANCES[_name]
    OF_MOMENTS[_name] = _variance(_is_sample, _is_deviation)
    for _type in (*INTEGERS, NUMERIC):
        aggregate(
            _name,
            (_type,),
            NUMERIC,
            partial(NumericVariance, _is_sample, numeric_root if _is_deviation else None),
            None if _type == BIGINT else _exact_sql,
            _summary,
            digits=Digits.ROUNDED,
            partial="power sums",
            can_continue=True,
        )
    aggregate(
        _name,
        (DOUBLE,),
        DOUBLE,
        lambda _name=_name: Moments(OF_MOMENTS[_name]),
        finite_sql(_duckdb),
        _summary,
        partial="central moments",
        can_continue=True,
    )


# -------------------------------------------------------------------- regression


def _if_any(compute: Callable[[Moments], float | None], least: int = 1) -> Callable[[Moments], float | None]:
    return lambda moments: compute(moments) if moments.count >= least else None


def _correlation(moments: Moments) -> float | None:
    if not moments.xx or not moments.yy:
        return None
    if sys.float_info.min <= (product := moments.xx * moments.yy) < math.inf:  # with PostgreSQL's last digit
        value = moments.xy / math.sqrt(product)
    else:
        value = moments.xy / math.sqrt(moments.xx) / math.sqrt(moments.yy)
    return value if math.isnan(value) else max(-1.0, min(1.0, value))


def _determination(moments: Moments) -> float | None:
    if not moments.xx:
        return None
    return 1.0 if not moments.yy else moments.xy * moments.xy / (moments.xx * moments.yy)


_REGRESSION: list[tuple[str, Callable[[Moments], float | None], str]] = [
    ("corr", _if_any(_correlation), "correlation"),
    ("covar_pop", _if_any(lambda m: m.xy / m.count), "the covariance of the population"),
    ("covar_samp", _if_any(lambda m: m.xy / (m.count - 1), 2), "the covariance of a sample"),
    ("regr_avgx", _if_any(lambda m: m.sum_x / m.count), "average of x"),
    ("regr_avgy", _if_any(lambda m: m.sum_y / m.count), "average of y"),
    (
        "regr_intercept",
        _if_any(lambda m: (m.sum_y - m.sum_x * m.xy / m.xx) / m.count if m.xx else None),
        "the y-intercept of the least-squares line",
    ),
    ("regr_r2", _if_any(_determination), "the square of the correlation"),
    ("regr_slope", _if_any(lambda m: m.xy / m.xx if m.xx else None), "the slope of the least-squares line"),
    ("regr_sxx", _if_any(lambda m: m.xx), "the sum of squares of x"),
    ("regr_sxy", _if_any(lambda m: m.xy), "sum of products"),
    ("regr_syy", _if_any(lambda m: m.yy), "the sum of squares of y"),
]
for _name, _finish, _summary in _REGRESSION:
    OF_MOMENTS[_name] = _finish
    aggregate(
        _name,
        (DOUBLE, DOUBLE),
        DOUBLE,
        lambda _finish=_finish: Moments(_finish),
        None,
        _summary,
        partial="central moments",
        can_continue=True,
    )
aggregate(
    "regr_count",
    (DOUBLE, DOUBLE),
    BIGINT,
    PairCount,
    "regr_count({0}, {1}){tail}",
    "the number of rows in which neither is NULL",
    partial="regr_count",
    can_continue=True,
)


# -------------------------------------------------------------------- ordered sets


def _check(fraction: float) -> float:
    if not 0 <= fraction <= 1:
        raise InvalidParameterValue(f"percentile value {fraction:g} is not between 0 and 1")
    return fraction


def _between(low: Any, high: Any, part: float) -> object:
    if isinstance(low, Interval):
        exact = Decimal(part)
        months = (high.months - low.months) * exact
        days = (high.days - low.days) * exact + (months - int(months)) * 30
        microseconds = (high.microseconds - low.microseconds) * exact + (days - int(days)) * 86_400_000_000
        return Interval(low.months + int(months), low.days + int(days), low.microseconds + round(microseconds))
    return low + (high - low) * part if low != high else low


class _Sorted(OrderedSet):
    """The state of a percentile, whose argument is one fraction or a list."""

    def result(self) -> object:
        if not self.values or self.argument is None:
            return None
        if isinstance(self.argument, list):
            return [None if fraction is None else self.pick(_check(fraction)) for fraction in self.argument]
        return self.pick(_check(self.argument))

    def pick(self, fraction: float) -> object:
        raise NotImplementedError


class ContinuousPercentile(_Sorted):
    def pick(self, fraction: float) -> object:
        position = fraction * (len(self.values) - 1)
        below = math.floor(position)
        above = math.ceil(position)
        return _between(self.values[below], self.values[above], position - below)


class DiscretePercentile(_Sorted):
    def pick(self, fraction: float) -> object:
        return self.values[max(math.ceil(fraction * len(self.values)) - 1, 0)]


_FRACTION = pattern(r"CAST\('(\d+(?:\.\d+)?(?:e-\d+)?)' AS DOUBLE\)")


def _continuous_sql(values: str, fraction: str) -> str:
    position = f"({fraction} * (len({values}) - 1))"
    low, high = (f"{values}[CAST({side}({position}) AS BIGINT) + 1]" for side in ("floor", "ceil"))
    return f"if({low} = {high}, {low}, {low} + ({high} - {low}) * ({position} - floor({position})))"


def _discrete_sql(values: str, fraction: str) -> str:
    return f"{values}[greatest(CAST(ceil({fraction} * len({values})) AS BIGINT), 1)]"


def _percentile_sql(pick: Callable[[str, str], str]) -> DuckDBSql:
    """DuckDB only sorts. Its own percentiles round otherwise, and so give other last digits, or the next value."""

    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        if types[1].kind in (Kind.JSON, Kind.ANY, Kind.ARRAY, Kind.INTERVAL) or types[1].is_padded or types[1].has_key:
            return None
        items = arguments[0].removeprefix("CAST([").removesuffix("] AS DOUBLE[])").split(", ")
        fractions = map(_FRACTION.fullmatch, items)  # the definition gets all but valid constants
        if not all(fraction and 0 <= float(fraction[1]) <= 1 for fraction in fractions):
            return None

        def body(names: Sequence[str]) -> str:
            picked = ", ".join(pick(names[0], item) for item in items)
            return picked if types[0].element is None else f"CASE WHEN len({names[0]}) > 0 THEN [{picked}] END"

        return once([f"list_filter(list({arguments[1]}{ORDER}){TAIL}, lambda v: v IS NOT NULL)"], body)

    return to_sql


aggregate(
    "percentile_cont",
    (DOUBLE, DOUBLE),
    DOUBLE,
    ContinuousPercentile,
    _percentile_sql(_continuous_sql),
    "the value at a fraction of the sorted values, interpolated between two",
    operation=Operation.INTERPOLATED_PERCENTILE,
)
aggregate(
    "percentile_cont",
    (DOUBLE, INTERVAL),
    INTERVAL,
    ContinuousPercentile,
    None,
    "the value at a fraction of the sorted values, interpolated between two",
    operation=Operation.INTERPOLATED_PERCENTILE,
)
aggregate(
    "percentile_cont",
    (array(DOUBLE), DOUBLE),
    array(DOUBLE),
    ContinuousPercentile,
    _percentile_sql(_continuous_sql),
    "the values at several fractions of the sorted values",
    operation=Operation.INTERPOLATED_PERCENTILE,
)
aggregate(
    "percentile_cont",
    (array(DOUBLE), INTERVAL),
    array(INTERVAL),
    ContinuousPercentile,
    None,
    "the values at several fractions of the sorted values",
    operation=Operation.INTERPOLATED_PERCENTILE,
)
aggregate(
    "percentile_disc",
    (DOUBLE, Like.ELEMENT),
    lambda types: types[1],
    DiscretePercentile,
    _percentile_sql(_discrete_sql),
    "the first value at or after a fraction of the sorted values",
)
aggregate(
    "percentile_disc",
    (array(DOUBLE), Like.ELEMENT),
    lambda types: array(types[1]),
    DiscretePercentile,
    _percentile_sql(_discrete_sql),
    "the values at several fractions of the sorted values",
)
aggregate(
    "mode",
    (Like.ELEMENT,),
    Like.ELEMENT,
    lambda types: Mode(sort_key(types[0])),
    None,
    "the most frequent value",
    takes_types=True,
)
