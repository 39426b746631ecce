"""The lock table of a leader or an owner, which does not know the weak locks of other processes until it asks."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from math import inf
from typing import Protocol

from phantomdb.core.errors import TransactionClosed
from phantomdb.core.storage.locks import LockTable, Mode, Owner, Target
from phantomdb.core.storage.locks.table import CHECK_S, timed_out
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support import stopping

ANSWER_S = 5.0  # the time that followers get to name their weak locks, even for a request that must not wait


def is_strong(target: Target, mode: Mode) -> bool:
    """Return whether the lock conflicts with any weak lock on a table."""
    return target[0] == "relation" and mode >= Mode.SHARE


class StandIn(Owner):
    """Represents a transaction or client of the other process in the lock table."""

    def __init__(self, pid: int = 0, *, is_client: bool) -> None:
        super().__init__(pid=pid)
        self.is_client = is_client
        self.is_cancelled = self.is_waiting = False
        self.numbers: set[int] = set()

    def check(self) -> None:
        if self.is_cancelled:
            raise TransactionClosed


class Workers(Protocol):
    """The workers of this process, which tell its table of their locks only when they are asked (attached/owner.py)."""

    def collect(self, relation: int) -> None:
        """Enter their weak locks on a relation into the table. It waits for their answers."""

    def announce(self, target: Target) -> None:
        """Enter the transaction of a target, or those that use its relation. It waits for their answers."""

    def has(self, number: int) -> bool:
        """Return whether a worker's transaction has intents in this process's engine under this number."""


class LeadingTable(LockTable):
    """A lock table that collects the followers' weak locks before it grants a strong one. That waits for other nodes,
    so the node's loop must not make a request for which must_ask() holds. If it `expects_claims`, requests for advisory
    locks wait for end_claims()."""

    workers: Workers | None = None

    def __init__(self, *, expects_claims: bool = False) -> None:
        super().__init__()
        self._has_claims = threading.Event()
        if not expects_claims:
            self.end_claims()
        self.collect: Callable[[int, float], bool] | None = (
            None  # WeakLockCollector.collect(), once there are followers
        )
        self._coming: dict[object, int] = {}  # the relations of strong requests that may not be counted yet

    def end_claims(self) -> None:
        self._has_claims.set()

    def close(self) -> None:
        super().close()
        self.end_claims()

    def _awaits_others(self, target: Target, mode: Mode) -> bool:
        return is_strong(target, mode) or (target[0] == "advisory" and not self._has_claims.is_set())

    def strong_relations(self) -> set[int]:
        """Return the relations on which followers must ask for weak locks. No request is missed, since a request leaves
        `_coming` only after it has entered `strong`."""
        return {*self._coming.copy().values()} | self.strong.copy().keys()

    note_weak = LockTable.grant

    def must_ask(self, target: Target, mode: Mode) -> bool:
        """Return whether even a request that must not wait needs the answer of another process."""
        return self._awaits_others(target, mode) or (target[1] not in self._entered and self._is_of_worker(target))

    def _is_of_worker(self, target: Target) -> bool:
        kind, name = target
        return self.workers is not None and kind == "transaction" and isinstance(name, int) and self.workers.has(name)

    def _enter_awaited(self, target: Target) -> None:
        if self.workers is not None and target[0] == "transaction" and target[1] not in self._entered:
            self.workers.announce(target)

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        if not self._awaits_others(target, mode):
            self._enter_awaited(target)
            super().acquire(owner, target, mode, timeout_s)
            return
        with self._collected(owner, target, mode, timeout_s) as is_complete:
            if not is_complete:
                raise timed_out(target, timeout_s)
            super().acquire(owner, target, mode, timeout_s)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        if not self._awaits_others(target, mode):
            return super().try_acquire(owner, target, mode)
        with self._collected(owner, target, mode, 0.0) as is_complete:
            return is_complete and super().try_acquire(owner, target, mode)

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        with self._collected(owner, target, mode, timeout_s):
            if self.workers is not None and is_strong(target, mode):
                self.workers.announce(target)
            return super().outwait(owner, target, mode, timeout_s)

    def watch(self, target: Target, released: Callable[[], object]) -> bool:
        return not self._is_of_worker(target) and super().watch(target, released)

    @contextmanager
    def _collected(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> Iterator[bool]:
        """Collect the weak locks of workers and followers for a request. Yields whether the table now knows all locks
        that may conflict with the request."""
        if target[0] == "advisory" and not self._has_claims.is_set():
            yield self._await_claims(timeout_s or inf)
            return
        relation, request = target[1], object()
        if not (is_strong(target, mode) and isinstance(relation, int)) or (target, mode) in owner.held:
            yield True
            return
        self._coming[request] = relation
        try:
            if self.workers is not None:
                self.workers.collect(relation)
            yield self.collect is None or self.collect(relation, max(timeout_s, ANSWER_S))
        finally:
            del self._coming[request]

    def _await_claims(self, timeout_s: float) -> bool:
        if not stopping.thread.may_wait:
            raise WouldBlock
        deadline = time.monotonic() + timeout_s
        with stopping.waiting():
            while not self._has_claims.wait(min(CHECK_S, timeout_s)) and time.monotonic() < deadline:
                stopping.check()
        return self._has_claims.is_set()
