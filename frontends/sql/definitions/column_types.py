"""ALTER TABLE ... ALTER COLUMN ... [SET DATA] TYPE type [COLLATE name] [USING expression].

The statement rewrites all rows in its transaction, unless the new type holds every value of the old one in the same
form (a longer varchar, bigint for integer, ...). It binds the default, checks and indexes of the column again over the
new type. It fails if a view or a generated column uses the column."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.datatypes import domain_of, element_domain_of, is_serial, name_of_type, stored_type
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.columns import plain_collation
from phantomdb.frontends.sql.definitions.filled import next_value, with_sequences
from phantomdb.frontends.sql.definitions.nodes import Written, column_of, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.resolving.rebinding import bound_again
from phantomdb.frontends.sql.syntax.parse import names_of, nodes_in
from phantomdb.query import context
from phantomdb.query.catalog import alteration
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import without_null_default
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import Check, Column, Index, IndexColumn, StoredExpression, Table
from phantomdb.query.catalog.partitions.definition import require_free_column
from phantomdb.query.catalog.triggers import uses_column
from phantomdb.query.catalog.types.domains import default_of, with_domain_checks, without_domain_checks
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    DatatypeMismatch,
    DependentObjects,
    FeatureNotSupported,
    InvalidDefinition,
    QueryError,
    UndefinedObject,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def readers_first(table: Table, commands: list[pg.AlterTableCmd]) -> list[pg.AlterTableCmd]:
    """Returns the commands of one ALTER TABLE in an order in which each USING still finds the old values of the other
    columns. Raises FeatureNotSupported if there is none."""
    changes = [command for command in commands if command["subtype"] == "AT_AlterColumnType"]
    ordered = [command for command in commands if command["subtype"] != "AT_AlterColumnType"]
    waiting = [(command, _read_columns(table, command) - {command["name"]}) for command in changes]
    while waiting:
        needed = {name for _, read in waiting for name in read}
        ready = [command for command, _ in waiting if command["name"] not in needed]
        if not ready:
            raise FeatureNotSupported(
                "columns whose USING clauses read each other cannot change their types in one statement; copy one of "
                "them to a new column first"
            )
        ordered += ready
        waiting = [(command, read) for command, read in waiting if command["name"] in needed]
    return ordered


def _read_columns(table: Table, command: pg.AlterTableCmd) -> set[str]:
    """The columns that USING reads, also as parts of the whole row or through a generated column."""
    read: set[int] = set()
    for node in nodes_in(command["def"]["ColumnDef"].get("raw_default", {})):
        if "ColumnRef" in node:
            named = table.column(names_of(node["ColumnRef"]["fields"])[-1])
            for column in table.columns if named is None else [named]:
                read |= {column.id, *columns_of(column.generated)}
    return {column.name for column in table.columns if column.id in read}


def change_type(ddl: DdlContext, catalog: Catalog, table: int, name: str, node: pg.ColumnDef) -> Change:
    """Gives column `name` the type in `node`. Raises UndefinedColumn, UndefinedObject, DatatypeMismatch, and all errors
    of alteration.change_type()."""
    only(ddl, node, "typeName", "collClause", "raw_default")
    if is_serial(node["typeName"]):
        raise UndefinedObject(
            f'type "{name_of_type(node["typeName"])}" does not exist', position=node["typeName"].get("location")
        )
    of, queries = catalog.table(table), ddl.queries
    type_ = ddl.names.collated(stored_type(node["typeName"], ddl.names, tests_elements=True), node)
    collation = plain_collation(type_, node)
    column = column_of(of, name)
    declared = domain_of(node["typeName"], ddl.names), element_domain_of(node["typeName"], ddl.names)
    domain, of_elements = (None if item is None else item.id for item in declared)
    require_free_column(catalog, table, name, "alter")
    if trigger := next((trigger for trigger in of.triggers if uses_column(trigger, column.id)), None):
        raise DependentObjects(
            f"cannot alter type of a column used in a trigger definition: {trigger.name}; drop it "
            "first, and create it again"
        )
    is_moved = (column.domain, column.element_domain) != (domain, of_elements) or (
        domain is None and column.type != type_
    )
    if is_moved:  # the new domain's conditions and default replace the old one's
        has_own = column.generated or column.sequence or column.default != default_of(catalog, column.domain)
        default = column.default if has_own else default_of(catalog, domain)
        of = replace(
            without_domain_checks(of, column),
            columns=tuple(
                [
                    replace(other, domain=domain, element_domain=of_elements, default=default)
                    if other is column
                    else other
                    for other in of.columns
                ]
            ),
        )
        catalog, column = catalog.with_object(of), column_of(of, name)
    changed = replace(_with_type(queries.builder, catalog, column, type_), collation=collation)
    after = replace(of, columns=tuple([changed if other is column else other for other in of.columns]))
    columns, again = x.Columns.of(after), partial(bound_again, ddl.names_in(catalog), of)
    if column.generated is not None:
        if "raw_default" in node:
            raise InvalidDefinition("cannot specify USING when altering type of generated column", column=name)
        generated = again(column.generated, partial(x.generated, type_=type_, name=name, columns=columns))
        retyped = [replace(other, generated=generated) if other.id == column.id else other for other in after.columns]
        after = replace(after, columns=tuple(retyped))

    def names_it(expression: StoredExpression | None) -> bool:
        return column.id in columns_of(expression)

    def rebound_check(check: Check) -> Check:
        if not names_it(check.condition) or check.domain is not None or check.partition is not None:
            return check
        return replace(check, condition=again(check.condition, partial(x.condition, columns=columns, clause=x.CHECK)))

    def rebound_part(part: IndexColumn) -> IndexColumn:
        if part.expression is None or not names_it(part.expression):
            return part
        return replace(part, expression=again(part.expression, partial(x.indexed, columns=columns)))

    def rebound_index(index: Index) -> Index:
        if index.partition is not None:  # core refuses if its expressions use the column
            return index
        predicate = index.predicate
        if predicate is not None and names_it(predicate):
            predicate = again(predicate, partial(x.condition, columns=columns, clause=x.PREDICATE))
        return replace(index, columns=tuple(map(rebound_part, index.columns)), predicate=predicate)

    after = replace(after, checks=tuple(map(rebound_check, of.checks)), indexes=tuple(map(rebound_index, of.indexes)))
    using = Written.behind_word(ddl.statement, node["raw_default"]) if "raw_default" in node else None
    queries.builder.styles = context.styles()  # only for the conversion, which is not stored
    conversion = _conversion(queries, of, column, type_, using)
    queries.builder.styles = None
    change = alteration.change_type(catalog, after, column, conversion)
    change = with_sequences(ddl.names, table, change)
    if not is_moved:
        return change
    checked = with_domain_checks(change.catalog, table, column.id)
    return change._replace(catalog=checked.catalog, work=(*change.work, *checked.work))


def _with_type(builder: Builder, catalog: Catalog, column: Column, type_: Type) -> Column:
    """Returns the column with its new type. Its default no longer passes through the old type, which would cut now()
    to a date, for example. Only integers are tied to a sequence; other types get a default that calls it."""
    column = without_null_default(column)  # earlier releases stored it
    if column.sequence is not None and not column.identity and type_.kind is not Kind.INT:
        column = replace(column, default=column.default or next_value(catalog, column.sequence), sequence=None)

    def assigned(value: plan.Expression) -> plan.Expression:
        while isinstance(value, plan.Cast) and not value.is_explicit:
            value = value.argument
        return builder.assign(value, type_, column.name)

    try:
        return replace(column, type=type_, default=column.default and column.default.changed(assigned))
    except QueryError:
        raise DatatypeMismatch(
            f'default for column "{column.name}" cannot be cast automatically to type {type_}', column=column.name
        ) from None


def _conversion(
    queries: BaseQueryBinder, table: Table, column: Column, type_: Type, using: Written | None
) -> StoredExpression:
    """Returns the new value of the column, over the old columns of the row."""
    builder = queries.builder
    if using is not None:
        stored = x.converted(queries, using, x.Columns.of(table))
        return StoredExpression(stored.text, builder.assign(stored.bound, type_, column.name, using.position))
    try:
        return StoredExpression("", builder.assign(x.plan_column(column), type_, column.name))
    except DatatypeMismatch:
        raise DatatypeMismatch(
            f'column "{column.name}" cannot be cast automatically to type {type_}; add USING {column.name}::{type_}',
            column=column.name,
        ) from None
