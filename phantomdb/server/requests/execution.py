"""One request in a session: who asks, in which term and database, within which budgets, and how its commit ends."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextvars import Context, ContextVar
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core._ext.storage.disk import forbid_disk_reads
from phantomdb.core.support.stopping import thread
from phantomdb.query import context
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.state.pipelining import Pipeline
from phantomdb.query.support.budgets import run_within
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.callers import ADDRESS, TRACE_PARENT
from phantomdb.server.cluster.request_term import Effects, OnlyReads
from phantomdb.server.requests.idempotency import RECEIPT
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.users.exposure import EXPOSURE
from phantomdb.server.users.tickets import open_ticket

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.pooled import PooledSession
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.requests.leases import Lease
    from phantomdb.server.requests.provider import Provider
    from phantomdb.server.requests.sessions import Idle
    from phantomdb.server.requests.transactions import OpenTransaction

T = TypeVar("T")
SessionFunction = Callable[["Session"], T]
# Set for a request that a follower may answer; otherwise None.
MAX_STALENESS_S: ContextVar[float | None] = ContextVar("max_staleness_s", default=None)
# Set for a request that a node of a cluster answers. At the leader it runs in this term or not at all.
TERM: ContextVar[Term | None] = ContextVar("term", default=None)


class Execution:
    """Made in the request's task, whose context variables it reads. The session is a borrowed one, or that of the open
    transaction `lease`, which the request holds until leave()."""

    _borrowed: tuple[PooledSession, Idle] | None = None

    def __init__(self, service: Provider, caller: Caller, lease: Lease[OpenTransaction] | None = None) -> None:
        self.service, self.caller, self.lease = service, caller, lease
        self.cancellation, self.ticket = Cancellation(), open_ticket()
        self.max_staleness_s, self.term = MAX_STALENESS_S.get(), TERM.get()
        self._address, self._trace_parent, self._target = ADDRESS.get(), TRACE_PARENT.get(), TARGET.get()
        self._schemas = None if caller.user is None else EXPOSURE.get().schemas
        self._budget = service.budget(caller)
        self._receipt = RECEIPT.get()

    def leave(self) -> None:
        if self.lease is not None:
            self.service.transactions.give_back(self.lease)

    def _borrow(self) -> Session:
        user = self.caller.user
        if self.lease is None:
            self._borrowed = self.service.sessions.lend(self._target.database, self.caller, "http", self._address)
            session: Session = self._borrowed[0]
        else:
            session = self.lease.value.session
        backend, session.identity.exposed_schemas = session.backend, self._schemas
        session.identity.is_impersonated = self.caller.is_impersonated
        backend.trace_parent, backend.subject = self._trace_parent, "" if user is None else user.label
        return session

    def _give_back(self) -> None:
        if self._borrowed is not None:
            (session, idle), self._borrowed = self._borrowed, None
            is_stopped = self.cancellation.is_cancelled or (self._budget is not None and self._budget.is_spent)
            self.service.sessions.give_back(session, idle, is_sound=not is_stopped)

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
        service.callers.require(self.caller)  # it may have waited for its admission slot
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
            # The context is for reads outside a statement, such as a document cursor's.
            with (
                Effects(self.term, self._receipt).of(session, cancellation),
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

    def _in_target(self, work: SessionFunction[T], session: Session) -> T:
        if self.lease is None:
            self._target.require(session.permanent_catalog(), self.caller)
        with self._target.in_schema(session):
            return work(session)
