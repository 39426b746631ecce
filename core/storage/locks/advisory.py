"""Advisory locks that a session holds beyond its transactions. It may take one several times, and must release it as
often. In a cluster they end with the leader's term (storage/term.py)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions.lock_owners import Owner
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.locks.modes import Mode, Target

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term


class AdvisoryHolder:
    """A session as a holder of locks, with the functions and triggers that run in it. The locks are released when the
    holder is garbage collected. `term` is the term that has granted them, or None if it holds none.
    `has_changed`: it has taken or released one since the session's last transaction began."""

    __slots__ = ("_counts", "has_changed", "owner", "term")

    def __init__(self) -> None:
        self.owner, self.has_changed = Owner(), False
        self.term: Term | None = None
        self._counts: dict[tuple[Target, Mode], int] = {}

    @property
    def holds_any(self) -> bool:
        return self.term is not None

    def require_locks(self) -> None:
        """Raises NotLeader if it had locks when their term ended: it must not go on as if it still had them."""
        if self.term is not None and self.term.is_over:
            raise NotLeader("this session's advisory locks were lost with the leader that granted them; open another")

    def count(self, term: Term, target: Target, mode: Mode) -> None:
        """Counts one more hold. Called each time that `owner` has acquired the lock."""
        self._counts[target, mode] = self._counts.get((target, mode), 0) + 1
        self.term, self.has_changed = term, True

    def release(self, target: Target, mode: Mode) -> bool:
        """Releases one hold, and returns False if there is none."""
        term, lock = self.term, (target, mode)
        if term is None or lock not in self._counts:
            return False
        self._counts[lock] -= 1
        self.has_changed = True
        if not self._counts[lock]:
            del self._counts[lock]
            self.term = term if self._counts else None
            term.locks.release(self.owner, [lock])
        return True

    def release_all(self) -> None:
        term, self.term = self.term, None
        if term is not None:
            self._counts.clear()
            self.has_changed = True
            term.locks.release_all(self.owner)

    def __del__(self) -> None:
        if self.term is not None:
            self.term.locks.abandon(self.owner)
