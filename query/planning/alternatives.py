"""Conditions that give a row several ways to pass, each of which an index may serve (rows/scans.py).

    $1 IN (sender, receiver)               sender = $1 OR receiver = $1
    tags @> ANY (ARRAY[a, b])              tags @> a OR tags @> b
    state IN ('new', 'open')               state = 'new' OR state = 'open'      for the order within each value

The plan keeps the written form, which is cheaper to test, and which a partial index may have as its predicate.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence, Set

from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.terms import elements_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import Conditions, branches, conjuncts
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.values import BOOL
from phantomdb.query.values.coercion import unlimited

MOST_ITEMS = 32  # of a list that is taken apart
MOST_MERGED = 8  # ranges that are read side by side
_OF_LISTS = (Operation.IN, Operation.QUANTIFIED)


def alternatives(condition: plan.Expression) -> Conditions:
    """Conditions of which one is true exactly where this one is; none if it has no such form."""
    if not isinstance(condition, plan.Call) or facts(condition).traits & VOLATILE:
        return []
    if (operation := condition.operation) is Operation.OR:
        return branches(condition)
    if facts(condition).traits & (ROUTINE | SUBQUERY) or not (operation in _OF_LISTS or condition.overload.any_of):
        return []
    match condition:
        case plan.Call(operation=Operation.IN, arguments=(side, *items)):
            is_alike = len(items) <= MOST_ITEMS and all(unlimited(item.type) == unlimited(side.type) for item in items)
            return _each("=", side, items) if is_alike else []
        case plan.Call(
            operation=Operation.QUANTIFIED, arguments=(side, array, plan.Literal(value=str(operator)), plan.TRUE)
        ):
            return _each(operator, side, elements_of(array))
        case plan.Call(arguments=(side, array)) if condition.overload.any_of:
            return _each(condition.overload.any_of, side, elements_of(array))
    return []


def is_list_of_values(condition: plan.Expression, own: Set[int]) -> bool:
    """Whether one access serves all alternatives, though in no order. `own`: the columns of the scan."""
    return (
        isinstance(condition, plan.Call)
        and condition.operation in (Operation.IN, Operation.EQUAL_ANY)
        and not own.isdisjoint(facts(condition.arguments[0]).columns)
    )


def _each(operator: str, side: plan.Expression, items: Sequence[plan.Expression]) -> Conditions:
    return [plan.Call(BOOL, operator, (side, item)) for item in items] if len(items) <= MOST_ITEMS else []


def cases_of(either: Conditions) -> list[Conditions] | None:
    """The alternatives, each as its conditions. One that ends in another OR, as a comparison of rows does, gives
    several. None: they are more than MOST_MERGED."""
    cases, waiting = list[Conditions](), [conjuncts(branch) or [branch] for branch in either]
    while waiting and len(cases) + len(waiting) <= MOST_MERGED:
        *first, last = case = waiting.pop()
        if len(own := branches(last)) == 1:
            cases.append(case)
        else:
            waiting += [[*first, *(conjuncts(branch) or [branch])] for branch in own]
    return None if waiting else cases


def leading_bounds(conditions: Conditions) -> Iterator[plan.Expression]:
    """Yields `a >= 1` for `(a, b) > (1, 2)`. Of two such conditions only one is taken apart, and the other must end its
    ranges."""
    for condition in conditions:
        match branches(condition):
            case [plan.Call(operation=Operation.LESS | Operation.GREATER) as beyond, tied] if (
                not facts(beyond).traits & VOLATILE
            ):
                if plan.Call(BOOL, "=", beyond.arguments) in conjuncts(tied):
                    yield plan.Call(BOOL, f"{beyond.name}=", beyond.arguments)
