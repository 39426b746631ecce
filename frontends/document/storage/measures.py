"""How large a collection is: its documents as BSON, and what the store keeps for them and for their indexes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from phantomdb.frontends.document.calls.limits import check_of
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.indexes.names import ID_INDEX
from phantomdb.frontends.document.storage.opening import documents_of
from phantomdb.frontends.document.storage.sizes import bson_size
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import IndexState, StoredSizes, denied

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import RowTransaction, Session, Table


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
        self._check: Callable[[], None] = check_of(session) or (lambda: None)
        self.stored = StoredSizes(session.engine, rows, self._table.layout, self._check)

    def of_documents(self) -> tuple[int, int]:
        """Returns the number of the table's documents, and their bytes as BSON."""
        if (totals := self.stored.of_documents(self._table.size_of)) is not None:
            return totals
        documents = documents_of(self._session, self._rows, self._table.table)
        documents.check = self._check
        return total_of(match.document for match in documents.find(compile_filter(None)))

    def of_indexes(self) -> dict[str, int]:
        """The stored bytes by the name of the index. That of _id takes none, since the rows are in its order."""
        sizes = {} if self._table.layout.has_hidden_key else {ID_INDEX: 0}
        return sizes | {self._table.index_name(index): size for index, size in self.stored.of_indexes()}


def total_of(documents: Iterable[Document]) -> tuple[int, int]:
    """Returns the number of the documents, and their bytes as BSON."""
    count = size = 0
    for document in documents:
        count, size = count + 1, size + bson_size(document)
    return count, size


def storage_statistics(session: Session, rows: RowTransaction, table: Table, scale: int) -> Document:
    """The fields of collStats."""
    measures = Measures(session, rows, table)
    (count, size), stored, indexes = measures.of_documents(), measures.stored.of_rows(), measures.of_indexes()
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
