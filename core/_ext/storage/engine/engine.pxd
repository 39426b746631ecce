# The engine: the current view, the commit path and snapshots. Keyspaces, scans and transactions are built on it;
# background work (plain Python in core/storage/) replaces views through control.pyx.
#
#   commit:   commit_mutex [ room in memtable? -> next ts -> validate reads -> append to log -> memtable ]
#             durability "commit": wait for the log to be on disk (shared fdatasync)  -> visible_ts
#   read:     guard_enter -> view -> visible_ts -> ... -> guard_exit          (no lock)
#
# Lock order: commit_mutex, then snapshot_mutex or work_mutex. A thread releases the GIL before it may wait for a lock
# or for a file of a bridged file system; with the GIL, it takes a lock only by trylock.
from libc.stdint cimport uint32_t, uint64_t
from libc.stddef cimport size_t

from phantomdb.core._ext.storage.sstable cimport Cache, TableCache
from phantomdb.core._ext.storage.concurrency cimport Intents, ReadSet, RunFolder, Validation
from phantomdb.core._ext.storage.disk cimport FileSystem
from phantomdb.core._ext.storage.cursors cimport DeadKeys, Gaps, Watermarks
from phantomdb.core._ext.storage cimport Guard
from phantomdb.core._ext.storage.log cimport Log
from phantomdb.core._ext.support cimport ErrorDetail, condition_t, mutex_t
from phantomdb.core._ext.storage.value_log cimport ValueLog
from phantomdb.core._ext.storage.tree cimport View

cdef enum Durability:
    DURABILITY_NONE = 0              # handed to the operating system: survives kill -9
    DURABILITY_INTERVAL = 1          # the same, and synced by a background thread
    DURABILITY_COMMIT = 2            # on disk before the commit returns

cdef enum WorkFlag:                  # why the background threads are woken
    WORK_FLUSH = 1                   # an immutable memtable waits
    WORK_COMPACT = 2
    WORK_LOG = 4                     # the log needs a spare segment
    WORK_STOP = 8

cdef enum:
    # Commit timestamps are even; a transaction reads at (snapshot + 1), where only its own writes are.
    TIMESTAMP_STEP = 2

cdef class Engine:
    # constant after construction
    cdef readonly FileSystem file_system
    cdef readonly str directory
    cdef Guard *guard
    cdef Cache *cache
    cdef TableCache *tables
    cdef ValueLog *values
    cdef Log *log
    cdef uint32_t partition_count
    cdef uint64_t memtable_bytes                 # capacity of one memtable
    cdef uint64_t cache_bytes                    # the cache's budget when all memtables are in use
    cdef uint64_t log_segment_bytes
    cdef int durability
    cdef size_t value_threshold
    cdef uint64_t value_file_bytes
    cdef RunFolder run_folder                    # where transactions spill their writes
    cdef bytes run_path
    # A weak reference to the callback that commits a spilled transaction: (transaction) -> commit timestamp, or None on
    # a conflict.
    cdef public object installer
    cdef const uint32_t *fork_counter            # differs from fork_stamp in a child process
    cdef uint32_t fork_stamp
    cdef uint64_t batch_bytes_max                # of one commit in one partition's memtable
    cdef uint32_t used_partition_count           # a group uses only some of its partitions
    cdef int work_fd                             # an eventfd that wake() signals, for shared threads; -1: none
    # sharding
    cdef void *sharding  # a Sharding (sharding.pxd), which few modules need to know; never NULL
    cdef readonly object routing                 # core/storage/sharding/routing.py; None: all work is done here
    cdef bint has_router                         # the same, for code without the GIL
    cdef readonly bint has_rules                 # some rows may be elsewhere
    # atomic
    cdef View *view
    cdef uint64_t visible_ts                     # newest timestamp a reader may use
    cdef uint32_t closed
    cdef uint32_t failed                         # writing stopped (a sync failed)
    cdef uint64_t next_file_number
    cdef uint32_t value_turn                     # 0 or 1: the turn that new value writers join
    cdef uint32_t value_writers[2]               # per turn: writers with uncommitted values
    cdef uint32_t watchers                       # open change feeds: commits wake them
    cdef uint64_t delay_ns_per_kib               # back-pressure, set by the background policy
    cdef uint32_t stopped                        # back-pressure: writers wait
    cdef uint32_t is_disk_full                   # writes that add data are refused (full_disk.pxd)
    # guarded by commit_mutex
    cdef mutex_t commit_mutex
    cdef uint64_t value_floors[2]                # per turn: the oldest value file that its writers append to
    cdef condition_t room_condition              # a memtable was flushed, or back-pressure eased
    cdef uint64_t last_ts
    cdef uint64_t delay_debt_ns
    cdef uint32_t finishing                      # atomic; commits between commit() and the end of finish_commit()
    cdef uint64_t log_segment                    # the segment of the last record
    cdef int background_status                   # < 0: background work fails with this status
    cdef bint frozen                             # commits wait (an ingest installs its tables), or another node leads
    cdef Intents *intents                          # the list of all open transactions' intents
    cdef Gaps *gaps                              # key ranges known to be empty; never NULL
    cdef Watermarks watermarks                   # how old the rows of some ranges are at most
    cdef uint64_t commits                        # statistics, as the next two
    cdef uint64_t bytes_written
    cdef uint64_t stall_ns
    # guarded by snapshot_mutex
    cdef mutex_t snapshot_mutex
    cdef uint64_t *snapshots                     # open snapshot timestamps, unordered
    cdef size_t snapshot_count
    cdef size_t snapshot_capacity
    cdef uint64_t gc_floor_ts                    # older snapshots may miss versions
    # guarded by work_mutex
    cdef mutex_t work_mutex
    cdef condition_t work_condition              # background threads wait here for `work`
    cdef condition_t commit_condition            # and `watchers` for commits, under the same mutex
    cdef uint32_t work
    cdef void _replace_view(self, View *view) noexcept nogil
    cdef void _lend_unused_memory(self) noexcept nogil
    cdef int _rotate(self, uint32_t partition, uint64_t capacity) noexcept nogil
    cdef int _make_room(self, uint32_t partition, size_t bytes_needed, bint may_wait) noexcept nogil
    cdef int _room_for_batch(self, const char *payload, size_t size, bint may_wait) noexcept nogil
    cdef int _validate(self, Validation *validation, const char *payload, size_t size, bint may_block) noexcept nogil
    cdef int _apply(self, const char *payload, size_t size, uint64_t ts) noexcept nogil
    cdef bint _is_flushed(self, uint32_t partition, uint64_t ts) noexcept nogil
    # The two halves of a commit, before and after its validation. The first may release the commit lock to wait.
    cdef int _ready_locked(self, const char *payload, size_t size, Validation *validation,
                           bint may_wait) noexcept nogil
    cdef int _append_locked(self, const char *payload, size_t size, uint64_t ts, uint64_t *end_lsn) noexcept nogil
    cdef int _commit_locked(self, const char *payload, size_t size, Validation *validation, bint may_wait,
                            uint64_t *commit_ts, uint64_t *end_lsn) noexcept nogil
    # while replaying the log: per partition, the timestamp of the last record that is already in tables
    cdef uint64_t *flushed_ts
    # value files referenced by the replayed log; guarded by commit_mutex
    cdef uint64_t *replayed_values
    cdef size_t replayed_value_count
    cdef ErrorDetail missing_value               # the error of the value that ended the replay, if any
    # (timestamp, first, last internal key) of each ingest since opening, oldest first. The log lacks these batches, so
    # a feed reads them from the tables. Each is listed before its timestamp becomes visible.
    cdef readonly list ingests
    # NULL unless the engine is replicated; then commits wait for a majority (replication.pyx)
    cdef Quorum *quorum
    # (odd timestamp, bytes) of the marks in the replayed log, for replication.pyx
    cdef list marks

    # 0, or why the engine cannot be used: CLOSED or FORKED
    cdef int check_usable(self) noexcept nogil
    # Partition that owns a hash prefix.
    cdef uint32_t partition_of(self, uint32_t hash_prefix) noexcept nogil
    # Commits encoded operations (batch.pxd). `may_wait` false: BUSY instead of waiting for a lock or
    # for room; nothing has happened then. On return the writes are in the log (and, in durability
    # "commit", the caller must still call `finish_commit`).
    cdef int commit(self, const char *payload, size_t size, Validation *validation, bint may_wait,
                    uint64_t *commit_ts, uint64_t *end_lsn) noexcept nogil
    # Durability "commit": waits until the log is on disk up to `end_lsn`, then makes `commit_ts` visible.
    cdef int finish_commit(self, uint64_t commit_ts, uint64_t end_lsn) noexcept nogil
    # Ends a statement at "read committed": validates it as commit() does, and adds its reads and writes to the
    # transaction's intents. On CONFLICT nothing has happened, and the error detail's offset is the number of the
    # transaction with a conflicting intent, or NO_OFFSET if others have changed what the statement read.
    # Without `may_wait` it gives BUSY, and does nothing, in place of a wait for the commit lock or the disk.
    cdef int validate_and_lock(self, Validation *validation, const char *payload, size_t size,
                               bint may_wait) noexcept nogil
    # The two halves of validate_and_lock(), for writes that exceed one payload. Intents may remain after a failure.
    cdef int check_writes(self, Validation *validation, const char *payload, size_t size) noexcept nogil
    cdef int add_intents(self, Intents *own, const ReadSet *reads, const char *payload, size_t size) noexcept nogil
    cdef int _check_locked(self, Validation *validation, const char *payload, size_t size,
                           bint may_wait) noexcept nogil
    # Takes the commit lock for a caller that has the GIL, which it gives up only if it has to wait.
    cdef void lock_commits(self) noexcept
    # release() unless that would have to wait; returns whether it has done it.
    cdef bint release_at_once(self, Intents *intents) noexcept nogil
    cdef void _unlist(self, Intents *intents) noexcept nogil
    # NOT_LEADER unless this node has led without a break since Quorum.term was `term`. 0 if it is not replicated.
    cdef int check_term(self, uint64_t term) noexcept nogil
    cdef int _add_intents_locked(self, Intents *own, const ReadSet *reads, const char *payload,
                                 size_t size) noexcept nogil
    # Records a gap that a reader has found, unless it was written to since or a commit is in progress.
    cdef void learn_gap(self, DeadKeys *dead) noexcept nogil
    # Releases and frees a transaction's intents at its end.
    cdef void release(self, Intents *intents) noexcept nogil
    # Sleeps as long as back-pressure demands for earlier writes; called without locks and without the GIL.
    cdef void pay_delay(self) noexcept nogil
    # Registers a snapshot at `at_ts`, or at the newest timestamp when at_ts is 0. It may wait for the router.
    cdef int open_snapshot(self, uint64_t at_ts, uint64_t *ts) noexcept nogil
    cdef void close_snapshot(self, uint64_t ts) noexcept nogil
    # Whether compactions may have removed writes after `ts`, or their timestamps, because no snapshot protects them.
    cdef bint has_forgotten(self, uint64_t ts) noexcept nogil
    # These two calls enclose appending to the value log and the commit that points to the values, and keep the value
    # files from being removed meanwhile. begin_values() returns the turn to pass to end_values(), which ignores 0.
    cdef uint32_t begin_values(self) noexcept nogil
    cdef void end_values(self, uint32_t turn) noexcept nogil
    cdef void wake(self, uint32_t flags) noexcept nogil


cdef inline bint is_inherited(Engine engine) noexcept nogil:
    """Whether this is a forked child of the process that opened the engine. It must take none of the engine's locks,
    not even to release something: a thread that it lacks may have held them at the fork."""
    return engine.fork_counter[0] != engine.fork_stamp
