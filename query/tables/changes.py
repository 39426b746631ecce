"""The change feed of rows: what each commit did to which table, decoded with the catalog as of that commit.

    feed of prefix t        batch 17:  put t|item|1,  put t|item_a|5|1,  delete t|item|2,  delete t|item_a|7|2
    catalog as of 17        item is a table, item_a is an index
    changes                 RowBatch(17, (item 1 -> row, item 2 -> nothing))

Built on the feed of storage/feed.py: it is live, follows the order of commits, and resumes from the timestamp of a
batch. Entries of indexes add no information and are skipped. An expired row appears as deleted when the sweeper removes
it (sweep.py). A row is known by its primary key, so one that only gets another shard prefix is neither removed nor new.

The catalog seldom changes: while its version row is the same, the catalog of the previous batch still holds. Otherwise
the catalog as of the batch is read; a feed that has fallen behind the retention window can no longer do so and fails.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING, NamedTuple, cast

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.storage.feed import Batch, Feed, batches_of, open_feed
from phantomdb.query._ext.rows.writing import read_marks
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX, VERSION_KEY, id_prefix
from phantomdb.query.catalog.objects import Table
from phantomdb.query.indexes.keys import ID_BYTES, Row
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.old_rows import OldRows
from phantomdb.query.tables.reader import StoredRows, is_partial
from phantomdb.query.tables.rows import HIDDEN, TableStore
from phantomdb.query.tables.write_order import history_of
from phantomdb.query.values import Type, Value
from phantomdb.query.values.outputs import Form

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.feed import ShardedFeed

CHANGE_BYTES = 400  # of a decoded change in memory, beside its values


class RowChange(NamedTuple):
    """One row of a commit. `key`: the values of its primary key, or its row id if the table has none. `new`: None if
    the row was deleted. `old`: the row before the commit, if the feed was asked for it; None if it did not exist. `key`
    None: all rows of the table were removed at once, by TRUNCATE or DROP TABLE."""

    table: Table
    key: tuple[Value, ...] | None
    old: Row | None
    new: Row | None

    def __repr__(self) -> str:
        return f"RowChange(table=<{self.table.name}>, key={self.key!r}, old={self.old!r}, new={self.new!r})"

    def values(self, row: Row | None) -> dict[str, Value] | None:
        """`old` or `new` as a dict by column name, without the columns that are hidden from the subscriber."""
        hidden: object = HIDDEN
        return (
            None
            if row is None
            else {
                column.name: value for column, value in zip(self.table.columns, row, strict=True) if value is not hidden
            }
        )


class TransientChange(RowChange):
    """The insert or the delete of a row that was there only within its transaction. Only consumers get these."""

    __slots__ = ()


class RowBatch(NamedTuple):
    """The changes of one commit. Each row appears once, with its final state, at the position of its first change.
    In a table that no consumer follows, that order is known only to the log of one store, and is otherwise that of the
    keys. `timestamp` is the token to resume from."""

    timestamp: int
    changes: tuple[RowChange, ...]


def key_types(table: Table) -> list[Type]:
    """The types of the values in the `key` of a change; none for a row id, which needs no conversion."""
    return [] if table.has_hidden_key else [table.column_by_id(number).type for number in table.primary_key]


def converted(batch: RowBatch, form: Form, types_of_key: Callable[[Table], Sequence[Type]] = key_types) -> RowBatch:
    """The batch with its keys and rows in a form of query/values/outputs.py."""
    changes: list[RowChange] = []
    for table, group in groupby(batch.changes, attrgetter("table")):
        convert = form([column.type for column in table.columns])
        if convert is None:
            changes += group
            continue
        convert_key = form(types_of_key(table))
        changes += [
            RowChange(
                table,
                key if key is None or convert_key is None else convert_key(key, HIDDEN),
                old and convert(old, HIDDEN),
                new and convert(new, HIDDEN),
            )
            for _, key, old, new in group
        ]
    return RowBatch(batch.timestamp, tuple(changes))


def watch_rows(
    tables: TableStore,
    wanted: Collection[int] | None = None,
    since: int | None = None,
    *,
    with_old: bool = False,
    timeout_s: float | None = None,
    bytes_max: int | None = None,
) -> Iterator[RowBatch]:
    """Commits after `since` (None: after now) that changed rows of the tables with ids `wanted` (None: any table),
    followed by live ones. Nothing committed after this call is missed. Ends after `timeout_s` without a commit; None
    waits for ever. It also ends once its commits have had `bytes_max`. Raises FeedLost if `since`, or the reader, is
    too far back."""
    cursor = open_feed(tables.store, ROWS_PREFIX, since, wanted=lambda _until: wanted)
    try:
        decoder = RowDecoder(tables, cursor, wanted, with_old, cursor.position_ts if since is None else since)
    except SnapshotTooOld:
        cursor.close()
        raise FeedLost from None
    return _decoded(decoder, batches_of(cursor, timeout_s), bytes_max)


def _decoded(decoder: RowDecoder, batches: Iterator[Batch], bytes_max: int | None) -> Iterator[RowBatch]:
    size = 0
    try:
        for batch in batches:
            try:
                changes = decoder.decode(batch)
            except SnapshotTooOld:
                raise FeedLost from None
            if changes:
                yield RowBatch(batch.timestamp, changes)
                size += sum([CHANGE_BYTES + len(value or b"") for _, value, _ in batch.changes])
                if bytes_max is not None and size >= bytes_max:
                    return
    finally:
        decoder.close()


class RowDecoder:
    """A decoder has a current timestamp, with the catalog and, on request, the rows as of it. Raises SnapshotTooOld if
    they can no longer be read. `wanted` may change from batch to batch. It gets all batches of `feed`."""

    def __init__(
        self, tables: TableStore, feed: Feed, wanted: Collection[int] | None, with_old: bool, timestamp: int
    ) -> None:
        self._tables, self.wanted = tables, None if wanted is None else frozenset(wanted)
        self._catalog_keys = KeySpace(tables.store.engine, CATALOG_PREFIX)
        self._row_keys = KeySpace(tables.store.engine, ROWS_PREFIX)
        self._newest = StoredRows(self._row_keys)  # for whole records, which need no snapshot
        self._catalog, self._version = self._catalog_as_of(timestamp)
        self._before = self._row_keys.snapshot_at(timestamp) if with_old else None
        self._old_rows = OldRows(cast("ShardedFeed", feed), self._is_wanted) if hasattr(feed, "upcoming") else None

    def _is_wanted(self, key: bytes) -> bool:
        number = int.from_bytes(key[:ID_BYTES], "big")
        return isinstance(self._catalog.get(number), Table) and (self.wanted is None or number in self.wanted)

    def close(self) -> None:
        if self._before is not None:
            self._before.close()
            self._before = None

    def _catalog_as_of(self, timestamp: int) -> tuple[Catalog, bytes | None]:
        """The catalog, with its version row."""
        with self._catalog_keys.snapshot_at(timestamp) as snapshot:
            return self._tables.catalogs.as_of(timestamp), snapshot.get(VERSION_KEY)

    def _wanted_table(self, number: int, older: Catalog) -> Table | None:
        """Returns the table with an id, or None if the id is that of an index or is not wanted. `older` has the tables
        that the commit has dropped."""
        table = self._catalog.get(number)
        if not isinstance(table, Table):
            table = older.get(number)
        return table if isinstance(table, Table) and (self.wanted is None or number in self.wanted) else None

    def _tables_between(self, start: bytes, stop: bytes, older: Catalog) -> list[Table]:
        """The wanted tables that a range delete empties. A flush joins the ranges of neighbours into one. An empty
        `stop` is the end of all keys."""
        first = int.from_bytes(start[:ID_BYTES], "big")
        numbers = [first]
        if not stop or stop > id_prefix(first + 1):
            object_ids = sorted({*older.objects, *self._catalog.objects})
            numbers = [number for number in object_ids if first <= number and (not stop or id_prefix(number) < stop)]
        return [table for number in numbers if (table := self._wanted_table(number, older)) is not None]

    def _last_range_deletes(self, batch: Batch, older: Catalog) -> dict[int, int]:
        """Where in the batch each table is emptied for the last time, by its id."""
        return {
            table.id: at
            for at, (start, _, stop) in enumerate(batch.changes)
            if stop is not None
            for table in self._tables_between(start, stop, older)
        }

    def decode(self, batch: Batch) -> tuple[RowChange, ...]:
        """Decodes the batch and advances to its timestamp."""
        older = self._catalog
        if self._catalog_keys.get(VERSION_KEY) != self._version:
            self._catalog, self._version = self._catalog_as_of(batch.timestamp)
        before = self._before
        if before is not None:
            self._before = self._row_keys.snapshot_at(batch.timestamp)
        changes: dict[bytes, RowChange] = {}  # by key; for a truncated table, by its id
        moved: dict[int, Table | None] = {}  # tables whose rows may have changed their keys: see _by_primary_key()
        old_rows = self._old_rows if self._tables.store.engine.has_rules else None
        last: dict[bytes, bytes | None] = {}  # the last write of each key, once a row has large values
        emptied_at = {} if self._catalog is older else self._last_range_deletes(batch, older)
        for at, (key, value, stop) in enumerate(batch.changes):
            if stop is not None:
                for emptied in self._tables_between(key, stop, older):
                    changes = {other: change for other, change in changes.items() if change.table is not emptied}
                    changes[id_prefix(emptied.id)] = RowChange(emptied, None, None, None)
                    if _has_other_prefix(earlier := older.get(emptied.id), emptied):
                        moved[emptied.id] = cast("Table", earlier)
                continue
            if (table := self._wanted_table(int.from_bytes(key[:ID_BYTES], "big"), older)) is None:
                continue
            if table.shard_prefix is not None:
                moved.setdefault(table.id)
            if emptied_at and at < emptied_at.get(table.id, 0):  # it is gone, and may be of an earlier definition
                continue
            if value is None and key not in changes and key[:ID_BYTES] in changes:  # the same, in a sorted commit
                continue
            layout = self._tables.layouts.of(table)
            if value is not None and is_partial(value):  # only the values of its last write are there
                last = last or {other: record for other, record, end in batch.changes if end is None}
                new = self._with_large_values(layout, key, last[key], batch.timestamp)
            else:
                new = None if value is None else self._newest.decode(layout, key, value)
            if (change := changes.get(key)) is not None:  # written twice
                changes[key] = change._replace(new=new)
                continue
            # Decode with the current layout: a column added since then has the value that older rows show.
            record = (
                None
                if before is None or key[:ID_BYTES] in changes
                else (before.get(key) if old_rows is None else old_rows.get(before, batch.changes, at))
            )
            old = None if before is None or record is None else StoredRows(before).decode(layout, key, record)
            changes[key] = RowChange(table, layout.key_values(key, new or old), old, new)
        if moved:
            changes = self._by_primary_key(changes, moved, batch.timestamp)
        is_followed = len(batch.changes) > 1 and (self._catalog.followed or older.followed)
        ordered = self._in_write_order(changes, batch, older) if is_followed else changes.values()
        if before is None:
            return tuple(ordered)
        if self._old_rows is not None:
            self._old_rows.note(batch.changes)
        before.close()  # inserted and deleted by one commit: never visible
        return tuple([change for change in ordered if change.key is None or change[2:] != (None, None)])

    def _in_write_order(self, changes: dict[bytes, RowChange], batch: Batch, older: Catalog) -> list[RowChange]:
        """Sorts the changes of followed tables by their marks (write_order.py). All others keep their places."""
        tables = {change.table.id: change.table for change in changes.values()}
        followed = {number for number in tables if self._catalog.is_followed(number) or older.is_followed(number)}
        marks: dict[bytes, list[tuple[int, bytes, bytes]]] = {}
        for key, found in read_marks(batch.changes).items():
            if (number := int.from_bytes(key[:ID_BYTES], "big")) in followed:
                row_key = self._tables.layouts.of(tables[number]).without_shard_prefix(key)
                marks.setdefault(row_key, []).extend([(sequence, key, piece) for sequence, piece in found])
        prefixed = {
            id_prefix(one): self._tables.layouts.of(tables[one]) for one in followed if tables[one].shard_prefix
        }
        stored = {  # rows without a mark were written in the order of their keys with the shard prefix
            prefixed[key[:ID_BYTES]].without_shard_prefix(key): key
            for key in sorted([key for key, _, stop in batch.changes if stop is None and key[:ID_BYTES] in prefixed])
        }
        placed: list[tuple[int, bytes, RowChange]] = []
        for key, change in changes.items():
            if key in marks:
                is_new = self._before is not None and change.old is None and key[:ID_BYTES] not in changes
                placed += [
                    (at, stored.get(key, key), one) for at, one in self._steps(change, marks[key], is_new=is_new)
                ]
            elif change.table.id in followed:
                placed.append((0, stored.get(key, key), change))
        rest = map(itemgetter(2), sorted(placed, key=itemgetter(0, 1)))
        return [*[next(rest) if change.table.id in followed else change for change in changes.values()], *rest]

    def _steps(
        self, change: RowChange, marks: list[tuple[int, bytes, bytes]], *, is_new: bool
    ) -> Iterator[tuple[int, RowChange]]:
        """The changes of one row, each after its position. Only a row that `is_new` may have been there in between."""
        history, layout = history_of(marks), self._tables.layouts.of(change.table)
        for inserted_at, deleted_at, key, record in history.transients if is_new else ():
            values = layout.key_values(key, row := self._newest.decode(layout, key, record))  # a mark has the whole row
            yield inserted_at, TransientChange(change.table, values, None, row)
            yield deleted_at, TransientChange(change.table, values, row, None)
        yield history.last_at if is_new else history.first_at, change

    def _with_large_values(self, layout: TableLayout, key: bytes, record: bytes | None, timestamp: int) -> Row | None:
        """A commit lacks the large values that it has not changed, so they are read as of its timestamp."""
        with self._row_keys.snapshot_at(timestamp) as snapshot:
            return None if record is None else StoredRows(snapshot).decode(layout, key, record)

    def _by_primary_key(
        self, changes: dict[bytes, RowChange], tables: dict[int, Table | None], timestamp: int
    ) -> dict[bytes, RowChange]:
        """Joins the changes of these tables that have the same primary key: the delete at a row's old place, and the
        write at its new one. A table comes with its earlier definition if the commit has written all its rows anew."""
        joined: dict[bytes, RowChange] = {}
        for key, change in changes.items():
            if change.table.id not in tables or (change.key is None and tables[change.table.id] is None):
                joined[key] = change
            elif change.key is not None:
                key = self._tables.layouts.of(change.table).without_shard_prefix(key)
                other = joined.get(key, change)
                joined[key] = (other if change.new is None else change)._replace(old=change.old or other.old)
        for earlier in filter(None, tables.values()):
            layout, table = TableLayout(earlier), self._catalog.table(earlier.id)
            with self._row_keys.snapshot_at(timestamp - 1) as before:
                for row_key, old in StoredRows(before).scan(layout):
                    key = layout.without_shard_prefix(stored_key := layout.keys.prefix + row_key)
                    change = joined.get(key) or RowChange(table, layout.key_values(stored_key, old), None, None)
                    if repr(change.new) == repr(old):
                        del joined[key]
                    else:
                        joined[key] = change._replace(old=None if self._before is None else old)
        return joined


def _has_other_prefix(old: object, new: Table) -> bool:
    """Whether two definitions of a table have the same rows and primary key, but not the same shard prefix."""
    if not isinstance(old, Table) or old.key_places == new.key_places or old.primary_key != new.primary_key:
        return False
    return [(item.id, item.type) for item in old.columns] == [(item.id, item.type) for item in new.columns]
