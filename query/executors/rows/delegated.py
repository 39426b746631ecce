"""Parts of a plan with effects that run as queries of their own, which may choose the vector executor.

Only the row executor locks rows, changes them, and calls a function exactly as often as the plan says. A large report
inside such a plan need not be slow for that, if it has no effects and depends on nothing around it. The same holds for
the sums of averages that the row executor divides (planning/averages.py), and for the reports in a query whose other
parts need an index, or have an answer that only the row executor gives. A plan that locks or changes rows has no
fragments, but such a query of its own may have.
"""

from __future__ import annotations

from phantomdb.query import context
from phantomdb.query._ext.rows import CommonScanRows, FunctionRows, Operator, TooManyRows
from phantomdb.query.executors.rows.parts import Assembly, PhysicalNode, Preference
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import (
    COMMON,
    ELSEWHERE,
    LOCKS,
    MODIFIES,
    RECORD,
    ROUTINE,
    SCORES,
    SUBQUERY,
    VOLATILE,
    facts,
)
from phantomdb.query.plans.rewrite import outputs

REPORTS = (plan.Aggregate, plan.Distinct, plan.Window, plan.Limit)  # nodes that may be worth a query of their own
ASSUMED_ROWS = 1000.0  # of a node that the row executor cannot estimate
FETCHED_COST = 2000.0  # of a scan of all groups, from which these should test its conditions
KEPT_SHARE = 0.4  # ... unless more of its rows meet them


def is_independent(node: plan.Node) -> bool:
    return not facts(node).columns and not facts(node).traits & (COMMON | RECORD | VOLATILE)


def needs_rows(query: plan.Query) -> bool:
    """Whether the vector executor would give the query's numerics other digits, the rows of a subquery another order,
    or its run quadratic time."""
    from phantomdb.query.planning.orders import needs_own_order
    from phantomdb.query.planning.quadratic import is_quadratic_for_vectors
    from phantomdb.query.planning.row_scales import has_known_scales

    return needs_own_order(query) or is_quadratic_for_vectors(query) or not has_known_scales(query)


def suits_vectors(node: plan.Node) -> bool:
    """Whether it is a report that the vector executor answers as the row executor does."""
    return isinstance(node, REPORTS) and not needs_rows(plan.Query(node, (), outputs(node)))


def is_aggregation(node: plan.Node) -> bool:
    return isinstance(node, plan.Aggregate)


def filtered_in_groups(
    query: plan.Query, node: plan.Filter, scan: PhysicalNode, wanted: Preference | None
) -> PhysicalNode:
    """Returns the `scan` for a node of the query, or a query of its own if it would fetch many rows to drop most."""
    if (
        not (facts(query.plan).traits & (LOCKS | MODIFIES) and scan.asks_all_groups and scan.is_plain_scan)
        or scan.needs_other_groups
        or facts(node).columns
        or (isinstance(node.input, plan.Scan) and any(item.source == plan.ROW_RANK for item in node.input.columns))
        or facts(node).traits & (ELSEWHERE | ROUTINE | SCORES | SUBQUERY | VOLATILE)
        or (wanted is not None and not wanted.may_sort)
        or scan.cost_for(wanted) < max(FETCHED_COST, scan.rows / KEPT_SHARE)
    ):
        return scan
    separate = delegated(node, scan, may_give_up=False)
    separate.cost = separate.start_cost = scan.cost  # the groups still read these rows, which an index may spare a join
    return separate


def delegated(node: plan.Node, estimate: PhysicalNode | None, *, may_give_up: bool) -> PhysicalNode:
    """Plans the node as a query of its own. `estimate` is how the row executor would run the node, if it can.
    `may_give_up`: the plan may also run outside a statement of its session, and then raises TooManyRows."""
    columns = tuple(dict.fromkeys(outputs(node)))
    query = plan.Query(node, ("",) * len(columns), columns)
    if not columns:  # a query needs a column
        marker = plan.extra_column(plan.TRUE.type)
        query = plan.Query(plan.Project(node, (plan.Item(marker, plan.TRUE),)), ("",), (marker,))

    def make(assembly: Assembly) -> Operator:
        assembly.needs_rows, evaluation = True, assembly.context

        def read(_frame: object) -> list[tuple[object, ...]]:
            caller = context.caller()
            if may_give_up and (caller is None or caller[1] is not evaluation.rows.unguarded):
                raise TooManyRows
            assert caller is not None
            session, rows = caller
            result: list[tuple[object, ...]] = session.query_unguarded(rows, query, evaluation.parameters)
            return result

        table = assembly.kept(FunctionRows(read, assembly.block(query.columns)), query.columns)
        if assembly.changes is not None:
            assembly.changes.reads_ahead.append(assembly.completion(table, query.columns))
        return CommonScanRows(table, assembly.block(query.columns))

    rows = ASSUMED_ROWS if estimate is None else estimate.rows
    return PhysicalNode("Separate Query", make, columns, rows, rows * ROW_COST, [] if estimate is None else [estimate])
