"""Calls of user-defined functions that run statements. The session's SQL frontend interprets their PL/pgSQL blocks.

    call routine(function, may_write, NULL of its type, argument, ...)             a value
    routine rows(function, may_write, NULL of the type of a row, argument, ...)    rows
"""
from __future__ import annotations

from typing import Any

from phantomdb.core.query import context
from phantomdb.core.query.errors import FeatureNotSupported
from phantomdb.core.query.functions.registry import FunctionKind, Like, Overload, Volatility, register
from phantomdb.core.values import BIGINT, BOOL


def _call(function: int, may_write: bool, _type: None, *arguments: Any) -> Any:
    routines = context.current().routines
    if routines is None:
        raise FeatureNotSupported("a function with a block in PL/pgSQL cannot be called here")
    return routines.call(function, arguments, may_write)


_ARGUMENTS = BIGINT, BOOL, Like.ANY, Like.ANY
register(Overload("call routine", FunctionKind.SCALAR, _ARGUMENTS, lambda types: types[2], _call, is_variadic=True,
                  is_strict=False, volatility=Volatility.VOLATILE,
                  summary="the value of a function in PL/pgSQL that runs statements"))
# not VOLATILE: it is evaluated in place, once for each outer row
register(Overload("routine rows", FunctionKind.TABLE, _ARGUMENTS, lambda types: types[2].parts[0], _call,
                  is_variadic=True, is_strict=False, volatility=Volatility.STABLE,
                  columns_of=lambda types: tuple([(f"column{number}", part)
                                                  for number, part in enumerate(types[2].parts, 1)]),
                  summary="the rows of a function in PL/pgSQL that runs statements"))
