"""Limits what the functions of a statement may cost in a thread that others wait for."""

from collections.abc import Callable
from typing import TypeVar, TypeVarTuple

_Result = TypeVar("_Result")
_Arguments = TypeVarTuple("_Arguments")

def limited(function: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    """Calls `function`. Meanwhile expressions and aggregates raise GiveUp at a long value, or when the time is over."""
