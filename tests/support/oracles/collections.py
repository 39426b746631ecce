"""The functions and aggregates of many values, in plain Python."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import Any, AnyStr, Generic, NamedTuple, TypeVar

from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import Type
from phantomdb.query.values.ordering import Key, sort_key

T = TypeVar("T")


class Count:
    """Counts rows without an argument, else values that are not NULL."""

    def __init__(self) -> None:
        self.count = 0

    def add(self, *values: object) -> None:
        if not values or values[0] is not None:
            self.count += 1

    def remove(self, *values: object) -> bool:
        if not values or values[0] is not None:
            self.count -= 1
        return True

    def result(self) -> int:
        return self.count


class Extreme:
    def __init__(self, is_better: Callable[[Any, Any], bool], types: Sequence[Type]) -> None:
        self.key, self.is_better = sort_key(types[0]), is_better
        self.best: object = None
        self.best_key: object = None

    def add(self, value: object) -> None:
        if value is not None:
            key = self.key(value)
            if self.best is None or self.is_better(key, self.best_key):
                self.best, self.best_key = value, key

    def result(self) -> object:
        return self.best


class StringAggregate(Generic[AnyStr]):
    """Joins texts or bytes; each value but the first follows its own delimiter."""

    def __init__(self, empty: AnyStr) -> None:
        self.pieces: list[AnyStr] = []
        self.empty: AnyStr = empty

    def add(self, value: AnyStr | None, delimiter: AnyStr | None) -> None:
        if value is not None:
            if self.pieces and delimiter is not None:
                self.pieces.append(delimiter)
            self.pieces.append(value)

    def result(self) -> AnyStr | None:
        if not self.pieces:
            return None
        self.pieces = [self.empty.join(self.pieces)]
        return self.pieces[0]


class ArrayAggregate:
    def __init__(self) -> None:
        self.values: list[object] = []

    def add(self, value: object) -> None:
        self.values.append(value)

    def result(self) -> list[object] | None:
        return self.values.copy() or None


class Truth:
    """bool_or() if `decisive` is true, else bool_and()."""

    def __init__(self, *, decisive: bool) -> None:
        self._decisive = decisive
        self._counts = {False: 0, True: 0, None: 0}

    def add(self, value: bool | None) -> None:
        self._counts[value] += 1

    def remove(self, value: bool | None) -> bool:
        self._counts[value] -= 1
        return True

    def result(self) -> bool | None:
        if self._counts[self._decisive]:
            return self._decisive
        return not self._decisive if self._counts[not self._decisive] else None


class Mode:
    """The most frequent value; the first in order if several are."""

    def __init__(self, types: Sequence[Type]) -> None:
        self.key = sort_key(types[0])
        self.runs: list[list[Any]] = []  # [key, value, count]

    def add(self, value: object) -> None:
        if value is None:
            return
        key = self.key(value)
        if self.runs and self.runs[-1][0] == key:
            self.runs[-1][2] += 1
        else:
            self.runs.append([key, value, 1])

    def result(self) -> object:
        return max(self.runs, key=lambda run: run[2])[1] if self.runs else None


def nullif(types: Sequence[Type], value: T | None, other: T | None) -> T | None:
    if value is None or other is None:
        return value
    key = sort_key(types[0].for_equality)
    return None if key(value) == key(other) else value


def extreme(precedes: Callable[..., bool], types: Sequence[Type]) -> Callable[..., object]:
    key = sort_key(types[0])

    def choose(best: object, *values: object) -> object:
        for value in values:
            if value is not None and (best is None or precedes(key(value), key(best))):
                best = value
        return best

    return choose


_MUST_QUOTE = pattern(r'[\s{},"\\]|^$|^null$', re.IGNORECASE | re.ASCII)


Row = tuple[Any, ...]


class Order(NamedTuple):
    position: int
    key: Key
    is_descending: bool = False
    nulls_first: bool = False

    def of(self, row: Row) -> Any:
        value = row[self.position]
        return None if value is None else self.key(value)


class SortedAggregate:
    """The state of an aggregate that sorts its rows first. A row has the `count` arguments, and then the values of
    ORDER BY. Of the rows that are equal by `distinct`, only one is added."""

    def __init__(self, make: Callable, count: int, orders: Sequence[Order], distinct: Sequence[Order]) -> None:
        self._make, self._count, self._orders, self._distinct = make, count, orders, distinct
        self._rows: list[Row] = []

    def add(self, *values: object) -> None:
        self._rows.append(values)

    def result(self) -> object:
        rows = self._rows
        if self._distinct:
            runs = groupby(_sorted(rows, self._distinct), lambda row: [order.of(row) for order in self._distinct])
            rows = [next(equal) for _, equal in runs]
        state = self._make()
        for row in _sorted(rows, self._orders):
            state.add(*row[: self._count])
        return state.result()


def _sorted(rows: list[Row], orders: Sequence[Order]) -> list[Row]:
    for order in reversed(orders):  # from the last key to the first, since sorting is stable
        nulls = [row for row in rows if row[order.position] is None]
        others = [row for row in rows if row[order.position] is not None]
        others.sort(key=order.of, reverse=order.is_descending)
        rows = nulls + others if order.nulls_first else others + nulls
    return rows


def write_texts(items: Sequence[str | None]) -> str:
    def write(text: str) -> str:
        return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' if _MUST_QUOTE.search(text) else text

    return "{" + ",".join("NULL" if item is None else write(item) for item in items) + "}"


def equal_places(type_: Type, items: Sequence[object], wanted: object) -> list[int]:
    """Those from 1 of the elements that equal `wanted`, where NULL equals NULL."""
    if wanted is None:
        return [at for at, item in enumerate(items, 1) if item is None]
    key = sort_key(type_.for_equality)
    return [at for at, item in enumerate(items, 1) if item is not None and key(item) == key(wanted)]
