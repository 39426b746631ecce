"""Pipelines that begin with a search. Its documents come best first, so a sort by their score is left out."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.document.errors import BadValue, of_some_depth
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.scores import ANY_SCORE, SEARCH_SCORE, TEXT_SCORE, VECTOR_SCORE
from phantomdb.frontends.document.search.arguments import members
from phantomdb.frontends.document.search.fusion import RankFusion
from phantomdb.frontends.document.search.indexes import described
from phantomdb.frontends.document.search.operators import Search
from phantomdb.frontends.document.search.vectors import VectorSearch
from phantomdb.frontends.document.stages.base import SEARCHES, Context, Pipeline, compile_pipeline, leading_filter

if TYPE_CHECKING:
    from phantomdb.frontends.document.storage.documents import Documents
    from phantomdb.frontends.document.values import Document

_Source = Callable[["Documents", Filter], Iterator["Document"]]


class SearchPipeline:
    """A pipeline over the collection `name` for which is_search() holds."""

    @of_some_depth
    def __init__(self, name: str, pipeline: Pipeline, context: Context) -> None:
        ((stage, argument),) = pipeline[0].items()
        self._pipeline, rest = pipeline, pipeline[stage in SEARCHES :]
        self._source, kind = _source(name, stage, argument, context)
        filter_, count = leading_filter(rest)
        self._filter = compile_filter(filter_, context.variables, allows_text=stage == "$match")
        self._run = compile_pipeline(_without_sort(rest[count:], kind), replace(context, has_scores=True))

    def run(self, documents: Documents | None, hint: object) -> Iterator[Document]:
        if hint is not None:
            raise BadValue("a search and a hint are not allowed in the same query")
        if documents is None:
            return self._run(())
        documents.require_fields_of(self._filter)
        return self._run(self._source(documents, self._filter))

    def explain(self, documents: Documents | None, hint: object) -> Document:
        """Runs the pipeline. The pipelines inside it do not count towards the examined documents."""
        count = sum(1 for _ in self.run(documents, hint))
        statistics = {"nReturned": count, "totalDocsExamined": 0 if documents is None else documents.examined_count}
        return {"stages": list(self._pipeline), "executionStats": statistics, "ok": 1.0}


def _source(name: str, stage: str, argument: object, context: Context) -> tuple[_Source, str]:
    """What gives the documents of a first stage, and the kind of their scores."""
    match stage:
        case "$search":
            return Search(argument).run, SEARCH_SCORE
        case "$vectorSearch":
            return VectorSearch(argument, context.variables).run, VECTOR_SCORE
        case "$rankFusion":
            return RankFusion(argument, partial(context.run_over, name)).run, ANY_SCORE
        case "$listSearchIndexes":
            return partial(_listed, members(stage, argument, (), ("name", "id"))), ANY_SCORE
    return lambda documents, filter_: (match.scored for match in documents.find(filter_)), TEXT_SCORE


def _listed(wanted: Document, documents: Documents, filter_: Filter) -> Iterator[Document]:
    indexes = described(documents.table.table)
    return (index for index in indexes if wanted.items() <= index.items() and filter_.matches(index))


def _without_sort(pipeline: Pipeline, kind: str) -> Pipeline:
    """Without a first $sort by the score, or by a field to which the stage before it gives the score."""
    scores = [{"$meta": kind}, {"$meta": ANY_SCORE}]
    first = pipeline[0] if pipeline else {}
    fields = first.get("$set") or first.get("$addFields") or first.get("$project")
    position, fields = (1, fields) if isinstance(fields, Mapping) else (0, {})
    order = pipeline[position].get("$sort") if position < len(pipeline) else None
    if isinstance(order, Mapping) and len(order) == 1:
        ((path, direction),) = order.items()
        if direction in scores or (direction == -1 and fields.get(path) in scores and "." not in path):
            return [*pipeline[:position], *pipeline[position + 1 :]]
    return pipeline
