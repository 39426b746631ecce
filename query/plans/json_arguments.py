"""Prepares the arguments of to_json() and its kin where their type alone does not say how they are written.

That is so under IntervalStyle, bytea_output and extra_float_digits, and for a stored regclass, which shows its name.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Like, Resolved
from phantomdb.query.plans import members, plan
from phantomdb.query.types.index import STORED_NAMES
from phantomdb.query.values import Kind, Type, record

if TYPE_CHECKING:
    from phantomdb.query.types.styles import Styles


class _Builder(members.RowBuilder, Protocol):
    styles: Styles | None

    def styled(self, value: plan.Expression, *, by_element: bool) -> plan.Expression: ...
    def cast(self, expression: plan.Expression, target: Type) -> plan.Expression: ...


def writes_json(resolved: Resolved) -> bool:
    """Whether a function whose result is json or jsonb makes it of values of any type."""
    declared = resolved.declared
    return Like.ANY in declared.arguments or (
        declared.operation is Operation.WRITE_JSON and Like.ARRAY in declared.arguments
    )


def prepared(builder: _Builder, value: plan.Expression) -> plan.Expression:
    """The value as JSON shows it. Dates keep the form of ISO 8601, and floats stay numbers."""
    type_, styles = value.type, builder.styles
    if not (members.has_stored_names(type_) or (styles and type_.data_type.styled_format(styles._replace(date="ISO")))):
        return value
    if type_.composite is not None:
        fields, is_null = builder.parts(value)
        shown = [prepared(builder, builder.resolve_type(field)) for field in fields]
        return builder.row(record(type_.composite.names, [field.type for field in shown]), shown, is_null)
    if type_.name in STORED_NAMES or type_.innermost.composite:
        return members.shown(value)
    text = builder.styled(value, by_element=True)
    return builder.cast(text, type_) if type_.innermost.kind is Kind.FLOAT else text
