"""Runs a coroutine that never suspends, without the StopIteration that Python code would have to catch."""

from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager
from typing import TypeVar

_T = TypeVar("_T")

def finish(coroutine: Coroutine[object, None, _T]) -> _T:
    """The coroutine's result. RuntimeError: it has awaited something that suspends."""

def finish_in_turn(
    turn: AbstractContextManager[object],
    operation: Callable[..., Coroutine[object, None, _T]],
    connection: object,
    arguments: tuple[object, ...],
    named: dict[str, object],
) -> _T:
    """finish(operation(connection, ...)) under the lock `turn`."""
