"""What the indexes of a table offer to search, for GraphQL and the console, which write the queries for their users.

USING bm25 (body)                               words in body, ranked by <@>
USING gin (to_tsvector('english', body))        words in body, ranked by ts_rank()
USING hnsw (embedding vector_cosine_ops)        values near one of embedding, by <=>
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from phantomdb.query.catalog.objects import Index, IndexColumn, Table
from phantomdb.query.indexes.method import Part
from phantomdb.query.indexes.registry import method_named, method_of
from phantomdb.query.indexes.stems import require_todays_stems
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.rewrite import columns_of, transform, walk
from phantomdb.query.values import DOUBLE

BM25, TS_RANK = "<@>", "ts_rank"
_STRUCTURES = ("bm25", "text", "vectors")  # in the order of preference


class Searchable(NamedTuple):
    """A part of an index. `expression` reads the stored `columns`, by their ids. `ranking` is BM25 for a text, TS_RANK
    for a tsvector, or else the operator of a distance. `configuration` analyses the words; None: the session's."""

    part: IndexColumn
    expression: plan.Expression
    columns: tuple[int, ...]
    ranking: str
    configuration: str | None = None

    @staticmethod
    def all_of(table: Table) -> list[Searchable]:
        """Returns the indexed parts of a table that can be searched. Of several indexes on the same columns, one of all
        rows is preferred, then BM25, then the oldest."""
        if table.is_flexible:
            return []
        indexes = [index for index in table.indexes if index.structure in _STRUCTURES and index.serves_reads]
        indexes.sort(key=lambda index: (index.predicate is not None, _STRUCTURES.index(index.structure), index.id))
        found: dict[tuple[tuple[int, ...], bool], Searchable] = {}
        for index in indexes:
            if (method := method_of(index, table)) is method_named(index.structure):
                for column, part in zip(index.columns, method.parts(index, table), strict=False):
                    if (item := _searchable(table, index, column, part)) is not None and item.columns:
                        found.setdefault((item.columns, item.is_text), item)
        return [found[key] for key in sorted(found)]

    @property
    def is_text(self) -> bool:
        return self.ranking in (BM25, TS_RANK)

    def over(self, value: Callable[[int], plan.Expression]) -> plan.Expression:
        """The indexed expression, with a value in place of each stored column."""
        return transform(self.expression, lambda part: value(part.id) if isinstance(part, plan.Column) else part)

    def by_words(
        self, builder: Builder, table: Table, indexed: plan.Expression, words: plan.Expression
    ) -> tuple[plan.Expression, plan.Expression]:
        """Whether a row has the words, and its distance from them, in the forms that the index serves. `indexed`: from
        over(). Raises NotInThatState if the index may miss words."""
        require_todays_stems(table, self.columns)
        call, language = builder.call, [] if self.configuration is None else [builder.literal(self.configuration)]
        query = call("websearch_to_tsquery", [*language, words])
        if self.ranking == BM25:
            return call("@@", [call("to_tsvector", [*language, indexed]), query]), call(BM25, [indexed, words])
        # querytree() drops negations: for `tea & !pot` ts_rank() would measure how close both are, and rank all alike.
        wanted = builder.cast(call("querytree", [query]), query.type)
        score = builder.cast(call(self.ranking, [indexed, wanted]), DOUBLE)
        return call("@@", [indexed, query]), call("negate", [score])


def _searchable(table: Table, index: Index, column: IndexColumn, part: Part) -> Searchable | None:
    expression, columns = part.expression, tuple(sorted(columns_of(part.expression)))
    if index.structure == "bm25":
        return Searchable(column, expression, columns, BM25, dict(index.options)["text_config"])
    if index.structure == "vectors":
        (operator,) = part.operator_class.ordering_operators
        return Searchable(column, expression, columns, operator) if len(columns) == 1 else None
    if part.type.name != "tsvector":
        return None
    return Searchable(column, expression, columns, TS_RANK, _configuration(table, expression))


def _configuration(table: Table, vector: plan.Expression) -> str | None:
    """The configuration that an expression or a generated column names, if it names exactly one."""
    if isinstance(vector, plan.Column) and (generated := table.column_by_id(vector.id).generated) is not None:
        vector = generated.bound
    names = {part.value for part in walk(vector) if isinstance(part, plan.Literal) and part.type.name == "regconfig"}
    return str(names.pop()) if len(names) == 1 else None
