"""Calls into libpg_query, which recurses as deep as its input says, and must not see many threads."""

from collections.abc import Callable
from typing import TypeVar

_A = TypeVar("_A")
_R = TypeVar("_R")

def call_on_stack(stack_bytes: int, function: Callable[[_A], _R], argument: _A) -> _R:
    """`function(argument)`, with at least that much stack. Raises MemoryError if there is no such stack."""

def may_call_here() -> bool:
    """Whether this thread is one of the few that may call the library without call_on_stack()."""
