"""Definitions of indexes, constraints, triggers, views and partitions as text, as pg_get_indexdef() and its like return
them. routines.py has those of functions."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from phantomdb.frontends.sql.system import lookup
from phantomdb.frontends.sql.system.expressions import expression_text, next_value_text, string_text, value_text
from phantomdb.frontends.sql.system.expressions import shown as shown_text
from phantomdb.frontends.sql.system.members import Constraint, has_default
from phantomdb.frontends.sql.system.storage_parameters import shown_storage
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.extensions import extension_used_by
from phantomdb.query.catalog.objects import (
    Action,
    Bound,
    Check,
    Column,
    ForeignKey,
    Index,
    IndexColumn,
    Partitioning,
    StoredExpression,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.partitions.tree import partition_of
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.plans import plan
from phantomdb.query.values import Interval


def default_text(catalog: Catalog, table: Table, column: Column, *, is_pretty: bool = False) -> str | None:
    """The default of a column, or what it is generated from."""
    if not has_default(catalog, column):
        return None
    if (stored := column.generated or column.default) is not None:
        return expression_text(catalog, table, stored, is_pretty=is_pretty)
    return next_value_text(catalog, catalog.sequence(column.sequence or 0))


def expressions_of(table: Table) -> Iterator[StoredExpression]:
    """All that the system tables show of a table."""
    found = [
        *(column.generated or column.default for column in table.columns),
        *(check.condition for check in table.own_checks),
        *(index.predicate for index in table.indexes),
        *(part.expression for index in table.indexes for part in index.columns),
    ]
    return (stored for stored in found if stored is not None)


def _names(table: Table, columns: Sequence[int]) -> str:
    return ", ".join(quote_ident(table.column_by_id(number).name) for number in columns)


def _relation(catalog: Catalog, table: Table, is_pretty: bool) -> str:
    return lookup.name_of(catalog, table) if is_pretty else lookup.with_schema(catalog, table.schema, table.name)


# -------------------------------------------------------------------- indexes


def index_definition(catalog: Catalog, table: Table, index: Index, *, is_pretty: bool = False) -> str:
    parts = ", ".join(
        index_part(catalog, table, part, is_pretty=is_pretty) + _ordering(catalog, part) for part in index.columns
    )
    text = (
        f"CREATE {'UNIQUE ' * index.is_unique}INDEX {quote_ident(index.name)} ON "
        f"{'ONLY ' * (table.partitioning is not None)}{_relation(catalog, table, is_pretty)} "
        f"USING {index.method} ({parts})"
    )
    if index.included:
        text += f" INCLUDE ({_names(table, index.included)})"
    if index.is_unique and not index.nulls_distinct:
        text += " NULLS NOT DISTINCT"
    parameters = index_parameters(index)
    if table.is_flexible and not index.is_unique and all(part.expression is None for part in index.columns):
        parameters.pop("multi_key", None)  # it goes without saying, and PostgreSQL would refuse it
    shown = [f"{name} = {value}".removesuffix(" = true") for name, value in parameters.items()]
    shown += _options(index)
    if shown:
        text += f" WITH ({', '.join(shown)})"
    if (predicate := predicate_of(index)) is not None:
        text += f" WHERE {expression_text(catalog, table, predicate, is_pretty=is_pretty)}"
    return text


def _options(index: Index) -> list[str]:
    pairs = index.options + shown_storage(index)
    return [f"{name}={value if quote_ident(value) == value else string_text(value)}" for name, value in pairs]


def predicate_of(index: Index) -> StoredExpression | None:
    """Returns the predicate that the user declared for an index. An index of a method that finds parts of values may
    have the predicate FALSE, so that it has no entries; that predicate is not shown."""
    predicate = index.predicate
    return None if predicate is not None and index.method != "btree" and predicate.bound == plan.FALSE else predicate


def index_parameters(index: Index) -> dict[str, str]:
    """The parameters after WITH, in SQL's form."""
    parameters = {} if index.ttl_s is None else {"expire_after": f"'{_span(index.ttl_s)}'"}
    if index.collation:
        parameters["collation"] = f"'{index.collation}'"
    return parameters | ({"multi_key": "true"} if index.is_multi_key and index.method == "btree" else {})


def _span(seconds: float) -> Interval:
    days, rest = divmod(seconds, 86400)
    return Interval(0, int(days), round(rest * 1e6))


def index_part(catalog: Catalog, table: Table, part: IndexColumn, *, is_pretty: bool = False) -> str:
    """A column, a path with dots, or an expression."""
    if part.expression is not None:
        return _key(catalog, table, part.expression, is_pretty)
    names = [table.column_by_id(part.column or 0).name, *map(str, part.path)]
    return ".".join(map(quote_ident, names[1:] if table.is_flexible and part.path else names))


def _key(catalog: Catalog, table: Table, stored: StoredExpression, is_pretty: bool) -> str:
    """An expression stands in parentheses, unless it is a column or a call."""
    text, bound = expression_text(catalog, table, stored, is_pretty=is_pretty), stored.with_calls or stored.bound
    name = text.partition("(")[0].replace('"', "").rpartition(".")[2].lower()
    is_call = isinstance(bound, plan.Call) and (
        name == plan.shown_name(bound) or plan.called_routine(bound) is not None
    )
    return text if is_call or isinstance(bound, plan.Column) else f"({text})"


def _ordering(catalog: Catalog, part: IndexColumn) -> str:
    schema = lookup.schema_prefix(catalog, extension_used_by(part))
    text = f" {schema}{part.operator_class}" * bool(part.operator_class) + " DESC" * part.is_descending
    if part.nulls_first is not part.is_descending:
        text += " NULLS FIRST" if part.nulls_first else " NULLS LAST"
    return text


# -------------------------------------------------------------------- constraints, triggers, views


def constraint_definition(catalog: Catalog, constraint: Constraint, *, is_pretty: bool = False) -> str:
    owner, item = constraint.owner, constraint.definition
    if isinstance(item, Check):
        text = f"CHECK ({expression_text(catalog, owner, item.condition, is_pretty=is_pretty)})"
        return text + " NOT VALID" * (not item.is_valid)
    assert isinstance(owner, Table)
    timing = " DEFERRABLE" * item.is_deferrable + " INITIALLY DEFERRED" * item.is_deferred
    if isinstance(item, Trigger):
        return f"TRIGGER{timing}"
    if isinstance(item, Index) and item.is_exclusion:
        return _exclusion(catalog, owner, item, is_pretty) + timing
    columns = _names(owner, constraint.columns)
    if not isinstance(item, ForeignKey):
        word = "PRIMARY KEY" if item.is_primary else "UNIQUE" + " NULLS NOT DISTINCT" * (not item.nulls_distinct)
        included = f" INCLUDE ({_names(owner, item.included)})" if item.included else ""
        return f"{word} ({columns}){included}{timing}"
    target = catalog.table(item.target)
    referenced = f"{lookup.name_of(catalog, target)}({_names(target, item.target_columns)})"
    text = f"FOREIGN KEY ({columns}) REFERENCES {referenced}" + " MATCH FULL" * item.is_match_full
    for event, action in (("UPDATE", item.on_update), ("DELETE", item.on_delete)):
        text += f" ON {event} {action.value.upper()}" * (action is not Action.NO_ACTION)
    if item.set_on_delete:
        text += f" ({_names(owner, item.set_on_delete)})"
    return text + timing + " NOT VALID" * (not item.is_valid)


def _exclusion(catalog: Catalog, table: Table, index: Index, is_pretty: bool) -> str:
    parts = ", ".join(
        f"{index_part(catalog, table, part, is_pretty=is_pretty)}{_ordering(catalog, part)} WITH {part.exclusion}"
        for part in index.columns
    )
    text = f"EXCLUDE USING {index.method} ({parts})"
    if index.included:
        text += f" INCLUDE ({_names(table, index.included)})"
    if shown_storage(index):
        text += f" WITH ({', '.join(_options(index))})"
    if index.predicate is not None:
        text += f" WHERE ({expression_text(catalog, table, index.predicate, is_pretty=is_pretty)})"
    return text


def trigger_definition(catalog: Catalog, table: Table, trigger: Trigger, *, is_pretty: bool = False) -> str:
    update = f"UPDATE OF {_names(table, trigger.columns)}" if trigger.columns else "UPDATE"
    events = {
        "INSERT": trigger.on_insert,
        "DELETE": trigger.on_delete,
        update: trigger.on_update,
        "TRUNCATE": trigger.on_truncate,
    }
    condition = trigger_condition(catalog, table, trigger, is_pretty=is_pretty)
    clauses = ""
    if trigger.is_constraint:
        clauses = f"{'NOT ' * (not trigger.is_deferrable)}DEFERRABLE INITIALLY "
        clauses += "DEFERRED " if trigger.is_deferred else "IMMEDIATE "
    if trigger.old_table or trigger.new_table:
        tables = (("OLD", trigger.old_table), ("NEW", trigger.new_table))
        clauses = "REFERENCING " + "".join(f"{word} TABLE AS {quote_ident(name)} " for word, name in tables if name)
    kind = "CONSTRAINT TRIGGER" if trigger.is_constraint else "TRIGGER"
    level = "STATEMENT" if trigger.for_statement else "ROW"
    return (
        f"CREATE {kind} {quote_ident(trigger.name)} {trigger_timing(trigger)} "
        f"{' OR '.join(event for event, is_meant in events.items() if is_meant)} "
        f"ON {_relation(catalog, table, is_pretty)} {clauses}FOR EACH {level} "
        f"{'' if condition is None else f'WHEN ({condition}) '}{trigger_action(catalog, trigger)}"
    )


def trigger_timing(trigger: Trigger) -> str:
    return "AFTER" if trigger.is_after else "INSTEAD OF" if trigger.is_instead else "BEFORE"


def trigger_condition(catalog: Catalog, table: Table, trigger: Trigger, *, is_pretty: bool = False) -> str | None:
    if trigger.condition is None:
        return None
    return expression_text(catalog, table, trigger.condition, is_pretty=is_pretty, is_of_trigger=True)


def trigger_action(catalog: Catalog, trigger: Trigger) -> str:
    name = trigger.built_in or lookup.name_of(catalog, catalog.objects[trigger.function])
    return f"EXECUTE FUNCTION {name}({', '.join(map(string_text, trigger.arguments))})"


def view_definition(catalog: Catalog, view: View) -> str:
    return f" {shown_text(catalog, view, view)};"


# -------------------------------------------------------------------- partitions


def partition_key(catalog: Catalog, table: Table, partitioning: Partitioning) -> str:
    parts = ", ".join(_key(catalog, table, stored, False) for stored in partitioning.key)
    return f"{partitioning.strategy.upper()} ({parts})"


def partition_bound(bound: Bound) -> str:
    def listed(values: Sequence[plan.Expression | str]) -> str:
        return ", ".join(value_text(value) if isinstance(value, plan.Literal) else str(value) for value in values)

    if bound.modulus:
        return f"FOR VALUES WITH (modulus {bound.modulus}, remainder {bound.remainder})"
    if bound.low:
        return f"FOR VALUES FROM ({listed(bound.low)}) TO ({listed(bound.high)})"
    return f"FOR VALUES IN ({listed(bound.listed)})" if bound.listed else "DEFAULT"


def partition_condition(catalog: Catalog, table: Table, condition: plan.Expression) -> str | None:
    """Returns the text of a partition's constraint. None: the partition takes all rows. The text for a hash is its
    bound."""
    partition = partition_of(catalog, table.id)
    if condition == plan.TRUE or partition is None:
        return None
    return expression_text(catalog, table, StoredExpression(string_text(partition_bound(partition.bound)), condition))
