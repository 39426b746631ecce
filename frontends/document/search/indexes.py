"""Which index serves a search, and how search indexes are listed.

The indexes USING bm25, hnsw and ivfflat over whole columns of a SQL table count as its search indexes.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import IndexNotFound
from phantomdb.frontends.document.indexes.labels import SEARCH, TEXT, VECTOR_SEARCH, Label, label_of
from phantomdb.plugin import Index, IndexState, Table, is_outdated, method_of

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document

DISTANCES = {"cosine": "cosine", "dotProduct": "ip", "euclidean": "l2"}  # by similarity, as operator classes name them
_SIMILARITIES = {distance: similarity for similarity, distance in DISTANCES.items()}
_METHODS = {TEXT: "bm25", SEARCH: "bm25", VECTOR_SEARCH: "hnsw"}


def labelled(table: Table) -> dict[Label, list[Index]]:
    """The text and search indexes, the oldest first. During an update, two of them have the same name."""
    found: dict[Label, list[Index]] = {}
    for index in table.indexes:
        label = label_of(index) if table.is_flexible else _of_columns(index, table)
        if label is not None and index.state is not IndexState.DROPPING:
            found.setdefault(label, []).append(index)
    return found


def _of_columns(index: Index, table: Table) -> Label | None:
    if index.predicate is not None or any(part.column is None for part in index.columns):
        return None
    columns = [table.column_by_id(part.column or 0) for part in index.columns]
    if index.structure == "bm25":
        fields = {column.name: {"type": "string"} for column in columns}
        return Label(SEARCH, index.name, json.dumps({"mappings": {"dynamic": False, "fields": fields}}))
    if index.structure != "vectors" or is_outdated(index, table):
        return None
    similarity = _SIMILARITIES.get(method_of(index, table).parts(index, table)[0].operator_class.suffix)
    field = {"type": "vector", "path": columns[0].name, "numDimensions": columns[0].type.length}
    definition = json.dumps({"fields": [field | {"similarity": similarity}]})
    return None if similarity is None else Label(VECTOR_SEARCH, index.name, definition)


def _is_ready(indexes: list[Index], table: Table) -> bool:
    return all(index.serves_reads and not is_outdated(index, table) for index in indexes)


def _advice(table: Table, type_: str) -> str:
    if not table.is_flexible:
        return f"a SQL table needs an index USING {_METHODS[type_]} over columns, without WHERE, and its name"
    return "create_index([(path, 'text')]) makes one" if type_ == TEXT else "create_search_index() makes one"


def text_index(table: Table) -> Index:
    """The index for $text; of a SQL table the oldest that can serve it. Raises IndexNotFound."""
    for label, indexes in labelled(table).items():
        if label.type == (TEXT if table.is_flexible else SEARCH) and _is_ready(indexes, table):
            return indexes[0]
    raise IndexNotFound(f"text index required for $text query; {_advice(table, TEXT)}")


def search_index(table: Table, type_: str, name: str) -> list[Index]:
    """The indexes behind the newest definition that is ready. Raises IndexNotFound."""
    for label, indexes in reversed(labelled(table).items()):
        if (label.type, label.name) == (type_, name) and _is_ready(indexes, table):
            return indexes
    raise IndexNotFound(f"{table.name} has no {type_} index {name!r} that is ready; {_advice(table, type_)}")


def described(table: Table) -> list[Document]:
    """The search indexes as $listSearchIndexes gives them."""
    by_name: dict[str, Document] = {}
    for label, indexes in labelled(table).items():
        if label.type != TEXT:
            is_ready = _is_ready(indexes, table)
            by_name[label.name] = {
                "id": f"{table.id:x}-{label.name}",
                "name": label.name,
                "type": label.type,
                "status": "READY" if is_ready else "BUILDING",
                "queryable": is_ready or by_name.get(label.name, {}).get("queryable", False),
                "latestDefinition": label.shown,
            }
    return list(by_name.values())
