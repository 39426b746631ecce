"""Windows that would take the vector executor quadratic time.

    avg(duration) OVER (ORDER BY day)        corr(x, y) OVER (PARTITION BY shop)

DuckDB computes an aggregate that it lacks by passing each row's whole frame to Python. The row executor adds every row
once, as long as the frames all begin at the start of their partition.
"""

from __future__ import annotations

from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import FunctionKind
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk


def needs_running_aggregate(query: plan.Query) -> bool:
    return any(
        isinstance(part, plan.WindowCall)
        and (part.frame is None or part.frame.start is plan.BoundKind.UNBOUNDED_PRECEDING)
        and _is_in_python(part.call)
        for part in walk(query.plan)
    )


def _is_in_python(call: plan.AggregateCall) -> bool:
    overload, types = call.overload, [argument.type for argument in call.arguments]
    if overload.kind is FunctionKind.WINDOW:
        return False
    if call.operation in (Operation.MINIMUM, Operation.MAXIMUM) and types[0].has_key:  # DuckDB compares the keys
        return False
    sql = overload.duckdb
    return sql is None or (not isinstance(sql, str) and sql(["x"] * len(types), types, call.type) is None)
