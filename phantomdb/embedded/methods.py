"""The methods that a database, a session and a transaction have in common.

These are the definitions: the clients derive their methods from them (support/signatures.py).
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Generic, TypeVar, Unpack, cast, overload

if TYPE_CHECKING:
    from phantomdb.core.storage.feed import Batch
    from phantomdb.core.storage.store import Store
    from phantomdb.files.arguments import DialectArguments
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.query.consumers.stream import ConsumerStream  # noqa: F401 - a base class names it
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.feeds.hub import ChangeStream  # noqa: F401 - a base class names it
    from phantomdb.query.live.queries import LiveQuery
    from phantomdb.query.notifications.hub import Listener
    from phantomdb.query.plugins.responses import GraphqlResponse
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.subscription import Subscription

Changes = TypeVar("Changes")
ConsumerChanges = TypeVar("ConsumerChanges")


class QueryMethods:
    """SQL, GraphQL and documents, each passed on to its frontend."""

    __iter__ = None  # else Python would iterate by __getitem__
    _unread: list[GraphqlResponse] | None = None  # the failed mutations of an open transaction; see responses.py

    if TYPE_CHECKING:

        def frontend(self, name: str) -> Any: ...

    def _language(self, name: str) -> Any:
        """frontend() for one call, whose result does not refer to the session."""
        return self.frontend(name)

    def sql(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs SQL, like Database.sql()."""
        result: Result = self._language("sql").execute_stored(text, parameters)
        return result.for_programs()

    def executemany(self, text: str, rows: Iterable[Sequence[object] | Mapping[str, object]]) -> Result:
        """Runs one INSERT, UPDATE, DELETE or MERGE for each row of parameters: for all of them, or for none. The result
        has the total `row_count`, and the rows of RETURNING in the order of the parameters."""
        result: Result = self._language("sql").execute_each(text, list(rows))
        return result.for_programs()

    def graphql(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> GraphqlResponse:
        """Runs a GraphQL operation on the schema that is derived from the tables. The response has `.data`, `.errors`,
        `.json` and raise_for_errors(). If a mutation fails in a transaction and the program reads none of these, the
        commit raises GraphqlFailed."""
        response: GraphqlResponse = self._language("graphql").execute(text, variables, operation_name)
        if self._unread is None or not response.errors:
            return response
        from phantomdb.query.plugins.responses import watched

        return watched(text, response, self._unread)

    def _require_all_read(self) -> None:
        """Called before a commit. Raises the error of a failed mutation that the program has not seen."""
        if self._unread:
            from phantomdb.query.plugins.responses import unread_error

            raise unread_error(self._unread)

    @property
    def documents(self) -> Any:
        """The document database, with drop_collection(), command() and the other methods of PyMongo's databases."""
        return self.frontend("document")

    def collection(self, name: str) -> Collection:
        """The collection or SQL table `name`, with the methods of PyMongo's collections; `db["person"]` is the same.
        All threads may share that of a database: each call runs in the calling thread's session."""
        collection: Collection = self.documents.collection(name)
        return collection

    def __getitem__(self, name: str) -> Collection:
        return self.collection(name)


class TransactionMethods(QueryMethods):
    """The session of a transaction may outlive it. So all that a transaction hands out asks for that session at each
    call, and raises TransactionClosed instead of running outside."""

    _configured: dict[str, object] | None = None  # the frontends whose attributes were set for this transaction

    if TYPE_CHECKING:

        def _open_session(self) -> Session: ...

    def sql(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> Result:
        """Runs SQL, like Database.sql()."""
        result: Result = self._open_session().frontend("sql").execute_stored(text, parameters)
        return result.for_programs()

    def frontend(self, name: str) -> Any:
        """The frontend `name` in this transaction. All frontends see the same rows."""
        self._open_session().frontend(name)
        if name != "document":
            return _FrontendOfTransaction(self, name)
        from phantomdb.query.plugins import frontend

        return frontend(name).for_threads(self._open_session)

    def _frontend(self, name: str) -> object:
        session = self._open_session()
        return (self._configured or {}).get(name) or session.frontend(name)

    def _configure(self, name: str, attribute: str, value: object) -> None:
        """Sets an attribute of a frontend, such as GraphQL's limits, for this transaction alone."""
        from phantomdb.query.plugins import frontend

        session, configured = self._open_session(), self._configured or {}
        if name not in configured:
            self._configured = configured = {**configured, name: frontend(name).session(session)}
        is_implicit, session.is_implicit = session.is_implicit, False  # else it would be set for the database
        try:
            setattr(configured[name], attribute, value)
        finally:
            session.is_implicit = is_implicit


class _FrontendOfTransaction:
    """A proxy of a session's frontend that ends with the transaction."""

    _transaction: TransactionMethods
    _name: str

    def __init__(self, transaction: TransactionMethods, name: str) -> None:
        vars(self).update(_transaction=transaction, _name=name)

    def __getattr__(self, attribute: str) -> object:
        transaction, name = self._transaction, self._name
        member = getattr(transaction._frontend(name), attribute)
        if not callable(member):
            return member

        def call(*arguments: object, **named: object) -> object:
            transaction._open_session()
            return member(*arguments, **named)

        return call

    def __setattr__(self, attribute: str, value: object) -> None:
        self._transaction._configure(self._name, attribute, value)


class ChangeMethods(Generic[Changes, ConsumerChanges]):
    """changes() in a generic class of its own: a ParamSpec carries no overloads, so the clients inherit them."""

    @overload
    def changes(
        self, tables: Iterable[str] | None = None, since: int | None = None, *, timeout_s: float | None = None
    ) -> Changes: ...
    @overload
    def changes(
        self,
        tables: Iterable[str] | None = None,
        since: int | None = None,
        *,
        timeout_s: float | None = None,
        consumer: str,
    ) -> ConsumerChanges: ...
    def changes(
        self,
        tables: Iterable[str] | None = None,
        since: int | None = None,
        *,
        timeout_s: float | None = None,
        consumer: str | None = None,
    ) -> Changes | ConsumerChanges:
        """Like watch(), for tables: yields the commits that changed rows of `tables` ("item" or "schema.item"; None:
        all), with each row before and after the change. `since` is the timestamp of the last batch that the caller has
        seen (None: start now). Raises UndefinedTable, and FeedLost if `since` or the reader is too far behind.
        It has the caller's role and search path; temporary tables have no changes to watch.

        With the name of a `consumer`, the stream begins after the last batch on which ack() was called, however long
        ago (docs/guides/consumers.md). A new consumer begins at `since`. Raises ConsumerLost beyond its bound."""
        assert isinstance(self, SessionMethods)
        if consumer is None:
            return cast("Changes", self._caller_session().change_stream(tables, since, timeout_s))
        from phantomdb.query.consumers.stream import ConsumerStream

        return cast("ConsumerChanges", ConsumerStream(self._caller_session(), self, consumer, tables, since, timeout_s))


class SessionMethods(QueryMethods, ChangeMethods["ChangeStream", "ConsumerStream[Result]"]):
    """What a database and a session have beyond a transaction."""

    name: str  # of the database of CREATE DATABASE in which its calls run

    def _caller_session(self) -> Session:
        """The session in which a call runs."""
        raise NotImplementedError

    def _query_engine(self) -> QueryEngine:
        raise NotImplementedError

    def _readable_store(self) -> Store:
        """The store, if the caller may read its keys. Raises InsufficientPrivilege."""
        raise NotImplementedError

    def load(
        self,
        /,
        table: str,
        data: object,
        columns: Sequence[str] | None = None,
        *,
        schema: str | None = None,
        create: bool = False,
        **dialect: Unpack[DialectArguments],
    ) -> int:
        """Adds rows to a table and returns their number. All become visible at once, or none does. Like COPY, it
        runs in the caller's session and its open transaction, and finds `table` as they do, unless `schema` is given.

        `data` is a list of dicts, a pandas or polars frame, an Arrow table or reader, or anything else with
        __arrow_c_stream__. Columns are matched by name, or taken in the order of `columns`; missing ones get their
        defaults, as does a key that only some dicts lack. With `create`, a table that does not exist is created with
        the columns of the data. Raises the errors of INSERT, and LimitExceeded.

        `data` may also be the path of a file. Its format is detected, or set with the options of `phantomdb import`:
        load("sale", "sale.csv.gz", dates="dmy"). A guess is reported as a FileGuess warning. A value that its column
        would round is refused."""
        session = self._caller_session()
        sql = session.frontend("sql")
        if isinstance(data, str | os.PathLike):
            from phantomdb.files.importing import Importer, Quiet, load_job, loaded_rows

            job = load_job(table, os.fspath(data), columns, schema or "", create, dialect)
            return loaded_rows(Importer(sql, job, Quiet).run())
        from phantomdb.files.arguments import check_load
        from phantomdb.query.loading import load as rows

        check_load(columns, dialect, is_file=False)
        return rows.load(session, table, data, columns, schema=schema or "", execute=sql.execute if create else None)

    def create_collection(self, name: str, **options: object) -> Collection:
        """Creates a collection with options, such as `validator={"$jsonSchema": ...}`. A collection without options
        need not be created: its first document does that."""
        collection: Collection = self.documents.create_collection(name, **options)
        return collection

    def list_collection_names(self) -> list[str]:
        """The names of all collections and tables."""
        names: list[str] = self.documents.list_collection_names()
        return names

    def live(self, text: str, parameters: Sequence[object] | Mapping[str, object] = ()) -> LiveQuery:
        """Subscribes to the result of a SQL query. The first update is the whole result; later ones say what commits
        have changed in it. Iterate over it (in asyncio with phantomdb.aio.each()), and end it with close(). Raises the
        errors of the query."""
        query: LiveQuery = self.frontend("sql").live(text, parameters)
        return query

    def subscribe(
        self, text: str, variables: Mapping[str, object] | None = None, operation_name: str | None = None
    ) -> Subscription[GraphqlResponse]:
        """Begins a GraphQL subscription, and yields its responses like live() (docs/data/graphql-queries.md).
        Raises GraphqlFailed if it is refused. An error that ends it later is its last response."""
        begun: Subscription[GraphqlResponse] = self.frontend("graphql").subscribe(text, variables, operation_name)
        return begun

    def listen(self, *channels: str, timeout_s: float | None = None) -> Listener:
        """Subscribes to what NOTIFY and pg_notify() send on these channels from now on. Iterate over it (in asyncio
        with phantomdb.aio.each()), and end it with close(). Iteration ends after `timeout_s` without a notification."""
        from phantomdb.query.notifications.hub import Listener

        return Listener(self._query_engine(), self.name, channels, None, timeout_s)

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> Iterator[Batch]:
        """Yields committed batches in commit order: those after `from_ts` (default: now), then new ones as they are
        committed. Ends after `timeout_s` without a commit; None waits forever."""
        from phantomdb.query.memory.commits import watch_keys

        return watch_keys(self._readable_store(), from_ts, timeout_s)
