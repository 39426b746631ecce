"""Budgets of memory: a server runs a request inside `with charged_to(budget):`, whatever its language.

Everything that the thread allocates there counts until it is freed (_ext/storage/budget.pyx). Past the budget the work
ends, by MemoryError or at the next check of its cancellation, and the block raises MemoryBudgetExceeded.
"""

from __future__ import annotations

import threading
from types import TracebackType

from phantomdb.core._ext.storage.budget import Budget, charge_to, is_spent
from phantomdb.core.errors import CommitUnknown
from phantomdb.core.errors.statements import MemoryBudgetExceeded

__all__ = ["Budget", "charged_to", "current_budget", "explained", "is_spent", "refusal"]


class _Thread(threading.local):
    budget: Budget | None = None


_thread = _Thread()


def current_budget() -> Budget | None:
    return _thread.budget


def refusal() -> MemoryBudgetExceeded:
    """The error for a thread whose budget is spent."""
    return _refusal(_thread.budget)


def _refusal(budget: Budget | None) -> MemoryBudgetExceeded:
    assert budget is not None
    return MemoryBudgetExceeded(
        f"the request needs more than the {budget.limit_bytes / (1 << 20):g} MiB of memory that it may take: ask for "
        "fewer rows, fewer fields or smaller values at a time"
    )


def explained(error: BaseException) -> BaseException:
    """The error itself, or the refusal of the thread's budget if that has caused it."""
    return refusal() if isinstance(error, MemoryError) and is_spent() else error


class charged_to:  # noqa: N801 - named as in contextlib
    """Charges the calling thread's allocations to `budget` inside a `with` block. None: to nobody, for work that must
    not fail halfway, or whose result all requests share."""

    __slots__ = ("_before", "_budget")

    def __init__(self, budget: Budget | None) -> None:
        self._budget = budget

    def __enter__(self) -> None:
        self._before, _thread.budget = _thread.budget, self._budget
        charge_to(self._budget)

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: TracebackType | None) -> None:
        charge_to(self._before)
        _thread.budget = self._before
        is_over = self._budget is not None and self._budget.is_spent
        if is_over and isinstance(error, Exception) and not isinstance(error, CommitUnknown):
            _release_frames(error)  # a library may have given the MemoryError another class
            raise _refusal(self._budget) from None


def _release_frames(error: BaseException | None) -> None:
    """The variables in a traceback hold the memory of the failed work, perhaps until the next garbage collection."""
    from traceback import clear_frames

    while error is not None:
        clear_frames(error.__traceback__)
        error = error.__context__
