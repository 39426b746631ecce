"""Values that are compared for pairs of rows are computed before the rows are paired.

    Join(at >= day AND at < day + '1 day')          Join(at >= day AND at < next)
      calendar                                        Project(next: day + '1 day')
      event                                             calendar
                                                      event

DuckDB merges by one comparison, and computes the operands of the others anew for each pair, also in a correlated
subquery. Arithmetic of times and numerics costs many times as much as a comparison.

An operand that is moved meets rows without a partner, as in any join that sorts. So it stays if CASE, OR or another
condition on its side may keep rows from it for which it would fail.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query.functions.properties import RANGE_COMPARISONS, Operation
from phantomdb.query.planning.optimizer.walks import transform_where
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import JOINS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import chain, outputs, substitute
from phantomdb.query.values import Kind

T = TypeVar("T")
_ORDERS = RANGE_COMPARISONS - {Operation.EQUAL}
_STAYING = ROUTINE | SUBQUERY | VOLATILE
_COSTLY = (Kind.DECIMAL, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)


def with_operands_first(tree: plan.Node, ids: Iterator[int]) -> plan.Node:
    """`ids` gives those of the new columns."""

    def changed(part: object) -> object:
        if isinstance(part, plan.Join) and part.is_lateral:
            left, right = _moved(part.left, part.right, ids)
            return part if left is part.left else replace(part, left=left, right=right)
        if isinstance(part, plan.Join) and part.condition is not None:
            left, condition = _moved(part.left, part.condition, ids)
            right, condition = _moved(part.right, condition, ids)
            return part if condition is part.condition else replace(part, left=left, right=right, condition=condition)
        if isinstance(part, plan.Project) and not isinstance(part.input, plan.Sort | plan.Limit):
            below, items = _moved(part.input, part.items, ids)
            return part if below is part.input else replace(part, input=below, items=items)
        return part

    return transform_where(JOINS | SUBQUERY, tree, changed)


def _moved(side: plan.Node, reader: T, ids: Iterator[int]) -> tuple[plan.Node, T]:
    """`side` with a column for each of its computed values that `reader` compares with other rows, and `reader` with
    these columns."""
    columns = outputs(side)
    own = {column.id for column in columns}
    added: list[plan.Item] = []

    def operand(value: plan.Expression) -> plan.Expression:
        if isinstance(value, plan.Column) or value.type.kind not in _COSTLY or facts(value).traits & _STAYING:
            return value
        if not (facts(value).columns and facts(value).columns <= own):
            return value
        added.append(plan.Item(plan.Column(value.type, next(ids)), value))
        return added[-1].column

    def compares_pairs(part: plan.Expression) -> bool:
        return isinstance(part, plan.Call) and part.operation in _ORDERS and not facts(part).columns <= own

    def comparison(part: object, _is_inside: bool) -> plan.Expression | None:
        match part:
            case plan.Case() | plan.Call(operation=Operation.OR):
                return part
            case plan.Call(operation=Operation.AND):
                is_guarded = any(facts(term).columns & own and not compares_pairs(term) for term in chain(part))
                return part if is_guarded else None
            case plan.Call() if compares_pairs(part):
                return replace(part, arguments=tuple(map(operand, part.arguments)))
        return None

    changed = substitute(reader, comparison)
    if not added:
        return side, reader
    return plan.Project(side, (*[plan.Item(column, column) for column in columns], *added)), changed
