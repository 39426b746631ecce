"""Makes the states of aggregates. With ORDER BY or DISTINCT, one sorts all its rows before it adds the first."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from phantomdb.core._ext.kernels.collections import SortedAggregate
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import Overload
from phantomdb.core.plans import plan
from phantomdb.core.values.ordering import sort_key


class AggregateState(Protocol):
    """What an aggregate has gathered of one group."""

    def add(self, *arguments: object) -> None: ...
    def result(self) -> object: ...


StateMaker = Callable[[], AggregateState]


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
        (position, sort_key(key.expression.type), key.is_descending, key.nulls_first)
        for position, key in enumerate(call.order_by, count)
    ]
    compared = call.arguments if is_distinct else ()
    distinct = [(position, sort_key(argument.type), False, False) for position, argument in enumerate(compared)]
    return partial(SortedAggregate, make, count, tuple(orders), tuple(distinct))
