"""Runs the work of a request within its budgets, also where the work never checks its cancellation.

Parsers, compilers and libraries have no such checks, and a request can keep them busy for minutes. So a thread that
goes on computing after its cancellation is interrupted, as by Ctrl-C. A thread that waits or commits never is, nor one
that stops in good order.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core.support.system import thread_time_s
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.support.budgets import Budget, run_within

if TYPE_CHECKING:
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.watchdog import Watchdog

T = TypeVar("T")
OVERRUN_S = 0.25  # of the processor, after a cancellation


class _Interrupted(BaseException):
    """Interrupts a request's work. It is not an Exception, which handlers would note and pass over."""


def run_budgeted(watchdog: Watchdog, budget: Budget | None, cancellation: Cancellation, work: Callable[[], T]) -> T:
    """Returns work(). Raises MemoryBudgetExceeded and the errors of the cancellation. Work without a budget is left
    alone."""
    if budget is None:
        return work()
    overrun = _Overrun(watchdog, budget)
    cancellation.add(overrun.begin)
    try:
        return run_within(budget, work)
    except _Interrupted:
        raise cancellation.reason() or StatementCancelled() from None
    finally:
        overrun.has_ended = True
        cancellation.remove(overrun.begin)


class _Overrun:
    """Watches the thread that has made it, from the cancellation on."""

    def __init__(self, watchdog: Watchdog, budget: Budget) -> None:
        self._watchdog, self._budget, self._thread_id = watchdog, budget, threading.get_ident()
        self._has_begun = self.has_ended = False
        self._since_s: float | None = None  # the thread's time at the first look, or at the last interrupt

    def begin(self) -> None:
        if not self._has_begun:
            self._has_begun = True
            self._watchdog.after(0, self._look)

    def _look(self) -> None:
        if self.has_ended:
            return
        now_s = thread_time_s(self._thread_id)
        if self._since_s is None:
            self._since_s = now_s
        elif now_s - self._since_s >= OVERRUN_S:
            self._since_s = now_s
            self._budget.interrupt(self._thread_id, _Interrupted)
        self._watchdog.after(0, self._look)
