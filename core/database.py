"""The embedded database as a program holds it: keyspace, snapshots, transactions, upkeep."""
from __future__ import annotations

import contextlib
import os
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from phantomdb.core._ext.storage.keyspace import KeySpace, Snapshot
from phantomdb.core.catalog.keys import CATALOG_PREFIX
from phantomdb.core.catalog.upkeep import NO_UPKEEP
from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.core.instead import DATABASE, KEY_VALUE, lead, missing
from phantomdb.core.instance import KV_PREFIX, Use, use
from phantomdb.core.storage.transactions import Isolation, run
from phantomdb.core.options import Options
from phantomdb.core.resource import Resource
from phantomdb.core.roles import Role
from phantomdb.core.storage.timestamps import AsOf, timestamp_of
from phantomdb.core.transactions import Transaction

if TYPE_CHECKING:
    from phantomdb.core.frontend_types import GraphqlResponse
    from phantomdb.core.query.engine import QueryEngine
    from phantomdb.core.query.live import LiveQuery
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.session import Session
    from phantomdb.core.storage.store import LocalStore
    from phantomdb.core.tables.live import ChangeStream

T = TypeVar("T")

RUN_TIMEOUT_S = 30.0


class KeyValue(Resource, KeySpace):
    """`db.kv`: ordered bytes to bytes. get, put, delete, multi_get, write, scan, delete_range are inherited."""

    def __init__(self, use: Use) -> None:
        super().__init__(use.instance.store.engine, KV_PREFIX)
        self._use = use                                          # keeps it open as long as the keyspace is used

    def snapshot(self, as_of: AsOf = None) -> Snapshot:
        """The keyspace as of now, or as of an earlier moment inside the retention window."""
        timestamp = timestamp_of(as_of)
        if timestamp and not isinstance(as_of, int):
            self._use.instance.store.check_moment(timestamp)
        return self.snapshot_at(timestamp)

    def compact(self) -> None:
        """Merges everything into the bottom level."""
        self._use.instance.store.compact()


lead(KeyValue, KEY_VALUE)


class _Closed:
    """Stands for the store and the keys of a database that was closed while others in this process go on using it."""

    is_closed = True

    def __init__(self, store: LocalStore) -> None:
        self.home, self.options = store.home, store.options

    def check_usable(self) -> NoReturn:
        raise DatabaseClosed

    def __getattr__(self, name: str) -> NoReturn:
        raise DatabaseClosed


class Database(Resource):
    """An open database. All threads may share it; use it in a `with` statement or close() it. Who opens a folder that
    this process has open gets one of its own on the same store, which closes with the last of them."""

    store: LocalStore
    kv: KeyValue

    def __init__(self, path: str | os.PathLike[str], options: Options | None = None) -> None:
        self._use = use(path, options)
        self._instance = self._use.instance
        self.store, self.kv = self._instance.store, KeyValue(self._use)
        self._mutex = threading.Lock()
        self._threads = threading.local()                        # the session of each
        self._sessions: weakref.WeakSet[Session] = weakref.WeakSet()     # all of them; guarded by the mutex

    @property
    def path(self) -> str:
        return self.store.home

    @property
    def options(self) -> Options:
        return self.store.options

    @property
    def timestamp(self) -> int:
        """Commit timestamp of the newest visible commit."""
        self.store.check_usable()
        return int(self.store.engine.visible_timestamp)

    def transaction(self, *, isolation: Isolation = "serializable") -> Transaction:
        """A new transaction; strictly serializable unless `isolation` says less (docs/transactions.md)."""
        return Transaction(self.store, KV_PREFIX, isolation, None, self._instance, self._use)

    def run(self, function: Callable[[Transaction], T], *, isolation: Isolation = "serializable",
            timeout_s: float = RUN_TIMEOUT_S) -> T:
        """Calls `function(txn)`, commits and returns its result; starts again on a conflict. The function must
        therefore have no effect besides those on the transaction."""
        return run(lambda age: Transaction(self.store, KV_PREFIX, isolation, age, self._instance, self._use), function,
                   timeout_s=timeout_s)

    @property
    def queries(self) -> QueryEngine:
        """What sessions share; made when the first one needs it."""
        self.store.check_usable()
        return self._instance.queries

    def session(self, name: str = "main", user: str = "phantomdb", role: Role = Role.ADMIN) -> Session:
        """A new session on the database `name` in it: for frontends. Programs use sql() or phantomdb.dbapi."""
        from phantomdb.core.query.session import Session
        return Session(self, name, user, role)

    def sql(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> Result:
        """Runs SQL: the statements of a text in a transaction of their own, unless it begins one. Parameters are `?`,
        `$1` or `:name`. Each thread has a session to itself."""
        execute: Callable[..., Result] | None = getattr(self._threads, "sql", None)
        if execute is None:
            execute = self._threads.sql = self.frontend("sql").execute
        return execute(text, parameters)

    def graphql(self, text: str, variables: Mapping[str, Any] | None = None, operation_name: str | None = None
                ) -> GraphqlResponse:
        """Runs a GraphQL operation on the schema that the tables make: the result has `.data`, `.errors`, and `.json`,
        the whole response as bytes."""
        result: GraphqlResponse = self.frontend("graphql").execute(text, variables, operation_name)
        return result

    def collection(self, name: str) -> Any:
        """The collection `name`, or a SQL table as one, with the methods of PyMongo's collections. All threads may
        share it: each call runs in the session of its thread."""
        return self.documents.collection(name)

    def create_collection(self, name: str, **options: Any) -> Any:
        """A collection with options, such as `validator={"$jsonSchema": ...}`. One without is made by its first
        document."""
        return self.documents.create_collection(name, **options)

    def list_collection_names(self) -> list[str]:
        """Of collections and tables."""
        names: list[str] = self.documents.list_collection_names()
        return names

    @property
    def documents(self) -> Any:
        """All collections: create_collection(), list_collection_names() and what else PyMongo's databases have."""
        return self.frontend("document")._for_threads(self._thread_session)

    def frontend(self, name: str) -> Any:
        """The frontend `name` over this thread's session. All frontends share that session, and so the transaction
        that one of them may have begun."""
        return self._thread_session().frontend(name)

    def _thread_session(self) -> Session:
        """The session of the thread that calls."""
        session: Session | None = getattr(self._threads, "session", None)
        if session is None:
            self.store.check_usable()
            session = self._instance.session()
            with self._mutex:
                self._sessions.add(session)
            self._threads.session, self._threads.end = session, _End(session)
        return session

    def load(self, table: str, data: Any, columns: Sequence[str] | None = None, *, schema: str = "public",
             create: bool = False, **form: Any) -> int:
        """Adds the rows of an Arrow table or reader, a pandas or polars frame, or anything else with
        __arrow_c_stream__ to a table; how many. All become visible at once, or none does. Columns go by name, or in the
        order of `columns`; those not given get their defaults. `create`: where there is no such table, one is
        made with the columns of the data. Errors as of INSERT; LimitExceeded.

        `data` may be the path of a file; how it is written is found out, or said as `phantomdb import` takes it:
        load("sale", "sale.csv.gz", dates="dmy"). What was guessed is a warning (FileGuess)."""
        if isinstance(data, str | os.PathLike):
            from phantomdb.core.query.transfer.importing import Importer, Quiet, load_path
            return load_path(lambda job: Importer(self.frontend("sql"), job, Quiet).run(), table, os.fspath(data),
                             columns, schema, create, form)
        from phantomdb.core.query.transfer.load import load, new_table
        if create:
            data, definition = new_table(table, data, columns, schema)
            self.sql(definition)
        return load(self.session(), table, data, columns, schema=schema)

    def stats(self) -> dict[str, Any]:
        """Figures of the moment: levels, amplification, memory, counters."""
        result = self.store.stats()
        upkeep = self._instance.parts().get("upkeep")
        result.update(NO_UPKEEP if upkeep is None else upkeep.figures())
        return result

    def sync(self) -> None:
        """Everything committed so far is on disk when it returns, whatever the durability."""
        self.store.sync()

    def flush(self) -> None:
        """Brings everything committed so far into tables."""
        self.store.flush()

    def compact(self) -> None:
        """Merges everything into the bottom level and drops what nobody can read any more."""
        self.store.compact()

    def checkpoint(self, path: str | os.PathLike[str], since: str | os.PathLike[str] | None = None) -> None:
        """A second database at `path` (which must not exist) with the state of now; tables are shared by hard links,
        so it costs little time and space. On another file system they are copied, but for those that an earlier copy
        `since` has, too."""
        from phantomdb.core.maintenance import checkpoint
        checkpoint(self.store, path, since)

    def verify(self, progress: Callable[[str, int, int], None] | None = None) -> dict[str, int]:
        """Reads and checks every byte of tables and value files, and whether the indexes of tables have the entries of
        their rows; CorruptionError names the first damage."""
        from phantomdb.core.maintenance import verify_store
        counts = verify_store(self.store, progress)
        if any(True for _ in KeySpace(self.store.engine, CATALOG_PREFIX).scan(None, None, False, 1)):
            from phantomdb.core.tables.agreement import check_tables
            with self.transaction(isolation="snapshot") as transaction:
                counts.update(check_tables(self.queries.tables.rows(transaction)))
        return counts

    def ingest(self, pairs: Iterable[tuple[bytes, bytes]]) -> int:
        """Adds sorted, distinct (key, value) pairs as finished tables, past log and memtable; all become visible at
        once. Returns how many there were."""
        return self.store.ingest(KV_PREFIX, pairs)

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> Iterator[Any]:
        """Committed batches in commit order: those after `from_ts` (default: after now), then live ones as they
        come. Ends after `timeout_s` without a commit; None waits for ever."""
        from phantomdb.core.storage.feed import watch
        return watch(self.store, KV_PREFIX, from_ts, timeout_s)

    def changes(self, tables: Iterable[str] | None = None, since: int | None = None, *,
                timeout_s: float | None = None) -> ChangeStream:
        """watch() for tables: commits that changed rows of `tables` ("item" or "schema.item"; None: any), decoded, each
        row as it was and as it is. `since` is the timestamp of the last batch that was seen (None: from now on).
        UndefinedTable; FeedLost: `since`, or the reader, is too far back."""
        from phantomdb.core.tables.live import ChangeStream
        wanted = None if tables is None else self.queries.table_ids(tables)
        return ChangeStream(self.queries.live, wanted, since, timeout_s)

    def live(self, text: str, parameters: Sequence[Any] | Mapping[str, Any] = ()) -> LiveQuery:
        """The result of a SQL query, kept up to date: first the whole of it, then what has changed in it, after each
        commit that matters to it. Iterate over it, or phantomdb.aio.each() does in asyncio; close() ends it. Errors of
        the query."""
        query: LiveQuery = self.frontend("sql").live(text, parameters)
        return query

    def close(self) -> None:
        """Waits for calls in flight, flushes, and closes all files. Closing twice is fine; after Ctrl-C, the second one
        ends what the first began."""
        if self._instance.store.engine.in_child:
            return
        if not self.store.is_closed:
            with self._mutex:
                sessions = list(self._sessions)
            for session in sessions:
                session.close()
        self._use.close()
        if not self._instance.store.is_closed:
            self._threads = threading.local()
            self.store = self.kv = _Closed(self._instance.store)     # type: ignore[assignment]

    def __enter__(self) -> Database:
        self.store.check_usable()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 traceback: TracebackType | None) -> None:
        self.close()

    def __getattr__(self, name: str) -> NoReturn:
        missing(self, name, DATABASE, f"collection({name!r}), if it is one")

    def __repr__(self) -> str:
        return f"<phantomdb.Database {self.path!r}{' closed' if self.store.is_closed else ''}>"


class _End:
    """Of a thread: what it has locked is free then, and what it has begun is rolled back. Its session alone would wait
    for the garbage collector."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def __del__(self) -> None:
        if self._session.engine.store.is_closed:
            return
        with contextlib.suppress(PhantomError):
            self._session.close()
