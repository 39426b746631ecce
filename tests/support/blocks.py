"""Calls of a database that stay out of the transaction whose block they stand in."""

from contextvars import Context


def outside(function, /, *arguments, **named):
    """Calls `function` as another task of this thread would: in no block, so that its statements commit at once."""
    return Context().run(function, *arguments, **named)
