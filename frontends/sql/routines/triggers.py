"""CREATE, ALTER and DROP TRIGGER. Triggers fire for all writers: SQL, documents and GraphQL."""

from __future__ import annotations

from functools import partial

from phantomdb.frontends.sql.binding.scope import Relation, Scope
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import QualifiedName, Written, column_of, only
from phantomdb.frontends.sql.definitions.steps import Work
from phantomdb.frontends.sql.routines.overloads import functions_named
from phantomdb.frontends.sql.syntax.parse import Node, names_of
from phantomdb.plugin import ddl
from phantomdb.plugin.catalog import OLD, OPERATION, StoredExpression, Table, Trigger, columns_of
from phantomdb.plugin.errors import FeatureNotSupported, InvalidObjectDefinition, UndefinedFunction, WrongObjectType
from phantomdb.plugin.plans import COMPARISONS, conjuncts, plan
from phantomdb.plugin.values import TEXT

_INSERT, _DELETE, _UPDATE, _TRUNCATE, _BEFORE = 4, 8, 16, 32, 2


def bind_create_trigger(work: Work, node: Node) -> None:
    """CreateTrigStmt."""
    only(
        work,
        node,
        "replace",
        "trigname",
        "relation",
        "funcname",
        "row",
        "timing",
        "events",
        "whenClause",
        "columns",
        "args",
    )
    name, events = QualifiedName.of(work.names, node["relation"]), node.get("events", 0)
    table = work.names.relation(name.name, name.schema, name.position)
    timing, for_statement = node.get("timing", 0), not node.get("row")
    if not isinstance(table, Table) or table.is_flexible:
        raise FeatureNotSupported("triggers on views and collections are not supported", position=name.position)
    if timing not in (0, _BEFORE) or table.materialized is not None:
        raise WrongObjectType(f'"{table.name}" cannot have such a trigger', position=name.position)
    if events & _TRUNCATE and not for_statement:
        raise FeatureNotSupported("TRUNCATE FOR EACH ROW triggers are not supported", position=name.position)
    if timing == _BEFORE and for_statement and events != _TRUNCATE:
        raise FeatureNotSupported(
            "triggers BEFORE INSERT, UPDATE or DELETE FOR EACH STATEMENT are not supported", position=name.position
        )
    path = names_of(node["funcname"])
    function = next((item for item in functions_named(work.names, path) if not item.parameters), None)
    if function is None:
        raise UndefinedFunction(f"function {'.'.join(path)}() does not exist")
    if not function.is_trigger:
        raise InvalidObjectDefinition(f"function {'.'.join(path)} must return type trigger")
    trigger = Trigger(
        node["trigname"],
        function.id,
        bool(events & _INSERT),
        bool(events & _UPDATE),
        (),
        _condition(work, table, node["whenClause"], for_statement) if "whenClause" in node else None,
        on_delete=bool(events & _DELETE),
        is_after=timing == 0,
        is_block=True,
        for_statement=for_statement,
        columns=tuple([column_of(table, name).id for name in names_of(node.get("columns", []))]),
        arguments=tuple(names_of(node.get("args", []))),
        on_truncate=bool(events & _TRUNCATE),
    )
    _require_rows(trigger)
    work.add(lambda catalog: ddl.create_trigger(catalog, table.id, trigger, "replace" in node))


def _condition(work: Work, table: Table, node: Node, for_statement: bool) -> StoredExpression:
    """WHEN, over the new and the old row."""
    new, old = (
        [(column.name, plan.Column(column.type, first + column.id, column.name)) for column in table.columns]
        for first in (0, OLD)
    )
    columns = x.Columns(table.name, ())
    columns.scope = Scope(
        [
            Relation("new", list(new), table=table.id),
            Relation("old", list(old), table=table.id),
            Relation("", [("tg_op", plan.Column(TEXT, OPERATION, "tg_op"))]),
        ]
    )
    condition = x.condition(work.queries, Written.enclosed(work.statement, node), columns, x.WHEN)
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


def drop_triggers(work: Work, paths: list[list[str]], if_exists: bool) -> None:
    """Each path ends with the table and the trigger."""
    for *schema, table, name in paths:
        relation = (
            work.names.find(table, work.names.schema_in([*schema, table]))
            if work.names.has_schema([*schema, table])
            else None
        )
        has_trigger = isinstance(relation, Table) and any(trigger.name == name for trigger in relation.triggers)
        if if_exists and not has_trigger:
            work.notice(f'trigger "{name}" for relation "{table}" does not exist, skipping')
            continue
        number = work.names.table(table, work.names.schema_in([*schema, table])).id
        work.add(partial(ddl.drop_trigger, table=number, name=name))
