"""How large a collection is: its documents as BSON, and what the store keeps for them and for their indexes.

Stored bytes are those of keys and values before compression, since all tables share the same files. Up to
MEASURED_ROWS everything is read. Of a larger table the rows are counted, and the sizes of evenly spaced ones are
multiplied up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING

from phantomdb.frontends.document import values
from phantomdb.frontends.document.calls.limits import check_of
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.indexes.names import ID_INDEX
from phantomdb.frontends.document.storage.opening import documents_of
from phantomdb.frontends.document.storage.sizes import bson_size
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import IndexState, denied
from phantomdb.query._ext.rows import stored_size
from phantomdb.query.engine.counts import counted
from phantomdb.query.tables.capped import CappedLog

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import RowTransaction, Session, Table
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.indexes.layout import IndexLayout as EntryLayout

MEASURED_ROWS = 100_000
SAMPLE_RUNS, RUN_ROWS = 200, 10  # neighbours, so that a pattern which repeats is not met at the same place each time
ROWS_PER_CHECK = 1000  # of the call's limit


def may_measure(session: Session, rows: RowTransaction, table: Table) -> bool:
    """Statistics would tell a role of the rows and columns that are hidden from it."""
    rights = session.identity.limited_rights(rows.catalog)
    return rights is None or rights.sees_all(table)


class Measures:
    """The statistics of one table, each computed when it is first needed. Raises InsufficientPrivilege unless
    may_measure() allows it."""

    def __init__(self, session: Session, rows: RowTransaction, table: Table) -> None:
        if not may_measure(session, rows, table):
            raise denied(table)
        if (reads := session.call_stack.reads) is not None:
            reads.note_table(session, rows, table)
        self._session, self._rows, self._table = session, rows, document_table(session.engine, table)
        self._space = rows.unguarded.space
        self._check: Callable[[], None] = check_of(session) or (lambda: None)
        self._counted = counted(session.engine, table)
        self._is_sampled = self._counted.row_count > MEASURED_ROWS

    def of_documents(self) -> tuple[int, int]:
        """Returns the number of the table's documents, and their bytes as BSON."""
        table = self._table.table
        if table.cap is not None:
            return CappedLog(self._rows, table).totals()[:2]
        if not self._is_sampled:
            documents = documents_of(self._session, self._rows, table)
            documents.check = self._check
            return total_of(match.document for match in documents.find(compile_filter(None)))
        self._counted = counted(self._session.engine, table, is_fresh=True)
        size = self._scaled(lambda row_key, row: bson_size(values.decode(self._table.encoded(row_key, row))))
        return self._counted.row_count, size

    def of_rows(self) -> int:
        """The stored bytes of the rows."""
        layout = self._table.layout
        if not self._is_sampled:
            return sum(len(key) + stored_size(record) for key, record in self._scan(*layout.range()))
        return self._scaled(lambda row_key, row: len(layout.key_of(row_key)) + len(layout.record(row)))

    def of_indexes(self) -> dict[str, int]:
        """The stored bytes by the name of the index. That of _id takes none, since the rows are in its order."""
        sizes = {} if self._table.layout.has_hidden_key else {ID_INDEX: 0}
        for index in self._table.layout.indexes:
            if self._is_sampled and index.index.state is IndexState.PUBLIC and index.index.is_ordered:
                size = self._scaled(partial(_bytes_of_entries, index))
            else:
                size = _bytes_of(self._scan(index.keys.start, index.keys.stop))
            sizes[self._table.index_name(index.index)] = size
        return sizes

    def _scan(self, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        for count, pair in enumerate(self._space.scan(start, stop)):
            if count % ROWS_PER_CHECK == 0:
                self._check()
            yield pair

    @cached_property
    def _sample(self) -> list[tuple[bytes, Row]]:
        layout, keys = self._table.layout, self._counted.keys
        starts = keys[:: max(len(keys) // SAMPLE_RUNS, 1)]
        self._check()
        return [
            (key[len(layout.keys.prefix) :], layout.decode(key, record, self._space))
            for start in starts
            for key, record in self._space.scan(start, layout.range()[1], False, RUN_ROWS)
        ]

    def _scaled(self, size_of: Callable[[bytes, Row], int]) -> int:
        total = sum(size_of(row_key, row) for row_key, row in self._sample)
        return total * self._counted.row_count // max(len(self._sample), 1)


def total_of(documents: Iterable[Document]) -> tuple[int, int]:
    """Returns the number of the documents, and their bytes as BSON."""
    count = size = 0
    for document in documents:
        count, size = count + 1, size + bson_size(document)
    return count, size


def _bytes_of(pairs: Iterable[tuple[bytes, bytes]]) -> int:
    return sum(len(key) + len(value) for key, value in pairs)


def _bytes_of_entries(index: EntryLayout, row_key: bytes, row: Row) -> int:
    return _bytes_of(index.entries(row, row_key).items())


def storage_statistics(session: Session, rows: RowTransaction, table: Table, scale: int) -> Document:
    """The fields of collStats."""
    measures = Measures(session, rows, table)
    (count, size), stored, indexes = measures.of_documents(), measures.of_rows(), measures.of_indexes()
    names, cap = document_table(session.engine, table), table.cap
    return {
        "size": size // scale,
        "count": count,
        **({"avgObjSize": size // count} if count else {}),
        "numOrphanDocs": 0,
        "storageSize": stored // scale,
        "capped": cap is not None,
        **({} if cap is None else {"max": cap.count, "maxSize": cap.size // scale}),
        "nindexes": len(indexes),
        "indexBuilds": [names.index_name(index) for index in table.indexes if index.state is IndexState.WRITE_ONLY],
        "totalIndexSize": sum(indexes.values()) // scale,
        "indexSizes": {name: stored_bytes // scale for name, stored_bytes in indexes.items()},
        "totalSize": (stored + sum(indexes.values())) // scale,
        "scaleFactor": scale,
    }
