"""Transactions that keep conflicting take turns instead.

    run(move) --> conflict --> run(move) with its turn: all programs that call `move` go through one lock of the server

A function that has had no conflict takes no lock, and runs concurrently with all others.
"""
from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Any

from phantomdb.core.bounded import Bounded
from phantomdb.core.storage.transactions import HOLD_MAX_S, name_of

TURNS = 1000                             # calls that take turns after a conflict; then it runs without again
FUNCTIONS_MAX = 10_000


class Turns:
    """One client's record of which functions take turns."""

    def __init__(self) -> None:
        self._left: Bounded[str, int] = Bounded(FUNCTIONS_MAX)
        self._slow: set[str] = set()                         # others must not wait for these

    def number(self, function: Callable[..., Any], *, has_failed: bool) -> int | None:
        """The number of the lock that the function's next attempt must take; None if it needs none."""
        name = name_of(function)
        left = TURNS if has_failed else self._left.get(name, 0)
        if not left:
            return None
        self._left.put(name, left - 1)
        return int.from_bytes(hashlib.blake2b(name.encode(), digest_size=8).digest(), "big", signed=True)

    def note(self, function: Callable[..., Any], took_s: float) -> None:
        """Record how long the function ran."""
        if took_s > HOLD_MAX_S:
            self._slow.add(name_of(function))

    def may_hold(self, function: Callable[..., Any]) -> bool:
        """Whether others may have to wait for the end of its transaction."""
        return name_of(function) not in self._slow
