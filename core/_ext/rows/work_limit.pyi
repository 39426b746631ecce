"""Limits what the functions of a statement may cost in a thread that others wait for."""

from collections.abc import Callable
from typing import TypeVar, TypeVarTuple

_Result = TypeVar("_Result")
_Arguments = TypeVarTuple("_Arguments")

def limited(function: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    """Calls `function`. Meanwhile expressions and aggregates raise GiveUp at a long value, or when the time is over."""

def give_up_if_limited() -> None:
    """Raises GiveUp under a limit. A function calls it before work that the lengths of its arguments do not bound."""
