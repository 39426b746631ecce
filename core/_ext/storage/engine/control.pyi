"""EngineControl: the engine's interface for the code that maintains a store (core/storage/), which is plain Python."""

from typing import Any, Final, Self, final

from phantomdb.core._ext.storage.memtable import MemtableHandle
from phantomdb.core._ext.storage.sstable import TableCacheHandle, TableHandle
from phantomdb.core._ext.storage.tree import ValueLogHandle

from .engine import Engine

FLUSH: Final[int]
"""Work flag: an immutable memtable waits."""
COMPACT: Final[int]
"""Work flag: the tree has changed."""
LOG: Final[int]
"""Work flag: the log needs a spare segment, or a sync."""
STOP: Final[int]
"""Work flag, never cleared: the threads must end."""

@final
class EngineControl:
    """The operations with which flushes, compactions, ingests and checkpoints steer one engine."""

    def __new__(cls, engine: Engine) -> Self: ...
    def wait_for_work(self, mask: int, timeout_ms: int) -> int:
        """Waits until one of the work flags in `mask` is set, then clears and returns those flags; 0 on timeout. STOP
        is returned without being cleared."""
    def wake_workers(self, flags: int) -> None:
        """Sets work flags and wakes the threads that wait for them."""
    def set_work_fd(self, fd: int) -> None:
        """Sets the eventfd that is signalled when a work flag is set, for threads that serve several engines; -1:
        none."""
    def set_budgets(self, cache_bytes: int, memtable_bytes: int, partitions: int, batch_bytes: int) -> None:
        """Changes the size of the cache; and, unless they are 0, that of new memtables, the number of partitions that
        need them, and what one commit may write to a partition."""
    def memtable_data_bytes(self) -> int:
        """What the entries of all memtables take."""
    def set_back_pressure(self, delay_ns_per_kib: int, stopped: bool) -> None:
        """Delays writers for each KiB that they write; with `stopped`, they wait at the next full memtable."""
    def set_background_failure(self, status: int) -> None:
        """Records that background work fails with `status` (0: it has recovered). Writers that would have to wait for
        that work get this error instead."""
    def set_disk_full(self, is_full: bool) -> None:
        """Sets whether writes that add data are refused."""
    def immutable_memtables(self, partition_index: int, until: int = 0) -> list[MemtableHandle]:
        """Memtables that wait to be flushed, oldest first; with `until`, only those without later commits. Memtables
        with entries that lack a majority are left out: such entries may be rolled back, and must not reach a table."""
    def rotate_memtable(self, partition: int) -> bool:
        """Makes the active memtable immutable so that it can be flushed; False when it is empty."""
    def cut_memtables(self) -> int:
        """Rotates the memtables of all partitions at the same timestamp, and returns it. A batch over several
        partitions thus precedes the cut in all of them or in none."""
    def wait_until_decided(self, until_ts: int, timeout_ms: int) -> bool:
        """Waits until every entry up to `until_ts` is visible or rolled back; False on timeout."""
    def has_range_tombstones(self, excluded: int) -> bool:
        """Whether the memtables of any other partition than `excluded` have range tombstones."""
    def allocate_file_number(self) -> int:
        """Allocates a file number that this database has never used."""
    def next_file_number(self) -> int:
        """The number that the next file will get; the manifest records it."""
    def table_cache(self) -> TableCacheHandle:
        """The engine's table cache, for making TableHandle objects."""
    def install_tables(self, partitions: list[list[list[TableHandle]]], flushed: list[MemtableHandle]) -> None:
        """Makes `partitions` (for each a list of levels, each a list of TableHandle) the tables of the view and drops
        the `flushed` memtables from it, in one step."""
    def reclaim_memory(self) -> None:
        """Waits for the current readers to leave, then frees the memory that was unlinked before the call: old views,
        the tables that only they referenced, and the cached blocks of those tables."""
    def collectable(self, retention_ms: int, old_ts: int, now_ms: int = 0, kept_ts: int = ...) -> tuple[list[int], int]:
        """(sorted open snapshots, horizon): what a compaction that starts now must keep."""
    def gc_floor_ts(self) -> int:
        """The oldest timestamp that `as_of` reads may use."""
    def pause_commits(self) -> None:
        """Blocks commits until resume_commits()."""
    def resume_commits(self) -> None:
        """Unblocks commits."""
    def reserve_timestamp(self) -> int:
        """Returns a timestamp that is larger than all earlier ones and that no commit will get."""
    def stamp_next(self, ts: int) -> None:
        """Gives the next commit this timestamp, for the replay of a history. The engine's clock goes back to 1970."""
    def publish_ingest(self, ts: int, first: bytes | None, last: bytes | None) -> None:
        """Makes `ts` visible: the timestamp of the tables just installed, whose keys range from `first` to `last`
        (None: the ingest failed). Commits must be paused, and all older ones must be on disk."""
    def refuse_writes(self) -> None:
        """Refuses all writes from now on: the database is read-only."""
    def stop_writes(self) -> None:
        """Refuses all writes from now on, because what the disk has kept is unknown."""
    def sync_commits(self) -> None:
        """Returns when everything committed before the call is on disk."""
    def prepare_log(self) -> None:
        """Makes the log's next segment ready."""
    def oldest_log_segment(self) -> tuple[int, int | None]:
        """(segment, partition): the oldest log segment that a memtable still needs, and that memtable's partition. If
        all memtables are empty, returns the current segment and None."""
    def release_log(self, segment: int) -> None:
        """Releases the log segments below `segment`."""
    def remove_unused_log(self) -> None:
        """Removes the files that wait to become segments. The log makes its next one when it needs it."""
    def set_log_segment_bytes(self, size: int) -> None:
        """Sets the size of the segments that are prepared from now on."""
    def begin_log_segment(self, size: int) -> int:
        """Ends the current segment, so that it can be released, and begins one of at least `size` bytes. Returns its
        number."""
    def current_log_segment(self) -> int: ...
    def live_log_bytes(self) -> int:
        """Bytes in all live log segments."""
    def value_log(self) -> ValueLogHandle:
        """The engine's value log, for compactions that relocate values."""
    def sync_values(self) -> None:
        """Syncs the value log; required before a table that points into it is installed."""
    def roll_value_file(self) -> int:
        """Ends the current value file; returns its number, 0 when there is none."""
    def oldest_value_file(self) -> int:
        """Only tables point into value files below this number; memtables and unfinished writes do not."""
    def remove_value_file(self, file_number: int) -> None:
        """Deletes a value file that nothing points into."""
    def statistics(self) -> dict[str, Any]:
        """Counters and gauges of the engine, for stats()."""
