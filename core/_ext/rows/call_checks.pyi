"""Stops a statement between two calls of functions."""

from collections.abc import Callable

from phantomdb.core.context import StatementContext

def set_context(running: Callable[[], StatementContext | None]) -> None:
    """Says how the context of a thread's statement is found."""
