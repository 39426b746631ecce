"""Advisory locks that a session holds beyond its transactions. It may take one several times, and must release it as
often. In a cluster they end with their term (storage/term.py), unless that is a follower's: its node then claims them
in the next (cluster/locks/claims.py)."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Protocol

from phantomdb.core._ext.storage.transactions import Owner
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.locks.modes import Mode, Target
from phantomdb.core.storage.locks.table import Locks

LOST = "this session's advisory locks were lost with the leader that granted them; open another"


class Term(Protocol):
    """What a holder needs of storage/term.py."""

    is_over: bool
    locks: Locks

    def add_claimant(self, holder: AdvisoryHolder) -> bool: ...


class AdvisoryHolder:
    """A session as a holder of locks, with the functions and triggers that run in it. The locks are released when the
    holder is garbage collected. `term` is the term that has granted them, or None if it holds none.
    `has_changed`: the session has taken or released an advisory lock of any duration since its last transaction began.
    `on_loss` is called when a claim has failed, and must neither block nor raise."""

    __slots__ = ("__weakref__", "_counts", "_is_claimed", "_mutex", "has_changed", "on_loss", "owner", "term")

    def __init__(self) -> None:
        self.owner, self.has_changed = Owner(), False
        self.on_loss: Callable[[], object] | None = None
        self._mutex = threading.Lock()  # guards changes of the fields below
        self.term: Term | None = None
        self._counts: dict[tuple[Target, Mode], int] = {}
        self._is_claimed = False

    @property
    def holds_any(self) -> bool:
        return self.term is not None

    @property
    def is_lost(self) -> bool:
        """Whether its locks have ended with their term for good, so that its session must not go on."""
        with self._mutex:
            return self.term is not None and self.term.is_over and not self._is_claimed

    def require_locks(self) -> None:
        """Raises NotLeader if its locks are lost, or not in the next term yet: it must not act as if it had them."""
        if (term := self.term) is not None and term.is_over:
            raise NotLeader(LOST)

    def enter(self, term: Term) -> None:
        """Called before `owner` asks for a lock. Raises NotLeader."""
        if self.term is None:
            self._is_claimed = term.add_claimant(self)

    def count(self, term: Term, target: Target, mode: Mode) -> None:
        """Counts one more hold. Called each time that `owner` has acquired the lock. Raises NotLeader if the term is
        over, since the lock would be missing from a claim."""
        lock = target, mode
        with self._mutex:
            if term.is_over:
                if lock not in self._counts:
                    self.owner.held.pop(lock, None)
                raise NotLeader
            self._counts[lock] = self._counts.get(lock, 0) + 1
            self.term, self.has_changed = term, True

    def release(self, target: Target, mode: Mode) -> bool:
        """Releases one hold, and returns False if there is none."""
        lock = target, mode
        with self._mutex:
            if (term := self.term) is None or lock not in self._counts:
                return False
            self._counts[lock] -= 1
            self.has_changed = True
            if self._counts[lock]:
                return True
            del self._counts[lock]
            self.term = term if self._counts else None
        term.locks.release(self.owner, [lock])
        return True

    def release_all(self) -> None:
        if self.term is None:
            return
        with self._mutex:
            term, self.term, self.has_changed = self.term, None, True
            self._counts.clear()
        if term is not None:
            term.locks.release_all(self.owner)

    def __del__(self) -> None:
        if self.term is not None:
            self.term.locks.abandon(self.owner)

    # ---------------------------------------------------------------- for the node's loop, once the term is `over`

    def claimed(self, over: Term) -> list[tuple[Target, Mode]]:
        with self._mutex:
            return list(self._counts) if self.term is over and self._is_claimed else []

    def move(self, over: Term, term: Term, grant: Callable[[Owner, Target, Mode], object]) -> list[tuple[Target, Mode]]:
        """Has `grant` enter the locks that it still claims into the table of the next term, and returns them."""
        with self._mutex:
            if self.term is not over or not self._is_claimed:
                return []
            self.owner.held.clear()
            for lock in self._counts:
                grant(self.owner, *lock)
            self.term, self._is_claimed = term, term.add_claimant(self)
            return list(self._counts)

    def give_up(self, over: Term) -> None:
        with self._mutex:
            if self.term is not over or not self._is_claimed:
                return
            self._is_claimed = False
        if (lost := self.on_loss) is not None:
            lost()
