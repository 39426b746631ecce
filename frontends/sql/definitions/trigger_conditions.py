"""WHEN of a trigger, and how it follows the columns of its table.

A whole row, as in `WHEN (OLD IS DISTINCT FROM NEW)`, is bound as the list of today's columns. But it means whatever
columns the table has, and depends on none of them. So such a condition is bound again when they change.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.definitions import expressions as x
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.resolving.rebinding import bound_again
from phantomdb.frontends.sql.syntax.parse import names_of, nodes_in
from phantomdb.frontends.sql.upgrade import resolved_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import StoredExpression, Table, Trigger
from phantomdb.query.catalog.partitions.shown import within_same_partition
from phantomdb.query.catalog.work import Change
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.values import BOOL


def bind_when(queries: BaseQueryBinder, table: Table, written: Written) -> StoredExpression:
    """Binds WHEN, over the new and the old row."""
    return x.condition(queries, written, x.Columns.of_trigger(table), x.WHEN)


def with_conditions_followed(
    ddl: DdlContext, number: int, change_columns: Callable[[Catalog], Change], catalog: Catalog
) -> Change:
    """Adds, drops, renames or converts a column of a table, and binds the conditions over its whole rows again."""
    if not any(map(_has_whole_row, catalog.table(number).triggers)):
        return change_columns(catalog)
    change = change_columns(_with_conditions(catalog, number, partial(_stand_in, catalog)))
    names = ddl.names_in(change.catalog)

    def again(table: Table, stored: StoredExpression) -> StoredExpression:
        return bound_again(names, table, stored, lambda queries, written: bind_when(queries, table, written))

    return change._replace(catalog=_with_conditions(change.catalog, number, again))


def _has_whole_row(trigger: Trigger) -> bool:
    if trigger.condition is None or not trigger.condition.text:
        return False
    nodes = nodes_in(Written.stored(trigger.condition).node)
    paths = [node["ColumnRef"]["fields"] for node in nodes if "ColumnRef" in node]
    return any("A_Star" in path[-1] or names_of(path) in (["old"], ["new"]) for path in paths)


def _stand_in(catalog: Catalog, table: Table, stored: StoredExpression) -> StoredExpression:
    """Returns a condition that depends on just the columns which the text names. It never runs."""
    nodes = nodes_in(Written.stored(stored).node)
    names = {names_of(node["ColumnRef"]["fields"])[-1] for node in nodes if "ColumnRef" in node}
    tests = [plan.Call(BOOL, "is null", (x.plan_column(column),)) for column in table.columns if column.name in names]
    resolved = resolved_of(catalog, table, stored)
    return StoredExpression(stored.text, Builder.both(*tests) or plan.TRUE, resolved=resolved)


def _with_conditions(
    catalog: Catalog, number: int, change: Callable[[Table, StoredExpression], StoredExpression]
) -> Catalog:
    """Changes the conditions that have whole rows."""
    table = catalog.table(number)

    def changed(trigger: Trigger) -> Trigger:
        if trigger.condition is None or not _has_whole_row(trigger):
            return trigger
        new = change(table, trigger.condition)
        return replace(trigger, condition=within_same_partition(trigger.condition, new) if trigger.partition else new)

    return catalog.with_object(replace(table, triggers=tuple(map(changed, table.triggers))))
