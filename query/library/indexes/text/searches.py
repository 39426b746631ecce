"""The searches of a text index of documents, for a frontend (TextIndex in query/collections/search.py).

The index gives the documents that may match a query, by the sum of BM25 over all its words. For plain words that sum is
the score. Otherwise it is an upper bound: the score is computed from the document, which waits until no later one can
be better. So a limit reads few documents either way.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Iterator, Sequence

from phantomdb.query.collections.search import F, PhraseQuery, Ranks
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.phrases import PhraseSearch
from phantomdb.query.library.indexes.text.queries import ScoredQuery

_ROUNDING = 1 + 1e-12  # a score adds its terms in another order than its bound does


class TextSearches(TextLists):
    def phrases(self, query: PhraseQuery, equal: Iterable[tuple[str, object]]) -> PhraseSearch:
        return PhraseSearch(self, query, equal)

    def may_have(self, path: str) -> bool:
        return path in self.mapping.fields or any(self.mapping.dynamic.values())

    def words(self, path: str, text: str, how: str, boost: float) -> ScoredQuery:
        return ScoredQuery.in_field(self, path, text, how, boost)

    def combined(
        self, must: Sequence[ScoredQuery], should: Sequence[ScoredQuery], denied: Sequence[ScoredQuery], least: int
    ) -> ScoredQuery:
        return ScoredQuery.combined(must, should, denied, least)

    def best(self, query: ScoredQuery, read: Callable[[Ranks], Iterable[tuple[float, F]]]) -> Iterator[tuple[float, F]]:
        found = read(self.ranked(query.words, query.rows))
        if query.is_exact:
            return ((abs(rank), match) for rank, match in found)
        return self._rescored(found, query)

    def _rescored(self, found: Iterable[tuple[float, F]], query: ScoredQuery) -> Iterator[tuple[float, F]]:
        """`found` is sorted by minus an upper bound of the score."""
        score_of = query.scorer(self)
        waiting: list[tuple[float, bytes, F]] = []
        for bound, match in found:
            while waiting and waiting[0][0] <= bound * _ROUNDING:
                negated, _, first = heapq.heappop(waiting)
                yield -negated, first
            if (score := score_of(match.document)) is not None:
                heapq.heappush(waiting, (-score, match.row_key, match))
        yield from ((-negated, match) for negated, _, match in sorted(waiting))
