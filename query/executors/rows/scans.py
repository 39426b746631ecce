"""Scans of the row executor: chooses the cheapest access to a table, and creates its operator.

WHERE id = ?                PointRead                       the row reader by primary key
WHERE email = ?             UniqueRead                      the entry of a unique index
WHERE day >= ? ...          RangeRead                       a range of the primary key or an index
 ... with an index on (a, day)                               a skip scan: that range for each value of a
WHERE id IN (1, 2)          NestedLoop(EachValue, ...)      one of these for each value
WHERE a = 1 OR b = 2        DistinctRows(AppendRows)        one of these for each condition, without duplicates
WHERE name = ?              KeyedRead                       no index: see lookups.py
WHERE tags @> ?             SearchRead                      the rows that the method of an index finds
ORDER BY v <-> ? LIMIT 9    RankedRead                      the same, the best first: see rankings.py
SELECT day, id ...          RangeRead                       the entries of an index alone, if they have all columns
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.query._ext.rows import (
    FROM_KEY,
    FROM_NOTHING,
    INNER,
    AppendRows,
    DistinctRows,
    EachValue,
    FilterRows,
    KeyedRows,
    LimitRows,
    NestedLoop,
    Operator,
    PointRead,
    RangeRead,
    RowReader,
    UniqueRead,
)
from phantomdb.query._ext.values import ColumnValue, Constant, FunctionValue, RowExpression, RowFunction
from phantomdb.query.catalog.objects import Table
from phantomdb.query.executors.rows.ahead import MOST_ROWS
from phantomdb.query.executors.rows.lookups import lookup
from phantomdb.query.executors.rows.parts import (
    GOOD_COST,
    Assembly,
    Detail,
    PhysicalNode,
    Preference,
    Preparer,
    RowOrder,
    cost_of_all,
)
from phantomdb.query.executors.rows.row_keys import by_ctid
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.access import ROW_COST, SORT_COST, START_COST, Access, KeyColumn
from phantomdb.query.indexes.implication import is_told_by_equality
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.selectivity import fraction_of_rest
from phantomdb.query.indexes.terms import (
    Choice,
    Sources,
    document_values,
    is_fixed,
    is_stored,
    stored_expression,
    terms,
    widened,
)
from phantomdb.query.planning.access import candidates, key_column, order_match, search_candidates
from phantomdb.query.planning.alternatives import alternatives, cases_of, is_list_of_values, leading_bounds
from phantomdb.query.planning.barriers import is_leakproof
from phantomdb.query.planning.variants import deciding_parameters
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import Conditions, conjuncts, filtered
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts, traits_of
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.values import BYTES, Kind
from phantomdb.query.values.ordering import any_key, compared_by, equated_by

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine

MOST_KEYS = 1000  # that a subquery is expected to give, for a branch of an OR to read by
KEPT_GROUPS = 10  # the assumed number of different keys among stored rows
FEW_ROWS = 16  # a scan reads more rows at first unless the query needs at most this many
PAIR_COST = 0.01  # of comparing two rows in the vector executor
# ... if a hash join has paired them, by the number of bounds on the index. Two bounds around a row's value usually hold
# far fewer rows than estimated, so the other way counts for more.
HASHED_PAIR_COSTS = (0.0, 0.05, 0.3)
FEW_HASHED_ROWS = 100  # of one key, up to which those pairs do not count
SEARCHED_PAIR_COST = 1.0  # ... by an operator that indexes search for, such as @>
# Kinds whose exact value an index entry holds; for others it may hold another value that is equal.
_SAME_IN_KEYS = frozenset(
    {Kind.BOOL, Kind.INT, Kind.TEXT, Kind.BYTES, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID}
)
_OWN_KEY = plan.Column(BYTES, 0)  # the key of a row that several reads may return; other columns have ids from 1
NO_COLUMNS: frozenset[int] = frozenset()
_Pairs = dict[plan.Expression, tuple[plan.Expression, plan.Expression]]


def scan(
    preparer: Preparer, node: plan.Scan, conditions: Sequence[plan.Expression], wanted: Preference | None
) -> PhysicalNode:
    """Plans the cheapest scan. Raises NotForRows for a scan of the past that past.py refuses."""

    def present(node: plan.Scan, own: Sequence[plan.Expression]) -> PhysicalNode:
        if is_ranked:
            from phantomdb.query.executors.rows.searches import ranked_scan

            return ranked_scan(preparer, node, own, hints, None if is_past else partial(_by_access, preparer))
        return _cheapest(_Scan(preparer, node, own, wanted, hints), wanted)

    hints = preparer.hints.get(node.columns[0].column.id, ()) if node.columns else ()
    is_ranked = bool(node.columns) and node.columns[-1].source == plan.ROW_RANK
    is_past = node.as_of is not None
    if is_past:
        from phantomdb.query.executors.rows import past

        return past.scan(preparer, node, conditions, present)
    if preparer.has_changes:
        from phantomdb.query.executors.rows.changes import earlier_scan

        return earlier_scan(preparer, node, conditions, partial(present, node))
    if is_ranked:
        return present(node, conditions)
    table_scan = _Scan(preparer, node, conditions, wanted, hints)
    physical = _cheapest(table_scan, wanted)
    if conditions and table_scan.access.is_everything and table_scan.trips is None:
        physical = lookup(preparer, node, conditions, physical, wanted) or physical
    physical.conditions = conditions
    return physical


def _by_access(
    preparer: Preparer, node: plan.Scan, conditions: Sequence[plan.Expression], access: Access
) -> PhysicalNode:
    return _Scan(preparer, node, conditions, None).by(access)


def _cheapest(table_scan: _Scan, wanted: Preference | None) -> PhysicalNode:
    if (physical := by_ctid(table_scan.preparer, table_scan.node, table_scan.conditions)) is not None:
        return physical
    physical = table_scan.physical()
    for condition in table_scan.conditions:
        is_or = condition.__class__ is plan.Call and condition.name == "or"
        if not (is_or or physical.cost_for(wanted) > GOOD_COST) or not (either := alternatives(condition)):
            continue
        others = [other for other in table_scan.conditions if other is not condition]
        others += list(leading_bounds(others))
        if not is_list_of_values(condition, facts(table_scan.node).created):
            physical = _by_branches(table_scan, either, others, physical, wanted) or physical
        if wanted is not None and table_scan.wanted and physical.cost > GOOD_COST:
            physical = _by_ordered_branches(table_scan, either, others, physical, wanted) or physical
    return physical


def _by_ordered_branches(
    whole: _Scan, either: Conditions, others: Conditions, other: PhysicalNode, wanted: Preference
) -> PhysicalNode | None:
    """Reads a range for each branch of an OR in the wanted order, and merges them; None: a branch has no such range.

    It is preferred to an `other` scan that only seems to be cheaper. That one assumes that the matching rows are evenly
    spread, but those of a later page all come after the earlier pages."""
    preparer, node = whole.preparer, whole.node
    if wanted.row_count is None or (cases := cases_of(either)) is None:
        return None
    is_by_columns = facts(node).created.issuperset([number for number, _, _ in wanted.order])
    if not is_by_columns or any(facts(condition).traits & VOLATILE for condition in others):
        return None
    from phantomdb.query.executors.rows.merges import merged
    from phantomdb.query.executors.rows.sorts import sorted_by

    keyed = replace(node, columns=(*node.columns, plan.ScanColumn(_OWN_KEY, plan.ROW_KEY)))
    parts: list[PhysicalNode] = []
    for case in cases:
        case_scan = _Scan(preparer, keyed, [*case, *others], wanted)  # the first bound of a column counts
        if all(condition in case_scan.access.rest for condition in case):
            return None
        case_scan.access.rest.sort(key=case.__contains__)  # the others may keep rows from a test that would fail
        part = case_scan.physical()
        if not part.has_order(wanted.order) and part.cost > GOOD_COST:
            return None
        parts.append(
            sorted_by(preparer, filtered(keyed, [*case, *others]), part, wanted.order, wanted.row_count) or part
        )
    physical = merged([(part, part.columns) for part in parts], parts[0].columns, wanted.order, [_OWN_KEY])
    physical.columns, physical.pair_cost = other.columns, max(whole.pair_cost(PAIR_COST), physical.pair_cost)
    return physical if physical.cost_for(wanted) <= other.cost_for(wanted) + GOOD_COST else None


def _by_branches(
    whole: _Scan, either: Conditions, others: Conditions, other: PhysicalNode, wanted: Preference | None
) -> PhysicalNode | None:
    """Finds the rows for each branch of an OR by a key or an index; None: that is not cheaper than `other`."""
    preparer, node = whole.preparer, whole.node
    keyed = replace(node, columns=(*node.columns, plan.ScanColumn(_OWN_KEY, plan.ROW_KEY)))
    limit = None if wanted is None else wanted.row_count
    sort_cost = SORT_COST if wanted is not None and wanted.order else 0.0
    parts: list[PhysicalNode] = []
    rows = cost = 0.0

    def by_index(condition: plan.Expression) -> plan.Expression:
        """A subquery with few rows gives the keys to read."""
        if condition.__class__ is not plan.Subquery:
            return condition
        from phantomdb.query.planning.memberships import as_array

        among = as_array(condition, {column.id for column in whole.columns})
        return among if among is not None and preparer.subplans([among])[0].rows <= MOST_KEYS else condition

    for branch in either:
        branch_scan = _Scan(preparer, keyed, [*others, *map(by_index, conjuncts(branch))], None)
        part = branch_scan.physical()
        rows += part.rows
        cost += part.cost + part.rows * (ROW_COST + SORT_COST + sort_cost)
        if branch_scan.access.is_everything or cost >= other.cost:
            return None
        parts.append(part)
    # with a limit, a full scan reads the more rows, the fewer of them match
    if limit is not None and cost >= max(other.cost_for(wanted), whole.access.cost * min(1.0, limit / max(1.0, rows))):
        return None

    def make(assembly: Assembly) -> Operator:
        inputs, slots = [], []
        for part in parts:
            inputs.append(assembly.operator(part))
            slots.append(assembly.slots_of(part.columns))
        base = assembly.block(parts[0].columns)
        both = AppendRows(inputs, slots, range(base, assembly.width))
        return DistinctRows(both, [(ColumnValue(assembly.width - 1), None)])

    physical = PhysicalNode("Either", make, other.columns, min(rows, other.rows), cost, parts)
    physical.pair_cost = max(whole.pair_cost(PAIR_COST), physical.pair_cost)
    return physical


def _equated(conditions: Sequence[plan.Expression], sources: Sources) -> Iterator[int]:
    """The stored columns that the conditions give one value."""
    for condition in conditions:
        if isinstance(condition, plan.Call) and condition.operation is Operation.EQUAL:
            side, value = widened(condition.arguments[0]), condition.arguments[1]
            if isinstance(side, plan.Column) and is_told_by_equality(side.type) and is_told_by_equality(value.type):
                source = sources.get(side.id)
                if isinstance(source, int) and side.type.kind is value.type.kind and is_fixed(value, sources):
                    yield source


def _key_pair(condition: plan.Expression, own: set[int]) -> tuple[plan.Expression, plan.Expression] | None:
    """(side that reads `own` columns, side that reads outer ones) of an equality that a hash table can answer."""
    if (
        not isinstance(condition, plan.Call)
        or condition.operation is not Operation.EQUAL
        or facts(condition).traits & SUBQUERY
    ):
        return None
    for one, other in (condition.arguments, condition.arguments[::-1]):
        mine, its = facts(one).columns, facts(other).columns
        if (
            mine
            and mine <= own
            and its
            and not its & own
            and (one.type.kind is other.type.kind and one.type.is_padded == other.type.is_padded)
        ):
            return one, other
    return None


class _Scan:
    def __init__(
        self,
        preparer: Preparer,
        node: plan.Scan,
        conditions: Sequence[plan.Expression],
        wanted: Preference | None,
        hints: Sequence[plan.Expression] = (),
    ) -> None:
        self.preparer, self.node = preparer, node
        self.table: Table = preparer.catalog.table(node.table)
        self.layout: TableLayout = preparer.engine.tables.layouts.of(self.table)
        self.statistics = preparer.statistics(self.table.id)
        self.columns = tuple([item.column for item in node.columns])
        self.wanted: tuple[tuple[KeyColumn | None, bool, bool], ...] = ()
        self.row_count: float | None = None
        self._computed: dict[int, plan.Expression] = {}  # those of the wanted order, in stored form
        self._equated: tuple[KeyColumn, ...] = ()  # columns that need no order, whether or not a key has them
        if wanted is not None:
            sources = {item.column.id: item.source for item in node.columns}
            self._computed = {
                number: stored_expression(expression, sources)
                for number, _, _ in wanted.order
                if number not in sources
                and (expression := preparer.computed.get(number)) is not None
                and is_stored(expression, sources)
            }
            if all(number in sources or number in self._computed for number, _, _ in wanted.order):
                self.row_count = wanted.row_count
                self._equated = tuple(_equated(conditions, sources)) if wanted.order else ()
                self.wanted = tuple(
                    [
                        (self._computed.get(number) or key_column(sources[number]), down, first)
                        for number, down, first in wanted.order
                    ]
                )
        self.trips = preparer.engine.placement.trips(self.layout) if preparer.counts_trips else None
        accesses = candidates(
            self.table,
            node,
            conditions,
            self.statistics,
            is_ordered=bool(self.wanted),
            may_skip=self.trips is None,
            is_optimistic=preparer.is_optimistic,
        )
        if self.table.spread_by:
            from phantomdb.query.executors.rows import tenants

            accesses += tenants.narrowed(self.table, node, conditions, self.statistics, accesses)
            preparer.tenant = tenants.named_tenant(self.table, node, conditions) or preparer.tenant
        self._tenant = preparer.tenant
        if hints:
            accesses += search_candidates(self.table, node, conditions, hints, self.statistics)
        for access in accesses:
            preparer.has_guessed |= access.is_guessed
        if self.wanted:
            accesses += [
                moved
                for access in accesses
                if self._direction(access) is None
                and (moved := access.with_moved_nulls()) is not None
                and self._direction(moved) is not None
            ]
        if self.trips is not None:
            for access in accesses:
                access.trip_cost = 0.0 if self._stays_in_tenant(access) else self.trips.cost(access)
        elif self.row_count is not None and len(accesses) > 1:
            accesses = self._without_gambles(accesses)
        self.access = accesses[0] if len(accesses) == 1 else self._cheapest(accesses)
        if self.access.cost > GOOD_COST:
            preparer.deciding |= deciding_parameters(self.table, node, conditions, self.statistics)
        if self.access.may_have_arrays and (not self.wanted or self._direction(self.access) is None):
            self.access.order = ()
        self.conditions = conditions
        self._tested = self.access.rest  # the conditions that the access does not guarantee

    def _stays_in_tenant(self, access: Access) -> bool:
        """Whether the access is expected to find its row in the tenant that another table of the query names."""
        from phantomdb.query.executors.rows import tenants

        return (
            access.is_unique
            and access.index == self.table.primary_index
            and tenants.may_have_tenant(self.layout, self._tenant)
            and not tenants.named_tenant(self.table, self.node, access.rest)  # its row key is better still
        )

    def _direction(self, access: Access) -> bool | None:
        """Whether reading backward gives the wanted order; None: neither direction does."""
        if not self.wanted or (access.is_unique and not access.choices):
            return False
        return order_match(access.order, self.wanted, (*access.fixed, *self._equated))

    def _without_gambles(self, accesses: list[Access]) -> list[Access]:
        """Leaves out each range that filters by a condition which another range, in the same order, answers by its key.
        The first rows of that other range cost little more at worst, and far less if the value is rare or its rows come
        last, as the open jobs of a queue do."""
        tested = {
            id(access): set(map(id, access.rest))
            for access in accesses
            if not (access.searched or access.choices or access.search_cost) and self._direction(access) is not None
        }
        return [
            access for access in accesses if not any(other < tested.get(id(access), set()) for other in tested.values())
        ]

    def _cheapest(self, accesses: list[Access]) -> Access:
        """An access that is cheapest only for its first rows needs a wide lead over a closed range that it would filter
        by. The rows of a range often lie together in its order, as the ids of one day do, and then it reads nearly all.
        At the geometric mean of its two costs, either choice can be wrong by the same factor."""
        # Few rows are assumed to have the words of a search, so another access must read far to fill a LIMIT.
        found = [one.estimated_rows for one in accesses for call in one.searched if call.whole not in one.rest]
        cost_of = partial(self._cost, min(found, default=math.inf))
        best = min(accesses, key=cost_of)
        if self.row_count is None or not best.rest or (first_cost := cost_of(best)) >= best.cost:
            return best
        closed = [
            access
            for access in accesses
            if access.low is not None and access.high is not None and not access.is_guessed
            if access.cost <= math.sqrt(first_cost * best.cost)
        ]
        return min(closed, key=cost_of, default=best)

    def _cost(self, most_rows: float, access: Access) -> float:
        whole = access.cost
        if not self.wanted and self.row_count is None:
            return whole
        if self._direction(access) is None:
            return whole + SORT_COST * access.estimated_rows
        if self.row_count is None:
            return whole
        return min(whole, whole * self.row_count / max(min(access.estimated_rows, most_rows), 1.0) + 2.0)

    # ---------------------------------------------------------------- physical nodes

    def by(self, access: Access) -> PhysicalNode:
        """The scan by this access, in place of the cheapest."""
        self.access, self._tested = replace(access, order=()), access.rest
        return self._read()

    def physical(self) -> PhysicalNode:
        access = self.access
        if self.preparer.is_repeated and not any(facts(key).columns for key in access.arguments):
            own = {column.id for column in self.columns}
            pairs = {condition: pair for condition in access.rest if (pair := _key_pair(condition, own))}
            if pairs:
                return self._kept(pairs, own)
        return self._read()

    def _kept(self, pairs: _Pairs, own: set[int]) -> PhysicalNode:
        """Reads all rows once into a hash table, since no index finds those that belong to an outer row."""
        early = [condition for condition in self.access.rest if facts(condition).columns <= own]
        late = [condition for condition in self.access.rest if condition not in pairs and condition not in early]
        self.access.rest = early
        below = self._read(", once")
        keys, wanted = zip(*pairs.values(), strict=True)

        def make(assembly: Assembly) -> Operator:
            operator = assembly.lazy_operator(below)
            return KeyedRows(
                operator,
                assembly.expressions(keys),
                assembly.expressions(wanted),
                [equated_by(key.type) for key in keys],
                assembly.unique_slots(below.columns),
            )

        # A search is already assumed to find few rows; with still fewer, ranking them by an index would never pay.
        rows = max(1.0, below.rows / (1 if self.access.searched else KEPT_GROUPS))
        kept = PhysicalNode(
            "Keep",
            make,
            below.columns,
            rows,
            1.0 + rows * ROW_COST,
            [below],
            lambda: {"Key": list(pairs)},
            below.order,
            below.fixed,
            below.cost + below.rows * SORT_COST,
            start_cost=1.0,
        )
        return self.preparer.filtered(kept, late)

    def _read(self, more: str = "") -> PhysicalNode:
        access = self.access
        direction = self._direction(access)
        rejected = self._rejected_rows()
        cost = access.cost + (rejected + (access.read_rows - rejected) * len(access.rest)) * ROW_COST
        index = None if access.index is None else self.layout.index(access.index.id)
        if index is not None and _entry_positions(self.layout, index, self._sources()) is not None:
            cost -= access.read_rows * 1.5
        rows = access.estimated_rows
        subplans = self.preparer.subplans(self.conditions)
        cost += cost_of_all(subplans) * max(1.0, rows)
        skips = (
            access.is_once
            and self.layout.expiry is None
            and access.skipped is None
            and not (access.rest or access.choices or access.is_unique or access.moves_nulls)
        )
        physical = PhysicalNode(
            f"Scan on {self.table.name}",
            self._make,
            self.columns,
            rows,
            cost,
            subplans,
            lambda: self._details(more),
            self._known_order(access, direction or False),
            self._fixed_columns(access),
            skips=skips,
            start_cost=START_COST + access.search_cost + (0.0 if self.trips is None else self.trips.start_cost(access)),
        )
        physical.rejected = rejected
        physical.pair_cost *= rows  # of its subplans
        # Many ranges of a sharded table take far longer than the estimates for their first rows.
        fetches_range = self.trips is not None and (access.low is not None or access.high is not None)
        if not fetches_range and any(facts(argument).columns for argument in access.arguments):
            physical.pair_cost += self.pair_cost(SEARCHED_PAIR_COST if access.searched else PAIR_COST)
        if self.trips is not None:
            physical.asks_all_groups |= not self.trips.is_in_one(access)
            physical.needs_other_groups |= self.trips.needs_other_groups(access)
            physical.asking_scans += any(
                facts(condition).columns - {column.id for column in self.columns}
                for condition in self.conditions
                if condition not in access.rest
            )
        physical.is_plain_scan = not traits_of(tuple(self._tested)) & (ROUTINE | VOLATILE)
        return physical

    def pair_cost(self, each: float) -> float:
        """What the vector executor spends on one outer row, unless equalities leave it few rows to compare."""
        sources = {item.column.id: item.source for item in self.node.columns}
        own, narrowing, is_hashed = set(sources), [], False
        for condition in self.conditions:
            if facts(condition).columns <= own:
                narrowing.append(condition)
            elif isinstance(condition, plan.Call) and condition.operation is Operation.EQUAL:
                narrowing.append(condition)
                is_hashed = True
        if len(narrowing) == len(self.conditions):
            return 0.0
        rows = self.statistics.row_count * fraction_of_rest(
            narrowing, terms(narrowing, sources), self.statistics.column
        )
        if not is_hashed:
            return each * rows
        bound_count = (self.access.low is not None) + (self.access.high is not None)
        return HASHED_PAIR_COSTS[bound_count] * rows if rows > FEW_HASHED_ROWS else 0.0

    def _rejected_rows(self) -> float:
        """How many rows of a range of the primary key are dropped by the plain comparisons that its conditions begin
        with. They cost little, whatever conditions follow."""
        access = self.access
        if (
            access.index is not None
            or self.trips is not None
            or self.layout.expiry is not None
            or self.table.is_flexible
        ):
            return 0.0
        if not access.rest or not (plain := list(takewhile(is_leakproof, access.rest))):
            return 0.0
        if len(plain) == len(access.rest):
            return access.read_rows - access.estimated_rows
        sources = {item.column.id: item.source for item in self.node.columns}
        return access.read_rows * (1 - fraction_of_rest(plain, terms(plain, sources), self.statistics.column))

    def _may_rehearse(self) -> bool:
        return self.trips is not None and not any(
            facts(condition).traits & (ROUTINE | SUBQUERY | VOLATILE) for condition in self._tested
        )

    def _sources(self) -> list[plan.Source | None]:
        """The source of each column; None for a column that only conditions answered by the index need."""
        if self.access.index is None:  # the columns of a key are read with it anyway
            return [item.source for item in self.node.columns]
        answered = [condition for condition in self.conditions if condition not in self._tested]
        named = frozenset().union(*[facts(condition).columns for condition in answered])
        return [
            item.source if item.column.id not in named or self.preparer.is_used(item.column, answered) else None
            for item in self.node.columns
        ]

    def _fixed_columns(self, access: Access) -> frozenset[int]:
        if not (fixed := (*access.fixed, *self._equated)):
            return NO_COLUMNS
        return frozenset([item.column.id for item in self.node.columns if key_column(item.source) in fixed])

    def _known_order(self, access: Access, is_reverse: bool) -> RowOrder:
        """The order of the rows, as far as the scan has its columns."""
        numbers = {key_column(item.source): item.column.id for item in self.node.columns} if access.order else {}
        order: list[tuple[int, bool, bool | None]] = []
        for column, down, nulls in access.order:
            if isinstance(column, plan.Expression):
                number = next((number for number, own in self._computed.items() if own == column), None)
            else:
                number = numbers.get(column)
            if number is None:
                break
            order.append((number, down != is_reverse, None if nulls is None else nulls != is_reverse))
        return tuple(order)

    def _details(self, more: str) -> dict[str, Detail]:
        access = self.access
        index = None if access.index is None else self.layout.index(access.index.id)
        text = access.describe(self.table)
        if index is not None and _entry_positions(self.layout, index, self._sources()) is not None:
            text += ", entries alone"
        if self._direction(access):
            text += ", backwards"
        details: dict[str, Detail] = {"Access": text + more}
        if self.trips is not None and access.searched:
            from phantomdb.query.executors.rows.searches import groups_searched

            details["Groups"] = groups_searched(self.trips, self.layout, self.node, access)
        elif self.trips is not None:
            details["Groups"] = self.trips.describe(access)
        if access.rest:
            details["Filter"] = access.rest
        return details

    # ---------------------------------------------------------------- operators

    def _make(self, assembly: Assembly) -> Operator:
        access, sources = self.access, self._sources()
        extra: list[plan.Source | None] = [*self.layout.expiry_sources]
        if not access.is_once:
            extra.append(plan.ROW_KEY)
        width = len(self.columns)
        base, undecoded = assembly.scan_block(self.columns, len(extra))
        early, late = access.rest, []
        if plan.ROW_KEY in sources:  # a range provides it only after its own tests
            keys = {item.column.id for item in self.node.columns if item.source == plan.ROW_KEY}
            late = [condition for condition in access.rest if facts(condition).columns & keys]
            early = [condition for condition in access.rest if condition not in late]
        tests = [*assembly.is_alive(self.layout, base + width), *assembly.expressions(early)]
        operator = self._operator(assembly, [*sources, *extra], undecoded, tests, self._tested_columns(early), base)
        if late:
            operator = FilterRows(operator, assembly.expressions(late))
        if not access.is_once:
            operator = DistinctRows(operator, [(ColumnValue(base + width + len(extra) - 1), None)])
        return operator

    def _tested_columns(self, conditions: Sequence[plan.Expression]) -> list[list[int]] | None:
        """The positions of the columns that each condition reads, so that a range decodes no others of the rows that it
        rejects. None: it does not pay."""
        if not conditions or self.layout.expiry is not None or self.access.read_rows <= FEW_ROWS:
            return None
        return [
            [position for position, column in enumerate(self.columns) if column.id in facts(condition).columns]
            for condition in conditions
        ]

    def _operator(
        self,
        assembly: Assembly,
        sources: Sequence[plan.Source | None],
        undecoded: Sequence[int],
        tests: list[RowExpression],
        tested: list[list[int]] | None,
        base: int,
    ) -> Operator:
        access, layout = self.access, self.layout
        engine = self.preparer.engine.store.engine
        rows = partial(layout.reader, engine, sources, undecoded)
        if access.searched:
            from phantomdb.query.executors.rows.searches import search_read

            return search_read(assembly, self.preparer.engine.placement, layout, self.node, access, rows(), tests, base)
        index = None if access.index is None else layout.index(access.index.id)
        keys = layout.keys if index is None else index.keys
        if index is not None and len(access.equal) > len(keys.types):  # tenants.py
            keys = layout.entry_keys(index)
        loops: list[tuple[EachValue, int]] = []
        equal = [
            _key_value(assembly, value, keys.conversions[position], loops)
            for position, value in enumerate(access.equal)
            if position != access.skipped
        ]
        operator: Operator
        if index is None and access.is_unique:
            operator = PointRead(rows(), equal, tests, base)
        elif index is not None and access.is_unique and not index.owns_by_value:
            operator = UniqueRead(rows(), keys.prefix, keys.codec, equal, tests, base)
            if index is layout.primary_index and self.trips is not None:
                from phantomdb.query.executors.rows.tenants import in_tenant_first

                read = partial(PointRead, rows())
                operator = in_tenant_first(
                    assembly, layout, self._tenant, lambda key: read([*key, *equal], tests, base), operator
                )
        else:
            codec = None if index is None else index.keys.codec
            positions = None if index is None else _entry_positions(layout, index, sources)
            if index is None or positions is None:
                reader = rows()
            else:
                reader, codec = _entry_reader(engine, layout, index, positions), None
            bounded = len(access.equal)
            low, high = (
                None if bound is None else _key_value(assembly, bound.expression, keys.conversions[bounded], [])
                for bound in (access.low, access.high)
            )
            marked: tuple[bytes | None, tuple[str | int, ...] | None] = None, None
            if index is not None and access.may_have_arrays and access.order:
                marked = index.array_mark, index.index.columns[0].path
            is_reverse = bool(self._direction(access))
            reads = [
                RangeRead(
                    reader,
                    keys.prefix,
                    keys.codec,
                    codec,
                    equal,
                    low,
                    high,
                    bounds,
                    tests,
                    base,
                    is_reverse,
                    self._first_rows(access),
                    *marked,
                    access.skipped,
                    tested,
                )
                for bounds in _ranges(access, is_reverse)
            ]
            operator = reads[0] if len(reads) == 1 else AppendRows(reads, [(), ()], ())
        for loop, slot in loops:
            values: Operator = loop
            if self._may_rehearse():
                from phantomdb.query._ext.rows import ReadAhead

                values = ReadAhead(loop, [slot], [operator])
            operator = NestedLoop(values, operator, INNER, (), ())
        if not layout.table.is_flexible:
            return operator
        from phantomdb.query.executors.rows.other_types import probes

        nearest = partial(self._nearest, assembly, keys, None if index is None else index.keys.codec, base)
        first = probes(
            assembly, access, keys, partial(nearest, rows), partial(nearest, partial(layout.reader, engine, ())), layout
        )
        return AppendRows([*first, operator], [()] * (len(first) + 1), ()) if first else operator

    def _nearest(
        self,
        assembly: Assembly,
        keys: OrderedKeys,
        index: KeyCodec | None,
        base: int,
        rows: Callable[[], RowReader],
        position: int,
        low: RowExpression | None,
        high: RowExpression | None,
        is_inclusive: bool,
    ) -> Operator:
        """The row that is nearest to a bound for one part of the key, for each value of the parts before it."""
        access, loops = self.access, list[tuple[EachValue, int]]()
        skipped = access.skipped if access.skipped in range(position) else None
        equal = [
            _key_value(assembly, access.equal[at], keys.conversions[at], loops)
            for at in range(position)
            if at != skipped
        ]
        bounds, is_reverse = (low, high, (is_inclusive, is_inclusive)), (low is None) != keys.reversed[position]
        read: Operator = RangeRead(
            rows(), keys.prefix, keys.codec, index, equal, *bounds, (), base, is_reverse, 1, skipped=skipped
        )
        if skipped is None:
            read = LimitRows(read, Constant(1), None, lambda count, _: count)
        for loop, _ in loops:
            read = NestedLoop(loop, read, INNER, (), ())
        return read

    def _first_rows(self, access: Access) -> int:
        """The number of rows to read at first if the query needs few; 0: it needs many, or an unknown number."""
        if self.row_count is None or self._direction(access) is None:
            return 0 if self.trips is None else MOST_ROWS  # the rows of that many entries are one trip
        share = max(access.estimated_rows / max(access.read_rows, 1e-9), 1e-3)
        most = FEW_ROWS if self.trips is None else MOST_ROWS
        return math.ceil(self.row_count / share) if 0 < self.row_count / share <= most else 0


def _key_value(
    assembly: Assembly, value: plan.Expression, convert: Callable[[Any], Any] | None, loops: list[tuple[EachValue, int]]
) -> RowExpression:
    """The value of a key. For a Choice, a loop around the read writes each value into the frame."""
    if isinstance(value, Choice):
        slot = assembly.new_slot()
        items = assembly.expressions(value.items)
        if value.is_document:
            is_text, is_array = value.type.kind is Kind.TEXT, value.is_array
            expressions = list(items)
            items = [
                RowFunction(
                    lambda frame: [
                        element
                        for item in expressions
                        for one in ((item(frame) or ()) if is_array else (item(frame),))
                        if one is not None
                        for element in document_values(one, is_text)
                    ]
                )
            ]
        key: Callable[[Any], Any] | None = any_key if value.is_document else compared_by(value.type)
        loops.append((EachValue(items, slot, key, value.is_array or value.is_document), slot))
        compiled: RowExpression = ColumnValue(slot)
    else:
        compiled = assembly.expression(value)
    return compiled if convert is None else FunctionValue(convert, [compiled], True)


def _ranges(access: Access, is_reverse: bool) -> list[tuple[bool, bool] | tuple[()] | None]:
    """The bounds of each range, in the order of reading."""
    if not access.moves_nulls:
        return [_bounds(access)]
    return [(), (True, True)] if access.order[0][2] != is_reverse else [(True, True), ()]


def _bounds(access: Access) -> tuple[bool, bool] | tuple[()] | None:
    """(is the lower bound inclusive, is the upper bound inclusive); (): only NULLs; None: there are no bounds."""
    if access.is_null:
        return ()
    if access.low is None and access.high is None and not access.is_not_null:
        return None
    return access.low is None or access.low.is_inclusive, access.high is None or access.high.is_inclusive


# -------------------------------------------------------------------- reading index entries alone


def _entry_positions(
    layout: TableLayout, index: IndexLayout, sources: Sequence[plan.Source | None]
) -> list[int | None] | None:
    """The positions of `sources` in the entries of an index, which have its columns, then the primary key; None: some
    are missing."""
    if index.index.is_unique or index.index.is_multi_key or not index.index.is_ordered:
        return None
    positions: dict[plan.Source | None, int | None] = {None: None}
    for at, part in enumerate(index.index.columns):
        if (
            part.column is not None
            and not part.path
            and index.keys.types[at].kind in _SAME_IN_KEYS
            and index.keys.conversions[at] is None
        ):
            positions.setdefault(part.column, at)
    if not layout.has_hidden_key:
        for at, number in enumerate(layout.table.key_columns):
            if (
                number not in positions
                and layout.keys.types[at].kind in _SAME_IN_KEYS
                and layout.keys.conversions[at] is None
            ):
                positions[number] = len(index.index.columns) + at
    return [positions[source] for source in sources] if all(source in positions for source in sources) else None


def _entry_reader(
    engine: Engine, layout: TableLayout, index: IndexLayout, positions: Sequence[int | None]
) -> RowReader:
    """Reads the entries of an index as rows. An entry's key looks like that of a table whose primary key consists of
    the indexed columns and the table's own key."""
    codec = KeyCodec([*index.keys.codec.columns, *layout.keys.codec.columns])
    return RowReader(
        engine,
        index.keys.prefix,
        codec,
        layout.record_codec,
        [
            (FROM_NOTHING, 0, None, None) if position is None else (FROM_KEY, position, None, None)
            for position in positions
        ],
    )
