"""Replaces one value by another in the rows of a table, for types whose stored texts follow a definition: the labels of
an enumeration, and configurations of text search."""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Column, Index, StoredExpression, Table
from phantomdb.query.catalog.work import Change, ConvertColumn, DropStatistics, RebuildIndex, UpdateRows
from phantomdb.query.plans import plan
from phantomdb.query.values import BOOL


def replace_in_place(
    catalog: Catalog, table: Table, columns: Sequence[Column], old: str, new: str, stale: Sequence[Index]
) -> Change:
    """Changes only the rows that have the value, and rebuilds the `stale` indexes. See can_change_in_place()."""
    values = tuple([(column.id, _replaced(column, old, new)) for column in columns])
    condition = reduce(lambda a, b: plan.Call(BOOL, "or", (a, b)), [_has_value(column, old, new) for column in columns])
    builds = [RebuildIndex(table.id, index.id) for index in stale]
    return Change(catalog, (UpdateRows(table.id, values, condition), DropStatistics(table.id), *builds))


def replace_by_rewriting(catalog: Catalog, before: Table, columns: Sequence[Column], old: str, new: str) -> Change:
    """Writes all rows again, with their keys and generated columns. `before` is the definition that reads them."""
    table = catalog.table(before.id)
    stored = replace(table, columns=tuple([replace(column, missing=None) for column in table.columns]))
    first, *others = [(column.id, _replaced(column, old, new)) for column in columns]
    return Change(catalog.with_object(stored), (ConvertColumn(before, stored, *first, tuple(others)),))


def _has_value(column: Column, old: str, new: str) -> plan.Expression:
    value = plan.Column(column.type, column.id, column.name)
    if column.type.element is None:
        return plan.Call(BOOL, "=", (value, plan.Literal(column.type, old)))
    return plan.Call(BOOL, "<>", (value, _replaced(column, old, new).bound))


def _replaced(column: Column, old: str, new: str) -> StoredExpression:
    """The column's value, or its array, with the new text instead of the old one."""
    value, type_ = plan.Column(column.type, column.id, column.name), column.type
    item = type_.element or type_
    texts = plan.Literal(item, old), plan.Literal(item, new)
    if type_.element is not None:
        return StoredExpression("", plan.Call(type_, "array_replace", (value, *texts)))
    return StoredExpression("", plan.Case(type_, ((plan.Call(BOOL, "=", (value, texts[0])), texts[1]),), value))
