"""Barriers: what keeps a query's conditions from the rows that a policy or a view hides.

    Filter(title::integer = 1)             may fail, and its message would quote a hidden title: it stays above
      barrier
        Filter(owner = $1 AND id = 7)      the policy, and a comparison that tells nothing: it passes, for its index
          Scan

A barrier is a Limit that limits nothing, so whatever does not know of barriers moves no condition through it.
"""

from __future__ import annotations

from collections.abc import Callable

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.values import BIGINT, Kind

_ZERO = plan.Literal(BIGINT, 0)


def barrier(node: plan.Node) -> plan.Limit:
    return plan.Limit(node, None, _ZERO, is_barrier=True)


def is_leakproof(condition: plan.Expression) -> bool:
    """Whether the condition can neither fail nor have an effect, whatever the row."""
    return compares_only(condition, is_safe_operand)


def compares_only(condition: plan.Expression, is_allowed: Callable[[plan.Expression], bool]) -> bool:
    """Whether the condition consists of comparisons between allowed operands. Those of numerics do not count: DuckDB
    brings them to one scale, which may overflow."""
    waiting = [condition]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Call) and part.name in ("and", "or", "not"):
            waiting += part.arguments
            continue
        operands = part.arguments if isinstance(part, plan.Call) and part.overload.is_leakproof else (part,)
        for operand in operands:
            if not is_allowed(operand) or (operand.type.element or operand.type).kind is Kind.DECIMAL:
                return False
    return True


def is_safe_operand(operand: plan.Expression) -> bool:
    """Whether the operand is a plain value, or one that is converted to a type which holds all values of its own."""
    if isinstance(operand, plan.Call) and operand.operation in (Operation.READINGS, Operation.PROMOTE):
        return all(map(is_safe_operand, operand.arguments))
    while isinstance(operand, plan.Cast):
        source, target = operand.argument.type, operand.type
        if source.kind is not target.kind or not (
            (source.kind is Kind.INT and source.bits <= target.bits)
            or (source.kind is Kind.TEXT and target.length is None and target.is_primitive)
        ):
            return False
        operand = operand.argument
    if isinstance(operand, plan.Field):
        operand = operand.document
    return isinstance(operand, (plan.Column, plan.Literal, plan.Parameter))


def passing(node: plan.Limit) -> Callable[[plan.Expression], bool]:
    """The test whether a condition may move below the barrier. It may not read a column that is computed there, since
    DuckDB would put the computation into it."""
    computed = facts(node.input).created - _stored(node.input)
    return lambda condition: computed.isdisjoint(facts(condition).columns) and is_leakproof(condition)


def _stored(node: plan.Node) -> set[int]:
    """The output columns that are as a table has them."""
    match node:
        case plan.Scan() | plan.RowsByKey():
            return {item.column.id for item in node.columns}
        case plan.Filter() | plan.Sort() | plan.Limit():
            return _stored(node.input)
        case plan.Join():
            return _stored(node.left) | _stored(node.right)
        case plan.Project():
            below = _stored(node.input)
            return {
                item.column.id
                for item in node.items
                if is_safe_operand(item.expression) and facts(item.expression).columns <= below
            }
    return set()
