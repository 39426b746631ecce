"""Turns CREATE, ALTER, DROP, COMMENT and TRUNCATE into steps (steps.py), and runs them.

    DefinitionBinder(queries).bind(statement)  ->  Definition("CREATE TABLE", [ChangeCatalog(...)], notices)

Binding a statement looks up the objects that it changes. Each step binds its expressions when it runs, with the catalog
of that moment: ADD COLUMN a, ADD CHECK (a > 0) are two steps. IF EXISTS and IF NOT EXISTS may leave a notice instead of
a step. Only the query of CREATE TABLE AS may have parameters.

Not in PostgreSQL: CREATE COLLECTION (tables.py), fields and options of an index (indexes.py).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import nullcontext
from functools import partial
from importlib import import_module
from itertools import filterfalse, islice
from typing import TYPE_CHECKING, Any, cast

from msgspec.structs import replace

from phantomdb.frontends.sql._ext import TypedValues, parameter_values, passed_types
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.binding.binders import Running
from phantomdb.frontends.sql.binding.collections import CollectionFields
from phantomdb.frontends.sql.binding.names import Names, require_populated
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.binding.scope import Variables
from phantomdb.frontends.sql.definitions.named_relations import with_relations_qualified, with_relations_renamed
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, only
from phantomdb.frontends.sql.definitions.sequences import sequence_options
from phantomdb.frontends.sql.definitions.steps import (
    ChangeCatalog,
    Clear,
    DdlContext,
    Definition,
    Fill,
    Fire,
    Nested,
    Restart,
)
from phantomdb.frontends.sql.definitions.tables import bind_create_as, bind_create_table, bind_select_into, free_name
from phantomdb.frontends.sql.parameters import Parameters, parameter_types
from phantomdb.frontends.sql.partitions import statements as partitions
from phantomdb.frontends.sql.syntax.parse import Statement, kind_of, part
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import SequenceDefinition, create_sequence
from phantomdb.query.catalog.dependencies import tables_of
from phantomdb.query.catalog.functions import user_of_temporary
from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Sequence, Table, View
from phantomdb.query.catalog.partitions.definition import emptied
from phantomdb.query.catalog.partitions.tree import partition_of, partitioning_of
from phantomdb.query.catalog.row_types import with_row_types_followed
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import (
    FeatureNotSupported,
    QueryError,
    SyntaxFailure,
    UndefinedParameter,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.result import Result
from phantomdb.query.roles import Role
from phantomdb.query.state.notices import Notice
from phantomdb.query.tables.row_triggers import fire_for_truncate
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.values import BIGINT

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Binder = Callable[[DdlContext, Any], None]  # it takes the fields of its kind of statement
# Statements for many kinds of objects, and the field that names the kind.
_OF_ANY_OBJECT = {
    "DropStmt": "removeType",
    "RenameStmt": "renameType",
    "AlterOwnerStmt": "objectType",
    "AlterObjectSchemaStmt": "objectType",
}
# Binders that are loaded when they are first needed, since many programs begin with CREATE TABLE IF NOT EXISTS. By the
# kind of statement, or by that and the kind of its object.
_LATER_BINDERS = {
    "IndexStmt": "definitions.indexes.bind_create_index",
    "ViewStmt": "definitions.views.bind_create_view",
    "CreatedbStmt": "definitions.databases.bind_create_database",
    "AlterDatabaseStmt": "definitions.databases.bind_alter_database",
    "AlterDatabaseSetStmt": "access.settings.bind_database_setting",
    "DropdbStmt": "definitions.databases.bind_drop_database",
    "CreateSchemaStmt": "definitions.schemas.bind_create_schema",
    "CreateExtensionStmt": "definitions.extensions.bind_create_extension",
    "AlterExtensionStmt": "definitions.extensions.bind_update_extension",
    "AlterTableStmt": "definitions.alterations.bind_alter_table",
    "RenameStmt": "definitions.objects.bind_rename",
    "AlterSeqStmt": "definitions.alterations.bind_alter_sequence",
    "DropStmt": "definitions.objects.bind_drop",
    "CommentStmt": "definitions.comments.bind_comment",
    "CreateFunctionStmt": "routines.definitions.bind_create_function",
    "AlterFunctionStmt": "routines.definitions.bind_alter_function",
    "CreateTrigStmt": "routines.triggers.bind_create_trigger",
    "CreateDomainStmt": "definitions.domains.bind_create_domain",
    "AlterDomainStmt": "definitions.domains.bind_alter_domain",
    "DefineStmt": "definitions.collations.bind_define",
    "AlterCollationStmt": "definitions.collations.bind_refresh_collation",
    "AlterTSConfigurationStmt": "definitions.search_configurations.bind_alter_configuration",
    "CreateRangeStmt": "definitions.ranges.bind_create_range",
    "CreateEnumStmt": "definitions.enumerations.bind_create_type",
    "AlterEnumStmt": "definitions.enumerations.bind_add_value",
    "AlterOwnerStmt": "definitions.objects.bind_alter_owner",
    "CompositeTypeStmt": "definitions.composites.bind_create_composite",
    "RefreshMatViewStmt": "definitions.materialized.bind_refresh",
    "AlterObjectSchemaStmt": "definitions.objects.bind_set_schema",
    "ReindexStmt": "definitions.reindexing.bind_reindex",
    "CreateRoleStmt": "access.roles.bind_create_role",
    "AlterRoleStmt": "access.roles.bind_alter_role",
    "AlterRoleSetStmt": "access.settings.bind_role_setting",
    "DropRoleStmt": "access.roles.bind_drop_role",
    "RenameStmt OBJECT_ROLE": "access.roles.bind_rename_role",
    "GrantRoleStmt": "access.roles.bind_grant_role",
    "DropOwnedStmt": "access.owners.bind_drop_owned",
    "ReassignOwnedStmt": "access.owners.bind_reassign_owned",
    "GrantStmt": "access.grants.bind_grant",
    "AlterDefaultPrivilegesStmt": "access.grants.bind_default_privileges",
    "CreatePolicyStmt": "access.policies.bind_create_policy",
    "AlterPolicyStmt": "access.policies.bind_alter_policy",
    "RenameStmt OBJECT_POLICY": "access.policies.bind_rename_policy",
    "DropStmt OBJECT_POLICY": "access.policies.bind_drop_policy",
    "CreateStatsStmt": "definitions.without_effect.bind_create_statistics",
    "ClusterStmt": "definitions.without_effect.bind_cluster",
    "AlterDatabaseRefreshCollStmt": "definitions.without_effect.bind_collation_version",
    **{
        kind: f"definitions.without_effect.bind_{subject}"
        for subject, object_type, kinds in (
            ("statistics", "STATISTIC_EXT", "AlterStatsStmt"),
            ("publication", "PUBLICATION", "CreatePublicationStmt AlterPublicationStmt"),
            (
                "tablespace",
                "TABLESPACE",
                "CreateTableSpaceStmt DropTableSpaceStmt AlterTableSpaceOptionsStmt AlterTableMoveAllStmt",
            ),
        )
        for kind in (*kinds.split(), *[f"{general} OBJECT_{object_type}" for general in _OF_ANY_OBJECT])
    },
}
_MAY_NAME_CONFIGURATIONS = "OBJECT_SCHEMA", "OBJECT_TSCONFIGURATION"
# Words between CREATE and what is created.
_BETWEEN = {"OR", "REPLACE", "GLOBAL", "LOCAL", "TEMP", "TEMPORARY", "UNLOGGED", "UNIQUE", "RECURSIVE", "CONSTRAINT"}


def run(
    sql: BaseSqlSession,
    statement: Statement,
    parameters: Parameters,
    variables: Callable[[Builder], Variables] | None = None,
) -> Result:
    """Binds a definition, and runs all its steps in one transaction. `variables`: of the routine that it is part of."""
    if "ExecuteStmt" in (creation := statement.node.get("CreateTableAsStmt", {})).get("query", ()):
        from phantomdb.frontends.sql.utility.prepared import prepared_call

        query, parameters = prepared_call(sql, statement, creation["query"]["ExecuteStmt"], parameters)
        statement = query.inner({"CreateTableAsStmt": creation | {"query": query.node}})
    mismatches: Counter[tuple[str, ...]] = Counter()
    search_path = sql.session.search_path

    def work(rows: RowTransaction) -> Result:
        catalog = rows.catalog
        result = _perform(sql, statement, parameters, variables, mismatches, search_path, rows)
        sql.note_definition(catalog, rows.catalog)
        return result

    sql.session.defines_concurrently = _is_concurrent(statement)
    try:
        while True:
            try:
                return sql.session.run_statement(work)
            except FieldMismatch as error:  # in CREATE TABLE AS
                mismatches[error.label] += 1
    finally:
        sql.session.defines_concurrently = False


def _perform(
    sql: BaseSqlSession,
    statement: Statement,
    parameters: Parameters,
    variables: Callable[[Builder], Variables] | None,
    mismatches: Counter[tuple[str, ...]],
    search_path: tuple[str, ...],
    rows: RowTransaction,
) -> Result:
    """Makes one attempt of run(). `mismatches`: the fields of collections whose types earlier attempts guessed
    wrong."""
    if statement.kind != "TruncateStmt":
        sql.session.require_defining()
    limited = sql.session.identity.limited_rights(rows.catalog)
    rights = limited if isinstance(sql.session.identity.role, str) else None
    types, passed_names = passed_types(parameters) if statement.parameters else ((), ())
    known_fields = partial(sql.session.engine.fields.of, rows=rows) if rights is None else sql.session.known_fields
    fields = CollectionFields(known_fields, statement.kind == "ViewStmt", statement.text)
    builder = Builder(() if variables else parameter_types(statement.parameters, types, passed_names))
    builder.mismatches, builder.are_types_declared = mismatches, isinstance(parameters, TypedValues)
    names = Names(rows.catalog, sql.session.name, search_path, fields)
    names.rights, names.keeps_views = limited, rights is not None
    if statement.kind in ("CreateTableAsStmt", "SelectStmt"):
        names.runs_as = sql.session.identity.role
    queries = QueryBinder(builder, names, statement.as_of)
    queries.asks_system_columns = "tableoid" in statement.text.lower()
    queries.configuration, queries.variables = sql.configuration, variables and variables(builder)
    names.routine = None if queries.variables is None else queries.variables.routine
    if statement.kind == "CreateTableAsStmt":
        queries.past = sql.names_then(sql.past_catalogs(statement, parameters), fields)
    is_table_as = statement.node.get("CreateTableAsStmt", {}).get("objtype") == "OBJECT_TABLE"
    if is_table_as or statement.is_select_into:
        builder.styles = sql.session.scope.styles
    if (is_table_as or statement.is_select_into) and not variables:
        queries.running = Running(sql.session, parameter_values(statement.parameters, parameters))
    definition = DefinitionBinder(queries).bind(statement)
    queries.require_as_of_used()
    for used in map(rows.catalog.get, names.used if rights is not None else ()):
        if rights is not None and isinstance(used, Table | View):
            rights.require_use(used)
    created, count, before = 0, -1, rows.catalog
    while definition.steps:
        match step := definition.steps.pop(0):  # steps refer to their definition: no cycle may remain
            case ChangeCatalog():
                created = sql.session.define(rows, partial(_followed, sql, statement, search_path, step.apply)).created
            case Fill():
                insert = replace(step.insert(rows.catalog, created), is_first_fill=True)
                require_populated(rows.catalog, tables_of(plan.Query(insert.source, (), ())))
                values = (
                    queries.variables.values()
                    if queries.variables
                    else parameter_values(statement.parameters, parameters)
                )
                if step.refreshed is not None and step.refreshed.owned_by:
                    with sql.session.identity.as_definer(step.refreshed.owned_by, is_restricted=True):
                        count = sql.session.execute_unguarded(rows, insert).row_count
                else:
                    count = sql.session.executor.execute(insert, rows, values, "").row_count
            case Clear():
                sql.session.lock_for_emptying(rows, step.tables, has_readers=step.has_readers)
                for table in step.tables:
                    rows.clear(rows.layout(table))
            case Fire():
                for table in step.tables:
                    fire_for_truncate(rows.catalog.table(table), rows.routines, is_after=step.is_after)
            case Restart():
                sequence = rows.catalog.sequence(step.sequence)
                if rights is None or not rights.owns(sequence):
                    sql.session.identity.require(Role.WRITER, "restart sequences")
                    sql.session.identity.rights.require("update", sequence)
                sql.session.define(rows, partial(_restarted, rows, step), least=Role.WRITER)
            case Nested():
                try:
                    with (
                        sql.session.identity.as_definer(step.owner, is_restricted=True) if step.owner else nullcontext()
                    ):
                        _perform(
                            sql,
                            step.statement,
                            (),
                            None,
                            mismatches,
                            step.search_path,
                            sql.session.guard(rows),
                        )
                except QueryError as error:
                    raise step.statement.placed(error) from None
    if sql.session.settings.values.get("client_min_messages", "").startswith("debug"):
        sql.notices += _implicit(definition.tag, before, rows.catalog)
    sql.notices += definition.notices
    return Result(tag=definition.tag, row_count=count)


def _is_concurrent(statement: Statement) -> bool:
    node = statement.node
    if "AlterTableStmt" in node:
        actions = [command["AlterTableCmd"].get("def", {}) for command in node["AlterTableStmt"]["cmds"]]
        return any("concurrent" in action.get("PartitionCmd", ()) for action in actions)
    return "concurrent" in (node.get("IndexStmt") or node.get("DropStmt") or node.get("RefreshMatViewStmt") or ())


def _restarted(rows: RowTransaction, step: Restart, catalog: Catalog) -> Change:
    sequence = catalog.sequence(step.sequence)
    value = sequence.start if step.value is None else step.value
    return Change(catalog.with_object(rows.sequences.restarted(sequence, value)))


def _followed(
    sql: BaseSqlSession,
    statement: Statement,
    search_path: tuple[str, ...],
    apply: Callable[[Catalog], Change],
    catalog: Catalog,
) -> Change:
    """Applies a step, with what follows from it for partitions and for the names in other definitions."""
    from phantomdb.frontends.sql.resolving.following import followed  # a start does not need it

    is_of_type = statement.node.get("AlterTableStmt", {}).get("objtype") == "OBJECT_TYPE"
    change = followed(catalog, lambda before: partitions.in_step(before, apply(before)), moves_columns=is_of_type)
    _check_temporary(sql, catalog, change.catalog)
    if statement.kind in ("AlterTableStmt", "DropStmt"):
        change = change._replace(catalog=with_row_types_followed(catalog, change.catalog))
    if statement.kind == "AlterTSConfigurationStmt" or _object_type(statement.node) in _MAY_NAME_CONFIGURATIONS:
        from phantomdb.frontends.sql.definitions.search_configurations import with_configurations_followed

        change = with_configurations_followed(catalog, change)
    if statement.kind in ("RenameStmt", "AlterObjectSchemaStmt"):
        return change._replace(catalog=with_relations_renamed(catalog, change.catalog, search_path))
    return change._replace(catalog=with_relations_qualified(catalog, change.catalog, statement, search_path))


def _check_temporary(sql: BaseSqlSession, before: Catalog, after: Catalog) -> None:
    """Checks a step's changes to temporary functions and to what uses them. Only the admin defines temporary functions,
    too: a trigger could run them with the rights of a definer."""
    database = after.database(sql.session.name)
    schema = None if database is None else after.schema(database.id, TEMPORARY_SCHEMA)
    if schema is None or not (functions := after.functions(schema.id)):
        return
    if any(before.get(function.id) != function for function in functions):
        sql.session.identity.require(Role.ADMIN, "define functions")
    if (user := user_of_temporary(after, schema.id)) is not None:
        raise FeatureNotSupported(f"{user} is not temporary, so it cannot use a temporary function")


def _implicit(tag: str, before: Catalog, after: Catalog) -> Iterator[Notice]:
    """Tells of the sequences and indexes that a statement has made for columns and constraints."""
    for number in sorted(after.objects.differences(before.objects)) if tag.endswith(" TABLE") else ():
        item, old = after.get(number), before.get(number)
        if isinstance(item, Sequence) and old is None and item.owner is not None:
            table = after.table(item.owner[0])
            yield Notice(
                f'{tag} will create implicit sequence "{item.name}" for serial column '
                f'"{table.name}.{table.column_by_id(item.owner[1]).name}"',
                "DEBUG",
            )
        elif isinstance(item, Table):
            known = {index.id for index in old.indexes} if isinstance(old, Table) else ()
            yield from (
                Notice(f'{tag} / UNIQUE will create implicit index "{index.name}" for table "{item.name}"', "DEBUG")
                for index in item.indexes
                if index.is_constraint and index.is_unique and index.id not in known
            )


class DefinitionBinder:
    """Binds definitions in the names of `queries`."""

    def __init__(self, queries: QueryBinder) -> None:
        self.queries = queries

    def bind(self, statement: Statement) -> Definition:
        """Raises SyntaxFailure, FeatureNotSupported and the errors of unknown names. The steps raise what is wrong with
        the definition itself."""
        kind, fields = part(statement.node)
        word = next(filterfalse(_BETWEEN.__contains__, map(str.upper, islice(statement.words(), 1, None))), "")
        if word == "TEXT":  # TEXT SEARCH DICTIONARY and its kin
            word = " ".join(islice(statement.words(), 1, 4)).upper()
        elif word == "OPERATOR" and (next_word := "".join(islice(statement.words(), 2, 3)).upper()) in (
            "CLASS",
            "FAMILY",
        ):
            word = f"OPERATOR {next_word}"
        tag = f"{statement.word} {'COLLECTION' if statement.is_collection else word}"
        bind = _binder(statement.node)
        if bind is None:
            raise FeatureNotSupported(f"{tag} is not supported")
        if statement.parameters and kind not in ("CreateTableAsStmt", "SelectStmt"):
            raise UndefinedParameter("DDL takes no parameters; write the value into the text")
        ddl = DdlContext(self.queries, statement, tag)
        for text in statement.words(MAX_NAME_BYTES):  # the parser truncates them, as in every statement
            if len(name := text.strip('"').encode()) > MAX_NAME_BYTES:
                ddl.notice(
                    f'identifier "{name.decode()}" will be truncated to '
                    f'"{name[:MAX_NAME_BYTES].decode(errors="ignore")}"'
                )
        partitions.bind_for_partition(ddl, partial(bind, ddl, fields))
        return ddl.definition


def _object_type(statement: pg.Node) -> str:
    """Returns the kind of object of a statement that serves many."""
    kind, fields = part(statement)
    return cast("dict[str, str]", fields)[_OF_ANY_OBJECT[kind]] if kind in _OF_ANY_OBJECT else ""


def _binder(statement: pg.Node) -> _Binder | None:
    """Returns the binder of a statement. It may depend on the kind of object."""
    kind, what = kind_of(statement), _object_type(statement)
    module, _, name = (_LATER_BINDERS.get(f"{kind} {what}") or _LATER_BINDERS.get(kind, "")).rpartition(".")
    return getattr(import_module(f"phantomdb.frontends.sql.{module}"), name) if module else _BINDERS.get(kind)


# -------------------------------------------------------------------- sequences


def _create_sequence(ddl: DdlContext, node: pg.CreateSeqStmt) -> None:
    from phantomdb.frontends.sql.definitions.alterations import sequence_owner

    only(ddl, node, "sequence", "options", "if_not_exists")
    chosen = sequence_options(node.get("options", ()), of_sequence=True)
    if chosen.is_restarted:
        raise SyntaxFailure("RESTART is for ALTER SEQUENCE")
    if (target := free_name(ddl, node["sequence"], node)) is not None:
        schema, name = target
        ddl.add(
            lambda catalog: create_sequence(
                catalog,
                schema,
                SequenceDefinition(name, **chosen.values),
                chosen.type or BIGINT,
                sequence_owner(ddl, catalog, chosen.owner or []),
            )
        )


# -------------------------------------------------------------------- TRUNCATE


def _truncate(ddl: DdlContext, node: pg.TruncateStmt) -> None:
    only(ddl, node, "relations", "restart_seqs", "behavior")
    ddl.definition.tag = "TRUNCATE TABLE"
    tables: dict[int, Table] = {}
    for item in node["relations"]:
        name = QualifiedName.of(ddl.names, item["RangeVar"])
        number = ddl.names.relation(name.name, name.schema, name.position).id
        if not item["RangeVar"].get("inh") and partitioning_of(ddl.names.catalog, number) is not None:
            raise WrongObjectType("cannot truncate only a partitioned table", position=name.position, table=name.name)
        if partition_of(ddl.names.catalog, number) is not None:
            ddl.add(partial(emptied, number=number))
        else:
            tables[number] = ddl.names.table(name.name, name.schema, name.position)
    waiting, catalog = list(tables.values()), ddl.names.catalog
    while waiting:
        table = waiting.pop(0)
        for user, key in catalog.referencing(table.id):
            if user.id in tables:
                continue
            if node["behavior"] != "DROP_CASCADE":
                raise FeatureNotSupported(
                    "cannot truncate a table referenced in a foreign key constraint",
                    table=table.name,
                    constraint=key.name,
                    detail=f'table "{user.name}" references "{table.name}"; truncate it at the same time, or use '
                    "CASCADE",
                )
            ddl.notice(f'truncate cascades to table "{user.name}"')
            tables[user.id] = user
            waiting.append(user)
    ddl.definition.steps += [Fire(tuple(tables), is_after=False), Clear(tuple(tables))]
    if node.get("restart_seqs"):
        ddl.definition.steps += [
            Restart(sequence.id) for table in tables.values() for sequence in catalog.owned_sequences(table.id)
        ]
    ddl.definition.steps.append(Fire(tuple(tables), is_after=True))


def _create_as(ddl: DdlContext, node: pg.CreateTableAsStmt) -> None:
    if node["objtype"] == "OBJECT_MATVIEW":
        from phantomdb.frontends.sql.definitions.materialized import bind_create_materialized

        bind_create_materialized(ddl, node)
    else:
        bind_create_as(ddl, node)


_BINDERS: Mapping[str, _Binder] = {
    "CreateStmt": partial(bind_create_table, bind_partition=partitions.bind_create_partition),
    "CreateTableAsStmt": _create_as,
    "SelectStmt": bind_select_into,
    "CreateSeqStmt": _create_sequence,
    "TruncateStmt": _truncate,
}
