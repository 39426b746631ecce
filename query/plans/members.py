"""Conversions that a Cast cannot express, because the members of a family of types are equal in a plan.

name, "char", oid    take fewer values than text and bigint
stored regclass      the type of a column: it holds the oid, which outlasts a RENAME, and is shown as the name
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from msgspec.structs import replace

from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.plans import plan
from phantomdb.query.types.index import NARROW, STORED_NAMES
from phantomdb.query.values import MAX_DECIMAL_PRECISION, OID, TEXT, Kind, Type, array, decimal, record


class RowBuilder(Protocol):
    """The part of Builder, which imports this module, that takes rows apart and makes them."""

    def parts(self, value: plan.Expression) -> tuple[Sequence[plan.Expression], plan.Expression]: ...
    def resolve_type(self, expression: plan.Expression, /) -> plan.Expression: ...
    def row(self, type_: Type, fields: Sequence[plan.Expression], is_null: plan.Expression) -> plan.Expression: ...


def narrowed(value: plan.Expression, target: Type) -> plan.Expression | None:
    """Returns `value` as a name, a "char" or an oid. Returns None if an ordinary cast does all that is needed."""
    source = value.type
    if target.name not in NARROW or source.name == target.name or source.name in STORED_NAMES:
        return None
    is_number = source.kind is Kind.INT and source.is_primitive and target.name != "name"
    if not (is_number or source.kind is Kind.NULL or (source.family == "text" and source.name != "typeof")):
        return None
    if isinstance(value, plan.Literal):
        own = None if value.value is None else target.data_type.narrow(value.value, source)
        return None if is_number and own == value.value else plan.Literal(target, own)
    if isinstance(value, plan.Call) and target.name == "name" and value.overload.depends_on is Source.USER:
        return None  # a text here, which always fits
    return plan.Call(target, f"as {target.name}", (value,))


def by_oid(expression: plan.Expression, target: Type) -> plan.Expression | None:
    """A conversion to regclass and its like, or from them to a number, as calls: the name is looked up when the plan
    runs, and only if it is needed. None: it is another conversion."""
    source = expression.type
    if source.names_object and target.kind is Kind.INT:
        if isinstance(expression, plan.Call) and expression.name == source.name:
            return expression.arguments[0]
        return plan.Call(OID, source.name, (plan.Cast(TEXT, expression),))
    if source.names_object and target.names_object and source.name != target.name:  # overloads share their name
        number = by_oid(expression, OID)
        return None if number is None else by_oid(number, target)
    if not (target.names_object and source.is_primitive) or source.kind not in (Kind.INT, Kind.TEXT):
        return None
    if isinstance(expression, plan.Literal | plan.Parameter):
        expression = replace(expression, is_untyped=False)
    if source.kind is Kind.TEXT:
        expression = plan.Call(OID, target.name, (expression,))
    return plan.Call(target, target.name, (expression if expression.type == OID else plan.Cast(OID, expression),))


def numeric_as_text(expression: plan.Expression, target: Type, is_explicit: bool) -> plan.Expression:
    """A numeric as text, with each value's own scale where that is known: coalesce(price, 0) is 1.50, or 0."""

    def own(part: plan.Expression) -> plan.Expression:
        if isinstance(part, plan.Cast) and not part.is_explicit and part.argument.type.kind in (Kind.INT, Kind.DECIMAL):
            part = part.argument  # it was only widened
        return numeric_as_text(part, target, is_explicit)

    match expression:
        case plan.Call(operation=Operation.COALESCE):
            return plan.Call(target, "coalesce", tuple(map(own, expression.arguments)))
        case plan.Case():
            branches = tuple([(condition, own(value)) for condition, value in expression.branches])
            return plan.Case(target, branches, own(expression.default))
        case plan.Call(operation=Operation.ROUND, arguments=(number, plan.Literal(value=int() as digits))) if (
            number.type.precision is not None
        ):
            whole = max(number.type.precision - (number.type.scale or 0), 0) + 1
            if whole + max(digits, 0) <= MAX_DECIMAL_PRECISION:
                expression = plan.Cast(decimal(whole + max(digits, 0), max(digits, 0)), expression)
    return plan.Cast(target, expression, is_explicit)


def names_in(literal: plan.Literal, target: Type) -> list[str | None] | None:
    """The elements of a constant such as '{item}'::regclass[], which a definition resolves one by one. None: it is no
    such array of one dimension."""
    if target.element is None or not target.element.names_object or str(literal.value).count("{") != 1:
        return None
    from phantomdb.query.values.casts import cast  # it loads the code of every type

    names = cast(literal.value, TEXT, array(TEXT))
    return [None if name is None else str(name) for name in names] if isinstance(names, list) and names else None


def column_type(type_: Type) -> Type:
    """Returns the type of a column that is declared as regclass or its like."""
    return replace(OID, name=f"stored {type_.name}")


def shown_type(stored: Type) -> Type:
    """The inverse of column_type(). Any other type stays."""
    return Type(Kind.TEXT, name=STORED_NAMES[stored.name]) if stored.name in STORED_NAMES else stored


def shown(value: plan.Expression) -> plan.Expression:
    """Returns the name of the object for a stored regclass or its like, and any other value as it is."""
    type_ = shown_type(value.type)
    return value if type_ is value.type else plan.Call(type_, type_.name, (value,))


def has_stored_names(type_: Type) -> bool:
    return type_.name in STORED_NAMES if type_.composite is None else any(map(has_stored_names, type_.composite.types))


def shown_in_rows(builder: RowBuilder, value: plan.Expression) -> plan.Expression:
    """Returns shown() of the value, or of each field of a row."""
    if value.type.composite is None or not has_stored_names(value.type):
        return shown(value)
    fields, is_null = builder.parts(value)
    named = [shown_in_rows(builder, builder.resolve_type(field)) for field in fields]
    return builder.row(record(value.type.composite.names, [field.type for field in named]), named, is_null)


def with_names_shown(statement: plan.Query | plan.Change) -> plan.Query | plan.Change:
    """Returns the statement with shown() applied to the columns of its result."""
    if isinstance(statement, plan.Query):
        if not any(column.type.name in STORED_NAMES for column in statement.columns):
            return statement
        items = {column: _shown_item(plan.Item(column, column)) for column in statement.columns}
        columns = tuple([items[column].column for column in statement.columns])
        return replace(statement, plan=plan.Project(statement.plan, tuple(items.values())), columns=columns)
    if isinstance(statement, plan.Merge) or (returning := statement.returning) is None:
        return statement
    return replace(statement, returning=replace(returning, items=tuple(map(_shown_item, returning.items))))


def _shown_item(item: plan.Item) -> plan.Item:
    value = shown(item.expression)
    return item if value is item.expression else plan.Item(plan.extra_column(value.type, item.column.name), value)
