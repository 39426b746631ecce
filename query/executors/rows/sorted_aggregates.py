"""Makes the states of aggregates. With ORDER BY or DISTINCT, one sorts all its rows before it adds the first."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from typing import Any, Protocol

from phantomdb.query._ext.rows import SortedAggregate
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Overload
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import VOLATILE, facts
from phantomdb.query.values import DOUBLE, Kind
from phantomdb.query.values.ordering import sort_key


class AggregateState(Protocol):
    """What an aggregate has gathered of one group."""

    def add(self, *arguments: object) -> None: ...
    def result(self) -> object: ...


StateMaker = Callable[[], AggregateState]


def state_maker(overload: Overload, call: plan.AggregateCall, *, is_moving: bool = False) -> Callable[..., Any]:
    """Returns the function that makes the state of an aggregate. `is_moving`: rows will be removed from it."""
    if is_moving and call.operation in (Operation.MINIMUM, Operation.MAXIMUM):
        from phantomdb.query.functions.aggregates import MovingExtreme

        return lambda: MovingExtreme(overload.python())
    if (function := plan.called_routine(call)) is None:
        return overload.python
    return partial(overload.python, function, call.arguments[1] == plan.TRUE, is_moving)


def inputs_of(call: plan.AggregateCall) -> list[plan.Expression]:
    """Returns the arguments, and then those keys of ORDER BY that are none of them."""
    keys = zip(_places(call), call.order_by, strict=True)
    return [*call.arguments, *[key.expression for position, key in keys if position >= len(call.arguments)]]


def _places(call: plan.AggregateCall) -> Iterator[int]:
    """Yields the position of each key of ORDER BY among the inputs."""
    further, arguments = count(len(call.arguments)), call.arguments
    for key in call.order_by:
        if facts(key.expression).traits & VOLATILE:
            yield next(further)
        elif key.expression in arguments:
            yield arguments.index(key.expression)
        elif call.operation is Operation.INTERPOLATED_PERCENTILE and arguments[-1] == plan.Cast(DOUBLE, key.expression):
            yield len(arguments) - 1  # numbers keep their order as floats
        else:
            yield next(further)


def takes_stored(call: plan.AggregateCall) -> bool:
    """Whether the state needs no value to be decoded: that of a count, or of sums of numerics."""
    if call.is_distinct or call.order_by:
        return False
    is_sum = call.operation in (Operation.SUM, Operation.AVERAGE) or call.overload.partial == "power sums"
    return call.operation is Operation.COUNT or (is_sum and call.arguments[0].type.kind is Kind.DECIMAL)


def sorted_aggregate(make: StateMaker, call: plan.AggregateCall, *, is_distinct: bool) -> StateMaker:
    """Wraps `make`, which makes the state of an aggregate. `is_distinct`: equal arguments are added once."""
    orders = [
        (position, sort_key(key.expression.type), key.is_descending, key.nulls_first)
        for position, key in zip(_places(call), call.order_by, strict=True)
    ]
    compared = call.arguments if is_distinct else ()
    distinct = [(position, sort_key(argument.type), False, False) for position, argument in enumerate(compared)]
    return partial(SortedAggregate, make, len(call.arguments), tuple(orders), tuple(distinct))
