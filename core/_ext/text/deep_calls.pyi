"""Calls a function on a stack of a given size, for C libraries that recurse as deep as their input says."""
from collections.abc import Callable
from typing import TypeVar

_A = TypeVar("_A")
_R = TypeVar("_R")

def call_on_stack(stack_bytes: int, function: Callable[[_A], _R], argument: _A) -> _R:
    """`function(argument)`, with at least that much stack. Raises MemoryError if there is no such stack."""
