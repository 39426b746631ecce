"""Cuts an optimized plan into fragments and the rest. From the top down, the first of these that fits takes a node:

all its scans name one value of the hashed columns     it runs whole, in that value's group
it needs one group at a time (placement.py)            it runs in each group
its input does                                         each group does a part: a partial aggregation, the first rows
                                                       in an order, its distinct rows, or some of the conditions
"""

from __future__ import annotations

from itertools import count

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.cluster.fragments.aggregates import split
from phantomdb.cluster.fragments.locality import Choices, choices_of, only_group, placement_of, reads_tables
from phantomdb.cluster.fragments.past import fits_today, without_moments
from phantomdb.cluster.fragments.portable import Inputs, Portable, given_rows, portable, query_of
from phantomdb.cluster.planning.equalities import equal_pairs, unconverted
from phantomdb.cluster.planning.trips import is_for_one_group
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.engine import QueryEngine
from phantomdb.query.executors.placement import gather_name
from phantomdb.query.executors.rows import executor
from phantomdb.query.executors.rows.joins import implied_conditions
from phantomdb.query.planning.optimizer import optimize
from phantomdb.query.planning.optimizer.pushdown import push_into
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts, filtered
from phantomdb.query.plans.facts import SUBQUERY, facts
from phantomdb.query.plans.rewrite import outputs, renumbered, transform, walk, with_parts
from phantomdb.query.values import BIGINT

SENT_ROWS = 10_000  # of a table of the root that a large query sends to the groups
FEW_SENT_ROWS = 200  # ... and a query that the row executor could run
PROJECTED_ROWS = 250_000  # of a fragment that only leaves out columns; more are streamed from the groups' stores
FEW_PARTS = 500  # of the expressions that a fragment computes; more travel only for at least as many rows
ASSUMED_ROWS = 1000  # of a fragment that the row executor cannot estimate


class Fragment(Struct, frozen=True):
    """`node` is in terms of the statement, and `query` is its portable form with the parameters `inputs`. `choices`
    are the values of the hashed columns in the rows that it reads; None: any. For `moment` see Portable."""

    node: plan.Node
    query: plan.Query
    inputs: Inputs
    choices: list[Choices] | None
    moment: plan.Expression | None


class Cut(Struct, frozen=True):
    """The rows of the fragments are the parameters of `rest` from `first_parameter` on. `cost` is that of all
    fragments in the row executor. The cut is right only while no tenant of the tables `parents` is shared."""

    rest: plan.Query
    fragments: list[Fragment]
    first_parameter: int
    cost: float
    parents: frozenset[int]


def cut(
    query: plan.Query, catalog: Catalog, engine: QueryEngine, parents: frozenset[int], *, is_large: bool
) -> Cut | None:
    """Returns None if the query has no fragments. `is_large`: it would otherwise read its tables as a whole.
    `parents`: the tables whose rows it may take to lie with their children."""
    first = 1 + max([part.index for part in walk(query.plan) if isinstance(part, plan.Parameter)], default=-1)
    cutter = _Cutter(catalog, engine, first, SENT_ROWS if is_large else FEW_SENT_ROWS, parents, is_large=is_large)
    rest = cutter.node(query.plan)
    if not cutter.taken:
        return None
    fragments: list[Fragment] = []
    numbered: dict[int, plan.GivenRows] = {}

    def with_used_columns(part: plan.Part) -> plan.Part:
        if not isinstance(part, plan.GivenRows):
            return part
        if part.parameter not in numbered:
            fragments.append(cutter.fragment(optimize(query_of(cutter.taken[part.parameter - first], outputs(part)))))
            name, parameter = gather_name(len(fragments) - 1), first + len(fragments) - 1
            numbered[part.parameter] = given_rows(name, outputs(part), parameter, part.row_count)
        return numbered[part.parameter]

    pruned = optimize(replace(query, plan=rest))
    pruned = replace(pruned, plan=transform(pruned.plan, with_used_columns))
    return (
        Cut(pruned, fragments, first, cutter.cost, parents if cutter.needs_parents else frozenset())
        if fragments
        else None
    )


def undivided(query: plan.Query, catalog: Catalog, engine: QueryEngine) -> Fragment | None:
    """Returns the whole query as one fragment, or None unless its rows are those that each group gives by itself. No
    estimate decides that, so all nodes agree. The past is left out: whether the groups can read it shows only in a run,
    and the readers of parts cannot fall back."""
    cutter = _Cutter(catalog, engine, 0, 0, frozenset(), is_large=True)
    fragment = cutter.fragment(query) if cutter.is_divided(query.plan) else None
    return fragment if fragment is not None and fragment.moment is None else None


class _Cutter:
    def __init__(
        self,
        catalog: Catalog,
        engine: QueryEngine,
        first_parameter: int,
        sent_rows: int,
        parents: frozenset[int],
        *,
        is_large: bool,
    ) -> None:
        self._is_large, self._parents, self.needs_parents = is_large, parents, False
        self._catalog, self._engine, self._sent_rows = catalog, engine, sent_rows
        self._first_parameter, self.cost = first_parameter, 0.0
        self.taken: list[plan.Node] = []

    def is_sharded(self, number: int) -> bool:
        """Whether the groups have the table, and each can tell by itself which of its rows have expired."""
        table, routing = self._catalog.table(number), self._engine.store.engine.routing
        return (
            routing is not None
            and routing.rules.is_sharded(number)
            and all(is_for_one_group(table, index) for index in table.indexes if index.ttl_s is not None)
        )

    def _rows_if_small(self, table: int) -> int | None:
        rows = self._engine.statistics.of(self._catalog.table(table)).row_count
        return max(1, round(rows)) if rows < self._sent_rows else None

    def _portable(self, node: plan.Node) -> Portable | None:
        sent = portable(node, self.is_sharded, self._rows_if_small)
        return None if sent is None or (sent.moment is not None and not fits_today(node, self._catalog)) else sent

    def is_divided(self, node: plan.Node, *expressions: plan.Expression) -> bool:
        """Whether each group can compute its share of the node's rows, and these expressions for them."""
        if expressions:
            node = plan.Project(node, tuple([plan.Item(plan.extra_column(one.type), one) for one in expressions]))
        if (sent := self._portable(node)) is None:
            return False
        if placement_of(sent.node, self._catalog, frozenset()) is not None:
            return True
        if sent.moment is not None:  # the shared tenants are known only for the transaction's snapshot
            return False
        is_divided = bool(self._parents) and placement_of(sent.node, self._catalog, self._parents) is not None
        self.needs_parents |= is_divided
        return is_divided

    def _lie_together(self, node: plan.Node, values: tuple[plan.Expression, ...]) -> bool:
        """Whether the node's rows that are equal in these values lie in one group."""
        return self.is_divided(plan.Distinct(node, outputs(node), values))

    def _is_in_one_group(self, node: plan.Node) -> bool:
        return (sent := self._portable(node)) is not None and only_group(sent.node, self._catalog) is not None

    # ---------------------------------------------------------------- the rest

    def node(self, node: plan.Node, most: plan.Expression | None = None) -> plan.Node:
        """Returns the node with GivenRows in place of its fragments. `most`: how many of its first rows are needed."""
        if not any(isinstance(part, plan.Scan) and self.is_sharded(part.table) for part in walk(node)):
            return node
        is_whole = self._is_in_one_group(node) or self.is_divided(node)
        first_rows = node if most is None else plan.Limit(node, most)
        if (gathered := self._gathered(first_rows) if is_whole else self._in_part(node, most)) is not None:
            return gathered
        match node:
            case plan.Filter(input=plan.Scan()) | plan.Join(is_lateral=True):
                kept: plan.Node | None = node.input if isinstance(node, plan.Filter) else node.right
            case plan.Limit(count=plan.Expression() as rows, with_ties=False):
                return replace(node, input=self.node(node.input, _sum(rows, node.offset)))
            case plan.Limit(with_ties=True, input=plan.Sort() as sort):  # it needs that Sort
                return replace(node, input=with_parts(sort, self._inside))
            case plan.Project():
                return plan.Project(self.node(node.input, most), with_parts(node.items, self._inside))
            case plan.SetOperation(is_all=False):
                left, right = self._as_set(node.left, node.left_columns), self._as_set(node.right, node.right_columns)
                return replace(node, left=left, right=right)
            case plan.Join() if self._is_large:
                kept, left, right = None, node.left, node.right
                if node.kind in (plan.JoinKind.INNER, plan.JoinKind.RIGHT):
                    left = self._partners(node, left, node.right)
                if node.kind in (plan.JoinKind.INNER, plan.JoinKind.LEFT):
                    right = self._partners(node, right, node.left)
                node = replace(node, left=left, right=right)
            case _:
                kept = None
        changed: plan.Node = with_parts(node, lambda part: part if part is kept else self._inside(part))
        return changed

    def _as_set(self, node: plan.Node, columns: tuple[plan.Column, ...]) -> plan.Node:
        """Cuts a node whose repeated rows do not count, so that a group sends each row once."""
        distinct = plan.Distinct(node, tuple(dict.fromkeys(columns)))
        return (self._gathered(distinct) if columns and self.is_divided(node) else None) or self.node(node)

    def _partners(self, join: plan.Join, side: plan.Node, other: plan.Node) -> plan.Node:
        """Returns a side of the join under the comparisons that the other's imply, if these leave few rows to send."""
        own, met = outputs(side), _met(side)
        pairs = [pair for pair in equal_pairs(conjuncts(join.condition)) if pair[1] in own]
        implied = [one for one in implied_conditions(_met(other), pairs) if one not in met]
        if not implied or not self.is_divided(narrow := push_into(side, implied)):
            return side
        row_plan = self._estimate(narrow)
        return narrow if row_plan is not None and row_plan.estimated_rows < SENT_ROWS else side

    def _estimate(self, node: plan.Node) -> executor.RowPlan | None:
        if fits_today(node, self._catalog):  # a forced plan cannot read the past, which costs about the same
            node = without_moments(node)
        query = query_of(node, tuple(dict.fromkeys(outputs(node))))
        return executor.prepare(query, self._catalog, self._engine, is_forced=True)

    def _inside(self, part: object) -> object:
        """Cuts the inputs and subqueries of a node. One that names outer columns may find its rows by them."""
        if isinstance(part, plan.Node):
            return part if facts(part).columns else self.node(part)
        if isinstance(part, plan.Expression) and not facts(part).traits & SUBQUERY:
            return part
        return with_parts(part, self._inside)

    def _in_part(self, node: plan.Node, most: plan.Expression | None) -> plan.Node | None:
        """Returns the node over what the groups can do of its work, or None."""
        match node:
            case plan.Aggregate() if (
                halves := split(node, lambda values: self._lie_together(node.input, values))
            ) is not None:
                partial, final = halves
                items = (*partial.keys, *partial.aggregates)
                if self.is_divided(node.input, *[item.expression for item in items]):
                    return (gathered := self._gathered(partial)) and final(gathered)
            case plan.Sort() if most is not None and self.is_divided(node.input, *_of_keys(node.keys)):
                return (gathered := self._gathered(plan.Limit(node, most))) and replace(node, input=gathered)
            case plan.Sort(input=plan.Distinct(on=None) as distinct) if most is not None and self.is_divided(
                distinct.input, *_of_keys(node.keys)
            ):
                gathered = self._gathered(plan.Limit(node, most))
                return gathered and replace(node, input=replace(distinct, input=gathered))
            case plan.Distinct() if self.is_divided(node.input, *node.on or (), *_of_keys(node.order_by)):
                partial_rows = node if node.on is None else replace(node, columns=outputs(node.input))
                return (gathered := self._gathered(partial_rows)) and replace(node, input=gathered)
            case plan.Filter():
                conditions = conjuncts(node.condition)
                sent = [one for one in conditions if self.is_divided(plan.Filter(node.input, one))]
                if sent and (gathered := self._gathered(filtered(node.input, sent))):
                    others = with_parts(tuple([one for one in conditions if one not in sent]), self._inside)
                    return filtered(gathered, list(others))
        return None

    def _gathered(self, node: plan.Node) -> plan.GivenRows | None:
        """Makes the node a fragment and returns its rows, unless that would gain nothing or lose an index."""
        if self._portable(node) is None:
            return None
        columns = tuple(dict.fromkeys(outputs(node)))
        row_plan = self._estimate(node)
        rows = ASSUMED_ROWS if row_plan is None else round(row_plan.estimated_rows)
        if _size_of_items(node) > max(rows, FEW_PARTS):  # such as a CASE with a branch for each row
            return None
        if (row_plan is not None and self._loses_index(row_plan)) or not self._reduces(node, rows):
            return None
        self.cost += 0.0 if row_plan is None else row_plan.cost
        self.taken.append(node)
        return given_rows("", columns, self._first_parameter + len(self.taken) - 1, rows)

    def _loses_index(self, row_plan: executor.RowPlan) -> bool:
        """Whether the plan has an index that a group cannot read, and the statement would really use that."""
        return row_plan.needs_other_groups and not (self._is_large and row_plan.cost > executor.MOST_COST)

    def _reduces(self, node: plan.Node, row_count: int) -> bool:
        """Whether the node's rows are likely to be less than what it reads."""
        while isinstance(node, plan.Project) or (isinstance(node, plan.Limit) and node.is_barrier):
            if isinstance(node, plan.Project) and any(reads_tables(item.expression) for item in node.items):
                return True
            node = node.input
        if not isinstance(node, plan.Scan):
            return True
        whole = {item.source for item in node.columns if isinstance(item.source, int)}
        is_narrow = plan.ROW_RECORD not in whole and any(
            column.id not in whole for column in self._catalog.table(node.table).columns
        )
        return self._is_large and is_narrow and row_count <= PROJECTED_ROWS

    # ---------------------------------------------------------------- the fragments

    def fragment(self, query: plan.Query) -> Fragment:
        sent = self._portable(query.plan)
        assert sent is not None
        return fragment_of(query, sent, self._catalog)


def fragment_of(query: plan.Query, sent: Portable, catalog: Catalog) -> Fragment:
    """Returns the query as a fragment. `sent` is the portable form of its plan."""
    # The group adds columns of its own, whose numbers this process may have given out too.
    numbers = count(1)
    own = renumbered(
        replace(query, plan=sent.node), lambda type_, _: plan.Column(type_, next(numbers)), lambda: next(numbers)
    )
    only = only_group(sent.node, catalog)
    choices = choices_of(sent.node, catalog) if only is None else [only]
    return Fragment(query.plan, own, sent.inputs, choices, sent.moment)


def _size_of_items(node: plan.Node) -> int:
    """Returns how many parts the items of a Project have, if they can as well be computed from its gathered input."""
    if not isinstance(node, plan.Project) or any(reads_tables(item.expression) for item in node.items):
        return 0
    return sum(1 for item in node.items if not isinstance(item.expression, plan.Column) for _ in walk(item.expression))


def _met(node: plan.Node) -> list[plan.Expression]:
    """Returns some conditions that all rows of the node meet."""
    match node:
        case plan.Filter():
            return [*conjuncts(node.condition), *_met(node.input)]
        case plan.Project():
            return implied_conditions(_met(node.input), [(item.expression, item.column) for item in node.items])
        case plan.Join(kind=plan.JoinKind.INNER | plan.JoinKind.CROSS):
            return _met(node.left) + _met(node.right)
        case plan.Join(kind=plan.JoinKind.LEFT):
            return _met(node.left)
    return []


def _of_keys(keys: tuple[plan.SortKey, ...]) -> list[plan.Expression]:
    return [key.expression for key in keys]


def _sum(rows: plan.Expression, offset: plan.Expression | None) -> plan.Expression:
    """Returns how many rows a LIMIT and its OFFSET read."""
    if offset is None:
        return rows
    match unconverted(rows), unconverted(offset):
        case plan.Literal(value=int(one)), plan.Literal(value=int(other)):
            return plan.Literal(BIGINT, min(one + other, (1 << 63) - 1))
    return plan.Call(BIGINT, "+", (plan.Cast(BIGINT, rows), plan.Cast(BIGINT, offset)))
