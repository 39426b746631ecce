"""The SQLAlchemy dialect for asyncio: what create_async_engine("phantomdb:///data") uses.

SQLAlchemy calls a DB-API connection from a greenlet that can await. A shared database waits for its server there, with
no thread. A database in this process computes instead of waiting, so each of its connections has a thread: a statement
may wait for a lock that another connection holds, and in a shared pool that connection might never get one.
"""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, TypeVar

from sqlalchemy.engine import AdaptedConnection
from sqlalchemy.exc import MissingGreenlet
from sqlalchemy.pool import AsyncAdaptedQueuePool
from sqlalchemy.util import await_only

from phantomdb import dbapi
from phantomdb.client.awaited.driver import ASYNCIO, AsyncioDriver, Turn
from phantomdb.protocol.drivers import BLOCKING, Driver, Steps
from phantomdb.sqlalchemy.base import BaseDialect, PhantomExecutionContext

if TYPE_CHECKING:
    from sqlalchemy.engine import URL

    from phantomdb.dbapi.connection import Parameters
    from phantomdb.query.result import Row

__all__ = ["AsyncPhantomDialect"]

T = TypeVar("T")


class _GreenletDriver(AsyncioDriver):
    """The client's driver under SQLAlchemy: methods give results, and their greenlet awaits the event loop. Outside
    such a greenlet, where a program uses `driver_connection` itself, they block."""

    gives_coroutines = False

    @staticmethod
    def _done(step: Callable[[Driver], Steps[T]]) -> T:
        try:
            return await_only(step(ASYNCIO))
        except MissingGreenlet:
            return BLOCKING.finish(step(BLOCKING))

    async def wait(self, connection: socket.socket, timeout_s: float | None, *, to_write: bool) -> bool:
        return self._done(lambda driver: driver.wait(connection, timeout_s, to_write=to_write))

    async def sleep(self, seconds: float) -> None:
        self._done(lambda driver: driver.sleep(seconds))

    async def slowly(self, function: Callable[..., T], *arguments: object) -> T:
        return self._done(lambda driver: driver.slowly(function, *arguments))

    async def wait_for(self, turn: Turn) -> None:
        await_only(turn.wait())

    def finish(self, coroutine: Steps[T]) -> T:
        return BLOCKING.finish(coroutine)


class _InLoop:
    """Runs the calls of a connection whose driver awaits."""

    def run(self, call: Callable[..., T], *arguments: object) -> T:
        return call(*arguments)

    def terminate(self, connection: Any) -> None:
        connection._hang_up()

    def end(self) -> None:
        pass


class _InThread:
    """Runs the calls of a connection that blocks, one after the other."""

    def __init__(self) -> None:
        self._executor = ThreadPoolExecutor(1, "phantomdb-connection")
        self.connection: dbapi.Connection | None = None  # to interrupt when the task is cancelled

    def run(self, call: Callable[..., T], *arguments: object) -> T:
        """The call's result. SQLAlchemy's greenlet waits for it; the event loop does not."""
        waiting = asyncio.get_running_loop().run_in_executor(self._executor, call, *arguments)
        try:
            return await_only(waiting)
        except asyncio.CancelledError:
            if self.connection is not None:
                self.connection.interrupt()
            raise

    def terminate(self, connection: dbapi.Connection) -> None:
        connection.interrupt()
        self._executor.submit(connection.close)  # after the pending calls
        self.end()

    def end(self) -> None:
        self._executor.shutdown(wait=False)


def _in_thread(connect: Callable[[], dbapi.Connection]) -> _Connection:
    thread = _InThread()
    try:
        thread.connection = thread.run(connect)
    except BaseException:
        thread.end()
        raise
    return _Connection(thread.connection, thread)


class _Connection(AdaptedConnection):
    """Looks like a connection of phantomdb.dbapi, which SQLAlchemy calls synchronously."""

    __slots__ = ("_runner",)
    _connection: Any  # a dbapi.Connection

    def __init__(self, connection: dbapi.Connection, runner: _InLoop | _InThread) -> None:
        self._connection, self._runner = connection, runner

    def run(self, call: Callable[..., T], *arguments: object) -> T:
        return self._runner.run(call, *arguments)

    def cursor(self, is_streaming: bool = False) -> _Cursor:
        return (_StreamingCursor if is_streaming else _Cursor)(self, self._connection.cursor())

    def execute(self, operation: str, parameters: Parameters = ()) -> _Cursor:
        return self.cursor().execute(operation, parameters)

    def _read(self, function: Callable[..., T]) -> T:
        read: Callable[..., T] = self._connection._read
        return self.run(read, function)

    def commit(self) -> None:
        self.run(self._connection.commit)

    def rollback(self) -> None:
        self.run(self._connection.rollback)

    def close(self) -> None:
        self.run(self._connection.close)
        self._runner.end()

    def terminate(self) -> None:
        """Closes without waiting, even without an event loop, after the connection was lost or a call cancelled."""
        self._runner.terminate(self._connection)

    @property
    def autocommit(self) -> bool:
        return bool(self._connection.autocommit)

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self.run(setattr, self._connection, "autocommit", value)  # it may commit

    @property
    def closed(self) -> bool:
        return bool(self._connection.closed)

    @property
    def in_transaction(self) -> bool:
        return bool(self._connection.in_transaction)


class _Cursor:
    """Buffers a statement's rows, so that its result can be read without waiting."""

    def __init__(self, connection: _Connection, cursor: dbapi.Cursor) -> None:
        self._connection, self._cursor = connection, cursor
        self._rows: deque[Row] = deque()

    @property
    def description(self) -> Any:
        return self._cursor.description

    @property
    def rowcount(self) -> int:
        return self._cursor.rowcount

    @property
    def lastrowid(self) -> object:
        return self._cursor.lastrowid

    @property
    def arraysize(self) -> int:
        return self._cursor.arraysize

    @arraysize.setter
    def arraysize(self, value: int) -> None:
        self._cursor.arraysize = value

    def _execute(self, operation: str, parameters: Parameters) -> None:
        self._cursor.execute(operation, parameters)
        self._rows = deque(self._cursor.fetchall() if self._cursor.description else ())

    def execute(self, operation: str, parameters: Parameters = ()) -> _Cursor:
        self._connection.run(self._execute, operation, parameters)
        return self

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> None:
        self._connection.run(self._cursor.executemany, operation, rows)

    def fetchone(self) -> Row | None:
        return self._rows.popleft() if self._rows else None

    def fetchmany(self, size: int | None = None) -> Sequence[Row]:
        return [self._rows.popleft() for _ in range(min(self.arraysize if size is None else size, len(self._rows)))]

    def fetchall(self) -> Sequence[Row]:
        rows, self._rows = self._rows, deque()
        return list(rows)

    def __iter__(self) -> Iterator[Row]:
        while (row := self.fetchone()) is not None:
            yield row

    def setinputsizes(self, *sizes: object) -> None:
        """Does nothing, as PEP 249 allows."""

    def close(self) -> None:
        """Drops the buffered rows."""
        self._rows = deque()

    async def _async_soft_close(self) -> None:
        """SQLAlchemy calls this before a result is read synchronously. The rows are buffered, so it does nothing."""


class _StreamingCursor(_Cursor):
    """The cursor of AsyncConnection.stream(), which reads rows as they are asked for."""

    def _execute(self, operation: str, parameters: Parameters) -> None:
        self._cursor.execute(operation, parameters)

    def fetchone(self) -> Row | None:
        return self._connection.run(self._cursor.fetchone)

    def fetchmany(self, size: int | None = None) -> Sequence[Row]:
        return self._connection.run(self._cursor.fetchmany, size)

    def fetchall(self) -> Sequence[Row]:
        return self._connection.run(self._cursor.fetchall)

    def close(self) -> None:
        self._cursor.close()


class _Driver:
    """phantomdb.dbapi, whose connect() also accepts the `async_creator` of create_async_engine(): a coroutine that
    returns a dbapi.Connection."""

    def __getattr__(self, name: str) -> Any:
        return getattr(dbapi, name)

    def connect(self, *arguments: Any, async_creator_fn: Any = None, **options: Any) -> Any:
        if async_creator_fn is None:
            return dbapi.connect(*arguments, **options)
        connection = await_only(async_creator_fn(*arguments, **options))
        return _in_thread(lambda: connection)


class _ExecutionContext(PhantomExecutionContext):
    def create_server_side_cursor(self) -> Any:
        return self._dbapi_connection.cursor(is_streaming=True)


class AsyncPhantomDialect(BaseDialect):
    """The dialect over connections whose calls are awaited."""

    is_async = True
    has_terminate = True
    supports_statement_cache = True
    supports_server_side_cursors = True
    execution_ctx_cls = _ExecutionContext

    @classmethod
    def import_dbapi(cls) -> Any:
        return _Driver()

    @classmethod
    def get_pool_class(cls, _url: URL) -> type[AsyncAdaptedQueuePool]:
        return AsyncAdaptedQueuePool

    def connect(self, *arguments: object, **options: object) -> Any:
        database = options.get("database")
        if options.get("shared") or (isinstance(database, str) and "://" in database):
            return _Connection(super().connect(*arguments, _driver=_GreenletDriver(), **options), _InLoop())
        return _in_thread(lambda: super(AsyncPhantomDialect, self).connect(*arguments, **options))

    def do_terminate(self, connection: Any) -> None:
        connection.terminate()

    def get_driver_connection(self, connection: Any) -> Any:
        return connection._connection
