"""Delivers changes to the handlers of `@app.on_change` (docs/guides/consumers.md).

Each handler has a consumer, and a thread in each process that runs the App. The thread that delivers is the one that
holds the consumer's advisory lock, and in a cluster it is on the leader. It gives one change at a time to the handler,
each in its own transaction. The last one of a commit also acknowledges that commit.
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

from phantomdb.core.catalog.objects import DEFAULT_SCHEMA
from phantomdb.core.consumers import positions
from phantomdb.core.errors import DatabaseClosed, FeedLost, InvalidArgument, PhantomError
from phantomdb.core.errors.statements import InvalidDefinition, QueryError, UndefinedDatabase, UndefinedTable
from phantomdb.core.python_functions.context import Context, Row, call_with_context, run_until_committed
from phantomdb.core.tables.changes import RowBatch, RowChange, converted
from phantomdb.core.values.json_outputs import encode, interoperable, json_rows
from phantomdb.core.values.outputs import Form, python_rows, stored_rows
from phantomdb.protocol.errors import ConnectionLost, Overloaded, TransactionLost

if TYPE_CHECKING:
    from phantomdb.core.consumers.batches import ConsumerBatch
    from phantomdb.core.database import Database
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.methods import ProgramSession

POLL_S = 0.25  # between looks at the lock, the leadership and the end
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
    is None if TRUNCATE or DROP TABLE has removed all rows. Timestamp, table and key together identify the change."""

    timestamp: int
    table: str
    key: tuple[object, ...] | None
    old: Row | None
    new: Row | None
    _stored: RowChange | None = field(default=None, repr=False, compare=False)  # a program's own change has none

    @property
    def json(self) -> bytes:
        """All fields as JSON that JavaScript reads without loss: the timestamp and other long numbers are strings."""
        if self._stored is None:
            key, old, new = map(interoperable, (self.key, self.old, self.new))
        else:
            change = _in_form(self._stored, partial(json_rows, for_javascript=True))
            key, old, new = interoperable(change.key), change.values(change.old), change.values(change.new)
        return encode({"timestamp": str(self.timestamp), "table": self.table, "key": key, "old": old, "new": new})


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

    @contextmanager
    def running(self, database: Database) -> Iterator[None]:
        """Delivers for the time of the block. A database that can write has the consumer before the block begins."""
        if database.options.read_only:
            yield
            return
        delivery = _Delivery(self, database)
        with suppress(PhantomError):  # the thread tries again, and logs it
            if delivery.is_at_leader:
                with delivery.session() as session:
                    delivery.prepare(session, 0)
        thread = threading.Thread(target=delivery.loop, name=f"phantomdb-on-change-{self.name}", daemon=True)
        thread.start()
        try:
            yield
        finally:
            delivery.is_stopped.set()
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
        self._term, self._was_prepared = self._store.term, False
        self._absent_ts = 0  # the handler's database did not exist yet at this timestamp
        self.is_stopped = threading.Event()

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
        self._was_prepared, self._absent_ts = True, 0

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
        # A node that has just begun to lead may have taken writes before this thread has noticed.
        self.prepare(session, 0 if self._was_prepared else self._term.first_ts)
        name, tables = self._handler.name, self._handler.tables
        if others := session.run_statement(partial(positions.unfollow_others, session, name=name, tables=tables)):
            log.warning("the handler %s no longer follows %s, whose changes it now skips", name, ", ".join(others))
        with session.changes(tables, consumer=name) as batches:
            batches._form = stored_rows
            while not self._is_over and not batches.is_closed:
                if (batch := batches.next(POLL_S)) is None:
                    continue
                for count, change in enumerate(batch.changes, 1):
                    described = _described(session, batch, change)
                    self._deliver(session, described, batch if count == len(batch.changes) else None)
                if not batch.changes:
                    batch.ack()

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


def _described(session: ProgramSession, batch: ConsumerBatch[Result], change: RowChange) -> Change:
    catalog = session.engine.tables.catalogs.as_of(batch.timestamp - (change.key is None))
    if catalog.get(change.table.schema) is None:  # this commit has created it
        catalog = session.engine.tables.catalogs.as_of(batch.timestamp)
    schema = catalog.schema_by_id(change.table.schema).name
    table = change.table.name if schema == DEFAULT_SCHEMA else f"{schema}.{change.table.name}"
    shown = _in_form(change, python_rows)
    return Change(batch.timestamp, table, shown.key, shown.values(shown.old), shown.values(shown.new), change)
