"""The leader's side: the sessions of followers, whose requests it passes on to the lock service.

Requests run in the node's loop. One that has to wait gets a thread, as a statement of the leader's own clients has.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.cluster.leading_table import LeadingTable
from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.claims import Claims
from phantomdb.cluster.locks.granting import HANDLERS, GrantedLocks, Handler
from phantomdb.cluster.locks.messages import LEASE_S, OfOwner, Resume
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Future
from phantomdb.core.errors import NotLeader

if TYPE_CHECKING:
    from phantomdb.cluster.locks.remote import LockClient
    from phantomdb.cluster.node import Node
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.transactions.service import Transactions


class Session(GrantedLocks):
    """The locks of one follower."""

    table: LeadingTable

    def __init__(self, transactions: Transactions, claims: Claims, node: int, number: int) -> None:
        agent = transactions.agent
        self.consensus_term = agent.leaderships.of(ROOT).term
        self.claims, self.term = claims, claims.term
        if not isinstance(self.term.locks, LeadingTable):
            raise NotLeader
        super().__init__(self.term.locks)
        self.node, self.number = node, number
        self.is_lost = False  # its locks only wait for the end of its lease
        self.closed: Future[None] = Future()
        self.has_resumed = False

    def resume(self, claim: Resume) -> None:
        """Enter the claimed locks, if nobody else can have had them meanwhile."""
        self.has_resumed = self.claims.tokens.get(self.node) == claim.token
        with self.mutex:
            for who, target, mode in claim.locks if self.has_resumed else ():
                self.table.grant(self._described(who), target, mode)

    def close_transactions(self) -> None:
        """Do what close() does, but keep the advisory locks of clients' sessions."""
        with self.mutex:
            self.is_closed = True
            self.cancel_waits()
            for key in [key for key in self.owners if key < 0]:
                self._release_all(key)


class Sessions:
    """The sessions of all followers. `ended` is called in the loop whenever a session has been closed, since its node
    may have left work unfinished. `own` is this node's side while it follows."""

    def __init__(self, node: Node, transactions: Transactions, own: LockClient, ended: Callable[[], object]) -> None:
        self._transactions, self._own, self._ended = transactions, own, ended
        self._by_node: dict[int, Session] = {}
        self._claims: Claims | None = None  # of the last term in which this node has led
        node.log.expects_claims = True
        node.watch(self._begin_term)
        transactions.serve(messages.KEEP, self._keep)
        transactions.on_lost(self.lose)
        transactions.serve(messages.RENEW, self._renew)
        for method, handler in HANDLERS:
            transactions.serve(method, partial(self._answer, handler))

    def all(self) -> list[Session]:
        """Return the sessions that may hold locks. Thread-safe."""
        return [one for one in self._by_node.copy().values() if not (one.is_closed or one.term.is_over)]

    def _begin_term(self, replica: LocalReplica) -> None:
        if replica.group == ROOT and replica.is_leading and isinstance(table := replica.store.term.locks, LeadingTable):
            claims = self._claims = Claims(self._transactions.agent)
            self._own.resume_as_leader(claims.term, table, claims.tokens.get(replica.raft.replica, 0))
            claims.expect_all(table.end_claims)
            claims.note_return(replica.raft.replica, keeps_token=False)

    def open(self, node: int, number: int, claim: Resume | None = None) -> Session:
        if self._claims is None:
            raise NotLeader
        session = Session(self._transactions, self._claims, node, number)
        if before := self._by_node.get(node):  # its node has given it up
            self._close(before)
        self._by_node[node] = session
        if claim is not None:
            session.resume(claim)
        self._claims.note_return(node, keeps_token=session.has_resumed)
        return session

    def of(self, node: int, number: int) -> Session:
        session = self._by_node.get(node)
        if session is None or session.number != number or session.is_lost or session.term.is_over:
            raise NotLeader("this node's locks were lost with its connection to the leader")
        return session

    def lose(self, node: int) -> None:
        """Refuse further requests of a node whose connection has ended, and free its locks when its lease is over."""
        if (session := self._by_node.get(node)) and not session.is_lost:
            session.is_lost = True
            self._transactions.agent.tasks.sleep(LEASE_S).then(lambda _: self._close(session))

    def _close(self, session: Session) -> None:
        """Free a session's locks, and end its node's intents in the root.

        A commit of that node that is still on its way then fails, as it must: nothing keeps the definitions of its
        tables from changing any more."""
        if not session.is_closed:
            self._transactions.agent.serving.release_node(ROOT, session.node)
            session.is_lost = True
            if session.node in session.claims.tokens:
                session.close_transactions()
                session.claims.expect(session.node, session.close)
            else:
                session.close()
            session.closed.set(None)
        self._ended()

    async def _renew(self, node: int, number: int) -> bool:
        self.of(node, number)
        return True

    async def _keep(self, node: int, number: int) -> bool:
        return await self.of(node, number).claims.add(node, number)

    async def _answer(self, handler: Handler, node: int, request: OfOwner) -> bool:
        answer = handler(self.of(node, request.session), request)
        if isinstance(answer, bool):
            return answer
        future: Future[bool] = Future()

        def wait() -> None:
            try:
                self._transactions.post(partial(future.set, answer()))
            except Exception as error:  # noqa: BLE001    passed to the node that asked
                self._transactions.post(partial(future.fail, error))

        threading.Thread(target=wait, name="phantomdb-lock", daemon=True).start()
        return await future
