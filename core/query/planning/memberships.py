"""Turns a subquery that a column is looked up in into an array, by which a scan can use the column's index.

    id IN (SELECT note FROM share WHERE reader = $1)                        id = ANY (ARRAY(SELECT note FROM share
    EXISTS (SELECT FROM share WHERE note = id AND reader = $1)                              WHERE reader = $1))

On their own these are semi-joins (rows/semi_joins.py). The array is for a branch of an OR, which is what two policies
of a table make.
"""

from __future__ import annotations

from collections.abc import Set

from msgspec.structs import replace

from phantomdb.core.functions.properties import Operation
from phantomdb.core.plans import plan
from phantomdb.core.plans.conditions import conjuncts, filtered
from phantomdb.core.plans.facts import VOLATILE, facts
from phantomdb.core.values import BIGINT, BOOL, Kind, Type, array

_KINDS = frozenset({Kind.INT, Kind.TEXT, Kind.UUID, Kind.BYTES, Kind.DATE})
_Parts = tuple[plan.Expression, plan.Node, plan.Expression]  # what is looked up, in which rows, in which column


def as_array(condition: plan.Expression, own: Set[int]) -> plan.Call | None:
    """A condition that is true for the same rows of the scan with the columns `own`; None: there is none."""
    if (parts := membership(condition, own)) is None:
        return None
    left, node, output = parts
    if not isinstance(left, plan.Column) or left.type != output.type:
        return None
    return plan.Call(BOOL, "= any", (left, plan.Subquery(array(left.type), plan.SubqueryKind.ARRAY, node, (output,))))


def membership(condition: plan.Expression, own: Set[int]) -> tuple[plan.Expression, plan.Node, plan.Column] | None:
    """Takes apart a condition that looks a column up in a subquery. Returns one of the columns `own`, the subquery's
    rows, which depend on none of those columns, and the column of these rows in which the value is looked up. Returns
    None for any other condition."""
    parts: _Parts | None = None
    match condition:
        case plan.Subquery(kind=plan.SubqueryKind.ANY, operator="=", left=(left,), outputs=(output,)):
            parts = left, condition.plan, output
        case plan.Subquery(kind=plan.SubqueryKind.EXISTS, plan=node):
            parts = _without_equality(node.input if isinstance(node, plan.Project) else node, own)
    if parts is None or facts(condition).traits & VOLATILE:
        return None
    left, node, value = parts
    if (
        not _is_among(left, own)
        or not own.isdisjoint(facts(node).columns)
        or left.type.kind not in _KINDS
        or left.type.is_padded
        or not _is_compared_alike(left.type, value.type)
    ):
        return None
    if isinstance(value, plan.Column):
        return left, node, value
    output = plan.extra_column(value.type)
    return left, plan.Project(node, (plan.Item(output, value),)), output


def _is_among(value: plan.Expression, columns: Set[int]) -> bool:
    """Whether it is one of the columns, or one of them as a wider integer."""
    if isinstance(value, plan.Cast) and value.type == BIGINT and value.argument.type.kind is Kind.INT:
        value = value.argument
    return isinstance(value, plan.Column) and value.id in columns


def _is_compared_alike(one: Type, other: Type) -> bool:
    is_plain = not any(type_.for_equality.has_key or type_.is_padded for type_ in (one, other))
    return one == other or (is_plain and one.kind is other.kind)


def _without_equality(node: plan.Node, own: Set[int]) -> _Parts | None:
    """Takes out a condition that sets a column of the node equal to one of `own`."""
    if isinstance(node, plan.Filter):
        conditions, inner = conjuncts(node.condition), facts(node.input).created
        for condition in conditions:
            if isinstance(condition, plan.Call) and condition.operation is Operation.EQUAL:
                for one, other in (condition.arguments, condition.arguments[::-1]):
                    if _is_among(one, own) and _is_among(other, inner):
                        return one, filtered(node.input, [item for item in conditions if item is not condition]), other
    if isinstance(node, plan.Filter) or (isinstance(node, plan.Limit) and node.is_barrier):
        parts = _without_equality(node.input, own)
        return parts and (parts[0], replace(node, input=parts[1]), parts[2])
    return None
