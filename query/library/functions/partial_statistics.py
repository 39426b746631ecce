"""Statistical aggregates in two steps, for the fragments of a query: see Overload.partial."""

from __future__ import annotations

import math
from collections.abc import Sequence
from decimal import Decimal

from phantomdb.query._ext.values import NumericVariance, variance_of
from phantomdb.query.functions.aggregates import aggregate
from phantomdb.query.functions.duckdb_sql import TAIL, VARIANCES
from phantomdb.query.functions.numbers.arithmetic import INTEGERS, numeric_root
from phantomdb.query.functions.properties import Digits
from phantomdb.query.library.functions.statistics import OF_MOMENTS, Moments, finite_sql, squarable
from phantomdb.query.values import BIGINT, DOUBLE, NUMERIC, TEXT, Type, array
from phantomdb.query.values.numbers import WITH_NAN

# -------------------------------------------------------------------- exact numbers


class PowerSums:
    """The count, the sum and the sum of squares. As a text they keep their digits in both executors."""

    def __init__(self) -> None:
        self.sums = NumericVariance(False, None)
        self.add = self.sums.add

    def result(self) -> str:
        return f"{self.sums.count} {self.sums.total} {self.sums.squares}"


def _power_sums_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
    if (wide := squarable(arguments[0], types[0])) is None:
        return None
    return f"(count({wide}){TAIL} || ' ' || sum({wide}){TAIL} || ' ' || sum({wide} * {wide}){TAIL})"


class CombinedPowerSums:
    def __init__(self) -> None:
        self.count, self.total, self.squares = 0, Decimal(0), Decimal(0)
        self.is_sample = self.is_deviation = False

    def add(self, name: str, part: str | None) -> None:
        if part is not None:
            count, total, squares = map(Decimal, part.split())
            self.is_sample, self.is_deviation = VARIANCES[name]
            self.count += int(count)
            self.total, self.squares = WITH_NAN.add(self.total, total), WITH_NAN.add(self.squares, squares)

    def result(self) -> Decimal | None:
        root = numeric_root if self.is_deviation else None
        return variance_of(self.count, self.total, self.squares, self.is_sample, root)


class CombinedCounts:
    def __init__(self) -> None:
        self.count = 0

    def add(self, _name: str, part: int | None) -> None:
        self.count += part or 0

    def result(self) -> int:
        return self.count


# -------------------------------------------------------------------- floats


class PartialMoments:
    def __init__(self) -> None:
        self.moments = Moments(lambda _: None)
        self.add = self.moments.add

    def result(self) -> list[float]:
        own = self.moments
        return [float(own.count), own.sum_x, own.sum_y, own.xx, own.yy, own.xy]


_COUNT = "count({0}){tail}"
_MOMENTS_SQL = f"CAST([{_COUNT}, 0, sum({{0}}){{tail}}, 0, {_COUNT} * {finite_sql('var_pop')}, 0] AS DOUBLE[])"


class CombinedMoments:
    """Each part adds its own squared deviations, and those of its mean from the mean of the parts before it."""

    def __init__(self) -> None:
        self.moments = Moments(lambda _: None)

    def add(self, name: str, part: Sequence[float]) -> None:
        own, (count, sum_x, sum_y, xx, yy, xy) = self.moments, part
        if not count:
            return
        if own.count:
            dx, dy = own.sum_x / own.count - sum_x / count, own.sum_y / own.count - sum_y / count
            weight = own.count * count / (own.count + count)
            sum_x, sum_y, xy = own.sum_x + sum_x, own.sum_y + sum_y, own.xy + xy + weight * dx * dy
            xx, yy = _squares(own.xx + xx, weight * dx * dx, sum_x), _squares(own.yy + yy, weight * dy * dy, sum_y)
        own.finish, own.count = OF_MOMENTS[name], own.count + int(count)
        own.sum_x, own.sum_y, own.xx, own.yy, own.xy = sum_x, sum_y, xx, yy, xy

    def result(self) -> float | None:
        return self.moments.result()


def _squares(within: float, between: float, total: float) -> float:
    """NaN: a value was not finite. Infinite: an overflow."""
    return within if not math.isfinite(within) else math.inf if math.isinf(total) else within + between


for _type in (*INTEGERS, NUMERIC):
    aggregate(
        "power sums",
        (_type,),
        TEXT,
        PowerSums,
        None if _type == BIGINT else _power_sums_sql,
        "a part of a variance",
        is_internal=True,
        shown_as="power_sums({0})",
    )
for _arguments, _sql in (((DOUBLE,), _MOMENTS_SQL), ((DOUBLE, DOUBLE), None)):
    aggregate(
        "central moments",
        _arguments,
        array(DOUBLE),
        PartialMoments,
        _sql,
        "a part of a variance or a regression",
        is_internal=True,
        shown_as="central_moments({all})",
    )
aggregate(
    "combined parts",
    (TEXT, TEXT),
    NUMERIC,
    CombinedPowerSums,
    summary="the named aggregate, from its parts",
    is_internal=True,
    shown_as="combine({all})",
    digits=Digits.ROUNDED,
)
for _part, _result, _state in ((array(DOUBLE), DOUBLE, CombinedMoments), (BIGINT, BIGINT, CombinedCounts)):
    aggregate(
        "combined parts",
        (TEXT, _part),
        _result,
        _state,
        summary="the named aggregate, from its parts",
        is_internal=True,
        shown_as="combine({all})",
    )
