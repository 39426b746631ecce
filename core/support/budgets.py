"""Budgets of memory: a server runs a request by `run_within(budget, work)`, whatever its language.

Everything that the thread allocates meanwhile counts until it is freed (_ext/storage/budget.pyx). Past the budget the
work ends, by MemoryError or at the next check of its cancellation, and run_within() raises MemoryBudgetExceeded.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from phantomdb.core._ext.storage.budget import Budget, charged_to, current_budget, is_spent
from phantomdb.core.errors import CommitUnknown
from phantomdb.core.errors.statements import MemoryBudgetExceeded

__all__ = ["Budget", "charged_to", "current_budget", "explained", "is_spent", "refusal", "run_within"]
T = TypeVar("T")


def run_within(budget: Budget | None, work: Callable[[], T]) -> T:
    """Returns work(). Any error after the budget was spent becomes MemoryBudgetExceeded, since a library may have given
    the MemoryError another class. Work that has succeeded all the same keeps its result: it may have committed."""
    try:
        with charged_to(budget):
            return work()
    except Exception as error:
        if budget is None or not budget.is_spent or isinstance(error, CommitUnknown):
            raise
        _release_frames(error)
        raise refusal(budget) from None


def refusal(budget: Budget | None = None) -> MemoryBudgetExceeded:
    """The error for a budget that is spent; by default that of the calling thread."""
    budget = budget or current_budget()
    assert budget is not None
    return MemoryBudgetExceeded(
        f"the request needs more than the {budget.limit_bytes / (1 << 20):g} MiB of memory that it may take: ask for "
        "fewer rows, fewer fields or smaller values at a time"
    )


def explained(error: BaseException) -> BaseException:
    """The error itself, or the refusal of the thread's budget if that has caused it."""
    return refusal() if isinstance(error, MemoryError) and is_spent() else error


def _release_frames(error: BaseException | None) -> None:
    """The variables in a traceback hold the memory of the failed work, perhaps until the next garbage collection."""
    from traceback import clear_frames

    while error is not None:
        clear_frames(error.__traceback__)
        error = error.__context__
