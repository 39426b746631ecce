"""Which tenants of a table are *shared*: their rows may have children in other tenants.

The marks of single parents (references.py) lie in all groups, so a query that asked them would need all. These
lie in the root, which every node has:

    t | shared | 1 | bucket | cause   ->   (empty)     the tenants whose keys have this 16-bit hash
    t | shared | 0 | cause            ->   (empty)     all tenants: a child has no parent, and any of them may add that

Buckets bound the writes to the root. `cause` is a hash of a key that the writer has written anyway, so that two writers
do not conflict here. A needless mark costs only a wider search, so marks stay until the table is emptied.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING
from zlib import crc32

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.query.catalog.keys import ID_BYTES, ROWS_PREFIX, id_prefix, id_range
from phantomdb.query.indexes.keys import after

if TYPE_CHECKING:
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.values import Value

SEARCHED_BYTES = 1 << 16  # of a transaction's writes to the table; if it has more, they are assumed to have a delete


class SharedTenants:
    """The marks of a table that has a primary key and a shard prefix."""

    def __init__(self, layout: TableLayout) -> None:
        assert layout.table.shard_prefix is not None
        self._layout, self._ids = layout, layout.table.shard_prefix
        self._start = id_prefix(self._ids.shared)
        self._of_all = self._start + b"\0"

    def _of_tenant(self, shard_prefix: bytes) -> bytes:
        return self._start + b"\1" + crc32(shard_prefix).to_bytes(4)[2:]

    def add(self, core: TransactionCore, key: bytes) -> None:
        """Marks the tenant of the row with this whole key."""
        primary_key = self._layout.without_shard_prefix(key)[ID_BYTES:]
        self._put(core, self._of_tenant(key[ID_BYTES : -len(primary_key)]), primary_key)

    def add_all(self, core: TransactionCore, cause: bytes) -> None:
        self._put(core, self._of_all, cause)

    def _put(self, core: TransactionCore, start: bytes, cause: bytes) -> None:
        if not self._ids.shared:
            return
        space, tracks_reads = TransactionKeySpace(core, ROWS_PREFIX), core.track_reads(False)
        try:
            mark = _first(core, start)
        finally:
            core.track_reads(tracks_reads)
        if mark is None:
            space.put(start + crc32(cause).to_bytes(4), b"")
        else:
            space.validate(mark)  # against a TRUNCATE

    def has_any(self, core: TransactionCore) -> bool:
        return _first(core, self._start) is not None

    def has_all(self, core: TransactionCore) -> bool:
        return not self._ids.shared or _first(core, self._of_all) is not None

    def has(self, core: TransactionCore, tenant: Sequence[Value]) -> bool:
        shard_prefix = self._layout.keys.prefix_of(tenant)[ID_BYTES:]
        return self.has_all(core) or _first(core, self._of_tenant(shard_prefix)) is not None

    def may_lag(self, core: TransactionCore) -> bool:
        """Whether the marks may lag behind the transaction's own writes. A parent that comes after its child gets its
        tenant marked only by the check of the foreign key, at the end of the statement or at the commit. Such a child
        has written the mark of its parent's key, or has had a parent that the transaction has deleted."""
        if not core.write_count:
            return False
        space = TransactionKeySpace(core, ROWS_PREFIX)
        if space.own_writes(*id_range(self._ids.marks), 1):
            return True
        return bool(space.own_writes(*id_range(self._ids.index), 1)) and self._may_have_deleted(core)

    def _may_have_deleted(self, core: TransactionCore) -> bool:
        from phantomdb.core._ext.storage.sharding import SortedWrites, decode

        writes = SortedWrites(core, *[bytes([ROWS_PREFIX]) + bound for bound in self._layout.range()])
        first = decode(writes.take(SEARCHED_BYTES, True))
        return any(value is None for _, value, _ in first) or bool(writes.take(1, False))


def _first(core: TransactionCore, start: bytes) -> bytes | None:
    """The first key that begins with `start`."""
    for key, _ in TransactionKeySpace(core, ROWS_PREFIX).scan(start, after(start), False, 1):
        return key
    return None
