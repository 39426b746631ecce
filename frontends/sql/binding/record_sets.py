"""Members of documents as typed columns.

    jsonb_to_record(document) AS r(a int, b text)        jsonb_populate_record(NULL::person, document)
    jsonb_to_recordset(array) AS r(a int, b text)        jsonb_populate_recordset(NULL::person, array)

In place of NULL may stand a row, whose fields are kept where the document has no member of their name.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.datatypes import type_of
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.binding.set_returning import bind_set_call
from phantomdb.frontends.sql.syntax.parse import Node
from phantomdb.plugin.errors import DatatypeMismatch, FeatureNotSupported, UndefinedFunction
from phantomdb.plugin.plans import plan
from phantomdb.plugin.values import BOOL, JSON, TEXT, Composite, Kind, Type, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.plugin.plans import Builder

POPULATING_SEVERAL = {"jsonb_populate_recordset", "json_populate_recordset"}
POPULATING = POPULATING_SEVERAL | {"jsonb_populate_record", "json_populate_record"}
TYPING_SEVERAL = {"jsonb_to_recordset", "json_to_recordset"}
TYPING = TYPING_SEVERAL | {"jsonb_to_record", "json_to_record"}


def bind(
    builder: Builder,
    names: Names,
    function: str,
    arguments: list[plan.Expression],
    definitions: list[Node],
    position: int | None,
) -> tuple[plan.Project, NamedColumns]:
    """The rows of the function, with the columns that are defined after it. FeatureNotSupported: it takes none."""
    if function not in TYPING and builder.kind_of(function, len(arguments)) is None:
        raise UndefinedFunction(f"function {function} does not exist", position=position)
    if function not in TYPING or len(arguments) != 1:
        raise FeatureNotSupported(f"a list of column definitions behind {function}", position=position)
    columns = [
        (column["colname"], names.collated(type_of(column["typeName"], names), column))
        for column in [definition["ColumnDef"] for definition in definitions]
    ]
    return _members(builder, arguments[0], columns, function in TYPING_SEVERAL, position)


def populated(
    builder: Builder, function: str, base: plan.Expression, document: plan.Expression, position: int | None
) -> tuple[plan.Project, NamedColumns]:
    """The rows of the type of `base`, whose fields fill in for members that are missing."""
    row = _row_type(function, base, position)
    return _members(
        builder, document, list(zip(row.names, row.types, strict=True)), function in POPULATING_SEVERAL, position, base
    )


def populated_value(
    binder: BaseExpressionBinder, function: str, arguments: list[Node], position: int | None
) -> plan.Expression:
    """The same in an expression: a row."""
    builder, (base, source) = binder.builder, binder.bind_all(arguments)
    row, document = _row_type(function, base, position), builder.cast(source, JSON, position=position)
    if function in POPULATING_SEVERAL:
        document = bind_set_call(binder, "jsonb_array_elements", [document], position)
    is_null = plan.Call(BOOL, "and", (builder.parts(base).is_null, plan.Call(BOOL, "is null", (document,))))
    return builder.row(
        base.type,
        [_field(builder, document, name, type_, base) for name, type_ in zip(row.names, row.types, strict=True)],
        is_null,
    )


def _row_type(function: str, base: plan.Expression, position: int | None) -> Composite:
    if base.type.composite is None:
        raise DatatypeMismatch(f"first argument of {function} must be a row type", position=position)
    return base.type.composite


def _field(
    builder: Builder, document: plan.Expression, name: str, type_: Type, base: plan.Expression | None
) -> plan.Expression:
    member = _member(builder, document, name, type_)
    if base is None or base == plan.Literal(base.type, None):
        return member
    is_there = builder.call("?", [document, plan.Literal(TEXT, name)])
    return plan.Case(type_, ((is_there, member),), builder.cast(builder.field(base, name), type_))


def _members(
    builder: Builder,
    source: plan.Expression,
    columns: Sequence[tuple[str, Type]],
    are_several: bool,
    position: int | None,
    base: plan.Expression | None = None,
) -> tuple[plan.Project, NamedColumns]:
    document = builder.column(JSON, "value")
    source = builder.cast(source, JSON, position=position)
    rows: plan.Node = (
        plan.TableFunction("jsonb_array_elements", (source,), (document,))
        if are_several
        else plan.Project(plan.Values((), ((),)), (plan.Item(document, source),))
    )
    items = [
        plan.Item(builder.column(type_, name), _field(builder, document, name, type_, base)) for name, type_ in columns
    ]
    return plan.Project(rows, tuple(items)), [(item.column.name, item.column) for item in items]


def _member(builder: Builder, document: plan.Expression, name: str, type_: Type) -> plan.Expression:
    key = plan.Literal(TEXT, name)
    if type_.kind is Kind.JSON or type_.composite is not None:
        value = builder.call("->", [document, key])
        is_null = plan.Call(BOOL, "is null", (builder.call("->>", [document, key]),))
        if type_.composite is None:
            return plan.Case(type_, ((is_null, plan.Literal(type_, None)),), value)
        fields = zip(type_.composite.names, type_.composite.types, strict=True)
        return builder.row(type_, [_member(builder, value, *field) for field in fields], is_null)
    if type_.element is None:
        return builder.cast(builder.call("->>", [document, key]), type_)
    member = builder.call("->", [document, key])
    text = builder.column(TEXT, name)
    item = plan.Item(builder.column(type_.element, name), builder.cast(text, type_.element))
    is_array = builder.compare("=", builder.call("jsonb_typeof", [member]), plan.Literal(TEXT, "array"))
    there = builder.case([(is_array, member)], None)  # the subquery may be computed for all rows
    elements = plan.Project(plan.TableFunction("jsonb_array_elements_text", (there,), (text,)), (item,))
    return builder.case(
        [(is_array, plan.Subquery(array(type_.element), plan.SubqueryKind.ARRAY, elements, (item.column,)))], None
    )
