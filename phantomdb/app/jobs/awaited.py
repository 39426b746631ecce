"""What async jobs need: one event loop for all, so that they can share clients and locks, and a session to await."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping
from concurrent.futures import Future
from contextlib import asynccontextmanager, nullcontext
from contextvars import ContextVar
from functools import partial
from queue import SimpleQueue
from typing import TYPE_CHECKING, Concatenate, ParamSpec, Self, TypeVar

from phantomdb.core.errors import TransactionClosed
from phantomdb.embedded.methods import QueryMethods
from phantomdb.query.errors import InvalidTransactionState
from phantomdb.query.support.signatures import like

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation
    from phantomdb.embedded.context import Parameters
    from phantomdb.embedded.sessions import ProgramSession
    from phantomdb.query.plugins.responses import GraphqlResponse
    from phantomdb.query.result import Result

P = ParamSpec("P")
T = TypeVar("T")
CANCEL_S = 1.0  # how long the end waits for cancelled jobs


class _SerialThread:
    """A daemon. A ThreadPoolExecutor refuses calls once Python begins to exit, and so would fail jobs."""

    def __init__(self) -> None:
        self._calls: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=self._run, name="phantomdb-job-session", daemon=True).start()

    def submit(self, function: Callable[[], T]) -> Future[T]:
        future: Future[T] = Future()

        def call() -> None:
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(function())
                except BaseException as error:  # noqa: BLE001 - the caller gets it
                    future.set_exception(error)

        self._calls.put(call)
        return future

    def end(self) -> None:
        self._calls.put(None)

    def _run(self) -> None:
        while (call := self._calls.get()) is not None:
            call()


class _Block:
    """One `async with transaction()`."""

    def __init__(self, session: AsyncSession) -> None:
        self.session, self.is_open, self.is_committed = session, True, False


_BLOCK: ContextVar[_Block | None] = ContextVar("block", default=None)  # tasks that are started inside inherit it


class AsyncSession:
    """The admin's session for one async job (docs/guides/jobs.md). Its calls run one after the other in a thread, so
    the event loop never waits for the database."""

    def __init__(self, session: ProgramSession) -> None:
        self._session, self._is_open = session, True
        self._thread: _SerialThread | None = None  # from the first call on
        self._turn = asyncio.Lock()  # held by an open block, since the session has only one transaction

    async def call(
        self, function: Callable[Concatenate[ProgramSession, P], T], /, *arguments: P.args, **named: P.kwargs
    ) -> T:
        """Awaits `function(session, ...)` in the thread, with the blocking session: for run(), collections, keys and
        all else. Cancelling it ends its running statement."""
        work = partial(function, self._session, *arguments, **named)
        async with nullcontext() if self._is_in_block() else self._turn:
            return await self._run(work)

    def _is_in_block(self) -> bool:
        """Whether the calling task takes part in the open transaction."""
        if (block := _BLOCK.get()) is None or block.session is not self or block.is_committed:
            return False
        if not block.is_open:
            raise TransactionClosed("this task was started in a transaction that has ended")
        return True

    async def _run(self, work: Callable[[], T]) -> T:
        if not self._is_open:
            raise TransactionClosed("the session of a job ends when the job returns")
        self._thread = self._thread or _SerialThread()
        future = self._thread.submit(work)
        try:
            return await asyncio.wrap_future(future)
        except asyncio.CancelledError:
            if future.running():
                self._session.interrupt()
            raise

    @like(QueryMethods.sql)
    async def sql(self, text: str, parameters: Parameters) -> Result:
        return await self.call(QueryMethods.sql, text, parameters)

    @like(QueryMethods.executemany)
    async def executemany(self, text: str, rows: Iterable[Parameters]) -> Result:
        return await self.call(QueryMethods.executemany, text, rows)

    @like(QueryMethods.graphql)
    async def graphql(
        self, text: str, variables: Mapping[str, object] | None, operation_name: str | None
    ) -> GraphqlResponse:
        return await self.call(QueryMethods.graphql, text, variables, operation_name)

    @asynccontextmanager
    async def transaction(self, *, isolation: Isolation = "serializable") -> AsyncIterator[Self]:
        """A block whose calls of this session commit together, with those of the tasks that it starts. The calls of
        other tasks wait for its end, which may raise RetryableConflict."""
        if self._is_in_block():
            raise InvalidTransactionState("there is already a transaction in progress")
        async with self._turn:
            token = _BLOCK.set(block := _Block(self))
            try:
                transaction = await self._run(partial(self._session.transaction, isolation=isolation))
                try:
                    yield self
                    block.is_open = False
                    await self._run(transaction.commit)
                    block.is_committed = True
                finally:
                    block.is_open = False
                    if transaction.is_open:
                        await self._run(transaction.rollback)
            finally:
                _BLOCK.reset(token)

    async def _end(self, give_back: Callable[[], T]) -> T:
        """Calls `give_back` after all earlier calls."""
        self._is_open = False
        if self._thread is None:
            return give_back()
        future = self._thread.submit(give_back)
        self._thread.end()
        return await asyncio.shield(asyncio.wrap_future(future))


class EventLoop:
    """Runs in a thread for the time of a `with` block, whose end cancels the tasks."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # the loop itself holds them only weakly
        self._loop, self._is_ended = asyncio.new_event_loop(), asyncio.Event()
        self._thread = threading.Thread(target=self._run, name="phantomdb-async-jobs", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._is_ended.set)
        self._thread.join(CANCEL_S)

    def start(self, function: Callable[[], Coroutine[object, None, None]]) -> None:
        """Makes a task of the function. Any thread may call this."""

        def create() -> None:
            self._tasks.add(task := self._loop.create_task(function()))
            task.add_done_callback(self._tasks.discard)

        self._loop.call_soon_threadsafe(create)

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._is_ended.wait())
