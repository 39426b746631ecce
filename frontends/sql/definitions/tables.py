"""CREATE TABLE in its forms, and CREATE COLLECTION.

CREATE TABLE [IF NOT EXISTS] name ( column | constraint | LIKE table [INCLUDING ...] , ... )
CREATE TABLE [IF NOT EXISTS] name [(a, b)] AS query [WITH [NO] DATA]        SELECT ... INTO name ...
CREATE COLLECTION [IF NOT EXISTS] name [WITH (validator = 'JSON Schema')]
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.core.errors import PhantomError
from phantomdb.frontends.sql.binding.datatypes import type_of
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.columns import bind_column, bind_constraint, own_constraints
from phantomdb.frontends.sql.definitions.exclusions import bind_constraint_of, is_exclusion
from phantomdb.frontends.sql.definitions.filled import next_value, with_sequences
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only, option_text, options
from phantomdb.frontends.sql.definitions.sharding import sharded, take_clause
from phantomdb.frontends.sql.definitions.steps import DdlContext, Fill
from phantomdb.frontends.sql.definitions.storage_parameters import bind_storage, with_storage
from phantomdb.frontends.sql.partitions.clauses import partitioned
from phantomdb.frontends.sql.syntax.parse import kind_of, location_of, names_of
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import (
    CheckDefinition,
    ConstraintDefinition,
    IndexDefinition,
    KeyDefinition,
    add_constraint,
    set_index_state,
)
from phantomdb.query.catalog.definition import (
    ColumnDefinition,
    SequenceDefinition,
    TableDefinition,
    collection,
    create_table,
)
from phantomdb.query.catalog.objects import (
    ROW_ID,
    TEMPORARY_SCHEMA,
    Column,
    IndexState,
    Schema,
    StorageParameters,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.partitions.shown import as_table
from phantomdb.query.catalog.types.composites import composite_of, obstacle_to_storing
from phantomdb.query.catalog.work import Change, EndAtCommit
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidDefinition,
    InvalidParameterValue,
    SyntaxFailure,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.declared_types import declared_types
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.tables.collections import compile_validator, validator_document
from phantomdb.query.values import RECORD, TEXT, Type, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

# The options of INCLUDING, in the order of the parser's bits. COMPRESSION, STATISTICS and STORAGE have nothing to copy.
_LIKE_OPTIONS = ("COMMENTS", "COMPRESSION", "CONSTRAINTS", "DEFAULTS", "GENERATED", "IDENTITY", "INDEXES")


class _TableParts(Struct):
    """The definition of a table while it is put together."""

    columns: list[ColumnDefinition] = field(default_factory=list)
    constraints: list[ConstraintDefinition] = field(default_factory=list)
    indexes: list[IndexDefinition] = field(default_factory=list)


def bind_create_table(
    ddl: DdlContext,
    node: pg.CreateStmt,
    *,
    bind_partition: Callable[[DdlContext, pg.CreateStmt, int, str, StorageParameters], None],
) -> None:
    """Binds CREATE TABLE and CREATE COLLECTION. `bind_partition` takes PARTITION OF, with the schema and the name."""
    node, hashed = (node, []) if "partbound" in node else take_clause(node, ddl.notice)
    only(
        ddl,
        node,
        "relation",
        "tableElts",
        "if_not_exists",
        "options",
        "oncommit",
        "partspec",
        *["inhRelations", "partbound"] * ("partbound" in node),
    )
    settings = options(node.get("options", ())).values()
    if (target := free_name(ddl, node["relation"], node)) is None:
        return
    schema, name = target
    if ddl.statement.is_collection:
        validator = next(map(read_validator, settings), "")
        ddl.add(sharded(lambda catalog: create_table(catalog, schema, collection(name, validator)), hashed))
        return
    storage = bind_storage(ddl, settings)
    elements = node.get("tableElts", [])
    if "partbound" in node:
        bind_partition(ddl, node, schema, name, storage)
        return

    def create(catalog: Catalog) -> Change:
        change = with_storage(_create(ddl, catalog, schema, name, elements), storage)
        return partitioned(ddl, node["partspec"], change) if "partspec" in node else change

    ddl.add(ending(schema, node, sharded(create, hashed)))


def read_validator(option: pg.DefElem) -> str:
    """Reads validator = 'JSON Schema', or a validator of MongoDB. Raises InvalidParameterValue if it is neither."""
    position = option.get("location")
    if option["defname"] != "validator":
        raise InvalidParameterValue("the option of a collection is validator", position=position)
    try:
        validator = json.dumps(validator_document(option_text(option)))
        compile_validator(validator)
    except (ValueError, TypeError, PhantomError) as error:
        raise InvalidParameterValue(
            f"a validator is a JSON Schema, which is a JSON object: {error}", position=position
        ) from None
    return validator


def free_name(
    ddl: DdlContext,
    relation: pg.RangeVar,
    node: pg.CreateStmt | pg.CreateTableAsStmt | pg.CreateSeqStmt | pg.ViewStmt,
    *,
    is_temporary: bool = False,
) -> tuple[int, str] | None:
    """Returns (schema, name) of a new relation. If the name is taken and the statement says IF NOT EXISTS, it leaves a
    notice and returns None. Raises InvalidDefinition."""
    name, persistence = QualifiedName.of(ddl.names, relation), relation["relpersistence"]
    if persistence == "u":
        ddl.notice("UNLOGGED has no effect here")
    if is_temporary or persistence == "t" or is_in_temporary_schema(ddl, name):
        if name.schema not in ("", TEMPORARY_SCHEMA):
            raise InvalidDefinition("cannot create temporary relation in non-temporary schema", position=name.position)
        schema = temporary_schema(ddl)
    else:
        schema = ddl.names.creation_schema(name.schema, name.position).id
    if node.get("if_not_exists") and ddl.names.catalog.is_taken(schema, name.name):
        ddl.notice(f'relation "{name.name}" already exists, skipping')
        return None
    return schema, name.name


def is_in_temporary_schema(ddl: DdlContext, name: QualifiedName) -> bool:
    """Returns whether a new object goes to pg_temp: by its name, or since the search path names that schema and no
    other."""
    if name.schema:
        return name.schema == TEMPORARY_SCHEMA
    schemas = {ddl.names.catalog.schema_by_id(number).name for number in ddl.names.path()}
    return schemas <= {TEMPORARY_SCHEMA} and context.current().names_temporary_schema


def temporary_schema(ddl: DdlContext) -> int:
    """Returns the schema of temporary objects, which the first one of a session creates."""
    names = ddl.names
    if (schema := names.catalog.schema(names.database.id, TEMPORARY_SCHEMA)) is None:
        schema = temporary = Schema(names.catalog.new_id(), names.database.id, TEMPORARY_SCHEMA)
        names.search_path = (TEMPORARY_SCHEMA, *names.search_path)
        ddl.add(lambda catalog: Change(catalog.with_object(temporary)))
    return schema.id


def ending(
    schema: int, node: pg.CreateStmt | pg.IntoClause, create: Callable[[Catalog], Change]
) -> Callable[[Catalog], Change]:
    """Returns `create` with the ON COMMIT of its table. Raises InvalidDefinition if the table is not temporary."""
    on_commit = node.get("oncommit") or node.get("onCommit")
    if on_commit in ("ONCOMMIT_NOOP", "ONCOMMIT_PRESERVE_ROWS"):
        return create

    def apply(catalog: Catalog) -> Change:
        if catalog.schema_by_id(schema).name != TEMPORARY_SCHEMA:
            raise InvalidDefinition("ON COMMIT can only be used on temporary tables")
        change = create(catalog)
        if "partspec" in node and on_commit == "ONCOMMIT_DELETE_ROWS":  # it has no rows of its own
            return change
        return change._replace(work=(*change.work, EndAtCommit(change.created, on_commit == "ONCOMMIT_DROP")))

    return apply


# -------------------------------------------------------------------- columns and constraints


def _create(ddl: DdlContext, catalog: Catalog, schema: int, name: str, elements: list[pg.Node]) -> Change:
    names = ddl.names_in(catalog)
    definition = _TableParts()
    columns = x.Columns(name, _numbered(names, elements))
    constraints: list[pg.Constraint] = []
    for element in elements:
        if (like := element.get("TableLikeClause")) is not None:
            _copy(catalog, _source(names, like), like.get("options", 0), definition)
        elif (column := element.get("ColumnDef")) is not None:
            definition.columns.append(bind_column(ddl, column, columns))
            constraints += own_constraints(column)
    constraints += [element["Constraint"] for element in elements if "Constraint" in element]
    definition.constraints += [
        bind_constraint(ddl, names, constraint, columns, (schema, name))
        for constraint in constraints
        if not is_exclusion(constraint)
    ]
    change = create_table(
        catalog, schema, TableDefinition(name, tuple(definition.columns), tuple(definition.constraints))
    )
    catalog = change.catalog
    exclusions = [bind_constraint_of(ddl, catalog, change.created, node) for node in filter(is_exclusion, constraints)]
    for index in (*exclusions, *definition.indexes):
        added = add_constraint(catalog, change.created, index)
        catalog = set_index_state(added.catalog, change.created, added.created, IndexState.PUBLIC)
    return with_sequences(ddl.names, change.created, Change(catalog, change.work, change.created))


def with_constraints(ddl: DdlContext, catalog: Catalog, table: int, elements: list[pg.Node]) -> Catalog:
    """Adds the constraints among the elements of a CREATE TABLE to a table without rows."""
    for element in elements:
        for node in own_constraints(element["ColumnDef"]) if "ColumnDef" in element else [element["Constraint"]]:
            catalog = add_constraint(catalog, table, bind_constraint_of(ddl, catalog, table, node)).catalog
    return catalog


def _source(names: Names, element: pg.TableLikeClause) -> Table:
    """Returns the table that LIKE names. A view or a composite type stands for a table with its columns and nothing
    else."""
    name = QualifiedName.of(names, element["relation"])
    if names.find(name.name, name.schema, name.position) is None:
        composite = names.composite([name.schema, name.name] if name.schema else [name.name], name.position)
        if composite is not None:
            return _bare_table(composite.names, composite.types)
    relation = names.relation(name.name, name.schema, name.position)
    if names.rights is not None and isinstance(relation, Table | View):
        names.rights.require_use(relation)
        names.rights.require("select", relation)
    table = as_table(names.catalog, relation)
    if not isinstance(table, Table):
        return _bare_table(table.column_names, table.declared_types)
    if table.is_flexible:
        raise FeatureNotSupported("LIKE of a collection is not supported", position=name.position)
    return table


def _bare_table(names: tuple[str, ...], types: tuple[Type, ...]) -> Table:
    numbers = tuple(range(1, len(names) + 1))
    return Table(0, 0, "", tuple(map(Column, numbers, names, types)), (ROW_ID,), numbers, len(names) + 1)


def _numbered(names: Names, elements: list[pg.Node]) -> list[plan.Column]:
    """Returns the columns the table will have."""
    columns: list[tuple[Type, str]] = []
    for element in elements:
        if (like := element.get("TableLikeClause")) is not None:
            columns += [(column.type, column.name) for column in _source(names, like).columns]
        elif (own := element.get("ColumnDef")) is not None:
            columns.append((names.collated(type_of(own["typeName"], names, tests_elements=True), own), own["colname"]))
    return [plan.Column(type_, number, name) for number, (type_, name) in enumerate(columns, 1)]


# -------------------------------------------------------------------- LIKE


def _copy(catalog: Catalog, source: Table, bits: int, definition: _TableParts) -> None:
    """Columns of `source` with what the options name. Foreign keys are never copied."""
    options = {name for bit, name in enumerate(_LIKE_OPTIONS) if bits >> bit & 1}
    numbers = {column.id: len(definition.columns) + number for number, column in enumerate(source.columns, 1)}
    for column in source.columns:
        definition.columns.append(_copied_column(catalog, column, options, numbers))
    if "CONSTRAINTS" in options:
        definition.constraints += [
            CheckDefinition(_renumbered(check.condition, numbers), check.name) for check in source.own_checks
        ]
    if "INDEXES" not in options:
        return
    if not source.has_hidden_key:
        definition.constraints.append(
            KeyDefinition(
                tuple(source.column_by_id(number).name for number in source.primary_key),
                is_primary=True,
                storage=source.primary_key_storage,
            )
        )
    for index in source.indexes:
        if index.is_constraint and index.is_unique:
            definition.constraints.append(
                KeyDefinition(
                    tuple(source.column_by_id(part.column or 0).name for part in index.columns),
                    "",
                    index.is_primary and index.is_deferrable,
                    index.is_deferrable,
                    index.is_deferred,
                    index.nulls_distinct,
                    storage=index.storage,
                )
            )
            continue
        parts = tuple(
            replace(
                part,
                column=None if part.column is None else numbers[part.column],
                expression=None if part.expression is None else _renumbered(part.expression, numbers),
            )
            for part in index.columns
        )
        definition.indexes.append(
            IndexDefinition(
                parts,
                "",
                index.is_unique,
                index.nulls_distinct,
                None if index.predicate is None else _renumbered(index.predicate, numbers),
                index.is_multi_key,
                index.ttl_s,
                tuple([numbers[number] for number in index.included]),
                index.method,
                index.is_deferrable,
                index.is_deferred,
                options=index.options,
                storage=index.storage,
            )
        )


def _copied_column(catalog: Catalog, column: Column, options: set[str], numbers: dict[int, int]) -> ColumnDefinition:
    default = column.default if "DEFAULTS" in options else None
    generated = column.generated if "GENERATED" in options else None
    sequence = None
    if column.identity and column.sequence is not None and "IDENTITY" in options:
        of = catalog.sequence(column.sequence)
        sequence = SequenceDefinition("", of.start, of.increment, of.minimum, of.maximum, of.is_cyclic, of.cache)
    elif column.sequence is not None and not column.identity and "DEFAULTS" in options:
        default = next_value(catalog, column.sequence)  # serial: the default is the same sequence
    if column.domain and not (default or generated or sequence):
        default = catalog.domain(column.domain).default
    return ColumnDefinition(
        column.name,
        column.type,
        column.is_nullable,
        default,
        None if generated is None else _renumbered(generated, numbers),
        column.identity if sequence else "",
        sequence,
        column.comment if "COMMENTS" in options else "",
        column.domain,
        column.collation,
        column.element_domain,
    )


def _renumbered(expression: StoredExpression, numbers: dict[int, int]) -> StoredExpression:
    def change(part: object) -> object:
        return replace(part, id=numbers[part.id]) if isinstance(part, plan.Column) else part

    expression = replace(expression, resolved=expression.resolved and expression.resolved.renumbered(numbers))
    return expression.changed(lambda bound: transform(bound, change))


# -------------------------------------------------------------------- AS query


def bind_select_into(ddl: DdlContext, node: pg.SelectStmt) -> None:
    """Binds SELECT ... INTO, which is another spelling of CREATE TABLE AS."""
    query = node.copy()
    del query["intoClause"]
    bind_create_as(ddl, {"query": {"SelectStmt": query}, "into": node["intoClause"], "objtype": "OBJECT_TABLE"})


def bind_create_as(ddl: DdlContext, node: pg.CreateTableAsStmt) -> None:
    """Binds CREATE TABLE AS."""
    only(ddl, node, "query", "into", "objtype", "if_not_exists")
    into, query_node = node["into"], node["query"]
    only(ddl, into, "rel", "colNames", "skipData", "options", "onCommit")
    storage = bind_storage(ddl, options(into.get("options", ())).values())
    if node["objtype"] != "OBJECT_TABLE" or kind_of(query_node) != "SelectStmt":
        raise WrongObjectType("prepared statement is not a SELECT")
    if (target := free_name(ddl, into["rel"], node)) is None:
        return
    schema, name = target
    ddl.queries.may_have_effects = True  # the plan runs once, and is not stored
    ddl.queries.makes_table = True
    query = ddl.queries.resolve_types(ddl.queries.bind(query_node))
    names = names_of(into.get("colNames", []))
    if len(names) > len(query.names):
        raise SyntaxFailure("too many column names were specified", position=location_of(query_node))
    types = declared_types(query, query.columns, ddl.names.catalog.view_types, must_be_certain=True)
    columns = tuple(
        ColumnDefinition(shown, ddl.names.collated(_kept_type(ddl.names.catalog, column, type_), {}))
        for shown, column, type_ in zip([*names, *query.names[len(names) :]], query.columns, types, strict=True)
    )

    def insert(_catalog: Catalog, created: int) -> plan.Insert:
        return plan.Insert(
            created,
            query.plan,
            tuple(plan.Assignment(number, column) for number, column in enumerate(query.columns, 1)),
        )

    ddl.add(
        ending(
            schema,
            into,
            lambda catalog: with_storage(create_table(catalog, schema, TableDefinition(name, columns)), storage),
        )
    )
    if "skipData" in into:
        ddl.definition.tag = "CREATE TABLE AS"
    else:
        ddl.definition.tag = "SELECT"
        ddl.definition.steps.append(Fill(insert))
    from phantomdb.frontends.sql.definitions.result_domains import columns_of_domains

    shown = plan.Query(query.plan, tuple(query.names), tuple(query.columns))
    if models := columns_of_domains(ddl.names, query_node, shown):
        ddl.add(lambda catalog: _with_domains(catalog, schema, name, models))


def _with_domains(catalog: Catalog, schema: int, name: str, models: dict[int, Column]) -> Change:
    from phantomdb.query.catalog.types.domains import with_domains_like

    table = catalog.find([schema], name)
    assert table is not None
    for number, model in models.items():
        catalog = with_domains_like(catalog, table.id, number, model)
    return Change(catalog)


def _kept_type(catalog: Catalog, column: plan.Column, declared: Type) -> Type:
    """Returns the type of a column of CREATE TABLE AS. A row of a type that no column can have becomes its text."""
    if column.type.innermost == RECORD or column.type.innermost.name == "cstring":
        raise InvalidDefinition(f'column "{column.name}" has pseudo-type {column.type}', column=column.name)
    if (composite := composite_of(column.type)) is not None and obstacle_to_storing(catalog, composite):
        return TEXT if column.type.element is None else array(TEXT)
    return declared
