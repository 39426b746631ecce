"""Keeps the marks of parents (references.py) complete when definitions change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import ForeignKey, Table
from phantomdb.query.catalog.work import Change, ConvertColumn, MarkParents, RewriteRows, ValidateForeignKey
from phantomdb.query.tables.rows import RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.tenants.references import tenant_columns


def with_marks(before: Catalog, change: Change) -> Change:
    """The change, with the work that marks parents for each foreign key whose marks have not been kept so far, or are
    lost with the keys of its parents."""
    catalog = change.catalog
    rewritten = {item.after.id for item in change.work if isinstance(item, RewriteRows | ConvertColumn)}
    work: dict[MarkParents, None] = {}
    for child, key in _keys_around(catalog, catalog.objects.differences(before.objects)):
        old, columns = before.get(child.id), tenant_columns(child, key, catalog.table(key.target))
        if not (columns and key.is_valid and isinstance(old, Table)):  # else its validation marks them, or its inserts
            continue
        if rewritten == {child.id} or ValidateForeignKey(child.id, key.name) in change.work:
            continue
        old_parent = before.get(key.target)
        was_kept = isinstance(old_parent, Table) and any(
            (other.columns, other.target) == (key.columns, key.target)
            and tenant_columns(old, other, old_parent) == columns
            for other in old.foreign_keys
        )
        if key.target in rewritten or not was_kept:
            work[MarkParents(child.id, key.name)] = None
    return change._replace(work=(*change.work, *work))


def _keys_around(catalog: Catalog, numbers: Iterable[int]) -> Iterator[tuple[Table, ForeignKey]]:
    """The foreign keys from and to those of these objects that are sharded tables, each with its table."""
    for table in map(catalog.get, numbers):
        if isinstance(table, Table) and table.spread_by:
            yield from ((table, key) for key in table.foreign_keys)
            yield from catalog.referencing(table.id)


def mark_parents(rows: RowTransaction, item: MarkParents) -> None:
    """Looks for the parent of each row as its insert would, and accepts that it may have none."""
    writer = RowStatement(rows).writer(item.table, is_maintenance=True)
    reference = next(reference for reference in writer.rules.parents if reference.key.name == item.name)
    for row in writer.expecting(row for _, row in rows.scan(writer.layout)):
        if (key := reference.parent_key(row)) and not reference.parent_exists(rows.transaction.core, rows, key):
            reference.note_unchecked(rows.transaction.core, key)
