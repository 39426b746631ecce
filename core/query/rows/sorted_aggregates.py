"""Aggregates with ORDER BY or DISTINCT, which gather and sort all their rows before they add the first."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import groupby
from typing import Any, NamedTuple, Protocol

from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import Overload
from phantomdb.core.plans import plan
from phantomdb.core.values.ordering import Key, sort_key

Row = tuple[Any, ...]


class AggregateState(Protocol):
    """What an aggregate has gathered of one group."""

    def add(self, *arguments: object) -> None: ...
    def result(self) -> object: ...


StateMaker = Callable[[], AggregateState]


class _Order(NamedTuple):
    position: int
    key: Key
    is_descending: bool = False
    nulls_first: bool = False

    def of(self, row: Row) -> Any:
        value = row[self.position]
        return None if value is None else self.key(value)


class _SortedAggregate:
    """The state of an aggregate that sorts its rows first. A row has the `count` arguments, and then the values of
    ORDER BY. Of the rows that are equal by `distinct`, only one is added."""

    def __init__(self, make: StateMaker, count: int, orders: Sequence[_Order], distinct: Sequence[_Order]) -> None:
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


def _sorted(rows: list[Row], orders: Sequence[_Order]) -> list[Row]:
    for order in reversed(orders):  # from the last key to the first, since sorting is stable
        nulls = [row for row in rows if row[order.position] is None]
        others = [row for row in rows if row[order.position] is not None]
        others.sort(key=order.of, reverse=order.is_descending)
        rows = nulls + others if order.nulls_first else others + nulls
    return rows


def state_maker(overload: Overload, call: plan.AggregateCall, *, is_moving: bool = False) -> Callable[..., Any]:
    """Returns the function that makes the state of an aggregate. `is_moving`: rows will be removed from it."""
    if is_moving and call.operation in (Operation.MINIMUM, Operation.MAXIMUM):
        from phantomdb.core.functions.aggregates import MovingExtreme

        return lambda: MovingExtreme(overload.python())
    if (function := plan.called_routine(call)) is None:
        return overload.python
    return partial(overload.python, function, call.arguments[1] == plan.TRUE, is_moving)


def sorted_aggregate(make: StateMaker, call: plan.AggregateCall, *, is_distinct: bool) -> StateMaker:
    """Wraps `make`, which makes the state of an aggregate. `is_distinct`: equal arguments are added once."""
    count = len(call.arguments)
    orders = [
        _Order(position, sort_key(key.expression.type), key.is_descending, key.nulls_first)
        for position, key in enumerate(call.order_by, count)
    ]
    compared = call.arguments if is_distinct else ()
    distinct = [_Order(position, sort_key(argument.type)) for position, argument in enumerate(compared)]
    return partial(_SortedAggregate, make, count, orders, distinct)
