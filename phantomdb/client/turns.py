"""The attempts of run(). Transactions that keep conflicting take turns instead.

    run(move) --> conflict --> run(move) with its turn: all programs that call `move` go through one lock of the server

A function that has had no conflict takes no lock, and runs concurrently with all others.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable
from math import inf

from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks import LOCK_TIMEOUT_S
from phantomdb.core.storage.transactions import HOLD_MAX_S, name_of
from phantomdb.query.support.bounded import Bounded

TURNS = 1000  # calls that take turns after a conflict; then it runs without again
FUNCTIONS_MAX = 10_000
LEAST_PATIENCE_S = 0.1  # so that the last attempt outwaits a commit


class Turns:
    """One client's record of which functions take turns."""

    def __init__(self) -> None:
        self.left: Bounded[str, int] = Bounded(FUNCTIONS_MAX)
        self.slow: Bounded[str, bool] = Bounded(FUNCTIONS_MAX)  # by their last attempt; others must not wait for these


class Attempts:
    """The attempts of one call of run(). As a context manager around an attempt, it swallows a conflict while there is
    time."""

    def __init__(self, turns: Turns, function: Callable[..., object], timeout_s: float) -> None:
        self._turns, self._name, self._deadline_s = turns, name_of(function), time.monotonic() + timeout_s
        self._has_failed = self._has_turn = False

    def turn(self) -> tuple[int | None, bool]:
        """Returns the number of the lock that the next "begin" must take, if any, and whether others may have to wait
        for the end of its transaction."""
        left = TURNS if self._has_failed else self._turns.left.get(self._name, 0)
        self._has_turn = bool(left)
        if not left:
            return None, False
        self._turns.left.put(self._name, left - 1)
        digest = hashlib.blake2b(self._name.encode(), digest_size=8).digest()
        return int.from_bytes(digest, "big", signed=True), not self._turns.slow.get(self._name, False)

    @property
    def patience_s(self) -> float | None:
        """How long an attempt that has its turn may wait for a lock; None: for as long as any statement."""
        left_s = self._deadline_s - time.monotonic()
        return max(left_s, LEAST_PATIENCE_S) if self._has_turn and left_s < LOCK_TIMEOUT_S else None

    def __enter__(self) -> None:
        self._began_s = inf

    def note_begun(self) -> None:
        """The attempt has its turn; the wait for that does not make a function slow."""
        self._began_s = time.monotonic()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        now_s = time.monotonic()
        is_slow = now_s - self._began_s > HOLD_MAX_S
        if self._began_s < inf and is_slow != self._turns.slow.get(self._name, False):
            self._turns.slow.put(self._name, is_slow)
        self._has_failed = True
        return isinstance(error, RetryableConflict) and now_s < self._deadline_s
