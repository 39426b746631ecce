"""The rows of a database that is made from a template (query/catalog/templates.py)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core.support import stopping
from phantomdb.query.catalog.keys import ID_BYTES, id_prefix, id_range, shown_fields_key
from phantomdb.query.catalog.storage import load_statistics, save_statistics
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from phantomdb.query.catalog.work import CopyRows
    from phantomdb.query.tables.rows import RowTransaction

ROWS_PER_CHECK = 4096  # whether the statement has been cancelled


def copy_rows(rows: RowTransaction, item: CopyRows) -> None:
    """Records and index entries do not contain the id of their table, so they are copied as they are."""
    original, copy = rows.catalog.table(item.table), rows.catalog.table(item.target)
    if original.spread_by and rows.transaction.core.engine.has_rules:
        raise FeatureNotSupported(f'a template with the sharded table "{original.name}"; phantomdb copy takes it')
    rows.fence(original.id)
    for source, target in zip(original.stored_ids, copy.stored_ids, strict=True):
        _copy_keys(rows, source, target)
    if original.cap is not None and copy.cap is not None:
        _copy_keys(rows, original.cap.log, copy.cap.log)
    if original.has_hidden_key:
        rows.sequences.copy_row_ids(rows.catalog_space, original.id, copy.id)
    if (statistics := load_statistics(rows.catalog_space, original.id)) is not None:
        save_statistics(rows.catalog_space, replace(statistics, table=copy.id))
    if (shown := rows.catalog_space.get(shown_fields_key(original.id))) is not None:
        rows.catalog_space.put(shown_fields_key(copy.id), shown)


def _copy_keys(rows: RowTransaction, source: int, target: int) -> None:
    prefix = id_prefix(target)
    for count, (key, value) in enumerate(rows.space.scan(*id_range(source), False)):
        if count % ROWS_PER_CHECK == 0:
            stopping.check()
        rows.space.put(prefix + key[ID_BYTES:], value)
