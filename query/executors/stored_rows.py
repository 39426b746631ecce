"""The rows of a query in a temporary file: they may be more than memory holds, and can be read in any order."""

from __future__ import annotations

from bisect import bisect_right
from typing import Protocol

from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query.arrow.results import ReceivedRows
from phantomdb.query.executors.vector.results import VectorResult
from phantomdb.query.memory.portions import portions
from phantomdb.query.memory.workspace import Workspace
from phantomdb.query.result import Row
from phantomdb.query.values import Type

PORTION_ROWS = 1000
PORTION_BYTES = 1 << 17
PURPOSE = "stored rows"


class FetchedRows(Protocol):
    """What StoredRows needs of a RowStream."""

    @property
    def names(self) -> tuple[str, ...]: ...
    @property
    def types(self) -> tuple[Type, ...]: ...
    def fetchmany(self, size: int = 1) -> list[Row]: ...


class StoredRows:
    """All rows of a stream, by their index from 0. A result of up to a megabyte needs no file.
    Arrow is stored as it comes, and only the portions that are read become Python's values."""

    def __init__(self, stream: FetchedRows, workspace: Workspace) -> None:
        self.names, self.types = stream.names, stream.types
        self._portions: Spool[list[Row] | bytes] = Spool(PURPOSE, workspace.claim(PURPOSE, takes_memory=False))
        self._starts = [0]  # it ends with the number of all rows
        self._read: tuple[int, list[Row]] = -1, []  # the portion that was read last
        if isinstance(stream, VectorResult) and self.types:
            for data in stream.streams(PORTION_BYTES):
                self._add(data, sum(map(len, ReceivedRows(self.names, self.types, [data]).raw_batches)))
        else:
            for rows in portions(stream.fetchmany, PORTION_ROWS, PORTION_BYTES):
                self._add(rows, len(rows))

    def _add(self, portion: list[Row] | bytes, row_count: int) -> None:
        self._portions.append(portion)
        self._starts.append(len(self) + row_count)

    def __len__(self) -> int:
        return self._starts[-1]

    def reach(self, count: int, kept_count: int = 1) -> int:
        """Returns how many of the first `count` rows there are, as LazyRows does."""
        return min(count, len(self))

    def between(self, start: int, stop: int) -> list[Row]:
        rows: list[Row] = []
        while (index := start + len(rows)) < stop:
            portion = bisect_right(self._starts, index) - 1
            if portion != self._read[0]:
                self._read = portion, self._decoded(self._portions[portion])
            rows += self._read[1][index - self._starts[portion] : stop - self._starts[portion]]
        return rows

    def _decoded(self, portion: list[Row] | bytes) -> list[Row]:
        return ReceivedRows(self.names, self.types, [portion]).fetchall() if isinstance(portion, bytes) else portion
