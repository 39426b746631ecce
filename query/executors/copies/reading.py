"""How one statement reads copies.

A copy is brought forward to the statement's snapshot. Where it still differs from what the statement must see, those
rows are hidden in it, and read from the store beside it:

    the transaction's own writes; rows that have expired
    changes between the snapshot and the copy, if that has moved further, or may not move now
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import own_keys
from phantomdb.query.executors.copies import manager
from phantomdb.query.executors.copies.columns import (
    ColumnKey,
    ColumnReader,
    Columns,
    Unfit,
    identities,
    key_of,
)
from phantomdb.query.executors.vector.connections import DuckConnection, StoredTable
from phantomdb.query.planning.digits import Source

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.executors.copies.copy import ColumnCopy
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import RowTransaction

MOST_BESIDE = 200_000  # rows that are read beside a copy


class CopyReading:
    """The copies that one statement holds, until its connection is released."""

    def __init__(self, copies: manager.ColumnCopies, connection: DuckConnection, cancellation: Cancellation) -> None:
        self._copies, self._connection, self._cancellation = copies, connection, cancellation
        self._held: dict[ColumnCopy, tuple[int, Columns]] = {}  # the timestamp and columns that it sees
        self._missed: set[int] = set()

    def scan(self, rows: RowTransaction, layout: TableLayout, sources: Sequence[Source]) -> StoredTable | None:
        """These columns as `rows` sees them; None: no copy can give them. The caller records the read."""
        copy = self._copies.of(layout.table.id)
        keys = _keys(layout, sources)
        if copy is None or keys is None or copy.columns_for(layout, keys) is None:
            return None
        most = min(MOST_BESIDE, self._copies.most_changes(copy))
        core = rows.transaction.core
        core.engine.await_durable(core.snapshot_timestamp)  # copies follow the feed
        own = own_keys(core, *layout.range(), most) if core.write_count else []
        changed = None if own is None else self._hold(copy, core.snapshot_timestamp)
        if own is None or changed is None:
            return None
        columns = self._held[copy][1]
        expired = set(map(layout.key_of, rows.expired_keys(layout)))
        replaced = list(changed.union(own) - expired)
        if len(replaced) + len(expired) > most or not all(key in columns for key in keys):
            return None
        hidden = added = None
        if replaced or expired:
            try:
                added = _read(rows, ColumnReader(layout, {key: columns[key] for key in keys}, copy.secret), replaced)
            except Unfit:
                return None
            hidden = identities(layout, [*replaced, *expired], copy.secret)
        return StoredTable(
            copy.relation, tuple([columns[key].name for key in keys]), copy.row_count, copy.version > 0, hidden, added
        )

    def missed(self, rows: RowTransaction, layout: TableLayout, sources: Sequence[Source], *, is_urgent: bool) -> bool:
        """Notes that the statement reads these columns of a whole table, and that scan() gave none. Returns whether to
        try again: it waits for a copy that is about to be ready. `is_urgent`: see ColumnCopies.missed()."""
        table, keys = layout.table.id, _keys(layout, sources)
        copy, core = self._copies.of(table), rows.transaction.core
        if keys is None or table in self._missed or (copy is not None and copy.columns_for(layout, keys) is not None):
            return False
        self._missed.add(table)
        if core.write_count and own_keys(core, *layout.range(), manager.FEW_CHANGES) is None:
            return False  # the committed rows are not what it reads
        making = self._copies.missed(table, keys, is_urgent=is_urgent and bool(keys))
        if making is None or not keys:  # rows are counted much faster than they are copied
            return False
        making.wait(self._cancellation)
        return True

    def _hold(self, copy: ColumnCopy, timestamp: int) -> set[bytes] | None:
        """Keeps the copy as it is for this statement. Returns the keys in which it differs from the table at
        `timestamp`, or None if it cannot serve the statement."""
        copies = self._copies
        if copy in self._held:
            return copies.changes.between(copy.table, self._held[copy][0], timestamp)
        try:
            while not copy.lock.acquire(timeout=0.05):  # inside try, since a signal may follow at once
                self._cancellation.check()
            changed = None if copy.is_discarded else copies.catch_up(copy, timestamp)
            if changed is None:
                return None
            with copies.guarded(copy):
                copy.attach(self._connection)
                if not self._held:
                    self._connection.holder = self
                self._held[copy] = copy.timestamp, copy.columns
                copy.readers.add(self)
                if copy.is_contended:
                    self._connection.freeze(copy.relation)
                else:
                    copy.blocking_readers.add(self)
            copy.served_count += 1
            copies.changes.unused = 0
            return None if copy.is_discarded else changed
        finally:
            try:  # a signal could interrupt suppress()
                copy.lock.release()
            except RuntimeError:  # this thread has not got it
                pass

    # ---- for the connection

    def fail(self, error: Exception) -> None:
        for copy in self._held:
            with copy.lock:
                self._copies.fail(copy, error)

    def release(self) -> None:
        """Lets go of the copies. It takes no lock, since the garbage collector may call it."""
        for copy in self._held:
            copy.blocking_readers.discard(self)
            copy.readers.discard(self)


def _keys(layout: TableLayout, sources: Sequence[Source]) -> list[ColumnKey] | None:
    keys = [key for source in sources if (key := key_of(layout.table, source)) is not None]
    return keys if len(keys) == len(sources) else None


def _read(rows: RowTransaction, reader: ColumnReader, keys: list[bytes]) -> pa.Table:
    """Reads rows by key without recording them as read, since the scan may be of a range that they are not in."""
    core = rows.transaction.core
    tracks = core.track_reads(False)
    try:
        return reader.table(keys, reader.records(rows.space, keys))
    finally:
        core.track_reads(tracks)
