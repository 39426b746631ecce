"""SET tags[2] = 'x', doc['a'] = '1', price.amount = 3: the current value of the column with one part changed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.binding.catalog_types import position_in
from phantomdb.frontends.sql.syntax.parse import text_of
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import INT, JSON, TEXT, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def type_of_part(whole: Type, steps: Sequence[pg.Node]) -> Type:
    """Returns the type of the value that is assigned to these subscripts and fields."""
    if not steps:
        return whole
    if (composite := whole.composite) is not None and "String" in steps[0] and text_of(steps[0]) in composite.names:
        return type_of_part(composite.types[composite.names.index(text_of(steps[0]))], steps[1:])
    if whole.element is not None and _leads_into_element(whole, steps):
        return type_of_part(whole.element, steps[1:])
    is_slice = any(step.get("A_Indices", {}).get("is_slice") for step in steps)
    return whole if is_slice or whole.element is None else whole.element


def _leads_into_element(whole: Type, steps: Sequence[pg.Node]) -> bool:
    """Returns whether the first step picks an element of an array, and the others a field or an element of it."""
    if whole.element is None or len(steps) < 2 or "A_Indices" not in steps[0] or steps[0]["A_Indices"].get("is_slice"):
        return False
    has_slice = any(step.get("A_Indices", {}).get("is_slice") for step in steps)
    return "String" in steps[1] or (whole.element.element is not None and not has_slice)


def with_subscripts(
    binder: BaseExpressionBinder, before: plan.Expression, steps: Sequence[pg.Node], value: plan.Expression, name: str
) -> plan.Expression:
    """Returns `before` with `value` at the subscripts and fields `steps` of column `name`. Raises FeatureNotSupported
    or UndefinedColumn if it has no such part."""
    builder, composite = binder.builder, before.type.composite
    if not steps:
        return builder.assign(value, before.type, name)
    if composite is not None and "String" in steps[0]:
        field = text_of(steps[0])
        changed = with_subscripts(binder, builder.field(before, field), steps[1:], value, name)
        return builder.row(
            before.type, [changed if other == field else builder.field(before, other) for other in composite.names]
        )
    if _leads_into_element(before.type, steps):
        element = builder.call("subscript", [before, builder.cast(binder.bind(steps[0]["A_Indices"]["uidx"]), INT)])
        changed = with_subscripts(binder, element, steps[1:], value, name)
        return rectangular(builder, with_subscripts(binder, before, steps[:1], changed, name))
    if any("A_Indices" not in step for step in steps):
        raise FeatureNotSupported(f'column "{name}" has no fields that could be assigned to')
    subscripts = [step["A_Indices"] for step in steps]
    if before.type.is_json and not any(subscript.get("is_slice") for subscript in subscripts):
        keys = [builder.cast(binder.bind(subscript["uidx"]), TEXT) for subscript in subscripts]
        return builder.call("with member", [before, builder.array(keys), builder.assign(value, JSON, name)])
    if before.type.element is None and len(subscripts) == 1 and not subscripts[0].get("is_slice"):
        # a type with subscripts of its own defines these two functions
        key = position_in(builder, before.type, binder.bind(subscripts[0]["uidx"]))
        element_type = builder.call("subscript", [before, key]).type
        return builder.call("with element", [before, key, builder.assign(value, element_type, name)])
    if before.type.element is None or len(subscripts) > 1:
        raise FeatureNotSupported(f'column "{name}" takes a subscript for each of its dimensions, or one slice')
    (subscript,) = subscripts
    high = (
        position_in(builder, before.type, builder.cast(binder.bind(subscript["uidx"]), INT))
        if "uidx" in subscript
        else builder.call("cardinality", [before])
    )
    if not subscript.get("is_slice"):
        return builder.call("with element", [before, high, builder.assign(value, before.type.element, name)])
    low = (
        position_in(builder, before.type, binder.bind(subscript["lidx"])) if "lidx" in subscript else builder.literal(1)
    )
    low = builder.cast(low, INT)
    return builder.call("with slice", [before, low, high, builder.assign(value, before.type, name)])


def rectangular(builder: Builder, collected: plan.Expression) -> plan.Expression:
    """Returns an array that was collected or changed, with a check of its dimensions if it has several."""
    element = collected.type.element
    return collected if element is None or element.element is None else builder.call("rectangular", [collected])
