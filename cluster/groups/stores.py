"""The stores of a node's groups. They share background threads, and the budgets of the root's options.

write buffers   the root keeps its own; the groups together get twice as much, out of `block_cache_bytes`
block cache     the rest: half of it in equal parts for the root and each group, half by the bytes that they hold
log             each group keeps its hash slots' share of `log_kept_bytes`, and so bridges the same absence as the root;
                at rest none (log_truncation.py)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.core._ext.storage.sharding import keep_versions
from phantomdb.core.storage import limits
from phantomdb.core.storage.options import STORED, Options
from phantomdb.core.storage.shared_threads import SharedThreads
from phantomdb.core.storage.store import Store

if TYPE_CHECKING:
    from phantomdb.core.storage.filesystems import FileSystemLike
    from phantomdb.core.storage.options import StoredValue

USUAL_GROUPS = 4  # on one node; divides what cannot change while a store is open
FILE_BYTES_MIN = 64 << 10
_AS_THE_ROOT = (
    "level0_compaction_count",
    "level0_slowdown_count",
    "level0_stop_count",
    "temporary_folder",
    "memory_bytes",
    "query_memory_bytes",
    "query_temporary_bytes",
    "column_cache_bytes",
    "compaction_bytes_per_second",
)


class GroupStore(Store):
    def __init__(self, directory: str, options: Options, threads: SharedThreads | None = None) -> None:
        self.shared_threads = threads
        super().__init__(directory, options)

    def _before_background(self) -> None:
        """Keep all versions until this node learns the cluster's oldest snapshot: other nodes may need any of them."""
        keep_versions(self.engine, 1)
        self.told_positions = []

    def close(self) -> None:
        """Close without a flush. The log stays in any case, and a small table for each hash slot would cost several
        syncs."""
        self.abandon()


class GroupStores:
    """Opens the stores of groups, and divides the node's budgets among them.

    `root` returns the root's store, which a checkpoint may replace. The caller closes each store that it has opened
    before close()."""

    def __init__(self, root: Callable[[], Store], file_system: FileSystemLike | None = None) -> None:
        self._root, self._file_system = root, file_system
        self._threads: SharedThreads | None = None  # a cluster that shards nothing starts none

    def open(self, path: str, *, create: bool = False) -> Store:
        """Open a group's store, with the least memory until divide() gives it more.

        Every store has a partition for each hash slot, and uses only its own run of them. So a split can pass a
        partition's files to another group."""
        root = self._root()
        options = root.options
        own = Options(
            create=create,
            file_system=self._file_system,
            replicated=True,
            partitions=HASH_SLOT_COUNT,
            block_cache_bytes=options.block_cache_bytes // 8,
            memtable_bytes=limits.MIN_MEMTABLE_BYTES,
            log_kept_bytes=options.log_kept_bytes // USUAL_GROUPS,
            max_open_tables=max(16, options.max_open_tables // (2 * USUAL_GROUPS)),
            log_segment_bytes=max(FILE_BYTES_MIN, options.log_segment_bytes // USUAL_GROUPS),
        ).with_values({name: getattr(options, name) for name in _AS_THE_ROOT} | _of_the_data(root))
        self._threads = self._threads or SharedThreads(options)
        store = GroupStore(path, own, self._threads)
        store.control.set_budgets(options.block_cache_bytes // 64, limits.MIN_MEMTABLE_BYTES, 0, root.transaction_bytes)
        return store

    def divide(self, slot_counts: Mapping[Store, int], held: Mapping[Store, int]) -> None:
        """Give each store its share of memory and log. `slot_counts` says how many hash slots each group has, and
        `held` how many bytes each store has, the root's included."""
        root = self._root()
        options, total_hash_slots = root.options, sum(slot_counts.values())
        buffers = min(2 * options.memtable_bytes, options.block_cache_bytes // 2)
        memtable_bytes = max(limits.MIN_MEMTABLE_BYTES, buffers // limits.MAX_MEMTABLES // max(1, total_hash_slots))
        cache_bytes = max(
            options.block_cache_bytes // 8,
            options.block_cache_bytes - memtable_bytes * limits.MAX_MEMTABLES * total_hash_slots,
        )
        total = sum(held.get(store, 0) + 1 for store in (root, *slot_counts))

        def cache_of(store: Store) -> int:
            return cache_bytes // (2 * len(slot_counts) + 2) + cache_bytes * (held.get(store, 0) + 1) // (2 * total)

        root.control.set_budgets(cache_of(root), 0, 0, 0)
        for store, count in slot_counts.items():
            store.control.set_budgets(cache_of(store), memtable_bytes, count, 0)
            wanted = _of_the_data(root) | {
                "memtable_bytes": memtable_bytes * limits.MAX_MEMTABLES * count,
                "log_kept_bytes": options.log_kept_bytes * count // HASH_SLOT_COUNT,
            }
            if any(getattr(store.options, name) != value for name, value in wanted.items()):
                store.options = store.options.with_values(wanted)

    def close(self) -> None:
        if self._threads is not None:
            self._threads.close()
            self._threads = None


def _of_the_data(root: Store) -> dict[str, StoredValue]:
    """Return the stored options that a group takes from the root.

    The number of levels is each store's own. Value files are small, since the newest file holds the pieces of finished
    transactions until it is full."""
    options = root.options
    return {name: getattr(options, name) for name in STORED if name != "level_count"} | {
        "value_file_bytes": max(FILE_BYTES_MIN, options.value_file_bytes // HASH_SLOT_COUNT)
    }


def bytes_of(store: Store) -> int:
    """Return the bytes in the store's tables and memtables, and of the large values that these point to. Raises
    DatabaseClosed if the store is closed."""
    with store.use():
        tree, unflushed = store.tree, store.control.memtable_data_bytes() + store.unflushed_value_bytes()
    return (
        unflushed
        + sum(table.file_size for table in tree.tables())
        + sum(file.total_bytes - file.garbage_bytes for file in tree.value_files)
    )
