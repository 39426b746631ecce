"""Comparisons of documents with operands in JSON, which has only strings for times, UUIDs and the like.

A string has several readings: itself, and each such value that it may stand for. dynamic_comparisons.py does the same
for the quoted texts of SQL.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.query.functions.documents.comparisons import is_only_text
from phantomdb.query.plans import plan
from phantomdb.query.values import ANY, BOOL, JSON, array

if TYPE_CHECKING:
    from phantomdb.query.plans.builder import Builder


def _has_readings(value: plan.Expression, operand: plan.Expression) -> bool:
    """Whether a JSON operand may be a string that stands for a time, a UUID or the like in a document."""
    if operand.type.innermost != JSON or value.type not in (ANY, JSON):
        return False
    if isinstance(value, plan.Column) and value.type == JSON:  # a whole column of a table
        return False
    if isinstance(operand, plan.Literal) and operand.type == JSON:
        return isinstance(operand.value, str) and not is_only_text(operand.value)
    return True


def among_readings(
    value: plan.Expression, operands: Sequence[plan.Expression], *, is_negated: bool = False
) -> plan.Expression | None:
    """Whether the value equals one of the readings of the operands. None: each has only one, so = and IN will do."""
    if not any(_has_readings(value, operand) for operand in operands):
        return None
    name = "dynamic readings of json" if value.type == ANY else "json readings"
    readings = plan.Call(array(value.type), name, tuple(operands))
    return plan.Call(BOOL, "<> all" if is_negated else "= any", (value, readings))


def compare_json(builder: Builder, symbol: str, value: plan.Expression, other: plan.Expression) -> plan.Expression:
    """<, <=, > or >= for JSON values of one type, else NULL: 5 is not less than "a", although it sorts before "a"."""
    one, two = (builder.call("jsonb_typeof", [item]) for item in (value, other))
    shown = plan.Cast(JSON, value)  # not the field itself, whose dates are no strings
    test: plan.Expression = builder.compare(symbol, shown, other)
    if not isinstance(other, plan.Literal) or isinstance(other.value, str):  # a time counts as a string, too
        readings = plan.Call(array(ANY), "dynamic readings of json", (other,))
        converted = plan.Call(BOOL, f"dynamic {symbol}", (plan.Cast(ANY, shown), readings))
        test = builder.case([(plan.Call(BOOL, "json lacks", (shown,)), converted)], test)
    return builder.case([(builder.compare("=", one, two), test)], None)
