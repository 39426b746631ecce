"""Sessions by their numbers, which PostgreSQL's clients know as process ids."""
from __future__ import annotations

import itertools
import os
from collections.abc import Callable
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError

# A random start keeps the numbers of a cluster's nodes apart, and those of a process and its successor.
_numbers = itertools.count(int.from_bytes(os.urandom(4), "big"))
_LARGEST = (1 << 31) - 1


class Backend:
    """What other sessions may do to one. A protocol that can end its connection sets both functions, which any thread
    may call."""

    __slots__ = ("__weakref__", "cancel", "end", "number", "user")

    def __init__(self, user: str) -> None:
        self.number, self.user = next(_numbers) % _LARGEST + 1, user
        self.cancel: Callable[[], None] | None = None
        self.end: Callable[[PhantomError], None] | None = None


class Backends(WeakValueDictionary[int, Backend]):
    """Those of one database in this process."""
