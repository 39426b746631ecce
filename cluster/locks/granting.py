"""The leader's side: it takes locks of its term for the sessions of other nodes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.messages import Acquire, Begun, Enter, Release
from phantomdb.cluster.locks.sessions import Sessions
from phantomdb.cluster.locks.strong import WeakLockCollector

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions


class LockServer:
    """Answers the followers' requests for locks. `ended` is called whenever a session has been closed; see Sessions."""

    def __init__(self, transactions: Transactions, ended: Callable[[], object]) -> None:
        self._sessions = Sessions(transactions, ended)
        self._collecting = WeakLockCollector(transactions, self._sessions)
        transactions.serve(messages.BEGIN, self._begin)
        transactions.serve(messages.ENTER, self._enter)
        transactions.serve(messages.ACQUIRE, self._acquire)
        transactions.serve(messages.OUTWAIT, self._outwait)
        transactions.serve(messages.RELEASE, self._release)

    async def _begin(self, node: int, number: int) -> Begun:
        session = self._sessions.open(node, number)
        return Begun(session.consensus_term, self._collecting.begin(session))

    async def _enter(self, node: int, request: Enter) -> bool:
        session = self._sessions.of(node, request.session)
        owner = session.described(request)
        owner.number = request.number
        owner.numbers.add(request.number)
        session.table.enter(owner)
        return True

    async def _acquire(self, node: int, request: Acquire) -> bool:
        session = self._sessions.of(node, request.session)
        session.described(request)
        return await session.take(request.owner, request.target, request.mode, request.timeout_s, keeps=request.keeps)

    async def _outwait(self, node: int, request: Acquire) -> bool:
        session = self._sessions.of(node, request.session)
        wait = partial(
            session.table.outwait, session.described(request), request.target, request.mode, request.timeout_s
        )
        return await session.in_thread(request.owner, wait)

    async def _release(self, node: int, request: Release) -> bool:
        session = self._sessions.of(node, request.session)
        if request.locks is None:
            session.release_all(request.owner)
        else:
            session.release(request.owner, request.locks)
        return True
