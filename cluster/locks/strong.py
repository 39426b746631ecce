"""Strong locks on tables, in a cluster whose followers only note their weak ones.

    a request for SHARE or more --> STRONG to each follower --> their weak locks enter the table --> the request waits
    no such lock is left        --> WEAK: they stop asking

So a definition costs one round to all followers, and an ordinary statement none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.messages import Begun, Resume, Strong, Weak, Who
from phantomdb.cluster.locks.sessions import Session, Sessions
from phantomdb.cluster.transactions.requests import NoAnswer, report
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.locks import Mode

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions

LOOK_S = 0.1  # between two looks whether a relation is still strong


class WeakLockCollector:
    """Asks the followers for their weak locks before the leader grants a strong lock. It opens their `sessions`, too,
    since each begins with the relations that are strong."""

    def __init__(self, transactions: Transactions, sessions: Sessions) -> None:
        self._transactions, self._agent, self._sessions = transactions, transactions.agent, sessions
        self._watched: set[Session] = set()
        transactions.serve(messages.BEGIN, self._begin)
        transactions.serve(messages.RESUME, lambda node, claim: self._begin(node, claim.session, claim))

    def collect(self, relation: int, timeout_s: float) -> bool:
        """Enter the followers' weak locks on the relation into the lock table. Return False if a follower has not
        answered in time. Any thread but the node's loop may call this."""
        try:
            self._transactions.wait(self._collect(relation), timeout_s)
        except NoAnswer:
            return False
        return True

    async def _begin(self, node: int, number: int, claim: Resume | None = None) -> Begun:
        session = self._sessions.open(node, number, claim)
        session.table.collect = self.collect  # first, so that no request passes unseen
        strong = session.begin()
        self._watch(session)
        return Begun(session.consensus_term, strong, session.has_resumed)

    async def _collect(self, relation: int) -> None:
        for answer in [self._agent.tasks.start(self._ask(session, relation)) for session in self._sessions.all()]:
            await answer

    async def _ask(self, session: Session, relation: int) -> None:
        """Enter one follower's weak locks. If the follower cannot be asked, wait for the end of its lease, since its
        locks last that long."""
        session.enter_weak(relation, await self._weak_locks(session, relation))
        if session.is_lost:
            await session.closed

    async def _weak_locks(self, session: Session, relation: int) -> list[tuple[Who, Mode]]:
        if session.is_lost:
            return []
        session.told[relation] += 1
        self._watch(session)
        try:
            return await self._agent.requests.ask(session.node, messages.STRONG, Strong(session.number, relation))
        except PhantomError:
            if not session.is_closed:
                self._sessions.lose(session.node)
            return []

    def _watch(self, session: Session) -> None:
        if session.told and session not in self._watched:
            self._watched.add(session)
            self._agent.tasks.start(self._take_back(session)).then(report)

    async def _take_back(self, session: Session) -> None:
        """Tell the follower of each relation that no longer has a strong lock."""
        while session.told and not (session.is_lost or session.term.is_over):
            await self._agent.tasks.sleep(LOOK_S)
            if counts := session.take_back():
                self._agent.requests.tell(session.node, messages.WEAK, Weak(session.number, counts))
        self._watched.discard(session)
