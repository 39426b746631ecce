"""$rankFusion: merges the results of several ranked pipelines over one collection by their reciprocal ranks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from phantomdb.frontends.document.errors import BadValue, ExpressionError
from phantomdb.frontends.document.scores import ANY_SCORE, scored
from phantomdb.frontends.document.search.arguments import factor, members, object_of
from phantomdb.frontends.document.stages.base import Pipeline, check_stages
from phantomdb.frontends.document.values import Document, OrderKey, order_key

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents

RANK_CONSTANT = 60
_RANKING = frozenset({"$search", "$vectorSearch", "$sort"})
_SELECTING = _RANKING | {"$match", "$limit", "$skip", "$sample"}


class RankFusion:
    """The stage $rankFusion. `aggregate` runs a pipeline over the same collection."""

    def __init__(self, argument: object, aggregate: Callable[[Pipeline], Iterator[Document]]) -> None:
        options = members("$rankFusion", argument, ["input"], ["combination"])
        self._pipelines = object_of("pipelines", members("input", options["input"], ["pipelines"])["pipelines"])
        combination = members("combination", options.get("combination", {}), (), ["weights"])
        weights = object_of("weights", combination.get("weights", {}))
        if not self._pipelines or not weights.keys() <= self._pipelines.keys():
            raise BadValue("$rankFusion needs at least one pipeline, and each weight must have the name of one")
        self._weights = {name: factor(f"the weight of {name}", weights.get(name, 1)) for name in self._pipelines}
        self._aggregate = aggregate
        for name, pipeline in self._pipelines.items():
            _check(name, pipeline)

    def run(self, documents: Documents, filter_: Filter) -> Iterator[Document]:
        """The documents that also match a filter, the best first, and equal ones by _id."""
        found: dict[OrderKey, Document] = {}
        scores: defaultdict[OrderKey, float] = defaultdict(float)
        for name, pipeline in self._pipelines.items():
            for rank, document in enumerate(self._aggregate(pipeline), 1):
                key = order_key(document.get("_id", document))  # a role may not see the key of a table
                found[key] = document
                scores[key] += self._weights[name] / (RANK_CONSTANT + rank)
        best = sorted(found, key=lambda key: (-scores[key], key))
        return (scored(found[key], ANY_SCORE, scores[key]) for key in best if filter_.matches(found[key]))


def _check(name: str, pipeline: object) -> None:
    if not isinstance(pipeline, list | tuple):
        raise BadValue(f"$rankFusion: the pipeline {name} must be an array")
    check_stages(pipeline)
    stages = {stage for item in pipeline for stage in item}
    if others := stages - _SELECTING:
        raise ExpressionError(9191103, f"$rankFusion: {name} may only select documents, which {min(others)} does not")
    if not stages & _RANKING:
        raise ExpressionError(9191100, f"$rankFusion: {name} must rank documents, by $search, $vectorSearch or $sort")
