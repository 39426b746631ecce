"""What all branches of an OR say becomes a condition of its own, which indexes and joins can use.

x = 1 OR x = 2                      x IN (1, 2)
(x = 1 AND y) OR x = 2              x IN (1, 2) AND ((x = 1 AND y) OR x = 2)
(a = b AND y) OR (a = b AND z)      a = b AND ((a = b AND y) OR (a = b AND z))
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import is_
from typing import TypeGuard

from msgspec.structs import replace

from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import Conditions, branches, conjunction, conjuncts
from phantomdb.query.plans.facts import OR, facts
from phantomdb.query.values import BOOL
from phantomdb.query.values.coercion import unlimited


def make_lists(query: plan.Query) -> plan.Query:
    return with_plan(query, transform_where(OR, query.plan, _in_condition))


def _in_condition(node: object) -> object:
    if node.__class__ is not plan.Filter and node.__class__ is not plan.Join:
        return node
    parts = conjuncts(node.condition)
    rewritten = _with_lists(parts)
    is_same = len(rewritten) == len(parts) and all(map(is_, rewritten, parts))
    return node if is_same else replace(node, condition=conjunction(rewritten))


def _with_lists(parts: Conditions) -> Conditions:
    """Replaces each OR between values of one column by a list, or adds the list if the OR says more."""
    rewritten: Conditions = []
    for part in parts:
        if part.__class__ is not plan.Call or part.name != "or":
            rewritten.append(part)
            continue
        rewritten += [link for link in _common_links(part) if link not in parts and link not in rewritten]
        equalities = [list(_equalities(branch)) for branch in branches(part)]
        common = (
            {side for side, _, _ in equalities[0]}.intersection(
                *({side for side, _, _ in branch} for branch in equalities[1:])
            )
            if all(equalities)
            else set()
        )
        is_replaced = False  # the list alone says it all
        for side in sorted(common, key=repr):
            chosen = [next(item for item in branch if item[0] == side) for branch in equalities]
            membership = plan.Call(BOOL, "in", (side, *(value for _, values, _ in chosen for value in values)))
            is_replaced = is_replaced or all(is_all for _, _, is_all in chosen)
            if membership not in parts and membership not in rewritten:
                rewritten.append(membership)
            if is_replaced:
                break
        if not is_replaced:
            rewritten.append(part)
    return rewritten


def _common_links(either: plan.Call) -> Conditions:
    """The equalities of two columns that each branch has. Without them a join would seem to compare all pairs."""
    first, *others = branches(either)
    links = [part for part in conjuncts(first) if _is_link(part)]
    for branch in others if links else ():
        terms = conjuncts(branch)
        links = [link for link in links if link in terms or replace(link, arguments=link.arguments[::-1]) in terms]
    return list(links)


def _is_link(part: plan.Expression) -> TypeGuard[plan.Call]:
    if not isinstance(part, plan.Call) or part.operation is not Operation.EQUAL:
        return False
    from phantomdb.query.planning.barriers import is_safe_operand  # a first statement is spared it

    return all(facts(side).columns and is_safe_operand(side) for side in part.arguments)


def _equalities(condition: plan.Expression) -> Iterator[tuple[plan.Expression, tuple[plan.Expression, ...], bool]]:
    """(column or field, the values of which it must have one, whether the condition says nothing else)"""
    parts = conjuncts(condition)
    for part in parts:
        if isinstance(part, plan.Call) and part.operation in (Operation.EQUAL, Operation.IN):
            side, *items = part.arguments
            if part.operation is Operation.EQUAL and _is_fixed(side):
                side, items = items[0], [side]
            if isinstance(side, plan.Column | plan.Field) and all(
                unlimited(item.type) == unlimited(side.type) and _is_fixed(item) for item in items
            ):
                yield side, tuple(items), len(parts) == 1


def _is_fixed(expression: plan.Expression) -> bool:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    return isinstance(expression, plan.Literal | plan.Parameter)
