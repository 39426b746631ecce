"""phantomdb.connect() for asyncio: the same names, awaited.

    async with phantomdb.aio.connect("shop") as db:
        await db.sql("INSERT INTO item VALUES (?)", [1])
        async with db.transaction() as txn:
            await txn.sql("UPDATE item SET id = 2")

Calls run in threads, each with its own connection. When a task is cancelled, the server stops its running call.
"""
from __future__ import annotations

import asyncio
import functools
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from concurrent.futures import wait as wait_for
from contextlib import asynccontextmanager
from itertools import islice
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from phantomdb.client.database import RUN_TIMEOUT_S, RemoteDatabase, RemoteTransaction
from phantomdb.client.database import connect as connected
from phantomdb.core.resource import Resource
from phantomdb.core.storage.transactions import Isolation

if TYPE_CHECKING:
    from phantomdb.client.connection import ServerConnection
    from phantomdb.core.query.result import Result
    from phantomdb.frontends.graphql.frontend import GraphqlResult

T = TypeVar("T")
THREADS_MAX = 64                         # calls at a time; others wait
STOP_TIMEOUT_S = 10.0                    # the wait for a cancelled call to stop
STOP_INTERVAL_S = 0.1                    # between two attempts to stop it
PAGE_DOCUMENTS = 1000


class Interruptible(Protocol):
    def interrupt(self) -> None: ...


class _Call:
    """A call that runs in a pool thread, and can be stopped without hitting that thread's other calls."""

    def __init__(self, connection: Callable[[], Interruptible] | None, call: Callable[[], Any]) -> None:
        self._connection, self._call = connection, call
        self._mutex = threading.Lock()                       # held while stopping, so that no later call is hit
        self._used: Interruptible | None = None

    def run(self) -> Any:
        with self._mutex:
            self._used = None if self._connection is None else self._connection()
        try:
            return self._call()
        finally:
            with self._mutex:
                self._used = None

    def stop(self) -> None:
        if self._mutex.acquire(blocking=False):              # otherwise it is just starting or ending
            try:
                if self._used is not None:
                    self._used.interrupt()
            finally:
                self._mutex.release()


class Threads:
    """The thread pool in which calls run."""

    def __init__(self, count: int = THREADS_MAX) -> None:
        self._executor = ThreadPoolExecutor(count, "phantomdb-aio")

    async def run(self, connection: Callable[[], Interruptible] | None, call: Callable[..., T], *arguments: Any,
                  **named: Any) -> T:
        """Await the call's result. `connection` returns what to interrupt if the task is cancelled."""
        work = _Call(connection, functools.partial(call, *arguments, **named))
        waiting: Future[T] = self._executor.submit(work.run)
        running = asyncio.wrap_future(waiting)
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            if not waiting.cancel():                         # it has begun
                await _stopped(work, running)
            raise

    def close(self) -> None:
        self._executor.shutdown(wait=False)


async def _stopped(call: _Call, running: asyncio.Future[Any]) -> None:
    """Stop the call and wait for its end. It may be between two requests to the server, so it is interrupted
    repeatedly."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + STOP_TIMEOUT_S
    while not running.done() and loop.time() < deadline:
        call.stop()
        await asyncio.wait([running], timeout=STOP_INTERVAL_S)
    if running.done() and not running.cancelled():
        running.exception()                                  # so that asyncio does not log it


class _Coroutines:
    """The coroutines that a thread waits for."""

    def __init__(self, running: list[Any]) -> None:
        self._running = running

    def interrupt(self) -> None:
        for coroutine in self._running:
            coroutine.cancel()


class Awaited:
    """Makes an object's methods awaitable; those that return an iterator return a list instead."""

    def __init__(self, target: Any, threads: Threads, connection: Callable[[], ServerConnection]) -> None:
        self._target, self._threads, self._connection = target, threads, connection

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._target, name)
        if not callable(method):
            return method

        @functools.wraps(method)
        async def call(*arguments: Any, **named: Any) -> Any:
            return await self._threads.run(self._connection, _listed, method, *arguments, **named)

        return call


def _listed(method: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
    result = method(*arguments, **named)
    return list(result) if isinstance(result, Iterator) else result


class AwaitedCollection(Awaited):
    def find(self, *arguments: Any, **named: Any) -> AwaitedCursor:
        """Like find() of a collection of phantomdb.connect()."""
        return AwaitedCursor(self._target.find(*arguments, **named))

    def watch(self, *arguments: Any, **named: Any) -> AsyncIterator[dict[str, Any]]:
        """async for event in collection.watch(); the `_id` of an event is for `resume_after`"""
        return each(lambda: self._target.watch(*arguments, **named))


class AwaitedDocuments(Awaited):
    def collection(self, name: str) -> AwaitedCollection:
        return AwaitedCollection(self._target.collection(name), self._threads, self._connection)

    get_collection = __getitem__ = collection

    async def create_collection(self, name: str, **options: Any) -> AwaitedCollection:
        await self._threads.run(self._connection, self._target.create_collection, name, **options)
        return self.collection(name)

    watch = AwaitedCollection.watch


async def each(subscribe: Callable[[], Any]) -> AsyncIterator[Any]:
    """Yields a subscription's items as they come."""
    thread = Threads(1)                                      # it waits most of the time
    try:
        subscription = await thread.run(None, subscribe)
        take, timeout_s = getattr(subscription, "_poll", subscription.next), getattr(subscription, "_timeout_s", None)
        try:
            while (item := await thread.run(lambda: _Closing(subscription), take, timeout_s)) is not None:
                yield item
        finally:
            subscription.close()
    finally:
        thread.close()


class _Closing:
    """A subscription that a thread waits for."""

    def __init__(self, subscription: Any) -> None:
        self.interrupt = subscription.close


class AwaitedCursor:
    """async for document in cursor; or await cursor.to_list()"""

    def __init__(self, cursor: Any) -> None:
        self._cursor = cursor

    def __getattr__(self, name: str) -> Callable[..., AwaitedCursor]:
        method = getattr(self._cursor, name)

        def call(*arguments: Any, **named: Any) -> AwaitedCursor:
            method(*arguments, **named)
            return self

        return call

    async def __aiter__(self) -> AsyncIterator[dict[str, Any]]:
        thread = Threads(1)                                  # one thread, as its connection holds the cursor
        try:
            while page := await thread.run(None, lambda: list(islice(self._cursor, PAGE_DOCUMENTS))):
                for document in page:
                    yield document
        finally:
            thread.close()

    async def to_list(self, length: int | None = None) -> list[dict[str, Any]]:
        documents: list[dict[str, Any]] = []
        async for document in self:
            documents.append(document)
            if len(documents) == length:
                break
        return documents


class AwaitedQueryMethods(Resource):
    """What a database and a transaction have in common."""

    _target: Any
    _threads: Threads

    def _connection(self) -> ServerConnection:
        connection: ServerConnection = self._target._connection()
        return connection

    async def _do(self, method: str, *arguments: Any, **named: Any) -> Any:
        return await self._threads.run(self._connection, getattr(self._target, method), *arguments, **named)

    async def sql(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> Result:
        result: Result = await self._do("sql", text, parameters)
        return result

    async def graphql(self, text: str, variables: Mapping[str, Any] | None = None, operation_name: str | None = None
                      ) -> GraphqlResult:
        result: GraphqlResult = await self._do("graphql", text, variables, operation_name)
        return result

    def collection(self, name: str) -> AwaitedCollection:
        return self.documents.collection(name)

    @property
    def documents(self) -> AwaitedDocuments:
        return AwaitedDocuments(self._target.documents, self._threads, self._connection)

    @property
    def kv(self) -> Awaited:
        return Awaited(self._target.kv, self._threads, self._connection)


class AsyncTransaction(AwaitedQueryMethods):
    """Made by AsyncDatabase.transaction(): async with db.transaction() as txn"""

    def __init__(self, threads: Threads, begin: Callable[[], RemoteTransaction]) -> None:
        self._threads, self._begin = threads, begin

    async def __aenter__(self) -> AsyncTransaction:
        self._target = await self._threads.run(None, self._begin)
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None,
                        traceback: TracebackType | None) -> None:
        await self._threads.run(None, self._target.__exit__, kind, error, traceback)

    async def commit(self) -> int:
        timestamp: int = await self._do("commit")
        return timestamp

    async def rollback(self) -> None:
        await self._threads.run(None, self._target.rollback)

    @property
    def is_open(self) -> bool:
        is_open: bool = self._target.is_open
        return is_open

    @asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        """A block whose writes are undone when it raises; the transaction goes on."""
        block = self._target.savepoint()
        await self._threads.run(None, block.__enter__)
        try:
            yield
        except BaseException as error:
            await self._threads.run(None, block.__exit__, type(error), error, error.__traceback__)
            raise
        await self._threads.run(None, block.__exit__, None, None, None)


def _awaited(name: str) -> Callable[..., Awaitable[Any]]:
    @functools.wraps(getattr(RemoteDatabase, name))
    async def call(self: AsyncDatabase, *arguments: Any, **named: Any) -> Any:
        return await self._do(name, *arguments, **named)

    return call


class AsyncDatabase(AwaitedQueryMethods):
    """Made by phantomdb.aio.connect(); use it with `async with`."""

    def __init__(self, target: str | os.PathLike[str], key: str) -> None:
        self._threads = Threads()
        self._connect = functools.partial(connected, target, key=key)
        self._target: RemoteDatabase

    async def __aenter__(self) -> AsyncDatabase:
        self._target = await self._threads.run(None, self._connect)
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def close(self) -> None:
        await self._threads.run(None, self._target.close)
        self._threads.close()

    def transaction(self, *, isolation: Isolation = "serializable") -> AsyncTransaction:
        return AsyncTransaction(self._threads, lambda: self._target.transaction(isolation=isolation))

    async def run(self, function: Callable[[AsyncTransaction], Awaitable[T]], *,
                  isolation: Isolation = "serializable", timeout_s: float = RUN_TIMEOUT_S) -> T:
        """Awaits `function(txn)` in a transaction, and retries after a conflict, like run() of phantomdb.connect()."""
        loop = asyncio.get_running_loop()
        begun: list[Any] = []

        @functools.wraps(function)
        def work(txn: RemoteTransaction) -> T:
            async def call() -> T:
                inner = AsyncTransaction(self._threads, lambda: txn)
                inner._target = txn
                return await function(inner)

            begun.append(asyncio.run_coroutine_threadsafe(call(), loop))
            wait_for(begun[-1:])
            result: T = begun[-1].result()
            return result

        thread = Threads(1)                                  # it only waits, and must not occupy the pool
        try:
            return await thread.run(lambda: _Coroutines(begun), self._target.run, work, isolation=isolation,
                                    timeout_s=timeout_s)
        finally:
            thread.close()

    def live(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> AsyncIterator[Any]:
        """async for update in db.live("SELECT ...")"""
        return each(lambda: self._target.live(text, parameters))

    def changes(self, tables: Iterable[str] | None = None, since: int | None = None, *, timeout_s: float | None = None
                ) -> AsyncIterator[Any]:
        return each(lambda: self._target.changes(tables, since, timeout_s=timeout_s))

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> AsyncIterator[Any]:
        return each(lambda: self._target.watch(from_ts, timeout_s=timeout_s))

    async def load(self, table: str, data: Any, columns: Sequence[str] | None = None, *, schema: str = "public",
                   create: bool = False, **form: Any) -> int:
        count: int = await self._do("load", table, data, columns, schema=schema, create=create, **form)
        return count

    async def create_collection(self, name: str, **options: Any) -> AwaitedCollection:
        return await self.documents.create_collection(name, **options)

    @property
    def timestamp(self) -> Awaitable[int]:
        """await db.timestamp: the timestamp of the newest visible commit"""
        return self._threads.run(self._connection, lambda: self._target.timestamp)

    for _name in ("list_collection_names", "stats", "sync", "flush", "compact", "verify", "checkpoint", "outcome"):
        locals()[_name] = _awaited(_name)
    del _name

    def __getattr__(self, name: str) -> Any:
        if name == "_target":
            raise AttributeError("connect() must be entered first: async with phantomdb.aio.connect(...) as db")
        return getattr(self._target, name)                   # AttributeError, and what to use instead


def connect(target: str | os.PathLike[str], *, key: str = "") -> AsyncDatabase:
    """phantomdb.connect() for asyncio: async with phantomdb.aio.connect(...) as db"""
    return AsyncDatabase(target, key)
