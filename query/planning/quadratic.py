"""Queries that would take the vector executor quadratic time, since it would pass Python much data for each row.

    corr(x, y) OVER (PARTITION BY shop)       an aggregate that DuckDB lacks gets the whole frame of each row
    $1::jsonb ->> id::text                    a document that serves as a table is copied for each row

The row executor adds every row to an aggregate once, and looks keys up in one decoded document.
"""

from __future__ import annotations

from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import PARAMETER, SUBQUERY, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Kind

_LOOKUPS = (Operation.FIELD, Operation.FIELD_AS_TEXT, Operation.PATH, Operation.HAS_KEY)


def is_quadratic_for_vectors(query: plan.Query) -> bool:
    collects = looks_up = False
    for part in walk(query.plan):
        match part:
            case plan.WindowCall(frame=None | plan.Frame(start=plan.BoundKind.UNBOUNDED_PRECEDING)):
                if _is_in_python(part.call):
                    return True
            case plan.WindowCall() if _is_in_python(part.call) and _can_remove(part.call):
                return True
            case plan.Aggregate(keys=()):
                collects |= any(item.column.type.kind is Kind.JSON for item in part.aggregates)
            case plan.Call(arguments=(document, key)) if part.operation in _LOOKUPS and facts(key).columns:
                if not facts(document).columns and facts(document).traits & (PARAMETER | SUBQUERY):
                    return True
                looks_up = True
    return collects and looks_up


def _can_remove(call: plan.AggregateCall) -> bool:
    """Whether it is a built-in aggregate that can give up the rows that leave a frame."""
    if call.operation in (Operation.MINIMUM, Operation.MAXIMUM):  # by a state of their own, MovingExtreme
        return True
    overload = resolve(call.name, [argument.type for argument in call.arguments]).overload
    return plan.called_routine(call) is None and overload.can_continue and hasattr(overload.python(), "remove")


def _is_in_python(call: plan.AggregateCall) -> bool:
    overload, types = call.overload, [argument.type for argument in call.arguments]
    if overload.kind is FunctionKind.WINDOW:
        return False
    if call.operation in (Operation.MINIMUM, Operation.MAXIMUM) and types[0].has_key:  # DuckDB compares the keys
        return False
    sql = overload.duckdb
    return sql is None or (not isinstance(sql, str) and sql(["x"] * len(types), types, call.type) is None)
