"""The API of phantomdb.open() for a database in another process: the same names, arguments, results and errors.

db = phantomdb.connect("shop")                             a folder; the first program starts a server for it
db = phantomdb.connect("phantomdb://127.0.0.1:8643")       a server: phantomdb serve DIR --node-port 8643
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from sys import _getframe
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar, cast

from phantomdb.client import api
from phantomdb.client.api import INSTEAD
from phantomdb.client.connection import Connection
from phantomdb.client.key_values import RemoteKeyValue
from phantomdb.client.maintenance import EmbeddedOnly, value_of
from phantomdb.client.pool import Pool
from phantomdb.client.servers import target_of
from phantomdb.client.states import NONE
from phantomdb.client.streams import Feed, RemoteSubscription
from phantomdb.client.threads import Threads
from phantomdb.client.transactions import settings_now
from phantomdb.client.turns import Attempts
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation, finished
from phantomdb.core.support.generators import generator_of_block
from phantomdb.embedded.database import Database
from phantomdb.embedded.methods import ChangeMethods
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.servers import Target
from phantomdb.query.consumers.batches import ConsumerBatch
from phantomdb.query.result import Result
from phantomdb.query.support.savepoints import SavepointGuard
from phantomdb.query.support.signatures import like
from phantomdb.query.tables.changes import RowBatch

if TYPE_CHECKING:
    from phantomdb.client.documents import RemoteDocuments
    from phantomdb.frontends.document.collection import Collection

__all__ = ["INSTEAD", "EmbeddedOnly", "RemoteDatabase", "RemoteTransaction", "RetryableConflict", "connect"]

T = TypeVar("T")


def connect(target: str | os.PathLike[str], *, key: str = "", database: str | None = None) -> RemoteDatabase:
    """A database that any number of programs use at a time. `target` is its folder or the address of its servers,
    phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY]; see docs/guides/clients.md. `key` is the API key, as in
    the URL. Raises ConnectionLost, DatabaseLocked or Unauthorized."""
    return RemoteDatabase(target_of(target, key=key).on(database))


class _Collections(api.QueryMethods):
    def collection(self, name: str) -> Collection:
        """The collection `name`, with the methods of PyMongo's collections."""
        return cast("Collection", self.documents.collection(name))  # it passes the arguments on, whatever they are

    __getitem__ = collection

    @property
    def documents(self) -> RemoteDocuments:
        from phantomdb.client.documents import RemoteDocuments

        return RemoteDocuments(self._source, self._pool)


class RemoteTransaction(api.TransactionMethods, _Collections):
    """An atomic, isolated unit of work. One thread at a time may use it."""

    def __init__(self, pool: Pool, threads: Threads, isolation: Isolation, settings: dict[str, str]) -> None:
        """`settings` are the caller's, in case its session cannot be borrowed."""
        self._pool, self._threads, self.isolation, self._settings = pool, threads, isolation, settings
        self._at_begin: object = None

    def _begin(
        self, turn: int | None = None, holds: bool = False, *, has_block: bool, is_repeated: bool = False
    ) -> Self:
        threads = self._threads
        source = self._source = threads.transaction(self._settings, has_block=has_block)
        beside = None if source.is_borrowed else threads.own
        BLOCKING.finish(source.begin(self.isolation, turn, holds, beside, is_repeated=is_repeated))
        if has_block:
            threads.enter(source)
        elif not source.is_borrowed:
            self._at_begin = self._progress()
        return self

    def _progress(self) -> object:
        """Returns what changes with each call of the transaction or of its thread; None if that thread has no session
        to lend."""
        own = self._threads.current
        if own is None or own.session.transaction is not NONE:
            return None
        return own, own.number, self._source.own().number

    def _connection(self) -> Connection:
        return self._source.own()

    @property
    def kv(self) -> RemoteKeyValue:
        return RemoteKeyValue(self._source)

    def commit(self) -> int:
        """Applies all writes at once; returns the commit timestamp. After RetryableConflict nothing was applied."""
        return BLOCKING.finish(self._source.commit())

    def rollback(self) -> None:
        """Ends the transaction without effect. In the rest of its block, the calls of the database raise
        TransactionClosed."""
        BLOCKING.finish(self._source.rollback())

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """A block whose writes are undone when it raises; the transaction goes on."""
        with SavepointGuard(self._source.guards):
            mark = BLOCKING.finish(self._source.mark())
            try:
                yield
            except BaseException as error:
                BLOCKING.finish(self._source.rollback_to(mark, error))
                raise

    def __enter__(self) -> Self:
        generator, is_managed = generator_of_block(_getframe().f_back)
        may_restart = generator is None and self._at_begin is not None and self._source.block is None
        if may_restart and self._at_begin == self._progress():
            self.rollback()  # unused so far, and a block may borrow the session that holds temporary tables or locks
            self._begin(has_block=True)
        self._threads.enter(self._source, generator, is_managed)
        self._source.awaits_exit = True
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        BLOCKING.finish(self._source.end(error))


class RemoteDatabase(
    api.DatabaseMethods,
    _Collections,
    ChangeMethods[RemoteSubscription[RowBatch], RemoteSubscription[ConsumerBatch[Result]]],
):
    """Made by phantomdb.connect(). Threads may share it: each gets its own session."""

    _source: Threads

    def __init__(self, target: Target) -> None:
        self._pool = Pool(target, BLOCKING)
        self._source = Threads(self._pool)
        self.kv = RemoteKeyValue(self._source, self._pool)
        if target.is_session:  # another thread may be the one that uses it
            self._pool.give_back(BLOCKING.finish(self._pool.take()))
        else:
            self._connection()  # errors are raised here

    def _connection(self) -> Connection:
        return self._source.current or self._source.connection()

    def _settings_now(self) -> dict[str, str]:
        return BLOCKING.finish(settings_now(self._source.current, self._source.inherited()))

    @property
    def timestamp(self) -> int:
        """Commit timestamp of the newest visible commit."""
        timestamp: int = self._source.run(value_of, "timestamp")
        return timestamp

    def _subscription(self, feed: Feed[T]) -> RemoteSubscription[T]:
        return RemoteSubscription(self._pool, feed)

    def _of(self, target: Target) -> Self:
        return cast("Self", RemoteDatabase(target))

    @like(Database.transaction)
    def transaction(self, *, isolation: Isolation) -> RemoteTransaction:
        """That of a session() needs no block to have the session's calls."""
        transaction = RemoteTransaction(self._pool, self._source, isolation, self._settings_now())
        transaction._begin(has_block=self._pool.target.is_session)._source.awaits_exit = False
        return transaction

    def run(
        self,
        function: Callable[[RemoteTransaction], T],
        *,
        isolation: Isolation = "serializable",
        timeout_s: float = RUN_TIMEOUT_S,
    ) -> T:
        """Calls `function(txn)`, commits and returns its result; retries on a conflict. After a conflict, calls of this
        function take turns across all programs, and other transactions wait for them unless they are slow and
        change no definition."""
        attempts = Attempts(self._pool.turns, function, timeout_s)
        settings = self._settings_now()
        while True:
            transaction = RemoteTransaction(self._pool, self._source, isolation, settings)
            with attempts, transaction._begin(*attempts.turn(), has_block=True, is_repeated=True):
                attempts.note_begun()
                if (patience_s := attempts.patience_s) is not None:
                    BLOCKING.finish(transaction._source.limit_waits(patience_s))
                return finished(function(transaction))

    def create_collection(self, name: str, **options: Any) -> Collection:
        collection: Collection = self.documents.create_collection(name, **options)
        return collection

    def list_collection_names(self) -> list[str]:
        names: list[str] = self.documents.list_collection_names()
        return names

    @like(Database.copy)
    def copy(self, /, *arguments: object, **named: object) -> Database:
        """The copy is in this process, and all its files are fetched from the server."""
        database: Database = self._copy(*arguments, **named)
        return database

    def close(self) -> None:
        """Ends the connections; the database stays open for others. Results that the program still has stay
        readable."""
        BLOCKING.finish(self._pool.close(keeps_results=True))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if kind is not None and not issubclass(kind, Exception):  # after Ctrl-C nobody waits for results
            BLOCKING.finish(self._pool.close())
        self.close()

    def __repr__(self) -> str:
        return f"<phantomdb.connect({self.path!r}){' closed' if self._pool.is_closed else ''}>"
