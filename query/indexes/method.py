"""The interface of an index method. Operator classes (operator_classes.py) fit a method to types.

    writing     entries(parts, values)       the tuples of values that a row has in the index
    planning    serves(part, condition)      which conditions the index narrows down
                estimate(parts, conditions)  the share of rows that it finds, and the cost of finding them
    reading     scan(reader, keys, ...)      the row keys for the values of these conditions
    ranking     ranked(reader, keys, ...)    the row keys for ORDER BY a distance or a score, the best first
    checking    verify(space, entries)       whether the store has the entries of some rows

An entry is an ordinary key of the store: the index's id, a tuple, the row key. So snapshots, a transaction's own
writes, validation of reads, recovery, replication, backups and sharded tables need nothing from a method. The executor
tests each row that `scan` finds against all conditions again, so a method may find too many rows, but never too few.

`layout` and `match` put these parts together. A method that offers more overrides them, as ordered.py does for unique
keys and for the order of rows.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.objects import Index, IndexColumn, Table
from phantomdb.query.indexes.access import Access, Request
from phantomdb.query.indexes.conditions import Condition, conditions_on
from phantomdb.query.indexes.keys import OrderedKeys, Row
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.indexes.operator_classes import operator_class_for
from phantomdb.query.indexes.selectivity import fraction_of_rest
from phantomdb.query.indexes.terms import Sources
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.values import ANY, Type, Value
from phantomdb.query.values.keys import key_format

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionKeySpace
    from phantomdb.query._ext.rows import EntryReader

SEARCHED_SHARE = 0.005  # of the rows, assumed to meet a condition that an index searches for
SEARCH_COST = 10.0  # of starting one search, in rows read in key order


class Part(Struct, frozen=True, dict=True):
    """An indexed column or expression, in which columns have the ids of the stored ones."""

    expression: plan.Expression
    operator_class: Any  # of the method's subclass of OperatorClass

    @cached_property
    def type(self) -> Type:
        return self.expression.type


class Search(NamedTuple):
    """A condition, with the values that its arguments have in one run. None of them is NULL."""

    condition: Condition
    values: Sequence[Any]


class Ranking(NamedTuple):
    """The rows that an index finds for ORDER BY, the best first. `rows`: (bound, row key), each row once, by ascending
    bound and then by row key. The bound is at most the row's value in ORDER BY. `rest`: a bound for all other rows of
    the table, which is at least the last of `rows`; infinite if their values are NULL or NaN. None: none of them meets
    the conditions that were searched for."""

    rows: Iterable[tuple[float, bytes]]
    rest: float | None = math.inf


class IndexMethod:
    """One kind of index. An instance has no state, and all threads share it."""

    name: str  # indexes record it, and USING may name it
    version = 1  # raise it when the format of entries changes: indexes are then built again
    option_names: frozenset[str] = frozenset()  # that it takes after WITH; `Index.options` has their values
    # For a method whose operator classes have ordering operators:
    ranks_exactly = False  # the bound of each row in a Ranking is its value, which is then not computed again
    is_approximate = False  # a bound may be above the value now and then, so that a row among the best is missed
    extra_rows = 0.0  # that meet the conditions and are read, beyond the wanted ones, until the bounds rule out others
    value_cost = 1.0  # of computing an ordering operator for one row, in rows read in key order
    # For a method whose scan() and ranked() can run in each group of a sharded table (groups.py). There they read only
    # ranges of the group's entries, and know only the types of a condition's arguments.
    searches_in_groups = False
    has_counts = False  # ranked() needs sums over all groups: see count()
    settings: tuple[str, ...] = ()  # of the session, which it reads by `reader.group.show()`

    def check_options(self, options: Mapping[str, str]) -> None:
        """Raises InvalidParameterValue, or another error, if a new index cannot have these values."""

    def check(self, index: Index, table: Table) -> None:
        """Raises an error that says why, if the method cannot keep an index that names it after USING."""

    def key_types(self, parts: Sequence[Part]) -> Sequence[Type]:
        """The types of the values in an entry's tuple. Entries are ordered by these values, then by their row keys."""
        raise NotImplementedError

    def entries(self, parts: Sequence[Part], values: Sequence[Any]) -> Iterable[Row]:
        """The tuples of a row whose parts have these values, any of which may be None."""
        raise NotImplementedError

    def serves(self, part: Part, condition: Condition) -> bool:
        """Whether the index narrows down the rows for a condition on this part."""
        return condition.operator in part.operator_class.operators

    def estimate(self, parts: Sequence[Part], conditions: Sequence[Condition]) -> tuple[float, float] | None:
        """(the share of the index's rows that a scan finds, its cost in rows read in key order); None: the index is of
        no use for these conditions, though it serves each of them."""
        return SEARCHED_SHARE ** min(len(conditions), 2), SEARCH_COST * len(conditions)

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        """The keys of all rows that may meet the conditions, each once; None: any row may. `keys` turns tuples into the
        keys of entries, which `reader` reads."""
        raise NotImplementedError

    def ranking_cost(self, row_count: float, conditions: Sequence[Condition]) -> float:
        """The cost of the first row key of a Ranking, in an index of that many rows."""
        return SEARCH_COST

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        """The rows that may meet the conditions, which may be none, by the value of the ordering operator in `order`.
        The executor takes rows until it has enough, so a ranking should do the work for later rows later."""
        raise NotImplementedError

    def count(self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search) -> None:
        """Makes all calls of `reader.group.summed()` that ranked() may make, in each group the same."""
        self.ranked(reader, keys, parts, order, ())

    def common_prefix(self, keys: OrderedKeys) -> bytes | None:
        """Returns the prefix of the keys that belong to no row, and that each group needs: see
        `reader.group.common_pieces()`."""
        return None

    def verify(self, space: TransactionKeySpace, entries: Sequence[tuple[bytes, bytes]]) -> str | None:
        """What is wrong with the index, if the store lacks one of these entries of some rows."""
        stored = space.multi_get([key for key, _ in entries])
        is_whole = all(value == there for (_, value), there in zip(entries, stored, strict=True))
        return None if is_whole else "lacks an entry of a row"

    # ---------------------------------------------------------------- what the rest of the database calls

    def parts(self, index: Index, table: Table) -> list[Part]:
        """The parts of an index of this method."""
        parts = []
        for column in index.columns:
            expression = expression_of(column, table)
            parts.append(Part(expression, operator_class_for(self.name, column.operator_class, expression.type)))
        return parts

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...] | None:
        """Returns for each part a text that changes whenever its entries would; None: a part has no operator class."""
        parts = self.parts(index, table)
        if any(part.operator_class is None for part in parts):
            return None
        formats = []
        for part in parts:
            words = self.version, part.operator_class.name, part.operator_class.version, key_format(part.type)
            formats.append(" ".join(map(str, words)).strip())
        return tuple(formats)

    def scored_part(self, index: Index, table: Table, text: plan.Expression) -> int | None:
        """The number of the part whose statistics score this text (scoring.py); None: the index has no such part."""
        return None

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        """How rows become entries. `positions`: of the table's columns in a row, by their ids."""
        parts = self.parts(index, table)
        types = self.key_types(parts)
        ascending = [False] * len(types)
        evaluators = [compiled(part.expression, positions) for part in parts]

        def entry_values(row: Sequence[Value]) -> Iterable[Row]:
            return self.entries(parts, [evaluate(row) for evaluate in evaluators])

        inputs = [positions[column] for part in parts for column in columns_of(part.expression)]
        keys = OrderedKeys(index.id, types, ascending, ascending, [key_format(type_) for type_ in types])
        return IndexLayout(index, keys, positions, inputs, entry_values)

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
        """The access that the index offers; None: it has none. `covered`: the conditions that its predicate implies."""
        parts = self.parts(index, request.table)
        found = conditions_on([part.expression for part in parts], request.conditions, request.sources)
        searched = tuple([condition for condition in found if self.serves(parts[condition.part], condition)])
        if not searched or (estimate := self.estimate(parts, searched)) is None:
            return None
        share, cost = estimate
        read_rows = max(1.0, request.rows_in(index) * share)
        served = [*covered, *(condition.whole for condition in searched)]
        left = [condition for condition in request.conditions if condition not in served]
        return Access(
            index,
            rest=list(request.conditions),
            read_rows=read_rows,
            estimated_rows=max(1.0, read_rows * fraction_of_rest(left, request.terms, request.statistics.column)),
            searched=searched,
            search_cost=cost,
        )

    def ordering(self, index: Index, table: Table, value: plan.Expression, sources: Sources) -> Condition | None:
        """The call of an ordering operator that `value` is, if the index can rank a scan's rows by it. For a
        descending order `value` is minus the key; NULLs come first there, so the access must rule them out."""
        parts = self.parts(index, table)
        for call in conditions_on([part.expression for part in parts], [value], sources):
            if call.operator in parts[call.part].operator_class.ordering_operators:
                return call
        return None

    def match_ranked(
        self, index: Index, request: Request, covered: Sequence[plan.Expression], order: Condition
    ) -> Access | None:
        """The access of match(), or else one to all rows, ranked by `order`. None: the index has none."""
        row_count = request.rows_in(index)
        access = self.match(index, request, covered)
        if access is None:
            left = [condition for condition in request.conditions if condition not in covered]
            share = fraction_of_rest(left, request.terms, request.statistics.column)
            access = Access(
                index, rest=list(request.conditions), read_rows=row_count, estimated_rows=max(1.0, row_count * share)
            )
        return replace(access, ranked=order, search_cost=self.ranking_cost(row_count, access.searched))


def expression_of(column: IndexColumn, table: Table) -> plan.Expression:
    """A part of an index as an expression over the stored columns."""
    if column.expression is not None:
        return column.expression.bound
    assert column.column is not None
    stored = plan.Column(table.column_by_id(column.column).type, column.column)
    return plan.Field(ANY, stored, tuple(map(str, column.path))) if column.path else stored
