"""What a database has stored of large values."""

from __future__ import annotations

from collections import Counter

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.query.catalog.keys import ID_BYTES, LARGE_VALUES, ROWS_PREFIX, id_prefix

LARGE_BYTES = 8192  # a value is large if it has more


def stored_values(db: phantomdb.Database) -> Counter[int]:
    """How many there are under the id of each table, also of a dropped one."""
    with KeySpace(db.store.engine, ROWS_PREFIX).snapshot_at(0) as snapshot:
        keys = [key for key, _ in snapshot.scan(id_prefix(LARGE_VALUES))]
    return Counter(int.from_bytes(key[:ID_BYTES]) - LARGE_VALUES for key in keys)
