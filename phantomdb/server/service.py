"""The way from an HTTP request to the data: admission, a thread, and a session of the core (requests/).

    event loop    run(request, work) --+-- brief and without effect: here and now ------------+--> the answer
                                       +-- one transaction: in turn with the other short ones -+
                                       '-- waits for a turn, or gets 503: a thread of its own -'
                                                    ^
    event loop    time is over, or the client has left: the statement is cancelled

`work` takes a core session: a borrowed one, or that of the transaction which the request names. Every language is
reached through it: `session.frontend("sql")`. Work that produces a series of items is a Flow.
A route with a body calls admit() before it reads the body, and decoded() after.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Coroutine, Hashable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar, cast

from starlette.requests import HTTPConnection, Request

from phantomdb.core.activity.backends import Backends
from phantomdb.core.errors import CommitUnknown, DatabaseClosed, PhantomError
from phantomdb.core.errors.statements import StatementCancelled, StatementTimeout
from phantomdb.core.python_functions.context import Context, call_with_context
from phantomdb.core.support.budgets import Budget
from phantomdb.core.support.cancellation import Cancellation
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.server.admission.budgets import run_budgeted
from phantomdb.server.admission.quotas import Capacity, Quota
from phantomdb.server.admission.turns import Turn
from phantomdb.server.apps import login_hook_of
from phantomdb.server.callers import Callers
from phantomdb.server.failures import Forbidden
from phantomdb.server.requests.execution import PATIENCE_S, Execution, SerialRun, SessionFunction, wake_later
from phantomdb.server.requests.jobs import may_run_in_turn
from phantomdb.server.requests.serial import SerialExecutor
from phantomdb.server.requests.sessions import SessionPool
from phantomdb.server.requests.workers import Workers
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
Left = Callable[[], Coroutine[Any, Any, None]]  # returns when the client is gone
THREADS_MAX = 1_000_000  # each request may need one to wait in; turns limit those that run
GRACE_S = 1.0  # for a cancelled statement to stop; some calls cannot be interrupted
SMALL_BODY_BYTES = 16 << 10  # is decoded in less time than it takes to hand it to a thread and back


async def never() -> None:
    """The `left` of a client whose leaving is noticed elsewhere."""
    await asyncio.Event().wait()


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
        self.pool = ThreadPoolExecutor(THREADS_MAX, "phantomdb-request")
        self.sessions, self._queued_max = SessionPool(database), self.limits.queue + self.limits.turns.limit
        self._slice_threads = Workers("phantomdb-request")
        self._of_loop = threading.local()  # its SerialExecutor; a test client has a loop for each request
        hook = login_hook_of(database)
        self.login = hook and Login(hook, self._with_context, self.limits.request_timeout_s)
        self.callers = Callers(admission, self.pool, database.queries.tables.catalogs, self.login)
        self.exposure = Exposure.of(self.options)
        self.allowances = Allowances(self.options)
        self.leases = Leases(self.limits.transactions, self.callers, self._roll_back)
        self.streams = Quota(Capacity(self.options.results_max), "streams", "--results-max")
        self.flows: set[Callable[[], None]] = set()  # each ends a Flow that has begun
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
        graphql: GraphqlSession = session.frontend("graphql")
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
        caller: Caller | PhantomError = connection.scope["state"]["caller"]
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

    async def turn_of(
        self, caller: Caller, cancellation: Cancellation, may_hold_locks: bool
    ) -> tuple[Turn, Callable[[], None]]:
        """take_turn() within the limits of a user. Call the function in the event loop when the work has ended. Raises
        RateLimited, too."""
        admitted = open_ticket()
        ticket = admitted or await self.ticket(caller)
        if ticket is None:
            return await self.take_turn(caller, cancellation, may_hold_locks), nothing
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
        return await self.result_of(future, cancellation, never, self.timeout_s(caller), may_write=False)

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

        `at_once` may be tried first, in the event loop and without a turn. It must be brief and have no effect, and
        returns None to leave the request to `work`. With a `kind`, the work is one transaction whose result is not
        None, and runs in turn with others; work of one kind takes about equally long."""
        caller = self.caller(request)
        lease = self.leases.named(request, caller)
        return self.run_for(caller, work, partial(left, request), lease, limit_s, at_once=at_once, kind=kind)

    async def run_for(
        self,
        caller: Caller,
        work: SessionFunction[T],
        left: Left = never,
        lease: Lease | None = None,
        limit_s: float | None = None,
        *,
        needs_turn: bool = True,
        at_once: SessionFunction[T | None] | None = None,
        kind: Hashable = None,
    ) -> T:
        """run() for a given caller, in the transaction of `lease` if there is one."""
        if limit_s is None:
            limit_s = self.limits.request_timeout_s if caller.user is None else self.time_left_s(caller)
        execution = Execution(self, caller, lease)
        cancellation = execution.cancellation
        if at_once is not None and (result := execution.try_at_once(at_once)) is not None:
            return result
        if kind is not None and (job := self._submit(execution, work, kind, limit_s)) is not None:
            try:
                await job.woken
            except BaseException:  # the server ends this task
                cancellation.cancel()
                raise
            result = job.take_result() if job.is_delivered else await self._late_result(job, execution, left, limit_s)
            if result is not None:
                return result
        forget = self.callers.watch(caller, cancellation.cancel)
        turn, account, cancellation.deadline = None, nothing, None

        def ended(_: object) -> None:
            forget()
            account()
            execution.leave()

        try:
            if needs_turn:
                turn, account = await self.turn_of(caller, cancellation, lease is not None)
        except BaseException:
            ended(None)
            raise
        cancellation.deadline = time.monotonic() + limit_s
        future = asyncio.get_running_loop().run_in_executor(self.pool, execution.run_with_turn, work, turn)
        future.add_done_callback(ended)
        return await self.result_of(future, cancellation, left, limit_s, may_write=not caller.is_reader)

    def _submit(
        self, execution: Execution, work: SessionFunction[T], kind: Hashable, limit_s: float
    ) -> SerialRun[T] | None:
        """Queues work that may run in turn with others. Work that must ask other nodes as it goes may not, nor that of
        a transaction which others may be waiting for. Raises Overloaded and DatabaseClosed."""
        if execution.lease is not None or (execution.caller.user is not None and execution.ticket is None):
            return None
        if not (self.has_rows and may_run_in_turn(self.database.store, self.host, execution.term)):
            return None
        self.require_open()
        loop, executor = asyncio.get_running_loop(), getattr(self._of_loop, "executor", None)
        if executor is None or executor.loop is not loop:
            executor = self._of_loop.executor = SerialExecutor(loop, self._slice_threads, wake_later)
        if executor.refuses(self._queued_max, execution.caller.is_reader):
            raise Overloaded
        execution.cancellation.deadline = time.monotonic() + limit_s
        executor.submit(job := SerialRun(execution, work, kind))
        return job

    async def _late_result(self, job: SerialRun[T], execution: Execution, left: Left, limit_s: float) -> T | None:
        """Most jobs end before anything has to watch their time, their client and their key."""
        caller, cancellation = execution.caller, execution.cancellation
        future: asyncio.Future[T | None] = asyncio.get_running_loop().create_future()
        job.outcome = future
        forget = self.callers.watch(caller, cancellation.cancel)
        future.add_done_callback(lambda _: forget())
        return await self.result_of(future, cancellation, left, limit_s, may_write=not caller.is_reader, is_late=True)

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
        self,
        future: asyncio.Future[T],
        cancellation: Cancellation,
        left: Left,
        limit_s: float,
        *,
        may_write: bool,
        is_late: bool = False,
    ) -> T:
        """Wait for a thread's result. Its statement is cancelled when the time is over or the client leaves. If it
        does not stop, work that `may_write` raises CommitUnknown. `is_late`: PATIENCE_S has passed already."""
        leaving: asyncio.Task[None] | None = None
        is_over = False
        future.add_done_callback(_forget)  # it may fail after the wait has ended
        try:
            if not is_late:
                await asyncio.wait((future,), timeout=min(PATIENCE_S, limit_s))
            if not future.done():
                leaving = asyncio.create_task(left())
                await asyncio.wait((future, leaving), timeout=limit_s - PATIENCE_S, return_when=asyncio.FIRST_COMPLETED)
                is_over = not future.done() and not leaving.done()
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
            if is_over and type(error) is StatementCancelled:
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
        for end_flow in list(self.flows):
            end_flow()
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
        self._slice_threads.close()
        if self.login is not None:
            self.login.close()
        for session in busy:
            session.close()
        if self._traces is not None:
            self._traces.shutdown()


async def left(request: Request) -> None:
    """Returns when the client closes the connection."""
    while (await request.receive())["type"] != "http.disconnect":
        pass


def _forget(done: asyncio.Future[Any]) -> None:
    """Retrieve the error, so that asyncio does not log it as never retrieved."""
    if not done.cancelled():
        done.exception()
