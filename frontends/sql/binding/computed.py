"""Values that are computed once for each row, before the step that uses them in several places."""

from __future__ import annotations

from phantomdb.core.plans import plan
from phantomdb.core.plans.builder import Builder
from phantomdb.core.plans.rewrite import outputs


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
