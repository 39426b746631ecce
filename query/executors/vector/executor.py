"""The vector executor: it prints a plan as SQL, and DuckDB runs that over Arrow data from a TableProvider.

    VectorExecutor    one DuckDB instance in memory, bounded, spilling into a folder; column copies are attached
      DuckConnection  one connection to it; each running statement has its own             (connections.py)
      VectorResult    Arrow batches as they come, rows made of them                        (results.py)
      Watch           stops a statement from another thread                                (watch.py)

DuckDB sees nothing but the text we print, the Arrow data we register and the copies: reading other files, loading
extensions, finding Python variables by name and changing settings, except the size of a result's buffer, are all
switched off. It is imported when the first statement runs.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import os
import threading
import weakref
from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import database_closed, note_exit
from phantomdb.core.support.stopping import step_aside
from phantomdb.query import context
from phantomdb.query.errors import InvalidTextRepresentation, NumericTooWide, NumericValueOutOfRange
from phantomdb.query.executors.vector.bounds import BoundedTables, Bounds
from phantomdb.query.executors.vector.connections import BATCH_ROWS, DuckConnection, TableProvider
from phantomdb.query.executors.vector.functions import StatementFunctions, VectorFunctions
from phantomdb.query.executors.vector.lowering.expressions import Environment
from phantomdb.query.executors.vector.lowering.plans import Lowered, lower
from phantomdb.query.executors.vector.narrowing import narrowed
from phantomdb.query.executors.vector.results import StorageFailed, VectorResult, is_fatal
from phantomdb.query.executors.vector.watch import Calls, Watch, Watchdog
from phantomdb.query.memory.workspace import Workspace
from phantomdb.query.plans.plan import Query, Sort
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support import interruptible
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.values import Value

if TYPE_CHECKING:
    import duckdb

    from phantomdb.query.executors.vector.profiles import VectorProfile

IDLE_CONNECTIONS_MAX = 8
PRINTED_QUERIES = 200  # queries whose SQL text is cached
RESULT_SHARE = 8  # a result stays in memory up to the limit divided by this
MIBIBYTE = 1 << 20
STOP_TIMEOUT_S = 5.0


class _NeedsWidth(Exception):
    """The attempt of narrowing.py has failed."""


class VectorExecutor:
    """Runs queries in one instance of DuckDB. Any thread may use it, and statements run side by side.
    `temporary_folder`: where DuckDB spills. `copy_folder`: where else it may have files."""

    def __init__(
        self,
        *,
        memory_limit_bytes: int,
        temporary_folder: str | None = None,
        temporary_bytes: int = 0,
        thread_count: int | None = None,
        copy_folder: str | None = None,
    ) -> None:
        self._copy_folder = copy_folder
        self._memory_limit_bytes, self._thread_count = memory_limit_bytes, thread_count
        self._temporary_folder, self._temporary_bytes = temporary_folder, temporary_bytes
        self._workspace = Workspace(memory_limit_bytes // RESULT_SHARE, temporary_bytes, temporary_folder)
        self._lock = threading.Lock()
        self._database: duckdb.DuckDBPyConnection | None = None
        self._functions: VectorFunctions | None = None
        self._idle: list[DuckConnection] = []
        self._printed: Bounded[int, tuple[Query, Lowered]] = Bounded(PRINTED_QUERIES)  # by the query's id
        self._wide: Bounded[int, Query] = Bounded(PRINTED_QUERIES)  # those whose first attempt has failed
        self._watchdog = Watchdog()
        self._watches: set[Watch] = set()  # of statements that have not ended
        self._calls = Calls()
        self._is_closed = False
        _close_at_exit(self)

    def forget_queries(self) -> None:
        self._printed.clear()
        self._wide.clear()

    def used_bytes(self) -> tuple[int, int]:
        """What DuckDB holds now, in memory and in temporary files."""
        with self._lock:
            if self._database is None or self._is_closed:
                return 0, 0
            with self._database.cursor() as cursor:
                held = cursor.execute("SELECT memory_usage_bytes, temporary_storage_bytes FROM duckdb_memory()")
                in_memory, in_files = zip(*held.fetchall(), strict=True)
        return sum(in_memory), sum(in_files)

    def run(
        self,
        query: Query,
        parameters: Sequence[Value],
        provider: TableProvider,
        *,
        cancel: Cancellation | None = None,
        is_streamed: bool = False,
        bounds: Bounds | None = None,
    ) -> VectorResult:
        """Runs a statement to its end. If streamed, runs it up to its first rows; the others are computed on demand,
        and `provider` must give the same rows until then. Of a large result that is not streamed, most is in a file.

        Errors: those of the functions in the statement; StatementTimeout, StatementCancelled; OutOfQueryMemory;
        StatementTooComplex; FeatureNotSupported; what `provider` raises; DatabaseClosed; with `bounds`, OutOfBounds."""
        step_aside()  # DuckDB works without the GIL
        tables = provider if bounds is None else BoundedTables(provider, bounds)
        attempt = partial(self._run, query, parameters, tables, cancel, bounds, is_streamed=is_streamed)
        try:
            return attempt(may_be_stored=True)
        except StorageFailed as failure:
            self._revive()
            result = attempt(may_be_stored=False)
            if not is_streamed:  # a stream may yet come to the same error
                failure.blame_copies()
            return result
        except _NeedsWidth:
            return self.run(query, parameters, provider, cancel=cancel, bounds=bounds)

    def _run(
        self,
        query: Query,
        parameters: Sequence[Value],
        provider: TableProvider,
        cancel: Cancellation | None,
        bounds: Bounds | None,
        *,
        is_streamed: bool,
        may_be_stored: bool,
    ) -> VectorResult:
        with self._calls.one():
            result, lowered = self._begin(query, parameters, provider, cancel, may_be_stored=may_be_stored)
            may_narrow = not is_streamed and result.is_worth_attempts and id(query) not in self._wide
            narrow = narrowed(lowered.sql) if may_narrow else None
            sql = narrow or lowered.sql
            try:
                if bounds is not None:
                    self._watchdog.limit_growth(result.watch, bounds.total_bytes)
                is_lazy = is_streamed and not self._may_fail_late(query, result)
                workspace = None if is_lazy else self._workspace
                interruptible.call(lambda: result.start(sql, lowered.parameters, workspace), result.cancel)
            except BaseException as error:
                result.close()
                if narrow is not None and isinstance(
                    error, NumericTooWide | NumericValueOutOfRange | InvalidTextRepresentation
                ):
                    self._wide.put(id(query), query)
                    raise _NeedsWidth from None
                raise
            if is_streamed:
                result.read_once()
            return result

    def _may_fail_late(self, query: Query, result: VectorResult) -> bool:
        """Whether DuckDB might run out of memory after its first rows, when no other executor can take over. It merges
        sorted rows a whole row group at a time, however long they are."""
        is_long = result.row_bytes * BATCH_ROWS > self._workspace.memory_bytes
        return is_long and any(isinstance(part, Sort) for part in walk(query.plan))

    def profile(
        self, query: Query, parameters: Sequence[Value], provider: TableProvider, *, cancel: Cancellation | None = None
    ) -> VectorProfile:
        """Runs a statement and returns, instead of its rows, DuckDB's EXPLAIN (ANALYZE, FORMAT JSON). Errors as for
        run()."""
        try:
            return self._profile(query, parameters, provider, cancel, may_be_stored=True)
        except StorageFailed:
            self._revive()
        return self._profile(query, parameters, provider, cancel, may_be_stored=False)

    def _profile(
        self,
        query: Query,
        parameters: Sequence[Value],
        provider: TableProvider,
        cancel: Cancellation | None,
        *,
        may_be_stored: bool,
    ) -> VectorProfile:
        with self._calls.one():
            result, lowered = self._begin(query, parameters, provider, cancel, may_be_stored=may_be_stored)
            try:
                return result.profile(lowered.sql, lowered.parameters)
            finally:
                result.close()

    @contextlib.contextmanager
    def work(self) -> Iterator[DuckConnection]:
        """A connection for the maintenance of copies. stop() and close() interrupt it. May raise DatabaseClosed."""
        with self._calls.one():
            connection = self._take_connection()
            watch = Watch(connection, Cancellation())
            self._watches.add(watch)
            try:
                try:
                    self._watchdog.add(watch)
                    if self._is_closed:
                        raise database_closed()
                    yield connection
                finally:
                    self._release(connection, watch)
            except Exception as error:
                if is_fatal(error):
                    self._revive()
                raise

    def _begin(
        self,
        query: Query,
        parameters: Sequence[Value],
        provider: TableProvider,
        cancel: Cancellation | None,
        *,
        may_be_stored: bool,
    ) -> tuple[VectorResult, Lowered]:
        """Takes a connection and binds the statement's tables to it."""
        connection = self._take_connection()
        watch = Watch(connection, cancel or Cancellation())
        self._watches.add(watch)
        result = VectorResult(self._release, connection, watch, query, self._calls)
        try:
            watch.functions = functions = connection.functions.statement(context.current())
            lowered = self._lowered(query, parameters, functions)
            result.fixed_scales, result.varying = lowered.fixed_scales, lowered.varying
            connection.bind(lowered, provider, watch.cancellation.check, may_be_stored=may_be_stored)
            self._watchdog.add(watch)
            watch.cancellation.check()
            if self._is_closed:  # closed since the connection was taken
                raise database_closed()
        except BaseException:
            result.close()
            raise
        return result, lowered

    def close(self) -> None:
        """Closes DuckDB. Statements that are still running end with DatabaseClosed."""
        if self._calls.is_forked:
            return
        self._is_closed = True
        self.stop()
        with self._lock:
            idle, self._idle = self._idle, []
            database, self._database = self._database, None
        self._watchdog.close()
        for connection in idle:
            connection.close()
        if database is not None:
            database.close()

    def leave_to_parent(self) -> None:
        """Gives up the executor in a forked child, which lacks DuckDB's threads. Destructors would wait for them or
        crash, so DuckDB's objects are never freed."""
        self._calls.is_forked = True
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(self))

    def stop(self) -> None:
        """Ends the statements that are running, with DatabaseClosed."""
        if self._calls.is_forked:
            return
        for watch in list(self._watches):
            watch.is_closing = True
            watch.cancellation.cancel()
        self._calls.wait(STOP_TIMEOUT_S)

    def _lowered(self, query: Query, parameters: Sequence[Value], functions: StatementFunctions) -> Lowered:
        """The SQL text of a query. It is cached if it depends on nothing but the query."""
        if (cached := self._printed.get(id(query))) is not None:
            return cached[1]
        environment = Environment(functions, parameters)
        lowered = lower(query, environment)
        if not parameters and not environment.asks_context:
            self._printed.put(id(query), (query, lowered))
        return lowered

    # ---- connections

    def _take_connection(self) -> DuckConnection:
        with self._lock:
            if self._is_closed:
                raise database_closed()
            if self._idle:
                return self._idle.pop()
            if self._database is None:
                self._database = interruptible.complete(self._connect)
                self._functions = VectorFunctions(self._database)
            assert self._functions is not None
            return DuckConnection(self._database.cursor(), self._functions)

    def _release(self, connection: DuckConnection, watch: Watch) -> None:
        """Takes back a connection whose statement has ended."""
        if self._calls.is_forked:
            return
        watch.end()
        self._watches.discard(watch)
        self._watchdog.remove(watch)
        connection.clear()
        with self._lock:
            if (
                not self._is_closed
                and len(self._idle) < IDLE_CONNECTIONS_MAX
                and (connection.functions is self._functions)
            ):
                self._idle.append(connection)
                return
        connection.close()

    def close_idle(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _revive(self) -> None:
        """Replaces DuckDB's instance if it refuses all statements. The copies that it had attached fail at their next
        use, and are made again."""
        with self._calls.one(), self._lock:
            if self._database is None:
                return
            try:
                self._database.execute("SELECT 1").fetchall()
            except Exception:  # noqa: BLE001 - whatever DuckDB calls it
                self._database, self._functions, self._idle = None, None, []
                self._printed.clear()  # the texts name functions of that instance

    def _connect(self) -> duckdb.DuckDBPyConnection:
        import duckdb

        _close_at_exit(self)
        if self._is_closed:
            raise database_closed()
        config: dict[str, str | bool | int | float | list[str]] = {
            "memory_limit": f"{max(self._memory_limit_bytes // MIBIBYTE, 1)}MiB",
            "autoinstall_known_extensions": False,
            "autoload_known_extensions": False,
            "allow_community_extensions": False,
            "python_enable_replacements": False,
            "temp_directory": self._temporary_folder or "",
            "write_buffer_row_group_count": 1,  # of a new copy, that each thread keeps uncompressed
        }
        if self._temporary_folder:
            config["max_temp_directory_size"] = f"{max(self._temporary_bytes // MIBIBYTE, 1)}MiB"
        if self._thread_count:
            config["threads"] = self._thread_count
        connection = duckdb.connect(":memory:", config=config)
        folders = ", ".join(
            "'" + os.path.join(folder, "").replace("'", "''") + "'"
            for folder in (self._copy_folder, self._temporary_folder)
            if folder and folder.isprintable()
        )
        for setting in (
            "TimeZone = 'UTC'",
            "max_expression_depth = 5000",
            "order_by_non_integer_literal = true",
            f"allowed_directories = [{folders}]",
            "checkpoint_on_detach = 'DISABLED'",
            "allowed_configs = ['max_streaming_buffer_size']",
            "enable_external_access = false",
            "lock_configuration = true",
        ):
            connection.execute(f"SET GLOBAL {setting}")  # a plain SET would not apply to the connection's cursors
        return connection


# DuckDB complains on stderr of connections that are open when the interpreter ends.
_open: weakref.WeakSet[VectorExecutor] = weakref.WeakSet()


def _close_at_exit(executor: VectorExecutor) -> None:
    """Closes the executor when Python exits, before all exit handlers registered so far, including DuckDB's own."""
    _open.add(executor)
    atexit.unregister(_close_all)
    atexit.register(_close_all)


def _close_all() -> None:
    note_exit()
    for executor in list(_open):
        executor.close()


def _leave_all() -> None:
    for executor in list(_open):
        executor.leave_to_parent()
    _open.clear()


os.register_at_fork(after_in_child=_leave_all)
