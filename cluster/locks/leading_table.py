"""The lock table of a cluster's leader, which does not know the weak locks of followers until it asks."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from phantomdb.core.storage.locks import LockTable, Mode, Owner, Target
from phantomdb.core.storage.locks.table import timed_out

ANSWER_S = 5.0  # the time that followers get to name their weak locks, even for a request that must not wait


def is_strong(target: Target, mode: Mode) -> bool:
    """Return whether the lock conflicts with any weak lock on a table."""
    return target[0] == "relation" and mode >= Mode.SHARE


class LeadingTable(LockTable):
    """A lock table that collects the followers' weak locks before it grants a strong one. That waits for other nodes,
    so the node's loop must not request a strong lock."""

    def __init__(self) -> None:
        super().__init__()
        self.collect: Callable[[int, float], bool] | None = (
            None  # WeakLockCollector.collect(), once there are followers
        )
        self._coming: dict[object, int] = {}  # the relations of strong requests that may not be counted yet

    def strong_relations(self) -> set[int]:
        """Return the relations on which followers must ask for weak locks. No request is missed, since a request leaves
        `_coming` only after it has entered `strong`."""
        return {*self._coming.copy().values()} | self.strong.copy().keys()

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        with self._collected(owner, target, mode, timeout_s) as is_complete:
            if not is_complete:
                raise timed_out(target, timeout_s)
            super().acquire(owner, target, mode, timeout_s)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        with self._collected(owner, target, mode, 0.0) as is_complete:
            return is_complete and super().try_acquire(owner, target, mode)

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        with self._collected(owner, target, mode, timeout_s):
            return super().outwait(owner, target, mode, timeout_s)

    @contextmanager
    def _collected(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> Iterator[bool]:
        """Collect the followers' weak locks for a request. Yields whether the table now knows all locks that may
        conflict with the request."""
        relation, request = target[1], object()
        if not (is_strong(target, mode) and isinstance(relation, int)) or (target, mode) in owner.held:
            yield True
            return
        self._coming[request] = relation
        try:
            yield self.collect is None or self.collect(relation, max(timeout_s, ANSWER_S))
        finally:
            del self._coming[request]
