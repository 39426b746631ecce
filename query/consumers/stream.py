"""The change stream of a consumer: an ordinary one, with the rights of its session, from the stored position."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Generic, TypeVar

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import ConsumerLost, DiskFull, FeedLost, ReadOnlyDatabase, SnapshotTooOld
from phantomdb.core.storage.consumers import PREFIX, decode
from phantomdb.core.storage.timestamps import LOGICAL_BITS
from phantomdb.query.consumers import positions
from phantomdb.query.consumers.batches import ConsumerBatch, RunsSql
from phantomdb.query.consumers.tables import NamedTables
from phantomdb.query.errors import OutOfQueryMemory, ReadOnlyTransaction
from phantomdb.query.tables.changes import RowBatch, RowChange, collected, converted
from phantomdb.query.tables.subscription import Subscription

if TYPE_CHECKING:
    from phantomdb.query.feeds.hub import ChangeStream
    from phantomdb.query.sessions.session import Session

R = TypeVar("R")
EMPTY_BATCH_MS = 10_000  # of commits that do not concern a consumer, after which it gets a batch to acknowledge
DISK_LOOK_S = 1.0  # between two looks whether the disk is full
CANNOT_WRITE = DiskFull, ReadOnlyDatabase, ReadOnlyTransaction
PORTION_BYTES = 32 << 20  # of missed commits that are read at a time; each portion costs a pass over the newer files


class ConsumerStream(Subscription[ConsumerBatch[R]], Generic[R]):
    """Creates the consumer unless it exists, at `since` or now. `source` runs the statement of a plain ack()."""

    def __init__(
        self,
        session: Session,
        source: RunsSql[R],
        name: str,
        tables: Iterable[str] | None,
        since: int | None,
        timeout_s: float | None,
    ) -> None:
        self._hub = hub = session.engine.live
        super().__init__(hub.catch_up, timeout_s)
        self._name, self._source, self._full_disk_due_s = name, source, 0.0
        self._session = session.another()  # outside the caller's transaction
        tables = None if tables is None else list(tables)
        self._named = positions.subscribed_names(tables)
        try:
            self._key = self._session.run_statement(partial(positions.key_of, self._session, name=name), writes=False)
            self._open(tables, since)
            self._opened_ts = session.engine.store.now()
        except BaseException:
            self._session.close()
            raise
        hub.watch(self, (), follows_clock=True)

    def _open(self, tables: list[str] | None, since: int | None) -> None:
        """A new consumer is stored last, so that a refused call leaves none."""
        session = self._session
        while True:
            stored = session.run_statement(lambda rows: positions.position_of(session, rows, self._name), writes=False)
            if stored is not None:
                with self._explained():
                    if not stored:
                        raise FeedLost("the database was restored without its past")
                    self._begin(tables, stored)
                with self._closing_on_error(), suppress(*CANNOT_WRITE):  # the next subscription tries again
                    session.run_statement(partial(positions.follow, session, name=self._name, tables=tables))
                return
            start = session.engine.store.now() if since is None else since
            self._begin(tables, start)
            create = partial(
                positions.create, session, name=self._name, since=start, tables=tables, subscribed=self._named
            )
            with self._closing_on_error():
                if session.run_statement(create) == start:
                    return
            self._changes.close()  # another process has just created it

    @contextmanager
    def _closing_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._changes.close()
            raise

    def _begin(self, tables: list[str] | None, position: int) -> None:
        try:
            self._tables = None if tables is None else NamedTables(self._session, tables, position)
        except SnapshotTooOld:
            raise FeedLost from None
        self._delivered_ts = position
        self._subscribe(position)

    def _subscribe(self, since: int) -> None:
        changes = self._session.change_stream(None if self._tables is None else self._tables.ids.values(), since)
        changes._portion_bytes, changes._on_ready = PORTION_BYTES, self._wake
        changes._has_transients = True
        self._changes: ChangeStream = changes

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except FeedLost as error:
            cause = str(error).partition(";")[0]  # without the advice, which is for other streams
            if str(error) == FeedLost.advice:
                cause = "it has lagged beyond consumer_lag_bytes, or the database was restored without its past"
            raise ConsumerLost(
                f'consumer "{self._name}" cannot go on: {cause}; drop it with pg_drop_consumer(), subscribe again, and'
                " read its tables for what it has missed"
            ) from None

    def _take(self) -> ConsumerBatch[R] | None:
        self._check()
        reached_ts = self._hub.notified_ts  # first: the stream then has all commits up to it
        try:
            with self._explained():
                batch = self._next_commit(reached_ts)
            batch = None if batch is None else converted(batch, self._form)
        except BaseException as error:
            if self._changes.is_closed or isinstance(error, OutOfQueryMemory):  # a batch may be taken
                self.close()
            raise
        if batch is None:
            if self._changes.is_closed or not self._should_move_to(reached_ts):
                return None
            batch = RowBatch(reached_ts, ())
        self._require_all_named(batch.timestamp)
        self._delivered_ts = batch.timestamp
        return ConsumerBatch(batch.timestamp, batch.changes, self._name, self._session.name, self._source)

    def _require_all_named(self, timestamp: int) -> None:
        """Ends the stream if a later subscription has added tables to the consumer before this commit."""
        if self._named is None or timestamp <= self._opened_ts:
            return
        try:
            with KeySpace(self._session.engine.store.engine, PREFIX).snapshot_at(timestamp) as snapshot:
                stored = snapshot.get(self._key)
            if stored is not None:
                positions.require_all_named(self._name, decode(stored), self._named)
        except SnapshotTooOld:  # the consumer has passed this commit or is lost, so nothing can acknowledge it
            pass
        except BaseException:  # the batch is taken
            self.close()
            raise

    def _should_move_to(self, reached_ts: int) -> bool:
        """Whether a batch without changes is due. On a full disk no later commit comes until the consumer has passed
        the one that removes data, so it gets such a batch at once, and further ones by the clock."""
        if reached_ts - self._delivered_ts >= EMPTY_BATCH_MS << LOGICAL_BITS:
            return True
        if reached_ts <= self._delivered_ts or time.monotonic() < self._full_disk_due_s:
            return False
        is_full = self._hub.tables.store.is_disk_full  # an attached process has to ask its owner
        self._full_disk_due_s = time.monotonic() + (EMPTY_BATCH_MS / 1000 if is_full else DISK_LOOK_S)
        return is_full

    def _next_commit(self, reached_ts: int) -> RowBatch | None:
        while True:
            batch, tables = self._changes._take_stored(), self._tables
            if tables is None or self._changes.is_closed:
                return batch
            try:
                before, timestamp = tables.ids, tables.advance(reached_ts if batch is None else batch.timestamp)
                if timestamp is None:
                    return batch
                own = batch.changes if batch is not None and batch.timestamp == timestamp else ()
                batch = self._change_tables(tables, before, RowBatch(timestamp, own))
            except BaseException as error:  # the batch is taken, so the stream cannot go on
                self._changes.close()
                if isinstance(error, SnapshotTooOld):
                    raise FeedLost from None
                raise
            self._wake()  # there may be more
            if self.is_closed:  # meanwhile, by another thread
                self._changes.close()
            elif batch.changes:
                return batch

    def _change_tables(self, tables: NamedTables, before: dict[str, int], commit: RowBatch) -> RowBatch:
        """Subscribes anew after a commit that has moved names. Its batch tells that as a table's rewriting would: the
        table that has lost a name is emptied, and the one that has got it is filled."""
        timestamp = commit.timestamp
        left = {number for name, number in before.items() if tables.ids.get(name) != number}
        come = {number for name, number in tables.ids.items() if before.get(name) != number}
        emptied: Sequence[RowChange] = tuple(
            [RowChange(tables.table(number, timestamp - 1), None, None, None) for number in sorted(left)]
        )
        with closing(self._changes) as old:
            emptied = old._shown(RowBatch(timestamp, emptied))
            self._subscribe(timestamp)
        filled = self._changes._shown(RowBatch(timestamp, collected(tables.rows(sorted(come), timestamp))))
        others = (change for change in commit.changes if change.table.id not in left)
        return RowBatch(timestamp, collected(chain(emptied, others, filled)))

    def _due(self) -> None:
        """The hub calls this every second, since commits of other tables wake nobody."""
        self._wake()

    def _outdated(self, timestamp: int) -> None:
        """The hub tells the inner stream, too."""

    def close(self) -> None:
        if not self._hub.tables.store.engine.in_child:
            super().close()
            self._changes.close()
            self._hub.forget(self)
            self._session.close()
