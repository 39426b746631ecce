"""The service "search of documents": DocumentSearch of query/collections/search.py.

Texts and vectors each load when they are first needed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from msgspec import json

from phantomdb.query.library._ext.search import MAX_DIMENSIONS

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.collections.search import Analysis, DocumentSearch
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.library.indexes.text.searches import TextSearches
    from phantomdb.query.library.indexes.vectors.nearest import NearestSearch
    from phantomdb.query.tables.layout import TableLayout


class _Search:
    dimensions_max = MAX_DIMENSIONS

    @property
    def analyzers(self) -> tuple[str, ...]:
        from phantomdb.query.library.indexes.text.analyzers import LUCENE_ANALYZERS

        return LUCENE_ANALYZERS

    @property
    def languages(self) -> Mapping[str, str]:
        from phantomdb.query.library.indexes.text.analyzers import TEXT_LANGUAGES

        return TEXT_LANGUAGES

    def mapping(
        self,
        default: Analysis,
        fields: Mapping[str, Analysis],
        dynamic: dict[str, bool],
        language_field: str = "",
        keys: tuple[str, ...] = (),
    ) -> str:
        from phantomdb.query.library.indexes.text.documents import TextField, TextMapping

        named = {path: TextField(*analysis) for path, analysis in fields.items()}
        return json.encode(TextMapping(TextField(*default), named, dynamic, language_field, keys)).decode()

    def texts(
        self, engine: QueryEngine, reader: EntryReader, layout: TableLayout, index: Index, has_policies: bool
    ) -> TextSearches:
        from phantomdb.query.library.indexes.text.searches import TextSearches

        return TextSearches(reader, layout.index(index.id), layout.table, has_policies, engine.placement.search)

    def vector_of(self, value: object) -> bytes | None:
        from phantomdb.query.library.types.vectors.documents import vector_of

        return vector_of(value)

    def nearest(self, table: Table, index: Index, vector: bytes) -> NearestSearch:
        from phantomdb.query.library.indexes.vectors.nearest import NearestSearch

        return NearestSearch(table, index, vector)


SEARCH: DocumentSearch = _Search()
