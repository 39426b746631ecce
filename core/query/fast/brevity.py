"""Tells the queries whose time grows only with the rows that they read.

A server's loop may run such a query itself, and give up after a few rows. Any other could hold up all clients with a
single row: by a pattern that backtracks, or a text that doubles at each step.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from phantomdb.core.functions.properties import COMPARISONS, Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS
from phantomdb.core.storage.sharding.router import NotNow
from phantomdb.core.values import JSON_TEXT, Kind

_PARTS = (
    plan.Scan,
    plan.Values,
    plan.Filter,
    plan.Project,
    plan.Join,
    plan.Aggregate,
    plan.Distinct,
    plan.Sort,
    plan.Limit,
    plan.Lock,
    plan.SetOperation,
    plan.Subquery,
    plan.Literal,
    plan.Parameter,
    plan.Column,
    plan.Field,
    plan.Case,
)
_OPERATIONS = COMPARISONS | {
    Operation.DISTINCT,
    Operation.NOT_DISTINCT,
    Operation.IN,
    Operation.BETWEEN,
    Operation.EXTREME,
    Operation.EQUAL_ANY,
    Operation.NOT_EQUAL_ALL,
    Operation.IS_NULL,
    Operation.IS_NOT_NULL,
    Operation.AND,
    Operation.OR,
    Operation.NOT,
    Operation.COALESCE,
    Operation.ADD,
    Operation.SUBTRACT,
    Operation.FIELD,
    Operation.FIELD_AS_TEXT,
    Operation.TRANSACTION_TIME,
    Operation.COUNT,
    Operation.SUM,
    Operation.MINIMUM,
    Operation.MAXIMUM,
    Operation.WRITE_JSON,
}
_OF_FIXED_SIZE = frozenset(
    {Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.UUID}
)

AGGREGATED_ROWS, JSON_GROWTH_MAX = 100, 100_000  # two aggregates, with a few objects around them

# After these a server's loop leaves the call to a thread, which may wait for the disk or another node.
AT_ONCE_ERRORS = (*FALLBACK_ERRORS, NotNow, MemoryError, RecursionError)


def is_brief(node: plan.Node) -> bool:
    parts = list(walk(node))
    calls = [part for part in parts if isinstance(part, plan.Call | plan.AggregateCall)]
    return all(map(_is_cheap, parts)) and _json_growth(calls) <= JSON_GROWTH_MAX


def _json_growth(calls: Sequence[plan.Call | plan.AggregateCall]) -> float:
    """How many times the json that the calls write may hold one value, at most. A text that is taken out of json may be
    json itself, and then doubles its backslashes each time that it is written."""
    writers = [call for call in calls if call.operation is Operation.WRITE_JSON]
    if writers and any(call.operation is Operation.FIELD_AS_TEXT for call in calls):
        return math.inf
    return math.prod(
        AGGREGATED_ROWS
        if isinstance(call, plan.AggregateCall)
        else max(1, sum([argument.type == JSON_TEXT for argument in call.arguments]))
        for call in writers
    )


def _is_cheap(part: plan.Part) -> bool:
    if isinstance(part, plan.Call | plan.AggregateCall):
        return part.operation in _OPERATIONS
    if isinstance(part, plan.Cast):
        source, target = part.argument.type, part.type
        return target.kind in _OF_FIXED_SIZE or (source.kind is target.kind is Kind.TEXT and not target.is_padded)
    return isinstance(part, _PARTS)
