"""Calls of the functions that users define. A frontend runs their bodies.

    call routine(function, may_write, NULL of its type, argument, ...)             a value
    routine rows(function, may_write, NULL of the type of a row, argument, ...)    rows

Views and other definitions store these calls. A call that may not write is planned like one of a STABLE function
(plans/facts.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from phantomdb.core import context
from phantomdb.core.errors.statements import FeatureNotSupported
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import FunctionKind, Like, Overload, Volatility, register, scalar
from phantomdb.core.values import BIGINT, BOOL, INT, Type


def _routines() -> context.Routines:
    routines = context.current().routines
    if routines is None:
        raise FeatureNotSupported("a function that a user has defined cannot be called here")
    return routines


def _call(function: int, may_write: bool, _type: None, *arguments: Any) -> Any:
    return _routines().call(function, arguments, may_write)


def _rows(types: Sequence[Type], function: int, may_write: bool, _type: None, *arguments: Any) -> Any:
    return _routines().call(function, arguments, may_write, types[2].parts)


_ARGUMENTS = BIGINT, BOOL, Like.ANY, Like.ANY
register(
    Overload(
        "call routine",
        FunctionKind.SCALAR,
        _ARGUMENTS,
        lambda types: types[2],
        _call,
        is_variadic=True,
        is_strict=False,
        volatility=Volatility.VOLATILE,
        summary="the value of a function that a user has defined",
        operation=Operation.ROUTINE,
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
        _rows,
        is_variadic=True,
        is_strict=False,
        takes_types=True,
        volatility=Volatility.STABLE,
        columns_of=lambda types: tuple([(f"column{number}", part) for number, part in enumerate(types[2].parts, 1)]),
        summary="the rows of a function that a user has defined",
        operation=Operation.ROUTINE,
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
