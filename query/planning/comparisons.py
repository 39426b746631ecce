"""Access paths for a frontend that reads and tests rows itself, and has a conjunction of comparisons for a plan.

The paths depend on the columns and operators, and not on the values, so they serve all filters of one shape.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Hashable, Sequence
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.objects import ColumnStatistics, Index, Table
from phantomdb.query.indexes.access import ENTRY_COST, ROW_COST, SORT_COST, START_COST, Access, Statistics
from phantomdb.query.indexes.selectivity import fraction_of
from phantomdb.query.indexes.terms import Choice, KeyTerm
from phantomdb.query.planning.access import candidates_for_terms
from phantomdb.query.plans import plan
from phantomdb.query.values import ANY, Type

RANGE_COST = 10.0  # of starting another range, in rows read in key order
MOST_ALIKE = 8  # values of one path that are compared to find the rarest
MOST_SHARE, LEAST_SHARE = 0.1, 0.001  # of the rows that a condition is assumed to match


class Comparison(NamedTuple):
    """A stored column, or the field at `path` in it, beside one value, or beside a list of `length` values."""

    column: int
    type: Type
    path: tuple[str, ...]
    operator: str
    length: int | None = None


class Candidate(Struct):
    """An access path. `share`: of the rows that it reads, those that match. `equal`, `low` and `high`: the positions of
    the comparisons that give its keys; an empty list has None. `is_reverse` is for the caller: the direction that gives
    its order, if one does."""

    access: Access
    share: float
    equal: list[int | None]
    low: int | None
    high: int | None
    is_reverse: bool | None = None

    def cost(self, read_count: float, match_count: float, limit: int, sorts: bool) -> float:
        """The cost, in rows read in key order, of reading `read_count` rows of which at most `match_count`
        match; `sorts`: these must be sorted afterwards."""
        each = ROW_COST + (1.0 if self.access.index is None else 1.0 + ENTRY_COST)
        begun = START_COST + RANGE_COST * (math.prod(len(choice.items) for choice in self.access.choices) - 1)
        cost = begun + read_count * each
        share = min(self.share, max(match_count, 1.0) / max(read_count, 1.0))
        if sorts:
            return cost + SORT_COST * share * read_count
        return min(cost, START_COST + each * limit / share) if limit else cost

    def with_lengths(self, lengths: Sequence[int]) -> Access:
        """The access path for lists of other lengths, which are given for each of `equal`."""
        equal = [
            replace(value, items=value.items[:1] * length) if isinstance(value, Choice) else value
            for value, length in zip(self.access.equal, lengths, strict=True)
        ]
        return replace(self.access, equal=equal)


def candidates_of(
    table: Table,
    comparisons: Sequence[Comparison | None],
    covers: Callable[[Index], bool],
    statistics: Statistics,
    *,
    wants_order: bool,
) -> list[Candidate]:
    """The access paths worth a look, with a scan among them. None in `comparisons`: a condition that no index serves.
    `covers`: whether an index has all matching rows. `wants_order`: each whole index is a candidate, too."""
    statistics = _ColumnStatistics(statistics)
    conditions: list[plan.Expression] = [plan.Parameter(ANY, at) for at in range(len(comparisons))]
    terms = []
    for at, one in enumerate(comparisons):
        if one is not None:
            value: plan.Expression = plan.Parameter(one.type, at)
            value = value if one.length is None else Choice(one.type, (value,) * one.length)
            column = plan.Column(one.type, one.column)
            terms.append(KeyTerm(conditions[at], column, one.operator, value, one.path, exact=False))

    def implies(index: Index) -> list[plan.Expression] | None:
        return [] if covers(index) else None

    accesses = candidates_for_terms(table, terms, conditions, implies, statistics)
    seen: set[Hashable] = set()
    alike: list[KeyTerm] = []  # if one path must have two values, either may be rare
    for term in terms:
        if term.operator == "=" and len(alike) < MOST_ALIKE:
            if (term.side, term.path) in seen:
                alike.append(term)
            seen.add((term.side, term.path))
    for term in alike:
        candidates = candidates_for_terms(table, [term, *terms], conditions, implies, statistics)
        accesses += [access for access in candidates if any(value is term.value for value in access.equal)]
    for index in table.stored_indexes if wants_order else ():
        if index.serves_reads and covers(index) and not any(access.index == index for access in accesses):
            accesses.append(Access(index, read_rows=statistics.row_count, is_once=not index.is_multi_key))
    if not accesses[0].is_everything:  # a scan may be cheaper than many keys
        accesses.append(Access(read_rows=statistics.row_count))
    return [
        Candidate(
            access,
            _share(access, terms, conditions, statistics),
            list(map(_position, access.equal)),
            None if access.low is None else _position(access.low.expression),
            None if access.high is None else _position(access.high.expression),
        )
        for access in accesses
    ]


def _position(value: plan.Expression) -> int | None:
    if isinstance(value, Choice):
        return _position(value.items[0]) if value.items else None
    assert isinstance(value, plan.Parameter)
    return value.index


class _ColumnStatistics:
    """Statistics of columns without those of fields, which would need a sample: entries of indexes are counted
    instead."""

    def __init__(self, statistics: Statistics) -> None:
        self._statistics, self.row_count = statistics, statistics.row_count

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None:
        return None if path else self._statistics.column(number)


def _share(
    access: Access, terms: Sequence[KeyTerm], conditions: Sequence[plan.Expression], statistics: Statistics
) -> float:
    """The share of the rows read that match, by the conditions that the index does not serve. Each is assumed to
    match few rows, whatever the statistics say: with a limit, the search may have to read everything."""
    bounds = [bound.expression for bound in (access.low, access.high) if bound is not None]
    served_by = {id(value) for value in (*access.equal, *bounds)}
    by_condition = {id(term.condition): term for term in terms}
    share = 1.0
    for condition in conditions:
        term = by_condition.get(id(condition))
        if term is None or id(term.value) not in served_by:
            share *= MOST_SHARE if term is None else min(MOST_SHARE, fraction_of(term, statistics.column))
    return max(share, LEAST_SHARE)
