"""Stopping a statement, at the request of another thread or at its timeout.

    session ---makes---> Cancellation <---checks--- row executor, scans: every so many rows
       |                      |
       interrupt()            callbacks ----------> DuckDB
                              watchdog.py --------> one long call of a function

The session creates one for each statement and passes it in the statement's context. Cancellations nest: the deadline
and the cancellation of a request, for example, apply to all its statements.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from phantomdb.core.errors import unless_exiting
from phantomdb.core.support.stopping import Cancellable
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.query.support.budgets import is_spent, refusal
from phantomdb.query.support.watchdog import watch


class Cancellation(Cancellable):
    """The cancellation of one statement. `timeout_s` counts from now; None: no limit. `within`: an outer cancellation,
    which applies until left() is called."""

    __slots__ = ("_callbacks", "_inner", "_is_caught", "_within", "deadline", "is_cancelled")

    def __init__(self, timeout_s: float | None = None, within: Cancellation | None = None) -> None:
        self._callbacks: list[Callable[[], None]] = []
        self._inner: list[Cancellation] = []  # those that are within this one
        self._within, self._is_caught, self.is_cancelled = within, False, False
        self.deadline = None if timeout_s is None else time.monotonic() + timeout_s
        if within is not None:
            if within.deadline is not None:
                self.deadline = min(within.deadline, self.deadline or within.deadline)
            within._inner.append(self)  # first: cancel() looks there last, so it is not missed
            if within.is_cancelled:
                self.is_cancelled = True

    def left(self) -> None:
        """Detaches it from the outer cancellation, when the statement has ended."""
        if self._within is not None:
            self._within._inner.remove(self)

    def check(self) -> None:
        """Raises StatementCancelled or StatementTimeout if the statement must stop, and MemoryBudgetExceeded if the
        calling thread's budget is spent."""
        is_due = self.is_cancelled or (self.deadline is not None and time.monotonic() >= self.deadline)
        if is_due and (reason := self.reason()) is not None:
            raise reason
        if is_spent():
            raise refusal()

    def note_caught(self) -> None:
        """Records that a routine handles the cancellation."""
        self._is_caught = True

    def check_unless_caught(self) -> None:
        """check() for work that such a handler may still do."""
        if not self._is_caught:
            self.check()

    def cancel(self) -> None:
        """From any thread: the statement ends with StatementCancelled."""
        self.is_cancelled = True  # first: add() looks at it last, so no callback is missed
        for callback in self._callbacks.copy():
            callback()
        for inner in self._inner.copy():
            inner.cancel()
        watch()

    def reason(self) -> BaseException | None:
        """The error with which the statement must stop; None: it may continue."""
        if self._is_late():
            return StatementTimeout()
        return unless_exiting(StatementCancelled()) if self.is_cancelled else None

    def _is_late(self) -> bool:
        return (self.deadline is not None and time.monotonic() >= self.deadline) or (
            self.is_cancelled and self._within is not None and self._within._is_late()
        )

    def expire(self) -> None:
        """From any thread: the statement ends with StatementTimeout."""
        self.deadline = time.monotonic()
        self.cancel()

    def add(self, callback: Callable[[], None]) -> None:
        """Registers `callback`, which the cancelling thread calls, perhaps more than once. A timeout does not call
        it."""
        self._callbacks.append(callback)
        if self.is_cancelled:
            callback()

    def remove(self, callback: Callable[[], None]) -> None:
        self._callbacks.remove(callback)
