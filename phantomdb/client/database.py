"""The API of phantomdb.open() for a database in another process: the same names, arguments, results and errors.

    db = phantomdb.connect("shop")                             a folder; the first program starts a server for it
    db = phantomdb.connect("phantomdb://127.0.0.1:8643")       a server: phantomdb serve DIR --node-port 8643
"""
from __future__ import annotations

import io
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from phantomdb.client.connection import Connections, ServerConnection
from phantomdb.client.files import copy_of
from phantomdb.client.files import run as copied
from phantomdb.client.key_values import RemoteKeyValue
from phantomdb.client.servers import target_of
from phantomdb.client.streams import RemoteSubscription, batch_of, live_update_of, row_batch_of
from phantomdb.client.turns import Turns
from phantomdb.core.errors import PhantomError, RetryableConflict, TransactionClosed
from phantomdb.core.instead import DATABASE, hide, missing
from phantomdb.core.query.errors import FeatureNotSupported
from phantomdb.core.query.result import Result
from phantomdb.core.resource import Resource
from phantomdb.core.storage.transactions import Isolation, run
from phantomdb.protocol.errors import AnswerLost, NotSendable
from phantomdb.protocol.servers import Target
from phantomdb.protocol.types import type_of_wire

if TYPE_CHECKING:
    from phantomdb.client.documents import RemoteCollection, RemoteDocuments
    from phantomdb.core.query.live import LiveUpdate
    from phantomdb.core.storage.feed import Batch
    from phantomdb.core.tables.changes import RowBatch
    from phantomdb.frontends.graphql.frontend import GraphqlResult

T = TypeVar("T")
RUN_TIMEOUT_S = 30.0
_ANSWER_ITEMS = 10                       # of a "rows" answer; the settings follow only if they have changed


class EmbeddedOnly(PhantomError, AttributeError):
    """Only the process that has the database open can do this."""

    code = "embedded_only"


# What a client lacks, and what to use instead.
INSTEAD = {
    "options": "the options are set by the server's arguments; stats() has its figures",
    "queries": "sql(), graphql() and collection() ask the server's engine",
    "session": "each thread gets one automatically; phantomdb.dbapi.connect() opens more",
    "frontend": "sql(), graphql() and documents are available; other frontends are in the server's process",
    "ingest": "load() adds rows, and kv.write() keys"}


def connect(target: str | os.PathLike[str], *, key: str = "") -> RemoteDatabase:
    """A database that any number of programs use at a time. `target` is its folder or the address of its servers,
    phantomdb://[KEY@]host[:port][,host...][/name][?server=KEY]; see docs/clients.md. `key` is the API key, as in the
    URL. Raises ConnectionLost, DatabaseLocked or Unauthorized."""
    return RemoteDatabase(target_of(target, key=key))


class QueryMethods(Resource):
    """The query methods that a database and a transaction share."""

    _connections: Connections

    def _connection(self) -> ServerConnection:
        raise NotImplementedError

    def __getattr__(self, name: str) -> NoReturn:
        if name in INSTEAD:
            raise EmbeddedOnly(f"{name} is for the process that has the database open; here, {INSTEAD[name]}")
        missing(self, name, DATABASE, f"collection({name!r}), if it is one")

    def sql(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> Result:
        """Runs SQL, like Database.sql()."""
        connection = self._connection()
        cached = connection.texts.get(text)
        try:
            if cached is not None:
                number, names, types = cached
                answer = connection.call("run", number, parameters)
            else:
                if (copy := copy_of(text, parameters)) is not None:
                    return copied(connection, copy)
                names = types = None
                answer = connection.call("sql", text, parameters)
        except NotSendable as error:
            raise FeatureNotSupported(str(error)) from None
        connection.notices, connection.state = answer[7], answer[8]
        if len(answer) > _ANSWER_ITEMS:
            connection.settings = answer[_ANSWER_ITEMS]
        if answer[1] is not None:
            names, types = tuple(answer[1]), tuple(map(type_of_wire, answer[2]))
            if cached is not None and connection.texts.get(text) is cached:  # same link, but the table has changed
                connection.texts[text] = cached[0], names, types
        if answer[9] is not None:
            connection.texts[text] = answer[9], names, types
        rows = answer[3]
        if rows is None:
            return Result(tag=answer[4], row_count=answer[5])
        if answer[6] is not None:
            rows = connection.with_rest(rows, answer[6], text, parameters)
            if rows[0].__class__ is bytes:
                from phantomdb.core.query.vector.arrow_results import ReceivedRows
                return Result(names or (), types or (), None, ReceivedRows(names or (), types or (), rows), answer[4],
                              answer[5])
        return Result(names or (), types or (), rows, None, answer[4], answer[5])

    def graphql(self, text: str, variables: Mapping[str, Any] | None = None, operation_name: str | None = None
                ) -> GraphqlResult:
        """Runs a GraphQL operation, like Database.graphql()."""
        import msgspec

        from phantomdb.frontends.graphql.frontend import GraphqlResult
        json = self._connection().call("graphql", text, variables, operation_name)[1]
        response = msgspec.json.decode(json)
        return GraphqlResult(json, response.get("errors"), response.get("extensions"))

    def collection(self, name: str) -> RemoteCollection:
        """The collection `name`, with the methods of PyMongo's collections."""
        return self.documents.collection(name)

    @property
    def documents(self) -> RemoteDocuments:
        from phantomdb.client.documents import RemoteDocuments
        return RemoteDocuments(self._connection, self._connections)


class RemoteTransaction(QueryMethods):
    """An atomic, isolated unit of work. One thread at a time may use it."""

    def __init__(self, connections: Connections, isolation: Isolation, turn: int | None = None, holds: bool = False
                 ) -> None:
        self._connections, self.isolation = connections, isolation
        self._own: ServerConnection | None = connections.take()
        self.commit_timestamp: int | None = None
        try:
            self.snapshot_timestamp: int = self._call("begin", isolation, turn, *((True,) if holds else ()))
            self._own.is_inside = True
        except BaseException:
            self._leave()
            raise
        self.age = self.snapshot_timestamp
        self.kv = RemoteKeyValue(self._connection)

    def _connection(self) -> ServerConnection:
        if self._own is None:
            raise TransactionClosed
        return self._own

    def _wait_out(self, _conflict: RetryableConflict, _timeout_s: float) -> bool:
        """For run(): retry without waiting for the conflicting transaction, since the next attempt takes turns
        instead."""
        return True

    def _begin_holding(self, _function: Callable[..., Any]) -> None:
        """For run(): nothing to do, as "begin" has already told the server."""

    def _call(self, name: str, *arguments: Any) -> Any:
        """Make a call that begins or ends the transaction. After Ctrl-C the server may or may not still have it, so the
        connection is closed instead of reused."""
        connection = self._connection()
        try:
            return connection.call(name, *arguments)[1]
        except BaseException as error:
            if connection.was_interrupted or not isinstance(error, Exception):
                connection.close()
            raise

    def _leave(self) -> None:
        connection, self._own = self._own, None
        if connection is not None and connection.is_open:
            connection.is_inside = False
            self._connections.give_back(connection)

    @property
    def is_open(self) -> bool:
        return self._own is not None

    def commit(self) -> int:
        """Applies all writes at once; returns the commit timestamp. RetryableConflict: nothing was applied."""
        self._connection()
        try:
            timestamp: int = self._call("commit")
        finally:
            self._leave()
        self.commit_timestamp = timestamp
        return timestamp

    def rollback(self) -> None:
        """Ends the transaction without effect."""
        if self._own is not None:
            try:
                if self._own.is_open:
                    self._call("rollback")
            finally:
                self._leave()

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """A block whose writes are undone when it raises; the transaction goes on."""
        mark = self._connection().call("mark")[1]
        try:
            yield
        except BaseException:
            if self._own is not None and self._own.is_open:
                self._own.call("rollback_to", mark)
            raise

    def __enter__(self) -> RemoteTransaction:
        self._connection()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 traceback: TracebackType | None) -> None:
        if kind is not None:
            self.rollback()
        elif self.is_open:
            self.commit()

    def __del__(self) -> None:
        if getattr(self, "_own", None) is not None:
            self._own.close()                                # type: ignore[union-attr] # the server rolls it back


hide(RemoteTransaction, "age")


class RemoteDatabase(QueryMethods):
    """Made by phantomdb.connect(). Threads may share it: each gets its own session."""

    def __init__(self, target: Target) -> None:
        self._connections, self.path, self._turns = Connections(target), target.name, Turns()
        self.kv = RemoteKeyValue(self._connections.of_thread, self._connections.take)
        self._connections.of_thread()                        # errors are raised here

    def _connection(self) -> ServerConnection:
        return self._connections.of_thread()

    def _call(self, method: str, *arguments: Any) -> Any:
        return self._connection().call("database", method, *arguments)[1]

    @property
    def timestamp(self) -> int:
        """Commit timestamp of the newest visible commit."""
        timestamp: int = self._connection().call("timestamp")[1]
        return timestamp

    def transaction(self, *, isolation: Isolation = "serializable") -> RemoteTransaction:
        """A new transaction; strictly serializable unless isolation="snapshot"."""
        return RemoteTransaction(self._connections, isolation)

    def run(self, function: Callable[[RemoteTransaction], T], *, isolation: Isolation = "serializable",
            timeout_s: float = RUN_TIMEOUT_S) -> T:
        """Calls `function(txn)`, commits and returns its result; retries on a conflict. After a conflict, calls of this
        function take turns across all programs, and other transactions wait for them unless they are slow."""
        turns = self._turns

        def begin(age: int | None) -> Any:
            turn = turns.number(function, has_failed=age is not None)
            return RemoteTransaction(self._connections, isolation, turn, turn is not None and turns.may_hold(function))

        def timed(transaction: Any) -> T:
            started = time.monotonic()
            try:
                return function(transaction)
            finally:
                turns.note(function, time.monotonic() - started)

        return run(begin, timed, timeout_s=timeout_s)

    def live(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> RemoteSubscription[LiveUpdate]:
        """The result of a SQL query, kept up to date, like Database.live()."""
        return RemoteSubscription(self._connections.take(), "live", (text, parameters), live_update_of)

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> RemoteSubscription[Batch]:
        """Committed batches of keys and values, in commit order, like Database.watch()."""
        return RemoteSubscription(self._connections.take(), "watch", (from_ts,), batch_of, timeout_s, 0)

    def changes(self, tables: Iterable[str] | None = None, since: int | None = None, *, timeout_s: float | None = None
                ) -> RemoteSubscription[RowBatch]:
        """Commits that changed rows of tables, decoded, like Database.changes()."""
        names = None if tables is None else list(tables)
        return RemoteSubscription(self._connections.take(), "changes", (names, since), row_batch_of, timeout_s, 1)

    def outcome(self, identity: str) -> bool:
        """Whether a call with an unknown outcome took effect; `identity` is the `id` of its CommitUnknown. Raises
        AnswerLost if that is no longer known, after a day or so."""
        session, _, number = identity.partition("-")
        return self._connection().call("outcome", bytes.fromhex(session), int(number))[1] is not None

    def create_collection(self, name: str, **options: Any) -> RemoteCollection:
        return self.documents.create_collection(name, **options)

    def list_collection_names(self) -> list[str]:
        return self.documents.list_collection_names()

    def load(self, table: str, data: Any, columns: Sequence[str] | None = None, *, schema: str = "public",
             create: bool = False, **form: Any) -> int:
        """Adds the rows of an Arrow table or reader, a pandas or polars frame, or a file, like Database.load()."""
        if isinstance(data, str | os.PathLike):
            return self._load_file(table, os.fspath(data), columns, schema, create, form)
        import pyarrow as pa

        from phantomdb.core.query.transfer.load import reader_of
        reader = reader_of(data)
        if create:
            from phantomdb.core.query.transfer.load import new_table
            reader, definition = new_table(table, reader, columns, schema)
            self.sql(definition)
        sink, row_count = io.BytesIO(), 0
        with pa.ipc.new_stream(sink, reader.schema) as writer:
            for batch in reader:
                writer.write_batch(batch)
                row_count += batch.num_rows
        named = None if columns is None else list(columns)
        with suppress(AnswerLost):                           # all rows were added, or the error would differ
            row_count = self._connection().call("load", table, sink.getvalue(), named, schema)[1]
        return row_count

    def _load_file(self, table: str, path: str, columns: Sequence[str] | None, schema: str, create: bool,
                   form: Mapping[str, Any]) -> int:
        from phantomdb.client.files import import_
        from phantomdb.core.query.transfer.files import opened
        from phantomdb.core.query.transfer.importing import load_path
        with opened(path) as file:
            return load_path(lambda job: import_(self._connection(), file, job, lambda _count: None), table, path,
                             columns, schema, create, form)

    def stats(self) -> dict[str, Any]:
        """Figures of the server's database."""
        stats: dict[str, Any] = self._call("stats")
        return stats

    def sync(self) -> None:
        self._call("sync")

    def flush(self) -> None:
        self._call("flush")

    def compact(self) -> None:
        self._call("compact")

    def verify(self, progress: Callable[[str, int, int], object] | None = None) -> dict[str, int]:
        if progress is not None:
            raise EmbeddedOnly("verify() cannot report progress here; `phantomdb verify` shows it")
        counts: dict[str, int] = self._call("verify")
        return counts

    def checkpoint(self, path: str | os.PathLike[str], since: str | os.PathLike[str] | None = None) -> None:
        """Copies the database to `path` on the server's machine. `since` is an earlier copy there, whose files it
        shares."""
        paths = (path,) if since is None else (path, since)
        self._call("checkpoint", *(os.path.abspath(os.fspath(one)) for one in paths))

    def close(self) -> None:
        """Ends the connections; the database stays open for others."""
        self._connections.close()

    def __enter__(self) -> RemoteDatabase:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 traceback: TracebackType | None) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<phantomdb.connect({self.path!r}){' closed' if self._connections.is_closed else ''}>"


__all__ = ["EmbeddedOnly", "RemoteDatabase", "RemoteTransaction", "RetryableConflict", "connect"]
