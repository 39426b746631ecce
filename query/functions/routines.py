"""Calls of the functions that users define. A frontend runs their bodies.

    call routine(function, may_write, NULL of its type, argument, ...)             a value
    routine rows(function, may_write, NULL of the type of a row, argument, ...)    rows
    call aggregate(function, may_write, NULL of its type, argument, ...)           the value of an aggregate
    transition rows(whether the new ones, NULL of the type of a row)               the rows of REFERENCING

Views and other definitions store these calls. A call that may not write is planned like one of a STABLE function
(plans/facts.py).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from phantomdb.query import context
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Like, Overload, Volatility, register, scalar
from phantomdb.query.values import BIGINT, BOOL, INT, Type

FOLDED_ROWS = 64  # that a group of an aggregate gathers before they are folded


def _routines() -> context.Routines:
    running = context.running()
    if running is None or (routines := running.routines) is None:
        raise FeatureNotSupported("a function that a user has defined cannot be called here")
    return routines


def _caller(types: Sequence[Type], *, gives_rows: bool = False) -> Callable[..., object]:
    own_types, columns = types[2:], types[2].parts if gives_rows else None

    def call(function: int, may_write: bool, _type: None, *arguments: object) -> object:
        return _routines().call(function, arguments, may_write, columns, own_types)

    return call


def _columns(row: Type) -> tuple[tuple[str, Type], ...]:
    return tuple([(f"column{number}", part) for number, part in enumerate(row.parts, 1)])


def _transition_rows(are_new: bool, _type: None) -> object:
    routines: Any = _routines()  # those of a session, since only the body of a trigger names such a table
    return routines.transition_rows(are_new)


class _Fold:
    """The state of a user's aggregate. The frontend folds many rows in one call, whose arguments are the state so far,
    the rows, what to do with them, and whether the aggregate's moving transition is meant.

    The executor passes `function` and `may_write` when it makes the state, since a group may have no rows."""

    def __init__(self, types: Sequence[Type], function: int, may_write: bool, is_moving: bool) -> None:
        self._types, self._function, self._may_write, self._is_moving = types[2:], function, may_write, is_moving
        self._state: object = None
        self._waiting: list[tuple[object, ...]] = []

    def add(self, *values: object) -> None:
        self._waiting.append(values[3:])
        if len(self._waiting) >= FOLDED_ROWS:
            self._run("add")

    def remove(self, *values: object) -> bool:
        """Takes the oldest row out of the state. False: the aggregate cannot, and the state is of no further use."""
        if self._waiting:
            self._run("add")
        self._waiting.append(values[3:])
        return bool(self._run("remove"))

    def result(self) -> object:
        return self._run("finish")

    def _run(self, action: str) -> object:
        arguments, self._waiting = (self._state, self._waiting, action, self._is_moving), []
        self._state, value = _routines().call(self._function, arguments, self._may_write, None, self._types)
        return value


_ARGUMENTS = BIGINT, BOOL, Like.ANY, Like.ANY
register(
    Overload(
        "call routine",
        FunctionKind.SCALAR,
        _ARGUMENTS,
        lambda types: types[2],
        _caller,
        is_made_for_types=True,
        is_variadic=True,
        is_strict=False,
        volatility=Volatility.VOLATILE,
        is_harmless=True,
        summary="the value of a function that a user has defined",
        operation=Operation.ROUTINE,
        is_internal=True,
    )
)
register(
    Overload(
        "by operator",
        FunctionKind.SCALAR,
        (BIGINT, Like.ANY),
        lambda types: types[1],
        lambda _operator, value: value,
        summary="the call that a user's operator stands for, so that a definition depends on the operator",
        operation=Operation.BY_OPERATOR,
        is_internal=True,
    )
)
# not VOLATILE: it is evaluated in place, once for each outer row
register(
    Overload(
        "routine rows",
        FunctionKind.TABLE,
        _ARGUMENTS,
        lambda types: types[2].parts[0],
        partial(_caller, gives_rows=True),
        is_made_for_types=True,
        is_variadic=True,
        is_strict=False,
        volatility=Volatility.STABLE,
        columns_of=lambda types: _columns(types[2]),
        summary="the rows of a function that a user has defined",
        operation=Operation.ROUTINE,
        is_internal=True,
    )
)
register(
    Overload(
        "call aggregate",
        FunctionKind.AGGREGATE,
        _ARGUMENTS,
        lambda types: types[2],
        _Fold,
        is_variadic=True,
        is_strict=False,
        takes_types=True,
        keeps_nulls=True,
        can_continue=True,
        summary="the value of an aggregate that a user has defined",
        operation=Operation.ROUTINE,
        is_internal=True,
    )
)
register(
    Overload(
        "transition rows",
        FunctionKind.TABLE,
        (BOOL, Like.ANY),
        lambda types: types[1],
        _transition_rows,
        is_strict=False,
        volatility=Volatility.STABLE,
        columns_of=lambda types: _columns(types[1]),
        summary="the rows of a transition table of the running trigger",
        operation=Operation.TRANSITION_ROWS,
        is_internal=True,
    )
)
scalar(
    "pg_trigger_depth",
    (),
    INT,
    lambda: _routines().trigger_depth,
    None,
    "the number of triggers that are running, one inside another",
    volatility=Volatility.STABLE,
)
