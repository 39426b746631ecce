"""A backup of a sharded store: all keys as of one snapshot, in one ordinary store.

No node has the files of all groups, so the rows are read as any scan reads them, and written as new tables.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.backlog import copy_with_backlog
from phantomdb.core.storage.building import new_store
from phantomdb.core.storage.limits import FORMAT_REPLICATED
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.sharding.rules import TABLES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.disk import FileSystem
    from phantomdb.core.storage.feed import NewBatch
    from phantomdb.core.storage.store import Store

# The keyspaces that mean nothing outside their cluster: docs/internals/formats-sharding.md.
OF_THE_CLUSTER: Final = b"hlmoprsx"


def copy_rows(store: Store, files: FileSystem, target: str, as_of_ts: int | None, new_batch: NewBatch) -> None:
    """Copies all rows into a new database, for a caller that is inside building(). Commits go on meanwhile. `as_of_ts`
    is the timestamp of an earlier snapshot to copy."""
    if store.engine.routing is None:
        raise InvalidArgument(
            "a node's folder has only a share of the sharded tables: back up the running cluster by its URL"
        )
    options = Options(partitions=store.options.partitions, file_system=files, block_cache_bytes=0)
    stored = store.stored if as_of_ts is None else store.stored.at(as_of_ts)
    with (
        KeySpace(store.engine, TABLES[0]).snapshot_at(as_of_ts or 0) as held,
        new_store(target, options.with_values(stored.known)) as copy,
    ):
        copy.raise_format(store.format if store.format > FORMAT_REPLICATED else 0)
        copy_with_backlog(store, held.timestamp, {*range(256)} - {*OF_THE_CLUSTER}, copy, new_batch)
