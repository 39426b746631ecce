"""CREATE, ALTER and DROP TRIGGER. Triggers fire for all writers: SQL, documents and GraphQL."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, column_of, only
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.trigger_conditions import bind_when
from phantomdb.frontends.sql.routines.overloads import functions_named
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import OLD, OPERATION, StoredExpression, Table, Trigger, View
from phantomdb.query.catalog.triggers import create_trigger, drop_trigger, table_for
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidObjectDefinition,
    UndefinedFunction,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import COMPARISONS
from phantomdb.query.plans.conditions import conjuncts

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_INSERT, _DELETE, _UPDATE, _TRUNCATE, _INSTEAD = 4, 8, 16, 32, 64
_SUPPRESSING = "suppress_redundant_updates_trigger"
_BUILT_IN = (_SUPPRESSING, "tsvector_update_trigger", "tsvector_update_trigger_column")


def bind_create_trigger(ddl: DdlContext, node: pg.CreateTrigStmt) -> None:
    """Binds CREATE TRIGGER."""
    if "constrrel" in node:
        raise FeatureNotSupported("FROM of a constraint trigger is not supported")
    clauses = "row timing events whenClause columns args transitionRels isconstraint deferrable initdeferred".split()
    only(ddl, node, "replace", "trigname", "relation", "funcname", *clauses)
    name, events, timing = QualifiedName.of(ddl.names, node["relation"]), node.get("events", 0), node.get("timing", 0)
    relation = ddl.names.relation(name.name, name.schema, name.position)
    ddl.require_owner(relation)
    table = table_for(relation) if isinstance(relation, View) else relation
    if table.is_flexible:
        raise FeatureNotSupported("triggers on collections are not supported", position=name.position)
    columns = names_of(node.get("columns", []))
    trigger = Trigger(
        node["trigname"],
        0,
        bool(events & _INSERT),
        bool(events & _UPDATE),
        (),
        on_delete=bool(events & _DELETE),
        is_after=timing == 0,
        is_block=True,
        for_statement=not node.get("row"),
        arguments=tuple(names_of(node.get("args", []))),
        on_truncate=bool(events & _TRUNCATE),
        is_instead=timing == _INSTEAD,
        is_constraint="isconstraint" in node,
        is_deferrable="deferrable" in node,
        is_deferred="initdeferred" in node,
    )
    _require_kind(relation, trigger, node)
    trigger = _with_transition_tables(relation, trigger, node)
    if "whenClause" in node:
        trigger = replace(trigger, condition=_condition(ddl, table, node["whenClause"], trigger.for_statement))
    trigger = _with_function(ddl, trigger, names_of(node["funcname"]))
    trigger = replace(trigger, columns=tuple([column_of(table, column).id for column in columns]))
    _require_rows(trigger)
    ddl.add(lambda catalog: create_trigger(catalog, table.id, trigger, "replace" in node))


def _require_kind(relation: Table | View, trigger: Trigger, node: pg.CreateTrigStmt) -> None:
    """Refuses a trigger that the relation cannot have, and clauses that do not go together."""
    if isinstance(relation, View):
        is_possible = not trigger.on_truncate and (trigger.for_statement or trigger.is_instead)
    else:
        is_possible = not trigger.is_instead and relation.materialized is None
    if not is_possible:
        word = "view" if isinstance(relation, View) or relation.materialized else "table"
        raise WrongObjectType(f'"{relation.name}" is a {word}, which cannot have such a trigger', table=relation.name)
    if trigger.on_truncate and not trigger.for_statement:
        raise FeatureNotSupported("TRUNCATE FOR EACH ROW triggers are not supported")
    if trigger.is_instead and (trigger.for_statement or "whenClause" in node or "columns" in node):
        raise FeatureNotSupported("INSTEAD OF triggers are FOR EACH ROW, and have no WHEN and no list of columns")
    if trigger.is_constraint and "replace" in node:
        raise FeatureNotSupported("CREATE OR REPLACE CONSTRAINT TRIGGER is not supported")


def _with_transition_tables(relation: Table | View, trigger: Trigger, node: pg.CreateTrigStmt) -> Trigger:
    """Applies REFERENCING OLD TABLE AS name NEW TABLE AS name."""
    for item in (item["TriggerTransition"] for item in node.get("transitionRels", ())):
        is_new, word = "isNew" in item, "NEW" if "isNew" in item else "OLD"
        if "isTable" not in item:
            raise FeatureNotSupported("REFERENCING names only transition tables: use OLD TABLE or NEW TABLE")
        if isinstance(relation, View):
            raise WrongObjectType(f'"{relation.name}" is a view, whose triggers cannot have transition tables')
        if not trigger.for_statement and relation.partitioning is not None:
            raise FeatureNotSupported("ROW triggers with transition tables are not supported on partitioned tables")
        if not trigger.is_after:
            raise InvalidObjectDefinition("transition table name can only be specified for an AFTER trigger")
        if trigger.on_truncate or trigger.on_insert + trigger.on_update + trigger.on_delete > 1 or "columns" in node:
            raise FeatureNotSupported(
                "a trigger with transition tables is for one of INSERT, UPDATE and DELETE, without a list of columns"
            )
        if trigger.on_delete if is_new else trigger.on_insert:
            other = "INSERT" if is_new else "DELETE"
            raise InvalidObjectDefinition(f"{word} TABLE can only be specified for an {other} or UPDATE trigger")
        if trigger.new_table if is_new else trigger.old_table:
            raise InvalidObjectDefinition(f"{word} TABLE cannot be specified multiple times")
        trigger = replace(trigger, **{f"{word.lower()}_table": item["name"]})
    if trigger.old_table and trigger.old_table == trigger.new_table:
        raise InvalidObjectDefinition("OLD TABLE name and NEW TABLE name cannot be the same")
    return trigger


def _with_function(ddl: DdlContext, trigger: Trigger, path: list[str]) -> Trigger:
    function = next((item for item in functions_named(ddl.names, path) if not item.parameters), None)
    if function is None and path[-1] in _BUILT_IN and path[:-1] in ([], ["pg_catalog"]):
        return _with_built_in(trigger, path[-1])
    if function is None:
        raise UndefinedFunction(f"function {'.'.join(path)}() does not exist")
    if not function.is_trigger:
        raise InvalidObjectDefinition(f"function {'.'.join(path)} must return type trigger")
    return replace(trigger, function=function.id)


def _with_built_in(trigger: Trigger, name: str) -> Trigger:
    """Refuses at once the kinds of triggers that PostgreSQL refuses when they fire."""
    changes_row = not (trigger.is_after or trigger.is_instead or trigger.for_statement or trigger.on_delete)
    if name == _SUPPRESSING:
        if not changes_row or trigger.on_insert:
            raise InvalidObjectDefinition(f"{name} is for triggers BEFORE UPDATE FOR EACH ROW")
    elif not changes_row:
        raise InvalidObjectDefinition(f"{name} is for triggers BEFORE INSERT OR UPDATE FOR EACH ROW")
    elif len(trigger.arguments) < 3:
        raise InvalidObjectDefinition(f"{name} takes a tsvector column, a configuration, and one or more text columns")
    return replace(trigger, built_in=name)


def _condition(ddl: DdlContext, table: Table, node: pg.Node, for_statement: bool) -> StoredExpression:
    condition = bind_when(ddl.queries, table, Written.enclosed(ddl.statement, node))
    if for_statement and columns_of(condition) - {OPERATION}:
        raise InvalidObjectDefinition("statement trigger's WHEN condition cannot reference column values")
    return condition


def _require_rows(trigger: Trigger) -> None:
    """Refuses a WHEN that can never hold for one of the events, since it compares a row that the event lacks. Unlike in
    PostgreSQL, a condition may ask whether that row's values are NULL."""
    for term in conjuncts(trigger.condition.bound) if trigger.condition else ():
        for operand in term.arguments if isinstance(term, plan.Call) and term.operation in COMPARISONS else ():
            value = operand.argument if isinstance(operand, plan.Cast) else operand
            if not isinstance(value, plan.Column) or value.id == OPERATION:
                continue
            if value.id >= OLD and trigger.on_insert:
                raise InvalidObjectDefinition("INSERT trigger's WHEN condition cannot reference OLD values")
            if value.id < OLD and trigger.on_delete:
                raise InvalidObjectDefinition("DELETE trigger's WHEN condition cannot reference NEW values")


def drop_triggers(ddl: DdlContext, paths: list[list[str]], if_exists: bool) -> None:
    """Binds DROP TRIGGER. Each path ends with the table and the trigger."""
    for *schema, table, name in paths:
        relation = (
            ddl.names.find(table, ddl.names.schema_in([*schema, table]))
            if ddl.names.has_schema([*schema, table])
            else None
        )
        has_trigger = isinstance(relation, Table | View) and any(trigger.name == name for trigger in relation.triggers)
        if if_exists and not has_trigger:
            ddl.notice(f'trigger "{name}" for relation "{table}" does not exist, skipping')
            continue
        number = ddl.names.relation(table, ddl.names.schema_in([*schema, table])).id
        ddl.add(partial(drop_trigger, table=number, name=name))
