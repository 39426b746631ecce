"""Writes the rows of a table anew for a new definition. They use the transaction's memory and must fit its limit."""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from msgspec.structs import replace

from phantomdb.query._ext.rows.writing import RowInsert, RowUpdate
from phantomdb.query.catalog.dependencies import index_columns_of
from phantomdb.query.catalog.keys import id_range, statistics_key
from phantomdb.query.catalog.objects import ROW_ID, Table
from phantomdb.query.catalog.work import ConvertColumn, FillColumn, RewriteRows, UpdateRows
from phantomdb.query.indexes.keys import Row
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import DEFAULT, RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.work.reading import KEY, RECORD, is_empty, select, value_of
from phantomdb.query.tables.writer import TableWriter


def fill(rows: RowTransaction, item: FillColumn) -> None:
    writer = RowStatement(rows).writer(item.table, is_maintenance=True)
    change = RowUpdate(writer.rules.updating((writer.layout.positions[item.column],)), rows.sequences)

    def write(found: Iterable[Row]) -> None:
        change.run(writer.core, rows, ((DEFAULT, key, record) for key, record in found))

    select(rows, writer.layout, [KEY, RECORD], write)
    rows.sequences.noted()  # dropped, or currval() in the next new column would give each row the last number


def update(rows: RowTransaction, item: UpdateRows) -> None:
    table = rows.catalog.table(item.table)
    writer = _writer_as(rows, replace(table, indexes=(), foreign_keys=(), skips_foreign_keys=True))
    positions = tuple([writer.layout.positions[column] for column, _ in item.values])
    change = RowUpdate(writer.rules.updating(positions), rows.sequences)
    outputs = [*[value.bound for _, value in item.values], KEY, RECORD]
    select(rows, writer.layout, outputs, lambda found: change.run(writer.core, rows, found), item.condition)


def _writer_as(rows: RowTransaction, table: Table) -> TableWriter:
    """A writer that takes this for the table's definition."""
    catalog = rows.catalog
    rows.catalog = catalog.with_object(table)
    try:
        return RowStatement(rows).writer(table.id, is_maintenance=True)
    finally:
        rows.catalog = catalog


def rewrite(rows: RowTransaction, item: RewriteRows) -> None:
    """Rows keep their values; their keys and all entries are replaced."""
    if is_empty(rows, item.before.id):
        rows.delete_ranges(map(id_range, item.before.stored_ids))
        return
    statement = RowStatement(rows)
    before, writer = TableLayout(item.before), statement.writer(item.after.id, is_maintenance=True)
    columns = [value_of(item.before.column_by_id(number)) for number in writer.layout.positions]
    inserting = writer.rules.inserting(tuple(range(len(columns))))
    keeps_row_ids = before.has_hidden_key and writer.layout.has_hidden_key
    writer.validates = False  # a validator does not concern stored documents

    def write_all(found: Iterable[Row]) -> None:
        rows.delete_ranges(map(id_range, item.before.stored_ids))
        RowInsert(inserting, rows.sequences).run(writer.core, rows, found)

    def write_each(found: Iterable[Row]) -> None:
        rows.delete_ranges(map(id_range, item.before.stored_ids))
        for row in writer.expecting(found):
            writer.insert_one(inserting, row[:-1], before.row_id(cast("bytes", row[-1])) if keeps_row_ids else None)

    if keeps_row_ids or item.after.is_flexible:  # an INSERT would number the rows anew, and validate documents
        select(rows, before, [*columns, KEY], write_each)
        statement.finish()
    else:
        select(rows, before, columns, write_all)


def convert(rows: RowTransaction, item: ConvertColumn) -> None:
    table = rows.catalog.table(item.after.id)
    conversions = {column: value.bound for column, value in ((item.column, item.conversion), *item.others)}
    kept = _unaffected_indexes(item.before, table, conversions)
    writer = _writer_as(rows, replace(table, indexes=tuple([index for index in table.indexes if index.id not in kept])))
    outputs = [conversions.get(column.id, value_of(column)) for column in item.before.columns]
    change = RowInsert(writer.rules.inserting(tuple(range(len(outputs)))), rows.sequences)

    def write(found: Iterable[Row]) -> None:
        rows.delete_ranges([id_range(number) for number in item.before.stored_ids if number not in kept])
        rows.catalog_space.delete(statistics_key(item.after.id))
        change.run(writer.core, rows, found)

    select(rows, TableLayout(item.before), outputs, write)


def _unaffected_indexes(before: Table, after: Table, converted: Iterable[int]) -> set[int]:
    """The ids of the indexes whose entries stay right when the rows are inserted again with these columns converted.
    There are none if rows may get other keys, or be left out as expired."""
    changed = {*converted, ROW_ID, *[column.id for column in after.columns if column.generated is not None]}
    if (
        not changed.isdisjoint(after.key_columns)
        or (before.key_places, before.key_formats) != (after.key_places, after.key_formats)
        or any(index.ttl_s is not None for index in before.indexes)
    ):
        return set()
    for key in after.foreign_keys:
        if key.target == after.id:  # the writer needs the index that finds its parents
            changed.update(key.target_columns)
    return {
        index.id for index in after.indexes if index in before.indexes and changed.isdisjoint(index_columns_of(index))
    }
