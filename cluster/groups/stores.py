"""The stores of a node's groups. They share background threads, and the budgets of the root's options.

write buffers   the root keeps its own; the groups together get twice as much, out of `block_cache_bytes`
block cache     the rest: half of it in equal parts for the root and each group, half by the bytes that they hold
log             each group keeps its trees' share of `log_kept_bytes`, and so bridges the same absence as the root;
                at rest none (log_truncation.py)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from phantomdb.cluster.frames import TREES
from phantomdb.core._ext.spread.state import keep_versions
from phantomdb.core.options import STORED, Options
from phantomdb.core.storage import limits
from phantomdb.core.storage.shared_threads import SharedThreads
from phantomdb.core.storage.store import LocalStore

if TYPE_CHECKING:
    from phantomdb.core.options import StoredValue

USUAL_GROUPS = 4  # on one node; divides what cannot change while a store is open
FILE_BYTES_MIN = 64 << 10
_AS_THE_ROOT = (
    "level0_compaction_count",
    "level0_slowdown_count",
    "level0_stop_count",
    "temporary_folder",
    "compaction_bytes_per_second",
)


class GroupStore(LocalStore):
    def __init__(self, directory: str, options: Options, threads: SharedThreads | None = None) -> None:
        self.shared_threads = threads
        super().__init__(directory, options)

    def _before_background(self) -> None:
        """Snapshots on other nodes may need any version, until this one hears of the oldest."""
        keep_versions(self.engine, 1)

    def close(self) -> None:
        """Without a flush: the log stays in any case, and a small table for each tree would cost several syncs."""
        self.abandon()


class GroupStores:
    """`root` gives the root's store, which a checkpoint may replace. Whoever opens a store closes it before close()."""

    def __init__(self, root: Callable[[], LocalStore]) -> None:
        self._root = root
        self._threads: SharedThreads | None = None  # a cluster that spreads nothing starts none

    def open(self, path: str, *, create: bool = False) -> LocalStore:
        """All groups have all trees, and use their own run of them; so a tree's files can pass to another group. The
        store has the least memory until divide()."""
        root = self._root()
        options = root.options
        own = Options(
            create=create,
            replicated=True,
            partitions=TREES,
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

    def divide(self, trees: Mapping[LocalStore, int], held: Mapping[LocalStore, int]) -> None:
        """Give each store its share. `trees`: how many each group has. `held`: the bytes of each, and of the root."""
        root = self._root()
        options, tree_count = root.options, sum(trees.values())
        buffers = min(2 * options.memtable_bytes, options.block_cache_bytes // 2)
        memtable_bytes = max(limits.MIN_MEMTABLE_BYTES, buffers // limits.MAX_MEMTABLES // max(1, tree_count))
        cache_bytes = max(
            options.block_cache_bytes // 8,
            options.block_cache_bytes - memtable_bytes * limits.MAX_MEMTABLES * tree_count,
        )
        total = sum(held.get(store, 0) + 1 for store in (root, *trees))

        def cache_of(store: LocalStore) -> int:
            return cache_bytes // (2 * len(trees) + 2) + cache_bytes * (held.get(store, 0) + 1) // (2 * total)

        root.control.set_budgets(cache_of(root), 0, 0, 0)
        for store, count in trees.items():
            store.control.set_budgets(cache_of(store), memtable_bytes, count, 0)
            wanted = _of_the_data(root) | {
                "memtable_bytes": memtable_bytes * limits.MAX_MEMTABLES * count,
                "log_kept_bytes": options.log_kept_bytes * count // TREES,
            }
            if any(getattr(store.options, name) != value for name, value in wanted.items()):
                store.options = store.options.with_values(wanted)

    def close(self) -> None:
        if self._threads is not None:
            self._threads.close()
            self._threads = None


def _of_the_data(root: LocalStore) -> dict[str, StoredValue]:
    """The stored options. The number of levels is each store's own. Value files are small, since the newest one
    holds the pieces of finished transactions until it is full."""
    options = root.options
    return {name: getattr(options, name) for name in STORED if name != "level_count"} | {
        "value_file_bytes": max(FILE_BYTES_MIN, options.value_file_bytes // TREES)
    }


def bytes_of(store: LocalStore) -> int:
    """In tables and memtables, and of the large values that these point to. Raises DatabaseClosed."""
    with store.use():
        tree, unflushed = store.tree, store.control.memtable_data_bytes() + store.unflushed_value_bytes()
    return (
        unflushed
        + sum(table.file_size for table in tree.tables())
        + sum(file.total_bytes - file.garbage_bytes for file in tree.value_files)
    )
