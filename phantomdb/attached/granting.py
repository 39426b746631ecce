"""The owner's side of a worker's locks, from term to term.

A follower claims its sessions' advisory locks from the next leader (cluster/locks/claims.py). It does so for the
sessions of its workers, too, and does not wait for these. A worker learns the outcome by RESUME (terms.py).
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, cast

from phantomdb.attached.messages import ENTER_TERM, RESUME, Entered, Handlers, Resumed
from phantomdb.cluster.leading_table import LeadingTable, StandIn, Workers
from phantomdb.cluster.locks.granting import HANDLERS, GrantedLocks, Handler
from phantomdb.cluster.locks.link import LOST
from phantomdb.cluster.locks.messages import Acquire, OfOwner
from phantomdb.cluster.locks.remote_table import Lock, RemoteTable
from phantomdb.core.errors import NotLeader

if TYPE_CHECKING:
    from phantomdb.attached.sharing import SharingStore
    from phantomdb.core.storage.locks import Mode, Owner, Target
    from phantomdb.core.storage.locks.advisory import AdvisoryHolder
    from phantomdb.core.storage.term import Term


class Claimant(StandIn):
    """A stand-in whose advisory locks the node can claim, as those of an AdvisoryHolder. `term` has granted them."""

    def __init__(self, pid: int = 0, *, is_client: bool) -> None:
        super().__init__(pid, is_client=is_client)
        self.term: Term | None = None
        self.is_claimed = False
        self._claimed: list[Lock] = []  # a lock that is granted at the very end of a term is missing here
        self._mutex = threading.Lock()  # guards these three

    @property
    def owner(self) -> Owner:
        return self

    def enter(self, term: Term) -> None:
        if self.term is not term:
            self.is_claimed, self.term = term.add_claimant(cast("AdvisoryHolder", self)), term

    def claimed(self, over: Term) -> list[Lock]:
        with self._mutex:
            if self.term is not over or not self.is_claimed:
                return []
            self._claimed = list(self.held.copy())
            return self._claimed

    def move(self, over: Term, term: Term, grant: Callable[[Owner, Target, Mode], object]) -> list[Lock]:
        with self._mutex:
            if self.term is not over or not self.is_claimed:
                return []
            self.held.clear()
            for lock in self._claimed:
                grant(self, *lock)
            self.enter(term)
            return self._claimed

    def give_up(self, over: Term) -> None:
        with self._mutex:
            self.is_claimed = self.is_claimed and self.term is not over

    def may_keep(self, locks: list[Lock]) -> bool:
        """Whether it has all these locks, or may yet get them back."""
        with self._mutex:
            return self.term is not None and (self.is_claimed or not self.term.is_over) and self.held.keys() >= {*locks}

    def end(self) -> None:
        with self._mutex:
            term, self.term = self.term, None
        if term is not None:
            term.locks.release_all(self)


class TermLocks(GrantedLocks):
    """A worker's locks in one term of the owner. `session` is the worker's number for that term. Raises NotLeader."""

    stand_in = Claimant

    def __init__(self, term: Term, session: int, workers: Workers) -> None:
        table = term.locks
        if term.is_over or not isinstance(table, LeadingTable | RemoteTable):
            raise NotLeader
        super().__init__(table)
        self.term, self.session = term, session
        table.workers = workers  # before begin(), so that no request for a strong lock passes unseen

    def claimant(self, request: Acquire) -> Claimant:
        with self.mutex:
            return cast("Claimant", self._described(request))

    def take_claimants(self) -> dict[int, Claimant]:
        """Called when the term is over."""
        keys = [key for key, one in self.owners.copy().items() if one.is_client and one.held]
        return {key: one for key in keys if isinstance(one := self.owners.pop(key, None), Claimant)}

    def adopt(self, key: int, claimant: Claimant, locks: list[Lock]) -> None:
        """Takes over a claimant that has moved to this term, with those of its locks that the worker still wants."""
        with self.mutex:
            self.owners[key] = self._alive[key] = claimant
            self.table.release(claimant, claimant.held.keys() - {*locks})


class WorkerLocks:
    """Thread-safe. `current` has those of the last term that the worker has entered."""

    def __init__(self, store: SharingStore, workers: Workers, handlers: Handlers) -> None:
        self._store, self._workers = store, workers
        self.current: TermLocks | None = None
        self._claimants: dict[int, Claimant] = {}  # of earlier terms, by the worker's key
        handlers.serve(ENTER_TERM, self._enter_term)  # the worker makes one of these two calls at a time
        handlers.serve(RESUME, self._resume)
        for method, handler in HANDLERS:
            handlers.serve(method, partial(self._answer, handler))

    def of(self, session: int) -> TermLocks:
        """Raises NotLeader if the term that the worker names so is over."""
        locks = self.current
        if locks is None or locks.session != session or locks.term.is_over:
            raise NotLeader(LOST)
        return locks

    def _answer(self, handler: Handler, request: OfOwner) -> bool:
        locks = self.of(request.session)
        if locks.term.is_remote and isinstance(request, Acquire) and request.owner > 0:
            locks.claimant(request).enter(locks.term)
        answer = handler(locks, request)
        return answer if isinstance(answer, bool) else answer()

    def _enter_term(self, session: int) -> Entered:
        self._leave()
        term, engine_term = self._store.term, self._store.sharing_engine.term
        locks = TermLocks(term, session, self._workers)
        with locks.mutex:
            self.current = locks
            return Entered(term.first_ts, term.is_remote, engine_term * term.leads, locks.begin())

    def _leave(self) -> None:
        if (locks := self.current) is not None:
            if locks.term.is_over:
                self._claimants |= locks.take_claimants()
            locks.close()

    def _resume(self, request: tuple[int, dict[int, list[Lock]]]) -> Resumed:
        (session, wanted), locks, moved = request, self.current, []
        if locks is not None and locks.term.is_over:
            self._leave()
        for key, claimant in list(self._claimants.items()):
            if key not in wanted or not claimant.may_keep(wanted[key]):
                self._claimants.pop(key).end()
            elif locks is not None and (locks.session, locks.term) == (session, claimant.term) and not locks.is_closed:
                locks.adopt(key, self._claimants.pop(key), wanted[key])
                moved.append(key)
        return Resumed(moved, list(self._claimants))

    def cancel_waits(self) -> None:
        if self.current is not None:
            self.current.cancel_waits()

    def close(self) -> None:
        self._leave()
        while self._claimants:
            self._claimants.popitem()[1].end()
