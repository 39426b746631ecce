"""One copy of one table: a database of its own that DuckDB has attached, in a file or in memory.

    fill            all rows of a snapshot
    bring_forward   applies the changed rows (writes.py); then it stands at the later timestamp
    save            DuckDB's checkpoint, then the description

A copy has no log, since it can be made again. After any failure it is discarded.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.query.executors.copies import writes
from phantomdb.query.executors.copies.columns import (
    ROW_GROUP,
    ColumnKey,
    ColumnReader,
    CopiedColumn,
    Unfit,
    identities,
    is_current,
)
from phantomdb.query.executors.copies.files import CopyFolder, Description, size_of

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core._ext.storage.engine import Snapshot
    from phantomdb.query.executors.vector.connections import DuckConnection
    from phantomdb.query.tables.layout import TableLayout

VECTOR_ROWS = 2048  # DuckDB's row groups are multiples of this
GROUP_BYTES = 32 << 20  # of a row group, which DuckDB holds uncompressed until it is full
STEP_KEYS = 50_000  # changed rows that are in memory at a time

Records = Sequence[bytes | None]  # one for each key; None: there is no such row


class ColumnCopy:
    """A columnar copy of one table. `lock` guards all that changes; it is held while the copy is brought forward, and
    not while it is read."""

    def __init__(self, description: Description, path: str | None, folder: CopyFolder | None) -> None:
        """`path`: of its file; None: it is in memory. `folder`: where it outlives the process, if it does."""
        (
            self.name,
            self.table,
            self.primary_key,
            self.secret,
            self.timestamp,
            self.row_count,
            self.dead_count,
            self.version,
            self.columns,
        ) = description
        self.path, self.folder = path, folder
        self.alias = f"copy_{self.name.replace('-', '_')}"
        self.relation = f"{self.alias}.{self.alias}"  # a file of another copy has no such table
        self.lock = threading.RLock()  # it knows its owner, for a reader that a signal interrupts
        self.row_bytes = 0.0  # an estimate, unless an earlier process has made the copy
        self.saved_timestamp: int | None = None  # of its description; None: the file has none
        self.is_attached = self.is_discarded = False
        self.readers: set[object] = set()  # of running statements
        # A reader that has no transaction in DuckDB saves three statements, but keeps the copy from moving. Once that
        # has been in the way, all readers begin one.
        self.blocking_readers: set[object] = set()
        self.is_contended = False
        self.served_count = 0

    @property
    def is_writable(self) -> bool:
        return self.folder is None or self.folder.is_writable

    @property
    def size(self) -> int:
        """Bytes of its file, or an estimate of its memory."""
        return round((self.row_count + self.dead_count) * self.row_bytes) if self.path is None else size_of(self.path)

    def attach(self, connection: DuckConnection) -> None:
        if self.is_attached:
            return
        if self.path is None:
            connection.execute(f"ATTACH ':memory:' AS {self.alias}")
        else:
            path = self.path.replace("'", "''")
            group = min(int(GROUP_BYTES / (self.row_bytes or 1) / VECTOR_ROWS + 1) * VECTOR_ROWS, ROW_GROUP)
            mode = f"RECOVERY_MODE no_wal_writes, ROW_GROUP_SIZE {group}" if self.is_writable else "READ_ONLY"
            connection.execute(f"ATTACH '{path}' AS {self.alias} (TYPE duckdb, {mode})")
        self.is_attached = True

    def detach(self, connection: DuckConnection) -> None:
        self.is_attached = False
        connection.execute(f"DETACH DATABASE IF EXISTS {self.alias}")

    def remove_files(self) -> None:
        """Removes the copy's files. Running statements can go on reading the file that DuckDB has open."""
        if self.folder is not None:
            self.folder.remove(self.name)
        elif self.path is not None:
            with contextlib.suppress(OSError):
                os.unlink(self.path)

    def fill(
        self, connection: DuckConnection, layout: TableLayout, snapshot: Snapshot, check: Callable[[], None]
    ) -> None:
        """Fills the copy with all rows of a snapshot. `check` is called after each batch, with `row_count` up to date.
        Raises Unfit if a value does not fit its column, and whatever `check` raises."""
        from phantomdb.query.executors.vector.connections import Stream

        reader = ColumnReader(layout, self.columns, self.secret)

        def batches() -> Iterator[pa.RecordBatch]:
            self.row_count = 0
            for batch in reader.batches(snapshot.scan(*layout.range())):
                self.row_count += batch.num_rows
                check()
                yield batch

        self.attach(connection)
        rows = connection.put(0, Stream(reader.schema(), self.row_count, batches))
        connection.execute(f"CREATE TABLE {self.relation} AS SELECT * FROM {rows}")

    def bring_forward(
        self,
        connection: DuckConnection,
        layout: TableLayout,
        snapshot: Snapshot,
        keys: Sequence[bytes],
        held: Callable[[ColumnReader, Sequence[bytes]], Records | None],
    ) -> None:
        """Applies the changes up to a snapshot. `keys` are all that have changed. `held` gives the records that the
        copy has for some of them, or None if they are not known. Columns that the table has lost, or that a new value
        does not fit, leave the copy."""
        if self.saved_timestamp is not None and self.folder is not None:
            self.folder.withdraw(self.name)
            self.saved_timestamp = None
        self.version += 1
        self.columns = {key: column for key, column in self.columns.items() if is_current(layout.table, key)}
        for start in range(0, len(keys), STEP_KEYS):
            step, reader = keys[start : start + STEP_KEYS], ColumnReader(layout, self.columns, self.secret)
            self._apply(connection, layout, step, held(reader, step), reader.records(snapshot, step))
        self.timestamp = snapshot.timestamp

    def _apply(
        self, connection: DuckConnection, layout: TableLayout, keys: Sequence[bytes], old: Records | None, new: Records
    ) -> None:
        present = keys if old is None else [key for key, record in zip(keys, old, strict=True) if record is not None]
        if old is not None and self._update(connection, layout, keys, old, new):
            new = [after if before is None else None for before, after in zip(old, new, strict=True)]
        elif present:
            deleted = writes.delete(connection, self.relation, identities(layout, present, self.secret))
            self.row_count -= deleted
            self.dead_count += deleted
        if any(record is not None for record in new):
            rows = self._fitting(layout, keys, new)
            writes.insert(connection, self.relation, rows)
            self.row_count += rows.num_rows

    def _update(
        self, connection: DuckConnection, layout: TableLayout, keys: Sequence[bytes], old: Records, new: Records
    ) -> bool:
        """Updates the copy's rows in place. Returns False if they must be deleted and inserted instead."""
        kept = [None if before is None else after for before, after in zip(old, new, strict=True)]
        new_count = old.count(None)
        has_deleted_rows = kept.count(None) != new_count
        if has_deleted_rows or new_count == len(keys):
            return False
        reader = ColumnReader(layout, self.columns, self.secret)
        try:
            rows = reader.table(keys, kept)
            names = writes.updated_columns(reader.table(keys, old), rows, self.row_count)
        except Unfit:
            return False
        if names and writes.update(connection, self.relation, rows, names) != rows.num_rows:
            raise LookupError("the copy lacks rows of its table")
        return names is not None

    def _fitting(self, layout: TableLayout, keys: Sequence[bytes], records: Records) -> pa.Table:
        while True:
            try:
                return ColumnReader(layout, self.columns, self.secret).table(keys, records)
            except Unfit as unfit:
                self.columns = {key: column for key, column in self.columns.items() if key != unfit.key}

    def checkpoint(self, connection: DuckConnection) -> None:
        connection.execute(f"CHECKPOINT {self.alias}")

    def describe(self) -> None:
        """Writes the copy's description. The copy's file must be on disk by then, and so must the commits in it."""
        assert self.folder is not None
        self.folder.describe(
            Description(
                self.name,
                self.table,
                self.primary_key,
                self.secret,
                self.timestamp,
                self.row_count,
                self.dead_count,
                self.version,
                self.columns,
            )
        )
        self.saved_timestamp = self.timestamp

    def columns_for(self, layout: TableLayout, keys: Sequence[ColumnKey]) -> dict[ColumnKey, CopiedColumn] | None:
        """Returns the copied columns for `keys`, or None if the copy lacks one or the table has another primary key."""
        columns = self.columns
        if self.primary_key != layout.table.key_columns or not all(key in columns for key in keys):
            return None
        return {key: columns[key] for key in keys}
