"""The row executor: runs short queries row by row, without Arrow.

    prepare(query, ...)  ->  RowPlan, or None if the vector executor is better
    plan.run(...)        ->  rows

A query becomes a tree of operators over one frame (query/_ext/rows/row_operators.pyx). The row executor runs queries
that read few rows: points and ranges of keys and indexes, joins by key or with a small table, filters, order, limit,
groups and subqueries. The number of rows is an estimate. A run that reads many more gives up (TooManyRows), and the
vector executor takes over. If it is expensive only because a bound such as `due < ?` might leave many rows, the row
executor tries it first, and gives up sooner.

A RowPlan is cached as long as its catalog and its estimates are valid, so repeated statements need no planning.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache, cached_property
from itertools import chain
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.query._ext.rows import (
    ComputeRows,
    FilterRows,
    Operator,
    PlanRun,
    RowProgram,
    SortRows,
    ValuesRows,
    WithRows,
)
from phantomdb.query._ext.values import EvaluationContext, RowExpression
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import FeatureNotSupported, StatementTooComplex
from phantomdb.query.executors.rows import gates
from phantomdb.query.executors.rows.ahead import ahead, first_rows, without_effects
from phantomdb.query.executors.rows.common import CommonTables, with_dependencies
from phantomdb.query.executors.rows.parts import (
    GOOD_COST,
    Assembly,
    Best,
    NodeSummary,
    NotForRows,
    PhysicalNode,
    Preference,
    RankedBy,
    cost_of_all,
)
from phantomdb.query.functions.properties import ARITHMETIC, COMPARING, Operation
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.planning.optimizer import optimize
from phantomdb.query.planning.optimizer.constants import constant_truth
from phantomdb.query.planning.optimizer.pushdown import push_into
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts, filtered
from phantomdb.query.plans.facts import (
    BATCHES,
    COMMON,
    CONTEXT,
    EFFECTS,
    JOINS,
    LOCKS,
    MODIFIES,
    PARAMETER,
    RECORD,
    SCANS,
    SCORES,
    SUBQUERY,
    VOLATILE,
    WINDOW,
    WRITES,
    facts,
    traits_of,
)
from phantomdb.query.plans.rewrite import outermost, parts_among, walk

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.executors.host import Host
    from phantomdb.query.planning.statistics import PlannerStatistics
    from phantomdb.query.planning.variants import Deciding

Row = tuple[object, ...]
Program = tuple[RowProgram, EvaluationContext]
# A statement with a higher estimated cost for each of its tables runs in the vector executor, which takes a millisecond
# to plan each. The limit grows by a share of the tables' rows, since that executor reads all of them.
MOST_COST = 4000.0
TABLE_SHARE = 0.02
PRINTING_COST = 16_000.0  # on top, if each run has to print the query anew, and DuckDB to parse and bind it
MOST_REJECTED = 10_000  # rows that plain comparisons drop while DuckDB would plan; they come on top
MEMBER_SHARE = 0.3  # on top, if it reads members of jsonb: DuckDB calls us for each batch of the table's rows
CALLBACK_COST = 10.0  # on top, for each row of the result and each call in it for which DuckDB has to ask us
MOST_CALLBACK_ROWS = 100_000  # up to which that counts; a larger result should flow to its reader as it is computed
SET_COST = 4.0  # times the square of a statement's set operations: DuckDB's planning of 800 takes a second
UNBATCHED_COST = 20.0  # the limit with a function over batches, which gets each row alone here
READ_FACTOR = 4  # a run gives up after reading this many times the rows of the limit
SPARED_COST = 8000.0  # that a join may cost more if it then needs no column in memory (lookups.py)
OVERRUN_FACTOR = 2  # a run that reads this many times its cost casts doubt on the estimates
MOST_COST_OF_ROW = 50.0  # of the result, up to which a run may pause
MOST_KEYS = 1000  # that a subquery is expected to give, for IN to read by
DELEGATED_COST = 20_000.0  # above it, a report inside a plan with effects is a query of its own
_IN_ORDER = EFFECTS | LOCKS | MODIFIES  # what depends on the rows that are read, and on their order
MOST_ALTERNATIVES = 32  # second ways to run a node in one query, which could otherwise double with each nesting
MOST_STACKED = 32  # times in one query that a join gets the conditions of more than one join around it
MOST_IDLE = 16  # programs that paused runs leave to a plan, however many cursors have been open
FILTER_FRACTION = 0.3  # of the rows, assumed for a condition without statistics
# The operations that cost a row about as much as the estimates say.
_AS_COUNTED = {
    *COMPARING,
    *ARITHMETIC,
    *(Operation.AND, Operation.OR, Operation.NOT, Operation.IS_NULL, Operation.IS_NOT_NULL, Operation.COALESCE),
    *(Operation.COUNT, Operation.SUM, Operation.AVERAGE),
}


class RowPlan(PlanRun):
    """A prepared query. Any thread may run it, since each run has its own program."""

    def __init__(self, preparer: _Preparer, root: PhysicalNode, read_limit: int | None) -> None:
        self._preparer, self._root = preparer, root
        self.needs_rows = preparer.needs_rows
        self._idle = [self._program()]
        self.estimated_rows, self.cost = root.rows, root.cost + root.once
        self.is_optimistic = preparer.is_optimistic  # these two hold only for runs that do not give up
        self._expected = OVERRUN_FACTOR * self.cost
        self.read_limit = read_limit
        # takes the place of read_limit once a run has given up
        self.retry_limit = read_limit and int(min(read_limit, max(read_limit / READ_FACTOR, self.cost, MOST_COST)))
        self.asks_all_groups = root.asks_all_groups
        self.needs_other_groups = root.needs_other_groups or preparer.has_ranking

    def take_program(self) -> Program:
        """Returns a program for a run that pauses. return_program() follows its end."""
        try:
            return self._idle.pop()
        except IndexError:
            return self._program()

    def return_program(self, program: Program) -> None:
        if len(self._idle) < MOST_IDLE:
            self._idle.append(program)

    def _program(self) -> Program:
        preparer = self._preparer
        assembly = Assembly(preparer.subplan, facts(preparer.query.plan).traits)
        root = assembly.operator(self._root)
        root = assembly.unshared(root, preparer.query.columns)
        if assembly.kept_rows:
            root = WithRows(root, assembly.kept_rows)
        self.needs_rows = self.needs_rows or assembly.needs_rows
        assembly.context.subquery = None  # or a cycle would leave a dropped plan to the garbage collector
        outputs = [assembly.slots[column.id] for column in preparer.query.columns]
        return (
            RowProgram(
                preparer.engine.store.engine, root, assembly.width, outputs, assembly.context, assembly.subqueries
            ),
            assembly.context,
        )

    @property
    def summary(self) -> NodeSummary:
        """The tree for EXPLAIN, with the operators of the program created last."""
        return self._root.summary()


def prepare(
    query: plan.Query,
    catalog: Catalog,
    engine: Host,
    core: TransactionCore | None = None,
    *,
    is_forced: bool = False,
    delegates: Callable[[plan.Node], bool] | None = None,
    counts_trips: bool = True,
    table_statistics: dict[int, PlannerStatistics] | None = None,
    deciding: set[Deciding] | None = None,
) -> RowPlan | None:
    """A plan for the optimized query, or None. `is_forced`: even if the vector executor is cheaper. Queries for stored
    records or with effects are always forced, since the vector executor cannot run them. `core`: a transaction whose
    own rows count in new estimates. `table_statistics` gets the statistics on which the choice rests, by table;
    `deciding` the parameters for whose values there may be better plans. `delegates`: which large nodes may run as
    queries of their own (delegated.py). Without `counts_trips` it plans sharded tables as their own groups would."""
    if core is not None and core.write_count:
        for scan in parts_among(query.plan, {plan.Scan}):
            if isinstance(table := catalog.get(scan.table), Table):
                engine.statistics.of(table, core)
    asks = facts(query.plan).traits
    is_forced = is_forced or bool(asks & (RECORD | EFFECTS))
    if not is_forced and facts(query.plan).traits & COMMON:
        from phantomdb.query.plans.recursion import has_irregular_recursion

        is_forced = has_irregular_recursion(query.plan)
    preparer = _Preparer(catalog, engine, query, is_forced=is_forced)
    preparer.delegates, preparer.counts_trips = delegates, counts_trips
    try:
        root = preparer.root()
        # The vector executor has no indexes, and would compute a distance or a score for every row.
        if preparer.has_ranking or asks & SCORES:
            return RowPlan(preparer, root, None)
        if asks & BATCHES and not is_forced and root.cost > UNBATCHED_COST:
            return None
        most = most_cost(preparer.table_statistics.values())
        if root.cost + root.once > most:
            most += _cost_of_slow_parts(preparer, root) + _cost_of_callbacks(query.plan, root.rows)
            most += 0.0 if preparer.has_guessed else _cost_of_printing(query.plan)
        if root.pair_cost > most and not is_forced and (row_plan := _without_pairs(preparer, root)) is not None:
            return row_plan
        if (
            preparer.cost_without_lookup <= most and len(preparer.table_statistics) > 1
        ):  # a join may spare it reading the column
            other = _Preparer(catalog, engine, query, is_forced=False)
            other.may_look_up, other.counts_trips = False, counts_trips
            if (by_indexes := other.root()).cost + by_indexes.once <= min(most, root.cost + root.once + SPARED_COST):
                return RowPlan(other, by_indexes, int(READ_FACTOR * most))
        if root.cost + root.once > most + min(root.rejected, MOST_REJECTED) * (1 + ROW_COST) and not is_forced:
            return _optimistic(preparer) if preparer.has_guessed and preparer.may_give_up else None
        return RowPlan(preparer, root, int(READ_FACTOR * most) if preparer.may_give_up else None)
    except (NotForRows, RecursionError, StatementTooComplex) as error:
        if asks & (LOCKS | MODIFIES):  # no other executor can run it
            if isinstance(error, NotForRows):
                raise FeatureNotSupported(
                    "this query cannot be part of a statement that locks or changes rows"
                ) from None
            raise
        return None
    finally:
        if table_statistics is not None:
            table_statistics.update(preparer.table_statistics)
        if deciding is not None:
            deciding.update(preparer.deciding)


def _cost_of_slow_parts(preparer: _Preparer, root: PhysicalNode) -> float:
    """What the vector executor spends on set operations, on the members of jsonb, and on spilling long rows."""
    from phantomdb.query.executors.rows.spills import spill_cost

    parts = list(walk(preparer.query.plan))
    calls = [part for part in parts if isinstance(part, plan.Call) and part.overload.members is not None]
    documents = {number for call in calls for number in facts(call).columns}
    tables = {
        part.table
        for part in parts
        if isinstance(part, plan.Scan) and any(item.column.id in documents for item in part.columns)
    }
    rows = sum(statistics.row_count for table, statistics in preparer.table_statistics.items() if table in tables)
    set_count = sum(isinstance(part, plan.SetOperation) for part in parts)
    return SET_COST * set_count**2 + MEMBER_SHARE * rows + spill_cost(preparer, root)


def _cost_of_printing(node: plan.Node) -> float:
    """What the vector executor spends on a report whose text depends on its run. Estimates count any call as one
    comparison and no row of a result, so this is left out where those may cost the row executor more."""
    traits = facts(node).traits
    if not traits & (PARAMETER | CONTEXT | VOLATILE) or traits & WINDOW:
        return 0.0
    parts = list(walk(node))
    if not any(isinstance(part, plan.Aggregate | plan.Distinct | plan.Limit) for part in parts):
        return 0.0
    calls = (part for part in parts if isinstance(part, plan.Call | plan.AggregateCall))
    return 0.0 if any(call.operation not in _AS_COUNTED and facts(call).columns for call in calls) else PRINTING_COST


def _cost_of_callbacks(node: plan.Node, row_count: float) -> float:
    """What the vector executor spends on converting values for the functions of a result that DuckDB lacks."""
    while isinstance(node, plan.Sort | plan.Limit):
        node = node.input
    if not isinstance(node, plan.Project) or row_count > MOST_CALLBACK_ROWS or facts(node).traits & BATCHES:
        return 0.0
    calls = [part for item in node.items for part in walk(item.expression) if isinstance(part, plan.Call)]
    count = sum(call.overload.duckdb is None and bool(facts(call).columns) for call in calls)
    return CALLBACK_COST * count * row_count


def most_cost(tables: Iterable[PlannerStatistics]) -> float:
    """The estimated cost above which a query of these tables is left to the vector executor."""
    row_counts = [statistics.row_count for statistics in tables]
    return MOST_COST * max(1, len(row_counts)) + TABLE_SHARE * sum(row_counts)


def prepare_first_rows(query: plan.Query, catalog: Catalog, engine: Host, row_count: int) -> RowPlan | None:
    """A plan for a run that pauses (paused.py). None: its first rows would not come soon, or each row cost too much."""
    preparer = _Preparer(catalog, engine, query, is_forced=True)
    try:
        root = preparer.root(Preference((), row_count))
        most = most_cost(preparer.table_statistics.values())
        if root.cost_of(row_count) + root.once > most or root.cost > most + MOST_COST_OF_ROW * root.rows:
            return None
        row_plan = RowPlan(preparer, root, int(READ_FACTOR * most))
    except (NotForRows, RecursionError, StatementTooComplex):
        return None
    return None if row_plan.needs_rows or preparer.has_ranking else row_plan


def _without_pairs(first: _Preparer, root: PhysicalNode) -> RowPlan | None:
    """A plan for a query in which the vector executor would compare all pairs of rows; None: even that is cheaper. It
    has no limit of rows, since more rows make the pairs worse. Its large reports without pairs are delegated."""
    preparer = first
    if root.cost + root.once > DELEGATED_COST:
        preparer = _Preparer(first.catalog, first.engine, first.query, is_forced=False)
        preparer.delegates_reports, preparer.counts_trips = first.may_give_up, first.counts_trips
        preparer.may_look_up = False
        root = preparer.root()
    return RowPlan(preparer, root, None) if root.cost + root.once <= root.pair_cost else None


def _optimistic(first: _Preparer) -> RowPlan | None:
    """A plan for the runs in which the ranges that the `first` planning had to guess are small. Other runs give up
    after about the time in which the vector executor starts."""
    preparer = _Preparer(first.catalog, first.engine, first.query, is_forced=False)
    preparer.is_optimistic, preparer.counts_trips = True, first.counts_trips
    root = preparer.root()
    if root.cost + root.once > MOST_COST:
        return None
    return RowPlan(preparer, root, int(MOST_COST + _cost_of_printing(first.query.plan) / 2))  # a row costs about 2


def _effects_of_with(tree: plan.Node) -> int:
    """The effects that reading a row of WITH may have. A change there runs to its end at once, and does not count."""
    queries = [table for part in walk(tree) if isinstance(part, plan.With) for table in part.tables]
    return traits_of(tuple([one for one in queries if not isinstance(one.plan, plan.Modify)])) & (EFFECTS | WRITES)


def _scans_after_calls(node: plan.Node) -> bool:
    """Whether a table may be read after a user's function has written, which the scan must then not see. The input
    below the first such call is read before it: see collected()."""
    while facts(node).traits & WRITES:
        if not isinstance(node, plan.Project | plan.Filter | plan.Sort | plan.Aggregate | plan.Limit | plan.Lock):
            return bool(facts(node).traits & SCANS)
        if facts(replace(node, input=plan.Values((), ()))).traits & SCANS:  # in its own subqueries
            return True
        node = node.input
    return False


class _Preparer:
    """Prepares one query: the Preparer of parts.py."""

    def __init__(self, catalog: Catalog, engine: Host, query: plan.Query, *, is_forced: bool) -> None:
        self.catalog, self.engine, self.query = catalog, engine, query
        self.may_give_up = not is_forced and not facts(query.plan).traits & VOLATILE
        self.may_look_up, self.cost_without_lookup = self.may_give_up, math.inf
        self.table_statistics: dict[int, PlannerStatistics] = {}
        self.deciding: set[Deciding] = set()
        self.hints: dict[int, list[plan.Expression]] = {}
        self.computed: dict[int, plan.Expression] = {}
        self.rankings: dict[int, RankedBy] = {}
        self.needs_rows = self.delegates_reports = self.has_ranking = False
        self.delegates: Callable[[plan.Node], bool] | None = None
        self.is_repeated = self.has_guessed = self.is_optimistic = False
        self.counts_trips = True
        self.tenant: Sequence[plan.Expression] = ()
        traits = facts(query.plan).traits
        self.has_changes = bool(traits & MODIFIES or (traits & WRITES and _scans_after_calls(query.plan)))
        self._is_beside_writes = bool(traits & WRITES)
        self.effects_of_with = _effects_of_with(query.plan) if traits & COMMON and traits & EFFECTS else 0
        self._active = WRITES | LOCKS | MODIFIES | (COMMON if self.effects_of_with else 0)  # see collected()
        self._has_effects = bool(traits & (EFFECTS | LOCKS | MODIFIES))
        self._may_delegate = self._has_effects and not self._is_beside_writes
        self._uses: dict[int, int] = {}
        self._users: set[int] = set()  # ids of the expressions counted in _uses
        # values include the node and the conditions, so that their ids are not reused
        self._under: dict[tuple[object, ...], tuple[PhysicalNode | None, object]] = {}
        self._subplans: dict[int, tuple[PhysicalNode, bool]] = {}  # by id of the subquery
        self._subqueries: list[plan.Subquery] = []  # kept, so that their ids are not reused
        self._nested: list[plan.Query] = []  # likewise
        self._alternatives = self._stacked = 0

    # ---------------------------------------------------------------- shared by all modules

    def statistics(self, table: int) -> PlannerStatistics:
        if table not in self.table_statistics:
            definition = self.catalog.table(table)
            self.table_statistics[table] = self.engine.statistics.of(definition)
            self.needs_rows = self.needs_rows or self.engine.tables.layouts.of(definition).expiry is not None
        return self.table_statistics[table]

    def tries_another(self, node: plan.Node, physical: PhysicalNode, row_count: float = 0.0) -> bool:
        """Whether to plan the node in a second way, which may read fewer rows than `physical`. `row_count`: how many of
        its rows are needed, if only that could make the other way cheaper."""
        if physical.cost <= GOOD_COST or physical.rows <= 2 * row_count or facts(node).traits & _IN_ORDER:
            return False
        self._alternatives += 1
        return self._alternatives <= MOST_ALTERNATIVES

    def is_used(self, column: plan.Column, answered: Sequence[plan.Expression]) -> bool:
        """Whether the query needs a column of a scan for more than the conditions that its access has `answered`."""
        if not self._users:
            self._count_uses(self.query)
        # conditions that planning created were not counted
        return self._uses.get(column.id, 0) > sum(
            1 for part in answered if column.id in facts(part).columns and id(part) in self._users
        )

    def _count_uses(self, query: plan.Query) -> None:
        parts = [*_expressions(query.plan), *query.columns]
        self._users.update(map(id, parts))
        for part in parts:
            for number in facts(part).columns:
                self._uses[number] = self._uses.get(number, 0) + 1

    def nested(self, query: plan.Query, *, is_repeated: bool) -> PhysicalNode:
        """The plan of a query that a change has been compiled to, in the frame of the statement."""
        if not self._users:
            self._count_uses(self.query)
        self._nested.append(query := optimize(query))
        self._count_uses(query)
        before, self.is_repeated = self.is_repeated, is_repeated
        try:
            return self.node(query.plan)
        finally:
            self.is_repeated = before

    def subplans(self, expressions: Iterable[plan.Expression]) -> list[PhysicalNode]:
        """The plans of all subqueries in expressions, which run each time the expressions are computed."""
        plans: list[PhysicalNode] = []
        for expression in expressions:
            if facts(expression).traits & SUBQUERY:
                plans += [self.subplan(subquery)[0] for subquery in _subqueries(expression)]
                for subquery in chain.from_iterable(map(_subqueries, gates.skippable(expression))):
                    physical, _ = self.subplan(subquery)
                    physical.once *= gates.counted_share(self, physical.once)
        return plans

    def subplan(self, subquery: plan.Subquery) -> tuple[PhysicalNode, bool]:
        """(the plan of a subquery in an expression, whether its result may differ for each outer row)"""
        cached = self._subplans.get(id(subquery))
        if cached is None:
            is_correlated = bool(facts(subquery.plan).columns)
            before, self.is_repeated = self.is_repeated, is_correlated
            physical = self.node(
                subquery.plan, Preference((), 1.0) if subquery.kind is plan.SubqueryKind.EXISTS else None
            )
            self.is_repeated = before
            if subquery.kind is plan.SubqueryKind.EXISTS:
                physical.cost = physical.cost_of(1.0)
            if not is_correlated:  # its rows are kept
                physical.once += physical.cost
                physical.cost = ROW_COST * (physical.rows if _compares_each(subquery) else 1.0)
            cached = self._subplans[id(subquery)] = physical, is_correlated
            self._subqueries.append(subquery)
            physical.name = f"SubPlan {len(self._subplans)}: {physical.name}"
        return cached

    # ---------------------------------------------------------------- nodes

    def root(self, wanted: Preference | None = None) -> PhysicalNode:
        if facts(self.query.plan).traits & COMMON:
            self.query = replace(self.query, plan=with_dependencies(self.query.plan))
        physical = self.node(self.query.plan, wanted)
        self._under.clear()  # or a cached plan would keep all ways that were rejected, for each collection to visit
        if not self.has_changes:
            return physical
        from phantomdb.query.executors.rows import changes

        return changes.root(self, physical, self.query.columns)

    def under(
        self, node: plan.Node, conditions: list[plan.Expression], wanted: Preference | None = None
    ) -> PhysicalNode:
        """`node` with additional conditions. Results are cached, since joins repeat their requests."""
        hints = [hint for own in self.hints.values() for hint in own] if self.hints else ()
        key = (id(node), wanted, self.is_repeated, len(hints), *map(id, hints), *map(id, conditions))
        if key not in self._under:
            try:
                self._under[key] = self._narrowed(node, conditions, wanted), (node, *hints, *conditions)
            except NotForRows:
                self._under[key] = None, (node, *hints, *conditions)
        physical, _ = self._under[key]
        if physical is None:
            raise NotForRows
        return physical

    def _narrowed(self, node: plan.Node, conditions: list[plan.Expression], wanted: Preference | None) -> PhysicalNode:
        """A join plans each side with and without its conditions, so one that lies within n others would be planned for
        all 2^n subsets of theirs. After MOST_STACKED such plans, a side that depends on an outer row takes no more."""
        if conditions and facts(node).columns and facts(node).traits & JOINS:
            self._stacked += 1
            if self._stacked > MOST_STACKED:
                return self.filtered(self.under(node, [], wanted), conditions)
        return self.node(push_into(node, conditions), wanted)

    def node(self, node: plan.Node, wanted: Preference | None = None) -> PhysicalNode:
        """The cheapest physical node for `node`. Raises NotForRows if this executor cannot run it."""
        if self._may_delegate or (self.delegates is not None and self.delegates(node)):
            return self._own_or_delegated(node, wanted)
        if self.delegates_reports and isinstance(node, plan.Aggregate | plan.Distinct | plan.Limit):
            return self._own_or_delegated(node, wanted)
        is_passive = self._is_beside_writes and not facts(node).traits & self._active
        if is_passive and not isinstance(node, plan.Values):
            return self.collected(node, wanted)
        return self._own(node, wanted)

    def undivided(self, prepare: Callable[[], PhysicalNode]) -> PhysicalNode:
        """Prepares nodes that pass rows one by one: none is collected first, or becomes a query of its own."""
        before = self._may_delegate, self._is_beside_writes
        self._may_delegate = self._is_beside_writes = False
        try:
            return prepare()
        finally:
            self._may_delegate, self._is_beside_writes = before

    def _own_or_delegated(self, node: plan.Node, wanted: Preference | None) -> PhysicalNode:
        from phantomdb.query.executors.rows.delegated import REPORTS, delegated, filtered_in_groups, is_independent

        if isinstance(node, plan.Filter) and isinstance(node.input, plan.Scan) and self.engine.store.engine.has_rules:
            with suppress(NotForRows):
                return filtered_in_groups(self.query, node, self._own(node, wanted), wanted)
        if not is_independent(node):
            return self._own(node, wanted)
        try:
            physical = self._own(node, wanted)
        except NotForRows:
            return delegated(node, None, may_give_up=self.delegates_reports)
        is_report = isinstance(node, REPORTS) and not (isinstance(node, plan.Limit) and node.is_barrier)
        if not is_report or physical.cost <= DELEGATED_COST or (self.delegates_reports and physical.pair_cost):
            return physical
        return delegated(node, physical, may_give_up=self.delegates_reports)

    def _own(self, node: plan.Node, wanted: Preference | None) -> PhysicalNode:
        return _planner_of(node.__class__)(self, node, wanted)

    def collected(self, node: plan.Node, wanted: Preference | None) -> PhysicalNode:
        """Plans a node that reads all its rows before it gives the first, so that it does not meet what functions write
        for those rows."""
        self._is_beside_writes = False
        try:
            below = self.node(node, wanted)
        finally:
            self._is_beside_writes = True

        def make(assembly: Assembly) -> Operator:
            return SortRows(assembly.operator(below), [], assembly.unique_slots(below.columns))

        return PhysicalNode(
            "Materialize",
            make,
            below.columns,
            below.rows,
            below.cost + below.rows * ROW_COST,
            [below],
            None,
            below.order,
            below.fixed,
        )

    def values(self, node: plan.Values) -> PhysicalNode:
        def make(assembly: Assembly) -> Operator:
            rows = [assembly.expressions(row) for row in node.rows]
            return ValuesRows(rows, assembly.block(node.columns))

        subplans = self.subplans(chain.from_iterable(node.rows))
        return PhysicalNode(
            "Values" if node.columns else "Result",
            make,
            node.columns,
            float(len(node.rows)),
            ROW_COST * len(node.rows) + cost_of_all(subplans),
            subplans,
        )

    def filter(self, node: plan.Filter, wanted: Preference | None) -> PhysicalNode:
        conditions = conjuncts(node.condition)
        if False in map(constant_truth, conditions):
            from phantomdb.query.executors.rows import sorts

            return sorts.no_rows(self.node(node.input))
        if not (traits := facts(node.condition).traits) & (WRITES | SUBQUERY | VOLATILE):
            return self._under_filter(node.input, conditions, wanted)
        if traits & WRITES:  # these come last, and see the rows that are left
            last = [condition for condition in conditions if facts(condition).traits & WRITES]
            first = [condition for condition in conditions if not facts(condition).traits & WRITES]
            return self.filtered(self.node(filtered(node.input, first)), last)
        if (once := list(filter(gates.is_gate, conditions))) and not facts(node.input).traits & _IN_ORDER:
            others = [condition for condition in conditions if not gates.is_gate(condition)]
            return gates.gated(self, self.node(filtered(node.input, others), wanted), once)
        if (self._has_effects or traits & VOLATILE) and isinstance(node.input, plan.Scan):
            conditions = [self._by_keys(condition, node.input) for condition in conditions]
        if any(map(_is_semi_join, conditions)):
            from phantomdb.query.executors.rows import semi_joins

            joins = [condition for condition in conditions if _is_semi_join(condition)]
            others = [condition for condition in conditions if not _is_semi_join(condition)]
            return semi_joins.semi_joins(self, node, self._under_filter(node.input, others, wanted), joins, wanted)
        return self._under_filter(node.input, conditions, wanted)

    def _under_filter(
        self, node: plan.Node, conditions: list[plan.Expression], wanted: Preference | None
    ) -> PhysicalNode:
        if isinstance(node, plan.Scan):
            return _scan_planner()(self, node, conditions, wanted)
        if isinstance(node, plan.VirtualTable):
            from phantomdb.query.executors.rows import functions

            return functions.virtual_table(self, node, conditions)
        if isinstance(node, plan.CommonScan) and not self._is_beside_writes:
            return self.common_scan(node, conditions, wanted)
        if isinstance(node, plan.Window) and not self._has_effects:
            from phantomdb.query.executors.rows import windows

            return windows.window(self, node, conditions, wanted)
        outer_hints = self.hints
        if isinstance(node, plan.Limit) and node.is_barrier:
            from phantomdb.query.planning.hints import with_hints

            self.hints = with_hints(outer_hints, node, conditions, self.catalog)
        try:
            below = self.node(node, wanted)
        finally:
            self.hints = outer_hints
        return self.filtered(below, conditions)

    def _by_keys(self, condition: plan.Expression, scan: plan.Scan) -> plan.Expression:
        """Turns `id IN (subquery with few rows)` into a condition by which the scan can use an index."""
        if not isinstance(condition, plan.Subquery) or condition.kind is not plan.SubqueryKind.ANY:
            return condition
        from phantomdb.query.planning.memberships import as_array

        among = as_array(condition, facts(scan).created)
        return among if among is not None and self.subplans([among])[0].rows <= MOST_KEYS else condition

    def filtered(self, below: PhysicalNode, conditions: Sequence[plan.Expression]) -> PhysicalNode:
        if not conditions:
            return below

        def make(assembly: Assembly) -> Operator:
            operator, tests = assembly.lazy_operator(below), assembly.expressions(conditions)
            return FilterRows(ahead(assembly, below, operator, without_effects(subplans, conditions)), tests)

        subplans = self.subplans(conditions)
        cost = below.cost + below.rows * (ROW_COST * len(conditions) + cost_of_all(subplans))
        rows = max(min(1.0, below.rows), below.rows * FILTER_FRACTION ** len(conditions))
        return PhysicalNode(
            "Filter",
            make,
            below.columns,
            rows,
            cost,
            [below, *subplans],
            lambda: {"Condition": conditions},
            below.order,
            below.fixed,
            start_cost=below.start_cost,
            loops=below.rows,
        )

    def project(self, node: plan.Project, wanted: Preference | None) -> PhysicalNode:
        below = self.node(node.input, _under(node, wanted, self.computed))
        own = {column.id for column in below.columns}
        renamed: dict[int, int] = {}
        computed: list[plan.Item] = []
        for item in node.items:
            if isinstance(item.expression, plan.Column) and item.expression.id in own:
                renamed.setdefault(item.expression.id, item.column.id)
            else:
                computed.append(item)
                if item.column.id in self.computed:
                    renamed[item.column.id] = item.column.id
        is_volatile = any(facts(item.expression).traits & VOLATILE for item in computed)

        def make(assembly: Assembly) -> Operator:
            operator, slots = assembly.lazy_operator(below), assembly.slots
            items: list[tuple[int, RowExpression]] = []
            new_slots: dict[int, int] = {}
            for item in node.items:
                if isinstance(item.expression, plan.Column) and item.expression.id in own:
                    new_slots[item.column.id] = slots[item.expression.id]
                else:
                    new_slots[item.column.id] = slot = assembly.new_slot()
                    items.append((slot, assembly.expression(item.expression)))
            operator = ahead(
                assembly,
                below,
                operator,
                without_effects(subplans, [item.expression for item in computed]),
                first_rows(wanted),
            )
            slots.update(new_slots)
            return ComputeRows(operator, items, is_volatile) if items else operator

        subplans = self.subplans([item.expression for item in computed])
        cost = below.cost + below.rows * (ROW_COST * len(computed) + cost_of_all(subplans))
        order = []
        for number, down, nulls in below.order:
            if number not in renamed:
                break
            order.append((renamed[number], down, nulls))
        return PhysicalNode(
            "Project",
            make,
            tuple([item.column for item in node.items]),
            below.rows,
            cost,
            [below, *subplans],
            lambda: {"Items": [item.expression for item in node.items]},
            tuple(order),
            frozenset([renamed[number] for number in below.fixed if number in renamed]),
            skips=below.skips and not is_volatile,
            start_cost=below.start_cost,
            loops=below.rows,
        )

    # ---------------------------------------------------------------- WITH

    @cached_property
    def common(self) -> CommonTables:
        """Made when needed, since it refers back to this object: without it, a dropped plan is freed at once."""
        return CommonTables(self)

    def common_scan(
        self, node: plan.CommonScan, conditions: list[plan.Expression], wanted: Preference | None
    ) -> PhysicalNode:
        query = self.common.inline(node)
        if query is None:
            return self.filtered(self.common.scan(node), conditions)
        self._nested.append(plan.Query(narrowed := push_into(query, conditions), (), ()))
        physical = self._own(narrowed, wanted)
        scan = physical if isinstance(narrowed, plan.Project) else physical.inputs[0]
        scan.name = f"Common Table Scan on w{node.table}"
        return physical


@cache
def _scan_planner() -> Callable[[_Preparer, plan.Scan, Sequence[plan.Expression], Preference | None], PhysicalNode]:
    """Loads the modules for tables when the first scan comes."""
    from phantomdb.query.executors.rows.scans import scan

    return scan


@cache
def _planner_of(cls: type[plan.Node]) -> Callable[[_Preparer, Any, Preference | None], PhysicalNode]:
    """What plans the nodes of a class. Its module is loaded when the first of them comes. Raises NotForRows if there is
    no such thing."""
    if cls is plan.Scan:
        return lambda preparer, node, wanted: _scan_planner()(preparer, node, (), wanted)
    if cls is plan.Filter:
        return _Preparer.filter
    if cls is plan.Project:
        return _Preparer.project
    if cls is plan.Join:
        from phantomdb.query.executors.rows import joins

        return joins.join
    if cls is plan.Sort:
        from phantomdb.query.executors.rows import sorts

        return lambda preparer, node, wanted: sorts.sort(preparer, node, sorts.needed_rows(node.keys, wanted))
    if cls is plan.Limit:
        from phantomdb.query.executors.rows import sorts

        return lambda preparer, node, wanted: (
            preparer.node(node.input, wanted) if node.is_barrier else sorts.limit(preparer, node)
        )
    if cls is plan.Aggregate:
        from phantomdb.query.executors.rows import aggregates

        return aggregates.aggregate
    if cls is plan.Window:
        from phantomdb.query.executors.rows import windows

        return lambda preparer, node, wanted: windows.window(preparer, node, [], wanted)
    if cls is plan.Values:
        return lambda preparer, node, _: preparer.values(node)
    if cls is plan.TableFunction:
        from phantomdb.query.executors.rows import functions

        return lambda preparer, node, _: functions.table_function(preparer, node)
    if cls is plan.ProjectSet:
        from phantomdb.query.executors.rows import functions

        return functions.project_set
    if issubclass(cls, plan.VirtualTable):
        from phantomdb.query.executors.rows import functions

        return lambda preparer, node, _: functions.virtual_table(preparer, node, ())
    if cls is plan.RowsByKey:
        from phantomdb.query.executors.rows import row_keys

        return lambda preparer, node, _: row_keys.by_key(preparer, node)
    if cls is plan.Distinct:
        from phantomdb.query.executors.rows import sorts

        return sorts.distinct
    if cls is plan.SetOperation:
        from phantomdb.query.executors.rows import sets

        return sets.set_operation
    if cls is plan.With:
        return lambda preparer, node, wanted: preparer.common.node(node, wanted)
    if cls is plan.CommonScan:
        return lambda preparer, node, wanted: preparer.common_scan(node, [], wanted)
    if cls is plan.Lock:
        from phantomdb.query.executors.rows import locks

        return locks.lock
    if cls is plan.Modify:
        from phantomdb.query.executors.rows import changes

        return lambda preparer, node, _: changes.modify(preparer, node)
    if cls is Best:
        from phantomdb.query.executors.rows import rankings, sorts

        return lambda preparer, node, _: rankings.best(preparer, node, sorts.checked_number)
    raise NotForRows


# -------------------------------------------------------------------- parts


def _expressions(node: plan.Node) -> list[plan.Expression]:
    """The expressions of a plan and its subqueries; conditions are split into their parts."""
    expressions: list[plan.Expression] = []
    waiting: list[object] = [node]
    while waiting:
        for part in outermost(waiting.pop(), plan.Expression):
            expressions += conjuncts(part) if part.__class__ is plan.Call else (part,)
            if facts(part).traits & SUBQUERY:
                waiting += [(subquery.plan, subquery.outputs) for subquery in _subqueries(part)]
    return expressions


def _subqueries(tree: plan.Expression | tuple[plan.Expression, ...]) -> Iterator[plan.Subquery]:
    """The outermost subqueries in an expression."""
    for subquery in outermost(tree, plan.Subquery):
        yield subquery
        if subquery.left:
            yield from _subqueries(subquery.left)


def _is_semi_join(condition: plan.Expression) -> bool:
    """Whether the condition is [NOT] EXISTS, or IN with a subquery. A join would repeat a volatile one for each row."""
    if facts(condition).traits & VOLATILE:
        return False
    if isinstance(condition, plan.Call) and condition.name == "not":
        inner = condition.arguments[0]
        return isinstance(inner, plan.Subquery) and inner.kind is plan.SubqueryKind.EXISTS
    return isinstance(condition, plan.Subquery) and (
        condition.kind is plan.SubqueryKind.EXISTS
        or (condition.kind is plan.SubqueryKind.ANY and condition.operator == "=")
    )


def _compares_each(subquery: plan.Subquery) -> bool:
    """Whether a value is compared with each row of the subquery, and not looked up as by IN and NOT IN."""
    looked_up = {plan.SubqueryKind.ANY: "=", plan.SubqueryKind.ALL: "<>"}
    return subquery.kind in looked_up and subquery.operator != looked_up[subquery.kind]


def _under(node: plan.Project, wanted: Preference | None, computed: dict[int, plan.Expression]) -> Preference | None:
    """The preference in terms of the columns below a projection. For the first rows, a column that it computes as an
    index might keeps its id, and is added to `computed`."""
    if wanted is None:
        return None
    meanings = {item.column.id: item.expression.id for item in node.items if isinstance(item.expression, plan.Column)}
    lacking = {number for number, _, _ in wanted.order} - meanings.keys()
    for item in node.items if lacking and wanted.row_count is not None else ():
        if (number := item.column.id) in lacking and not facts(item.expression).traits & (CONTEXT | SUBQUERY):
            meanings[number], computed[number] = number, item.expression
    if not lacking <= meanings.keys():
        return None
    order = tuple([(meanings[number], down, first) for number, down, first in wanted.order])
    return Preference(order, wanted.row_count, wanted.may_sort)
