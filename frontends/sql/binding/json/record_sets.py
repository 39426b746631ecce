"""Members of documents as typed columns.

    jsonb_to_record(document) AS r(a int, b text)        jsonb_populate_record(NULL::person, document)
    jsonb_to_recordset(array) AS r(a int, b text)        jsonb_populate_recordset(NULL::person, array)

In place of NULL may stand a row, whose fields are kept where the document has no member of their name.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import repeat
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.datatypes import domain_of, name_of_type, type_of
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.frontends.sql.binding.scope import NamedColumns
from phantomdb.frontends.sql.binding.set_returning import bind_set_call
from phantomdb.frontends.sql.binding.subscripts import rectangular
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.errors import DatatypeMismatch, FeatureNotSupported, SyntaxFailure, UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, facts
from phantomdb.query.values import BOOL, JSON, JSON_TEXT, TEXT, Composite, Type, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.plans.builder import Builder

POPULATING_SEVERAL = {"jsonb_populate_recordset", "json_populate_recordset"}
POPULATING = POPULATING_SEVERAL | {"jsonb_populate_record", "json_populate_record"}
TYPING_SEVERAL = {"jsonb_to_recordset", "json_to_recordset"}
TYPING = TYPING_SEVERAL | {"jsonb_to_record", "json_to_record"}


def bind(
    builder: Builder,
    names: Names,
    function: str,
    arguments: list[plan.Expression],
    definitions: list[pg.Node],
    position: int | None,
) -> tuple[plan.Project, NamedColumns]:
    """Returns the rows of the function, with the columns that are defined after it. Raises FeatureNotSupported if it
    takes none."""
    if function not in TYPING and builder.kind_of(function, len(arguments)) is None:
        raise UndefinedFunction(f"function {function} does not exist", position=position)
    if function not in TYPING or len(arguments) != 1:
        raise FeatureNotSupported(f"a list of column definitions behind {function}", position=position)
    document = _document(builder, function, arguments[0], position)
    rows, columns = _members(builder, document, _defined(names, definitions), function in TYPING_SEVERAL)
    return _as_defined(names, rows, definitions), columns


def _as_defined(names: Names, rows: plan.Project, definitions: list[pg.Node]) -> plan.Project:
    """Has each column tested against the domain in its definition, and against those of its fields."""
    from phantomdb.query.catalog.types.domain_values import within_domains  # a first statement does not load it

    domains = [domain_of(definition["ColumnDef"]["typeName"], names) for definition in definitions]
    items = [
        plan.Item(item.column, within_domains(names.catalog, item.expression, domain.id if domain else None))
        for item, domain in zip(rows.items, domains, strict=True)
    ]
    return plan.Project(rows.input, tuple(items))


def _defined(names: Names, definitions: list[pg.Node]) -> list[tuple[str, Type]]:
    return [
        (column["colname"], names.collated(type_of(column["typeName"], names), column))
        for column in [definition["ColumnDef"] for definition in definitions]
    ]


def populated(
    binder: BaseExpressionBinder,
    function: str,
    arguments: list[pg.Node],
    definitions: list[pg.Node],
    position: int | None,
) -> tuple[plan.Project, NamedColumns]:
    """Returns the rows of the type of the first argument, whose fields fill in for members that are missing. If that
    type has no name, the definitions give the columns."""
    builder, defined = binder.builder, _defined(binder.queries.names, definitions)
    are_several = function in POPULATING_SEVERAL
    if _is_any_record(arguments[0]):
        if not defined:
            raise SyntaxFailure(f"a column definition list is required for {function} of a record", position=position)
        document = _document(builder, function, binder.bind(arguments[1]), position)
        rows, columns = _members(builder, document, defined, are_several)
        return _as_defined(binder.queries.names, rows, definitions), columns
    base, source = binder.bind_all(arguments)
    row = _row_type(function, base, position)
    if defined and row.id:
        raise SyntaxFailure(f"a column definition list is redundant for a row of type {row.name}", position=position)
    if defined and list(row.types) != [type_ for _, type_ in defined]:
        raise DatatypeMismatch("function return row and query-specified return row do not match", position=position)
    fields = list(zip(row.names, row.types, strict=True))
    rows, columns = _members(builder, _document(builder, function, source, position), fields, are_several, base)
    tested = _within_domains(binder.queries.names.catalog, [item.expression for item in rows.items], row)
    rows = plan.Project(rows.input, tuple(map(plan.Item, [item.column for item in rows.items], tested)))
    return rows, [(name, column) for (name, _), (_, column) in zip(defined or fields, columns, strict=True)]


def _within_domains(catalog: Catalog, fields: list[plan.Expression], row: Composite) -> list[plan.Expression]:
    """Has each field tested against its domain."""
    from phantomdb.query.catalog.types.domain_values import within_domains  # a first statement does not load it

    current = catalog.get(row.id)
    if not isinstance(current, Composite):
        return fields
    return list(map(partial(within_domains, catalog), fields, current.domains or repeat(None)))


def _is_any_record(node: pg.Node) -> bool:
    """Returns whether it is NULL::record, which tells no fields."""
    cast = node.get("TypeCast")
    return (
        cast is not None and name_of_type(cast["typeName"]) == "record" and "isnull" in cast["arg"].get("A_Const", ())
    )


def populated_value(
    binder: BaseExpressionBinder, function: str, arguments: list[pg.Node], position: int | None
) -> plan.Expression:
    """Binds jsonb_populate_record() and its like in an expression, where the value is a row."""
    if _is_any_record(arguments[0]):
        raise FeatureNotSupported(f"could not determine row type for result of {function}", position=position)
    builder, (base, source) = binder.builder, binder.bind_all(arguments)
    row, document = _row_type(function, base, position), _document(builder, function, source, position)
    if function in POPULATING_SEVERAL:
        document = bind_set_call(binder, _function("array_elements", document), [document], position)
    elif facts(document).traits & EFFECTS:
        raise FeatureNotSupported(
            f"{function}() would repeat the effects of its argument for each field; call it in FROM", position=position
        )
    is_null = plan.Call(BOOL, "and", (builder.parts(base).is_null, plan.Call(BOOL, "is null", (document,))))
    fields = [_field(builder, document, name, type_, base) for name, type_ in zip(row.names, row.types, strict=True)]
    return builder.row(base.type, _within_domains(binder.queries.names.catalog, fields, row), is_null)


def _document(builder: Builder, function: str, source: plan.Expression, position: int | None) -> plan.Expression:
    """Returns the argument as json or as jsonb, whichever the function reads."""
    reads_text = function.startswith("json_") and json_calls.reads_text(builder, source)
    return builder.cast(source, JSON_TEXT if reads_text else JSON, position=position)


def _function(name: str, document: plan.Expression) -> str:
    return f"json_{name}" if document.type == JSON_TEXT else f"jsonb_{name}"


def _row_type(function: str, base: plan.Expression, position: int | None) -> Composite:
    if base.type.composite is None:
        raise DatatypeMismatch(f"first argument of {function} must be a row type", position=position)
    return base.type.composite


def _field(
    builder: Builder, document: plan.Expression, name: str, type_: Type, base: plan.Expression | None
) -> plan.Expression:
    key = plan.Literal(TEXT, name)
    part, text = builder.call("->", [document, key]), builder.call("->>", [document, key])
    if base is None or base == plan.Literal(base.type, None):
        return _typed(builder, part, text, type_)
    before = builder.cast(builder.field(base, name), type_)
    is_there = builder.call("is not null", [part])
    return plan.Case(type_, ((is_there, _typed(builder, part, text, type_, before)),), before)


def _members(
    builder: Builder,
    source: plan.Expression,
    columns: Sequence[tuple[str, Type]],
    are_several: bool,
    base: plan.Expression | None = None,
) -> tuple[plan.Project, NamedColumns]:
    document = builder.column(source.type, "value")
    rows: plan.Node = (
        plan.TableFunction(_function("array_elements", source), (source,), (document,))
        if are_several
        else plan.Project(plan.Values((), ((),)), (plan.Item(document, source),))
    )
    items = [
        plan.Item(builder.column(type_, name), _field(builder, document, name, type_, base)) for name, type_ in columns
    ]
    return plan.Project(rows, tuple(items)), [(item.column.name, item.column) for item in items]


def _typed(
    builder: Builder, part: plan.Expression, text: plan.Expression, type_: Type, base: plan.Expression | None = None
) -> plan.Expression:
    """Returns a part of a document as a value of the type. `text`: the part as ->> gives it. `base`: a row whose fields
    fill in for missing members."""
    is_null = plan.Call(BOOL, "is null", (text,))
    if type_.is_json:
        return plan.Case(type_, ((is_null, plan.Literal(type_, None)),), builder.cast(part, type_))
    if type_.composite is None and type_.element is None:
        # unlike a cast, it does not cut a text that is too long
        return builder.assign(text, type_, "") if type_.is_text else builder.cast(text, type_)
    kind = builder.call(_function("typeof", part), [part])
    if type_.composite is not None:
        fields = zip(type_.composite.names, type_.composite.types, strict=True)
        value = builder.row(type_, [_field(builder, part, name, field, base) for name, field in fields])
        is_object = builder.compare("=", kind, plan.Literal(TEXT, "object"))
        return plan.Case(type_, ((is_object, value),), builder.cast(text, type_))  # a string is the text of a row
    assert type_.element is not None
    is_array = builder.compare("=", kind, plan.Literal(TEXT, "array"))
    there = builder.case([(is_array, part)], None)  # the subquery may be computed for all rows
    element = builder.column(part.type, "value")
    as_text = builder.call("#>>", [element, plan.Literal(array(TEXT), [])])
    item = plan.Item(builder.column(type_.element, "value"), _typed(builder, element, as_text, type_.element))
    elements = plan.Project(plan.TableFunction(_function("array_elements", part), (there,), (element,)), (item,))
    items = rectangular(builder, plan.Subquery(type_, plan.SubqueryKind.ARRAY, elements, (item.column,)))
    if type_.element.element is not None:
        items = builder.call("without empty dimensions", [items])
    return builder.case(
        [(is_array, items)], builder.cast(builder.case([(is_array, builder.literal(None))], text), type_)
    )
