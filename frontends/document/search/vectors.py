"""$vectorSearch: the documents whose vectors are nearest to a query.

The index gives documents by a lower bound of their distance. They are read and tested against the filter until no later
one can be among the best, so neither a filter nor a policy leaves the limit unfilled.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING

from phantomdb.frontends.document.commands.arguments import flag, integer
from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.filters.compiler import TRUE, Filter, compile_filter
from phantomdb.frontends.document.indexes.labels import VECTOR_SEARCH
from phantomdb.frontends.document.scores import VECTOR_SCORE, scored
from phantomdb.frontends.document.search.arguments import members, object_of, text_of
from phantomdb.frontends.document.search.indexes import search_index
from phantomdb.frontends.document.values import Document, stored
from phantomdb.plugin import document_search

if TYPE_CHECKING:
    from phantomdb.frontends.document.expressions.base import Variables
    from phantomdb.frontends.document.storage.documents import Documents, Match
    from phantomdb.plugin import Index, Table

CANDIDATES_MAX = 10_000
# By the operator that an index ranks by: Atlas's score for a distance.
_SCORES: dict[str, Callable[[float], float]] = {
    "<=>": lambda distance: 1 - distance / 2,
    "<#>": lambda distance: (1 - distance) / 2,
    "<->": lambda distance: 1 / (1 + distance),
}


class VectorSearch:
    """The stage $vectorSearch."""

    def __init__(self, argument: object, variables: Variables) -> None:
        required = ("index", "path", "queryVector", "limit")
        options = members("$vectorSearch", argument, required, ("numCandidates", "exact", "filter"))
        self._name, self._path = (text_of(f"$vectorSearch: {name}", options[name]) for name in ("index", "path"))
        self._limit = self._candidates = integer("limit", options["limit"], 1)
        self._is_exact = flag("exact", options.get("exact", False))
        if "numCandidates" in options:
            if self._is_exact:
                raise BadValue("$vectorSearch: numCandidates must be omitted when exact is true")
            self._candidates = integer("numCandidates", options["numCandidates"], self._limit, CANDIDATES_MAX)
        self._filter = compile_filter(object_of("$vectorSearch: filter", options.get("filter", {})), variables)
        self._library = document_search("$vectorSearch")
        if (query := self._library.vector_of(stored(options["queryVector"]))) is None:
            raise BadValue("$vectorSearch: queryVector must be an array of finite numbers, or a binary vector")
        self._query = query

    def run(self, documents: Documents, filter_: Filter) -> Iterator[Document]:
        """Yields the nearest documents that also match a later filter, the nearest first."""
        table, query = documents.table.table, self._query
        index = self._index(table)
        search = self._library.nearest(table, index, query)
        if len(query) // 4 != search.dimensions:
            raise BadValue(
                f"vector field is indexed with {search.dimensions} dimensions but queried with {len(query) // 4}"
            )
        if not search.has_distances:
            raise BadValue("Cosine similarity cannot be calculated against a zero vector")
        found: Iterable[tuple[float, Match]]
        with closing(documents.entry_reader(index)) as reader:
            if self._is_exact or documents.few_keys(self._filter) is not None:
                found = ((-math.inf, match) for match in documents.find(self._filter))
            else:
                ranking = search.ranked(documents.engine, reader, documents.table.layout.index(index.id).keys)
                found = documents.read_ranked(ranking, self._filter, None)
            nearest = search.best(found, self._path, self._limit, self._candidates)
        score_of = _SCORES[search.operator]
        best = [scored(match.document, VECTOR_SCORE, score_of(distance)) for distance, match in nearest]
        return iter(best) if filter_.tree == TRUE else filter(filter_.matches, best)

    def _index(self, table: Table) -> Index:
        for index in search_index(table, VECTOR_SEARCH, self._name):
            if self._path == dict(index.options).get("path", table.column_by_id(index.columns[0].column or 0).name):
                return index
        raise BadValue(f"$vectorSearch: {self._path} is not indexed as a vector in {self._name!r}")
