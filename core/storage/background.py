"""Background work: plain Python threads make the decisions, and calls into the core, which drops the GIL, do the work.

    flush thread         immutable memtables -> one level-0 table per flush, as soon as there is one
    compaction threads   picker.pick -> write_tables -> StoreFiles.change
    log thread           creates spare log segments; runs the periodic sync of durability "interval"; looks at the
                         disk's reserve; has memtables flushed that keep space from being freed

The groups on a node of a cluster share these threads (shared_threads.py).

An error here does not stop the process. It is recorded, and writers receive it as soon as they would have to wait for
the failing work, so a full disk causes an error and not a hang. The work is retried, so writing resumes by itself once
there is space.
"""

from __future__ import annotations

import contextlib
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import COMPACT, FLUSH, LOG, STOP
from phantomdb.core._ext.storage.tree import Cancel, CompactionCancelled, RateLimiter, hand_over, write_tables
from phantomdb.core._ext.support import CORRUPTION, IO_ERROR, NO_MEMORY, NO_SPACE
from phantomdb.core.errors import (
    CorruptionError,
    DatabaseClosed,
    DiskFull,
    OutOfMemory,
    PhantomError,
    StorageError,
)
from phantomdb.core.storage import consumers, limits, picker
from phantomdb.core.storage.file_names import table_name
from phantomdb.core.storage.picker import Compaction
from phantomdb.core.storage.reserve import reserve_of, segment_bytes, usual_segment_bytes
from phantomdb.core.storage.timestamps import LOGICAL_BITS
from phantomdb.core.storage.tree import TableMeta, table_meta
from phantomdb.core.storage.writability import Writability
from phantomdb.core.support import clock

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.memtable import MemtableHandle
    from phantomdb.core._ext.storage.replicas import Replica
    from phantomdb.core._ext.storage.sstable import TableHandle
    from phantomdb.core._ext.storage.tree import CompactionResult
    from phantomdb.core.storage.options import Options
    from phantomdb.core.storage.shared_threads import SharedThreads
    from phantomdb.core.storage.store_files import StoreFiles
    from phantomdb.core.storage.transactions import KeyTransaction

RETRY_S = 0.25  # between attempts of failed work
TURN_S = 0.02  # how long the flush thread waits for another thread's flush
SEEN_PARTS = 16  # parts of the retention window: how precisely the age of old versions is known
IDLE_CHECK_S = 5.0  # interval for compactions that only time makes useful (expired versions)
FOLDER_CHECK_MS = 1000  # between checks that the folder is still there
LOG_SEGMENTS_KEPT_FACTOR = 4  # the log may grow to this many write buffers before old memtables are flushed
EARLY_FLUSH_S = 60.0  # between flushes that only serve to free space
FIRST_FLUSH_S = 10.0  # the same after the opening
FULL_FLUSH_S = 2.0  # the same on a full disk
QUIET_S = 20.0  # a store that has flushed nothing for so long has time for compactions that no writer needs
NO_PARTITION = 0xFFFFFFFF
WHOLE_TABLE_BYTES = 1 << 40  # a flush makes one table
MAJORITY_WAIT_MS = 1000  # how long a replica's cut waits for the entries before it; see _cut_committed


def _status_of(error: BaseException) -> int:
    for kind, status in ((DiskFull, NO_SPACE), (CorruptionError, CORRUPTION), (OutOfMemory, NO_MEMORY)):
        if isinstance(error, kind):
            return status
    return IO_ERROR


class Background:
    """The threads of one store, and their work. close() and compact() also run that work themselves."""

    def __init__(self, store: StoreFiles, shared: SharedThreads | None = None) -> None:
        self.store, self.engine, self.control = store, store.engine, store.control
        self._is_stopped = False  # writers wait for compactions
        self._errors: dict[str, Exception] = {}  # of failed work that will be retried, by kind
        self.flushed_bytes = self.compacted_bytes = self.flush_count = self.compaction_count = 0
        self.ingested_tables = self.ingested_bytes = 0  # which sessions have written and synced themselves
        self.compaction_seconds = 0.0
        self.flush_write_seconds = self.flush_sync_seconds = 0.0  # for the tables; for the log and the manifest
        self._cancel = Cancel()
        self._shared = shared
        self._limiter = shared.limiter if shared else RateLimiter(self.options.compaction_bytes_per_second)
        self._values = self.control.value_log()
        self._values_ended_below = 0  # no value file with a smaller number is still written
        self._flushed_s = time.monotonic()  # when the last flush ended
        self._cut_s = self._flushed_s + FIRST_FLUSH_S - EARLY_FLUSH_S  # when _flush_what_keeps_space last flushed
        self._resting_segment = 0  # of the log: the short one that the last rest began
        self._flush_mutex = threading.Lock()
        self._seen: deque[tuple[float, int]] = deque()  # (time, newest commit at that time); store.mutex
        self._kept_versions = consumers.KeptVersions()
        self._earlier_positions: list[int] = []
        self._beginning: list[tuple[int, weakref.ref[KeyTransaction]]] = []  # see keep_changes()
        # Those of consumers, as last read. Until then, any version may be needed.
        self._positions = [store.tree.gc_floor_ts or 1]
        self._busy: set[int] = set()  # numbers of tables being compacted; store.mutex
        self._pointers: list[dict[int, bytes]] = [{} for _ in store.tree.partitions]
        self._idle = threading.Condition(store.mutex)  # notified when a compaction ends
        log_ms = self.options.sync_interval_ms if self.options.durability == "interval" else FOLDER_CHECK_MS
        self._threads = (
            []
            if shared
            else [
                self._thread("flush", FLUSH, 60_000),
                self._thread("log", LOG, log_ms),
                *(
                    self._thread(f"compact-{i}", COMPACT, round(IDLE_CHECK_S * 1000))
                    for i in range(self.options.compaction_threads)
                ),
            ]
        )
        self.reserve = reserve_of(store)
        self.writability = Writability(store, self.reserve, lambda: self.error)
        try:
            if not self.options.read_only:
                with contextlib.suppress(StorageError, CorruptionError, OutOfMemory):  # what can be read stays readable
                    self._follow_disk()
                    self.tidy()
        except BaseException:
            self.reserve.remove(store)
            raise
        for thread in self._threads:
            thread.start()
        if shared:
            shared.add(self)
        self.control.wake_workers(FLUSH | COMPACT | LOG)

    @property
    def options(self) -> Options:
        """The store's options. Those of a node change while it runs."""
        return self.store.options

    @property
    def table_bytes(self) -> int:
        """The size at which a new table ends."""
        return min(self.options.table_bytes, self.reserve.file_bytes)

    def _thread(self, name: str, kind: int, timeout_ms: int) -> threading.Thread:
        return threading.Thread(target=self._loop, args=(kind, timeout_ms), name=f"phantomdb-{name}", daemon=True)

    def _loop(self, kind: int, timeout_ms: int) -> None:
        while not self.control.wait_for_work(kind, timeout_ms) & STOP:
            while self.step(kind):
                if self._cancel.is_set():
                    return

    def step(self, kind: int) -> bool:
        """Does some work of the kind FLUSH, COMPACT or LOG; returns whether there may be more."""
        if kind == FLUSH:
            return self._attempt("flush", self._flush_some)
        return self._attempt("compact", self._compact_some) if kind == COMPACT else self._attempt("log", self._keep_log)

    def cancel(self) -> None:
        """Cancels the running compactions, including those of compact_all()."""
        self._cancel.set()

    def stop(self) -> None:
        """Ends the threads. A running compaction is cancelled; a running flush completes."""
        self.cancel()
        self.control.wake_workers(STOP)
        if self._shared:
            self._shared.remove(self)
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()
        self.reserve.remove(self.store)

    def _attempt(self, kind: str, work: Callable[[], bool]) -> bool:
        """Runs `work`; returns whether to continue: it did something, or failed. Writers receive a recorded failure."""
        try:
            did = self._with_reserve(work)
        except CompactionCancelled:
            return False
        except Exception as error:  # noqa: BLE001  whatever it is: writers must be told, and the thread must live
            self._errors[kind] = error.with_traceback(None)  # its frames would keep the inputs after their merge
            self._tell_writers()
            time.sleep(RETRY_S)
            return True
        self._succeeded(kind)
        self.reserve.refill()
        return did

    def _with_reserve(self, work: Callable[[], bool]) -> bool:
        try:
            return work()
        except DiskFull:
            if not self.reserve.held_bytes:
                raise
        with self.reserve.lent():
            return work()

    def _succeeded(self, kind: str) -> None:
        if self._errors.pop(kind, None) is not None:
            self._tell_writers()

    def _tell_writers(self) -> None:
        """Passes a failure on to the writers that would wait for the failing work: for a flush when their memtable is
        full, and for a compaction when level 0 is full."""
        error = self._errors.get("flush") or (self._errors.get("compact") if self._is_stopped else None)
        self.control.set_background_failure(0 if error is None else _status_of(error))

    # ---------------------------------------------------------------- at the opening

    def tidy(self) -> None:
        """Folds together what earlier programs have left, before the threads start. A program may end before a thread
        has finished anything, and a thousand such programs would leave a thousand log segments, tables or value
        files."""
        if self.store.replica is None:  # a node learns only later which entries are committed; see _keep_log
            is_fragmented = self._is_log_fragmented()
            if is_fragmented or self.store.replayed_bytes > limits.REPLAY_BYTES:
                self._flush_active()
            if is_fragmented:  # else it stays: backups and column copies catch up from the log after a crash
                self.store.release_log()
        for partition in range(self.store.manifest.partitions):
            while job := picker.pick_small(partition, self.store.tree.partitions[partition], self.options):
                self._run(job)
        if self.store.replica is None:  # the log that a node keeps for others points into value files, too
            self._merge_small_value_files()

    def _merge_small_value_files(self) -> None:
        store = self.store
        small = picker.value_files_to_merge(store.tree, self.control.oldest_value_file(), self.options)
        copied_bytes = sum(file.total_bytes for file in store.tree.value_files if file.number in small)
        if not small or copied_bytes > self.reserve.room_bytes:
            return
        with self._holding_value_files():  # each removal of a file would also end the one that takes the values
            for partition in range(store.manifest.partitions):
                while job := picker.pick_pointing(partition, store.tree.partitions[partition], self.options, small):
                    self._run(job, small)
        store.drop_unused()

    def _is_log_fragmented(self) -> bool:
        """Whether the log has many more segments than its records would fill."""
        needed_bytes = self.control.live_log_bytes()
        if self.store.replica is not None:
            needed_bytes += self.store.log_kept_bytes
        count = self.control.current_log_segment() - self.store.tree.first_log_segment
        return count > needed_bytes // usual_segment_bytes(self.options) + limits.SHORT_SEGMENTS

    # ---------------------------------------------------------------- flush

    def _flush_some(self) -> bool:
        did = is_held_up = False
        for partition in range(self.store.manifest.partitions):
            if not self._flush_mutex.acquire(timeout=TURN_S):  # cut() may wait long, and other stores must not
                is_held_up = True
                break
            try:
                did = self._flush_partition(partition) or did
            finally:
                self._flush_mutex.release()
        if did:
            self.store.release_log()
            self.store.drop_unused()
            self.control.wake_workers(COMPACT)
        return did or is_held_up

    def _flush_partition(self, partition: int) -> bool:
        """Writes all immutable memtables of the partition into one table of level 0."""
        return self._flush_memtables(partition, self.control.immutable_memtables(partition))

    def _collectable(self) -> tuple[list[int], int]:
        """(snapshots, horizon) as returned by collectable(). If the machine's clock was ahead and has been
        corrected, commits continue from its latest time, and only our own record tells which versions are old."""
        now, retention_s = time.monotonic(), self.options.retention_s
        with self.store.mutex:
            if not self._seen or now - self._seen[-1][0] >= retention_s / SEEN_PARTS:
                self._seen.append((now, self.engine.visible_timestamp))
            while len(self._seen) > 1 and self._seen[1][0] <= now - retention_s:
                self._seen.popleft()
            seen_s, old_ts = self._seen[0]
        old_ts = old_ts if seen_s <= now - retention_s else 0
        with self.store.mutex:
            read_ts = self.engine.visible_timestamp  # a consumer that commits later is not among the positions below
            self._beginning = [(at, one) for at, one in self._beginning if _may_commit_after(one(), read_ts)]
            beginning = [at for at, _ in self._beginning]
            kept = self._kept_positions(sorted([*self.consumer_positions(), *self._earlier_positions, *beginning]))
            tables = list(self.store.tree.tables()) if kept else []
            kept_ts = self._kept_versions.oldest(kept, tables, self.options.consumer_lag_bytes)
            kept_ts = read_ts if kept_ts is None else min(kept_ts, read_ts)
            return self.control.collectable(round(retention_s * 1000), old_ts, self._now_ms(), kept_ts)

    def keep_changes(self, position: int, transaction: KeyTransaction) -> bool:
        """See Store."""
        with self.store.mutex:
            self._beginning.append((position, weakref.ref(transaction)))
            return position >= self.control.gc_floor_ts()

    def consumer_positions(self) -> list[int]:
        """The positions of consumers. A store that cannot be read, as while it closes, has those that it read last."""
        with self.store.mutex:
            with contextlib.suppress(PhantomError):
                self._positions = self.store.consumer_positions()
                self._earlier_positions = self._positions_at_horizon()
            return self._positions

    def _positions_at_horizon(self) -> list[int]:
        """A copy as of any time in the retention window has the consumers of that time, which need their backlog."""
        horizon_ts = max(self._now_ms() - round(self.options.retention_s * 1000), 0) << LOGICAL_BITS
        as_of = max(horizon_ts, self.control.gc_floor_ts(), 1)
        is_own = self._positions and self.store.told_positions is None and self.options.retention_s
        return (
            consumers.stored_positions(self.engine, as_of) if is_own and as_of < self.engine.visible_timestamp else []
        )

    def _kept_positions(self, positions: list[int]) -> list[int]:
        """Those whose versions are still there."""
        floor_ts = max(self.control.gc_floor_ts(), 1)
        return [position for position in positions if position >= floor_ts]

    def _measure_kept(self, *, always: bool = False) -> None:
        """Reads tables to learn how much space the consumers hold; unless `always`, only if that may be too much."""
        with self.store.mutex:
            if not (kept := self._kept_positions(self.consumer_positions())):
                return
            tables, handles = list(self.store.tree.tables()), dict(self.store.handles)
        if always or consumers.may_exceed(tables, kept[0], self.options.consumer_lag_bytes):
            with contextlib.suppress(StorageError, CorruptionError):  # whoever needs the table reports its damage
                self._kept_versions.measure(tables, handles, kept[0], self.control.gc_floor_ts())

    def _consumer_statistics(self) -> dict[str, int | float]:
        self._measure_kept(always=True)
        newest_ts, positions = self.engine.visible_timestamp, self.consumer_positions()
        kept = self._kept_positions(positions)
        return {
            "consumers": len(positions),
            "consumers_lost": len(positions) - len(kept),
            "consumer_lag_s": max(0, newest_ts - kept[0] >> LOGICAL_BITS) / 1000 if kept else 0.0,
            "consumer_lag_bytes": self._kept_versions.size(self.store.tree.tables(), kept[0]) if kept else 0,
        }

    def _now_ms(self) -> int:
        """Returns the time by which versions expire. A node that does not know its cluster's time yet knows only that
        its newest commit has happened, and so does a restore that replays commits."""
        if self.store.is_being_built or (self.store.replica is not None and not clock.follows_cluster()):
            return min(self.engine.visible_timestamp >> LOGICAL_BITS, clock.unix_ns() // 1_000_000) or 1
        return clock.unix_ns() // 1_000_000

    def _flush_memtables(self, partition: int, memtables: list[MemtableHandle]) -> bool:
        if not memtables:
            return False
        began = time.monotonic()
        if self.store.manifest.partitions > 1 or self.store.replica is not None:
            # A table must not outlive the log records of its writes: if a batch spans several partitions, only the log
            # has the writes to the others, and a log without the record could not give it to another node.
            self.control.sync_commits()
        else:
            self.control.sync_values()
        synced_s = time.monotonic()
        snapshots, horizon = self._collectable()
        levels = self.store.tree.partitions[partition]
        newest_first: list[MemtableHandle | list[TableHandle]] = list(reversed(memtables))
        result = self._write(
            partition,
            newest_first,
            WHOLE_TABLE_BYTES,
            snapshots,
            horizon,
            deeper=_ranges(table for level in levels for table in level),
        )
        added = [table_meta(properties, partition, 0) for properties in result.tables]
        # An empty memtable has no timestamps; one exists if it was replaced for a transaction that needs a larger one.
        written = [memtable.timestamps[1] for memtable in memtables if memtable.timestamps]
        written_s = time.monotonic()
        self.store.change(added=added, flushed=memtables, flushed_ts=[(partition, max(written))] if written else [])
        self.flush_count, self._flushed_s = self.flush_count + 1, time.monotonic()
        self.flushed_bytes += result.bytes_written
        self.flush_write_seconds += written_s - synced_s
        self.flush_sync_seconds += synced_s - began + self._flushed_s - written_s
        self._succeeded("flush")
        self.set_pressure()
        return True

    def flush(self) -> None:
        """Writes everything committed so far into tables, in the calling thread."""
        for partition in range(self.store.manifest.partitions):
            self.control.rotate_memtable(partition)
        self.flush_all()

    def flush_all(self) -> None:
        """Flushes all currently immutable memtables, in the calling thread."""
        for partition in range(self.store.manifest.partitions):
            with self._flush_mutex:
                self._flush_partition(partition)
        self.store.release_log()
        self.store.drop_unused()
        self.control.wake_workers(COMPACT)

    @contextlib.contextmanager
    def cut(self) -> Iterator[None]:
        """Inside the block, the tables hold every commit made before it and none made later."""
        with self._flush_mutex:
            replica = self.store.replica
            until_ts = self.control.cut_memtables() if replica is None else self._cut_committed(replica)
            for partition in range(self.store.manifest.partitions):
                self._flush_memtables(partition, self.control.immutable_memtables(partition, until_ts))
            yield

    def _cut_committed(self, replica: Replica) -> int:
        """Ends the memtables of all partitions at one committed entry, and returns its timestamp.

        The newest entries usually have their majority within moments. If not, the memtables are copied to leave those
        entries out: the majority may need the very replica that waits for this checkpoint."""
        while True:
            cuts, until_ts = replica.cuts, self.control.cut_memtables()
            if not self.control.wait_until_decided(until_ts, MAJORITY_WAIT_MS):
                until_ts = min(until_ts, replica.set_apart_uncommitted())
            if replica.cuts == cuts:  # else another leader's entries before `until_ts` may be in the active memtables
                return max(until_ts, 1)  # 0 would mean all

    def flush_last(self) -> bool:
        """Called by close(), after stop(). True if tables hold every write, so the log may be removed."""
        self._flush_active()
        return self.store.replica is None  # other nodes may need the log

    def _flush_active(self) -> None:
        """Flushes all memtables while no thread runs."""
        for partition in range(self.store.manifest.partitions):
            self.control.rotate_memtable(partition)
            self._flush_partition(partition)
        self.store.drop_unused()

    # ---------------------------------------------------------------- compaction

    def _compact_some(self) -> bool:
        with self.store.mutex:
            job = self._pick()
            if job is not None:
                self._busy.update(table.number for table in job.tables)
        if job is not None:
            self._run(job)
        elif self.store.replica is not None or self._is_quiet:  # no flush may follow a reader or a failed transaction
            self.store.drop_unused()
        return job is not None

    @property
    def _is_quiet(self) -> bool:
        """Whether to free even little space: the store writes little, or cannot write."""
        is_idle = time.monotonic() > self._flushed_s + QUIET_S and not self.options.read_only
        return is_idle or self.store.is_resting or self.reserve.is_full

    def _value_files_to_collect(self) -> frozenset[int]:
        parts = limits.VALUE_WASTE_PARTS if self.store.replica is None else limits.REPLICA_VALUE_WASTE_PARTS
        return picker.value_files_to_collect(
            self.store.tree.value_files,
            self.control.oldest_value_file(),
            limits.RESTING_WASTE_PARTS if self._is_quiet else parts,
            self.reserve.room_bytes,
        )

    def _pick(self) -> Compaction | None:
        """Returns the most urgent compaction of all partitions, or None. Requires store.mutex."""
        tree = self.store.tree
        collect = self._value_files_to_collect()
        snapshots, horizon = self._collectable()
        horizon_ts, is_idle = min([horizon, *snapshots]), self._is_quiet and not self._busy
        expired = {
            table.number for table in tree.tables() if table.tombstone_count and self._is_expired(table, horizon_ts)
        }
        best: Compaction | None = None
        for partition, levels in enumerate(tree.partitions):
            if not any(levels):  # like most partitions of a group
                continue
            choice = picker.pick(
                partition,
                levels,
                self.options,
                busy=self._busy,
                pointers=self._pointers[partition],
                collect=collect,
                horizon_ts=horizon_ts,
                expired=expired,
            )
            if choice is None and is_idle:
                choice = picker.pick_at_rest(partition, levels, self.options, horizon_ts)
            if choice is not None and (best is None or choice.score > best.score):
                best = choice
        return best and self._within_room(best)

    def _is_expired(self, table: TableMeta, horizon_ts: int) -> bool:
        """Whether a rewrite would drop a noticeable share of the table's range tombstones. Those of a queue expire one
        by one, and each would be a reason to rewrite all others. Requires store.mutex."""
        count = self.store.handles[table.number].count_tombstones(horizon_ts)
        return limits.RESTING_WASTE_PARTS * count >= table.tombstone_count

    def _within_room(self, job: Compaction) -> Compaction:
        """Requires store.mutex."""
        return picker.first_step(job, self.store.tree.partitions[job.partition], self.options, self.reserve.room_bytes)

    def _run(self, job: Compaction, emptied: frozenset[int] = frozenset()) -> None:
        """Runs a picked compaction whose tables are marked as busy. It copies its values out of the value files that
        are being collected, and out of those in `emptied`."""
        began = time.monotonic()
        try:
            if job.kind == "trivial_move":
                moved = [replace(table, level=job.output_level) for table in job.tables]
                self.store.change(added=moved, removed=job.tables)
            else:
                with self._holding_value_files():  # no table points yet to the values that the merge has copied
                    self._merge(job, emptied)
            self.compaction_count += 1
        finally:
            self.compaction_seconds += time.monotonic() - began
            with self.store.mutex:
                self._busy.difference_update(table.number for table in job.tables)
                self._pointers[job.partition][job.input_level] = job.pointer
                self._idle.notify_all()
        self.store.drop_unused()
        self.set_pressure()
        self.control.wake_workers(COMPACT)

    @contextlib.contextmanager
    def _holding_value_files(self) -> Iterator[None]:
        """Inside the block no value file is removed."""
        with self.store.mutex:
            self.store.value_file_holds += 1
        try:
            yield
        finally:
            with self.store.mutex:
                self.store.value_file_holds -= 1

    def _merge(self, job: Compaction, emptied: frozenset[int]) -> None:
        self._measure_kept()
        snapshots, horizon = self._collectable()
        collect = self._value_files_to_collect() | emptied
        if collect and max(collect) >= self._values_ended_below:  # or values would be copied into their own file
            number = self.control.next_file_number()
            self.control.roll_value_file()
            self._values_ended_below = number
        sources = [self.store.handles_of(run) for run in job.inputs]
        added: list[TableMeta] = []
        try:
            for part, (start, stop) in [(one, bounds) for one in (job, job.rest) if one for bounds in one.subranges]:
                result = self._write(
                    job.partition,
                    sources[: len(part.inputs)],
                    self.table_bytes,
                    snapshots,
                    horizon,
                    deeper=part.deeper,
                    start=start,
                    stop=stop,
                    cuts_at_bounds=job.rest is not None,
                    cancel=self._cancel,
                    limiter=self._limiter,
                    relocate=collect,
                    values=self._values,
                )
                added += [table_meta(properties, job.partition, part.output_level) for properties in result.tables]
                self.compacted_bytes += result.bytes_written
            if collect:
                self.control.sync_values()
        except BaseException:
            for table in added:  # or each attempt on a full disk would leave less room
                with contextlib.suppress(StorageError):
                    self.store.file_system.unlink(self.store.path(table_name(table.number)))
            raise
        self.store.change(added=added, removed=job.tables)
        with self.store.mutex:
            handles = [self.store.handles[meta.number] for meta in added if meta.number in self.store.handles]
        for replaced in (handle for run in sources for handle in run):
            if self._cancel.is_set() or len(handles) < len(added):  # another one has replaced some
                break
            hand_over(replaced, handles)

    def _write(
        self,
        partition: int,
        sources: list[MemtableHandle | list[TableHandle]] | list[list[TableHandle]],
        target_bytes: int,
        snapshots: list[int],
        horizon: int,
        **more: Any,
    ) -> CompactionResult:
        # Every partition stores each range delete, and readers apply those of all partitions. So timestamps must be
        # kept while another partition has any: they tell newer entries from deleted ones. Check the memtables first,
        # because they become tables.
        elsewhere = self.control.has_range_tombstones(partition) or any(
            table.tombstone_count for table in self.store.tree.tables() if table.partition != partition
        )
        return write_tables(
            self.store.file_system,
            self.store.directory,
            sources,
            next_number=self.control.allocate_file_number,
            block_bytes=self.options.block_bytes,
            compress=self.options.compression == "lz4",
            target_bytes=target_bytes,
            snapshots=snapshots,
            horizon=horizon,
            forget_ts=not elsewhere,
            **more,
        )

    def compact_all(self) -> None:
        """Moves all data that is in tables now to the bottom level; runs in the calling thread, beside the other
        threads."""
        with self.store.mutex:
            before, until_ts = self.store.tree.next_file_number, self.engine.visible_timestamp
        for partition in range(self.store.manifest.partitions):
            while True:
                self.store.check_usable()
                with self.store.mutex:
                    levels = self.store.tree.partitions[partition]
                    job = picker.pick_full(
                        partition, levels, self.options, before=before, until_ts=until_ts, busy=self._busy
                    )
                    if job is None and self._busy:
                        self._idle.wait(1.0)
                        continue
                    if job is None:
                        break
                    job = self._within_room(job)
                    self._busy.update(table.number for table in job.tables)
                try:
                    self._run(job)
                except CompactionCancelled:
                    raise DatabaseClosed from None

    def drop(self, partitions: range) -> None:
        """Removes all that these partitions have, unless some of it is being compacted. A copy of the tables has them
        whole, or shows by `flushed_ts` that they have changed."""
        with self.cut(), self.store.mutex:
            tables = [table for table in self.store.tree.tables() if table.partition in partitions]
            if self._busy.isdisjoint(table.number for table in tables):
                until_ts = max(self.store.tree.flushed_ts)
                self.store.change(removed=tables, flushed_ts=[(partition, until_ts) for partition in partitions])
        self.store.drop_unused()
        self.set_pressure()

    def is_free(self, partition: int, smallest: bytes, largest: bytes) -> bool:
        """Whether no running compaction creates tables that may overlap the range; requires store.mutex."""
        busy = [
            table for levels in self.store.tree.partitions[partition] for table in levels if table.number in self._busy
        ]
        return (
            not busy
            or largest < min(table.smallest for table in busy)
            or smallest > max(table.largest for table in busy)
        )

    def set_pressure(self) -> None:
        """Slows writers down while compaction lags behind."""
        delay, stopped = 0.0, False
        for levels in filter(any, self.store.tree.partitions):  # most partitions of a group are empty
            slowdown = picker.write_delay(len(levels[0]), picker.pending_bytes(levels, self.options), self.options)
            if slowdown == "stop":
                stopped = True
            else:
                delay = max(delay, slowdown)
        self.control.set_back_pressure(round(delay * 1e9 / 1024), stopped)
        self._is_stopped = stopped
        if self._errors:
            self._tell_writers()

    # ---------------------------------------------------------------- log

    def _keep_log(self) -> bool:
        if self.store.is_lost:  # nobody would ever find further commits
            self.control.refuse_writes()
            self.writability.look()
            return False
        self.writability.look()
        if self.options.durability == "interval":
            self.control.sync_commits()
        self._follow_disk()
        if self._is_log_fragmented():
            self._shorten_log()
        if self.store.is_resting:
            self._rest()
            return False
        limit = LOG_SEGMENTS_KEPT_FACTOR * max(self.options.memtable_bytes, self.options.log_segment_bytes)
        if self.store.replica is not None:
            limit += self.store.log_kept_bytes
        if self.control.live_log_bytes() > limit:
            _, partition = self.control.oldest_log_segment()
            if partition is not None:  # a rarely written partition retains the log
                self.control.rotate_memtable(partition)
        self._flush_what_keeps_space(limit + self.options.value_file_bytes)
        self.control.prepare_log()
        return False

    def _follow_disk(self) -> None:
        """Keeps the log and the next flush small beside the disk's free space."""
        reserve, store = self.reserve, self.store
        reserve.look()
        size = segment_bytes(reserve.free_bytes, self.options, store.log_segment_bytes)
        if size != store.log_segment_bytes:
            store.log_segment_bytes = size
            self.control.set_log_segment_bytes(size)
            self.control.remove_unused_log()
        if reserve.file_bytes < min(self.options.memtable_capacity_bytes, self.control.memtable_data_bytes()):
            self._cut()

    def _flush_what_keeps_space(self, value_bytes_max: int) -> None:
        """Flushes the memtables early if they keep much disk space in use.

        A store may take days to fill a memtable. Until then no compaction sees its deletes, and one pointer in it keeps
        all later value files."""
        is_due = time.monotonic() > self._cut_s + (FULL_FLUSH_S if self.reserve.is_full else EARLY_FLUSH_S)
        if (is_due and not self.options.read_only and self._may_keep_space()) or (
            self.store.replica is not None and self.store.unflushed_value_bytes() > value_bytes_max
        ):
            self._cut_s = time.monotonic()
            self._cut()

    def _may_keep_space(self) -> bool:
        """Whether a flush may let compactions free much. Each write may hide an entry as large as any table has."""
        control, tree = self.control, self.store.tree
        if control.has_range_tombstones(NO_PARTITION):
            return True
        if not (count := int(control.statistics()["memtable_entries"])):
            return False
        entry_bytes = max(map(_entry_bytes, tree.tables()), default=0)
        oldest = control.oldest_value_file()
        kept_bytes = sum(file.garbage_bytes for file in tree.value_files if file.number >= oldest)
        kept_bytes += count * entry_bytes + control.memtable_data_bytes() + self.store.unflushed_value_bytes()
        return kept_bytes > (limits.RESTING_BYTES if self.reserve.is_full else limits.OBSOLETE_BYTES)

    def _cut(self) -> None:
        """Has the memtables flushed, unless flushes fail: more of them would only wait."""
        if "flush" not in self._errors:
            self.control.cut_memtables()

    def _shorten_log(self) -> None:
        """Releases the oldest segments, or has the memtable flushed that holds them."""
        _, partition = self.control.oldest_log_segment()
        self.store.release_log()
        if partition is not None and self._is_log_fragmented():
            self.control.rotate_memtable(partition)

    def _rest(self) -> None:
        """Truncates the log of an idle replica to one short segment. Memtables keep older segments until they are
        flushed."""
        control, store = self.control, self.store
        if control.current_log_segment() != self._resting_segment:
            control.remove_unused_log()  # or the prepared segment would be taken
            self._resting_segment = control.begin_log_segment(limits.RESTING_BYTES)
        if control.oldest_log_segment()[0] < self._resting_segment:
            control.cut_memtables()
        else:
            self._flush_what_keeps_space(limits.RESTING_BYTES)
        store.release_log()
        control.release_log(store.tree.first_log_segment)  # a feed may have kept segments the last time
        control.remove_unused_log()

    @property
    def error(self) -> Exception | None:
        """The error of work that has failed and is being tried again, or None."""
        return next(iter(list(self._errors.values())), None)

    def statistics(self) -> dict[str, int | float | str | None]:
        return {
            "flushes": self.flush_count,
            "flushed_bytes": self.flushed_bytes,
            "flush_write_seconds": self.flush_write_seconds,
            "flush_sync_seconds": self.flush_sync_seconds,
            "ingested_tables": self.ingested_tables,
            "ingested_bytes": self.ingested_bytes,
            "compactions": self.compaction_count,
            "compacted_bytes": self.compacted_bytes,
            "compaction_seconds": self.compaction_seconds,
            "reserve_bytes": self.reserve.held_bytes,
            "background_error": None if (error := self.error) is None else str(error),
            **self._consumer_statistics(),
        }


def _entry_bytes(table: TableMeta) -> int:
    """What an entry of the table takes on average, with its large value."""
    return (table.raw_bytes + sum(size for _, size in table.value_files)) // max(table.entry_count, 1)


def _ranges(tables: Iterable[TableMeta]) -> list[tuple[bytes, bytes]]:
    """The sorted, disjoint hulls of the tables' key ranges."""
    ranges: list[tuple[bytes, bytes]] = []
    for table in sorted(tables, key=lambda table: table.smallest):
        if ranges and table.smallest <= ranges[-1][1]:
            ranges[-1] = (ranges[-1][0], max(ranges[-1][1], table.largest))
        else:
            ranges.append((table.smallest, table.largest))
    return ranges


def _may_commit_after(transaction: KeyTransaction | None, timestamp: int) -> bool:
    return transaction is not None and (transaction.is_open or (transaction.commit_timestamp or 0) > timestamp)
