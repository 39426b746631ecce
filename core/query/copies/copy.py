"""One copy of one table: a database of its own that DuckDB has attached, in a file or in memory.

    fill            all rows of a snapshot
    bring_forward   DELETE the changed rows, INSERT those that still exist; then it stands at the later timestamp
    save            DuckDB's checkpoint, then the description

A copy has no log, since it can be made again. After any failure it is discarded.
"""
from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.core.query.copies.columns import (
    IDENTITY,
    ColumnKey,
    ColumnReader,
    CopiedColumn,
    Unfit,
    identities,
    is_current,
)
from phantomdb.core.query.copies.files import CopyFolder, Description, size_of

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.core._ext.storage.keyspace import Snapshot
    from phantomdb.core.query.vector.connections import DuckConnection
    from phantomdb.core.tables.layout import TableLayout

STEP_KEYS = 50_000                   # changed rows that are in memory at a time
LISTED_KEYS = 500                    # up to so many stand in the text of a DELETE, where all threads search for them


class LookupColumn(Struct):
    """The values of a column with the keys of their rows, for lookups.py. `values` is None if they cannot be kept."""

    timestamp: int
    values: pa.Table | None
    use_count: int = 0

    @property
    def size(self) -> int:
        return 0 if self.values is None else self.values.nbytes


class ColumnCopy:
    """`lock` guards all that changes; it is held while the copy is brought forward, and not while it is read."""

    def __init__(self, description: Description, path: str | None, folder: CopyFolder | None) -> None:
        """`path`: of its file; None: it is in memory. `folder`: where it outlives the process, if it does."""
        (self.name, self.table, self.primary_key, self.secret, self.timestamp, self.row_count, self.dead_count,
         self.columns) = description
        self.path, self.folder = path, folder
        self.alias = f"copy_{self.name.replace('-', '_')}"
        self.relation = f"{self.alias}.{self.alias}"         # a file of another copy has no such table
        self.lock = threading.Lock()
        self.row_bytes = 0.0                                 # an estimate, for a copy in memory
        self.version = 0                                     # grows when its rows change
        self.saved_timestamp: int | None = None              # of its description; None: the file has none
        self.is_attached = self.is_discarded = False
        self.readers: set[object] = set()                    # of running statements
        # A reader that has no transaction in DuckDB saves three statements, but keeps the copy from moving. Once that
        # has been in the way, all readers begin one.
        self.blocking_readers: set[object] = set()
        self.is_contended = False
        self.served_count = 0
        self.lookup_columns: dict[ColumnKey, LookupColumn] = {}          # replaced without the lock, never changed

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
            mode = "RECOVERY_MODE no_wal_writes" if self.is_writable else "READ_ONLY"
            connection.execute(f"ATTACH '{path}' AS {self.alias} (TYPE duckdb, {mode})")
        self.is_attached = True

    def detach(self, connection: DuckConnection) -> None:
        self.is_attached = False
        connection.execute(f"DETACH DATABASE IF EXISTS {self.alias}")

    def remove_files(self) -> None:
        """Readers keep the file that DuckDB has open."""
        if self.folder is not None:
            self.folder.remove(self.name)
        elif self.path is not None:
            with contextlib.suppress(OSError):
                os.unlink(self.path)

    def fill(self, connection: DuckConnection, layout: TableLayout, snapshot: Snapshot, check: Callable[[], None]
             ) -> None:
        """`check` is called after each batch, with `row_count` up to date. Unfit, and what `check` raises."""
        from phantomdb.core.query.vector.connections import Stream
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

    def bring_forward(self, connection: DuckConnection, layout: TableLayout, snapshot: Snapshot, keys: Sequence[bytes]
                      ) -> None:
        """`keys`: all that changed up to the snapshot. Columns that the table has lost, or that a new value does not
        fit, leave the copy."""
        if self.saved_timestamp is not None and self.folder is not None:
            self.folder.withdraw(self.name)
            self.saved_timestamp = None
        self.version += 1
        self.columns = {key: column for key, column in self.columns.items() if is_current(layout.table, key)}
        for start in range(0, len(keys), STEP_KEYS):
            step = keys[start:start + STEP_KEYS]
            rows = self._fitting(layout, step, snapshot.multi_get(step))
            deleted = self._delete(connection, rows if rows.num_rows == len(step) else
                                   identities(layout, step, self.secret))
            if rows.num_rows:
                connection.execute(f"INSERT INTO {self.relation} BY NAME SELECT * FROM {connection.put(0, rows)}")
            self.row_count += rows.num_rows - deleted
            self.dead_count += deleted
        self.timestamp = snapshot.timestamp

    def _fitting(self, layout: TableLayout, keys: Sequence[bytes], records: Sequence[bytes | None]) -> pa.Table:
        while True:
            try:
                return ColumnReader(layout, self.columns, self.secret).table(keys, records)
            except Unfit as unfit:
                self.columns = {key: column for key, column in self.columns.items() if key != unfit.key}

    def _delete(self, connection: DuckConnection, rows: pa.Table) -> int:
        highs, lows = (rows.column(name) for name in IDENTITY)
        distinct = highs.unique()
        tests = [f"low IN ({', '.join(map(str, lows.to_pylist()))})"] if rows.num_rows <= LISTED_KEYS else []
        if len(distinct) == 1:                               # short keys; a join on one integer is much faster
            tests = tests or [f"low IN (SELECT low FROM {connection.put(0, rows.select(IDENTITY))})"]
            tests.append(f"high = {distinct[0].as_py()}")
        else:
            tests.append(f"EXISTS (SELECT 1 FROM {connection.put(0, rows.select(IDENTITY))} AS gone "
                         "WHERE gone.low = kept.low AND gone.high = kept.high)")
        return connection.count(f"DELETE FROM {self.relation} AS kept WHERE {' AND '.join(tests)}")

    def checkpoint(self, connection: DuckConnection) -> None:
        connection.execute(f"CHECKPOINT {self.alias}")

    def describe(self) -> None:
        """Call it when the file is on disk, and so are the commits in it."""
        assert self.folder is not None
        self.folder.describe(Description(self.name, self.table, self.primary_key, self.secret, self.timestamp,
                                         self.row_count, self.dead_count, self.columns))
        self.saved_timestamp = self.timestamp

    def columns_for(self, layout: TableLayout, keys: Sequence[ColumnKey]) -> dict[ColumnKey, CopiedColumn] | None:
        """None: it lacks one of them."""
        columns = self.columns
        if self.primary_key != layout.table.primary_key or not all(key in columns for key in keys):
            return None
        return {key: columns[key] for key in keys}
