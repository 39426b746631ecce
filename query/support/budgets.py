"""Budgets of memory: a server runs a request by `run_within(budget, work)`, whatever its language.

Everything that the thread allocates meanwhile counts until it is freed (_ext/support/budget.pyx). Past the budget the
work ends, by MemoryError or at the next check of its cancellation, and run_within() raises MemoryBudgetExceeded.

Loading a module is exempt. All later requests share the module, and one that fails halfway may have registered half of
its functions, or be an extension that cannot be loaded twice. A thread without a budget is not interrupted either.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, TypeVar, cast

from phantomdb.core._ext.support import (
    Budget,
    charged_to,
    current_budget,
    is_spent,
    require_room,
    require_room_to_encode,
)
from phantomdb.core.errors import CommitUnknown
from phantomdb.query.errors import MemoryBudgetExceeded

if TYPE_CHECKING:
    from importlib.abc import Loader
    from importlib.machinery import ModuleSpec
    from types import ModuleType

__all__ = [
    "Budget",
    "charged_to",
    "current_budget",
    "explained",
    "is_spent",
    "refusal",
    "require_room",
    "require_room_to_encode",
    "run_within",
]
T = TypeVar("T")


def run_within(budget: Budget | None, work: Callable[[], T]) -> T:
    """Returns work(). Any error after the budget was spent becomes MemoryBudgetExceeded, since a library may have given
    the MemoryError another class. Work that has succeeded all the same keeps its result: it may have committed."""
    if budget is not None and _FINDER not in sys.meta_path:
        sys.meta_path.insert(0, _FINDER)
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


class _UnchargedFinder:
    """Leaves finding a module to the other finders. For a thread with a budget, it wraps the module's loader."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if current_budget() is None:
            return None
        with charged_to(None):
            for finder in sys.meta_path:
                if (spec := finder.find_spec(name, path, target)) is not None:
                    if spec.loader is not None:
                        spec.loader = cast("Loader", _UnchargedLoader(spec, spec.loader))
                    return spec
        return None


class _UnchargedLoader:
    """Loads one module outside any budget. The module keeps the original loader."""

    def __init__(self, spec: ModuleSpec, loader: Loader) -> None:
        self._spec, self._loader = spec, loader

    def __getattr__(self, name: str) -> object:
        return getattr(self._loader, name)

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        with charged_to(None):
            return self._loader.create_module(spec)

    def exec_module(self, module: ModuleType) -> None:
        with charged_to(None):
            self._spec.loader = module.__loader__ = self._loader
            self._loader.exec_module(module)


_FINDER = _UnchargedFinder()
