"""Schema migration of what earlier releases have stored.

json_calls.py       in memory, as the catalog is loaded; so also in a read-only folder, by AS OF and in a cluster
outdated_keys.py    on disk, at an opening for writing, a restored folder's too, or after `cluster finalize`
ranks.py            functions that only stored plans call

It imports tables and what is below that. The tests in this module spare most databases the import of the others.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.objects import Table

if TYPE_CHECKING:
    from phantomdb.query.catalog.storage import CatalogCache


def upgraded(item: object, row: bytes) -> object:
    """An object that was decoded from this row of the catalog, in today's form."""
    if b"json_" not in row and b"_json" not in row:
        return item
    from phantomdb.query.upgrade.json_calls import with_jsonb_calls

    return with_jsonb_calls(item)


def may_have_outdated_keys(catalogs: CatalogCache) -> bool:
    """Whether a table has stems, or a key that is more than plain values in order."""
    try:
        tables = [item for item in catalogs.as_of(0).objects.values() if isinstance(item, Table)]
    except PhantomError:  # the first statement reports it
        return False
    for table in tables:
        if any(column.generated or not column.type.innermost.is_primitive for column in table.columns) or any(
            part.expression for index in table.indexes for part in index.columns
        ):
            from phantomdb.query.indexes.quoted_texts import is_quoted
            from phantomdb.query.indexes.stems import holds_stems

            if holds_stems(table) or is_quoted(table):
                return True
        keyed = [part.type_in(table) for index in table.indexes for part in index.columns]
        keyed += [column.type for column in table.columns if column.id in table.key_columns]
        if any(type_.has_key for type_ in keyed) or any(
            index.method != "btree" or index.predicate or not index.is_ordered for index in table.indexes
        ):
            return True
    return False
