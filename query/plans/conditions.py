"""Conditions as lists of their parts, and back."""

from __future__ import annotations

from collections.abc import Iterable, Set

from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL

Conditions = list[plan.Expression]


def conjuncts(condition: plan.Expression | None) -> Conditions:
    """The parts of a condition that must all be true."""
    parts: Conditions = []
    waiting = [condition]
    while waiting:
        part = waiting.pop()
        if part.__class__ is plan.Call and part.name == "and":
            waiting += reversed(part.arguments)
        elif part is not None and not (part.__class__ is plan.Literal and part.value is True):
            parts.append(part)
    return parts


def branches(condition: plan.Expression) -> Conditions:
    """The parts of a condition of which one must be true."""
    parts: Conditions = []
    waiting = [condition]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Call) and part.name == "or":
            waiting += reversed(part.arguments)
        else:
            parts.append(part)
    return parts


def rejects_nulls(condition: plan.Expression, columns: Set[int]) -> bool:
    """Whether the condition cannot be true when all these columns are NULL."""
    if isinstance(condition, plan.Call):
        if condition.operation in (Operation.AND, Operation.OR):
            quantifier = any if condition.operation is Operation.AND else all
            return quantifier(rejects_nulls(part, columns) for part in condition.arguments)
        if condition.operation in (Operation.IS_NOT_NULL, Operation.IN, Operation.EQUAL_ANY):
            return _is_null_with(condition.arguments[0], columns)
    return _is_null_with(condition, columns)


def _is_null_with(expression: plan.Expression, columns: Set[int]) -> bool:
    waiting = [expression]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Column) and part.id in columns:
            return True
        if isinstance(part, plan.Cast):
            waiting.append(part.argument)
        elif isinstance(part, plan.Call) and part.overload.is_strict:
            waiting += part.arguments
    return False


def conjunction(parts: Iterable[plan.Expression]) -> plan.Expression | None:
    terms = tuple(parts)
    if len(terms) < 2:
        return terms[0] if terms else None
    return plan.Call(BOOL, "and", terms)


def filtered(node: plan.Node, parts: Conditions) -> plan.Node:
    condition = conjunction(parts) if parts else None
    return node if condition is None else plan.Filter(node, condition)
