"""Makes a copy in a thread of its own: chooses its columns and its place, and fills it from a snapshot.

memory                    a small table, while column_cache_bytes has room
the database's folder     all others, if the disk keeps its reserve
the temporary folder      the same for a database that is read-only or not on a disk
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from phantomdb.query.executors.copies import files
from phantomdb.query.executors.copies.columns import (
    ColumnKey,
    CopiedColumn,
    Unfit,
    is_current,
    narrow_columns,
    row_bytes,
    with_scales,
)
from phantomdb.query.executors.copies.copy import VECTOR_ROWS, ColumnCopy
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Snapshot
    from phantomdb.query.executors.host import Host
    from phantomdb.query.executors.vector.connections import DuckConnection
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.query.tables.layout import TableLayout

SMALL_BYTES = 8 << 20  # a table that takes less is read so quickly that a file would gain nothing
COMPRESSED_SHARE = 0.5  # of the estimate, assumed for a file
WAIT_S = 30.0  # a query waits for a copy whose progress promises it so soon, since a scan beside the making delays both
FIRST_PROGRESS_S = 0.3  # before this, the progress says little
POLL_S = 0.02


class NoRoom(Exception):
    """The copy would take the disk's reserve, or more than query_temporary_bytes."""

    def __str__(self) -> str:
        return "the copy would leave too little of the disk, or of query_temporary_bytes, free"


class TooWide(Exception):
    """DuckDB's smallest group of these rows would take too much of its memory."""

    def __str__(self) -> str:
        return "the rows are too long for a copy within query_memory_bytes"


class Making:
    """A copy that is being made. `asked`: the columns that queries have read."""

    def __init__(self, table: int, asked: Sequence[ColumnKey]) -> None:
        self.table, self.asked = table, asked
        self.timestamp = 0  # of its snapshot, once it has one
        self.copy: ColumnCopy | None = None
        self.unfit: set[ColumnKey] = set()  # columns that had to be left out
        self.has_ended = threading.Event()
        self._expected_rows, self._began = 0.0, 0.0

    def wait(self, cancellation: Cancellation) -> None:
        """Waits until the copy is made or has failed, or until it turns out to take too long. A statement keeps half
        of its time for reading the rows. Raises what the cancellation's check raises."""
        now, check = time.monotonic(), cancellation.check
        patience_s = WAIT_S if cancellation.deadline is None else min(WAIT_S, (cancellation.deadline - now) / 4)
        deadline = now + 2 * patience_s  # who has waited does not give up just before the end
        while not self.has_ended.wait(POLL_S) and self._remaining_s() < patience_s and time.monotonic() < deadline:
            check()

    def _remaining_s(self) -> float:
        copy, elapsed = self.copy, time.monotonic() - self._began
        if copy is None or not copy.row_count or elapsed < FIRST_PROGRESS_S:
            return 0.0
        return max(0.0, self._expected_rows / copy.row_count - 1) * elapsed

    def run(self, engine: Host, connection: DuckConnection, snapshot: Snapshot, places: Places) -> ColumnCopy:
        """Makes the copy and returns it. After an error `copy` may hold the remains. Raises NoRoom, UndefinedTable, and
        the errors of the store and of DuckDB."""
        self.timestamp = snapshot.timestamp
        table = engine.tables.catalogs.as_of(self.timestamp).table(self.table)
        statistics = engine.statistics.of(table)
        self._expected_rows, stored_bytes = engine.statistics.size_of(table)
        keys = dict.fromkeys(
            with_scales([*(key for key in self.asked if is_current(table, key)), *narrow_columns(table, statistics)])
        )
        columns = {key: CopiedColumn(f"v{position}", FREE_SCALE) for position, key in enumerate(keys)}
        each, name = row_bytes(keys, statistics, stored_bytes), files.new_name(self.table)
        path, folder = places.choose(name, each, self._expected_rows)
        copy = ColumnCopy(
            files.Description(name, self.table, table.key_columns, os.urandom(16), self.timestamp, 0, 0, 0, columns),
            path,
            folder,
        )
        copy.row_bytes = each
        self._began, self.copy = time.monotonic(), copy
        self._fill(copy, connection, engine.tables.layouts.of(table), snapshot, lambda: places.check(copy))
        self.unfit |= {key for key in self.asked if key not in copy.columns}
        return copy

    def _fill(
        self,
        copy: ColumnCopy,
        connection: DuckConnection,
        layout: TableLayout,
        snapshot: Snapshot,
        check: Callable[[], None],
    ) -> None:
        """Fills the copy, and starts again when a column needs a larger scale or must be left out."""
        while True:
            try:
                return copy.fill(connection, layout, snapshot, check)
            except Unfit as unfit:
                column = copy.columns.pop(unfit.key)
                if column.scale < unfit.scale <= DECIMAL_DIGITS_MAX:
                    copy.columns[unfit.key] = column._replace(scale=unfit.scale)
                else:
                    self.unfit.add(unfit.key)


class Places:
    """Where new copies may go. `others`: the copies that exist."""

    def __init__(self, engine: Host, folder: files.CopyFolder | None, others: Sequence[ColumnCopy]) -> None:
        options = engine.store.options
        self._folder = folder if folder is not None and folder.is_writable else None
        self._temporary = engine.temporary_folder
        # memory is shared with the queries
        self._memory_left = min(options.column_cache_bytes, options.query_memory_bytes // 8) - sum(
            copy.size for copy in others if copy.path is None
        )
        self._group_bytes = options.query_memory_bytes // 8
        # half of the temporary files stays for what queries spill
        self._temporary_left = options.query_temporary_bytes // 2 - sum(
            copy.size for copy in others if copy.path is not None and copy.folder is None
        )

    def choose(self, name: str, each: float, row_count: float) -> tuple[str | None, files.CopyFolder | None]:
        """(path, folder) for a ColumnCopy whose rows have `each` bytes. May raise NoRoom, TooWide or OSError."""
        if (size := each * row_count) <= min(SMALL_BYTES, self._memory_left):
            return None, None
        if each * min(row_count, VECTOR_ROWS) > self._group_bytes:
            raise TooWide
        size *= COMPRESSED_SHARE
        if self._folder is not None:
            if not files.has_room(os.path.dirname(self._folder.path), size):
                raise NoRoom
            os.makedirs(self._folder.path, 0o700, exist_ok=True)
            return self._folder.file(name), self._folder
        if self._temporary is None or size > self._temporary_left or not files.has_room(self._temporary, size):
            raise NoRoom
        return os.path.join(self._temporary, f"{name}.duckdb"), None

    def check(self, copy: ColumnCopy) -> None:
        """Raises NoRoom if the copy has outgrown its place: the estimate was too low, or others have filled the
        disk."""
        if copy.path is not None and (
            not files.has_room(os.path.dirname(copy.path), 0)
            or (copy.folder is None and copy.size > self._temporary_left)
        ):
            raise NoRoom
