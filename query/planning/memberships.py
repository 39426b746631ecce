"""Turns a subquery that a column is looked up in into an array, by which a scan can use the column's index.

    id IN (SELECT note FROM share WHERE reader = $1)                        id = ANY (ARRAY(SELECT note FROM share
    EXISTS (SELECT FROM share WHERE note = id AND reader = $1)                              WHERE reader = $1))

On their own these are semi-joins (rows/semi_joins.py). The array is for a branch of an OR, which is what two policies
of a table make.
"""

from __future__ import annotations

from collections.abc import Set

from msgspec.structs import replace

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts, filtered
from phantomdb.query.plans.facts import VOLATILE, facts, is_computed_once
from phantomdb.query.values import BIGINT, BOOL, Kind, Type, array

_KINDS = frozenset({Kind.INT, Kind.TEXT, Kind.UUID, Kind.BYTES, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ})
_Parts = tuple[plan.Expression, plan.Node, plan.Expression]  # what is looked up, in which rows, in which column


def as_array(condition: plan.Expression, own: Set[int]) -> plan.Call | None:
    """A condition that is true for the same rows of the scan with the columns `own`; None: there is none."""
    if (parts := membership(condition, own)) is None:
        return None
    node, ((left, output), *others) = parts
    if others or not isinstance(left, plan.Column) or left.type != output.type:
        return None
    return plan.Call(BOOL, "= any", (left, plan.Subquery(array(left.type), plan.SubqueryKind.ARRAY, node, (output,))))


def membership(
    condition: plan.Expression, own: Set[int]
) -> tuple[plan.Node, list[tuple[plan.Expression, plan.Column]]] | None:
    """Takes apart a condition that looks some of the columns `own` up in a subquery. Returns the subquery's rows, which
    depend on none of those columns, and each value that is looked up with the column of these rows that must equal it.
    Returns None for any other condition."""
    if not isinstance(condition, plan.Subquery) or (
        facts(condition).traits & VOLATILE and not is_computed_once(condition)
    ):
        return None
    node, pairs = condition.plan, list[tuple[plan.Expression, plan.Expression]]()
    if condition.kind is plan.SubqueryKind.ANY and condition.operator == "=":
        pairs += zip(condition.left, condition.outputs, strict=True)
    elif condition.kind is plan.SubqueryKind.EXISTS:
        node = node.input if isinstance(node, plan.Project) else node
        while (parts := _without_equality(node, own)) is not None:
            left, node, value = parts
            pairs.append((left, value))
    if not pairs or not own.isdisjoint(facts(node).columns):
        return None
    for left, value in pairs:
        is_plain = left.type.kind in _KINDS and not left.type.is_padded
        if not (is_plain and _is_among(left, own) and _is_compared_alike(left.type, value.type)):
            return None
    columns = {value: value if isinstance(value, plan.Column) else plan.extra_column(value.type) for _, value in pairs}
    if not all(isinstance(value, plan.Column) for value in columns):
        node = plan.Project(node, tuple([plan.Item(column, value) for value, column in columns.items()]))
    return node, [(left, columns[value]) for left, value in pairs]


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
    if isinstance(node, plan.Join) and not node.is_lateral:
        is_inner = node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS)
        if (is_inner or node.kind is plan.JoinKind.LEFT) and (parts := _without_equality(node.left, own)):
            return parts[0], replace(node, left=parts[1]), parts[2]
        if is_inner and (parts := _without_equality(node.right, own)):
            return parts[0], replace(node, right=parts[1]), parts[2]
    return None
