"""The way from a request to the data: a turn, a thread of the pool, and a session of the core.

    event loop    run(request, work) -----.                                        .----> the answer, or the error
                                          | waits for its turn, or gets 503        |
    pool                                  '--> work(session): statements run ------'
                                                    ^
    event loop    time is over, or the client has left: the statement is cancelled

`work` takes a core session: a new one for this request, or that of the transaction which the request names. Every
language is reached through it: `session.frontend("sql")`. Work that produces a series of items is a Flow.
A route with a body calls admit() before it reads the body, and decoded() after.
"""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from starlette.requests import HTTPConnection, Request

from phantomdb.core import context
from phantomdb.core._ext.storage.disk.files import forbid_disk_reads
from phantomdb.core.activity.backends import Backends
from phantomdb.core.errors import CommitUnknown, DatabaseClosed, PhantomError
from phantomdb.core.errors.statements import StatementCancelled, StatementTimeout
from phantomdb.core.frontends import frontend
from phantomdb.core.python_functions.context import Context, call_with_context
from phantomdb.core.query.fast.brevity import AT_ONCE_ERRORS
from phantomdb.core.support.budgets import Budget, run_within
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.admission.quotas import Capacity, Place, Quota
from phantomdb.server.admission.turns import Turn
from phantomdb.server.apps import login_hook_of
from phantomdb.server.callers import ADDRESS, TRACE_PARENT, Callers
from phantomdb.server.cluster.request_term import OnlyReads, in_term, truthful
from phantomdb.server.failures import Forbidden
from phantomdb.server.routes.databases import TARGET
from phantomdb.server.routes.declared import route_of
from phantomdb.server.routes.leases import Lease, Leases
from phantomdb.server.users.allowances import Allowance, Allowances
from phantomdb.server.users.exposure import EXPOSURE, Exposure
from phantomdb.server.users.login import Login
from phantomdb.server.users.tickets import TICKET, Ticket, open_ticket

if TYPE_CHECKING:
    from prometheus_client.core import Metric

    from phantomdb.core.database import Database
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.frontends.graphql.frontend import GraphqlSession
    from phantomdb.server.admission.admission import Admission
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.cluster.member import Member
    from phantomdb.server.cluster.view import Host

T = TypeVar("T")
SessionFunction = Callable[["Session"], T]
Left = Callable[[], Coroutine[Any, Any, None]]  # returns when the client is gone
THREADS_MAX = 1_000_000  # each request may need one to wait in; turns limit those that run
PATIENCE_S = 0.05  # after this, start watching whether the client is still there
GRACE_S = 1.0  # for a cancelled statement to stop; some calls cannot be interrupted
SMALL_BODY_BYTES = 16 << 10  # is decoded in less time than it takes to hand it to a thread and back
LOOK_S = 1.0  # between checks whether the event loop has ended
# Set for a request that a follower may answer; otherwise None.
MAX_STALENESS_S: ContextVar[float | None] = ContextVar("max_staleness_s", default=None)
# Set for a request that a node of a cluster answers. At the leader it runs in this term or not at all.
TERM: ContextVar[Term | None] = ContextVar("term", default=None)


async def _never() -> None:
    """The `left` of a client whose leaving is noticed elsewhere."""
    await asyncio.Event().wait()


def _nothing() -> None:
    pass


class Service:
    """The state of one application: `request.app.state.service`. Everything but `work` runs in the event loop."""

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
        self.pool = ThreadPoolExecutor(THREADS_MAX, "phantomdb-request")
        hook = login_hook_of(database)
        self.login = hook and Login(hook, self._with_context, self.limits.request_timeout_s)
        self.callers = Callers(admission, self.pool, database.queries.tables.catalogs, self.login)
        self.exposure = Exposure.of(self.options)
        self.allowances = Allowances(self.options)
        self.leases = Leases(self.limits.transactions, self.callers, self._roll_back)
        self.streams = Quota(Capacity(self.options.results_max), "streams", "--results-max")
        self.flows: set[Flow[Any]] = set()
        self.working: dict[Cancellation, Session] = {}  # the requests that are in a thread
        self.cursors: dict[str, Any] = {}  # results read page by page, by token (pages.py)
        self.subscription_count = 0  # of GraphQL, that are open
        self.is_closing = False
        self.token_prefix = ""  # of transactions and pages: in a worker, its number (workers/forwarding.py)
        self.with_workers: Callable[[Iterable[Metric]], Iterable[Metric]] = lambda own: own  # adds their metrics
        self.host = host  # set if the server may join a cluster

    @property
    def own_member(self) -> Member | None:
        """The node's part in its cluster, for the routes that only its own process answers, and no worker."""
        return None if self.host is None else cast("Member | None", self.host.member)

    @property
    def running(self) -> int:
        return self.limits.turns.running

    @property
    def waiting(self) -> int:
        return self.limits.turns.waiting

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
        graphql: GraphqlSession = frontend("graphql").session(session)
        return graphql

    def _with_context(self, function: Callable[[Context], T]) -> T:
        """For the login hook: the admin's transaction that only reads, which a follower can run too."""
        self.require(reads_anywhere=True)
        with closing(self.database.session()) as session:
            session.settings.statement_timeout_s = self.limits.request_timeout_s
            session.begin(read_only=True, is_optimistic=True)
            return session.run_routine(partial(call_with_context, session, function, may_write=False))

    def caller(self, connection: HTTPConnection) -> Caller:
        """The request's caller. Raises Unauthorized, Forbidden, or CorruptionError if the keys cannot be read."""
        caller: Caller | PhantomError = connection.state.caller
        if isinstance(caller, PhantomError):
            raise caller
        if caller.user is None:
            return caller
        exposure = EXPOSURE.get()
        if connection.scope["state"].get("admits_users") and exposure.has_path(route_of(connection.scope)):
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
        return _nothing if allowance is None else allowance.hold(what, most)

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
        state["ticket"] = ticket = await self.ticket(caller)
        TICKET.set(ticket)
        return caller

    async def ticket(self, caller: Caller) -> Ticket | None:
        """Admits one request of a user, which must close the result; None for a key. Raises RateLimited."""
        allowance, memory_bytes = self.allowance(caller), self.memory_bytes(caller)
        if allowance is None or memory_bytes is None:
            return None
        return Ticket(allowance, await allowance.begin(self.limits.request_timeout_s), memory_bytes)

    async def turn_of(
        self, caller: Caller, cancellation: Cancellation, may_hold_locks: bool
    ) -> tuple[Turn, Callable[[], None]]:
        """take_turn() within the limits of a user. Call the function in the event loop when the work has ended. Raises
        RateLimited, too."""
        admitted = open_ticket()
        ticket = admitted or await self.ticket(caller)
        if ticket is None:
            return await self.take_turn(caller, cancellation, may_hold_locks), _nothing
        ticket.hold()
        if admitted is None:
            ticket.close()
        try:
            turn = await self.take_turn(caller, cancellation, may_hold_locks)
        except BaseException:
            ticket.release()
            raise
        started_s = time.monotonic()
        return turn, lambda: ticket.release(time.monotonic() - started_s)

    async def decoded(self, caller: Caller, decode: Callable[[], T], size_bytes: int) -> T:
        """decode() for a body or a message. A large one is decoded in a thread, within the budgets of its request.
        Raises the errors of `decode`, MemoryBudgetExceeded, StatementTimeout and Overloaded."""
        if size_bytes <= SMALL_BODY_BYTES:
            return decode()
        loop, cancellation = asyncio.get_running_loop(), Cancellation()
        work = partial(run_budgeted, self.admission.watchdog, self.budget(caller), cancellation, decode)
        if caller.user is None:  # without a turn: the request may belong to a transaction that others wait for
            return await loop.run_in_executor(self.pool, work)
        turn, account = await self.turn_of(caller, cancellation, False)
        future = loop.run_in_executor(self.pool, work)
        future.add_done_callback(lambda _: turn.end())
        future.add_done_callback(lambda _: account())
        return await self.result_of(future, cancellation, _never, self.timeout_s(caller), may_write=False)

    async def run(
        self,
        request: Request,
        work: SessionFunction[T],
        limit_s: float | None = None,
        *,
        at_once: SessionFunction[T | None] | None = None,
    ) -> T:
        """Run work(session) in a thread, for the caller of a request whose body has been read. `limit_s` overrides the
        request timeout. Raises the errors of `work`, Unauthorized, Forbidden, Overloaded, StatementTimeout, and
        StatementCancelled if the client has left.

        `at_once` may be tried first, in the event loop and without a turn. It must be brief and have no effect, and
        returns None to leave the request to `work`."""
        caller = self.caller(request)
        lease = self.leases.named(request, caller)
        return await self.run_for(caller, work, partial(left, request), lease, limit_s, at_once=at_once)

    async def run_for(
        self,
        caller: Caller,
        work: SessionFunction[T],
        left: Left = _never,
        lease: Lease | None = None,
        limit_s: float | None = None,
        *,
        needs_turn: bool = True,
        at_once: SessionFunction[T | None] | None = None,
    ) -> T:
        """run() for a given caller, in the transaction of `lease` if there is one."""
        limit_s = self.time_left_s(caller) if limit_s is None else limit_s
        cancellation = Cancellation()
        request_session = RequestSession(self, caller, lease, cancellation)
        if at_once is not None and (result := request_session.try_at_once(at_once)) is not None:
            return result
        forget = self.callers.watch(caller, cancellation.cancel)
        turn, account = None, _nothing

        def ended(_: object) -> None:
            forget()
            account()
            request_session.leave()

        try:
            if needs_turn:
                turn, account = await self.turn_of(caller, cancellation, lease is not None)
        except BaseException:
            ended(None)
            raise
        cancellation.deadline = time.monotonic() + limit_s
        future = asyncio.get_running_loop().run_in_executor(self.pool, request_session.work, work, turn)
        future.add_done_callback(ended)
        return await self.result_of(future, cancellation, left, limit_s, may_write=not caller.is_reader)

    async def run_here(self, caller: Caller, work: Callable[[], T]) -> T:
        """Run work() in a thread without a session, so that a follower can run it too. Raises Overloaded and the errors
        of `work`."""
        turn = await self.take_turn(caller, Cancellation())
        try:
            return await asyncio.to_thread(work)
        finally:
            turn.end()

    async def take_turn(self, caller: Caller, cancellation: Cancellation, may_hold_locks: bool = False) -> Turn:
        """Wait for a turn, which the caller must end. Raises Overloaded, StatementCancelled or DatabaseClosed."""
        self.require_open()
        turn = Turn(self.limits.turns, caller.is_reader, caller.user and caller.user.subject)
        if turn.try_start():
            return turn
        loop, woken = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(woken.set)

        cancellation.add(wake)
        try:
            if not turn.start(wake, self.limits.queue, may_hold_locks):
                async with asyncio.timeout(self.limits.request_timeout_s):
                    await woken.wait()
            cancellation.check()
            self.require_open()
        except BaseException as error:
            turn.end()
            if isinstance(error, TimeoutError):
                raise Overloaded from None
            raise
        finally:
            cancellation.remove(wake)
        return turn

    async def result_of(
        self, future: asyncio.Future[T], cancellation: Cancellation, left: Left, limit_s: float, *, may_write: bool
    ) -> T:
        """Wait for a thread's result. Its statement is cancelled when the time is over or the client leaves. If it
        does not stop, work that `may_write` raises CommitUnknown."""
        leaving: asyncio.Task[None] | None = None
        is_late = False
        future.add_done_callback(_forget)  # it may fail after the wait has ended
        try:
            await asyncio.wait((future,), timeout=min(PATIENCE_S, limit_s))
            if not future.done():
                leaving = asyncio.create_task(left())
                await asyncio.wait((future, leaving), timeout=limit_s - PATIENCE_S, return_when=asyncio.FIRST_COMPLETED)
                is_late = not future.done() and not leaving.done()
        finally:  # also when the server ends this task
            if leaving is not None:
                leaving.cancel()
            if not future.done():
                cancellation.cancel()
                await asyncio.wait((future,), timeout=GRACE_S)
        if not future.done():
            late = "the request took too long and could not be stopped"
            raise CommitUnknown(f"{late}; what it changes may be committed") if may_write else StatementTimeout(late)
        try:
            return future.result()
        except StatementCancelled as error:
            if is_late and type(error) is StatementCancelled:
                raise StatementTimeout(f"the request took longer than {round(limit_s, 1):g} s") from None
            raise

    # ---------------------------------------------------------------- the end

    def _roll_back(self, session: Session) -> None:
        """Close the session of an expired lease."""
        if not self.is_closing:
            self.pool.submit(session.close)

    def require_open(self) -> None:
        if self.is_closing:
            raise DatabaseClosed

    def close(self) -> None:
        """Rolls back transactions, and waits for running requests, which are cancelled after shutdown_timeout_s. It
        needs no event loop, since a mounted application is closed by whichever thread closes the database."""
        self.is_closing = True
        for flow in list(self.flows):
            flow.close()
        sessions = set(self.leases.close())
        busy = sessions.intersection(self.working.copy().values())
        for session in sessions - busy:  # first, since requests may wait for their locks
            session.close()
        deadline = time.monotonic() + self.options.shutdown_timeout_s
        while self.working and time.monotonic() < deadline:
            time.sleep(PATIENCE_S)
        for cancellation in self.working.copy():
            cancellation.cancel()
        self.pool.shutdown()
        if self.login is not None:
            self.login.close()
        for session in busy:
            session.close()
        if self._traces is not None:
            self._traces.shutdown()


class RequestSession:
    """The session of a request: a new one, or that of a lease, which the request holds until it ends."""

    def __init__(self, service: Service, caller: Caller, lease: Lease | None, cancellation: Cancellation) -> None:
        self._service, self._caller, self._lease = service, caller, lease
        self._cancellation, self._address, self._trace_parent = cancellation, ADDRESS.get(), TRACE_PARENT.get()
        self._max_staleness_s, self._term = MAX_STALENESS_S.get(), TERM.get()  # read in the request's task
        self._schemas = None if caller.user is None else EXPOSURE.get().schemas
        self._target, self._budget = TARGET.get(), service.budget(caller)
        self._session: Session | None = None  # once it is made
        if lease is not None:
            service.leases.take(lease)
            self._session = lease.session

    def _own_session(self) -> Session:
        caller = self._caller
        if (session := self._session) is None:
            claims = caller.claims if caller.user is None else caller.user.claims
            session = self._session = self._service.database.session(
                self._target.database, caller.name, caller.role, claims
            )
        session.identity.exposed_schemas = self._schemas
        session.backend.protocol, session.backend.address = "http", self._address
        session.backend.trace_parent = self._trace_parent
        session.backend.subject = "" if caller.user is None else caller.user.label
        return session

    def try_at_once(self, work: SessionFunction[T | None]) -> T | None:
        """work(session) in the event loop, which waits for no disk and no other node. None: it is left to run()."""
        service, ticket = self._service, open_ticket()
        if (
            self._lease is not None
            or (self._caller.user is not None and ticket is None)  # its limits are applied on the way to a thread
            or (service.host is not None and not service.host.is_current(self._term))
            or not service.callers.knows(self._caller)
        ):
            return None
        return self.in_loop(work)

    def in_loop(self, work: SessionFunction[T | None]) -> T | None:
        """try_at_once() without its conditions, for work whose result is only a hint: this node may be behind."""
        began_s, ticket = time.monotonic(), open_ticket()
        forbid_disk_reads(True)
        thread.may_wait = False
        try:
            if self._target.is_named:
                self._target.require(self._service.database.queries.tables.catalogs.local(), self._caller)
            return run_within(self._budget, partial(work, self._own_session()))
        except AT_ONCE_ERRORS:
            return None
        finally:
            thread.may_wait = True
            forbid_disk_reads(False)
            if ticket is not None:
                ticket.charge(time.monotonic() - began_s)

    @contextmanager
    def _in_session(self) -> Iterator[Session]:
        self._cancellation.check()
        self._service.callers.require(self._caller)  # it may have waited for its turn
        near = self._max_staleness_s
        term = self._service.require(
            reads_anywhere=near is not None, max_staleness_s=near or 0, in_transaction=self._lease is not None
        )
        if self._term is not None and self._term.is_remote:  # a follower's WebSocket outlives its term
            self._term = term
        session = self._own_session()
        session.within = self._cancellation
        if near is not None:
            session.commits = OnlyReads()
        self._service.working[self._cancellation] = session
        try:
            self._service.require_open()  # only now, so that close() either sees this request or stops it
            # for reads outside a statement, such as a document cursor's
            with (
                in_term(self._term, session, self._cancellation),
                truthful(session),
                context.use(context.StatementContext(cancellation=self._cancellation)),
            ):
                if self._target.is_named and self._lease is None:
                    self._target.require(session.permanent_catalog(), self._caller)
                with self._target.in_schema(session):
                    yield session
        finally:
            session.within = None
            del self._service.working[self._cancellation]
            if self._lease is None:
                session.close()

    def run(self, work: SessionFunction[T]) -> T:
        """work(session) within the request's budgets, in a thread of the pool."""
        with self._in_session() as session:
            watchdog = self._service.admission.watchdog
            return run_budgeted(watchdog, self._budget, self._cancellation, partial(work, session))

    def work(self, work: SessionFunction[T], turn: Turn | None) -> T:
        thread.on_wait = None if turn is None else turn.set_blocked
        try:
            return self.run(work)
        finally:
            if turn is not None:
                turn.end()

    def leave(self) -> None:
        if self._lease is not None:
            self._service.leases.give_back(self._lease)


class Flow(Generic[T]):
    """Items that a thread produces one by one, on demand: pages of a result, pieces of a stream.

    Between two items the thread waits and keeps its statement open, but holds no turn.
    """

    def __init__(
        self,
        service: Service,
        request: Request,
        work: Callable[[Session, Callable[[T], None]], T],
        *,
        is_stream: bool = False,
    ) -> None:
        """`work(session, give)` passes each item to `give`, except the last, which it returns. Raises Unauthorized,
        Forbidden or Overloaded."""
        caller = service.caller(request)
        self._service, self._work = service, work
        self._loop = asyncio.get_running_loop()
        self._cancellation = Cancellation()
        self.lease = service.leases.named(request, caller)
        self._caller = caller
        self._request_session = RequestSession(service, caller, self.lease, self._cancellation)
        self._is_stream = is_stream
        self._place: Place | None = None  # among the streams
        self._release: Callable[[], None] = _nothing  # ... and among those of its user
        self._turn: Turn | None = None  # of the item that is being made
        self._asked = threading.Semaphore(0)
        self._awaited: asyncio.Future[T] | None = None  # the item that is being waited for
        self._is_begun = self.is_ended = False
        self._unheard: BaseException | None = None  # an error that came while no one was waiting
        self._forget = service.callers.watch(caller, self.close)

    async def next(self, left: Left = _never) -> T:
        """The next item; afterwards `is_ended` says whether it was the last. Raises the errors of `work` and of
        Service.run."""
        turn, account = None, _nothing
        try:
            if self._is_stream and not self._is_begun:
                self._release = self._service.hold(self._caller, "streams", self._service.options.user_threads)
                self._place = self._service.streams.take(self._caller.is_reader)
            limit_s = self._service.time_left_s(self._caller)
            turn, account = await self._service.turn_of(self._caller, self._cancellation, self.lease is not None)
            if self.is_ended:  # while it waited, so no thread would end this turn
                raise self._unheard or StatementCancelled()
        except BaseException:
            if turn is not None:
                turn.end()
            account()
            self.close()
            raise
        self._turn, self._loop = turn, asyncio.get_running_loop()  # a test client has a loop for each request
        future: asyncio.Future[T] = self._loop.create_future()
        future.add_done_callback(lambda _: account())
        self._awaited = future
        if self._is_begun:
            self._asked.release()
        else:
            self._is_begun = True
            self._service.flows.add(self)
            self._service.pool.submit(self._run)
        return await self._service.result_of(
            future, self._cancellation, left, limit_s, may_write=not self._caller.is_reader
        )

    def check(self) -> None:
        """Raise the error that ended the flow between two items, if any."""
        if self._unheard is not None:
            raise self._unheard

    def close(self) -> None:
        """End the flow early."""
        if self.is_ended:
            return
        self._cancellation.cancel()
        if not self._is_begun:
            self._is_begun = True
            self._end()
        else:
            self._service.flows.discard(self)
            self._asked.release()

    # ---- in the thread

    def _run(self) -> None:
        thread.on_wait = self._set_blocked
        try:
            last = self._request_session.run(lambda session: self._work(session, self._give))
        except BaseException as error:  # noqa: BLE001 - next() raises it
            if self._loop.is_closed():
                self.is_ended = True
                return
            self._loop.call_soon_threadsafe(self._end, None, error)
        else:
            self._loop.call_soon_threadsafe(self._end, last)

    def _set_blocked(self, is_blocked: bool) -> None:
        if self._turn is not None:
            self._turn.set_blocked(is_blocked)

    def _give(self, item: T) -> None:
        self._loop.call_soon_threadsafe(self._deliver, item, None)
        while not self._asked.acquire(timeout=LOOK_S):
            # A host application may not run our lifespan, and under WSGI the loop never ends.
            if self._loop.is_closed() or getattr(concurrent.futures.thread, "_shutdown", False):
                self._cancellation.cancel()
                break
        self._cancellation.check()

    # ---- in the event loop

    def _deliver(self, item: Any, error: BaseException | None) -> None:
        future, self._awaited = self._awaited, None
        if future is None:
            self._unheard = error
            return
        if self._turn is not None:
            self._turn.end()
        if error is None:
            future.set_result(item)
        else:
            future.set_exception(error)

    def _end(self, last: T | None = None, error: BaseException | None = None) -> None:
        self.is_ended = True
        self._forget()
        self._release()
        if self._place is not None:
            self._place.release()
        self._service.flows.discard(self)
        self._request_session.leave()
        self._deliver(last, error)


async def left(request: Request) -> None:
    """Returns when the client closes the connection."""
    while (await request.receive())["type"] != "http.disconnect":
        pass


def _forget(done: asyncio.Future[Any]) -> None:
    """Retrieve the error, so that asyncio does not log it as never retrieved."""
    if not done.cancelled():
        done.exception()
