"""The SQLAlchemy dialect for asyncio: what create_async_engine("phantomdb:///data") uses.

Each connection runs its statements in a thread, so that the event loop is not blocked. It has its own thread because a
statement may wait for a lock that another connection holds, and in a shared pool that connection might never get a
thread.
"""
from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, TypeVar

from sqlalchemy.engine import AdaptedConnection
from sqlalchemy.pool import AsyncAdaptedQueuePool
from sqlalchemy.util import await_only

from phantomdb import dbapi
from phantomdb.sqlalchemy_base import BaseDialect, PhantomExecutionContext

if TYPE_CHECKING:
    from sqlalchemy.engine import URL

__all__ = ["AsyncPhantomDialect"]

T = TypeVar("T")


class _Thread:
    """Runs one call after the other."""

    def __init__(self) -> None:
        self._executor = ThreadPoolExecutor(1, "phantomdb-connection")

    def run(self, call: Callable[..., T], *arguments: Any, on_cancel: Callable[[], None] | None = None) -> T:
        """The call's result. SQLAlchemy's greenlet waits for it; the event loop does not."""
        waiting = asyncio.get_running_loop().run_in_executor(self._executor, call, *arguments)
        try:
            return await_only(waiting)
        except asyncio.CancelledError:
            if on_cancel is not None:
                on_cancel()
            raise

    def end(self, last: Callable[[], object] | None = None) -> None:
        """Shut down without waiting; `last` is called after the pending calls."""
        if last is not None:
            self._executor.submit(last)
        self._executor.shutdown(wait=False)


class _Connection(AdaptedConnection):
    """Looks like a connection of phantomdb.dbapi, which SQLAlchemy calls synchronously."""

    __slots__ = ("_thread",)
    _connection: Any                     # a dbapi.Connection

    def __init__(self, connect: Callable[[], dbapi.Connection]) -> None:
        self._thread = _Thread()
        try:
            self._connection = self._thread.run(connect)
        except BaseException:
            self._thread.end()
            raise

    def run(self, call: Callable[..., T], *arguments: Any) -> T:
        return self._thread.run(call, *arguments, on_cancel=self._connection.interrupt)

    def cursor(self, is_streaming: bool = False) -> _Cursor:
        return (_StreamingCursor if is_streaming else _Cursor)(self, self._connection.cursor())

    def execute(self, operation: str, parameters: Any = ()) -> _Cursor:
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
        self._thread.end()

    def terminate(self) -> None:
        """Closes without waiting, even without an event loop, after the connection was lost or a call cancelled."""
        self._connection.interrupt()
        self._thread.end(self._connection.close)

    @property
    def autocommit(self) -> bool:
        return bool(self._connection.autocommit)

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self.run(setattr, self._connection, "autocommit", value)         # it may commit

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
        self._rows: deque[tuple[Any, ...]] = deque()

    @property
    def description(self) -> Any:
        return self._cursor.description

    @property
    def rowcount(self) -> int:
        return self._cursor.rowcount

    @property
    def lastrowid(self) -> None:
        return self._cursor.lastrowid

    @property
    def arraysize(self) -> int:
        return self._cursor.arraysize

    @arraysize.setter
    def arraysize(self, value: int) -> None:
        self._cursor.arraysize = value

    def _execute(self, operation: str, parameters: Any) -> None:
        """In the connection's thread."""
        self._cursor.execute(operation, parameters)
        self._rows = deque(self._cursor.fetchall() if self._cursor.description else ())

    def execute(self, operation: str, parameters: Any = ()) -> _Cursor:
        self._connection.run(self._execute, operation, parameters)
        return self

    def executemany(self, operation: str, rows: Any) -> None:
        self._connection.run(self._cursor.executemany, operation, rows)

    def fetchone(self) -> tuple[Any, ...] | None:
        return self._rows.popleft() if self._rows else None

    def fetchmany(self, size: int | None = None) -> Sequence[tuple[Any, ...]]:
        return [self._rows.popleft() for _ in range(min(self.arraysize if size is None else size, len(self._rows)))]

    def fetchall(self) -> Sequence[tuple[Any, ...]]:
        rows, self._rows = self._rows, deque()
        return list(rows)

    def __iter__(self) -> Iterator[tuple[Any, ...]]:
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
    """For AsyncConnection.stream(): rows are read as they are asked for."""

    def _execute(self, operation: str, parameters: Any) -> None:
        self._cursor.execute(operation, parameters)

    def fetchone(self) -> tuple[Any, ...] | None:
        return self._connection.run(self._cursor.fetchone)

    def fetchmany(self, size: int | None = None) -> Sequence[tuple[Any, ...]]:
        return self._connection.run(self._cursor.fetchmany, size)

    def fetchall(self) -> Sequence[tuple[Any, ...]]:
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
        return _Connection(lambda: connection)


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

    def connect(self, *arguments: Any, **options: Any) -> Any:
        return _Connection(lambda: super(AsyncPhantomDialect, self).connect(*arguments, **options))

    def do_terminate(self, connection: Any) -> None:
        connection.terminate()

    def get_driver_connection(self, connection: Any) -> Any:
        return connection._connection
