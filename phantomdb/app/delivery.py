"""Delivers changes to the handlers of `@app.on_change` (docs/guides/consumers.md).

Each handler has a consumer, and a thread in each process that runs the App. The thread that delivers is the one that
holds the consumer's advisory lock, and in a cluster it is on the leader. It gives one change at a time to the handler,
each in its own transaction. The last one of a commit also acknowledges that commit. The commits of the App's
migrations are only acknowledged.
"""

from __future__ import annotations

import inspect
import logging
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from hashlib import blake2b
from typing import TYPE_CHECKING

from phantomdb.app.migrations import is_migration
from phantomdb.core.catalog.objects import DEFAULT_SCHEMA, Table
from phantomdb.core.consumers import positions
from phantomdb.core.errors import DatabaseClosed, FeedLost, InvalidArgument, PhantomError
from phantomdb.core.errors.statements import InvalidDefinition, QueryError, UndefinedDatabase, UndefinedTable
from phantomdb.core.python_functions.context import Context, Row, call_with_context, run_until_committed
from phantomdb.core.tables.changes import RowBatch, RowChange, converted
from phantomdb.core.values.json_outputs import encode, interoperable, json_rows
from phantomdb.core.values.outputs import Form, python_rows, stored_rows
from phantomdb.protocol.errors import ConnectionLost, Overloaded, TransactionLost
from phantomdb.server.apps import FAILOVER_ERRORS

if TYPE_CHECKING:
    from phantomdb.core.consumers.batches import ConsumerBatch
    from phantomdb.core.consumers.stream import ConsumerStream
    from phantomdb.core.database import Database
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.methods import ProgramSession

POLL_S = 0.25  # between looks at the lock, the leadership and the end
LOOK_S = 0.002  # between two looks whether a handler is done
PAUSE_S_MAX = 60.0  # between two attempts
MIGRATION_S = 5.0  # after the start, a table that is still missing is worth a warning: its name may be mistyped
STOP_S = 10.0  # how long the end waits for a running handler
# Row security without a policy keeps the rows from all but the admin, whatever their own tables show.
FAILURES = """CREATE SCHEMA IF NOT EXISTS on_change;
    CREATE TABLE IF NOT EXISTS on_change.failure (consumer text NOT NULL, failed_at timestamptz NOT NULL DEFAULT now(),
        attempts integer NOT NULL, error text NOT NULL, change json NOT NULL);
    ALTER TABLE on_change.failure ENABLE ROW LEVEL SECURITY"""
log = logging.getLogger("phantomdb.app")


@dataclass(frozen=True)
class Change:
    """A row before and after the commit at `timestamp`. `old` is None for a new row, and `new` for a deleted one. `key`
    is None if TRUNCATE or DROP TABLE has removed all rows. Timestamp, table and key together identify the change.
    `is_rewrite`: the commit has also changed the table's name, its primary key or the type of a column, after which old
    rows come again."""

    timestamp: int
    table: str
    key: tuple[object, ...] | None
    old: Row | None
    new: Row | None
    _stored: RowChange | None = field(default=None, repr=False, compare=False)  # a program's own change has none
    is_rewrite: bool = field(default=False, kw_only=True)

    @property
    def json(self) -> bytes:
        """All fields as JSON that JavaScript reads without loss: the timestamp and other long numbers are strings."""
        if self._stored is None:
            key, old, new = map(interoperable, (self.key, self.old, self.new))
        else:
            change = _in_form(self._stored, partial(json_rows, for_javascript=True))
            key, old, new = interoperable(change.key), change.values(change.old), change.values(change.new)
        fields = {"timestamp": str(self.timestamp), "table": self.table, "key": key, "old": old, "new": new}
        return encode(fields | {"is_rewrite": True} if self.is_rewrite else fields)


def _in_form(stored: RowChange, form: Form) -> RowChange:
    return converted(RowBatch(0, (stored,)), form).changes[0]


@dataclass(frozen=True)
class Handler:
    """What on_change() was given. Raises InvalidArgument or InvalidDefinition for what cannot be honoured."""

    function: Callable[[Context, Change], object]
    name: str
    tables: tuple[str, ...]
    retries: int
    pause_s: float
    database: str | None

    def __post_init__(self) -> None:
        function = self.function
        positions.require_name(self.name)
        if type(self.retries) is not int or self.retries < 0:
            raise InvalidArgument(f"retries must be a count, not {self.retries!r}")
        if type(self.pause_s) not in (int, float) or not 0 <= self.pause_s <= PAUSE_S_MAX:
            raise InvalidArgument(f"pause_s must be 0 to {PAUSE_S_MAX:g} seconds, not {self.pause_s!r}")
        if self.database is not None and (type(self.database) is not str or not self.database):
            raise InvalidArgument(f"database must be a name, not {self.database!r}")
        lazy = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
        if any(is_such(function) for is_such in lazy):
            raise InvalidDefinition(f"{self.name} must be a plain function; it may call asyncio.run()")
        try:
            inspect.signature(function).bind(None, None)
        except TypeError:
            raise InvalidDefinition(f"{self.name} must take a context and a change") from None

    def prepare(self, database: Database, since: int) -> None:
        """Creates the consumer, at any node: the first one of a release takes requests long before the leader has the
        handler. A node gets the errors of a failover; after others the delivery tries again, and logs them."""
        delivery = _Delivery(self, database)
        try:
            with delivery.session() as session:
                delivery.prepare(session, since)
        except PhantomError as error:
            if database.store.replica is not None and isinstance(error, FAILOVER_ERRORS):
                raise

    def skip_backlog(self, database: Database) -> None:
        """Moves the consumer, if there is one, past all commits so far."""
        skip = "SELECT pg_acknowledge(name, $2) FROM pg_consumers WHERE name = $1 AND position < $2"
        with suppress(UndefinedDatabase), database.session(self.database) as session:
            session.sql(skip, [self.name, database.timestamp])

    def wait(self, database: Database, deadline: float) -> None:
        """Returns once the consumer has passed all changes so far. Raises TimeoutError at the monotonic deadline."""
        with database.session(self.database) as session:
            with session.changes(self.tables, timeout_s=0, consumer=self.name) as feed:
                last = max((batch.timestamp for batch in feed if batch.changes), default=0)
            while session.sql("SELECT position < ? FROM pg_consumers WHERE name = ?", [last, self.name]).scalar():
                if time.monotonic() > deadline:
                    raise TimeoutError(f"the handler {self.name} is not done; the log phantomdb.app has its failures")
                time.sleep(LOOK_S)

    @contextmanager
    def running(self, database: Database) -> Iterator[None]:
        """Delivers for the time of the block."""
        if database.options.read_only:
            yield
            return
        delivery = _Delivery(self, database)
        with suppress(PhantomError), delivery.session():  # notes when a missing database was still missing
            pass
        thread = threading.Thread(target=delivery.loop, name=f"phantomdb-on-change-{self.name}", daemon=True)
        thread.start()
        try:
            yield
        finally:
            delivery.stop()
            if thread is not threading.current_thread():
                thread.join(STOP_S)


class _Interrupted(Exception):
    """The delivery cannot go on from where it is, through no fault of the handler."""


class _NotRun(Exception):
    """The handler has returned its work undone. Each further call would do the same, so the delivery ends."""


def _run(function: Callable[[Context, Change], object], change: Change, context: Context) -> None:
    """Calls a handler. A decorator can hide the kind of a function, so only the result tells whether it has run."""
    result = function(context, change)
    if isinstance(result, Future):  # of an executor
        result = result.result()
    if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        if inspect.iscoroutine(result):
            result.close()  # or Python would warn of it, too
        raise _NotRun(type(result).__name__)


class _Delivery:
    def __init__(self, handler: Handler, database: Database) -> None:
        self._handler, self._database, self._store = handler, database, database.store
        self._lock = int.from_bytes(blake2b(handler.name.encode(), digest_size=8).digest(), "big", signed=True)
        self._term = self._store.term
        self._batches: ConsumerStream[Result] | None = None
        self._absent_ts = 0  # the handler's database did not exist yet at this timestamp
        self.is_stopped = threading.Event()

    def stop(self) -> None:
        """Also ends the wait for a batch, which each test with a copy would else sit out."""
        self.is_stopped.set()
        if (batches := self._batches) is not None:
            batches.close()

    @property
    def is_at_leader(self) -> bool:
        return self._store.replica is None or self._store.term.leads

    @property
    def _is_over(self) -> bool:
        """The lock ends with the term."""
        return self.is_stopped.is_set() or self._term.is_over or self._store.term is not self._term

    @contextmanager
    def session(self) -> Iterator[ProgramSession]:
        """Raises UndefinedDatabase; the consumer will then begin before its database."""
        with self._database.session(self._handler.database) as session:
            now = self._store.now()
            if session.catalog.database(session.name) is None:
                self._absent_ts = now
                raise UndefinedDatabase(f'database "{session.name}" does not exist')
            yield session

    def prepare(self, session: ProgramSession, since: int) -> None:
        """Creates the table of failures, and the consumer: at `since`, or with 0 now. Its tables need not exist yet."""
        if since := max(since, self._absent_ts):
            since = max(since, self._store.feed_start()[1])  # after a quiet time, the last commit soon is too old
        if session.sql("SELECT to_regclass('on_change.failure')").scalar() is None:
            session.sql(FAILURES)
        name, tables = self._handler.name, self._handler.tables
        create = partial(
            positions.create, session, name=name, tables=tables, subscribed=positions.subscribed_names(tables)
        )
        try:
            session.run_statement(partial(create, since=since or None))
        except FeedLost:
            session.run_statement(create)
        self._absent_ts = 0

    def loop(self) -> None:
        logged, began_s = (0, ""), time.monotonic()
        while not self.is_stopped.is_set():
            try:
                if self.is_at_leader:
                    self._term = self._store.term
                    with self.session() as session:
                        self._deliver_all(session)
            except DatabaseClosed:
                return
            except _NotRun as error:
                log.error(
                    "the handler %s has stopped, and its changes are kept: it has returned a %s instead of running. It"
                    " must be a plain function; it may call asyncio.run()",
                    self._handler.name,
                    error,
                )
                return
            except Exception as error:  # noqa: BLE001 - the position stays, so nothing is lost while it tries again
                level = logging.ERROR
                if isinstance(error, UndefinedTable | UndefinedDatabase):
                    level = logging.INFO if time.monotonic() < began_s + MIGRATION_S else logging.WARNING
                if (level, str(error)) != logged and not self._is_over:
                    logged = level, str(error)
                    log.log(level, "the handler %s waits: %s", self._handler.name, str(error))
            self.is_stopped.wait(POLL_S)

    def _deliver_all(self, session: ProgramSession) -> None:
        while not session.sql("SELECT pg_try_advisory_lock(?)", [self._lock]).scalar():
            if self.is_stopped.wait(POLL_S) or self._is_over:
                return
        self.prepare(session, 0)
        name, tables = self._handler.name, self._handler.tables
        if others := session.run_statement(partial(positions.unfollow_others, session, name=name, tables=tables)):
            log.warning("the handler %s no longer follows %s, whose changes it now skips", name, ", ".join(others))
        with session.changes(tables, consumer=name) as batches:
            batches._form, self._batches = stored_rows, batches
            while not self._is_over and not batches.is_closed:
                if (batch := batches.next(POLL_S)) is None:
                    continue
                if not batch.changes or is_migration(session, batch.timestamp):
                    batch.ack()
                    continue
                for count, change in enumerate(_described(session, batch), 1):
                    self._deliver(session, change, batch if count == len(batch.changes) else None)

    def _deliver(self, session: ProgramSession, change: Change, ended: ConsumerBatch[Result] | None) -> None:
        """Returns once the handler has committed, or its failure is recorded. `ended` is acknowledged with that."""
        handler, attempts, pause_s = self._handler, 0, self._handler.pause_s
        while not self._is_over:
            try:
                self._commit(session, ended, partial(_run, handler.function, change))
                return
            except (_Interrupted, _NotRun, DatabaseClosed):
                raise
            except (Exception, SystemExit) as error:  # whatever the program's code raises
                is_passing = isinstance(error, PhantomError) and error.retry  # such as a full disk or a lost group
                is_passing &= not isinstance(error, ConnectionLost | Overloaded | TransactionLost)  # of other servers
                attempts += not is_passing
                log.warning(
                    "the handler %s has failed for %s %s", handler.name, change.table, change.key, exc_info=True
                )
                text = "".join(traceback.format_exception(error)).replace("\0", "").encode(errors="replace").decode()
            if attempts > handler.retries and not self._is_over:
                row = handler.name, attempts, text, change.json.decode()
                insert = (
                    "INSERT INTO on_change.failure (consumer, attempts, error, change) VALUES (?, ?, ?, ?::text::json)"
                )
                self._commit(session, ended, lambda context: context.sql(insert, row))  # noqa: B023
                return
            self.is_stopped.wait(max(pause_s, POLL_S) if is_passing else pause_s)
            pause_s = min(2 * pause_s, PAUSE_S_MAX)
        raise _Interrupted

    def _commit(
        self, session: ProgramSession, ended: ConsumerBatch[Result] | None, function: Callable[[Context], object]
    ) -> None:
        def work() -> None:
            try:
                if ended is not None:
                    ended.ack()
            except QueryError as error:  # somebody has moved or dropped the consumer
                raise _Interrupted(str(error)) from None
            call_with_context(session, function, may_write=True)

        settings = session.settings.snapshot()
        try:
            run_until_committed(session, work, self._handler.function)
        finally:
            session.settings.restore(settings)  # the role or the tenant of one change must not serve the next


def _described(session: ProgramSession, batch: ConsumerBatch[Result]) -> Iterator[Change]:
    before, after = map(session.engine.tables.catalogs.as_of, (batch.timestamp - 1, batch.timestamp))
    for change in batch.changes:
        table, shown = change.table, _in_form(change, python_rows)
        is_emptied = change.key is None and before.get(table.schema) is not None  # else this commit has created it
        schema = (before if is_emptied else after).schema_by_id(table.schema).name
        name = table.name if schema == DEFAULT_SCHEMA else f"{schema}.{table.name}"
        old, new = shown.values(shown.old), shown.values(shown.new)
        is_rewrite = _is_rewritten(before.get(table.id), after.get(table.id))
        yield Change(batch.timestamp, name, shown.key, old, new, change, is_rewrite=is_rewrite)


def _is_rewritten(old: object, new: object) -> bool:
    if old is new or not (isinstance(old, Table) and isinstance(new, Table)):
        return False
    types = {column.id: column.type for column in old.columns}
    is_retyped = any(types.get(column.id, column.type) != column.type for column in new.columns)
    return is_retyped or (old.schema, old.name, old.primary_key) != (new.schema, new.name, new.primary_key)
