"""An access: one way to read the rows of a table that meet some conditions, with an estimate of what it reads.

The planner (query/planning/access.py) sends a Request to the method of each index, and takes the cheapest answer.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.query.catalog.objects import ColumnStatistics, Index, Table
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.implication import predicate_parts
from phantomdb.query.indexes.selectivity import fraction_of_rest
from phantomdb.query.indexes.terms import Choice, KeyTerm, Sources, terms
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts

ASSUMED_ROWS = 1000.0  # in a table without statistics
PARTIAL_FRACTION = 0.2  # of a table's rows that a partial index is assumed to have at most
ENTRY_COST = 1.5  # of fetching a row through an index; reading a row in key order costs 1
ROW_COST = 0.2  # for each row that is computed, tested or joined
SORT_COST = 0.5  # for each row that is stored and sorted
START_COST = 2.0  # of starting a range
SKIP_COST = 20.0  # of finding the next value of a skipped part, and starting its range

# A part of a key by which rows can be ordered: a stored column, (stored column, path) for a field, or an expression.
KeyColumn = int | tuple[int, tuple[str | int, ...]] | plan.Expression  # the last in stored form (terms.py)
# One step of the order in which rows come: (key column, is it descending, do NULLs come first; None: it has no NULLs).
KeyOrder = tuple[KeyColumn, bool, bool | None]


class Statistics(Protocol):
    """Statistics of a table."""

    row_count: float

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None: ...


class NoStatistics:
    row_count = ASSUMED_ROWS

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None:
        return None


class Bound(Struct):
    expression: plan.Expression
    is_inclusive: bool


class Access(Struct):
    """A range of the primary key (`index` None) or of an ordered index; without `equal` and bounds it is the whole key.
    A Choice among `equal` makes a range for each of its values. With `searched` it is no range: the index's method
    finds the rows for these conditions.

    With `skipped` it is a skip scan: no condition gives the part at that position, so there is a range for each value
    that the key has there. Its item of `equal` is a NULL that only keeps the place."""

    index: Index | None = None
    equal: list[plan.Expression] = field(default_factory=list)
    low: Bound | None = None
    high: Bound | None = None
    rest: list[plan.Expression] = field(default_factory=list)  # the conditions still to test
    is_unique: bool = False  # at most one row for each value of a Choice
    read_rows: float = ASSUMED_ROWS
    estimated_rows: float = ASSUMED_ROWS  # those of the rows read that meet the rest
    order: tuple[KeyOrder, ...] = ()  # of the rows
    is_not_null: bool = False  # entries with NULL in the next part are skipped
    is_null: bool = False  # ... entries without NULL there are skipped
    moves_nulls: bool = False  # ... those with NULL there are read at the other end
    trip_cost: float = 0.0  # of asking groups: trips.py
    is_once: bool = True  # each row comes at most once
    may_have_arrays: bool = False  # `order` holds only as long as no document has an array in the index's one field
    fixed: tuple[int, ...] = ()  # stored columns with the same value in all rows
    searched: tuple[Condition, ...] = ()
    ranked: Condition | None = None  # the call by whose value the index's method ranks the rows
    search_cost: float = 0.0  # of finding the row keys for `searched`, or the values of the skipped part
    skipped: int | None = None
    is_guessed: bool = False  # `read_rows` depends much on a value that only a run knows

    @property
    def is_everything(self) -> bool:
        """Whether no condition narrows the access."""
        return (
            not self.equal
            and not self.searched
            and self.ranked is None
            and self.low is None
            and self.high is None
            and not self.is_not_null
            and (not self.is_null)
            and (self.index is None or self.index.predicate is None)
        )

    def has_one_value(self, position: int) -> bool:
        """Whether `equal` gives the part of the key at that position."""
        return position < len(self.equal) and position != self.skipped

    def with_moved_nulls(self) -> Access | None:
        """Returns an access to the same rows in two ranges, so that the NULLs of the first column of `order` are at its
        other end. None: that column has none."""
        if not self.order or self.is_null or self.skipped is not None or self.order[0][2] is None:
            return None
        column, is_descending, nulls_first = self.order[0]
        return replace(self, order=((column, is_descending, not nulls_first), *self.order[1:]), moves_nulls=True)

    @property
    def arguments(self) -> list[plan.Expression]:
        """The expressions whose values decide which rows are read."""
        arguments = self.equal + [bound.expression for bound in (self.low, self.high) if bound is not None]
        for condition in self.searched:
            arguments += condition.arguments
        return arguments

    @property
    def choices(self) -> list[Choice]:
        return [value for value in self.equal if isinstance(value, Choice)] if self.equal else []

    @property
    def cost(self) -> float:
        """The estimated cost. Its unit is one row read in key order."""
        each_row = 1.0 if self.index is None else 1.0 + ENTRY_COST
        return START_COST + self.trip_cost + self.search_cost + self.read_rows * each_row

    def describe(self, table: Table) -> str:
        """One line for EXPLAIN."""
        if self.index is None:
            if self.is_everything:
                return f"scan of {table.name}"
            name = "shard key" if table.shard_prefix else table.primary_key_name or "primary key"
        else:
            name = self.index.name
        equal_count = len(self.equal) - (self.skipped is not None)
        parts = [f"{equal_count} equal"] if equal_count else []
        parts += [f"each value of column {self.skipped + 1}"] if self.skipped is not None else []
        parts += [
            f"any of {len(choice.items)}" if not choice.is_array else "any of an array" for choice in self.choices
        ]
        parts += [f"search by {condition.operator}" for condition in self.searched]
        parts += [f"ranked by {self.ranked.operator}"] if self.ranked else []
        parts += ["low bound"] if self.low else []
        parts += ["high bound"] if self.high else []
        parts += ["not null"] if self.is_not_null else []
        parts += ["null"] if self.is_null else []
        parts += ["nulls apart"] if self.moves_nulls else []
        return f"index {name} of {table.name}: {', '.join(parts) or 'all'}"


class Request(Struct):
    """What a scan asks of a table. `conditions` must all hold; `terms` are those parts of them that ordered keys can
    answer. `sources` tells what each column in the conditions reads. `is_ordered`: the caller can use an order;
    `may_skip`: ... and a skip scan. `is_optimistic`: a range whose size only a run knows is assumed to be small."""

    table: Table
    conditions: Sequence[plan.Expression]
    terms: list[KeyTerm]
    sources: Sources
    statistics: Statistics
    is_ordered: bool
    may_skip: bool = False
    is_optimistic: bool = False

    def rows_in(self, index: Index | None) -> float:
        """The estimated number of rows that the index contains; None stands for the primary key."""
        rows = max(1.0, self.statistics.row_count)
        if index is None or index.predicate is None:
            return rows
        if self.table.is_flexible:
            return rows * PARTIAL_FRACTION
        parts = predicate_parts(index.predicate.bound)
        own = terms(parts, {number: number for number in facts(index.predicate.bound).columns})
        return rows * min(PARTIAL_FRACTION, fraction_of_rest(parts, own, self.statistics.column))
