"""Types that the modules of the row executor's planning share.

    executor.py   prepares the nodes of a plan, and decides whether the row executor is the cheaper one
    scans.py      chooses how to read a table
    joins.py      chooses the order and the method of joins
    sorts.py      asks these for the order and the number of rows that ORDER BY and LIMIT need
    rankings.py   lets an index find the best rows by a distance or a score

A node of a plan becomes a PhysicalNode, with its estimates, its text in EXPLAIN and a function that creates its
operator (query/_ext/rows/row_operators). A node may have several candidates, so an Assembly creates the operators of
the chosen ones alone, for each program.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from msgspec import Struct, field

from phantomdb.query._ext.rows import CommonRows, CommonScanRows, ComputeRows, DecodedValue, SubqueryRows
from phantomdb.query._ext.values import ColumnValue, EvaluationContext, RowExpression, RowFunction
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.indexes.access import SORT_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.constants import CONTAINERS, copy_of, may_share
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import EFFECTS, MODIFIES, VOLATILE, facts
from phantomdb.query.values import Kind
from phantomdb.query.values.ordering import equated_by

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import Operator
    from phantomdb.query.catalog.objects import Index
    from phantomdb.query.changes.together import Changes
    from phantomdb.query.executors.host import Host
    from phantomdb.query.indexes.conditions import Condition
    from phantomdb.query.planning.statistics import PlannerStatistics
    from phantomdb.query.planning.variants import Deciding
    from phantomdb.query.tables.layout import TableLayout

# The unit of cost is one row of a table read in key order.
SKIP_COST = 0.05  # for each row of a scan that OFFSET skips
REMEMBERED_COST = 6.0  # of a correlated subquery, from which its results are kept: memos.py
GOOD_COST = 200.0  # up to which a second way to run a node would save less than it takes to plan it

Detail = str | Sequence[plan.Expression | plan.SortKey]
OrderKey = tuple[int, bool, bool]  # column, is descending, NULLs first
RowOrder = tuple[tuple[int, bool, bool | None], ...]


class NotForRows(Exception):
    """The row executor cannot run this plan."""


class NodeSummary(Struct):
    """A node for EXPLAIN. The frontend prints its expressions."""

    name: str
    details: dict[str, Detail] = field(default_factory=dict)
    inputs: list[NodeSummary] = field(default_factory=list)
    estimated_rows: float = 1.0
    operator: Operator | None = None


class Preference(Struct, frozen=True):
    """What suits the nodes above best: an order, and the number of rows they read. `may_sort`: they can sort rows that
    come in another order."""

    order: tuple[OrderKey, ...]
    row_count: float | None = None
    may_sort: bool = True


class Best(plan.Node, frozen=True):
    """Those rows of `input` that may be among the first `count` after `offset` in the order of `value`: see
    rankings.py. `sort_key` is a column of the ranked scan, and has `value` above this node. `row_count` estimates the
    number of rows."""

    input: plan.Node
    value: plan.Expression
    sort_key: plan.Column
    worst: plan.Column
    count: plan.Expression | None
    offset: plan.Expression | None
    keeps_ties: bool
    row_count: float


class RankedBy(Struct):
    """What a ranked scan gets from the node Best above it: the indexes that can rank its rows, and the column with the
    worst value that is still wanted."""

    orders: Sequence[tuple[Index, Condition]]
    worst: plan.Column


class PhysicalNode:
    """A way to run a node of a plan. `columns`: its outputs; `order`: the order of its rows, as (column, is
    descending, NULLs first or None if there are none); `fixed`: columns with the same value in all rows; `once`: the
    part of the cost that arises only once if the node runs for each outer row; `skips`: it can skip rows without
    reading them; `rejected`: the rows that its scans drop by plain comparisons; `is_plain_scan`: it only reads a
    table, and keeps nothing; `asking_scans`: how many of its scans ask groups for other rows at each start (ahead.py);
    `locks_lazily`: asking it for a row may lock one that the statement would not; `asks_all_groups`: one of its scans
    does; `needs_other_groups`: one uses an index that a group cannot read by itself.

    `cost` is that of all its rows. `start_cost` is the part that arises before the first row: all of it, unless the
    node gives rows as it gets them.

    `pair_cost` is what the vector executor would spend on comparing all pairs of rows, where this node has an index for
    a condition that no hash join answers. `loops`: how often each input but the first runs. `conditions`: some that all
    its rows are known to meet. `kept`: the columns of its first input whose values it holds for all rows at once."""

    __slots__ = (
        "asking_scans",
        "asks_all_groups",
        "columns",
        "conditions",
        "cost",
        "details",
        "fixed",
        "inputs",
        "is_plain_scan",
        "kept",
        "locks_lazily",
        "make",
        "name",
        "needs_other_groups",
        "once",
        "operator",
        "order",
        "pair_cost",
        "rejected",
        "rows",
        "skips",
        "start_cost",
    )

    def __init__(
        self,
        name: str,
        make: Callable[[Assembly], Operator],
        columns: tuple[plan.Column, ...],
        rows: float,
        cost: float,
        inputs: Sequence[PhysicalNode] = (),
        details: Callable[[], Mapping[str, Detail]] | None = None,
        order: RowOrder = (),
        fixed: frozenset[int] = frozenset(),
        once: float = 0.0,
        skips: bool = False,
        start_cost: float = math.inf,
        loops: float = 1.0,
    ) -> None:
        self.start_cost = cost if cost < start_cost else start_cost
        self.name, self.make, self.columns, self.rows, self.cost = name, make, columns, rows, cost
        self.inputs, self.details, self.order, self.fixed, self.skips = inputs, details, order, fixed, skips
        self.once: float = once
        self.rejected: float = 0.0
        self.locks_lazily: bool = False
        self.asking_scans: int = 0
        self.asks_all_groups: bool = False
        self.needs_other_groups: bool = False
        self.pair_cost: float = 0.0
        for physical in inputs:
            if physical.pair_cost:
                self.pair_cost += physical.pair_cost * (1.0 if physical is inputs[0] else loops)
            self.once += physical.once
            self.rejected += physical.rejected
            self.locks_lazily |= physical.locks_lazily
            self.asking_scans += physical.asking_scans
            self.asks_all_groups |= physical.asks_all_groups
            self.needs_other_groups |= physical.needs_other_groups
        self.is_plain_scan = False
        self.conditions: Sequence[plan.Expression] = ()
        self.kept: Sequence[plan.Column] = ()
        self.operator: Operator | None = None  # the operator created last

    def cost_of(self, row_count: float | None) -> float:
        """The cost of its first rows; None: of all."""
        if row_count is None or row_count >= self.rows:
            return self.cost
        return self.start_cost + (self.cost - self.start_cost) * row_count / self.rows

    def cost_for(self, wanted: Preference | None) -> float:
        """The cost of the wanted rows, with a sort if they come in another order."""
        if wanted is None:
            return self.cost
        if self.has_order(wanted.order):
            return self.cost_of(wanted.row_count)
        return self.cost + self.rows * SORT_COST if wanted.may_sort else math.inf

    def has_order(self, order: Sequence[OrderKey]) -> bool:
        if not order:
            return True
        if not (self.order or self.fixed):
            return False
        from phantomdb.query.planning.access import order_match  # it loads the modules for indexes

        return order_match(self.order, order, list(self.fixed)) is False

    def summary(self) -> NodeSummary:
        details = {} if self.details is None else dict(self.details())
        return NodeSummary(self.name, details, [node.summary() for node in self.inputs], self.rows, self.operator)


def cost_of_all(nodes: Sequence[PhysicalNode]) -> float:
    return sum([node.cost for node in nodes]) if nodes else 0.0


class Preparer(Protocol):
    """Finds physical nodes. `is_repeated`: the node being prepared runs for each outer row; `may_give_up`: the vector
    executor may take over during a run; `has_changes`: it scans between writes.
    `has_guessed`: only a run knows the size of a range, or if a part is reached; `is_optimistic`: both count as small.
    `counts_trips`: the rows of a sharded table have to be fetched from its groups (cluster/planning/trips.py).
    `may_look_up`: a scan may keep its column (lookups.py); `cost_without_lookup`: the least that a scan which has
    offered to could cost otherwise, in another order of joins.
    `deciding`: the parameters for whose values there may be better plans (planning/variants.py).
    `hints`: from the conditions above the node being prepared (planning/hints.py).
    `computed`: the expressions of columns above that node whose order is wanted, since an index may have it.
    `tenant`: the values that the last scan with such conditions gives all hashed columns (tenants.py).
    `rankings`: by the id of a ranked scan's column for the sort key; `has_ranking`: an index can rank sorted rows."""

    catalog: Catalog
    engine: Host
    query: plan.Query
    may_give_up: bool
    is_repeated: bool
    has_changes: bool
    effects_of_with: int  # EFFECTS and WRITES, if a query of WITH has them
    has_guessed: bool
    is_optimistic: bool
    counts_trips: bool
    may_look_up: bool
    cost_without_lookup: float
    has_ranking: bool
    deciding: set[Deciding]
    hints: dict[int, list[plan.Expression]]
    computed: dict[int, plan.Expression]
    rankings: dict[int, RankedBy]
    tenant: Sequence[plan.Expression]

    def node(self, node: plan.Node, wanted: Preference | None = None) -> PhysicalNode: ...
    def undivided(self, prepare: Callable[[], PhysicalNode]) -> PhysicalNode: ...
    def nested(self, query: plan.Query, *, is_repeated: bool) -> PhysicalNode: ...
    def under(
        self, node: plan.Node, conditions: list[plan.Expression], wanted: Preference | None = None
    ) -> PhysicalNode: ...
    def filtered(self, below: PhysicalNode, conditions: Sequence[plan.Expression]) -> PhysicalNode: ...
    def subplans(self, expressions: Iterable[plan.Expression]) -> list[PhysicalNode]: ...
    def statistics(self, table: int) -> PlannerStatistics: ...
    def tries_another(self, node: plan.Node, physical: PhysicalNode, row_count: float = 0.0) -> bool: ...
    def is_used(self, column: plan.Column, answered: Sequence[plan.Expression]) -> bool: ...


_SLOW_TO_DECODE = (Kind.JSON, Kind.ARRAY, Kind.DECIMAL, Kind.UUID)


ReadRows = Callable[[Any], Sequence[Any]]  # from the frame to the rows of a subquery


class _SharedRow:
    """The result of a subquery that several expressions read, a column each."""

    def __init__(self, rows: SubqueryRows, columns: Sequence[plan.Column]) -> None:
        self._rows, self._columns = rows, columns
        self._last: Sequence[tuple[object, ...]] = []

    def reader(self, column: plan.Column, *, runs: bool) -> ReadRows:
        """Unless the reader `runs` the subquery, it gets the result of the last one that has."""
        position = self._columns.index(column)

        def read(frame: Sequence[object]) -> list[tuple[object]]:
            if runs:
                self._last = self._rows(frame)
            return [(row[position],) for row in self._last]

        return read


class Assembly:
    """Creates the operators of one program. `slots`: the slot in the frame of each column, by id. `traits`: those
    of the whole plan."""

    def __init__(self, subplan: Callable[[plan.Subquery], tuple[PhysicalNode, bool]], traits: int) -> None:
        self._subplan = subplan
        self._only_reads, self._has_effects = not traits & (EFFECTS | MODIFIES), bool(traits & EFFECTS)
        self.context = EvaluationContext(subquery=self._subquery)
        self.slots: dict[int, int] = {}
        self._undecoded: set[int] = set()  # slots that may hold bytes or a Numeric in place of a value
        self._has_constant_containers = False
        self.made: dict[PhysicalNode, Operator] = {}
        self.width = 0
        self.subqueries: list[SubqueryRows] = []
        self._volatile: dict[PhysicalNode, ReadRows] = {}  # a key and a test must get the same rows of these
        self._shared: dict[frozenset[plan.Column], _SharedRow] = {}
        self.needs_rows = False  # a RowTransaction, for more than its core
        self.common: dict[int, CommonRows] = {}  # the rows of WITH tables that are computed once
        self.latest: dict[int, CommonRows] = {}  # ... the rows that the step of a recursive table reads
        self.kept_rows: list[CommonRows] = []  # that last until the run ends
        self.changes: Changes | None = None

    def operator(self, physical: PhysicalNode) -> Operator:
        """The node's operator, which leaves the values of its columns in their slots."""
        return self._decoding(self.lazy_operator(physical), physical.columns)

    def _decoding(self, operator: Operator, columns: Iterable[plan.Column]) -> Operator:
        slots = self._undecoded and self._undecoded.intersection([self.slots.get(column.id) for column in columns])
        return ComputeRows(operator, [(slot, DecodedValue(ColumnValue(slot))) for slot in slots]) if slots else operator

    def unshared(self, operator: Operator, columns: Iterable[plan.Column]) -> Operator:
        """Copies the documents and arrays of a result if they may have a constant of the plan inside."""
        if not self._has_constant_containers:
            return operator
        slots = self.unique_slots(column for column in columns if column.type.kind in CONTAINERS)
        return ComputeRows(operator, [(slot, copy_of(ColumnValue(slot))) for slot in slots]) if slots else operator

    def lazy_operator(self, physical: PhysicalNode) -> Operator:
        """operator(), but some values may still be undecoded (_ext/rows/undecoded.pyx). It serves a node that
        reads them only by expression(), and keeps them in the same slots."""
        self.made[physical] = physical.operator = created = physical.make(self)
        return created

    def scan_block(self, columns: Sequence[plan.Column], extra: int = 0) -> tuple[int, list[int]]:
        """block() for the columns of a scan. Also returns the positions of those that it need not decode."""
        first = self.block(columns, extra)
        positions = [position for position, column in enumerate(columns) if column.type.kind in _SLOW_TO_DECODE]
        self._undecoded.update([first + position for position in positions])
        return first, positions

    def new_slot(self) -> int:
        self.width += 1
        return self.width - 1

    def block(self, columns: Sequence[plan.Column], extra: int = 0) -> int:
        """Reserves adjacent slots for the columns and `extra` others, and returns the first."""
        first = self.width
        self.width += len(columns) + extra
        for slot, column in enumerate(columns, first):
            self.slots[column.id] = slot
        return first

    def slots_of(self, columns: Iterable[plan.Column]) -> list[int]:
        """The slot of each column."""
        return [self.slots[column.id] for column in columns]

    def unique_slots(self, columns: Iterable[plan.Column]) -> list[int]:
        """The slots of the columns, each once."""
        return list(dict.fromkeys([self.slots[column.id] for column in columns]))

    def expression(self, expression: plan.Expression) -> RowExpression:
        """The compiled expression. Raises NotForRows if it reads a missing column, or cannot be computed for a row."""
        if expression.__class__ is plan.Column and not self._undecoded and expression.id in self.slots:
            return ColumnValue(self.slots[expression.id])
        self._has_constant_containers = self._has_constant_containers or may_share(expression)
        try:
            return compile_expression(
                expression,
                self.slots,
                self.context,
                has_runs=True,
                only_reads=self._only_reads,
                has_effects=self._has_effects,
                undecoded=self._undecoded,
            )
        except (KeyError, FeatureNotSupported):
            raise NotForRows from None

    def expressions(self, expressions: Iterable[plan.Expression]) -> list[RowExpression]:
        return list(map(self.expression, expressions))

    def is_alive(self, layout: TableLayout, start: int) -> list[RowExpression]:
        """The test that a row has not expired; the frame has the layout's `expiry_sources` from slot `start` on."""
        if layout.expiry is None:
            return []
        alive, stop, context = layout.expiry, start + len(layout.table.columns), self.context
        return [RowFunction(lambda frame: alive.is_alive(frame[start:stop], context.rows.now))]

    def keys(self, expressions: Iterable[plan.Expression]) -> list[tuple[RowExpression, Callable[[Any], Any] | None]]:
        """Each expression with the key function by which its values are grouped; None: by the values."""
        return [(self.expression(expression), equated_by(expression.type)) for expression in expressions]

    def kept(self, operator: Operator, columns: Sequence[plan.Column]) -> CommonRows:
        """The rows of an operator, computed at most once in a run."""
        self.kept_rows.append(CommonRows(self._decoding(operator, columns), self.slots_of(columns)))
        return self.kept_rows[-1]

    def completion(self, table: CommonRows, columns: Sequence[plan.Column]) -> SubqueryRows:
        """A function of the frame that starts the operator of kept rows, unless a scan has done so."""
        scan = CommonScanRows(table, self.block((), len(columns)))
        return self.subquery_rows(scan, (), plan.SubqueryKind.EXISTS, False)

    def all_rows(self, operator: Operator, columns: Sequence[plan.Column]) -> SubqueryRows:
        """A function of the frame that runs an operator to its end."""
        return self.subquery_rows(operator, columns, plan.SubqueryKind.ROWS, True)

    def subquery_rows(
        self, operator: Operator, columns: Sequence[plan.Column], kind: plan.SubqueryKind, is_correlated: bool
    ) -> SubqueryRows:
        limit = {plan.SubqueryKind.EXISTS: 1, plan.SubqueryKind.SCALAR: 2}.get(kind, 0)
        operator = self._decoding(operator, columns)
        self.subqueries.append(SubqueryRows(operator, self.slots_of(columns), limit, is_correlated))
        return self.subqueries[-1]

    def rows_of(
        self, physical: PhysicalNode, columns: Sequence[plan.Column], kind: plan.SubqueryKind, is_correlated: bool
    ) -> ReadRows:
        """subquery_rows() for a subquery in an expression, which may share its row with others: facts.shares_row()."""
        is_shared = kind is plan.SubqueryKind.SCALAR and len(columns) > 1
        if is_shared and (shared := self._shared.get(frozenset(columns))) is not None:
            return shared.reader(columns[0], runs=not is_correlated)
        rows = self.subquery_rows(self.lazy_operator(physical), columns, kind, is_correlated)
        if not is_shared:
            return rows
        shared = self._shared[frozenset(columns)] = _SharedRow(rows, columns)
        return shared.reader(columns[0], runs=True)

    def _subquery(self, subquery: plan.Subquery, columns: Mapping[int, int]) -> ReadRows:
        """Creates the rows of a subquery in an expression; all `columns` are in the frame."""
        physical, is_correlated = self._subplan(subquery)
        if physical in self._volatile:
            return self._volatile[physical]
        rows = self.rows_of(physical, subquery.outputs, subquery.kind, is_correlated)
        if not is_correlated and facts(subquery.plan).traits & VOLATILE:
            self._volatile[physical] = rows
        if is_correlated and self._only_reads and physical.cost >= REMEMBERED_COST:
            from phantomdb.query.executors.rows.memos import may_remember, remembered

            if may_remember(subquery):
                outer = [DecodedValue(ColumnValue(columns[number])) for number in facts(subquery.plan).columns]
                return remembered(rows, outer, self.context)
        return rows
