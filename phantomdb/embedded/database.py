"""The embedded database as a program uses it: keys and values, snapshots, transactions, queries, maintenance."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, NoReturn, TypeVar, Unpack

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import DatabaseClosed, InvalidArgument
from phantomdb.core.storage.file_names import MEMORY
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.timestamps import AsOf
from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation, TransactionKeyValue, run
from phantomdb.core.support.blocks import enclosing
from phantomdb.core.support.resource import Resource
from phantomdb.embedded.methods import SessionMethods
from phantomdb.embedded.thread_sessions import Sessions, ThreadSession
from phantomdb.embedded.transactions import Transaction
from phantomdb.query.catalog.keys import CATALOG_PREFIX
from phantomdb.query.catalog.maintenance import NO_MAINTENANCE
from phantomdb.query.roles import OWNER, AnyRole, Role, claims_text, role_named
from phantomdb.query.support.hints import DATABASE, KEY_VALUE, hide, lead, missing
from phantomdb.query.support.thread_locals import inherited_local

if TYPE_CHECKING:
    from opentelemetry.trace import TracerProvider

    from phantomdb.core.storage.options import Options
    from phantomdb.core.storage.options.arguments import OptionArguments
    from phantomdb.core.storage.store import Store
    from phantomdb.embedded.instance import Use
    from phantomdb.embedded.session_transactions import SessionKeyValue
    from phantomdb.embedded.sessions import ProgramSession
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.plugins.responses import GraphqlResponse
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")


class KeyValue(Resource, KeySpace):
    """`db.kv`: an ordered map from bytes to bytes, with get, put, delete, multi_get, write, scan and delete_range."""

    def __init__(self, use: Use, threads: threading.local) -> None:
        super().__init__(use.instance.store.engine, KV_PREFIX)
        self._use, self._threads = use, threads  # keeps the database open while this object lives

    def _keys_of_caller(self, thread: ThreadSession) -> TransactionKeyValue | SessionKeyValue | None:
        """KeySpace asks this inside any block, and if the thread's session has a say. The result gets the call."""
        transaction: Transaction | None = enclosing(thread)
        if transaction is not None:
            return transaction.kv
        if (session := thread.session_for_keys()) is None:
            return None
        from phantomdb.embedded import session_transactions as program_transactions

        return program_transactions.SessionKeyValue(session.for_call)

    def _require(self, least: Role) -> Session | None:
        """Checks a call that is part of no transaction. Returns the caller's session, if that has a say."""
        thread: ThreadSession | None = getattr(self._threads, "own", None)
        if thread is None or (session := thread.session_for_keys()) is None:
            return None
        session.require_keys(least)
        return session

    def snapshot(self, as_of: AsOf = None) -> Snapshot:
        """A read-only view of the keys as they are now, or as of an earlier time inside the retention window."""
        self._require(Role.READER)
        return self._use.instance.store.snapshot(as_of)

    def compact(self) -> None:
        """Merges everything into the bottom level."""
        self._use.instance.store.compact()


lead(KeyValue, KEY_VALUE)
hide(KeyValue, "changed_since", "check_open", "engine", "snapshot_at")


class _Closed:
    """Replaces `store` and `kv` of a closed Database whose store is still used by others in this process."""

    is_closed = True

    def __init__(self, store: Store) -> None:
        self.home, self.options = store.home, store.options

    def check_usable(self) -> NoReturn:
        raise DatabaseClosed

    def __getattr__(self, name: str) -> NoReturn:
        raise DatabaseClosed


class Database(Resource, SessionMethods):
    """An open database. All threads may share it. Use it in a `with` statement, or call close().

    Opening a folder that this process already has open returns another Database on the same store. The store closes
    when the last of them is closed."""

    store: Store
    kv: KeyValue

    def __init__(self, path: str | os.PathLike[str], options: Options | None = None, name: str = "main") -> None:
        self.name = name
        self._use = self._begin_use(path, options)
        self._instance = self._use.instance
        self._threads, self._sessions = inherited_local(), Sessions(self._instance, name)
        self._thread: Callable[[], ThreadSession] = partial(_thread_session_in, self._threads, self._sessions)
        self.store, self.kv = self._instance.store, KeyValue(self._use, self._threads)
        self._at_close: list[Callable[[], object]] = []

    def _begin_use(self, path: str | os.PathLike[str], options: Options | None) -> Use:
        from phantomdb.embedded.instance import use  # a client loads this module for its signatures, and needs no store

        return use(path, options)

    @property
    def path(self) -> str:
        return self.store.home

    @property
    def options(self) -> Options:
        return self.store.options

    @property
    def timestamp(self) -> int:
        """The timestamp of the newest visible commit."""
        self.store.check_usable()
        return self.store.now()

    def transaction(self, *, isolation: Isolation = "serializable") -> Transaction:
        """Begins a transaction with this thread's role and settings. Inside its `with` block, the thread's calls of
        this database belong to it. It is strictly serializable unless `isolation` is "snapshot" or "read committed"
        (docs/data/transactions.md)."""
        return Transaction(self.store, KV_PREFIX, isolation, None, self._use, self._thread)

    def _transaction_at(self, snapshot: int, isolation: Isolation) -> Transaction:
        """A transaction of no thread, for a server's session. A `snapshot` other than 0 continues one that another node
        has begun, and that has done nothing there."""
        return Transaction(self.store, KV_PREFIX, isolation, None, self._use, None, snapshot)

    def run(
        self,
        function: Callable[[Transaction], T],
        *,
        isolation: Isolation = "serializable",
        timeout_s: float = RUN_TIMEOUT_S,
    ) -> T:
        """Calls `function(txn)` in the block of a transaction(), and returns its result. After a conflict it retries
        for up to `timeout_s`, so the function must have no side effects outside the transaction."""
        return run(
            lambda age: Transaction(self.store, KV_PREFIX, isolation, age, self._use, self._thread),
            function,
            timeout_s=timeout_s,
        )

    @property
    def queries(self) -> QueryEngine:
        """The state that sessions share; created when the first session needs it."""
        self.store.check_usable()
        return self._instance.queries

    def session(
        self,
        name: str | None = None,
        user: str | None = None,
        role: AnyRole = Role.ADMIN,
        claims: Mapping[str, object] | str | None = None,
    ) -> ProgramSession:
        """A new session on the database `name`, by default this one, with the rights of `role`, by default the admin's
        (docs/guides/access.md). Policies read `claims`, a mapping or its JSON, as the setting request.jwt.claims.
        `user` is what current_user returns; by default that is the role, if it is one of CREATE ROLE."""
        from phantomdb.embedded import sessions as methods

        role = role_named(role)
        user = user if user is not None else role if isinstance(role, str) else OWNER
        session = methods.ProgramSession(self, self.name if name is None else name, user, role)
        session._log_in(None if claims is None else claims_text(claims))
        return session

    def sql(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs SQL. All statements of `text` run in one transaction, unless the text has its own BEGIN. Parameters are
        written `?`, `$1` or `:name`. Each thread has its own session."""
        thread: ThreadSession = getattr(self._threads, "own", None) or self._thread()
        return (thread.sql or thread.runner_of_sql())(text, parameters).for_programs()

    @property
    def _unread(self) -> list[GraphqlResponse] | None:  # type: ignore[override]
        transaction = _enclosing_transaction(self._threads)
        return None if transaction is None else transaction._unread

    @property
    def documents(self) -> Any:
        """The document database, with create_collection(), list_collection_names() and the other methods of PyMongo's
        databases."""
        from phantomdb.query.plugins import frontend

        return frontend("document").for_threads(self._caller_session)

    def frontend(self, name: str) -> Any:
        """The frontend `name` in this thread's session. All frontends share that session, and with it any transaction
        that one of them has begun."""
        return self._caller_session().frontend(name)

    def _query_engine(self) -> QueryEngine:
        return self.queries

    def _readable_store(self) -> Store:
        self.kv._require(Role.READER)
        return self.store

    def _caller_session(self) -> Session:
        """The session in which a call runs: that of the enclosing transaction, or else the thread's."""
        return self._thread().current()

    def register(self, name: str, data: object) -> None:
        """Lets the admin's SQL read a data frame, or Arrow data, under `name`, until unregister() or close(). Nothing
        is stored, and a table of that name comes first. Raises DatatypeMismatch."""
        from phantomdb.query.loading.queried import repeatable

        self.queries.frames[name] = repeatable(data)

    def unregister(self, name: str) -> None:
        """Undoes register(); an unknown name is harmless."""
        self.queries.frames.pop(name, None)

    def create_function(
        self,
        name: str,
        function: Callable[..., object],
        *,
        parameters: Sequence[object] | None = None,
        returns: object = None,
        volatility: Literal["volatile", "stable", "immutable"] = "volatile",
        batches: bool = False,
        roles: Iterable[AnyRole] = (),
        version: str | None = None,
    ) -> None:
        """Lets SQL and GraphQL call `function` until the database is closed (docs/guides/python-in-sql.md). Its
        annotations give the types, unless `parameters` and `returns` do; one that returns an iterator gives a table.
        With `batches`, or annotations of Arrow's arrays, it gets and returns arrays. Only the admin and `roles` may
        call it. An index needs the `volatility` "immutable", and notices another `version`, by default a digest of the
        code. Raises InvalidArgument."""
        from phantomdb.query.python_functions.registered import described_function
        from phantomdb.query.python_functions.registration import set_functions

        described = described_function(name, function, parameters, returns, volatility, batches, roles, version)
        set_functions(self.queries, name, lambda _before: [described])

    def create_aggregate(
        self,
        name: str,
        aggregate: type,
        *,
        parameters: Sequence[object] | None = None,
        returns: object = None,
        batches: bool = False,
        roles: Iterable[AnyRole] = (),
    ) -> None:
        """Like create_function(), for a class with step(values...) and finalize(), of which each group of rows gets an
        instance."""
        from phantomdb.query.python_functions.registered import described_aggregate
        from phantomdb.query.python_functions.registration import set_functions

        described = described_aggregate(name, aggregate, parameters, returns, batches, roles)
        set_functions(self.queries, name, lambda _before: [described])

    def remove_function(self, name: str) -> None:
        """Undoes create_function() or create_aggregate(); an unknown name is harmless."""
        from phantomdb.query.python_functions.registration import set_functions

        set_functions(self.queries, name, lambda _before: [])

    def stats(self) -> dict[str, Any]:
        """Current statistics: levels, amplification, memory, counters."""
        result = self.store.stats()
        maintenance = self._instance.parts().get("maintenance")
        if not self.store.is_attached:  # else the result has those of the owner
            result.update(NO_MAINTENANCE if maintenance is None else maintenance.statistics())
        if "copies" in self._instance.parts() or self.store.has_column_copies:
            result.update(self.queries.copies.metrics())
        else:
            result.update(column_copies=[], column_copy_bytes=0, column_copies_made=0, column_copy_error=None)
        result.update(shortcuts=self._instance.shortcuts.are_on, slow_paths=dict(self._instance.shortcuts.counts))
        return result

    def trace(self, provider: TracerProvider | None = None) -> None:
        """From now on each statement is a span of OpenTelemetry (docs/operations/monitoring.md).
        The default `provider` is the program's global one."""
        from phantomdb.query.activity.backends import Backends

        try:
            from phantomdb.query.activity.traces import Spans
        except ImportError:
            raise InvalidArgument("traces need OpenTelemetry: pip install 'phantomdb[traces]'") from None
        self.queries.shared(Backends).history.trace = Spans(provider)

    def sync(self) -> None:
        """Waits until everything committed so far is on disk, whatever the `durability` option says."""
        self.store.sync()

    def flush(self) -> None:
        """Writes everything committed so far to table files."""
        self.store.flush()

    def compact(self) -> None:
        """Merges everything into the bottom level and drops the versions that can no longer be read."""
        self.store.compact()

    def checkpoint(
        self,
        path: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        as_of: AsOf = None,
        link: bool = False,
    ) -> None:
        """Backs the database up, as it is now or was at `as_of`, into the new or empty folder `path`. Every byte is
        copied and then checked; damage raises CorruptionError, and leaves no backup. Files that the earlier backup
        `since` has are shared with that one. With `link` the files are shared with the database by hard links, and not
        checked: that is quick at any size, but no protection against a bad disk. A database in memory is saved to the
        disk in this way."""
        from phantomdb.query.memory.commits import spilling_batches

        self._instance.give_back_numbers()  # or the sequences of the copy would skip what is reserved here
        self.store.checkpoint(path, since, as_of, link, spilling_batches(self.store))

    def copy(
        self, /, path: str | os.PathLike[str] = MEMORY, *, as_of: AsOf = None, **options: Unpack[OptionArguments]
    ) -> Database:
        """An independent database with all that is committed here, in memory or in the new folder `path`. The two share
        their table files, so the cost hardly depends on the size (docs/guides/copies.md). `as_of` is a time within
        `retention_s`. The copy has this database's options, except for those given."""
        from phantomdb.core.storage.copying import copy_to_memory

        self.store.check_usable()
        chosen = self._instance.options_of_copy(options)
        if os.fspath(path) == MEMORY:
            self._instance.give_back_numbers()
            chosen = chosen.with_values({"file_system": copy_to_memory(self.store, f"/{MEMORY}", as_of)})
        elif os.fspath(path).startswith(MEMORY):
            raise InvalidArgument(f"a copy in memory has no name: write copy(), not copy({os.fspath(path)!r})")
        else:
            self.checkpoint(path, as_of=as_of, link=True)
        copy = Database(path, chosen, self.name)
        if (tables := self._instance.parts().get("tables")) is not None:
            copy.queries.tables.catalogs.learn_from(tables.catalogs)
            self.queries.pass_registrations_to(copy.queries)
        return copy

    def verify(self, progress: Callable[[str, int, int], None] | None = None) -> dict[str, int]:
        """Checks every byte of the table and value files, and that the indexes of tables agree with their rows.
        CorruptionError names the first damage."""
        counts = self.store.verify(progress)
        if any(True for _ in KeySpace(self.store.engine, CATALOG_PREFIX).scan(None, None, False, 1)):
            from phantomdb.query import context
            from phantomdb.query.tables.agreement import check_tables

            with self._transaction_at(0, "snapshot") as transaction, context.use(self.queries.background_context()):
                counts.update(check_tables(self.queries.tables.rows(transaction)))
        return counts

    def ingest(self, pairs: Iterable[tuple[bytes, bytes]]) -> int:
        """Adds sorted, distinct (key, value) pairs directly as table files, bypassing log and memtable, and returns
        their number. All become visible at once. Raises InvalidTransactionState in a transaction."""
        if (session := self.kv._require(Role.WRITER)) is not None and session.in_transaction:
            from phantomdb.query.errors import InvalidTransactionState

            raise InvalidTransactionState("no rollback undoes ingest(): call it after the end, or use kv.write()")
        return self.store.ingest(KV_PREFIX, pairs)

    def at_close(self, end: Callable[[], object]) -> None:
        """Makes close() call `end` first: for a server in this process that uses this object."""
        self._at_close.append(end)

    def close(self) -> None:
        """Waits for calls in progress, flushes, and closes all files. Calling it again is harmless, and finishes a
        close that Ctrl-C has interrupted."""
        if self._instance.store.engine.in_child:
            return
        while self._at_close:
            self._at_close.pop()()
        if not self.store.is_closed:
            self._sessions.close()
        self._use.close()
        if not self._instance.store.is_closed:
            self._threads = threading.local()
            self._thread = _refuse_closed
            self.store = self.kv = _Closed(self._instance.store)  # type: ignore[assignment]

    def __enter__(self) -> Database:
        self.store.check_usable()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    if not TYPE_CHECKING:  # else a type checker would accept any name

        def __getattr__(self, name: str) -> NoReturn:
            missing(self, name, DATABASE, f"collection({name!r}), if it is one")

    def __repr__(self) -> str:
        return f"<phantomdb.Database {self.path!r}{' closed' if self.store.is_closed else ''}>"


hide(Database, "at_close", "store")


def _thread_session_in(threads: threading.local, sessions: Sessions) -> ThreadSession:
    """Returns the calling thread's."""
    thread: ThreadSession | None = getattr(threads, "own", None)
    if thread is None:
        thread = threads.own = ThreadSession(sessions)
    return thread


def _refuse_closed() -> NoReturn:
    raise DatabaseClosed


def _enclosing_transaction(threads: threading.local) -> Transaction | None:
    thread = getattr(threads, "own", None)
    return None if thread is None else enclosing(thread)
