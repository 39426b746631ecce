"""Opens the stores of a node's groups, with options that follow from the root's."""
from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.cluster.frames import TREES
from phantomdb.core.errors import CorruptionError
from phantomdb.core.options import STORED, Options
from phantomdb.core.storage.store import LocalStore

if TYPE_CHECKING:
    from phantomdb.core.options import StoredValue

USUAL_GROUPS = 4                         # on one node; divides what cannot change while a store is open
SEGMENT_BYTES_MIN = 64 << 10
_AS_THE_ROOT = ("level0_compaction_count", "level0_slowdown_count", "level0_stop_count", "temporary_folder",
                "compaction_bytes_per_second")


def open_store(path: str, root: LocalStore, *, create: bool = False) -> LocalStore:
    """All groups have all trees, and use their own run of them; so a tree's files can pass to another group."""
    options = root.options
    own = Options(
        create=create, replicated=True, partitions=TREES, block_cache_bytes=options.block_cache_bytes // 8,
        memtable_bytes=options.memtable_bytes, log_kept_bytes=options.log_kept_bytes // USUAL_GROUPS,
        max_open_tables=max(16, options.max_open_tables // (2 * USUAL_GROUPS)),
        log_segment_bytes=max(SEGMENT_BYTES_MIN, options.log_segment_bytes // USUAL_GROUPS))
    try:
        return LocalStore(path, own.with_values({name: getattr(options, name) for name in _AS_THE_ROOT}
                                                | shared_options(root)))
    except CorruptionError as error:
        raise CorruptionError(f"{error}. Other nodes have this group: remove the folder {path}, and this node gets a "
                              "new copy") from None


def shared_options(root: LocalStore) -> dict[str, StoredValue]:
    """The options that belong to the data. The number of levels is each store's own."""
    return {name: getattr(root.options, name) for name in STORED if name != "level_count"}


def bytes_of(store: LocalStore) -> int:
    """In tables, value files and memtables. Raises DatabaseClosed."""
    with store.use():
        tree, in_memory = store.tree, int(store.control.statistics()["memtable_bytes"])
    return in_memory + sum(table.file_size for table in tree.tables()) + sum(
        file.total_bytes - file.garbage_bytes for file in tree.value_files)
