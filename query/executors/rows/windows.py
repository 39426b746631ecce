"""Window functions of the row executor.

    Window                 reads all its input, and sorts it for each order of its calls
    Incremental Window     gets its input in the order of all calls, and reads about as far as its own rows are read

The second serves a LIMIT, and a bound on a rank such as `WHERE rn <= 20`, which ends the rows (a run condition).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import takewhile

from phantomdb.query._ext.rows import Operator, WindowRows, windowed
from phantomdb.query.executors.rows.estimates import distinct_count
from phantomdb.query.executors.rows.parts import (
    Assembly,
    Detail,
    OrderKey,
    PhysicalNode,
    Preference,
    Preparer,
    cost_of_all,
)
from phantomdb.query.executors.rows.sorts import estimated_count, order_of, sorted_by
from phantomdb.query.executors.rows.window_calls import WindowFunction
from phantomdb.query.functions.properties import RANGE_COMPARISONS, RANKINGS
from phantomdb.query.indexes.access import ROW_COST, SORT_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import Conditions
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.values import BOOL

MOVED_COST = 0.05  # for each row of a frame that does not only grow, at each row


def window(preparer: Preparer, node: plan.Window, conditions: Conditions, wanted: Preference | None) -> PhysicalNode:
    """Plans window functions under the conditions above them. Raises NotForRows for IGNORE NULLS."""
    ways = _Window(preparer, node, conditions)
    whole = ways.over(preparer.node(node.input))
    early = ways.incremental(whole, wanted or Preference(()))
    physicals = [preparer.filtered(one, conditions) for one in (whole, early) if one is not None]
    return min(physicals, key=lambda physical: physical.cost_for(wanted))


class _Window:
    def __init__(self, preparer: Preparer, node: plan.Window, conditions: Conditions) -> None:
        self._preparer, self._node, self._conditions = preparer, node, conditions
        self._functions: list[WindowFunction] = []
        for item in node.items:
            self._functions.append(WindowFunction(item.expression, self._functions[-1] if self._functions else None))
        self._calls = {
            item.column.id: item.expression for item in node.items if isinstance(item.expression, plan.WindowCall)
        }
        # the columns whose values never fall in the window's order
        self._ranks = {
            number for number, one in self._calls.items() if one.call.operation in RANKINGS and not one.partition_by
        }

    def incremental(self, whole: PhysicalNode, wanted: Preference) -> PhysicalNode | None:
        """The way that gives its first rows early; None: there is none, or it would not pay."""
        preparer, node = self._preparer, self._node
        bounds = [bound for part in self._conditions if (bound := _upper_bound(part, self._ranks)) is not None]
        last = min([estimated_count(bound.arguments[1]) or 1.0 for bound in bounds], default=None)
        row_count = last or wanted.row_count
        if row_count is None or any(function.awaited_keys == [] for function in self._functions):
            return None
        # the values of the first rows are computed again whenever more are read
        if any(facts(call).traits & (ROUTINE | VOLATILE) for call in self._calls.values()):
            return None
        if (order := self._order(wanted)) is None or not preparer.tries_another(node, whole, row_count):
            return None
        first_count = row_count + 1 + max([self._awaited(function, whole.rows) for function in self._functions])
        unsorted = preparer.node(node.input, Preference(order, first_count))
        below = sorted_by(preparer, node.input, unsorted, order, first_count)
        if below is None or below.start_cost >= below.cost or first_count >= below.rows:
            return None
        physical = self.over(below, int(first_count), bounds)
        physical.order, physical.fixed = below.order, below.fixed
        if wanted.order and wanted.order[0][0] in self._ranks:
            physical.order = ((wanted.order[0][0], False, None),)
        physical.start_cost = below.cost_of(first_count) + self._cost(first_count, first_count)
        if last is not None:
            physical.rows, physical.cost = min(last, physical.rows), physical.start_cost
        return physical

    def _order(self, wanted: Preference) -> tuple[OrderKey, ...] | None:
        """The order of the input that serves all calls, if there is one. Partitions may come in either direction."""
        directions, orders = {key[0]: key for key in wanted.order}, []
        for call in self._calls.values():
            partition = order_of([plan.SortKey(part) for part in call.partition_by])
            orders.append((*[directions.get(key[0], key) for key in partition], *order_of(call.order_by)))
            if len(orders[-1]) < len(call.partition_by) + len(call.order_by):
                return None
        longest = max(orders, key=len)
        return longest if all(order == longest[: len(order)] for order in orders) else None

    def _awaited(self, function: WindowFunction, row_count: float) -> float:
        """About how many later rows must be read before the value of one is known."""
        if function.awaited_keys is None:
            return function.awaited_rows
        counts = [distinct_count(self._preparer, self._node.input, key.expression) for key in function.awaited_keys]
        return row_count / max([count or 1.0 for count in counts])

    def _cost(self, row_count: float, frame_rows: float) -> float:
        return row_count * sum(
            SORT_COST
            + ROW_COST * len(function.expressions)
            + MOVED_COST * function.is_moved * frame_rows
            + cost_of_all(self._preparer.subplans(function.expressions))
            for function in self._functions
        )

    def over(self, below: PhysicalNode, first_count: int = 0, bounds: Sequence[plan.Expression] = ()) -> PhysicalNode:
        """The node above this input. With `first_count`, the input is sorted, and that many rows are read at first."""
        functions = self._functions
        columns = tuple([item.column for item in self._node.items])
        expressions = [expression for function in functions for expression in function.expressions]
        served = functions if first_count else list(takewhile(partial(_has_order, below), functions))
        compute = partial(windowed, functions, len(served))

        def make(assembly: Assembly) -> Operator:
            operator = assembly.lazy_operator(below)
            compiled = [one for function in functions for one in function.compiled(assembly)]
            saved = assembly.unique_slots(below.columns)
            assembly.block(columns)
            tests = assembly.expressions(bounds)
            return WindowRows(operator, compiled, compute, saved, assembly.slots_of(columns), first_count, tests)

        details: dict[str, Detail] = {"Items": list(self._calls.values())}
        if bounds:
            details["Run Condition"] = bounds
        physical = PhysicalNode(
            "Incremental Window" if first_count else "Window",
            make,
            (*below.columns, *columns),
            below.rows,
            below.cost + self._cost(below.rows, first_count or below.rows),
            [below, *self._preparer.subplans(expressions)],
            lambda: details,
        )
        physical.kept = below.columns if not first_count and any(map(_sorts, self._calls.values())) else ()
        return physical


def _has_order(below: PhysicalNode, function: WindowFunction) -> bool:
    order = order_of(function.sort_keys)
    return len(order) == len(function.sort_keys) and below.has_order(order)


def _sorts(call: plan.WindowCall) -> bool:
    return bool(call.partition_by or call.order_by)


def _upper_bound(condition: plan.Expression, ranks: set[int]) -> plan.Call | None:
    """`rank <= value` for one of these columns, if the condition implies that."""
    if not isinstance(condition, plan.Call) or condition.operation not in RANGE_COMPARISONS:
        return None
    left, right = condition.arguments
    for rank, operator, value in ((left, condition.operation, right), (right, condition.overload.commutator, left)):
        is_constant = not facts(value).columns and not facts(value).traits & (ROUTINE | SUBQUERY | VOLATILE)
        if isinstance(rank, plan.Column) and rank.id in ranks and is_constant and operator in ("<", "<=", "="):
            return plan.Call(BOOL, "<=", (rank, value))
    return None
