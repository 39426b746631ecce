"""A follower's requests to the leader's lock table, in one session."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from phantomdb.cluster._ext import LockLease
from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.messages import LEASE_S, OfOwner
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support import stopping

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.core.storage.term import Term

Q = TypeVar("Q")
CHECK_S = 0.1  # between the checks of a waiting thread whether it should stop
TRUSTED_S = LEASE_S / 2  # the part of a lease that is used; the rest lets a commit arrive
LOST = "this node has lost its leader, and the locks that it had there"


class _Call:
    """A request that a thread waits for."""

    def __init__(self) -> None:
        self.done = threading.Event()
        self.answer: Future[bool] | None = None  # None: the term has ended first


class Link:
    """Sends the requests of one session, and renews its lease. Thread-safe.

    Create the link before asking for the session, since the lease counts from the link's creation."""

    def __init__(self, transactions: Transactions, term: Term, leader: int, session: int) -> None:
        self._transactions, self.term, self.leader, self.session = transactions, term, leader, session
        self.lease = LockLease(TRUSTED_S, lambda: self.tell(messages.RENEW, session))

    def renew_if_due(self) -> None:
        if self.lease.has_run_out:
            self.renew()

    def renew(self) -> None:
        """Have the leader confirm that the session still has its locks. Raises NotLeader."""
        if not stopping.thread.may_wait:
            raise WouldBlock
        self.ask(messages.RENEW, self.session)

    def tell(self, method: Method[Q, bool], request: Q, call: _Call | None = None) -> None:
        """Send a request without waiting for the answer. If the request is lost, the term ends."""
        asked_s = time.monotonic()

        def done(answer: Future[bool]) -> None:
            if isinstance(answer.error, NotLeader | NoAnswer):
                self.term.end()
            elif call is not None:
                call.answer = answer
                call.done.set()
            self.lease.extend(asked_s)

        if not self.term.is_over:
            self._transactions.submit(self._transactions.asking(self.leader, method, request), done)

    async def sent(self) -> None:
        """Wait in the node's loop until the requests of all earlier calls of tell() are on their way."""

        async def nothing() -> None:
            pass

        has_begun: Future[None] = Future()
        self._transactions.submit(nothing(), lambda _: has_begun.set(None))
        await has_begun

    def ask(self, method: Method[Q, bool], request: Q, check: Callable[[], None] | None = None) -> bool:
        """Send a request, and return the answer. Raises the leader's error, and NotLeader once the term is over.

        Pass `check` for a request that waits for a lock. If `check` raises, the wait is cancelled and that error is
        raised, unless the lock is granted first."""
        call = _Call()
        forget = self.term.watch(call.done.set)
        try:
            self.tell(method, request, call)
            if not call.done.wait(CHECK_S):
                with stopping.waiting():
                    self._wait(call, request, check)
        finally:
            forget()
        if call.answer is None:
            raise NotLeader(LOST)
        return call.answer.result()

    def _wait(self, call: _Call, request: object, check: Callable[[], None] | None) -> None:
        try:
            while check is not None and not call.done.wait(CHECK_S):
                check()
        except Exception:
            assert isinstance(request, OfOwner)
            self.tell(messages.CANCEL, OfOwner(request.session, request.owner))
            call.done.wait()
            if call.answer is None or call.answer.error is not None:
                raise
        call.done.wait()

    def release(self, method: Method[Q, bool], request: Q) -> None:
        """Send a release and wait for the answer, so that a client that hears of the release finds the lock free at any
        node. It does not wait in the server's loop, nor in the node's, where a finalizer may run."""
        if self._transactions.is_in_loop() or not stopping.thread.may_wait:
            self.tell(method, request)
        else:
            with suppress(NotLeader):
                self.ask(method, request)
