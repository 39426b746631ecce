"""One request in a session: who asks, in which term and database, within which budgets, and how its commit ends."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Hashable, Sequence
from contextvars import Context, ContextVar
from functools import partial
from typing import TYPE_CHECKING, Generic, TypeVar, cast

from phantomdb.core import context
from phantomdb.core._ext.storage.disk.files import forbid_disk_reads
from phantomdb.core.query.fast.brevity import AT_ONCE_ERRORS
from phantomdb.core.query.sessions.pipelining import Pipeline
from phantomdb.core.support.budgets import run_within
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.core.support.stopping import thread
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.admission.turns import Turn
from phantomdb.server.callers import ADDRESS, TRACE_PARENT
from phantomdb.server.cluster.request_term import Effects, OnlyReads
from phantomdb.server.requests.idempotency import RECEIPT
from phantomdb.server.requests.jobs import Job
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.users.exposure import EXPOSURE
from phantomdb.server.users.tickets import open_ticket

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.pooled import PooledSession
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.requests.provider import Provider
    from phantomdb.server.requests.sessions import Idle
    from phantomdb.server.routes.leases import Lease

T = TypeVar("T")
SessionFunction = Callable[["Session"], T]
PATIENCE_S = 0.05  # after which a request begins to watch its time limit and its client
# Set for a request that a follower may answer; otherwise None.
MAX_STALENESS_S: ContextVar[float | None] = ContextVar("max_staleness_s", default=None)
# Set for a request that a node of a cluster answers. At the leader it runs in this term or not at all.
TERM: ContextVar[Term | None] = ContextVar("term", default=None)


class Execution:
    """Made in the request's task, whose context variables it reads. The session is a borrowed one, or that of a lease,
    which the request holds until leave()."""

    _borrowed: tuple[PooledSession, Idle] | None = None

    def __init__(self, service: Provider, caller: Caller, lease: Lease | None = None) -> None:
        self.service, self.caller, self.lease = service, caller, lease
        self.cancellation, self.ticket = Cancellation(), open_ticket()
        self.max_staleness_s, self.term = MAX_STALENESS_S.get(), TERM.get()
        self._address, self._trace_parent, self._target = ADDRESS.get(), TRACE_PARENT.get(), TARGET.get()
        self._schemas = None if caller.user is None else EXPOSURE.get().schemas
        self._budget = service.budget(caller)
        self._receipt = RECEIPT.get()
        self.effects: Effects | None = None  # of its run
        if lease is not None:
            service.leases.take(lease)

    def leave(self) -> None:
        if self.lease is not None:
            self.service.leases.give_back(self.lease)

    def _borrow(self) -> Session:
        user = self.caller.user
        if self.lease is None:
            self._borrowed = self.service.sessions.lend(self._target.database, self.caller)
            session: Session = self._borrowed[0]
        else:
            session = self.lease.session
        backend, session.identity.exposed_schemas = session.backend, self._schemas
        backend.protocol, backend.address, backend.trace_parent = "http", self._address, self._trace_parent
        backend.subject = "" if user is None else user.label
        return session

    def _give_back(self) -> None:
        """An interrupt or a lack of memory may have come at any point, so such a session is not used again."""
        if self._borrowed is None:
            return
        (session, idle), self._borrowed = self._borrowed, None
        if self.cancellation.is_cancelled or (self._budget is not None and self._budget.is_spent):
            session.close()
        else:
            self.service.sessions.give_back(session, idle)

    # ---------------------------------------------------------------- in the event loop

    def try_at_once(self, work: SessionFunction[T | None]) -> T | None:
        """work(session) in the event loop, which waits for no disk and no other node. None: it is left to run()."""
        service = self.service
        if (
            self.lease is not None
            or (self.caller.user is not None and self.ticket is None)  # its limits are applied on the way to a thread
            or (service.host is not None and not service.host.is_current(self.term))
            or not service.callers.knows(self.caller)
        ):
            return None
        return self.in_loop(work)

    def in_loop(self, work: SessionFunction[T | None]) -> T | None:
        """try_at_once() without its conditions, for work whose result is only a hint: this node may be behind."""
        began_s = time.monotonic()
        forbid_disk_reads(True)
        thread.may_wait = False
        try:
            if self._target.is_named:
                self._target.require(self.service.database.queries.tables.catalogs.local(), self.caller)
            session = self._borrow()
            return work(session) if self._budget is None else run_within(self._budget, partial(work, session))
        except AT_ONCE_ERRORS:
            return None
        finally:
            thread.may_wait = True
            forbid_disk_reads(False)
            self._give_back()
            if self.ticket is not None:
                self.ticket.charge(time.monotonic() - began_s)

    # ---------------------------------------------------------------- in a thread

    def run(self, work: SessionFunction[T], pipeline: Pipeline | None = None) -> T:
        """work(session) within the request's budgets. With a `pipeline` the caller sees to it that this node is up to
        date, and settles the pipeline afterwards. Context variables, such as that of `decimal`, end with the work."""
        return Context().run(self._run, work, pipeline)

    def _run(self, work: SessionFunction[T], pipeline: Pipeline | None) -> T:
        service, cancellation, near = self.service, self.cancellation, self.max_staleness_s
        cancellation.check()
        service.callers.require(self.caller)  # it may have waited for its turn
        if pipeline is None:
            term = service.require(
                reads_anywhere=near is not None, max_staleness_s=near or 0, in_transaction=self.lease is not None
            )
            if self.term is not None and self.term.is_remote:  # a follower's WebSocket outlives its term
                self.term = term
        session = self._borrow()
        session.within, session.pipeline = cancellation, pipeline
        if near is not None:
            session.commits = OnlyReads()
        service.working[cancellation] = session
        try:
            service.require_open()  # only now, so that close() either sees this request or stops it
            if self._receipt is not None:
                self._receipt.begin(session)
                session.needs_receipt = True
            self.effects = Effects(self.term, self._receipt)
            # The context is for reads outside a statement, such as a document cursor's.
            with (
                self.effects.of(session, cancellation),
                context.use(context.StatementContext(cancellation=cancellation)),
            ):
                if self._target.is_named:
                    work = partial(self._in_target, work)
                if self._budget is None:
                    return work(session)
                return run_budgeted(service.admission.watchdog, self._budget, cancellation, partial(work, session))
        finally:
            session.within = session.pipeline = None
            del service.working[cancellation]
            self._give_back()
            if self.lease is not None and not session.in_transaction:  # the lease ends with its transaction
                session.close()

    def _in_target(self, work: SessionFunction[T], session: Session) -> T:
        if self.lease is None:
            self._target.require(session.permanent_catalog(), self.caller)
        with self._target.in_schema(session):
            return work(session)

    def run_with_turn(self, work: SessionFunction[T], turn: Turn | None) -> T:
        """run(), which gives up the turn while it waits and when it ends."""
        thread.on_wait = None if turn is None else turn.set_blocked
        try:
            return self.run(work)
        finally:
            if turn is not None:
                turn.end()


class SerialRun(Job, Generic[T]):
    """An execution as a job, for a task that awaits `woken`. The work is one transaction. The job takes a turn only if
    it steps aside."""

    is_delivered = False
    outcome: asyncio.Future[T | None] | None = None  # for a task that has been woken before the delivery
    _result: T | None = None
    _turn: Turn
    _worked_s = 0.0

    def __init__(self, execution: Execution, work: SessionFunction[T], kind: Hashable) -> None:
        service = execution.service
        turns, is_reader = service.admission.http.turns, execution.caller.is_reader
        Job.__init__(self, service.database.store, service.host, execution.term, turns, is_reader, kind)
        self._execution, self._work = execution, work
        self.woken: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if execution.ticket is not None:
            execution.ticket.hold()

    def take_result(self) -> T | None:
        """The result after the delivery; None if the job was declined. Raises the job's error."""
        result, error, self._result, self.error = self._result, self.error, None, None
        if error is not None:
            raise error
        return result

    def work(self) -> None:
        began_s = time.monotonic()
        try:
            self._result = self._execution.run(self._work, self)
        finally:
            self._worked_s = time.monotonic() - began_s

    def note_aside(self) -> None:
        user = self._execution.caller.user
        self._turn = Turn(self.turns, self.is_reader, user and user.subject)
        self._turn.set_blocked(False)

    def note_wait(self, is_blocked: bool) -> None:
        super().note_wait(is_blocked)
        self._turn.set_blocked(is_blocked)

    def note_end(self) -> None:
        self._turn.end()

    def deliver(self) -> None:
        self.is_delivered = True
        if (ticket := self._execution.ticket) is not None:
            ticket.release(self._worked_s)
        del self._execution, self._work  # a timer keeps the job, and the garbage collector would visit all of this
        if self.outcome is None:
            self.wake()
        elif self.error is None:
            self.outcome.set_result(self.take_result())
        else:
            self.outcome.set_exception(self.error)

    def wake(self) -> None:
        if not self.woken.done():
            self.woken.set_result(None)


def wake_later(jobs: Sequence[Job]) -> None:
    """Most jobs end within PATIENCE_S, so only after that do their tasks watch time limits and clients."""

    def wake() -> None:
        for job in cast("Sequence[SerialRun[object]]", jobs):
            job.wake()

    asyncio.get_running_loop().call_later(PATIENCE_S, wake)
