"""The part of a streamed query that must succeed before its first row goes out.

The vector executor hands a query back when it meets a value that it cannot hold: an infinite date, NaN, a numeric of
too many digits. So it does after an error in a term of AND or OR, which an earlier term may guard. A stream cannot take
back its rows, so such values are looked for first.
"""

from __future__ import annotations

from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.barriers import is_leakproof
from phantomdb.query.planning.optimizer import optimize
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Kind, Type

BUFFERED_BYTES = 8 << 20  # a result of this size is computed in full instead


def rehearsal_of(query: plan.Query) -> plan.Query | None:
    """The query without the columns that come from a table as they are and hold any value. None: no value of the query
    is in doubt, or it has effects and so must not run twice."""
    parts = list(walk(query.plan))
    scanned = [item.column for part in parts if isinstance(part, plan.Scan) for item in part.columns]
    values = [*scanned, *[part for part in parts if isinstance(part, plan.Expression)]]
    items = [item for part in parts if isinstance(part, plan.Project) for item in part.items]
    is_in_doubt = any(_may_not_fit(value.type) for value in values) or any(map(_has_guarded_term, items))
    if facts(query.plan).traits & EFFECTS or not is_in_doubt:
        return None
    safe = {column for column in scanned if not _may_not_fit(column.type)}
    safe |= {item.column for item in items if _is_among(item.expression, safe)}
    columns = tuple([column for column in query.columns if column not in safe])
    return optimize(plan.Query(query.plan, ("",) * len(columns), columns))


def _has_guarded_term(item: plan.Item) -> bool:
    """Whether it computes a column by AND or OR, with a later term that may fail."""
    return any(
        not all(map(is_leakproof, call.arguments[1:]))
        for call in walk(item.expression)
        if isinstance(call, plan.Call) and call.operation in (Operation.AND, Operation.OR)
    )


def _is_among(value: plan.Expression, columns: set[plan.Column]) -> bool:
    return isinstance(value, plan.Column) and value in columns


def _may_not_fit(type_: Type) -> bool:
    if type_.element is not None:
        return _may_not_fit(type_.element)
    return type_.is_datetime or type_.kind in (Kind.DECIMAL, Kind.INTERVAL)
