"""The ways in which rules go through a plan. Parts that do not change are kept, and their facts with them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import facts
from phantomdb.core.plans.rewrite import along, with_operands, with_parts


def with_plan(query: plan.Query, tree: plan.Node) -> plan.Query:
    return query if tree is query.plan else replace(query, plan=tree)


def transform_where(trait: int, tree: plan.Node, function: Callable[[Any], Any]) -> plan.Node:
    """As rewrite.transform, but it skips the parts that do not have the trait."""

    def changed(part: Any) -> Any:
        if part.__class__ is plan.Item and not facts(part.expression).traits & trait:
            return part
        if part.__class__ is tuple or not isinstance(part, plan.Part):
            return with_parts(part, changed)
        if not facts(part).traits & trait:
            return part
        if part.__class__ is plan.Call:
            return along(part, lambda call, first: function(with_operands(call, first, changed)))
        return function(with_parts(part, changed))

    result: plan.Node = changed(tree)
    return result
