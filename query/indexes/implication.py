"""Decides whether the conditions of a scan imply the predicate of a partial index.

    price > 9                 implies   price > 5,  price IS NOT NULL
    state IN ('a', 'b')       implies   whatever is true for both values, such as state <> 'done'

Both are compared in stored form (terms.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Any

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.objects import Index
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.properties import COMPARISONS, Operation
from phantomdb.query.indexes.terms import Sources, column_of, elements_of, is_stored, stored_expression
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches, conjuncts, rejects_nulls
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import DYNAMIC, facts
from phantomdb.query.values import Kind, Type

_TOLD_BY_EQUALITY = frozenset({Kind.BOOL, Kind.INT, Kind.TEXT, Kind.UUID, Kind.DATE})


class Premises:
    """The conditions of one scan. Its indexes often share parts of their predicates, which are decided once."""

    def __init__(self, conditions: Sequence[plan.Expression], sources: Sources) -> None:
        self._conditions, self._sources = conditions, sources
        self._decided: dict[plan.Expression, plan.Expression | bool] = {}

    def covered(self, index: Index) -> list[plan.Expression] | None:
        """The conditions that the predicate of a partial index already guarantees; None: the conditions do not imply
        the predicate, so the index may lack matching rows."""
        same: list[plan.Expression] = []
        for part in () if index.predicate is None else predicate_parts(index.predicate.bound):
            if (decision := self._decision(part)) is False:
                return None
            if decision is not True:
                same.append(decision)
        return same

    def open_columns(self, index: Index) -> set[int]:
        """The stored columns in those parts of an index's predicate that are not implied."""
        parts = () if index.predicate is None else predicate_parts(index.predicate.bound)
        return {number for part in parts if self._decision(part) is False for number in facts(part).columns}

    @cached_property
    def _stored_conditions(self) -> list[tuple[plan.Expression, plan.Expression]]:
        sources = self._sources
        return [(one, stored_expression(one, sources)) for one in self._conditions if is_stored(one, sources)]

    @cached_property
    def _columns(self) -> set[int]:
        """The stored columns that the conditions read."""
        return {number for _, stored in self._stored_conditions for number in facts(stored).columns}

    def _decision(self, part: plan.Expression) -> plan.Expression | bool:
        """The condition that is the same as the part; else whether one implies it."""
        if (columns := facts(part).columns).isdisjoint(self._columns):
            return False
        if facts(part).traits & DYNAMIC:
            from phantomdb.query.plans.dynamic_comparisons import rewrite_all

            if rewrite_all(part) != part:  # its entries may be those of another time zone, or of an earlier release
                return False
        if (decision := self._decided.get(part)) is None:
            related = [
                (one, stored)
                for one, stored in self._stored_conditions
                if not columns.isdisjoint(facts(stored).columns)
            ]
            same = next((one for one, stored in related if stored == part), None)
            decision = self._decided[part] = (
                any(_implies(stored, part) for _, stored in related) if same is None else same
            )
        return decision


def predicate_parts(predicate: plan.Expression) -> list[plan.Expression]:
    """The conditions that are all true where the predicate is. That of a partition's index has the form
    `CASE WHEN within the bound THEN its own predicate ELSE false END`."""
    parts: list[plan.Expression] = []
    for part in conjuncts(predicate):
        if isinstance(part, plan.Case) and len(part.branches) == 1 and part.default == plan.FALSE:
            parts += [inner for side in part.branches[0] for inner in predicate_parts(side)]
        else:
            parts.append(part)
    return parts


def implies(premises: Sequence[plan.Expression], conclusion: plan.Expression) -> bool:
    """Whether conditions in stored form together imply another one, through any AND and OR."""
    if conclusion in premises:
        return True
    if len(parts := predicate_parts(conclusion)) > 1:
        return all(implies(premises, part) for part in parts)
    if len(choices := branches(conclusion)) > 1 and any(implies(premises, choice) for choice in choices):
        return True
    return any(
        all(implies(conjuncts(case), conclusion) for case in cases)
        if len(cases := branches(premise)) > 1
        else _implies(premise, conclusion)
        for premise in premises
    )


def is_told_by_equality(type_: Type) -> bool:
    """Whether equal values of the type are the same, unlike 1.0 and 1.00, or 'a' and 'A' under some collations."""
    return type_.kind in _TOLD_BY_EQUALITY and not type_.is_padded and not type_.for_equality.has_key


def _holds_for_each_value(premise: plan.Expression, conclusion: plan.Expression) -> bool:
    """Whether the premise gives a column some constant values, and the conclusion is true for each of them."""
    side: plan.Expression
    values: list[plan.Expression]
    match premise:
        case (plan.Column() as side) | plan.Call(operation=Operation.IS_TRUE, arguments=(side,)):
            values = [plan.TRUE]
        case plan.Call(operation=Operation.NOT | Operation.IS_FALSE, arguments=(side,)):
            values = [plan.FALSE]
        case plan.Call(operation=Operation.EQUAL, arguments=(plan.Literal() as value, side)):
            values = [value]
        case plan.Call(operation=Operation.EQUAL | Operation.IN, arguments=(side, *values)):
            pass
        case plan.Call(operation=Operation.EQUAL_ANY, arguments=(side, array)) if items := elements_of(array):
            values = list(items)
        case _:
            return False
    if (column := column_of(side)) is None or facts(conclusion).columns != {column.id}:
        return False
    constants = [item.value for item in values if isinstance(item, plan.Literal) and item.type.kind is column.type.kind]
    if len(constants) < len(values) or not all(is_told_by_equality(part.type) for part in (column, side, *values)):
        return False
    try:
        holds = compile_expression(conclusion, {column.id: 0}, EvaluationContext())
        return all(holds((constant,)) is True for constant in constants if constant is not None)
    except QueryError:
        return False


def _implies(premise: plan.Expression, conclusion: plan.Expression) -> bool:
    """Whether `conclusion` is true wherever `premise` is. Decides comparisons with constants, and IS NOT NULL."""
    if _holds_for_each_value(premise, conclusion):
        return True
    if isinstance(conclusion, plan.Call) and conclusion.name == "or":
        return any(_implies(premise, part) or premise == part for part in conclusion.arguments)
    if not isinstance(premise, plan.Call) or not isinstance(conclusion, plan.Call):
        return False
    if conclusion.operation is Operation.IS_NOT_NULL:
        if isinstance(column := conclusion.arguments[0], plan.Column) and column.type.composite is None:
            return rejects_nulls(premise, {column.id})
        is_list = premise.operation in (Operation.IN, Operation.EQUAL_ANY)
        return column in (premise.arguments if premise.operation in COMPARISONS else premise.arguments[:is_list])
    have, want = _constant_comparison(premise), _constant_comparison(conclusion)
    if have is None or want is None or have[0] != want[0]:
        return False
    _, operator, value = have
    _, needed, bound = want
    if type(value) is not type(bound) or value != value or bound != bound:
        return False
    tests: dict[str, tuple[str, ...]] = {
        "<": ("<", "<=", "="),
        "<=": ("<", "<=", "="),
        ">": (">", ">=", "="),
        ">=": (">", ">=", "="),
        "=": ("=",),
    }
    if operator not in tests.get(needed, ()):
        return needed == "<>" and operator == "=" and bool(value != bound)
    if needed == "=":
        return bool(value == bound)
    is_strict = len(needed) == 1 and operator != needed
    if needed[0] == "<":
        return bool(value < bound) if is_strict else bool(value <= bound)
    return bool(value > bound) if is_strict else bool(value >= bound)


def _constant_comparison(condition: plan.Call) -> tuple[plan.Expression, str, Any] | None:
    """(side, operator, value) of a comparison with a constant of an ordered type."""
    if condition.operation not in COMPARISONS:
        return None
    left, right = condition.arguments
    for side, other, operator in ((left, right, condition.name), (right, left, condition.overload.commutator)):
        if (
            isinstance(other, plan.Literal)
            and other.value is not None
            and other.type.kind
            in (Kind.INT, Kind.DECIMAL, Kind.TEXT, Kind.BOOL, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
            and not other.type.is_padded
            and not other.type.has_key
        ):
            return column_of(side) or side, operator, other.value
    return None
