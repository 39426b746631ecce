"""The way from an HTTP request to the data (requests/).

    event loop    run(request, work) --+-- brief and without effect: here and now --+--> the answer
                                       '-- a job, which waits for an admission slot -'

`work` takes a core session: a borrowed one, or that of the transaction which the request names. Every language is
reached through it: `session.frontend("sql")`. A route with a body calls admit() before it reads the body, and decoded()
after.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Coroutine, Hashable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from math import inf
from operator import call
from typing import TYPE_CHECKING, Any, TypeVar, cast

from starlette.requests import HTTPConnection, Request

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.embedded.context import Context, call_with_context
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.activity.backends import Backends
from phantomdb.query.errors import StatementTimeout
from phantomdb.query.roles import OWNER, Role
from phantomdb.query.support.budgets import Budget
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.admission.quotas import Capacity, Quota
from phantomdb.server.apps import login_hook_of
from phantomdb.server.callers import ADDRESS, TRACE_PARENT, Callers
from phantomdb.server.failures import Forbidden
from phantomdb.server.requests.execution import Execution, SessionFunction
from phantomdb.server.requests.flows import PATIENCE_S, Flow, left, never, wake_later
from phantomdb.server.requests.leases import Leases
from phantomdb.server.requests.serial import SerialExecutor
from phantomdb.server.requests.sessions import SessionPool
from phantomdb.server.requests.transactions import Transactions
from phantomdb.server.requests.workers import Workers
from phantomdb.server.routes.declared import route_of
from phantomdb.server.users.allowances import Allowance, Allowances
from phantomdb.server.users.exposure import EXPOSURE, Exposure
from phantomdb.server.users.login import LANGUAGE, Login
from phantomdb.server.users.tickets import TICKET, Ticket, open_ticket

if TYPE_CHECKING:
    from prometheus_client.core import Metric

    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.frontends.graphql.frontend import GraphqlSession
    from phantomdb.query.activity.history import Statement
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.cluster.member import Member
    from phantomdb.server.cluster.view import Host

T = TypeVar("T")
SMALL_BODY_BYTES = 16 << 10  # is decoded in less time than it takes to hand it to a thread and back
_LOGIN_HOOK = Caller(OWNER, Role.ADMIN)


def nothing() -> None:
    pass


class Service:
    """The state of one application: `request.app.state.service`. Everything but `work` runs in the event loop."""

    has_rows = True  # False: its database only stands in for that of another process

    def __init__(self, database: Database, admission: Admission, host: Host | None = None) -> None:
        self.database, self.admission = database, admission
        database.store.key_names = admission.keys.names
        database.store.keys_folder = admission.options.keys_folder or database.store.keys_folder
        self.options, self.limits = admission.options, admission.http
        backends = database.queries.shared(Backends)
        backends.history.slow_s, backends.connections_max = self.options.slow_statement_s, self.options.connections_max
        self._traces = None
        if self.options.traces is not None:
            from phantomdb.server.traces import provider_for

            self._traces = provider_for(self.options.traces)
            database.trace(self._traces)
        self.threads, self.sessions = Workers("phantomdb-request"), SessionPool(database)
        self._of_loop = threading.local()
        hook = login_hook_of(database)
        self.login = hook and Login(hook, self._with_context, self._note_login, self.limits.request_timeout_s)
        self.callers = Callers(admission, self.threads, database.queries.tables.catalogs, self.login)
        self.exposure = Exposure.of(self.options)
        self.allowances = Allowances(self.options)
        self.transactions = Transactions(Leases(admission.watchdog, self.threads.submit))
        self.streams = Quota(Capacity(self.options.results_max), "streams", "--results-max")
        self.flows: set[Cancellation] = set()  # the requests that have given a part of their result
        self.working: dict[Cancellation, Session] = {}  # the requests that are in a thread
        self.results: Leases[Any] = Leases(admission.watchdog, call)  # that are read page by page (pages.py)
        self.subscription_count = 0  # of GraphQL, that are open
        self.is_closing = False
        self.token_prefix = ""  # of transactions and pages: in a worker, its number (relay.py)
        self.with_workers: Callable[[Iterable[Metric]], Iterable[Metric]] = lambda own: own  # adds their metrics
        self.host = host  # set if the server may join a cluster

    @property
    def own_member(self) -> Member | None:
        """The node's part in its cluster, for the routes that only its own process answers, and no worker."""
        return None if self.host is None else cast("Member | None", self.host.member)

    @property
    def running(self) -> int:
        return self.limits.slots.running

    @property
    def waiting(self) -> int:
        return self.limits.slots.waiting

    def require(
        self, *, reads_anywhere: bool = False, max_staleness_s: float = 0, in_transaction: bool = False
    ) -> Term | None:
        """Blocks, so call it in a thread. Raises NotLeader if another node has to answer."""
        if self.host is None:
            return None
        return self.host.require(
            reads_anywhere=reads_anywhere, max_staleness_s=max_staleness_s, in_transaction=in_transaction
        )

    def graphql(self, session: Session) -> GraphqlSession:
        """What runs a GraphQL request of this session."""
        graphql: GraphqlSession = session.frontend("graphql")
        return graphql

    def _with_context(self, function: Callable[[Context], T]) -> T:
        """For the login hook: the admin's transaction that only reads, which a follower can run too."""
        self.require(reads_anywhere=True)
        assert self.login is not None
        with self._login_session() as session:
            session.settings.statement_timeout_s = self.limits.request_timeout_s
            session.begin(read_only=True, is_optimistic=True)
            call = partial(call_with_context, session, function, may_write=False)
            return session.backend.run(session, LANGUAGE, self.login.hook.text, session.run_routine, call)

    def _note_login(self, statement: Statement) -> None:
        with suppress(PhantomError), self._login_session() as session:
            session.backend.history.note(statement, session, session.backend)

    @contextmanager
    def _login_session(self) -> Iterator[Session]:
        session, idle = self.sessions.lend(self.database.name, _LOGIN_HOOK, "http", ADDRESS.get())
        session.backend.trace_parent = TRACE_PARENT.get()
        try:
            yield session
        finally:
            self.sessions.give_back(session, idle, is_sound=True)

    def caller(self, connection: HTTPConnection) -> Caller:
        """The request's caller. Raises Unauthorized, Forbidden, or CorruptionError if the keys cannot be read."""
        caller: Caller | PhantomError = connection.scope["state"]["caller"]
        if isinstance(caller, PhantomError):
            raise caller
        if caller.user is None:
            return caller
        exposure = EXPOSURE.get()
        if connection.scope["state"]["traits"].admits_users and exposure.has_path(route_of(connection.scope)):
            return caller
        if not caller.user.signer:
            raise Unauthorized("this route requires a key: Authorization: Bearer KEY")
        reached = " and ".join(f"/{name}" for name in exposure.open_routes)
        raise Forbidden(f"this route takes a key; users reach {reached or 'none'}")

    def allowance(self, caller: Caller) -> Allowance | None:
        """The limits of a user; None for a key."""
        return None if caller.user is None else self.allowances.of(caller.user.subject)

    def hold(self, caller: Caller, what: str, most: int) -> Callable[[], None]:
        """Counts one of the things that a user may have `most` of, until the result is called. Raises RateLimited."""
        allowance = self.allowance(caller)
        return nothing if allowance is None else allowance.hold(what, most)

    def memory_bytes(self, caller: Caller) -> int | None:
        """The memory that one request of the caller may take; None: any."""
        for_all = self.options.request_memory_bytes
        if caller.user is None:
            return for_all
        return min(self.options.user_memory_bytes, for_all or self.options.user_memory_bytes)

    def timeout_s(self, caller: Caller) -> float:
        """The time that one request of the caller may take."""
        for_all = self.limits.request_timeout_s
        return for_all if caller.user is None else min(for_all, self.options.user_timeout_s or for_all)

    def time_left_s(self, caller: Caller) -> float:
        """What the request of the calling task has left of timeout_s(). Raises StatementTimeout if that is nothing."""
        if caller.user is None:
            return self.limits.request_timeout_s
        ticket, timeout_s = open_ticket(), self.timeout_s(caller)
        if ticket is not None and ticket.worked_s >= timeout_s:
            raise StatementTimeout(f"the request took longer than {timeout_s:g} s")
        return timeout_s if ticket is None else timeout_s - ticket.worked_s

    def budget(self, caller: Caller) -> Budget | None:
        """The budget of memory for the request of the calling task."""
        if (ticket := open_ticket()) is not None:
            return ticket.budget
        return None if (memory_bytes := self.memory_bytes(caller)) is None else Budget(memory_bytes)

    async def admit(self, request: Request) -> Caller:
        """caller(), for a request whose body has not been read. The Guard closes a user's ticket. Raises RateLimited,
        too."""
        caller, state = self.caller(request), request.scope["state"]
        if (earlier := state.get("ticket")) is not None:  # a cluster has begun the request again
            earlier.close()
        state["ticket"] = ticket = None if caller.user is None else await self.ticket(caller)
        TICKET.set(ticket)
        return caller

    async def ticket(self, caller: Caller) -> Ticket | None:
        """Admits one request of a user, which must close the result; None for a key. Raises RateLimited."""
        allowance, memory_bytes = self.allowance(caller), self.memory_bytes(caller)
        if allowance is None or memory_bytes is None:
            return None
        return Ticket(allowance, await allowance.begin(self.limits.request_timeout_s), memory_bytes)

    async def decoded(self, caller: Caller, decode: Callable[[], T], size_bytes: int) -> T:
        """decode() for a body or a message. A large one is decoded in a thread, within the budgets of its request.
        Raises the errors of `decode`, MemoryBudgetExceeded, StatementTimeout and Overloaded."""
        if size_bytes <= SMALL_BODY_BYTES:
            return decode()
        execution = Execution(self, caller)
        work = partial(run_budgeted, self.admission.watchdog, self.budget(caller), execution.cancellation, decode)
        flow = Flow(execution, lambda _: work())
        # A key's request may belong to a transaction that others wait for.
        flow.needs_slot, flow.may_write = caller.user is not None, False
        return await flow.next(never, self.timeout_s(caller))

    def run(
        self,
        request: Request,
        work: SessionFunction[T],
        limit_s: float | None = None,
        *,
        at_once: SessionFunction[T | None] | None = None,
        kind: Hashable = None,
    ) -> Coroutine[Any, Any, T]:
        """Run work(session) in a thread, for the caller of a request whose body has been read. `limit_s` overrides the
        request timeout. Raises the errors of `work`, Unauthorized, Forbidden, Overloaded, StatementTimeout, and
        StatementCancelled if the client has left.

        `at_once` may be tried first, in the event loop and without an admission slot. It must be brief and have no
        effect, and returns None to leave the request to `work`. With a `kind`, the work has no effect but its
        transactions, and runs in turn with others; work of one kind takes about equally long."""
        return self.run_for(self.caller(request), work, request, limit_s, at_once=at_once, kind=kind)

    async def run_for(
        self,
        caller: Caller,
        work: SessionFunction[T],
        request: Request | None = None,
        limit_s: float | None = None,
        *,
        at_once: SessionFunction[T | None] | None = None,
        kind: Hashable = None,
    ) -> T:
        """run() for a given caller. A WebSocket has no `request`."""
        execution = Execution(self, caller, None if request is None else self.transactions.named(request, caller))
        if at_once is not None and (result := execution.try_at_once(at_once)) is not None:
            return result
        flow = Flow(execution, partial(execution.run, work), kind)
        return await flow.next(never if request is None else partial(left, request), limit_s)

    def flow(
        self, request: Request, work: Callable[[Session, Callable[[T], None]], T], kind: Hashable = None
    ) -> Flow[T]:
        """run() for a result in pieces: `work(session, give)` passes each to `give`, and returns the last."""
        caller = self.caller(request)
        execution = Execution(self, caller, self.transactions.named(request, caller))
        flow = Flow(execution, lambda job: execution.run(lambda session: work(session, flow.give), job), kind)
        flow.has_pieces = True
        return flow

    async def run_here(self, caller: Caller, work: Callable[[], T]) -> T:
        """Run work() in a thread without a session or a time limit, so that a follower can run it too. Raises
        Overloaded and the errors of `work`."""
        return await Flow(Execution(self, caller), lambda _: work()).next(never, inf)

    def executor(self) -> SerialExecutor:
        """That of the running event loop; a test client has one for each request."""
        loop, own = asyncio.get_running_loop(), self._of_loop
        if getattr(own, "loop", None) is not loop:
            own.loop, own.executor = loop, SerialExecutor(loop.call_soon, self.threads, wake_later)
        executor: SerialExecutor = own.executor
        return executor

    # ---------------------------------------------------------------- the end

    def require_open(self) -> None:
        if self.is_closing:
            raise DatabaseClosed

    def close(self) -> None:
        """Rolls back transactions, and waits for running requests, which are cancelled after shutdown_timeout_s. It
        needs no event loop, since a mounted application is closed by whichever thread closes the database."""
        self.is_closing = True
        self.results.close()
        for cancellation in self.flows.copy():
            cancellation.cancel()
        self.transactions.leases.close()  # first, since requests may wait for their locks
        deadline = time.monotonic() + self.options.shutdown_timeout_s
        while self.working and time.monotonic() < deadline:
            time.sleep(PATIENCE_S)
        for cancellation in self.working.copy():
            cancellation.cancel()
        self.threads.close()
        if self.login is not None:
            self.login.close()
        if self._traces is not None:
            self._traces.shutdown()
