"""The tables that a consumer follows. It is given names, and a migration may pass a name on to another table."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import FeedLost
from phantomdb.core.storage.feed import MOST_BATCH_BYTES
from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX, VERSION_KEY
from phantomdb.query.errors import UndefinedTable, WrongObjectType
from phantomdb.query.tables.changes import CHANGE_BYTES, RowChange, RowDecoder, spilling_feed
from phantomdb.query.tables.reader import StoredRows, is_partial

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.sessions.session import Session


class NamedTables:
    """`ids` has the table of each name, at a timestamp that begins as `since`. Raises UndefinedTable or WrongObjectType
    for a name that no table has then or now. All methods may raise SnapshotTooOld."""

    def __init__(self, session: Session, names: Iterable[str], since: int) -> None:
        self._engine, self._database, self._path = session.engine, session.name, session.search_path
        self._keys, self._names = KeySpace(session.engine.store.engine, CATALOG_PREFIX), list(names)
        self._known_ts = min(max(since, 1), session.engine.store.now())
        self._version, self.ids = self._version_at(self._known_ts), self._ids_at(self._known_ts)
        self._engine.table_ids([name for name in self._names if name not in self.ids], self._database, self._path)

    def advance(self, until_ts: int) -> int | None:
        """Moves on to the next commit that has given or taken one of the names, and returns its timestamp. If there is
        none up to `until_ts`, it moves there."""
        if until_ts <= self._known_ts:
            return None
        last = self._version_at(until_ts)
        for timestamp in self._commits(self._known_ts, self._version, until_ts, last):
            if (ids := self._ids_at(timestamp)) != self.ids:
                self._known_ts, self._version, self.ids = timestamp, self._version_at(timestamp), ids
                return timestamp
        self._known_ts, self._version = until_ts, last
        return None

    def table(self, number: int, timestamp: int) -> Table:
        return self._engine.tables.catalogs.as_of(timestamp).table(number)

    def rows(self, numbers: Collection[int], timestamp: int) -> Iterator[RowChange]:
        """All rows of these tables, as inserts; in the order of their writes if this commit has created their table.
        Expired rows are among them, since the feed brings their deletes later. Raises FeedLost if they are more than
        a commit may have."""
        earlier, size = self._engine.tables.catalogs.as_of(timestamp - 1), 0
        with KeySpace(self._engine.store.engine, ROWS_PREFIX).snapshot_at(timestamp) as snapshot:
            for number in filter(earlier.get, numbers):
                layout = self._engine.tables.layouts.of(table := self.table(number, timestamp))
                for key, record in snapshot.scan(*layout.range()):
                    row = StoredRows(snapshot).decode(layout, key, record)
                    size += CHANGE_BYTES + (size_of(row) if is_partial(record) else len(record))  # with large values
                    if size > MOST_BATCH_BYTES:
                        raise FeedLost(f'the table that has got the name "{table.name}" is too large for a batch')
                    yield RowChange(table, layout.key_values(key, row), None, row)
        if created := [number for number in numbers if earlier.get(number) is None]:
            yield from self._first_rows(created, timestamp)

    def _first_rows(self, numbers: list[int], timestamp: int) -> Iterable[RowChange]:
        with closing(spilling_feed(self._engine.store, ROWS_PREFIX, timestamp - 1, lambda _until: numbers)) as feed:
            if (found := feed.next_batch()) is None or found[0] != timestamp:
                return []
            with closing(RowDecoder(self._engine.tables, feed, numbers, True, timestamp - 1)) as decoder:
                changes = decoder.decode(*found)
        return (change for change in changes if change.key is not None)

    def _commits(self, after_ts: int, first: bytes | None, until_ts: int, last: bytes | None) -> Iterator[int]:
        """The commits that have changed the catalog's version from `first` to `last`, in order, by bisection."""
        if first == last:
            return
        if until_ts == after_ts + 1:
            yield until_ts
            return
        middle_ts = (after_ts + until_ts) // 2
        middle = self._version_at(middle_ts)
        yield from self._commits(after_ts, first, middle_ts, middle)
        yield from self._commits(middle_ts, middle, until_ts, last)

    def _version_at(self, timestamp: int) -> bytes | None:
        with self._keys.snapshot_at(timestamp) as snapshot:
            return snapshot.get(VERSION_KEY)

    def _ids_at(self, timestamp: int) -> dict[str, int]:
        ids = {}
        for name in self._names:
            with suppress(UndefinedTable, WrongObjectType):
                (ids[name],) = self._engine.table_ids([name], self._database, self._path, timestamp)
        return ids
