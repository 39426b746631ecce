"""Values that are computed once for each row, before the step that uses them in several places."""

from __future__ import annotations

from collections import Counter

from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.facts import VOLATILE, facts, traits_of
from phantomdb.query.plans.rewrite import outputs, walk


def repetitions(values: tuple[plan.Expression, ...]) -> dict[int, int]:
    """Numbers the equal aggregates and window calls of a SELECT list that are volatile, since each that is written is
    computed by itself. The keys are their id()."""
    numbers: dict[int, int] = {}
    seen: Counter[object] = Counter()
    for part in walk(values) if traits_of(values) & VOLATILE else ():
        is_call = isinstance(part, plan.AggregateCall | plan.WindowCall)
        if is_call and id(part) not in numbers and facts(part).traits & VOLATILE:
            numbers[id(part)] = seen[part]
            seen[part] += 1
    return numbers


class ComputedColumns:
    """`column` gives the column that replaces an expression; `below` adds these columns to the plan."""

    def __init__(self, builder: Builder) -> None:
        self.builder = builder
        self._columns: dict[plan.Expression, plan.Column] = {}

    def column(self, expression: plan.Expression) -> plan.Expression:
        if isinstance(expression, plan.Column | plan.Literal):
            return expression
        if expression not in self._columns:
            self._columns[expression] = self.builder.column(expression.type)
        return self._columns[expression]

    def below(self, tree: plan.Node) -> plan.Node:
        if not self._columns:
            return tree
        return plan.Project(
            tree,
            (
                *[plan.Item(column, column) for column in outputs(tree)],
                *[plan.Item(column, expression) for expression, column in self._columns.items()],
            ),
        )
