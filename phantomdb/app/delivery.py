"""Delivers changes to the handlers of `@app.on_change` (docs/guides/consumers.md).

Each handler has a consumer, and a worker on the leader (jobs/worker.py). It gives one change at a time to the handler,
each in its own transaction. The last one of a commit also acknowledges that commit. The commits of the App's
migrations are only acknowledged.

A change that fails is parked in job.queue, and so is each later change of its row while it waits there. The worker
retries these between the commits of the feed.
"""

from __future__ import annotations

import inspect
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from phantomdb.app import stored_changes
from phantomdb.app.jobs.queue import Entry, Failure, Queue, is_passing, seconds_until
from phantomdb.app.jobs.worker import POLL_S, NotRun, Worker, require_run, try_lock
from phantomdb.app.migrations import is_migration
from phantomdb.core.errors import ConsumerLost, DatabaseClosed, FeedLost, PhantomError
from phantomdb.embedded.context import Context, Row, call_with_context
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA, Table
from phantomdb.query.consumers import positions
from phantomdb.query.errors import InvalidDefinition, QueryError, UndefinedDatabase
from phantomdb.query.sessions.implicit import run_until_committed
from phantomdb.query.tables.changes import RowBatch, RowChange, converted
from phantomdb.query.values.json_outputs import encode, interoperable, json_rows
from phantomdb.query.values.outputs import Form, python_rows, stored_rows

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.sessions import ProgramSession
    from phantomdb.query.consumers.batches import ConsumerBatch
    from phantomdb.query.consumers.stream import ConsumerStream
    from phantomdb.query.result import Result

PARK = """INSERT INTO job.queue (name, arguments, run_at, row_key, row_values)
    VALUES (?, ?::text::json, coalesce(?, now()), ?, ?) RETURNING id"""
ROWS_TIME = """SELECT run_at FROM job.queue WHERE name = ? AND row_key = ? AND failed_at IS NULL
    ORDER BY run_at DESC LIMIT 1"""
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
    _stored: RowChange | bytes | None = field(default=None, repr=False, compare=False)  # of a retry, its JSON
    is_rewrite: bool = field(default=False, kw_only=True)

    @property
    def json(self) -> bytes:
        """All fields as JSON that JavaScript reads without loss: the timestamp and other long numbers are strings."""
        if isinstance(self._stored, bytes):
            return self._stored
        if self._stored is None:  # a program's own change
            key, old, new = map(interoperable, (self.key, self.old, self.new))
        else:
            change = _in_form(self._stored, partial(json_rows, for_javascript=True))
            key, old, new = interoperable(change.key), change.values(change.old), change.values(change.new)
        fields = {"timestamp": str(self.timestamp), "table": self.table, "key": key, "old": old, "new": new}
        return encode(fields | {"is_rewrite": True} if self.is_rewrite else fields)


def _in_form(stored: RowChange, form: Form) -> RowChange:
    return converted(RowBatch(0, (stored,)), form).changes[0]


@dataclass(frozen=True, kw_only=True)
class Handler(Queue):
    """What on_change() was given. Raises InvalidArgument or InvalidDefinition for what cannot be honoured."""

    function: Callable[[Context, Change], object]
    tables: tuple[str, ...]

    def __post_init__(self) -> None:
        function = self.function
        positions.require_name(self.name)
        super().__post_init__()
        lazy = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
        if any(is_such(function) for is_such in lazy):
            raise InvalidDefinition(f"{self.name} must be a plain function; it may call asyncio.run()")
        try:
            inspect.signature(function).bind(None, None)
        except TypeError:
            raise InvalidDefinition(f"{self.name} must take a context and a change") from None

    def skip_backlog(self, database: Database) -> None:
        """Moves the consumer, if there is one, past all commits so far."""
        skip = "SELECT pg_acknowledge(name, $2) FROM pg_consumers WHERE name = $1 AND position < $2"
        with suppress(UndefinedDatabase), database.session(self.database) as session:
            session.sql(skip, [self.name, database.timestamp])

    def position(self, session: ProgramSession) -> int | None:
        """None: there is no consumer."""
        return session.run_statement(partial(positions.position_of, session, name=self.name), writes=False)

    def unfinished(self, session: ProgramSession) -> str | None:
        if self.position(session) is None:  # the subscription would create it, and so hide a drop
            return f"{self.name} has no consumer yet; the log phantomdb.app may say why"
        with session.changes(self.tables, timeout_s=0, consumer=self.name) as feed:
            if any(batch.changes for batch in feed):
                return f"{self.name} has not got all changes; the log phantomdb.app may say why"
        return super().unfinished(session)


class _Interrupted(Exception):
    """The delivery cannot go on from where it is, through no fault of the handler."""


class Delivery(Worker):
    kind = "handler"

    def __init__(self, handler: Handler, database: Database) -> None:
        super().__init__(handler, database)
        self._handler = handler
        self._batches: ConsumerStream[Result] | None = None
        self._has_parked = True  # as far as the last look at the queue has shown
        self._look_s = 0.0  # when the next one is due
        # The term and the position from which the consumer cannot go on.
        self._lost_at: tuple[object, int | None] | None = None

    def stop(self) -> None:
        """Also ends the wait for a batch, which each test with a copy would else sit out."""
        super().stop()
        if (batches := self._batches) is not None:
            batches.close()

    def define(self, session: ProgramSession, since: int) -> None:
        """The consumer's tables need not exist yet. The queue's name is marked as a handler's only after the consumer
        exists, so that the mark without a consumer tells of a drop."""
        if since := max(since, self._absent_ts):
            since = max(since, self._store.feed_start()[1])  # after a quiet time, the last commit soon is too old
        name, tables = self._handler.name, self._handler.tables
        is_marked = self._handler.is_handler(session)
        was_dropped = is_marked and self._handler.position(session) is None
        if not is_marked:  # this commit also gives the new consumer a position that is not too old
            self._handler.define(session, is_handler=False)
        stored_changes.define_view(session)
        create = partial(
            positions.create, session, name=name, tables=tables, subscribed=positions.subscribed_names(tables)
        )
        try:
            session.run_statement(partial(create, since=since or None))
        except FeedLost:
            session.run_statement(create)
        if was_dropped:
            log.error("the handler %s begins anew and misses earlier changes: its consumer has been dropped", name)
        self._absent_ts = 0
        self._handler.define(session, is_handler=True)

    def _take_lock(self, session: ProgramSession) -> bool:
        """Also takes the lock against a drop of the consumer, unless that is lost: then a drop is the only way on."""
        if self._lost_at is not None and self._lost_at == (self._term, self._handler.position(session)):
            return False
        self._lost_at = None
        return super()._take_lock(session) and try_lock(session, positions.handlers_lock(self._handler.name))

    def serve(self, session: ProgramSession) -> None:
        name, tables = self._handler.name, self._handler.tables
        if others := session.run_statement(partial(positions.unfollow_others, session, name=name, tables=tables)):
            log.warning("the handler %s no longer follows %s, whose changes it now skips", name, ", ".join(others))
        self._has_parked, self._look_s = True, 0.0
        try:
            if session.sql(ROWS_TIME, [name, stored_changes.ALL_ROWS]).scalar() is not None:
                self._retry_all(session)
            with session.changes(tables, consumer=name) as batches:
                batches._form, self._batches = stored_rows, batches
                while not self._is_over and not batches.is_closed:
                    if (batch := batches.next(self._retry_due(session))) is not None:
                        self._deliver_batch(session, batch)
        except ConsumerLost:
            self._lost_at = self._term, self._handler.position(session)
            raise
        except NotRun as error:
            advice = "It must be a plain function; it may call asyncio.run()"
            log.error("the handler %s has stopped, and its changes are kept: %s. %s", name, error, advice)
            self.is_stopped.set()

    def _deliver_batch(self, session: ProgramSession, batch: ConsumerBatch[Result]) -> None:
        if not batch.changes or is_migration(session, batch.timestamp):
            batch.ack()
            return
        for count, (stored, change) in enumerate(zip(batch.changes, _described(session, batch), strict=True), 1):
            if change.key is None:  # it concerns all rows, so it is a barrier
                self._retry_all(session)
            self._deliver(session, stored, change, batch if count == len(batch.changes) else None)

    def _deliver(
        self, session: ProgramSession, stored: RowChange, change: Change, ended: ConsumerBatch[Result] | None
    ) -> None:
        """Returns once the handler has committed, or the change is parked. `ended` is acknowledged with that."""
        handler, failure, behind = self._handler, None, None
        if self._is_over:
            raise _Interrupted
        if self._has_parked:
            behind = session.sql(ROWS_TIME, [handler.name, stored_changes.row_key(change.table, stored)]).scalar()
        if behind is None:
            call = partial(self._call, session, change)
            if (failure := self._attempt(session, ended, call, f"{change.table} {change.key}", 0)) is None:
                return
        key = stored_changes.row_key(change.table, stored)
        row = handler.name, change.json.decode(), behind, key, stored_changes.packed_values(stored)

        def park() -> None:
            number = session.sql(PARK, row).scalar()
            if failure is not None:
                handler.record(session, number, key, failure)

        self._store_surely(session, ended, park)
        self._has_parked, self._look_s = True, 0.0
        if change.key is None:
            self._retry_all(session)

    def _retry_due(self, session: ProgramSession) -> float:
        """Retries the parked changes that are due, for a while. Returns the seconds until the next call."""
        until_s = time.monotonic() + POLL_S
        while (now_s := time.monotonic()) >= self._look_s and now_s < until_s and not self._is_over:
            entries = self._handler.first(session, 1)
            self._has_parked = bool(entries)
            if (left_s := seconds_until(entries[0].run_at) if entries else POLL_S) > 0:
                self._look_s = now_s + min(left_s, POLL_S)  # somebody may run a failed one again
            else:
                self._retry(session, entries[0])
        return max(0.0, self._look_s - time.monotonic())

    def _retry_all(self, session: ProgramSession) -> None:
        while self._has_parked:
            if self._is_over:
                raise _Interrupted
            self.is_stopped.wait(self._look_s - time.monotonic())
            self._retry_due(session)

    def _retry(self, session: ProgramSession, entry: Entry) -> None:
        def call() -> None:
            if session.sql("DELETE FROM job.queue WHERE id = ?", [entry.id]).row_count:
                key, old, new = stored_changes.unpacked_values(entry.row_values)
                fields = msgspec.json.decode(text := entry.arguments.encode())
                timestamp, table, is_rewrite = int(fields["timestamp"]), fields["table"], "is_rewrite" in fields
                self._call(session, Change(timestamp, table, key, old, new, text, is_rewrite=is_rewrite))

        if (failure := self._attempt(session, None, call, f"the job {entry.id}", entry.attempts)) is not None:
            self._store_surely(session, None, partial(self._handler.record, session, entry.id, entry.row_key, failure))

    def _call(self, session: ProgramSession, change: Change) -> None:
        def call(context: Context) -> None:
            require_run(self._handler.function(context, change))

        session.run_routine(partial(call_with_context, session, call, may_write=True))

    def _attempt(
        self,
        session: ProgramSession,
        ended: ConsumerBatch[Result] | None,
        call: Callable[[], None],
        what: str,
        attempts: int,
    ) -> Failure | None:
        try:
            self._commit(session, ended, call)
        except (_Interrupted, NotRun, DatabaseClosed):
            raise
        except (Exception, SystemExit) as error:  # noqa: BLE001 - whatever the program's code raises
            return self._handler.failure(f"the handler {self._handler.name} for {what}", attempts, error)
        return None

    def _store_surely(
        self, session: ProgramSession, ended: ConsumerBatch[Result] | None, work: Callable[[], None]
    ) -> None:
        """Waits out a full disk and the like: a new start would deliver the commit's earlier changes again."""
        while not self._is_over:
            try:
                return self._commit(session, ended, work)
            except PhantomError as error:
                if not is_passing(error):
                    raise
                self._report(error)
            self.is_stopped.wait(POLL_S)
        raise _Interrupted

    def _commit(self, session: ProgramSession, ended: ConsumerBatch[Result] | None, work: Callable[[], None]) -> None:
        def acknowledged() -> None:
            try:
                if ended is not None:
                    ended.ack()
            except QueryError as error:  # somebody has moved or dropped the consumer
                raise _Interrupted(str(error)) from None
            work()

        settings = session.settings.snapshot()
        try:
            run_until_committed(session, acknowledged, self._handler.function)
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
