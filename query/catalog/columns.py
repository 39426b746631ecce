"""Columns of a table: finding one by its name, and the table without it."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.catalog.constraints import without_primary_key
from phantomdb.query.catalog.dependencies import (
    columns_of,
    index_columns_of,
)
from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.catalog.triggers import uses_column as trigger_uses
from phantomdb.query.catalog.work import DropRange, RewriteRows, RowWork
from phantomdb.query.errors import UndefinedColumn

DROPPED = 0  # in Table.record_columns


def column_named(table: Table, name: str) -> Column:
    """Raises UndefinedColumn if there is none."""
    column = table.column(name)
    if column is None:
        raise UndefinedColumn(
            f'column "{name}" of relation "{table.name}" does not exist', table=table.name, column=name
        )
    return column


def without_column(of: Table, column: Column) -> tuple[Table, list[RowWork]]:
    """The table without the column and without its own parts that contain the column, and the work on its rows."""
    after = without_primary_key(of) if column.id in of.primary_key else of
    lost = [index for index in of.indexes if column.id in index_columns_of(index)]
    record_columns = tuple(DROPPED if number == column.id else number for number in after.record_columns)
    if after is not of:  # all rows are written anew
        record_columns = tuple(number for number in record_columns if number != DROPPED)
    after = replace(
        after,
        columns=tuple(other for other in of.columns if other.id != column.id),
        record_columns=record_columns,
        indexes=tuple(index for index in of.indexes if index not in lost),
        checks=tuple(check for check in of.checks if column.id not in columns_of(check.condition)),
        foreign_keys=tuple(key for key in of.foreign_keys if column.id not in key.columns),
        references=tuple(item for item in of.references if column.id not in [place.column for place in item.places]),
        grants=of.grants and tuple(grant for grant in of.grants if grant.column != column.id),
        triggers=tuple(trigger for trigger in of.triggers if not trigger_uses(trigger, column.id)),
    )
    work: list[RowWork] = [DropRange(index.id) for index in lost]
    if after.primary_key != of.primary_key:
        work.append(RewriteRows(of, after))
    return after, work
