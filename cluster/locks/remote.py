"""A follower's side: a term whose locks are asked of the leader."""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.link import Link
from phantomdb.cluster.locks.messages import CLAIM_TIMEOUTS, Release, Resume, Strong, Weak, Who
from phantomdb.cluster.locks.remote_table import Lock, RemoteTable
from phantomdb.cluster.members import FORMAT_OF_CLAIMS, node_of
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.sequences import COUNT, LeaderCounters
from phantomdb.cluster.transactions.requests import NoAnswer
from phantomdb.core.errors import NotLeader, PhantomError
from phantomdb.core.storage.locks import LockTable, Mode
from phantomdb.core.storage.term import Term

if TYPE_CHECKING:
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.tasks import Future
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.core.storage.locks.advisory import AdvisoryHolder

LOOK_S = 0.04  # between two looks whether the leader is still the same; less than a tick of the node


class RemoteTerm(Term):
    """A follower's term, which lasts as long as its session with the leader. Thread-safe."""

    is_remote = True

    def __init__(self, transactions: Transactions, leader: int) -> None:
        super().__init__()
        self._transactions, self._root = transactions, transactions.agent.host.replicas[ROOT]
        self.number = 0  # the leader's Raft term
        self.link = Link(transactions, self, leader, int.from_bytes(os.urandom(7)))
        self.lease = self.link.lease  # for FollowerLeases
        self.locks = self.table = RemoteTable(self.link)
        self.ask_leader_to_count = LeaderCounters(partial(transactions.ask, leader, COUNT))
        self.token = 0  # with which this node can claim its sessions' advisory locks (claims.py); 0: it has none

    def require(self) -> None:
        if self.is_over or self._root.raft.term != self.number:  # it may take a moment to end
            raise NotLeader
        self.link.renew_if_due()

    def catch_up(self) -> None:
        self._transactions.catch_up()

    def announce(self, number: int) -> None:
        self.table.announce(number)

    def add_claimant(self, holder: AdvisoryHolder) -> bool:
        if not self.token:
            if self._root.raft.members.format < FORMAT_OF_CLAIMS or not self.link.ask(messages.KEEP, self.link.session):
                return False
            self.token = self.link.session
        return super().add_claimant(holder)

    def claimed(self) -> dict[AdvisoryHolder, list[Lock]]:
        """End the term, and return the locks that its sessions claim. They may release some of these, but take none."""
        self.end()
        return {holder: locks for holder in self.claimants() if (locks := holder.claimed(self))}

    def give_up_claims(self) -> None:
        for holder in self.claimed():
            holder.give_up(self)


class LockClient:
    """Opens sessions with the leader, and gives the follower's store a RemoteTerm for each."""

    def __init__(self, transactions: Transactions, root: LocalReplica) -> None:
        self._transactions, self._root = transactions, root
        self._opening: Future[None] | None = None
        self._newest: RemoteTerm | None = None  # it may still be opening
        self._last: RemoteTerm | None = None  # that the store has had, until the next term has taken up its claims
        transactions.on_lost(self._lose)
        transactions.serve(messages.STRONG, self._strong)
        transactions.serve(messages.WEAK, self._weak)

    def term(self) -> Term:
        """Return the store's term, with a fresh lease if it is remote. Thread-safe. Raises NotLeader if no
        leader answers."""
        try:
            if not self._is_current(self._root.store.term):
                self._transactions.wait(self._opened())
        except NoAnswer:
            raise NotLeader("no leader has answered") from None
        term = self._root.store.term
        if isinstance(term, RemoteTerm) and not self._root.raft.settings.lease_reads and term.table.has_guards:
            term.link.renew()  # the lease seems to last on a machine whose clock has stood still
        term.require()
        return term

    def _is_current(self, term: Term) -> bool:
        """Return whether the term is still running, and belongs to the present leader."""
        raft = self._root.raft
        return not term.is_over and (
            not isinstance(term, RemoteTerm) or ((node_of(raft.leader), raft.term) == (term.link.leader, term.number))
        )

    # ---------------------------------------------------------------- in the loop

    async def _opened(self) -> None:
        if self._opening is None or self._opening.is_done:
            self._opening = self._transactions.agent.tasks.start(self._open())
        await self._opening

    async def _open(self) -> None:
        agent, store = self._transactions.agent, self._root.store
        if self._is_current(store.term):
            return
        store.term.end()
        leader = node_of(self._root.raft.leader)
        if leader in (0, agent.host.number):
            raise NotLeader
        term = self._newest = RemoteTerm(self._transactions, leader)
        last, session = self._last, term.link.session
        if last and (claimed := last.claimed()):
            locks = [
                (Who(session, id(one.owner), 0, one.owner.age, one.owner.pid), *lock)
                for one, its_locks in claimed.items()
                for lock in its_locks
            ]
            begun = await agent.requests.ask(leader, messages.RESUME, Resume(session, last.token, locks))
        else:
            claimed, begun = {}, await agent.requests.ask(leader, messages.BEGIN, session)
        term.number = begun.term
        term.table.count_strong(begun.strong, 1)
        await agent.grants.take()  # no transaction of this term may miss an earlier term's
        if store is self._root.store and store.term.is_over and self._is_current(term):
            if last and begun.has_resumed:
                term.token = last.token
                for holder, asked in claimed.items():
                    if released := {*asked} - {*holder.move(last, term, term.table.grant)}:
                        term.link.tell(messages.RELEASE, Release(session, id(holder.owner), list(released)))
            elif last:
                last.give_up_claims()
            store.term = self._last = term
            agent.tasks.start(self._watch(term))

    def resume_as_leader(self, term: Term, table: LockTable, token: int) -> None:
        """Called when this node has been elected. `token` is the one that the root has for it."""
        last, self._last = self._last, None
        if last is not None:
            for holder in last.claimed() if last.token == token else ():
                holder.move(last, term, table.grant)
            last.give_up_claims()

    async def _watch(self, term: RemoteTerm) -> None:
        """End the term with its leader's. If it has a token, begin the next without waiting for a client's call: the
        leader waits for this node, even if that has nothing to claim."""
        tasks = self._transactions.agent.tasks
        while self._is_current(term):
            await tasks.sleep(LOOK_S)
        term.end()
        if term.token:
            tasks.sleep(CLAIM_TIMEOUTS * self._root.raft.settings.election_min_s).then(lambda _: term.give_up_claims())
        while term.token and self._last is term:
            with suppress(PhantomError):
                await self._opened()
            await tasks.sleep(LOOK_S)

    def _lose(self, node: int) -> None:
        if isinstance(term := self._root.store.term, RemoteTerm) and term.link.leader == node:
            term.end()

    async def _strong(self, _node: int, strong: Strong) -> list[tuple[Who, Mode]]:
        """Hand this node's weak locks on a relation to the leader. A session that this node has given up has no
        transactions, and so no locks."""
        if (term := self._newest) is None or term.link.session != strong.session:
            return []
        term.table.count_strong({strong.relation: 1}, 1)
        if term.table.workers is not None:
            await self._transactions.in_pool(partial(term.table.collect, strong.relation))
        term.table.announce_writers(strong.relation)
        await term.link.sent()
        return term.table.lend(strong.relation)

    async def _weak(self, _node: int, weak: Weak) -> bool:
        if (term := self._newest) is not None and term.link.session == weak.session:
            # The grant comes first: a statement that no longer asks for locks must see the changed definition.
            await self._transactions.agent.grants.take()
            term.table.count_strong(weak.relations, -1)
        return True
