"""The change feed of rows: what each commit did to which table, decoded with the catalog as of that commit.

    feed of prefix t        batch 17:  put t|item|1,  put t|item_a|5|1,  delete t|item|2,  delete t|item_a|7|2
    catalog as of 17        item is a table, item_a is an index
    changes                 RowBatch(17, (item 1 -> row, item 2 -> nothing))

Built on the feed of storage/feed.py: it is live, follows the order of commits, and resumes from the timestamp of a
batch. Entries of indexes add no information and are skipped. An expired row appears as deleted when the sweeper removes
it (sweep.py). A row is known by its primary key, so one that only gets another shard prefix is neither removed nor new.

The catalog seldom changes: while its version row is the same, the catalog of the previous batch still holds. Otherwise
the catalog as of the batch is read; a feed that has fallen behind the retention window can no longer do so and fails.

A commit may be larger than memory. So its writes, their grouping by row, their order and the changes are all held in
collections that draw on the account of memory, and spill (query/_ext/rows/spilling/).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import reduce
from itertools import chain, groupby
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING, NamedTuple, cast

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.storage.feed import Feed, Wanted, Writes, commits_of, open_feed
from phantomdb.query._ext.rows.spilling import KeyedSpool, Sorter, Spool, size_of, spooled
from phantomdb.query._ext.rows.writing import read_marks
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import CATALOG_PREFIX, ROWS_PREFIX, VERSION_KEY, id_prefix
from phantomdb.query.catalog.objects import Table
from phantomdb.query.indexes.keys import ID_BYTES, Row
from phantomdb.query.memory.commits import PURPOSE, SpooledChanges, spilling_batch
from phantomdb.query.memory_account import FREE_BYTES
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.old_rows import OldRows
from phantomdb.query.tables.reader import StoredRows, is_partial
from phantomdb.query.tables.rows import HIDDEN, TableStore
from phantomdb.query.tables.write_order import history_of
from phantomdb.query.values import Type, Value
from phantomdb.query.values.outputs import Form

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.feed import ShardedFeed
    from phantomdb.core.storage.store import Store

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


# Whether a change is transient, and its fields. Unlike a named tuple, size_of() measures this.
_Plain = tuple[bool, tuple[Table, tuple[Value, ...] | None, Row | None, Row | None]]


def _plain(change: RowChange) -> _Plain:
    return type(change) is TransientChange, change[:]


def _of_plain(plain: _Plain) -> RowChange:
    return (TransientChange if plain[0] else RowChange)(*plain[1])


def collected(changes: Iterable[RowChange]) -> Sequence[RowChange]:
    """A tuple of the changes, or SpooledChanges if they are too large to go uncounted. Raises OutOfQueryMemory if the
    temporary files have no room."""
    first, size, rest = [], 0, iter(changes)
    for change in rest:
        first.append(change)
        if (size := size + size_of(change[:])) > FREE_BYTES:
            return SpooledChanges(spooled(map(_plain, chain(first, rest)), PURPOSE), _of_plain)
    return tuple(first)


def selected(changes: Sequence[RowChange], is_kept: Callable[[RowChange], bool]) -> Sequence[RowChange]:
    """The changes that pass a test. If all do, their readers share them."""
    return changes if all(map(is_kept, changes)) else collected(filter(is_kept, changes))


class RowBatch(NamedTuple):
    """The changes of one commit. Each row appears once, with its final state, at the position of its first change.
    In a table that no consumer follows, that order is known only to the log of one store, and is otherwise that of the
    keys. `timestamp` is the token to resume from."""

    timestamp: int
    changes: Sequence[RowChange]


def key_types(table: Table) -> list[Type]:
    """The types of the values in the `key` of a change; none for a row id, which needs no conversion."""
    return [] if table.has_hidden_key else [table.column_by_id(number).type for number in table.primary_key]


def converted(batch: RowBatch, form: Form, types_of_key: Callable[[Table], Sequence[Type]] = key_types) -> RowBatch:
    """The batch with its keys and rows in a form of query/values/outputs.py."""
    return RowBatch(batch.timestamp, collected(in_form(batch.changes, form, types_of_key)))


def in_form(
    changes: Iterable[RowChange], form: Form, types_of_key: Callable[[Table], Sequence[Type]]
) -> Iterator[RowChange]:
    """The changes of converted(), one by one."""
    for table, group in groupby(changes, attrgetter("table")):
        convert = form([column.type for column in table.columns])
        if convert is None:
            yield from group
            continue
        convert_key = form(types_of_key(table))
        for _, key, old, new in group:
            yield RowChange(
                table,
                key if key is None or convert_key is None else convert_key(key, HIDDEN),
                old and convert(old, HIDDEN),
                new and convert(new, HIDDEN),
            )


def spilling_feed(store: Store, prefix: int, since: int | None, wanted: Wanted) -> Feed:
    """open_feed() with a spilling_batch() for each commit."""
    return open_feed(store, prefix, since, wanted=wanted, new_batch=spilling_batch)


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
    cursor = spilling_feed(tables.store, ROWS_PREFIX, since, lambda _until: wanted)
    try:
        decoder = RowDecoder(tables, cursor, wanted, with_old, cursor.position_ts if since is None else since)
    except SnapshotTooOld:
        cursor.close()
        raise FeedLost from None
    return _decoded(decoder, commits_of(cursor, timeout_s), bytes_max)


def _decoded(decoder: RowDecoder, batches: Iterator[tuple[int, Writes]], bytes_max: int | None) -> Iterator[RowBatch]:
    size = 0
    try:
        for timestamp, writes in batches:
            try:
                changes = decoder.decode(timestamp, writes)
            except SnapshotTooOld:
                raise FeedLost from None
            if changes:
                yield RowBatch(timestamp, changes)
                size += sum(CHANGE_BYTES + len(value or b"") for _, value, _ in writes)
                if bytes_max is not None and size >= bytes_max:
                    return
    finally:
        decoder.close()


_Write = tuple[Table, int, bytes, bytes | None]  # its position in the commit, key (empty: all rows) and record


class _Commit(NamedTuple):
    """A commit while it is decoded. Tables are given by their ids."""

    timestamp: int
    writes: Writes
    older: Catalog  # as of the commit before
    before: Snapshot | None
    emptied_at: dict[int, int]  # the position of a table's last range delete
    moved: dict[int, Table]  # the earlier definition of a table whose rows have all got another shard prefix
    marks: KeyedSpool[bytes, tuple[int, bytes, bytes]]  # for history_of(), by the key without a shard prefix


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

    def decode(self, timestamp: int, writes: Writes) -> Sequence[RowChange]:
        """Decodes the batch and advances to its timestamp."""
        older = self._catalog
        if self._catalog_keys.get(VERSION_KEY) != self._version:
            self._catalog, self._version = self._catalog_as_of(timestamp)
        before = self._before
        if before is not None:
            self._before = self._row_keys.snapshot_at(timestamp)
        commit = _Commit(timestamp, writes, older, before, {}, {}, KeyedSpool(PURPOSE))
        self._find_emptied(commit)
        if len(writes) > 1 and (self._catalog.followed or older.followed):
            ordered = self._in_write_order(commit)
        else:
            ordered = map(itemgetter(2), self._by_row(commit))
        if before is None:
            return collected(ordered)
        # Inserted and deleted by one commit: never visible.
        changes = collected(change for change in ordered if change.key is None or change[2:] != (None, None))
        if self._old_rows is not None:
            self._old_rows.note(writes)
        before.close()
        return changes

    def _find_emptied(self, commit: _Commit) -> None:
        for at, (start, _, stop) in enumerate(commit.writes):
            for table in () if stop is None else self._tables_between(start, stop, commit.older):
                commit.emptied_at[table.id] = at
                if _has_other_prefix(earlier := commit.older.get(table.id), table):
                    commit.moved[table.id] = cast("Table", earlier)

    def _grouped(self, commit: _Commit) -> KeyedSpool[bytes, _Write]:
        """The writes of each row, by its key without a shard prefix. An emptied table has one under its id."""
        rows: KeyedSpool[bytes, _Write] = KeyedSpool(PURPOSE)
        for at, (key, value, stop) in enumerate(commit.writes):
            if stop is not None:
                for emptied in self._tables_between(key, stop, commit.older):
                    if commit.emptied_at[emptied.id] == at and emptied.id not in commit.moved:
                        rows.append(id_prefix(emptied.id), (emptied, at, b"", None))
            elif (table := self._wanted_table(int.from_bytes(key[:ID_BYTES], "big"), commit.older)) is None:
                if value is None and (self._catalog.followed or commit.older.followed):
                    self._note_mark(commit, key)
            elif at >= commit.emptied_at.get(table.id, 0):  # else it is gone, and may be of an earlier definition
                rows.append(self._tables.layouts.of(table).without_shard_prefix(key), (table, at, key, value))
        return rows

    def _note_mark(self, commit: _Commit, deleted: bytes) -> None:
        for key, ((sequence, piece),) in read_marks([(deleted, None, None)]).items():
            table = self._wanted_table(int.from_bytes(key[:ID_BYTES], "big"), commit.older)
            if table is not None and self._is_followed(commit, table):
                commit.marks.append(self._tables.layouts.of(table).without_shard_prefix(key), (sequence, key, piece))

    def _is_followed(self, commit: _Commit, table: Table) -> bool:
        return self._catalog.is_followed(table.id) or commit.older.is_followed(table.id)

    def _by_row(self, commit: _Commit) -> Iterator[tuple[bytes, bytes, RowChange]]:
        """Yields (key without a shard prefix, stored key, change) for each row, in the order of their first writes."""
        rows, former = self._grouped(commit), self._former_rows(commit) if commit.moved else None
        for identity, group in rows.items():
            writes = list(group)
            table, _, key, _ = writes[0]
            if not key:
                yield identity, identity, RowChange(table, None, None, None)
                continue
            change = self._change_of(commit, writes)
            for deleted in () if former is None else former[identity]:
                change = self._moved(commit, change, RowChange(*deleted))
            if change is not None:
                yield identity, key if len(writes) == 1 else max(map(itemgetter(2), writes)), change
        for identity, (deleted,) in () if former is None else former.items():
            if identity not in rows and (change := self._moved(commit, None, RowChange(*deleted))) is not None:
                yield identity, identity, change

    def _change_of(self, commit: _Commit, writes: list[_Write]) -> RowChange | None:
        """What its writes did to a row. One with another shard prefix has a delete at its old place, too."""
        by_key: dict[bytes, RowChange] = {}
        table = writes[0][0]
        layout, is_emptied = self._tables.layouts.of(table), table.id in commit.emptied_at
        for _, at, key, value in writes:
            if value is None and is_emptied and key not in by_key:  # a sorted commit has it behind the range delete
                continue
            if value is not None and is_partial(value):  # only the values of its last write are there
                last = next(record for _, _, other, record in reversed(writes) if other == key)
                new = self._with_large_values(layout, key, last, commit.timestamp)
            else:
                new = None if value is None else self._newest.decode(layout, key, value)
            if (change := by_key.get(key)) is not None:  # written twice
                by_key[key] = change._replace(new=new)
            else:
                old = None if is_emptied else self._old_row(commit, layout, key, at)
                by_key[key] = RowChange(table, layout.key_values(key, new or old), old, new)
        return reduce(_joined, by_key.values()) if by_key else None

    def _old_row(self, commit: _Commit, layout: TableLayout, key: bytes, at: int) -> Row | None:
        """Decodes with the current layout: a column added since then has the value that older rows show."""
        if (before := commit.before) is None:
            return None
        old_rows = self._old_rows if self._tables.store.engine.has_rules else None
        record = before.get(key) if old_rows is None else old_rows.get(before, commit.writes, at)
        return None if record is None else StoredRows(before).decode(layout, key, record)

    def _in_write_order(self, commit: _Commit) -> Iterator[RowChange]:
        """Sorts the changes of followed tables by their marks (write_order.py). All others keep their places."""
        places: Spool[_Plain | None] = Spool(PURPOSE)  # None: for the next one of `placed`
        placed: Sorter[_Plain] = Sorter([(False, False), (False, False)], PURPOSE)
        for identity, key, change in self._by_row(commit):
            number, is_followed = change.table.id, self._is_followed(commit, change.table)
            places.append(None if is_followed else _plain(change))
            if marks := list(commit.marks[identity]):
                is_emptied = number in commit.emptied_at and number not in commit.moved
                is_new = commit.before is not None and change.old is None and not is_emptied
                for at, step in self._steps(change, marks, is_new=is_new):
                    placed.add([at, key], _plain(step))
            elif is_followed:  # rows without a mark were written in the order of their stored keys
                placed.add([0, key], _plain(change))
        rest = iter(placed)
        return map(_of_plain, chain((place or next(rest) for place in places), rest))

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

    def _former_rows(self, commit: _Commit) -> KeyedSpool[bytes, tuple[Table, Row, Row, None]]:
        """The rows that the moved tables had, each as its delete, by their keys without a shard prefix."""
        former: KeyedSpool[bytes, tuple[Table, Row, Row, None]] = KeyedSpool(PURPOSE)
        with self._row_keys.snapshot_at(commit.timestamp - 1) as before:
            for earlier in commit.moved.values():
                layout, table = TableLayout(earlier), self._catalog.table(earlier.id)
                for row_key, old in StoredRows(before).scan(layout):
                    key = layout.keys.prefix + row_key
                    former.append(layout.without_shard_prefix(key), (table, layout.key_values(key, old), old, None))
        return former

    def _moved(self, commit: _Commit, change: RowChange | None, deleted: RowChange) -> RowChange | None:
        """The change of a row that a moved table had. None: it has only moved."""
        change = change or deleted
        if repr(change.new) == repr(deleted.old):
            return None
        return change._replace(old=None if commit.before is None else deleted.old)


def _joined(first: RowChange, second: RowChange) -> RowChange:
    """Joins the changes of a row at two places."""
    return (first if second.new is None else second)._replace(old=second.old or first.old)


def _has_other_prefix(old: object, new: Table) -> bool:
    """Whether two definitions of a table have the same rows and primary key, but not the same shard prefix."""
    if not isinstance(old, Table) or old.key_places == new.key_places or old.primary_key != new.primary_key:
        return False
    return [(item.id, item.type) for item in old.columns] == [(item.id, item.type) for item in new.columns]
