"""A nearest-neighbour search through an index of vectors, for a frontend that reads the documents itself."""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.method import Search
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.library.types.vectors.data_types import Halfvec, Vector
from phantomdb.query.library.types.vectors.documents import vector_at
from phantomdb.query.plans import plan

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.collections.search import F
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.indexes.keys import OrderedKeys

_MEASURES: dict[str, Callable[[bytes, bytes], float]] = {
    "<=>": Vector.values.cosine_distance,
    "<#>": Vector.values.negative_inner_product,
    "<->": Vector.values.l2_distance,
}


class _Descending(bytes):
    __slots__ = ()
    __lt__, __gt__ = bytes.__gt__, bytes.__lt__


class NearestSearch:
    """One search for the stored vector `query`. `operator`: the distance by which the index ranks; `dimensions`: of its
    vectors."""

    def __init__(self, table: Table, index: Index, query: bytes) -> None:
        self._table, self._index, self._query, self._method = table, index, query, method_of(index, table)
        (self._part,) = self._parts = self._method.parts(index, table)
        self.operator, self.dimensions = self._part.operator_class.operator, self._part.type.length

    @property
    def has_distances(self) -> bool:
        """A vector of zeros has no cosine."""
        return self.operator != "<=>" or bool(Vector.values.norm(self._query))

    def ranked(self, engine: QueryEngine, reader: EntryReader, keys: OrderedKeys) -> Iterable[tuple[float, bytes]]:
        """Yields a lower bound of the distance, and the row key, in the order of these bounds."""
        part, method = self._part, self._method
        value = Halfvec.values.of_reals(self._query) if part.type.name == Halfvec.name else self._query
        order = Search(Condition(0, self.operator, (plan.Literal(part.type, None),), part.expression), [value])
        searcher = engine.placement.search(method, self._index, self._table) or method
        return searcher.ranked(reader, keys, self._parts, order, ()).rows

    def best(self, found: Iterable[tuple[float, F]], path: str, limit: int, candidates: int) -> list[tuple[float, F]]:
        """The nearest documents with their distances. `found` is sorted by a lower bound of the distance, and is read
        until no later one can be among them. Of equally near ones the least row key wins."""
        best: list[tuple[float, _Descending, F]] = []  # a heap with the worst on top
        for count, (bound, match) in enumerate(found):
            if count >= candidates and len(best) == limit and bound > -best[0][0]:
                break
            if (distance := self.distance(match.document, path)) is not None:
                heapq.heappush(best, (-distance, _Descending(match.row_key), match))
                if len(best) > limit:
                    heapq.heappop(best)
        return [(-negated, match) for negated, _, match in sorted(best, reverse=True)]

    def distance(self, document: dict[str, object], path: str) -> float | None:
        """The exact distance of the vector at a path; None: there is none."""
        vector = vector_at(document, path, len(self._query) // 4)
        if vector is None or math.isnan(distance := _MEASURES[self.operator](vector, self._query)):
            return None
        return distance
