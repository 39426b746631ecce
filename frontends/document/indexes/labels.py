"""What text and search indexes record of their declaration: a type, a name, and the definition that lists show.

They are options of the index, beside those of its method, and the catalog chooses a name of its own. A vector search
index with several vector fields is several indexes with one label.
"""

from __future__ import annotations

import json
from typing import NamedTuple

from phantomdb.frontends.document.values import Document
from phantomdb.plugin import Index, IndexColumn, IndexDefinition, Table

TEXT, SEARCH, VECTOR_SEARCH = "text", "search", "vectorSearch"
OF_TEXTS, OF_VECTORS = "document_texts", "document_vectors"  # the methods


class Label(NamedTuple):
    type: str
    name: str
    definition: str  # a JSON object

    @property
    def shown(self) -> Document:
        return dict(json.loads(self.definition))

    def index_on(self, table: Table, **options: str) -> IndexDefinition:
        """An index of a collection with this label, and with the options of its method."""
        method, fields = OF_VECTORS if self.type == VECTOR_SEARCH else OF_TEXTS, IndexColumn(table.columns[1].id)
        return IndexDefinition((fields,), method=method, options=tuple((self._asdict() | options).items()))


def label_of(index: Index) -> Label | None:
    """Returns the kind, name and definition of a text or search index; None for any other index."""
    if index.structure not in (OF_TEXTS, OF_VECTORS):
        return None
    options = dict(index.options)
    of_texts = TEXT if options["type"] == TEXT else SEARCH
    return Label(of_texts if index.structure == OF_TEXTS else VECTOR_SEARCH, options["name"], options["definition"])


def is_search_index(index: Index) -> bool:
    """Whether it belongs to list_search_indexes() and its kin, and not to list_indexes()."""
    return (label := label_of(index)) is not None and label.type != TEXT
