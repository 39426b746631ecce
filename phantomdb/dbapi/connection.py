"""The connections and cursors of phantomdb.dbapi."""

from __future__ import annotations

import codecs
import io
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from types import TracebackType
from typing import IO, TYPE_CHECKING, Any, NoReturn, TypeVar

from phantomdb.core.errors import PhantomError
from phantomdb.core.support.resource import Resource
from phantomdb.dbapi.errors import (
    TRANSLATED,
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,  # noqa: A004
    translated,
)
from phantomdb.embedded.database import Database
from phantomdb.query._ext.result import ResultCursor
from phantomdb.query.support.hints import CONNECTION, lead

if TYPE_CHECKING:
    import pandas
    import polars
    import pyarrow as pa

    from phantomdb.core.storage.transactions import Isolation
    from phantomdb.dbapi.repetition import History
    from phantomdb.query.result import Result, Row
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction

T = TypeVar("T")
Parameters = Sequence[Any] | Mapping[str, Any]
_BEGINNINGS = ("begin", "start")  # these begin the transaction themselves


class Connection(Resource):
    """Made by dbapi.connect(). As a context manager it commits at the end of the block, or rolls back on an
    exception; it stays open."""

    Warning, Error, InterfaceError, DatabaseError = Warning, Error, InterfaceError, DatabaseError
    DataError, OperationalError, IntegrityError = DataError, OperationalError, IntegrityError
    InternalError, ProgrammingError, NotSupportedError = InternalError, ProgrammingError, NotSupportedError

    _database: Database | None = None  # None: it is closed
    _history: History | None = None  # the transaction's statements, if conflicts are repeated
    _is_collected = False  # closed by the garbage collector

    def __init__(
        self, database: Database, autocommit: bool, isolation: Isolation, name: str, *, owns_database: bool = True
    ) -> None:
        from phantomdb.query.plugins import frontend

        self._owns_database = owns_database
        try:
            session = database.session(name)
            session.settings.default_isolation = isolation
            if session.catalog.database(name) is None:
                raise ProgrammingError(f'database "{name}" does not exist')
            self._sql = frontend("sql").session(session)
        except TRANSLATED as error:
            raise translated(error) from error
        self._session = session
        self._database = database
        self._autocommit = autocommit

    @property
    def database(self) -> Database:
        """The open database."""
        self._check()
        assert self._database is not None
        return self._database

    @property
    def autocommit(self) -> bool:
        """Whether each statement is a transaction of its own. Setting it commits what is open."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        if value != self._autocommit:
            self.commit()
            self._autocommit = value

    @property
    def closed(self) -> bool:
        """Whether the connection or its database is closed; the database closes itself when Python exits."""
        return self._database is None or self._database.store.is_closed

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self._session.in_transaction

    @property
    def notices(self) -> list[str]:
        """The notices of the last statement."""
        return list(self._sql.notices)

    def cursor(self) -> Cursor:
        if self._database is None:  # as _check(), without the call
            self._check()
        return Cursor(self)

    def execute(self, operation: str, parameters: Parameters = ()) -> Cursor:
        """cursor().execute()"""
        return Cursor(self).execute(operation, parameters)

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> Cursor:
        """cursor().executemany()"""
        self._check()
        return Cursor(self).executemany(operation, rows)

    def commit(self) -> None:
        """Does nothing without a transaction. Raises OperationalError with sqlstate 40001 if another transaction
        changed what this one read; it was rolled back, and may be run again."""
        if self._database is None:
            self._check()
        if self._session.in_transaction:
            try:
                (self._session if self._history is None else self._history).commit()
            except TRANSLATED as error:
                raise translated(error) from error

    def rollback(self) -> None:
        """Without a transaction it does nothing."""
        if self._is_collected:  # collected together with objects that now clean up
            return
        if self._database is None:
            self._check()
        try:
            self._session.rollback()
        except TRANSLATED as error:
            raise translated(error) from error

    def _read(self, function: Callable[[Session, RowTransaction], T]) -> T:
        """Calls `function` the way execute() runs a query. For SQLAlchemy's reflection."""
        self._check()
        try:
            if not self._autocommit and not self._session.in_transaction:
                self._session.begin()
            if self._history is not None:
                self._history.spoil()
            return self._session.run_statement(partial(function, self._session), writes=False)
        except TRANSLATED as error:
            raise translated(error) from error

    def create_function(
        self, name: str, narg: int, func: Callable[..., object] | None, *, deterministic: bool = False
    ) -> None:
        """As in sqlite3, but for all connections to the database: SQL may call `func` with `narg` arguments (-1: any
        number). None removes the function. An index needs a `deterministic` one."""
        self._register(name, narg, func, "immutable" if deterministic else "volatile")

    def create_aggregate(self, name: str, n_arg: int, aggregate_class: type[Any] | None) -> None:
        """As in sqlite3: a class with step() and finalize(). It also serves as a window function."""
        self._register(name, n_arg, aggregate_class, None)

    create_window_function = create_aggregate

    def _register(self, name: str, count: int, target: object, volatility: str | None) -> None:
        from phantomdb.dbapi.functions import register

        try:
            register(self.database.queries, name, count, target, volatility)
        except TRANSLATED as error:
            raise translated(error) from error

    def interrupt(self) -> None:
        """Ends the running query if it scans whole tables; short queries run to their end. Any thread may call this."""
        self._session.interrupt()

    def close(self) -> None:
        """Rolls back what is open. Closing twice is fine."""
        database, self._database = self._database, None
        if database is None:
            return
        try:
            if not database.store.is_closed:
                self._session.close()
        finally:
            if self._owns_database:
                database.close()

    def _check(self) -> None:
        if self._database is None:
            raise InterfaceError("the connection is closed")

    def _begin_for(self, operation: str) -> None:
        """Begins the transaction of a first statement, unless that does it itself."""
        is_own = operation.lstrip()[:5].lower().startswith(_BEGINNINGS)
        if not is_own:
            self._session.begin()
        if self._history is not None:  # it still has the statements of the last transaction
            self._history.calls = None if is_own else []

    def _repeat_conflicts(self) -> None:
        """From now on a transaction that meets a conflict is replayed automatically, provided that each of its
        statements returns what it returned before. Otherwise the conflict is raised as usual."""
        from phantomdb.dbapi.repetition import History

        self._history = History(self._session)

    def __enter__(self) -> Connection:
        self._check()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if kind is None:
            self.commit()
        else:
            self.rollback()

    def __del__(self) -> None:
        if self._database is not None:
            self._is_collected = True
            self.close()


# -------------------------------------------------------------------- cursors


class _Encoded:
    """Presents a text file as a binary one."""

    def __init__(self, file: io.TextIOBase) -> None:
        self._file, self._decoder = file, codecs.getincrementaldecoder("utf-8")()

    def read(self, size: int = -1) -> bytes:
        return self._file.read(size).encode()

    def write(self, data: bytes) -> int:
        self._file.write(self._decoder.decode(data))
        return len(data)


class _NoRowid(NotSupportedError, AttributeError):
    """PEP 249 has programs test for its optional attributes by hasattr(), or by catching NotSupportedError."""


lead(Connection, CONNECTION)


class Cursor(ResultCursor):
    """Made by Connection.cursor(). Runs one statement at a time."""

    __slots__ = ()
    connection: Connection

    @property
    def lastrowid(self) -> NoReturn:
        """Raises NotSupportedError: rows have no rowid, and None would be stored as a key. Use RETURNING."""
        raise _NoRowid("there is no lastrowid: write INSERT ... RETURNING id, and fetch the key by fetchone()")

    def executemany(self, operation: str, rows: Iterable[Parameters]) -> Cursor:
        """Runs a statement that changes rows once for each row of parameters: all or none."""
        if self._is_closed or self.connection._database is None:
            self._refuse()
        self._result, self.rowcount = None, -1
        connection = self.connection
        try:
            if not connection._autocommit and not connection._session.in_transaction:
                connection._begin_for("")
            execute, history = connection._sql.execute_many, None if connection._autocommit else connection._history
            many = list(rows)
            self.rowcount = execute(operation, many) if history is None else history.run(execute, operation, many)
        except TRANSLATED as error:
            raise translated(error) from error
        return self

    def copy_expert(self, sql: str, file: IO[bytes] | io.TextIOBase, size: int = 0) -> None:
        """COPY ... FROM STDIN or TO STDOUT with an open binary or text file, as in psycopg2's recipes for bulk loading.
        `size` has no effect."""
        self.execute(sql, [_Encoded(file) if isinstance(file, io.TextIOBase) else file])

    def _rows(self) -> Result:
        result = self._result
        if self._is_closed or self.connection._database is None:
            self._refuse()
        if result is None or not result.has_rows:
            raise InterfaceError("there is no result to fetch from")
        return result

    def _refuse(self) -> NoReturn:
        raise InterfaceError("the cursor is closed" if self._is_closed else "the connection is closed")

    def _raise(self, error: Exception) -> None:
        """Raises the error of PEP 249 that stands for `error`, if there is one."""
        if isinstance(error, TRANSLATED):
            raise translated(error) from error

    def fetchone(self) -> Row | None:
        """The next row; None when there is none."""
        try:
            return self._rows().fetchone()
        except PhantomError as error:  # a large result of a server is fetched as it is read
            raise translated(error) from error

    def fetchmany(self, size: int | None = None) -> list[Row]:
        """The next `size` rows (None: `arraysize`), or fewer at the end."""
        try:
            return self._rows().fetchmany(self.arraysize if size is None else size)
        except PhantomError as error:
            raise translated(error) from error

    def arrow(self) -> pa.Table:
        """All rows as an Arrow table."""
        try:
            return self._rows().arrow()
        except PhantomError as error:
            raise translated(error) from error

    def pandas(self, *, native: bool = False) -> pandas.DataFrame:
        """All rows as a pandas data frame; see Result.pandas()."""
        try:
            return self._rows().pandas(native=native)
        except PhantomError as error:
            raise translated(error) from error

    def polars(self) -> polars.DataFrame:
        """All rows as a polars data frame."""
        try:
            return self._rows().polars()
        except PhantomError as error:
            raise translated(error) from error

    def __iter__(self) -> Iterator[Row]:
        return self

    def __next__(self) -> Row:
        row = self.fetchone()
        if row is None:
            raise StopIteration
        return row

    def setinputsizes(self, sizes: object) -> None:
        """Does nothing, as PEP 249 allows."""

    def setoutputsize(self, size: object, column: object = None) -> None:
        """Does nothing, as PEP 249 allows."""

    def callproc(self, name: str, parameters: Sequence[object] = ()) -> NoReturn:
        """Raises NotSupportedError: run CALL by execute()."""
        raise NotSupportedError("callproc() is not supported; use execute('CALL name(...)')")

    def nextset(self) -> None:
        """There is one result at most."""
        if self._is_closed or self.connection._database is None:
            self._refuse()

    def __enter__(self) -> Cursor:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
