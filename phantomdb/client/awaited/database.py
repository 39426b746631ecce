"""A shared database and its transactions, for asyncio.

    async with phantomdb.aio.connect("shop") as db:
        await db.sql("INSERT INTO item VALUES (?)", [1])
        async with db.transaction() as txn:
            await txn.sql("UPDATE item SET id = 2")

When a task is cancelled, the server stops its running call, and rolls back its transaction.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager
from sys import _getframe
from types import FrameType, TracebackType
from typing import TYPE_CHECKING, Any, NoReturn, Self, TypeVar, cast

from phantomdb.client import api, statements
from phantomdb.client.awaited.driver import ASYNCIO
from phantomdb.client.awaited.streams import AsyncSubscription
from phantomdb.client.awaited.tasks import Tasks
from phantomdb.client.awaited.transactions import AwaitedTransaction
from phantomdb.client.connection import Connection
from phantomdb.client.key_values import KeyReader, KeyValue, RemoteSnapshot, Snapshot
from phantomdb.client.maintenance import value_of
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Awaited
from phantomdb.client.statements import Parameters
from phantomdb.client.streams import Feed
from phantomdb.client.transactions import settings_now
from phantomdb.client.turns import Attempts
from phantomdb.core.storage.timestamps import AsOf
from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation
from phantomdb.core.support.generators import generator_of_block
from phantomdb.embedded import database
from phantomdb.embedded.database import Database
from phantomdb.embedded.methods import ChangeMethods
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.servers import Target
from phantomdb.query.consumers.batches import ConsumerBatch
from phantomdb.query.result import Result, Row
from phantomdb.query.support.signatures import like
from phantomdb.query.tables.changes import RowBatch

if TYPE_CHECKING:
    from phantomdb.client.awaited.documents import AsyncCollection, AsyncDocuments

T = TypeVar("T")


class AsyncKeyValue(KeyValue, Awaited):
    @like(database.KeyValue.snapshot)
    def snapshot(self, as_of: AsOf) -> AsyncSnapshot:
        """async with db.kv.snapshot() as snapshot: await snapshot.get(key)"""
        return AsyncSnapshot(self._snapshot(as_of))


class AsyncSnapshot(KeyReader, Awaited):
    """Awaiting it instead of entering it gives a snapshot whose methods block."""

    _source: Snapshot

    def __init__(self, snapshot: Snapshot) -> None:
        self._source = snapshot

    @property
    def timestamp(self) -> int:
        return self._source.timestamp

    async def __aenter__(self) -> Self:
        await self._source.open()
        return self

    async def __aexit__(self, *error: object) -> None:
        self._source.connection.close()

    def __await__(self) -> Generator[object, None, RemoteSnapshot]:
        snapshot = yield from self._source.open().__await__()
        snapshot.connection.use(BLOCKING)
        return RemoteSnapshot(snapshot)


class _QueryMethods(api.QueryMethods, Awaited):
    async def stream(self, text: str, parameters: Parameters = ()) -> AsyncGenerator[Row, None]:
        """async for row in db.stream("SELECT ..."): like sql(), but it fetches a page at a time."""
        async for row in await self._source.run(statements.rows, text, parameters):
            yield row

    def collection(self, name: str) -> AsyncCollection:
        """The collection `name`, with the methods of PyMongo's collections."""
        return self.documents.collection(name)

    __getitem__ = collection

    @property
    def documents(self) -> AsyncDocuments:
        from phantomdb.client.awaited.documents import AsyncDocuments

        return AsyncDocuments(self._source, self._pool)


class AsyncTransaction(api.TransactionMethods, _QueryMethods):
    """Made by AsyncDatabase.transaction(): async with db.transaction() as txn"""

    _source: AwaitedTransaction

    def __init__(self, pool: Pool, tasks: Tasks, isolation: Isolation) -> None:
        self._pool, self._tasks, self.isolation = pool, tasks, isolation

    if not TYPE_CHECKING:  # else a type checker would accept any name

        def __getattr__(self, name: str) -> NoReturn:
            if name in ("_source", "is_open"):
                raise AttributeError("a transaction must be entered first: async with db.transaction() as txn")
            super().__getattr__(name)

    async def _begin(
        self,
        settings: dict[str, str],
        turn: int | None = None,
        holds: bool = False,
        *,
        is_repeated: bool = False,
        generator: FrameType | None = None,
        is_managed: bool = False,
    ) -> Self:
        sessions = self._tasks.sessions()
        self._source = await sessions.transaction(settings, may_borrow=generator is None)  # its caller goes on
        await self._source.begin(self.isolation, turn, holds, sessions.owner().connection, is_repeated=is_repeated)
        self._source.enter(sessions, generator, is_managed)
        if generator is None:  # else its caller's tasks would inherit them, too
            self._source.pass_settings_on(self._pool)
        return self

    @property
    def kv(self) -> AsyncKeyValue:
        return AsyncKeyValue(self._source)

    async def commit(self) -> int:
        """Applies all writes at once; returns the commit timestamp. After RetryableConflict nothing was applied."""
        return await self._source.commit()

    async def rollback(self) -> None:
        """Ends the transaction without effect."""
        await self._source.rollback()

    def savepoint(self) -> AbstractAsyncContextManager[None]:
        """A block whose writes are undone when it raises; the transaction goes on. The calls and savepoints of tasks
        outside of it wait for its end."""
        return self._source.savepoint()

    async def __aenter__(self) -> Self:
        if "_source" in vars(self) and self.is_open:
            return self
        generator, is_managed = generator_of_block(_getframe().f_back)
        settings = await settings_now(self._tasks.current, self._tasks.inherited())
        return await self._begin(settings, generator=generator, is_managed=is_managed)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self._source.end(error)


class AsyncDatabase(
    api.DatabaseMethods,
    _QueryMethods,
    ChangeMethods[AsyncSubscription[RowBatch], AsyncSubscription[ConsumerBatch[Awaitable[Result]]]],
):
    """Made by phantomdb.aio.connect(); use it with `async with`. Tasks may share it: each gets its own session.
    `awaited` makes such an object for a copy, which takes a server: that is above this package."""

    _source: Tasks

    def __init__(self, target: Target, awaited: Callable[[Database], AsyncDatabase]) -> None:
        self._awaited = awaited
        self._start(target)

    def _start(self, target: Target) -> None:
        self._pool = Pool(target, ASYNCIO)
        self._source = Tasks(self._pool)
        self.kv = AsyncKeyValue(self._source, self._pool)

    async def __aenter__(self) -> Self:
        """Raises ConnectionLost, DatabaseLocked or Unauthorized."""
        if self._pool.is_closed:
            self._start(self._pool.target)
        self._pool.give_back(await self._pool.take())
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Ends the connections; the database stays open for others."""
        await self._pool.close()

    @property
    def timestamp(self) -> Awaitable[int]:
        """await db.timestamp: the timestamp of the newest visible commit"""
        timestamp: Awaitable[int] = self._source.run(value_of, "timestamp")
        return timestamp

    def _subscription(self, feed: Feed[T]) -> AsyncSubscription[T]:
        return AsyncSubscription(feed, self._pool)

    def _of(self, target: Target) -> Self:
        return cast("Self", AsyncDatabase(target, self._awaited))

    @like(Database.transaction)
    def transaction(self, *, isolation: Isolation) -> AsyncTransaction:
        """async with db.transaction() as txn: ..."""
        return AsyncTransaction(self._pool, self._source, isolation)

    def run(
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        *,
        isolation: Isolation = "serializable",
        timeout_s: float = RUN_TIMEOUT_S,
    ) -> Coroutine[object, None, T]:
        """Awaits `function(txn)` in a transaction, and retries after a conflict, like run() of phantomdb.connect(). It
        has the role and settings of the calling task, even if gather() or wait_for() runs it in another."""
        return self._run(function, isolation, timeout_s, self._source.current, self._source.inherited())

    async def _run(
        self,
        function: Callable[[AsyncTransaction], Awaitable[T]],
        isolation: Isolation,
        timeout_s: float,
        caller: Connection | None,
        settings: dict[str, str],
    ) -> T:
        attempts, settings = Attempts(self._pool.turns, function, timeout_s), await settings_now(caller, settings)
        while True:
            with attempts:
                transaction = await self.transaction(isolation=isolation)._begin(
                    settings, *attempts.turn(), is_repeated=True
                )
                attempts.note_begun()
                async with transaction:
                    if (patience_s := attempts.patience_s) is not None:
                        await transaction._source.limit_waits(patience_s)
                    return await function(transaction)

    @like(Database.copy)
    async def copy(self, /, *arguments: object, **named: object) -> AsyncDatabase:
        """async with await db.copy() as copy: ..."""
        return await self._awaited(await self._copy(*arguments, **named)).__aenter__()

    async def create_collection(self, name: str, **options: Any) -> AsyncCollection:
        collection: AsyncCollection = await self.documents.create_collection(name, **options)
        return collection

    async def list_collection_names(self) -> list[str]:
        names: list[str] = await self.documents.list_collection_names()
        return names

    def __repr__(self) -> str:
        return f"<phantomdb.aio.connect({self.path!r}){' closed' if self._pool.is_closed else ''}>"
