"""GROUP BY and aggregates of the row executor.

The operator itself folds count, sum, avg, min and max of plain values (query/_ext/rows/row_collectors.pyx). All others
use their Python definition, with one add() for each row, in the order of ORDER BY. A min or max of a column is the
first row in its order, if an index has that order and the query asks for no other kind of aggregate.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, reduce
from typing import Any

from phantomdb.query._ext.rows import (
    ADD,
    CALL,
    COUNT,
    COUNT_ROWS,
    GATHER,
    GREATEST,
    KEEP,
    LEAST,
    AggregateRows,
    Operator,
)
from phantomdb.query._ext.values import NumericExtreme, RowExpression
from phantomdb.query.errors import QueryError
from phantomdb.query.executors.rows.ahead import ahead, without_effects
from phantomdb.query.executors.rows.estimates import distinct_count
from phantomdb.query.executors.rows.groups import Collect, by_groups
from phantomdb.query.executors.rows.parts import (
    GOOD_COST,
    Assembly,
    Detail,
    NotForRows,
    PhysicalNode,
    Preference,
    Preparer,
    cost_of_all,
)
from phantomdb.query.executors.rows.sorted_aggregates import inputs_of, sorted_aggregate, state_maker, takes_stored
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import resolve
from phantomdb.query.indexes.access import ROW_COST, SORT_COST
from phantomdb.query.planning.optimizer.pushdown import push_into
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import as_stored
from phantomdb.query.plans.facts import COMMON, ELSEWHERE, LOCKS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import renumbered
from phantomdb.query.values import BOOL, Kind, Type
from phantomdb.query.values.ordering import equated_by, is_plain

GROUPED_FRACTION = 0.3  # the assumed number of groups, as a fraction of the rows
EDGES_MAX = 4  # of one aggregation; each is planned by itself

_NOT_TO_COPY = COMMON | ELSEWHERE | LOCKS | ROUTINE | SUBQUERY | VOLATILE
_EXTREMES = (Operation.MINIMUM, Operation.MAXIMUM)
_TOTALS = (Operation.SUM, Operation.AVERAGE)
_COLLECTIONS = (Kind.ARRAY, Kind.TEXT, Kind.BYTES, Kind.JSON, Kind.ANY)


def aggregate(preparer: Preparer, node: plan.Aggregate, wanted: Preference | None) -> PhysicalNode:
    """Plans GROUP BY and aggregates. Raises NotForRows if an aggregate cannot be computed row by row."""
    if node.sets is not None or node.grouping:
        from phantomdb.query.executors.rows.sets import grouping_sets

        return grouping_sets(preparer, node, _physical)
    physical = _physical(preparer, node)
    if (edge := _edge(node)) is not None:
        return min(physical, _physical(preparer, edge), key=lambda physical: physical.cost)
    if (apart := _edges_apart(node)) is not None:
        return min(physical, preparer.nested(apart, is_repeated=preparer.is_repeated), key=lambda one: one.cost)
    if wanted is not None and (other := _first_groups(preparer, node, physical, wanted)) is not None:
        other.rows = physical.rows
        return min(physical, other, key=lambda physical: physical.cost_for(wanted))
    return physical


def _first_groups(
    preparer: Preparer, node: plan.Aggregate, whole: PhysicalNode, wanted: Preference
) -> PhysicalNode | None:
    """Plans an aggregation that reads the rows in the order of one key, the wanted one if there is any, and so gives
    its first groups early. Returns None if that is not possible or not worth trying."""
    if wanted.row_count is None or not node.keys or len(wanted.order) > 1:
        return None
    number, *direction = wanted.order[0] if wanted.order else (node.keys[0].column.id, False, False)
    source = next((item.expression for item in node.keys if item.column.id == number), None)
    if not isinstance(source, plan.Column) or not preparer.tries_another(node, whole, wanted.row_count):
        return None
    key, row_count = (source.id, direction[0], direction[1]), wanted.row_count / GROUPED_FRACTION
    if (physical := by_groups(preparer, node.input, key, row_count, partial(_grouping, preparer, node))) is not None:
        physical.order = ((number, direction[0], direction[1]),)
    return physical


def _physical(preparer: Preparer, node: plan.Aggregate) -> PhysicalNode:
    return _grouping(preparer, node, preparer.node(node.input))[0]


def _grouping(preparer: Preparer, node: plan.Aggregate, below: PhysicalNode) -> tuple[PhysicalNode, Collect]:
    folds = [_fold(item.expression) for item in node.aggregates]
    columns = (*[item.column for item in node.keys], *[item.column for item in node.aggregates])

    def make(assembly: Assembly) -> Operator:
        return collect(assembly, assembly.lazy_operator(below))

    def collect(assembly: Assembly, operator: Operator) -> Operator:
        keys = assembly.keys([item.expression for item in node.keys])
        aggregates = [
            (
                kind,
                _inputs(assembly, call),
                None if call.condition is None else assembly.expression(call.condition),
                distinct,
                finish,
            )
            for call, kind, distinct, finish in folds
        ]
        operator = ahead(assembly, below, operator, without_effects(subplans, expressions))
        base = assembly.block(columns)
        return AggregateRows(operator, keys, aggregates, range(base, base + len(columns)))

    def details() -> dict[str, Detail]:
        shown: dict[str, Detail] = {"Group Key": [item.expression for item in node.keys]} if node.keys else {}
        return {**shown, "Aggregates": [item.expression for item in node.aggregates]}

    expressions = [item.expression for item in (*node.keys, *node.aggregates)]
    subplans = preparer.subplans(expressions)
    cost = SORT_COST + ROW_COST * len(folds) + cost_of_all(subplans)
    rows = max(1.0, below.rows * GROUPED_FRACTION) if node.keys else 1.0
    cost = below.cost + below.rows * cost
    physical = PhysicalNode("Aggregate", make, columns, rows, cost, [below, *subplans], details, loops=below.rows)
    keeping = [call for call, kind, _, _ in folds if kind == KEEP or _remembers_most(preparer, node, call, below.rows)]
    physical.kept = [column for column in below.columns if any(column.id in facts(call).columns for call in keeping)]
    return physical, collect


def _remembers_most(preparer: Preparer, node: plan.Aggregate, call: plan.AggregateCall, row_count: float) -> bool:
    """Whether the call is DISTINCT over many values that may be long, of which most differ."""
    if not call.is_distinct or row_count <= GOOD_COST or call.arguments[0].type.kind not in _COLLECTIONS:
        return False
    return 2 * (distinct_count(preparer, node.input, call.arguments[0]) or 0.0) > row_count


def _inputs(assembly: Assembly, call: plan.AggregateCall) -> list[RowExpression]:
    inputs = assembly.expressions(inputs_of(call))
    return list(map(as_stored, inputs)) if takes_stored(call) or _is_numeric_extreme(call) else inputs


def _is_numeric_extreme(call: plan.AggregateCall) -> bool:
    if call.operation not in _EXTREMES or call.is_distinct or call.order_by:
        return False
    return call.type.kind is Kind.DECIMAL and not call.type.has_key


def _fold(call: plan.Expression) -> tuple[plan.AggregateCall, int, Any, Any]:
    """(call, kind of fold, key of distinct values, start or end of the fold), as AggregateRows takes them."""
    if not isinstance(call, plan.AggregateCall):
        raise NotForRows
    distinct = None
    if call.is_distinct and _is_distinct_by_first_argument(call):
        distinct = equated_by(call.arguments[0].type) or True
    if call.operation is Operation.COUNT:
        return call, COUNT if call.arguments else COUNT_ROWS, distinct, None
    types = [argument.type for argument in call.arguments]
    try:
        overload = resolve(call.name, types).overload
    except QueryError:
        raise NotForRows from None
    sorts_out_repeats = call.is_distinct and distinct is None
    make = state_maker(overload, call)
    if call.order_by or sorts_out_repeats:
        return call, KEEP, distinct, sorted_aggregate(make, call, is_distinct=sorts_out_repeats)
    if call.operation in _EXTREMES and is_plain(types[0]):
        return call, LEAST if call.operation is Operation.MINIMUM else GREATEST, None, None
    if _is_numeric_extreme(call):
        return call, CALL, None, partial(NumericExtreme, call.operation is Operation.MAXIMUM)
    if call.operation in _TOTALS and types[0].kind is Kind.INT:
        return call, ADD, distinct, overload.python().of_integers
    if call.operation in _TOTALS and types[0].kind is Kind.FLOAT:
        return call, GATHER, distinct, _Floats(overload.python)
    return call, KEEP if _keeps_values(call) else CALL, distinct, make


def _keeps_values(call: plan.AggregateCall) -> bool:
    """Whether the result is made of all values. Of a user's aggregate that is not known."""
    is_bounded = call.operation in (*_EXTREMES, *_TOTALS, Operation.ANY_VALUE)
    return call.type.kind in _COLLECTIONS and not is_bounded and plan.called_routine(call) is None


def _is_distinct_by_first_argument(call: plan.AggregateCall) -> bool:
    """Whether the operator can skip the repeated rows itself. It compares one argument, and drops NULLs."""
    return not call.overload.keeps_nulls and all(isinstance(argument, plan.Literal) for argument in call.arguments[1:])


class _Floats:
    """The end of a sum or an average of floats, which the operator has gathered."""

    def __init__(self, make: Callable[[], Any]) -> None:
        self._make = make

    def __call__(self, count: int, terms: list[float]) -> object:
        state = self._make()
        state.count, state.terms = count, terms
        return state.result()

    def shortened(self, terms: list[float]) -> list[float]:
        """A few terms with exactly the same sum."""
        state = self._make()
        state.terms = terms
        state.shorten()
        return list(state.terms)


def _edge(node: plan.Aggregate) -> plan.Aggregate | None:
    """The same aggregate over the first row in order, for a single min or max of a column; else None."""
    if node.keys or len(node.aggregates) != 1 or facts(node).traits & LOCKS:
        return None
    call = node.aggregates[0].expression
    if not isinstance(call, plan.AggregateCall) or call.operation not in _EXTREMES or call.condition is not None:
        return None
    [argument] = call.arguments
    if not isinstance(argument, plan.Column) or not _is_ordered(argument.type):
        return None
    is_there = plan.Call(BOOL, "is not null", (argument,))
    is_descending = call.operation is Operation.MAXIMUM
    order = plan.Sort(push_into(node.input, [is_there]), (plan.SortKey(argument, is_descending, is_descending),))
    return plan.Aggregate(plan.Limit(order, plan.Literal(Type(Kind.INT, 32), 1)), node.keys, node.aggregates)


def _edges_apart(node: plan.Aggregate) -> plan.Query | None:
    """The join of an aggregate for each min or max, if there are a few of these and nothing else. Each reads its own
    copy of the input."""
    source = facts(node.input)
    if not 1 < len(node.aggregates) <= EDGES_MAX or source.columns or source.traits & _NOT_TO_COPY:
        return None
    singles = [plan.Aggregate(node.input, node.keys, (item,)) for item in node.aggregates]
    if not all(map(_edge, singles)):
        return None
    columns = tuple([item.column for item in node.aggregates])
    tree = reduce(partial(plan.Join, plan.JoinKind.CROSS), map(_over_a_copy, singles))
    return plan.Query(tree, tuple([column.name for column in columns]), columns)


def _over_a_copy(node: plan.Aggregate) -> plan.Node:
    (item,) = node.aggregates
    copy = renumbered(plan.Query(node, ("",), (item.column,)), plan.extra_column, int)
    return plan.Project(copy.plan, (plan.Item(item.column, copy.columns[0]),))


def _is_ordered(type_: Type) -> bool:
    return type_.kind not in (Kind.JSON, Kind.ANY, Kind.ARRAY)
