"""Aggregates. `python` of an aggregate gives an object for one group:

    state = overload.python()
    state.add(*values)           for each row; None stands for NULL
    state.remove(*values)        optional: undoes the oldest add(), for windows that move; False: it cannot, and the
                                 state is of no further use
    state.result()

The caller chooses the rows (DISTINCT, FILTER) and their order (ORDER BY, WITHIN GROUP). Ordered-set aggregates get the
sorted value as the last argument; the others are the same in each row.
"""

from __future__ import annotations

import math
import operator
from collections import deque
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any, Generic, TypeVar

from phantomdb.query._ext.rows import ArrayAggregate, Count, Extreme, StringAggregate, Truth
from phantomdb.query._ext.values import IntSum, NumericAverage, NumericSum
from phantomdb.query.errors import (
    DatetimeOutOfRange,
    InvalidParameterValue,
    NumericValueOutOfRange,
)
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, duckdb_type
from phantomdb.query.functions.duckdb_sql import DISTINCT, DIVIDE, EACH, ORDER, TAIL, once
from phantomdb.query.functions.json.conversion import converter
from phantomdb.query.functions.numbers.arithmetic import INTEGERS
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.functions.registry import DuckDBSql, FunctionKind, Like, Overload, Pattern, register
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    Interval,
    Kind,
    Type,
    array,
    coercion,
    decimal,
)
from phantomdb.query.values.casts import writer
from phantomdb.query.values.numbers import to_real
from phantomdb.query.values.ordering import sort_key

T = TypeVar("T")


def aggregate(
    name: str,
    arguments: tuple[Pattern, ...],
    result: Pattern | Callable[[Sequence[Type]], Type],
    python: Callable[..., object],
    duckdb: DuckDBSql | None = None,
    summary: str = "",
    **properties: Any,
) -> None:
    register(
        Overload(
            name,
            FunctionKind.AGGREGATE,
            arguments,
            result,
            python,
            duckdb,
            is_strict=False,
            summary=summary,
            **properties,
        )
    )


# -------------------------------------------------------------------- counting, sums


class _FloatSum:
    """A sum of floats that is rounded once, so that neither their order nor removed values show in it."""

    def __init__(self) -> None:
        self.count = 0
        self.terms: list[float] = []
        self._was_asked = False

    def add(self, value: float | None) -> None:
        if value is not None:
            self.count += 1
            self.terms.append(value)

    def remove(self, value: float | None) -> bool:
        if value is None:
            return True
        self.count -= 1
        self.terms.append(-value)
        return math.isfinite(value)

    def total(self) -> float:
        """A window asks after each row. So from the second time on, a few terms with the same sum replace all."""
        try:
            parts = [math.fsum(self.terms)]
            while self._was_asked and parts[-1] and math.isfinite(parts[-1]):
                self.terms.append(-parts[-1])
                parts.append(math.fsum(self.terms))
        except OverflowError:
            raise NumericValueOutOfRange("value out of range: overflow") from None
        except ValueError:  # both infinities
            parts = [math.nan]
        if self._was_asked:
            self.terms = parts
        self._was_asked = True
        return parts[0]

    def shorten(self) -> None:
        """Replaces the terms by a few with the same sum."""
        self._was_asked = True
        self.total()


class DoubleSum(_FloatSum):
    def result(self) -> float | None:
        return self.total() if self.count else None


class RealSum(_FloatSum):
    def result(self) -> float | None:
        if not self.count:
            return None
        total = to_real(exact := self.total())
        if math.isinf(total) and not math.isinf(exact):
            raise NumericValueOutOfRange("value out of range: overflow")
        return total


class FloatAverage(_FloatSum):
    def result(self) -> float | None:
        return self.total() / self.count if self.count else None


class _IntervalSum:
    def __init__(self) -> None:
        self.count = self.months = self.days = self.microseconds = 0

    def add(self, value: Interval | None, sign: int = 1) -> None:
        if value is not None:
            self.count += sign
            self.months += sign * value.months
            self.days += sign * value.days
            self.microseconds += sign * value.microseconds

    def remove(self, value: Interval | None) -> bool:
        self.add(value, -1)
        return True


class IntervalSum(_IntervalSum):
    def result(self) -> Interval | None:
        if not self.count:
            return None
        if max(abs(self.months), abs(self.days)) >= 2**31 or abs(self.microseconds) >= 2**63:
            raise DatetimeOutOfRange("interval out of range")
        return Interval(self.months, self.days, self.microseconds)


class IntervalAverage(_IntervalSum):
    """The sum divided by the count, as intervals are divided."""

    def result(self) -> Interval | None:
        return interval_average(self.months, self.days, self.microseconds, self.count) if self.count else None


def interval_average(months: int | Decimal, days: int | Decimal, microseconds: int | Decimal, count: int) -> Interval:
    """The average of intervals whose parts have these sums."""
    from phantomdb.query._ext.values.kernels import divide

    return divide(Interval(int(months), int(days), int(microseconds)), count)


def _sum_type(types: Sequence[Type]) -> Type:
    """Numeric with 19 more digits, enough for the sum of as many rows as there can be."""
    type_ = types[0]
    return NUMERIC if type_.precision is None else decimal(min(type_.precision + 19, 1000), type_.scale or 0)


def _numeric_sum_sql(arguments: Sequence[str], types: Sequence[Type], result: Type) -> str:
    text = f"sum({DISTINCT}{arguments[0]}{ORDER}){TAIL}"
    return f"CAST({text} AS {duckdb_type(result)})" if types[0].kind is Kind.INT or types[0].precision else text


def _finite_sql(name: str, type_name: str) -> DuckDBSql:
    """DuckDB's SQL, which raises where a sum of finite floats became infinite. Its fsum() carries what each addition
    rounds off, so that the order of the rows does not show."""

    def to_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
        total = f"fsum({DISTINCT}{arguments[0]}){TAIL}"
        total = f"({total} / count({DISTINCT}{arguments[0]}){TAIL})" if name == "avg" else total
        was_infinite = f"(TRUE/*for FALSE*/ AND bool_or(isinf({arguments[0]})){TAIL})"  # vector/narrowing.py
        # DuckDB computes equal aggregates once. once() would add half a millisecond to its planning.
        return (
            f"CASE WHEN isinf(CAST({total} AS {type_name})) AND NOT {was_infinite} THEN "
            "error('phantomdb[numeric_value_out_of_range] value out of range: overflow') "
            f"ELSE CAST({total} AS {type_name}) END"
        )

    return to_sql


def _part_sums(span: str) -> list[str]:
    """DuckDB's SQL for the sums of the months, days and microseconds of intervals. It does not hold for DISTINCT."""
    minutes = f"date_part('hour', {span}) * 60 + date_part('minute', {span})"
    return [
        f"sum({part}){TAIL}"
        for part in (
            f"date_part('year', {span}) * 12 + date_part('month', {span})",
            f"date_part('day', {span})",
            f"({minutes}) * 60000000 + date_part('microseconds', {span})",
        )
    ]


def _interval_average_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    sums = ", ".join(f"CAST({total} AS DECIMAL({DECIMAL_DIGITS_MAX},0))" for total in _part_sums(arguments[0]))
    return f"{EACH}{DIVIDE}({sums}, count({arguments[0]}){TAIL})"


def _interval_sum_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str:
    def check(names: Sequence[str]) -> str:
        months, days, clock = names
        return (
            f"CASE WHEN greatest(abs({months}), abs({days})) >= {2**31} OR abs({clock}) >= {2**63} THEN "
            "error('phantomdb[datetime_out_of_range] interval out of range') "
            f"ELSE to_months(CAST({months} AS INTEGER)) + to_days(CAST({days} AS INTEGER)) "
            f"+ to_microseconds(CAST({clock} AS BIGINT)) END"
        )

    return EACH + once(_part_sums(arguments[0]), check)


def _average_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str:
    total, count = (f"{name}({DISTINCT}{arguments[0]}){TAIL}" for name in ("sum", "count"))
    return f"{DIVIDE}(CAST({total} AS {duckdb_type(sum_type(types[0]))}), {count})"


def sum_type(type_: Type) -> Type:
    """What holds the sum of such values exactly, on its way to their average. Only the values know the scale of a
    numeric without a declared one, so that goes as text."""
    if type_.kind is Kind.DECIMAL and (type_.precision is None or (type_.scale or 0) < 0):
        return TEXT
    return decimal(DECIMAL_DIGITS_MAX, type_.scale or 0)


aggregate("count", (), BIGINT, Count, "count(*){tail}", "number of rows", operation=Operation.COUNT, can_continue=True)
aggregate(
    "count",
    (Like.ANY,),
    BIGINT,
    Count,
    "count({distinct}{0}){tail}",
    "number of values that are not NULL",
    operation=Operation.COUNT,
    can_continue=True,
)
for _type in (SMALLINT, INT):
    aggregate(
        "sum",
        (_type,),
        BIGINT,
        IntSum,
        "CAST(sum({distinct}{0}){tail} AS BIGINT)",
        "sum",
        operation=Operation.SUM,
        can_continue=True,
    )
aggregate(
    "sum",
    (BIGINT,),
    decimal(38),
    NumericSum,
    _numeric_sum_sql,
    "sum, exact",
    operation=Operation.SUM,
    can_continue=True,
)
aggregate(
    "sum",
    (NUMERIC,),
    _sum_type,
    NumericSum,
    _numeric_sum_sql,
    "sum, exact",
    digits=Digits.OF_FIRST,
    operation=Operation.SUM,
    can_continue=True,
)
aggregate("sum", (REAL,), REAL, RealSum, _finite_sql("sum", "FLOAT"), "sum", operation=Operation.SUM, can_continue=True)
aggregate(
    "sum",
    (DOUBLE,),
    DOUBLE,
    DoubleSum,
    _finite_sql("sum", "DOUBLE"),
    "sum",
    operation=Operation.SUM,
    can_continue=True,
)
aggregate(
    "sum", (INTERVAL,), INTERVAL, IntervalSum, _interval_sum_sql, "sum", operation=Operation.SUM, can_continue=True
)
for _type in INTEGERS:
    aggregate(
        "avg",
        (_type,),
        NUMERIC,
        NumericAverage,
        _average_sql,
        "sum divided by count, as numerics are divided",
        digits=Digits.ROUNDED,
        operation=Operation.AVERAGE,
        can_continue=True,
    )
aggregate(
    "avg",
    (NUMERIC,),
    NUMERIC,
    NumericAverage,
    _average_sql,
    "sum divided by count, as numerics are divided",
    digits=Digits.ROUNDED,
    operation=Operation.AVERAGE,
    can_continue=True,
)
aggregate(
    "avg",
    (REAL,),
    DOUBLE,
    FloatAverage,
    _finite_sql("avg", "DOUBLE"),
    "average",
    operation=Operation.AVERAGE,
    can_continue=True,
)
aggregate(
    "avg",
    (DOUBLE,),
    DOUBLE,
    FloatAverage,
    _finite_sql("avg", "DOUBLE"),
    "average",
    operation=Operation.AVERAGE,
    can_continue=True,
)
aggregate(
    "avg",
    (INTERVAL,),
    INTERVAL,
    IntervalAverage,
    _interval_average_sql,
    "average",
    operation=Operation.AVERAGE,
    can_continue=True,
)


# -------------------------------------------------------------------- least, greatest, any


class MovingExtreme:
    """An Extreme that can remove values. It keeps those that no later one beats, of which the oldest is the best."""

    def __init__(self, plain: Extreme) -> None:
        self._key = plain.key
        self._is_better: Callable[..., bool] = operator.gt if plain.is_greatest else operator.lt
        self._candidates: deque[tuple[object, object]] = deque()  # (key, value)

    def add(self, value: object) -> None:
        if value is not None:
            key = self._key(value)
            while self._candidates and self._is_better(key, self._candidates[-1][0]):
                self._candidates.pop()
            self._candidates.append((key, value))

    def remove(self, value: object) -> bool:
        if value is not None and not self._is_better(self._candidates[0][0], self._key(value)):
            self._candidates.popleft()
        return True

    def result(self) -> object:
        return self._candidates[0][1] if self._candidates else None


class AnyValue:
    def __init__(self) -> None:
        self.value: object = None

    def add(self, value: object) -> None:
        if self.value is None:
            self.value = value

    def result(self) -> object:
        return self.value


class FirstValue:
    """The first row's value, which may be NULL."""

    def __init__(self) -> None:
        self.values: list[object] = []

    def add(self, value: object) -> None:
        if not self.values:
            self.values.append(value)

    def result(self) -> object:
        return self.values[0] if self.values else None


def _extreme_sql(name: str) -> DuckDBSql:
    def to_sql(arguments: Sequence[str], types: Sequence[Type], _result: Type) -> str | None:
        if types[0].kind in (Kind.JSON, Kind.ANY, Kind.ARRAY) or types[0].is_padded or types[0].has_key:
            return None
        return f"{name}({arguments[0]}){TAIL}"

    return to_sql


def minimum(types: Sequence[Type]) -> Extreme:
    return Extreme(False, sort_key(types[0]))


def maximum(types: Sequence[Type]) -> Extreme:
    return Extreme(True, sort_key(types[0]))


def _extreme_type(types: Sequence[Type]) -> Type:
    """The type of the argument; text for varchar."""
    type_ = types[0]
    return (
        TEXT
        if type_.is_text and not type_.is_padded and (type_.length is not None or type_.name == "varchar")
        else type_
    )


aggregate(
    "min",
    (Like.ELEMENT,),
    _extreme_type,
    minimum,
    _extreme_sql("min"),
    "the least",
    takes_types=True,
    digits=Digits.OF_FIRST,
    operation=Operation.MINIMUM,
    is_not_longer=True,
    can_continue=True,
)
aggregate(
    "max",
    (Like.ELEMENT,),
    _extreme_type,
    maximum,
    _extreme_sql("max"),
    "the greatest",
    takes_types=True,
    digits=Digits.OF_FIRST,
    operation=Operation.MAXIMUM,
    is_not_longer=True,
    can_continue=True,
)
aggregate(
    "any_value",
    (Like.ELEMENT,),
    Like.ELEMENT,
    AnyValue,
    "any_value({0}){tail}",
    "some value that is not NULL",
    is_decomposable=True,
    is_not_longer=True,
    operation=Operation.ANY_VALUE,
)
aggregate(
    "first value",
    (Like.ELEMENT,),
    Like.ELEMENT,
    FirstValue,
    "first({0}{order}){tail}",
    "the first row's value, for documents",
    is_not_longer=True,
    is_internal=True,
    shown_as="first({0})",
    operation=Operation.FIRST_VALUE,
)


# -------------------------------------------------------------------- folding


class Fold(Generic[T]):
    """Combines the values that are not NULL one by one; NULL if there are none."""

    def __init__(self, combine: Callable[[T, T], T]) -> None:
        self.combine = combine
        self.value: T | None = None

    def add(self, value: T | None) -> None:
        if value is not None:
            self.value = value if self.value is None else self.combine(self.value, value)

    def result(self) -> T | None:
        return self.value


def _folding(combine: Callable[[int, int], int]) -> Callable[[], Fold[int]]:
    return lambda: Fold(combine)


for _name in ("bool_and", "every"):
    aggregate(
        _name,
        (BOOL,),
        BOOL,
        partial(Truth, decisive=False),
        "bool_and({0}){tail}",
        "all are true",
        can_continue=True,
        is_decomposable=True,
    )
aggregate(
    "bool_or",
    (BOOL,),
    BOOL,
    partial(Truth, decisive=True),
    "bool_or({0}){tail}",
    "one is true",
    can_continue=True,
    is_decomposable=True,
)
for _type in INTEGERS:
    aggregate(
        "bit_and",
        (_type,),
        _type,
        _folding(lambda a, b: a & b),
        "bit_and({0}){tail}",
        "bits set in all values",
        can_continue=True,
        is_decomposable=True,
    )
    aggregate(
        "bit_or",
        (_type,),
        _type,
        _folding(lambda a, b: a | b),
        "bit_or({0}){tail}",
        "bits set in at least one value",
        can_continue=True,
        is_decomposable=True,
    )
    aggregate(
        "bit_xor",
        (_type,),
        _type,
        _folding(lambda a, b: a ^ b),
        "bit_xor({distinct}{0}){tail}",
        "bits set in an odd number of values",
        can_continue=True,
        is_decomposable=True,
    )


# -------------------------------------------------------------------- collecting


class JsonObject:
    def __init__(self, types: Sequence[Type]) -> None:
        self.write_key, self.convert, self.count = writer(types[0]), converter(types[1]), 0
        self.pairs: dict[str, object] = {}

    def add(self, key: object, value: object) -> None:
        if key is None:
            raise InvalidParameterValue("field name must not be null")
        self.count += 1
        self.pairs[self.write_key(key)] = self.convert(value)

    def result(self) -> dict[str, object] | None:
        return self.pairs if self.count else None


def _string_sql(arguments: Sequence[str], _types: Sequence[Type], _result: Type) -> str | None:
    if not (arguments[1].startswith("'") and arguments[1].endswith("'")):
        return None  # DuckDB wants one delimiter
    return f"string_agg({DISTINCT}{arguments[0]}, {arguments[1]}{ORDER}){TAIL}"


aggregate(
    "string_agg",
    (TEXT, TEXT),
    TEXT,
    partial(StringAggregate, ""),
    _string_sql,
    "the values joined by a delimiter",
    is_linear=True,
    can_continue=True,
)
aggregate("string_agg", (BYTES, BYTES), BYTES, lambda: StringAggregate(b""), None, "the values joined by a delimiter")
aggregate(
    "array_agg",
    (Like.ELEMENT,),
    lambda types: array(coercion.without_length(types[0])),
    ArrayAggregate,
    "list({distinct}{0}{order}){tail}",
    "the values as an array, NULLs included",
    keeps_nulls=True,
    operation=Operation.ARRAY_AGGREGATE,
    can_continue=True,
)
_COLLECTING = {"takes_types": True, "keeps_nulls": True}
aggregate(
    "jsonb_agg",
    (Like.ANY,),
    JSON,
    lambda types: ArrayAggregate(converter(types[0])),
    None,
    "the values as a JSON array, NULLs included",
    is_linear=True,
    **_COLLECTING,
)
aggregate(
    "jsonb_object_agg",
    (Like.ANY, Like.ANY),
    JSON,
    JsonObject,
    None,
    "keys and values as a JSON object",
    is_linear=True,
    **_COLLECTING,
)
