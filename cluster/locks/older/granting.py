"""The leader's side for followers of version 0.2.0. Their owner is a transaction with exclusive locks on keys, or a
client's session with advisory locks; they do not say which transaction is of which session."""

from __future__ import annotations

from collections import Counter
from math import inf
from typing import TYPE_CHECKING

from phantomdb.cluster.locks.messages import OfOwner
from phantomdb.cluster.locks.older import messages
from phantomdb.cluster.locks.older.messages import AdvisoryLock, AdvisoryUnlock, AdvisoryUnlockAll, Lock
from phantomdb.cluster.locks.sessions import Session, Sessions
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.locks.table import is_timeout, timed_out

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions


class OlderLockServer:
    def __init__(self, transactions: Transactions, sessions: Sessions) -> None:
        self._sessions = sessions
        transactions.serve(messages.OPEN, self._open)
        transactions.serve(messages.LOCK, self._lock)
        transactions.serve(messages.UNLOCK, self._unlock)
        transactions.serve(messages.ADVISORY_LOCK, self._advisory_lock)
        transactions.serve(messages.ADVISORY_UNLOCK, self._advisory_unlock)
        transactions.serve(messages.ADVISORY_UNLOCK_ALL, self._advisory_unlock_all)

    def owners(self) -> dict[int, tuple[int, int]]:
        """Return the node and the number there of each owner of an older node, by the owner's id(). Thread-safe."""
        return {
            id(owner): (session.node, number)
            for session in self._sessions.all()
            if session.is_older
            for number, owner in session.owners.copy().items()
        }

    async def _open(self, node: int, number: int) -> int:
        return self._sessions.open(node, number, is_older=True).consensus_term

    async def _lock(self, node: int, request: Lock) -> bool:
        session, target = self._sessions.of(node, request.session), messages.target_of(request.key)
        session.owner(request.owner).age = request.age
        if not await session.take(request.owner, target, Mode.EXCLUSIVE, request.timeout_s, keeps=request.keeps):
            raise timed_out(target, 0.0)
        return True

    async def _unlock(self, node: int, request: OfOwner) -> bool:
        self._sessions.of(node, request.session).release_all(request.owner)
        return True

    async def _advisory_lock(self, node: int, request: AdvisoryLock) -> bool:
        session = self._sessions.of(node, request.session)
        target: Target = ("advisory", request.key)
        mode, timeout_s = _mode(request.is_shared), inf if request.timeout_s is None else request.timeout_s
        owner = session.owner(request.owner)
        try:
            is_granted = await session.take(request.owner, target, mode, timeout_s, keeps=True)
        except RetryableConflict as conflict:
            if not is_timeout(conflict):
                raise
            return False
        owner.counts[target, mode, request.is_local] += is_granted
        return is_granted

    async def _advisory_unlock(self, node: int, request: AdvisoryUnlock) -> bool:
        session = self._sessions.of(node, request.session)
        target: Target = ("advisory", request.key)
        session.owner(request.owner).counts -= Counter([(target, _mode(request.is_shared), False)])
        _release_uncounted(session, request.owner)
        return True

    async def _advisory_unlock_all(self, node: int, request: AdvisoryUnlockAll) -> bool:
        session = self._sessions.of(node, request.session)
        counts = session.owner(request.owner).counts
        for lock in [lock for lock in counts if request.are_local in (None, lock[2])]:
            del counts[lock]
        _release_uncounted(session, request.owner)
        return True


def _mode(is_shared: bool) -> Mode:
    return Mode.SHARE if is_shared else Mode.EXCLUSIVE


def _release_uncounted(session: Session, number: int) -> None:
    owner = session.owner(number)
    counted = {(target, mode) for target, mode, _ in +owner.counts}
    session.release(number, [lock for lock in owner.held if lock not in counted])
