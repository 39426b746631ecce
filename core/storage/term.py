"""A term: the time in which one process grants the locks of a database, and all that it holds in memory meanwhile.

    election --> Term --< the lock table, blocks of sequences, waiting calls --> step-down

The next leader knows nothing of these, and grants the same locks and numbers again. So none of them may outlive the
term, not even if this node is elected again. A database that stands alone has one term for life. A follower that runs
statements has a remote term, which asks the leader for locks and ends with the leader's (cluster/locks/); any other
follower has one that is over. The engine keeps its own count of terms, and so loses open transactions and their intents
under its commit lock (_ext/storage/replicas/replication.pyx).
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol, TypeVar
from weakref import WeakSet

from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.locks import Locks, LockTable

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.advisory import AdvisoryHolder

LOST = (
    "the transaction's locks were lost, as a leader has changed or a node of the cluster was lost, and nothing of "
    "it was applied; run it again"
)


class Part(Protocol):
    """Something that a leader holds."""

    def close(self) -> None:
        """The term is over: end all waits with NotLeader. It must not block."""


P = TypeVar("P", bound=Part)


class Term:
    """Thread-safe. `first_ts`: all commits up to this timestamp are of earlier terms."""

    is_remote = False  # another node grants its locks
    ask_leader_to_count: Callable[..., tuple[int, int]] | None = None  # unless it counts itself: sequences.py

    def __init__(self, first_ts: int = 0, locks: Locks | None = None) -> None:
        self.first_ts = first_ts
        self.is_over = False
        self.locks: Locks = locks or LockTable()
        self._mutex = threading.Lock()  # guards the fields below, and changes of `is_over`
        self._parts: dict[Callable[[], Part], Part] = {}
        self._watchers: dict[object, Callable[[], object]] = {}
        self._claimants: WeakSet[AdvisoryHolder] = WeakSet()

    @property
    def leads(self) -> bool:
        """Whether this process is the leader, or stands alone."""
        return not (self.is_over or self.is_remote)

    def require(self) -> None:
        """Raises NotLeader if the term is over."""
        if self.is_over:
            raise NotLeader

    def catch_up(self) -> None:
        """Waits until a new snapshot sees all that was committed before. A leader has nothing to do for that."""

    def announce(self, number: int) -> None:
        """Makes a transaction of this node known where others wait for its end. A leader knows its own."""

    def add_claimant(self, holder: AdvisoryHolder) -> bool:
        """Returns whether the holder's locks will be claimed in the next term. A leader's are not. Raises NotLeader."""
        if self.is_remote:
            with self._mutex:
                self._claimants.add(holder)
        return self.is_remote

    def claimants(self) -> list[AdvisoryHolder]:
        with self._mutex:
            return list(self._claimants)

    def part(self, kind: Callable[[], P]) -> P:
        """The term's one object of this kind, created on first use. Raises NotLeader if the term is over."""
        part = self._parts.get(kind)
        if part is None:
            with self._mutex:
                if self.is_over:
                    raise NotLeader
                part = self._parts.setdefault(kind, kind())
        return part  # type: ignore[return-value]

    def watch(self, ended: Callable[[], object]) -> Callable[[], object]:
        """Has `ended` called when the term ends, or at once if it is over; returns the function that cancels this.
        Consensus calls `ended` in its own thread, so it must neither block nor raise."""
        key = object()
        with self._mutex:
            if not (is_over := self.is_over):
                self._watchers[key] = ended
        if is_over:
            ended()
        return lambda: self._watchers.pop(key, None)

    def end(self) -> None:
        """Ends the term: calls its watchers, and closes its lock table and parts. Calling it again is harmless."""
        with self._mutex:
            self.is_over = True
            watchers, self._watchers = self._watchers, {}
            parts, self._parts = self._parts, {}
        for ended in list(watchers.values()):
            ended()
        for part in (self.locks, *parts.values()):
            part.close()
