"""The states of accumulators, over the documents of a group (accumulators.py) or over an array in an expression.

Each state holds as little as it can: sums and extremes one number, $push all values.
"""

from __future__ import annotations

import heapq
import itertools
import math
from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from typing import Any, Protocol

from phantomdb.frontends.document import values
from phantomdb.frontends.document.expressions.arrays import percentiles
from phantomdb.frontends.document.expressions.base import fail, is_null
from phantomdb.frontends.document.expressions.numbers import combine, result
from phantomdb.frontends.document.values import DECIMAL_CONTEXT, MISSING, Document, Number, OrderKey, order_key
from phantomdb.plugin import size_of

SPARE_VALUES = 16  # that a state for the best n collects beyond twice as many, before it drops the others


class State(Protocol):
    """The state of one accumulator for one group."""

    def add(self, value: object) -> None: ...
    def result(self) -> object: ...


class Sum:
    """Adds ints, doubles and decimals each on their own, as MongoDB does, so that the order matters little."""

    def __init__(self) -> None:
        self.whole, self.has_long, self.count = 0, False, 0
        self.real: float | None = None
        self.error = 0.0  # what rounding has taken from `real` (Neumaier)
        self.decimal: Decimal | None = None

    def add(self, value: object) -> None:
        if type(value) is int and -1 << 31 <= value < 1 << 31:
            self.whole += value
        elif isinstance(value, float):
            before = self.real or 0.0
            self.real = total = before + value
            self.error += (before - total) + value if abs(before) >= abs(value) else (value - total) + before
        elif not values.is_number(value):
            return
        elif isinstance(value, int):
            self.whole += value
            self.has_long = True
        else:
            self.decimal = DECIMAL_CONTEXT.add(0 if self.decimal is None else self.decimal, values.to_decimal(value))
        self.count += 1

    def result(self) -> Any:
        total: int | float = self.whole
        if self.real is not None:
            total = math.fsum((self.whole, self.real, self.error)) if math.isfinite(self.real) else self.real
        if self.decimal is not None:
            return result(DECIMAL_CONTEXT.add(self.decimal, DECIMAL_CONTEXT.create_decimal(Decimal(total))))
        number = result(total)
        return values.long(number) if self.has_long and isinstance(number, int) else number


class Average(Sum):
    def result(self) -> Number | None:
        return None if self.count == 0 else combine(lambda a, b: a / b, super().result(), self.count)


class Extreme:
    """Null and missing do not count."""

    def __init__(self, sign: int) -> None:
        self.sign = sign
        self.key: OrderKey | None = None
        self.value: object = None

    def add(self, value: object) -> None:
        if is_null(value):
            return
        key = order_key(value)
        if self.key is None or (key < self.key if self.sign < 0 else key > self.key):
            self.key, self.value = key, value

    def result(self) -> object:
        return self.value


class First:
    def __init__(self) -> None:
        self.value: object = MISSING
        self.is_set = False

    def add(self, value: object) -> None:
        if not self.is_set:
            self.value, self.is_set = value, True

    def result(self) -> object:
        return None if self.value is MISSING else self.value


class Last:
    def __init__(self) -> None:
        self.value: object = MISSING

    def add(self, value: object) -> None:
        self.value = value

    def result(self) -> object:
        return None if self.value is MISSING else self.value


class Push:
    def __init__(self) -> None:
        self.items: list[object] = []

    def add(self, value: object) -> None:
        if value is not MISSING:
            self.items.append(value)

    def result(self) -> list[object]:
        return list(self.items)


class AddToSet:
    def __init__(self) -> None:
        self.items: dict[OrderKey, object] = {}

    def add(self, value: object) -> None:
        if value is not MISSING:
            self.items.setdefault(order_key(value), value)

    def result(self) -> list[object]:
        return list(self.items.values())


class Count:
    def __init__(self) -> None:
        self.count = 0

    def add(self, value: object) -> None:
        self.count += 1

    def result(self) -> int:
        return self.count


class MergeObjects:
    def __init__(self) -> None:
        self.merged: Document = {}

    def add(self, value: object) -> None:
        if is_null(value):
            return
        if not isinstance(value, dict):
            raise fail(40400, f"$mergeObjects requires object inputs, but input is of type {values.type_name(value)}")
        self.merged.update(value)

    def result(self) -> Document:
        return dict(self.merged)


class Deviation:
    """Welford's algorithm: one pass, and large means lose no precision."""

    def __init__(self, is_sample: bool) -> None:
        self.is_sample, self.count, self.mean, self.squares = is_sample, 0, 0.0, 0.0

    def add(self, value: object) -> None:
        if not values.is_number(value):
            return
        number = float(values.number_of(value))
        self.count += 1
        delta = number - self.mean
        self.mean += delta / self.count
        self.squares += delta * (number - self.mean)

    def result(self) -> float | None:
        below = self.count - self.is_sample
        return None if below <= 0 else math.sqrt(self.squares / below)


class PickN:
    """$firstN, $lastN, $minN, $maxN."""

    def __init__(self, name: str, count: int) -> None:
        self.name, self.count, self.items = name, count, list[object]()
        self.order = itertools.count()

    def add(self, value: object) -> None:
        if self.name in ("$firstN", "$lastN"):
            value = None if value is MISSING else value
            if self.name == "$lastN" or len(self.items) < self.count:
                self.items.append(value)
            if len(self.items) > self.count:
                del self.items[0]
        elif not is_null(value):
            self.items.append(value)
            if len(self.items) > 2 * self.count + SPARE_VALUES:
                self.items = self.best()

    def best(self) -> list[object]:
        choose = heapq.nsmallest if self.name == "$minN" else heapq.nlargest
        return choose(self.count, self.items, key=order_key)

    def result(self) -> list[object]:
        return self.best() if self.name in ("$minN", "$maxN") else list(self.items)


class PickSorted:
    """$top, $bottom and their N: values as (sort key, output)."""

    def __init__(self, is_top: bool, count: int | None) -> None:
        self.is_top, self.limit, self.items = is_top, count, list[tuple[Any, object]]()

    def add(self, value: Any) -> None:
        self.items.append(value)
        if len(self.items) > 2 * (self.limit or 1) + SPARE_VALUES:
            self.items = self.best()

    def best(self) -> list[tuple[Any, object]]:
        ordered = sorted(self.items, key=lambda item: item[0])
        count = self.limit or 1
        return ordered[:count] if self.is_top else ordered[-count:]

    def result(self) -> object:
        outputs = [None if output is MISSING else output for _, output in self.best()]
        if self.limit is None:
            return outputs[0] if outputs else None
        return outputs


class Percentile:
    def __init__(self, wanted: list[float], is_median: bool) -> None:
        self.wanted, self.is_median, self.items = wanted, is_median, list[Number]()

    def add(self, value: object) -> None:
        if values.is_number(value):
            self.items.append(value)

    def result(self) -> object:
        results = percentiles(self.items, self.wanted)
        return results[0] if self.is_median else results


def held_bytes(states: Iterable[State]) -> int:
    """The memory of the values that the states keep. size_of() would look only at some items of a long list."""
    parts = [part for state in states for part in vars(state).values()]
    return sum([8 * len(part) + sum(map(size_of, part)) if type(part) is list else size_of(part) for part in parts])


def percentile_shares(name: str, argument: Mapping[str, object]) -> list[float]:
    if argument.get("method") != "approximate":
        raise fail(2, f"{name}: 'method' must be 'approximate'")
    wanted = [0.5] if name == "$median" else argument["p"]
    if (
        not isinstance(wanted, list)
        or not wanted
        or not all(isinstance(share, int | float) and 0 <= share <= 1 for share in wanted)
    ):
        raise fail(7750301, f"{name}: 'p' must be a non-empty array of numbers from 0 to 1")
    return wanted


# The accumulators that take no parameters.
SIMPLE: dict[str, Callable[[], State]] = {
    "$sum": Sum,
    "$avg": Average,
    "$min": lambda: Extreme(-1),
    "$max": lambda: Extreme(1),
    "$first": First,
    "$last": Last,
    "$push": Push,
    "$addToSet": AddToSet,
    "$mergeObjects": MergeObjects,
    "$stdDevPop": lambda: Deviation(False),
    "$stdDevSamp": lambda: Deviation(True),
}
