"""Which columns and keys the expressions, indexes, views and foreign keys of a table use. What whole objects depend on
is in kinds/dependencies.py."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import astuple, replace

from phantomdb.query._ext import plans as walks
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import ForeignKey, Index, StoredExpression, Table, View
from phantomdb.query.errors import DependentObjects
from phantomdb.query.plans import plan

parts, with_parts_replaced = walks.parts, walks.with_parts_replaced
NAMED_COUNT = 20  # dependents that a message lists


# -------------------------------------------------------------------- columns


def columns_of(expression: StoredExpression | None) -> set[int]:
    """Ids of the stored columns that the expression uses."""
    if expression is None:
        return set()
    return {part.id for part in parts(expression.bound) if isinstance(part, plan.Column)}


def index_columns_of(index: Index) -> set[int]:
    """Ids of the stored columns an index needs."""
    columns = columns_of(index.predicate) | set(index.included)
    for column in index.columns:
        columns |= columns_of(column.expression)
        if column.column is not None:
            columns.add(column.column)
    return columns


def exclusions_computed_from(table: Table, column: int) -> list[Index]:
    """The exclusion constraints that use the column only in an expression or in their WHERE. Unlike those that list
    the column, they do not belong to it, so dropping it needs CASCADE."""
    return [
        index
        for index in table.indexes
        if index.is_exclusion
        and column in index_columns_of(index)
        and column not in (*index.included, *(part.column for part in index.columns))
    ]


def tables_of(query: plan.Query) -> set[int]:
    """Ids of the tables that the query reads."""
    return {part.table for part in parts(query.plan) if isinstance(part, plan.Scan)}


def uses_column(view: View, table: int, column: int) -> bool:
    return (table, column) in used_columns(view)


def used_columns(view: View) -> set[tuple[int, int]]:
    """(table, column) of those that the view uses explicitly; a scan does not count, since it lists all columns of its
    table. Nor does a partition, which follows its table."""
    if view.partition is not None:
        return set()
    scanned: list[tuple[int, int, int]] = []
    named: set[int] = set()
    waiting: list[object] = [view.query]
    while waiting:
        item = waiting.pop()
        if isinstance(item, plan.Scan):
            scanned += [(one.column.id, item.table, one.source) for one in item.columns if isinstance(one.source, int)]
            item = item.as_of
        if isinstance(item, plan.Column):
            named.add(item.id)
        elif isinstance(item, tuple):
            waiting += item
        elif isinstance(item, Struct):
            waiting += astuple(item)
    return {(table, column) for number, table, column in scanned if number in named}


# -------------------------------------------------------------------- keys that others refer to


def is_key(table: Table, columns: Iterable[int]) -> bool:
    """Whether a foreign key may reference these columns: they are the primary key, or have a unique index of their own
    that is complete, covers all rows and is checked immediately."""
    wanted = set(columns)
    if set(table.primary_key) == wanted:
        return True
    return any(
        index.is_unique
        and index.state == "public"
        and index.predicate is None
        and not index.is_deferrable
        and not index.is_multi_key
        and all(part.column is not None and not part.path for part in index.columns)
        and {part.column for part in index.columns} == wanted
        for index in table.indexes
    )


def without_keys_to(catalog: Catalog, table: Table, cascade: bool, what: str) -> Catalog:
    """Drops the foreign keys that no longer find a key in `table`, whose new definition is already in the catalog.
    Raises DependentObjects if there are some, and `cascade` is false."""
    lost = [
        (user, key)
        for user in [table, *_distinct(user for user, _ in catalog.referencing(table.id))]
        for key in user.foreign_keys
        if key.target == table.id and not (_has_columns(table, key) and is_key(table, key.target_columns))
    ]
    require_cascade(cascade, what, [_describe_key(user, key) for user, key in lost])
    return _drop_keys(catalog, lost)


def _distinct(tables: Iterable[Table]) -> list[Table]:
    return list({table.id: table for table in tables}.values())


def _has_columns(table: Table, key: ForeignKey) -> bool:
    return set(key.target_columns) <= {column.id for column in table.columns}


def _drop_keys(catalog: Catalog, keys: Iterable[tuple[Table, ForeignKey]]) -> Catalog:
    for user, key in keys:
        now = catalog.table(user.id)
        catalog = catalog.with_object(
            replace(now, foreign_keys=tuple(other for other in now.foreign_keys if other.name != key.name))
        )
    return catalog


def _describe_key(user: Table, key: ForeignKey) -> str:
    return f"constraint {key.name} on table {user.name}"


# -------------------------------------------------------------------- dropping


def require_cascade(cascade: bool, what: str, dependents: list[str]) -> None:
    """Raises DependentObjects if something depends on `what`, and `cascade` is false."""
    if dependents and not cascade:
        named = ", ".join(dependents[:NAMED_COUNT])
        if len(dependents) > NAMED_COUNT:
            named += f" and {len(dependents) - NAMED_COUNT} more"
        raise DependentObjects(
            f"cannot drop {what} because other objects depend on it: {named}; drop them first, or use CASCADE"
        )
