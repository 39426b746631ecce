"""The different values of a field, by an index: it jumps from each value to the next, however many documents have
it."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.document.sorting import path_values
from phantomdb.frontends.document.storage.documents import Documents, PlainDocuments
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import JSON_NULL, AccessPath
from phantomdb.query._ext.rows.documents import ROWS, DocumentScan


def one_of_each(documents: Documents, path: str) -> list[Document] | None:
    """Documents that together have every value at the path. None: no index can tell."""
    if not isinstance(documents, PlainDocuments) or documents.table.layout.expiry is not None:
        return None
    for index in documents.table.layout.indexes:
        if (
            index.index.serves_reads
            and index.index.predicate is None
            and index.index.is_multi_key
            and (documents.table.index_keys(index.index)[0][0] == path)
        ):
            try:
                return list(_each(documents, AccessPath(index, [index.keys.all_values()]), tuple(path.split("."))))
            except _Alike:
                return None
    return None


class _Alike(Exception):
    """Different values share a key: objects with the same fields in another order."""


def _each(documents: PlainDocuments, access: AccessPath, path: tuple[str, ...]) -> Iterator[Document]:
    index = access.index
    assert index is not None
    for (value,), entries in index.skip_scan(documents.core, access.ranges[0], False, 1):
        if isinstance(value, dict | list):
            raise _Alike
        scan = DocumentScan(documents.plain, documents.core, None, index.keys.codec, [entries])
        while batch := scan.fetch(1, ROWS):
            yield batch[0][2]
            if not (value is None or value is JSON_NULL) or None in path_values(batch[0][2], path):
                break  # null and a missing field share a key: read on until one is null
