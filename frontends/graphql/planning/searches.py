"""`search` and `near`: the rows that have some words, or are near a vector, with their scores.

    search: {body: $words}    WHERE to_tsvector(body) @@ websearch_to_tsquery($words) ORDER BY body <@> $words
    near: {embedding: $v}     WHERE embedding IS NOT NULL ORDER BY embedding <=> $v

Plans work with a row's distance, which is minus its score, because indexes rank rows in ascending order. Several
criteria are combined by reciprocal rank fusion: each ranks the rows by itself, and a row gets 1 / (60 + rank) from it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import reduce
from typing import NamedTuple

from graphql import GraphQLError

from phantomdb.plugin import BIGINT, BOOL, DOUBLE, TEXT, InsufficientPrivilege, Searchable, plan

from ..schema.model import NEAR, Entity
from ..schema.scalars import input_type
from .compiler import Arguments, Compiler, RowSource
from .conditions import value_of

RANK_OFFSET = 60.0
# Only ranks up to this one are added up; a row without such a rank is scored by its best one. So the first n rows of
# the fusion follow from the first max(n, SUMMED_RANKS) of each criterion, and pages of any size agree with each other.
SUMMED_RANKS = 100

Conditions = Callable[[RowSource], plan.Expression | None]


class Criterion(NamedTuple):
    """A member of `search` or `near`, with its value or Slot."""

    searchable: Searchable
    value: object


def criteria_of(entity: Entity, arguments: Arguments) -> list[Criterion]:
    """A member that is null is left out, as in a where."""
    return [
        Criterion(members[name], value)
        for argument, members in entity.searches.items()
        for name, value in (arguments.get(argument) or {}).items()
        if value is not None
    ]


def searched_rows(
    compiler: Compiler, entity: Entity, arguments: Arguments, conditions: Conditions, count: plan.Expression | None
) -> ScoredSource:
    """The rows that meet a criterion of the arguments and the `conditions`. `count`: how many are needed, in the order
    of the arguments; None: all."""
    criteria, order = criteria_of(entity, arguments), arguments.get("orderBy")
    is_sorted_by_score = not order or any(entity.score_name in key for key in order)
    if not is_sorted_by_score and not all(criterion.searchable.is_text for criterion in criteria):
        raise GraphQLError(
            f"{NEAR} sorts all rows by their distance, so orderBy needs {{{entity.score_name}: DESC}} among its keys; "
            "or leave it out"
        )
    if len(criteria) == 1:
        return RankedSource(compiler, entity, criteria[0], conditions, is_sorted_by_score=is_sorted_by_score)
    if not entity.row_key:
        raise InsufficientPrivilege(
            f"several members of search and near need SELECT on the primary key of {entity.name}; give only one"
        )
    is_best_first = not order or order[0].get(entity.score_name, (False,))[0]
    rankings = [RankedSource(compiler, entity, criterion, conditions) for criterion in criteria]
    return FusedSource(rankings, count if is_best_first else None)


class ScoredSource(RowSource):
    """The rows of a search."""

    distance: plan.Expression


class RankedSource(ScoredSource):
    """The rows that meet one criterion. If they are sorted by their distance, that is a column, which an index may
    fill. Otherwise it is computed only for the rows of the response."""

    def __init__(
        self,
        compiler: Compiler,
        entity: Entity,
        criterion: Criterion,
        conditions: Conditions,
        *,
        is_sorted_by_score: bool = True,
    ) -> None:
        super().__init__(compiler, entity)
        searchable, builder = criterion.searchable, self.builder
        indexed = searchable.over(self.column)
        if searchable.is_text:
            words = builder.cast(value_of(builder, criterion.value, TEXT), TEXT)
            matches, self._value = searchable.by_words(builder, entity.table, indexed, words)
        else:
            matches, self._value = self._near(indexed, *criterion)
        self._test = self.builder.both(conditions(self), matches) or matches
        self.distance = self.builder.column(DOUBLE, "distance") if is_sorted_by_score else self._value

    def _near(
        self, indexed: plan.Expression, searchable: Searchable, value: object
    ) -> tuple[plan.Expression, plan.Expression]:
        """Returns the expressions for whether a row has a vector, and for its distance. The given value passes through
        the index's expression, as a row's does."""
        builder, column = self.builder, self.column(searchable.columns[0])
        given = builder.cast(value_of(builder, value, input_type(column.type)), column.type, is_explicit=False)
        distance = builder.call(searchable.ranking, [indexed, searchable.over(lambda _: given)])
        return plan.Call(BOOL, "is not null", (column,)), distance

    def node(self) -> plan.Node:
        node, distance = self.builder.filter(super().node(), self._test), self.distance
        return self.builder.extend(
            node, [plan.Item(distance, self._value)] if isinstance(distance, plan.Column) else []
        )


class FusedSource(ScoredSource):
    """The rows of several rankings, each once. They include the best `count` rows of the fusion; None: all."""

    distance: plan.Column

    def __init__(self, rankings: Sequence[RankedSource], count: plan.Expression | None) -> None:
        super().__init__(rankings[0].compiler, rankings[0].entity)
        self._rankings, self._count = rankings, count
        self.distance = self.builder.column(DOUBLE, "distance")

    def node(self) -> plan.Node:
        builder, key = self.builder, self.column(plan.ROW_KEY)
        own = list(self._columns.values())
        node, (rank, *columns) = reduce(builder.union_all, map(self._numbered, self._rankings))
        share = builder.call("/", [builder.literal(1.0), builder.call("+", [builder.literal(RANK_OFFSET), rank])])
        is_summed = builder.compare("<=", rank, builder.literal(SUMMED_RANKS))
        values, summed, best = dict(zip(own, columns, strict=True)), builder.column(DOUBLE), builder.column(DOUBLE)
        rows = builder.group(
            node,
            (plan.Item(key, values.pop(key)),),
            (
                plan.Item(summed, builder.aggregate("sum", [share], condition=is_summed)),
                plan.Item(best, builder.aggregate("max", [share])),
                *[plan.Item(column, builder.aggregate("any_value", [value])) for column, value in values.items()],
            ),
        )
        distance = builder.call("negate", [builder.call("coalesce", [summed, best])])
        return builder.extend(rows, [plan.Item(self.distance, distance)])

    def _numbered(self, ranking: RankedSource) -> tuple[plan.Node, tuple[plan.Column, ...]]:
        """The best rows of one ranking: their ranks, and the columns that this source was asked for."""
        builder, columns = self.builder, [ranking.column(number) for number in self._columns]
        order = [plan.SortKey(value) for value in (ranking.distance, *ranking.row_key())]
        node = ranking.node()
        if self._count is not None:
            count = builder.call("greatest", [self._count, builder.literal(SUMMED_RANKS)])
            node = builder.limit(builder.sort(node, order), count)
        rank = builder.column(BIGINT, "rank")
        return builder.number_rows(node, rank, builder.ordered(order)), (rank, *columns)
