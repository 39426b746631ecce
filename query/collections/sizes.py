"""How large a collection is: what the store keeps for its rows and for their indexes.

Stored bytes are those of keys and values before compression, since all tables share the same files. Up to
MEASURED_ROWS everything is read. Of a larger table the rows are counted, and the sizes of evenly spaced ones are
multiplied up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import stored_size
from phantomdb.query.catalog.objects import IndexState
from phantomdb.query.engine.counts import counted
from phantomdb.query.tables.capped import CappedLog
from phantomdb.query.tables.reader import StoredRows

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Index
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.indexes.layout import IndexLayout
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import RowTransaction

MEASURED_ROWS = 100_000
SAMPLE_RUNS, RUN_ROWS = 200, 10  # neighbours, so that a pattern which repeats is not met at the same place each time
ROWS_PER_CHECK = 1000  # of the call's limit


class StoredSizes:
    """The sizes of one table, whatever a role may see of it. `check` is called regularly, and may raise."""

    def __init__(
        self, engine: QueryEngine, rows: RowTransaction, layout: TableLayout, check: Callable[[], None]
    ) -> None:
        self._engine, self._rows, self._layout, self._check = engine, rows, layout, check
        self._space = rows.unguarded.space
        self._counted = counted(engine, layout.table)
        self._is_sampled = self._counted.row_count > MEASURED_ROWS

    def of_documents(self, size_of: Callable[[bytes, Row], int]) -> tuple[int, int] | None:
        """Returns the number of the documents and the sum of their sizes, by the log of a cap or by a sample. None:
        they are few enough to be read."""
        table = self._layout.table
        if table.cap is not None:
            return CappedLog(self._rows, table).totals()[:2]
        if not self._is_sampled:
            return None
        self._counted = counted(self._engine, table, is_fresh=True)
        return self._counted.row_count, self._scaled(size_of)

    def of_rows(self) -> int:
        """The stored bytes of the rows."""
        layout = self._layout
        if not self._is_sampled:
            return sum(len(key) + stored_size(record) for key, record in self._scan(*layout.range()))
        return self._scaled(lambda row_key, row: len(layout.key_of(row_key)) + len(layout.record(row)))

    def of_indexes(self) -> Iterator[tuple[Index, int]]:
        """Each index with its stored bytes."""
        for index in self._layout.indexes:
            if self._is_sampled and index.index.state is IndexState.PUBLIC and index.index.is_ordered:
                size = self._scaled(partial(_bytes_of_entries, index))
            else:
                size = _bytes_of(self._scan(index.keys.start, index.keys.stop))
            yield index.index, size

    def _scan(self, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        for count, pair in enumerate(self._space.scan(start, stop)):
            if count % ROWS_PER_CHECK == 0:
                self._check()
            yield pair

    @cached_property
    def _sample(self) -> list[tuple[bytes, Row]]:
        layout, keys = self._layout, self._counted.keys
        starts = keys[:: max(len(keys) // SAMPLE_RUNS, 1)]
        self._check()
        pairs = [pair for start in starts for pair in self._space.scan(start, layout.keys.stop, False, RUN_ROWS)]
        return StoredRows(self._space).decoded(layout, pairs)

    def _scaled(self, size_of: Callable[[bytes, Row], int]) -> int:
        total = sum(size_of(row_key, row) for row_key, row in self._sample)
        return total * self._counted.row_count // max(len(self._sample), 1)


def _bytes_of(pairs: Iterable[tuple[bytes, bytes]]) -> int:
    return sum(len(key) + len(value) for key, value in pairs)


def _bytes_of_entries(index: IndexLayout, row_key: bytes, row: Row) -> int:
    return _bytes_of(index.entries(row, row_key).items())
