"""$text: a filter as a search of words and phrases."""

from __future__ import annotations

from typing import TYPE_CHECKING
from uuid import UUID

from bson import Int64, ObjectId

from phantomdb.frontends.document.errors import ExpressionError
from phantomdb.frontends.document.indexes.partial import has_all
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.phrases import PhraseSearch

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents
    from phantomdb.plugin import EntryReader, Index

_KEY_VALUES = (int, Int64, str, bool, ObjectId, UUID)  # which are stored as they are given


def text_search(reader: EntryReader, documents: Documents, index: Index, filter_: Filter) -> PhraseSearch:
    assert filter_.text is not None
    if not has_all(index, [], filter_.conjuncts):
        raise ExpressionError(291, "the text index is partial: add its partialFilterExpression to the filter")
    table, search = documents.table, documents.engine.placement.search
    lists = TextLists(reader, table.layout.index(index.id), table.table, documents.has_policies, search)
    plain = [one for one in filter_.conjuncts if one.operator == "eq" and not one.denies]
    return PhraseSearch(lists, filter_.text, [(one.path, one.value) for one in plain if type(one.value) in _KEY_VALUES])
