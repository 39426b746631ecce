"""information_schema: constraints and triggers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from functools import partial

from phantomdb.frontends.sql.system import definitions
from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.information.tables import named, yes
from phantomdb.frontends.sql.system.members import Constraint, not_null_name
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, referring, table
from phantomdb.query.catalog.objects import Check, Column, Domain, ForeignKey, Index, Table
from phantomdb.query.functions.text.quoting import quote_ident

_KINDS = {"p": "PRIMARY KEY", "u": "UNIQUE", "c": "CHECK", "f": "FOREIGN KEY"}
_CONSTRAINT = "constraint_catalog name, constraint_schema name, constraint_name name"
_TABLE = "table_catalog name, table_schema name, table_name name"
_TRIGGER = """trigger_catalog name, trigger_schema name, trigger_name name, {}event_object_catalog name,
    event_object_schema name, event_object_table name"""


def _of_tables(context: VirtualContext) -> Iterator[tuple[Table, Constraint, dict[str, object]]]:
    """Each with the columns that name it."""
    for item in context.selected.constraints:
        if isinstance(item.owner, Table) and item.kind in _KINDS:  # the standard has no exclusion constraints
            yield item.owner, item, named(context, "constraint", item.owner, item.name)


def _not_null(context: VirtualContext) -> Iterator[tuple[Table, Column, dict[str, object]]]:
    for _, of in context.selected.all(Table):
        for column in of.columns:
            if not column.is_nullable:
                yield (
                    of,
                    column,
                    named(context, "constraint", of, not_null_name(of, column)),
                )


def _timing(constraint: Constraint) -> dict[str, object]:
    return {"is_deferrable": yes(constraint.timing[0]), "initially_deferred": yes(constraint.timing[1])}


@table(
    "information_schema.table_constraints",
    f"""{_CONSTRAINT}, {_TABLE}, constraint_type text, is_deferrable text=NO,
    initially_deferred text=NO, enforced text=YES, nulls_distinct text""",
    keys=own("table_name constraint_name"),
)
def _table_constraints(context: VirtualContext) -> Iterator[Row]:
    for of, constraint, names in _of_tables(context):
        item = constraint.definition
        yield (
            names
            | named(context, "table", of)
            | _timing(constraint)
            | {
                "constraint_type": _KINDS[constraint.kind],
                "nulls_distinct": yes(item.nulls_distinct) if isinstance(item, Index) and not item.is_primary else None,
            }
        )
    for _, of in context.selected.all(Table):
        for reference in of.references:
            yield (
                named(context, "constraint", of, reference.name)
                | named(context, "table", of)
                | {"constraint_type": "FOREIGN KEY", "enforced": "NO"}
            )
    for of, _column, names in _not_null(context):
        yield names | named(context, "table", of) | {"constraint_type": "CHECK"}


@table(
    "information_schema.key_column_usage",
    f"""{_CONSTRAINT}, {_TABLE}, column_name name, ordinal_position int,
    position_in_unique_constraint int""",
    keys=own("table_name constraint_name"),
)
def _key_columns(context: VirtualContext) -> Iterator[Row]:
    for of, constraint, names in _of_tables(context):
        key = constraint.definition
        for position, number in enumerate(() if isinstance(key, Check) else constraint.columns):
            there = None
            if isinstance(key, ForeignKey) and (behind := context.directory.index(constraint.index)):
                there = [part.column for part in behind.index.columns].index(key.target_columns[position]) + 1
            yield (
                names
                | named(context, "table", of)
                | {
                    "column_name": of.column_by_id(number).name,
                    "ordinal_position": position + 1,
                    "position_in_unique_constraint": there,
                }
            )


def _used(context: VirtualContext, of: Table, constraint: Constraint) -> tuple[Table, tuple[int, ...]]:
    """A foreign key uses the columns that it references."""
    key = constraint.definition
    return (
        (context.catalog.table(key.target), key.target_columns)
        if isinstance(key, ForeignKey)
        else (of, constraint.columns)
    )


@table(
    "information_schema.constraint_column_usage",
    f"{_TABLE}, column_name name, {_CONSTRAINT}",
    keys=own("constraint_name") | referring("table_name"),
)
def _column_usage(context: VirtualContext) -> Iterator[Row]:
    for of, constraint, names in _of_tables(context):
        used, columns = _used(context, of, constraint)
        for number in columns:
            yield names | named(context, "table", used) | {"column_name": used.column_by_id(number).name}


@table(
    "information_schema.constraint_table_usage",
    f"{_TABLE}, {_CONSTRAINT}",
    keys=own("constraint_name") | referring("table_name"),
)
def _table_usage(context: VirtualContext) -> Iterator[Row]:
    return (
        names | named(context, "table", _used(context, of, constraint)[0])
        for of, constraint, names in _of_tables(context)
        if constraint.kind != "c"
    )


@table(
    "information_schema.referential_constraints",
    f"""{_CONSTRAINT}, unique_constraint_catalog name,
    unique_constraint_schema name, unique_constraint_name name, match_option text, update_rule text, delete_rule
    text""",
    keys=own("constraint_name") | referring("unique_constraint_name"),
)
def _references(context: VirtualContext) -> Iterator[Row]:
    for _, constraint, names in _of_tables(context):
        if isinstance(key := constraint.definition, ForeignKey):
            if (behind := context.directory.index(constraint.index)) and behind.index.is_constraint:
                names |= named(context, "unique_constraint", behind.table, behind.index.name)
            yield names | {
                "match_option": "FULL" if key.is_match_full else "NONE",
                "update_rule": key.on_update.value.upper(),
                "delete_rule": key.on_delete.value.upper(),
            }


@table("information_schema.check_constraints", f"{_CONSTRAINT}, check_clause text", keys=own("constraint_name"))
def _checks(context: VirtualContext) -> Iterator[Row]:
    for item in context.selected.constraints:
        if isinstance(check := item.definition, Check):
            yield named(context, "constraint", item.owner, item.name) | {
                "check_clause": f"({expression_text(context.catalog, item.owner, check.condition)})"
            }
    for _, column, names in _not_null(context):
        yield names | {"check_clause": f"{quote_ident(column.name)} IS NOT NULL"}


@table(
    "information_schema.domain_constraints",
    f"""{_CONSTRAINT}, domain_catalog name, domain_schema name, domain_name
    name, is_deferrable text=NO, initially_deferred text=NO""",
)
def _domain_constraints(context: VirtualContext) -> Iterator[Row]:
    return (
        named(context, "constraint", item.owner, item.name) | named(context, "domain", item.owner)
        for item in context.selected.constraints
        if isinstance(item.owner, Domain)
    )


# -------------------------------------------------------------------- triggers


def _trigger_names(context: VirtualContext, of: Table, name: str) -> dict[str, object]:
    names = named(context, "trigger", of, name)
    return names | {
        "event_object_catalog": context.database,
        "event_object_schema": names["trigger_schema"],
        "event_object_table": of.name,
    }


@table(
    "information_schema.triggers",
    _TRIGGER.format("event_manipulation text, ")
    + """, action_order int,
    action_condition text, action_statement text, action_orientation text, action_timing text,
    action_reference_old_table name, action_reference_new_table name, action_reference_old_row name,
    action_reference_new_row name, created timestamptz""",
    keys=own("event_object_table trigger_name"),
)
def _triggers(context: VirtualContext) -> Iterator[Row]:
    order: Counter[tuple[object, ...]] = Counter()
    for entry in sorted(context.selected.triggers, key=lambda entry: entry.trigger.name):
        of, trigger = entry.table, entry.trigger
        events = {"INSERT": trigger.on_insert, "DELETE": trigger.on_delete, "UPDATE": trigger.on_update}
        for event in [name for name, is_meant in events.items() if is_meant]:
            order[kind := (of.id, event, trigger.for_statement, trigger.is_after)] += 1
            yield _trigger_names(context, of, trigger.name) | {
                "event_manipulation": event,
                "action_order": order[kind],
                "action_condition": partial(definitions.trigger_condition, context.catalog, of, trigger),
                "action_statement": definitions.trigger_action(context.catalog, trigger),
                "action_orientation": "STATEMENT" if trigger.for_statement else "ROW",
                "action_timing": definitions.trigger_timing(trigger),
                "action_reference_old_table": trigger.old_table or None,
                "action_reference_new_table": trigger.new_table or None,
            }


@table(
    "information_schema.triggered_update_columns",
    _TRIGGER.format("") + ", event_object_column name",
    keys=own("event_object_table trigger_name"),
)
def _trigger_columns(context: VirtualContext) -> Iterator[Row]:
    return (
        _trigger_names(context, entry.table, entry.trigger.name)
        | {"event_object_column": entry.table.column_by_id(number).name}
        for entry in context.selected.triggers
        for number in entry.trigger.columns
    )
