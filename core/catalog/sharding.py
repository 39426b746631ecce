"""PARTITION BY HASH: the columns by which a cluster shards a table over its groups. core/tables/sharding.py does."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.collections import require_cappable
from phantomdb.core.catalog.objects import Table
from phantomdb.core.catalog.work import Change, MoveRows
from phantomdb.core.errors.statements import DuplicateColumn, FeatureNotSupported, InvalidDefinition, UndefinedColumn


def set_shard_columns(catalog: Catalog, table: int, columns: Sequence[str]) -> Change:
    """No columns: the table is not sharded. May raise UndefinedColumn or DuplicateColumn. Raises FeatureNotSupported
    if the table has a primary key that lacks one of them."""
    of = catalog.table(table)
    numbers: list[int] = []
    for name in columns:
        column = of.column(name)
        if column is None:
            raise UndefinedColumn(f'column "{name}" named in partition key does not exist', table=of.name, column=name)
        if column.id in numbers:
            raise DuplicateColumn(f'column "{name}" appears twice in the partition key', table=of.name, column=name)
        numbers.append(column.id)
    after = replace(of, spread_by=tuple(numbers))
    require_in_key(after)
    require_cappable(after)
    return Change(catalog) if after == of else Change(catalog.with_object(after), (MoveRows(table),))


def require_in_key(table: Table) -> None:
    """Raises FeatureNotSupported if the primary key lacks a column of PARTITION BY HASH."""
    for number in () if table.has_hidden_key else table.spread_by:
        if number not in table.primary_key:
            name = table.column_by_id(number).name
            raise FeatureNotSupported(
                "the primary key of a partitioned table must include all partitioning columns",
                table=table.name,
                column=name,
                detail=f'The primary key of table "{table.name}" lacks column "{name}". Add it to the '
                "key, and keep the old key as UNIQUE; or partition by a column of the key.",
            )


def require_unused(table: Table, column: int) -> None:
    """Raises InvalidDefinition if the column, which is to be dropped, is one of PARTITION BY HASH."""
    if column in table.spread_by:
        name = table.column_by_id(column).name
        raise InvalidDefinition(
            f'cannot drop column "{name}" because it is part of the partition key of relation "{table.name}"',
            table=table.name,
            column=name,
            detail=f"Run ALTER TABLE {table.name} REMOVE PARTITIONING first.",
        )
