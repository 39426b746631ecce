"""functools.cached_property without the lock that it has before Python 3.12.

That lock is shared by all instances, and costs more than most attributes of an object that serves one statement.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

__all__ = ["cached_property"]

if TYPE_CHECKING:
    from functools import cached_property
else:

    class cached_property:  # noqa: N801    a decorator
        """An attribute that is computed when it is first read. Two threads that come at once may both compute it."""

        def __init__(self, compute):
            self._compute, self._name, self.__doc__ = compute, compute.__name__, compute.__doc__

        def __get__(self, instance, _owner=None):
            return self if instance is None else instance.__dict__.setdefault(self._name, self._compute(instance))
