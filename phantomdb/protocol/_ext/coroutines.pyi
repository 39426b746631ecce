"""Runs a coroutine that never suspends, without the StopIteration that Python code would have to catch."""

from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

_T = TypeVar("_T")

def finish(coroutine: Coroutine[Any, Any, _T]) -> _T:
    """The coroutine's result. RuntimeError: it has awaited something that suspends."""

def finish_in_turn(
    turn: Any,
    operation: Callable[..., Coroutine[Any, Any, _T]],
    connection: Any,
    arguments: tuple[Any, ...],
    named: dict[str, Any],
) -> _T:
    """finish(operation(connection, ...)) under the lock `turn`."""
