"""Set-returning functions in expressions.

A call stays in its expression at first (plan.SetCall), like an aggregate. So GROUP BY, windows and ORDER BY recognise
the calls that they share with the SELECT list. The earliest step that needs a call gets a ProjectSet below it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.computed import ComputedColumns
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.registry import resolve
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.facts import SET_CALL, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, substitute
from phantomdb.query.plans.set_calls import project_sets
from phantomdb.query.values import Type, record

T = TypeVar("T")


def bind_set_call(
    binder: BaseExpressionBinder, name: str, arguments: list[plan.Expression], position: int | None
) -> plan.Expression:
    """Binds a built-in function. Its value is a row if it has several columns."""
    name = json_calls.meant(binder.builder, name, arguments)
    call = binder.builder.call(name, arguments, position)
    fields = resolve(name, [argument.type for argument in call.arguments]).overload.columns or ((name, call.type),)
    values = columns_of_call(binder, name, call.arguments, fields, position)
    return values[0] if len(values) == 1 else binder.builder.row(record(*zip(*fields, strict=True)), values)


def columns_of_call(
    binder: BaseExpressionBinder,
    name: str,
    arguments: tuple[plan.Expression, ...],
    fields: Sequence[tuple[str, Type]],
    position: int | None,
) -> list[plan.SetCall]:
    """Returns an expression for each column of a function. Raises FeatureNotSupported if the clause takes no such
    function."""
    if not binder.clause.sets:
        raise FeatureNotSupported(f"set-returning functions are not allowed in {binder.clause.name}", position=position)
    return [plan.SetCall(type_, name, arguments, tuple(fields), index) for index, (_, type_) in enumerate(fields)]


def has_set_call(expression: plan.Expression) -> bool:
    return bool(facts(expression).traits & SET_CALL)


class SetCalls:
    """Replaces the calls in expressions by columns; `above` adds the nodes that yield these columns to the plan."""

    def __init__(self, builder: Builder) -> None:
        self._builder = builder
        self._functions: dict[tuple[str, tuple[plan.Expression, ...], int], plan.TableFunction] = {}
        self._waiting: list[plan.TableFunction] = []

    def replaced(self, parts: T, repetition: int = 0) -> T:
        """Returns `parts` with columns in the place of the calls. Equal calls share their rows, unless they differ in
        `repetition`."""

        def column(part: object, inside: bool) -> plan.Expression | None:
            if not isinstance(part, plan.SetCall):
                return part if isinstance(part, plan.Expression) and not has_set_call(part) else None
            key = part.name, self.replaced(part.arguments), repetition
            if key not in self._functions:
                columns = tuple([self._builder.column(type_, name) for name, type_ in part.fields])
                self._functions[key] = plan.TableFunction(part.name, key[1], columns)
                self._waiting.append(self._functions[key])
            return self._functions[key].columns[part.field]

        return substitute(parts, column)

    def of_items(self, values: Sequence[plan.Expression]) -> list[plan.Expression]:
        """Returns the items of a SELECT list. A volatile one that is written twice is called twice."""
        seen: Counter[plan.Expression] = Counter()
        items = []
        for value in values:
            if has_set_call(value):
                repetition = seen[value] if facts(value).traits & VOLATILE else 0
                seen[value] += 1
                items.append(self.replaced(value, repetition))
            else:
                items.append(value)
        return items

    def with_existing_columns(self, parts: T) -> T:
        """Replaces only the calls that have a column already."""

        def column(part: object, inside: bool) -> plan.Expression | None:
            if not isinstance(part, plan.SetCall):
                return None
            function = self._functions.get((part.name, self.with_existing_columns(part.arguments), 0))
            return None if function is None else function.columns[part.field]

        return substitute(parts, column) if self._functions else parts

    def above(self, tree: plan.Node) -> plan.Node:
        waiting, self._waiting = self._waiting, []
        return project_sets(tree, waiting)


def with_set_calls(
    builder: Builder,
    tree: plan.Node,
    values: Sequence[plan.Expression],
    order: Sequence[plan.SortKey],
    distinct_on: Sequence[plan.Expression],
    *,
    may_sort_first: bool,
) -> tuple[plan.Node, list[plan.Expression], list[plan.SortKey], list[plan.Expression]]:
    """Returns (plan, SELECT list, ORDER BY, DISTINCT ON) with the rows of the calls in the plan. As in PostgreSQL, an
    ORDER BY and its DISTINCT ON come before these rows if they have no call; they are then in the plan, and no longer
    returned."""
    calls = SetCalls(builder)
    keys = [*(key.expression for key in order), *distinct_on]
    if order and may_sort_first and not any(map(has_set_call, keys)):
        computed = ComputedColumns(builder)
        columns = {key: computed.column(key) for key in keys}
        values = [columns.get(value, value) for value in values]
        ordered = builder.ordered([replace(key, expression=columns[key.expression]) for key in order])
        tree = computed.below(tree)
        if distinct_on:
            tree = plan.Distinct(tree, outputs(tree), tuple([columns[key] for key in distinct_on]), ordered)
        tree, order, distinct_on = plan.Sort(tree, ordered), (), ()
    items = calls.of_items(values)
    order, distinct_on = calls.replaced((tuple(order), tuple(distinct_on)))
    return calls.above(tree), items, list(order), list(distinct_on)
