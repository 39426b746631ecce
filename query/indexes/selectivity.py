"""Estimates the fraction of rows that meet a condition from the statistics of its column.

    = value        its frequency if it is among the most common values, else an equal share of the other values
    < value        the slices of the histogram and the common values below it
    = parameter    an equal share; < parameter: a constant, since a plan serves all values
    x to x + 7     the share of a slice of the histogram that has this width

Estimates decide how a result is computed, never what it is.
"""

from __future__ import annotations

import math
import operator
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import pairwise
from typing import Any, SupportsFloat

from phantomdb.query._ext.values import same
from phantomdb.query.catalog.objects import ColumnStatistics
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.terms import Choice, KeyTerm, elements_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import PARAMETER, facts
from phantomdb.query.values import Interval, Kind
from phantomdb.query.values.ordering import Key, sort_key

# (column, path) -> the statistics of a stored column, or of a field of the documents in it.
StatisticsOfColumn = Callable[[int, tuple[str | int, ...]], ColumnStatistics | None]

DISTINCT_VALUES = 50.0  # assumed for an expression, or a column without statistics
BOUND_FRACTION = 0.2  # for each bound with an unknown value
CONDITION_FRACTION = 0.3  # for each condition of any other form
NARROW_FRACTION = 0.001  # for a range whose bounds the histogram cannot tell apart
LEAST_FRACTION = 0.0005  # for a condition that no index answers
DOMINANT_FRACTION = 0.8
FEW_ROWS = 20.0  # that an optimistic plan assumes to meet a guessed term
ARRAY_ITEMS = 8  # assumed for an array with an unknown value
_SIGNS = {Operation.ADD: 1, Operation.LATER: 1, Operation.SUBTRACT: -1, Operation.EARLIER: -1}
_FRACTION: Callable[[tuple[object, float]], float] = operator.itemgetter(1)
_ORDERS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_CONVERSIONS: dict[tuple[type, Kind], Callable[[Any], object]] = {
    (int, Kind.INT): int,
    (int, Kind.DECIMAL): Decimal,
    (int, Kind.FLOAT): float,
    (Decimal, Kind.DECIMAL): Decimal,
    (Decimal, Kind.FLOAT): float,
    (date, Kind.TIMESTAMP): lambda day: datetime.combine(day, time()),
    (date, Kind.TIMESTAMPTZ): lambda day: datetime.combine(day, time(), UTC),
}


def fraction_of(term: KeyTerm, columns: StatisticsOfColumn) -> float:
    """The fraction of all rows that meet the term."""
    statistics = _statistics(term, columns)
    if term.operator == "not null":
        return 1.0 if statistics is None else 1 - statistics.null_fraction
    if term.operator == "null":
        return 1 / DISTINCT_VALUES if statistics is None else statistics.null_fraction
    if term.operator != "=":
        return _below(term, statistics)
    if isinstance(term.value, Choice):
        choices = elements_of(term.value.items[0]) if term.value.is_array else term.value.items
        if term.value.is_array and not choices:
            items = term.value.items[0]
            count = (
                len(items.value) if isinstance(items, plan.Literal) and isinstance(items.value, list) else ARRAY_ITEMS
            )
            return min(1.0, count * _equal(None, statistics))
        some = choices[:ARRAY_ITEMS]  # the first items stand for a long list
        return min(1.0, sum([_equal(item, statistics) for item in some]) * len(choices) / max(1, len(some)))
    return _equal(term.value, statistics)


def fraction_between(one: KeyTerm, other: KeyTerm, columns: StatisticsOfColumn) -> float:
    """The fraction of all rows within the two bounds of a range, which are not independent."""
    first, second = fraction_of(one, columns), fraction_of(other, columns)
    statistics = _statistics(one, columns)
    if statistics is not None and _known(one.value) is not None and _known(other.value) is not None:
        return min(first, second, max(first + second - (1 - statistics.null_fraction), NARROW_FRACTION))
    if statistics is not None and (fraction := _of_width(one.value, other.value, statistics)) is not None:
        return fraction
    return max(first + second - 1, min(first, second) / 20) if first + second > 1 else first * second


def _of_width(one: plan.Expression, other: plan.Expression, statistics: ColumnStatistics) -> float | None:
    """The fraction between bounds at a known distance, such as a day of a calendar; None: it is not known. The slice of
    median width counts, since outliers stretch the first and the last."""
    (base, offset), (other_base, other_offset) = _shifted(one), _shifted(other)
    if base != other_base or len(statistics.histogram) < 2:
        return None
    try:
        widths = sorted(_amount(operator.sub(high, low)) for low, high in pairwise(statistics.histogram))
        fraction = abs(offset - other_offset) / (widths[len(widths) // 2] * len(widths))
    except (TypeError, ArithmeticError, QueryError):  # texts have no distance, nor has an infinite timestamp
        return None
    return min(1.0, max(fraction, _equal(None, statistics))) if math.isfinite(fraction) else None


def _shifted(bound: plan.Expression) -> tuple[plan.Expression, float]:
    """(x, 7) for x + 7. It looks through casts, and the internal functions that widen a bound a little."""
    match bound:
        case plan.Cast():
            return _shifted(bound.argument)
        case plan.Call(arguments=(argument,)) if bound.overload.is_internal:
            return _shifted(argument)
        case plan.Call(arguments=(argument, plan.Literal(value=step))) if bound.operation in _SIGNS:
            base, offset = _shifted(argument)
            return base, offset + _SIGNS[bound.operation] * _amount(step)
    return bound, 0.0


def _amount(distance: object) -> float:
    """A number as it is, and a length of time in days, as dates count it. Anything else gives NaN."""
    if isinstance(distance, Interval):
        return 30 * distance.months + distance.days + distance.microseconds / 86_400e6
    if isinstance(distance, timedelta):
        return distance / timedelta(days=1)
    return float(distance) if isinstance(distance, SupportsFloat) else math.nan


def _statistics(term: KeyTerm, columns: StatisticsOfColumn) -> ColumnStatistics | None:
    return columns(term.side.id, term.path) if isinstance(term.side, plan.Column) and not term.is_element else None


def _known(value: plan.Expression | None) -> Any:
    """The value of a literal, also of one that is converted for a column of a wider type. None: only a run knows it.
    A day begins in UTC here, which is near enough for an estimate."""
    if isinstance(value, plan.Literal):
        return value.value
    if not isinstance(value, plan.Cast) or (inner := _known(value.argument)) is None:
        return None
    convert = _CONVERSIONS.get((type(inner), value.type.kind))
    return None if convert is None else convert(inner)


def _is_constant(value: plan.Expression) -> bool:
    return isinstance(value, plan.Literal) or _known(value) is not None


def is_guessed(term: KeyTerm, columns: StatisticsOfColumn) -> bool:
    """Whether only a run knows if few or many rows meet the term. That holds for a bound like a parameter or now(), and
    for equality with an unknown value in a column where most rows have one value."""
    if term.operator in _ORDERS:
        return not isinstance(term.value, Choice) and not _is_constant(term.value) and not facts(term.value).columns
    return term.operator == "=" and _is_dominated(term, columns)


def _is_dominated(term: KeyTerm, columns: StatisticsOfColumn) -> bool:
    if not isinstance(term.side, plan.Column) or term.is_element or _is_constant(term.value):
        return False
    if isinstance(term.value, Choice) and not (term.value.is_array and facts(term.value.items[0]).traits & PARAMETER):
        return False
    statistics = columns(term.side.id, term.path)
    return statistics is not None and any(fraction > DOMINANT_FRACTION for _, fraction in statistics.most_common)


def _equal(value: plan.Expression | None, statistics: ColumnStatistics | None) -> float:
    if statistics is None:
        return 1 / DISTINCT_VALUES
    there = 1 - statistics.null_fraction
    if (known := _known(value)) is not None:
        for common, fraction in statistics.most_common:
            if common == known:
                return fraction
        others = statistics.distinct_count - len(statistics.most_common)
        rest = there - _common_fraction(statistics)
        if others >= 1:
            return max(0.0, rest) / others
        return 0.0 if statistics.most_common else there / max(1.0, statistics.distinct_count)
    return there / max(1.0, statistics.distinct_count)


def _common_fraction(statistics: ColumnStatistics) -> float:
    """The fraction of the rows that have one of the most common values."""
    return sum(map(_FRACTION, statistics.most_common), 0.0)


def _below(term: KeyTerm, statistics: ColumnStatistics | None) -> float:
    if statistics is None or (known := _known(term.value)) is None:
        return BOUND_FRACTION
    try:
        key = sort_key(term.side.type)
        at = key(known)
        is_below = term.operator in ("<", "<=")
        common = sum(fraction for value, fraction in statistics.most_common if _ORDERS[term.operator](key(value), at))
        slices = len(statistics.histogram) - 1
        rest = max(0.0, 1 - statistics.null_fraction - _common_fraction(statistics))
        if slices < 1:
            return min(1.0, common + (0.0 if statistics.most_common else rest * BOUND_FRACTION))
        # The bounds are in the order of code points. In that of a collation they are still an even sample.
        bounds = sorted(statistics.histogram, key=key) if term.side.type.collation else statistics.histogram
        below = min(1.0, max(0.0, _slices_below(bounds, key, known) / slices))
        return min(1.0, common + rest * (below if is_below else 1 - below))
    except TypeError:  # the value's class differs from that of the statistics
        return BOUND_FRACTION


def _slices_below(histogram: Sequence[Any], key: Key, value: Any) -> float:
    """The number of histogram slices below a value, with a fraction for the slice that contains it."""
    at = key(value)
    order = None if key is same else key
    first = bisect_left(histogram, at, key=order)
    last = bisect_right(histogram, at, first, key=order)
    if first < last or not 0 < first < len(histogram) or isinstance(value, str | bytes):
        return (first + last - 1) / 2
    low, high = histogram[first - 1], histogram[first]
    try:
        fraction = float((value - low) / (high - low))
    except (TypeError, ArithmeticError, QueryError):  # as for an infinite timestamp
        fraction = math.nan
    return first - 1 + (fraction if math.isfinite(fraction) else 0.5)


def fraction_of_rest(conditions: list[plan.Expression], terms: list[KeyTerm], columns: StatisticsOfColumn) -> float:
    """The fraction of the rows read that meet all `conditions`. `terms` has the terms of some of these."""
    if not conditions:
        return 1.0
    by_condition: Mapping[int, KeyTerm] = {id(term.condition): term for term in terms}
    left = [by_condition[id(condition)] for condition in conditions if id(condition) in by_condition]
    fraction = CONDITION_FRACTION ** (len(conditions) - len(left))
    while left:
        term = left.pop()
        if term.operator in _ORDERS and (other := _opposite(term, left)) is not None:
            fraction *= max(LEAST_FRACTION, fraction_between(term, left.pop(other), columns))
        else:
            fraction *= max(LEAST_FRACTION, fraction_of(term, columns))
    return fraction


def _opposite(bound: KeyTerm, terms: Sequence[KeyTerm]) -> int | None:
    """The position of the term that makes a range with `bound`."""
    for position, term in enumerate(terms):
        if {term.operator[0], bound.operator[0]} == {"<", ">"} and (term.side, term.path) == (bound.side, bound.path):
            return position
    return None
