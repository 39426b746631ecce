"""Calls with effects are made as often as in PostgreSQL.

Those of a SELECT list come after ORDER BY, so they are made in the order of the result, and only for the rows that a
LIMIT asks for. The volatile inputs of FULL JOIN and of grouping sets, which the row executor reads several times,
become queries of WITH, whose rows it keeps.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction, conjuncts, filtered
from phantomdb.query.plans.facts import EFFECTS, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, references
from phantomdb.query.values import BOOL


def place_effects(query: plan.Query) -> plan.Query:
    placed = transform_where(VOLATILE, query.plan, lambda part: _postponed(_read_once(_for_each_pair(part))))
    return with_plan(query, placed)


def _for_each_pair(part: object) -> object:
    """Moves the volatile conditions of an inner join above it, where no executor tests them on one side alone."""
    if not isinstance(part, plan.Join) or part.kind is not plan.JoinKind.INNER:
        return part
    volatile = [term for term in conjuncts(part.condition) if facts(term).traits & VOLATILE and not facts(term).columns]
    others = [term for term in conjuncts(part.condition) if term not in volatile]
    return filtered(replace(part, condition=conjunction(others)), volatile) if volatile else part


def _read_once(part: Any) -> object:
    is_full = isinstance(part, plan.Join) and part.kind is plan.JoinKind.FULL
    has_sets = isinstance(part, plan.Aggregate) and (part.sets or part.grouping)
    names = ("left", "right") if is_full else ("input",) if has_sets else ()
    tables = []
    for name in names:
        node = getattr(part, name)
        if facts(node).traits & VOLATILE:
            columns, number = outputs(node), plan.extra_column(BOOL).id  # a number that no other table has
            copies = tuple([plan.extra_column(column.type) for column in columns])
            tables.append(plan.CommonTable(number, plan.Project(node, tuple(map(plan.Item, copies, columns))), copies))
            part = replace(part, **{name: plan.CommonScan(number, columns)})
    return plan.With(tuple(tables), part) if tables else part


def _after_distinct(part: plan.Distinct) -> plan.Node:
    """DISTINCT ON, with the effects of its SELECT list only for the rows that it keeps."""
    keys = *part.order_by, *[plan.SortKey(key, False, False) for key in part.on or ()]
    match after_sort(plan.Sort(part.input, keys), EFFECTS):
        case plan.Project(input=plan.Sort(input=below), items=items):
            return plan.Project(replace(part, input=below, columns=outputs(below)), items)
    return part


def _postponed(part: object) -> object:
    if isinstance(part, plan.Distinct) and part.on is not None and part.order_by:
        return _after_distinct(part)
    if not isinstance(part, plan.Sort | plan.Limit) or not isinstance(below := part.input, plan.Project):
        return part
    if not facts(part).traits & EFFECTS:
        return part
    if isinstance(part, plan.Limit):  # WITH TIES needs its Sort right below
        return plan.Project(replace(part, input=below.input), below.items) if part.with_ties else part
    return after_sort(part, EFFECTS)


def after_sort(part: plan.Sort, traits: int) -> plan.Node:
    """The sort, with those items of the SELECT list below it that have one of `traits` computed afterwards."""
    return items_after_sort(part, lambda expression: bool(facts(expression).traits & traits))


def items_after_sort(part: plan.Sort, is_late: Callable[[plan.Expression], bool]) -> plan.Node:
    """after_sort() for any choice of items. The keys of the sort stay below it."""
    if not isinstance(below := part.input, plan.Project):
        return part
    keys = references(part.keys)
    late = [item for item in below.items if is_late(item.expression) and item.column.id not in keys]
    if not late:
        return part
    early = [item for item in below.items if item not in late]
    needed = references(tuple([item.expression for item in late])) - {item.column.id for item in early}
    early += [plan.Item(column, column) for column in outputs(below.input) if column.id in needed]
    return plan.Project(
        plan.Sort(plan.Project(below.input, tuple(early)), part.keys),
        tuple([item if item in late else plan.Item(item.column, item.column) for item in below.items]),
    )
