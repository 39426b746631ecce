"""The store: an ordered map from bytes to bytes with transactions, snapshots and a change feed, from its opening to
its end. core/__init__.py shows a program that uses it.

transactions.py      KeyTransaction, and the repetition of one that has met a conflict
feed.py              Feed, which returns the commits in their order
store_files.py       the engine (Cython) that commits and reads, the manifest, and the tree of tables
background.py        threads that schedule and run flushes, compactions and log maintenance
ingest.py            sorted pairs, and transactions that exceed their memory, become tables at once
"""

from __future__ import annotations

import atexit
import contextlib
import errno
import os
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, Self, TypeVar

from phantomdb.core._ext.storage.disk import PosixFileSystem
from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core.errors import ClockWasAhead, InvalidArgument, NodeFolder, PhantomError, StorageError, note_exit
from phantomdb.core.storage import picker, stored_options
from phantomdb.core.storage.background import Background
from phantomdb.core.storage.file_names import API_KEYS, COLUMN_COPIES, CURRENT, MEMORY, OPTIONS
from phantomdb.core.storage.limits import FORMAT_VERSION, KV_PREFIX
from phantomdb.core.storage.options import STORED, Options, StoredValue
from phantomdb.core.storage.snapshots import local_snapshot
from phantomdb.core.storage.store_files import StoreFiles
from phantomdb.core.storage.stored_options import StoredOptions
from phantomdb.core.storage.timestamps import LOGICAL_BITS, AsOf, timestamp_of
from phantomdb.core.storage.transactions import RUN_TIMEOUT_S, Isolation, KeyTransaction, run
from phantomdb.core.storage.tree import Tree
from phantomdb.core.support import clock, machine
from phantomdb.core.support.standard_files import hold_standard_files

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.sstable import TableHandle
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.feed import Batch, Feed, NewBatch
    from phantomdb.core.storage.memory_disk import MemoryDisk
    from phantomdb.core.storage.shared_threads import SharedThreads
    from phantomdb.core.storage.verification import Progress

T = TypeVar("T")

ABANDON_S = 5.0  # how long the interpreter's exit waits for long calls
_SECOND = 1000 << LOGICAL_BITS
_NOT_WRITABLE = {errno.EACCES, errno.EPERM, errno.EROFS}


def commit_clock_ts() -> int:
    """The timestamp that the time of day would give a commit now."""
    return clock.unix_ns() // 1_000_000 << LOGICAL_BITS


class Store(StoreFiles):
    """An open store, from open(). All threads may share it. It lasts until close() or the end of the program.

    `allowed_format` returns the newest format of a folder that all nodes of its cluster read."""

    shared_threads: SharedThreads | None = None  # None: it has background threads of its own

    _memory_disk: MemoryDisk | None = None  # its own, if it was opened as :memory:
    key_names: Callable[[], list[str]] = list  # a server sets it: the users that it knows beside the roles
    keys_folder: str | None = None  # where the API keys are, if not with the other files

    is_attached = False  # this process is a worker of the one that has the files (phantomdb/attached/)
    worker_number = 0  # of such a process: from 1, and never given twice while the owner has the folder
    process_count = 1  # of a server's workers, which have the machine between them
    has_workers = False  # so has it, or has had since the opening

    allowed_format: Callable[[], int] = staticmethod(lambda: FORMAT_VERSION)

    @classmethod
    def open(cls, path: str | os.PathLike[str], options: Options | None = None) -> Store:
        """Opens the store in the folder `path`, and creates it if there is none. A folder that is not writable opens
        for reading only. ":memory:" is a new store without files. Raises DatabaseLocked if the folder is open already,
        CorruptionError and NewerFormat."""
        text, options, disk = os.fsdecode(path), options or Options(), None
        if text.startswith(MEMORY):
            from phantomdb.core.storage.memory_disk import MemoryDisk

            files = MemoryDisk() if options.file_system is None else options.file_system  # a copy brings its own
            if isinstance(files, MemoryDisk):
                disk, path, options = files, f"/{text}", replace(options, file_system=files)
        if options.file_system is None:
            if not text:
                raise InvalidArgument('a folder is expected; "." is the current one')
            if text.startswith("~") and not os.path.exists(text):
                raise InvalidArgument(f'"{text}": only a shell expands ~; use os.path.expanduser()')
        hold_standard_files()
        store = cls._writable_or_not(path, options)
        store._memory_disk = disk
        _opened.add(store)
        return store

    @classmethod
    def _writable_or_not(cls, path: str | os.PathLike[str], options: Options) -> Store:
        if not options.read_only:
            try:
                return cls(path, options)
            except StorageError as error:
                is_protected = error.errno in _NOT_WRITABLE and options.file_system is None
                if not (is_protected and os.path.exists(os.path.join(path, CURRENT))):
                    raise
        from phantomdb.core.storage.read_only import ReadOnlyStore

        return ReadOnlyStore(path, options)

    def _open(self, options: Options) -> None:
        self.stored = stored_options.read(self.file_system, self.directory)
        named = options.to_store
        resolved = options.resolved(self.stored.known, machine.memory_bytes())
        if (
            options.temporary_folder is None
            and options.file_system is None
            and not os.access(os.environ.get("TMPDIR") or "/tmp", os.W_OK)
        ):  # as in a container whose root is read-only
            resolved = replace(resolved, temporary_folder=self.home)
        # The manifest refuses too few levels only to whoever names them.
        super()._open(replace(resolved, level_count=options.level_count))
        self.engine.installer = weakref.WeakMethod(self._install)
        self._take_options(named, is_of_cluster=options.replicated or self.tree.log_start is not None)
        if self.tree.log_start is not None:
            from phantomdb.core.storage.sharding.rules import find_rules

            find_rules(self.engine)
        if options.replicated:
            from phantomdb.core.storage.replication import replicate

            self.replica = replicate(self)
        elif self.tree.log_start is not None:  # the database leaves its cluster
            from phantomdb.core.storage.history import leave_cluster
            from phantomdb.core.storage.replacement import remove_copies

            if self.engine.has_rules and not options.read_only:
                raise NodeFolder(
                    "this folder has only a share of its cluster's sharded tables, and cannot leave it: "
                    "put the file NODE back, and make a backup of the running cluster",
                    path=self.home,
                )
            leave_cluster(self)
            self.manifest.leave()
            remove_copies(self.file_system, self.directory)
        self._before_background()
        self.background = Background(self, self.shared_threads)
        opened_ts = commit_clock_ts()  # earlier times match commit timestamps
        self._certain_ts = opened_ts if self.engine.visible_timestamp <= opened_ts + _SECOND else 0

    def _before_background(self) -> None:
        """For subclasses: the engine is there, and no version has been given up yet."""

    @property
    def is_in_memory(self) -> bool:
        """Whether it was opened as :memory:, so that the paths that a program names lie on another file system."""
        return self._memory_disk is not None

    @property
    def is_shared(self) -> bool:
        """Whether other processes run statements on this database too."""
        return self.has_workers or self.replica is not None

    @property
    def is_sharded(self) -> bool:
        """Whether this is the root of a cluster that has groups."""
        return (routing := self.engine.routing) is not None and bool(routing.router.owners())

    # ---------------------------------------------------------------- keys and values

    @cached_property
    def kv(self) -> KeySpace:
        """The program's keys. Each call is a transaction of its own."""
        return KeySpace(self.engine, KV_PREFIX)

    def transaction(self, *, isolation: Isolation = "serializable") -> KeyTransaction:
        """Begins a transaction, whose `kv` has the program's keys. Its `with` block commits it."""
        return KeyTransaction(self, KV_PREFIX, isolation)

    def run(
        self,
        function: Callable[[KeyTransaction], T],
        *,
        isolation: Isolation = "serializable",
        timeout_s: float = RUN_TIMEOUT_S,
    ) -> T:
        """Calls `function` in a transaction and commits. After a conflict it begins again, for up to `timeout_s`."""
        return run(lambda age: KeyTransaction(self, KV_PREFIX, isolation, age), function, timeout_s=timeout_s)

    def snapshot(self, as_of: AsOf = None) -> Snapshot:
        """A read-only view of the keys as they are now, or as of an earlier time inside the retention window."""
        timestamp = timestamp_of(as_of)
        if timestamp and not isinstance(as_of, int):
            self.check_timestamp(timestamp)
        return self.kv.snapshot_at(timestamp)

    def feed(self, from_ts: int | None = None) -> Feed:
        """A cursor over the commits after `from_ts`, by default after now. The caller closes it."""
        from phantomdb.core.storage.feed import open_feed

        return open_feed(self, KV_PREFIX, from_ts)

    def watch(self, from_ts: int | None = None, *, timeout_s: float | None = None) -> Iterator[Batch]:
        """Follows feed(), which is complete from this call on. It ends after `timeout_s` without a commit."""
        from phantomdb.core.storage.feed import batches_of

        return batches_of(self.feed(from_ts), timeout_s)

    # ---------------------------------------------------------------- options that are stored with the data

    def _take_options(self, named: Mapping[str, StoredValue], *, is_of_cluster: bool) -> None:
        """Stores the options that the program has named. On a node they hold only where its cluster has no others,
        until the leader has stored them for all."""
        if is_of_cluster:
            self.follow_options()
        if not self.options.replicated and not self.options.read_only:
            self._store_options(self.stored.changed(named))
        values = {**named, **self.stored.known} if self.options.replicated else {**self.stored.known, **named}
        self.manifest.set_level_count(int(values.get("level_count", len(self.tree.partitions[0]))))
        self.options = self.options.with_values({**values, "level_count": len(self.tree.partitions[0])})

    def _store_options(self, stored: StoredOptions) -> None:
        with self.mutex:
            if stored.version > self.stored.version:
                stored_options.write(self.file_system, self.directory, stored)
                self.stored, self.options = stored, self.options.with_values(stored.known)

    def follow_options(self) -> None:
        """Takes the options of the cluster, if they are newer than the stored ones."""
        with local_snapshot(self.engine, stored_options.PREFIX) as snapshot:
            data = snapshot.get(stored_options.KEY)
        if data is not None:
            self._store_options(stored_options.decode(data, self.path(OPTIONS)))

    def share_options(self, named: Mapping[str, StoredValue]) -> None:
        """Commits the stored options with these changes, for all nodes. One thread at a time may call it. Raises
        NotLeader."""
        keys = KeySpace(self.engine, stored_options.PREFIX)
        data = keys.get(stored_options.KEY)
        shared = stored_options.NONE if data is None else stored_options.decode(data, self.path(OPTIONS))
        changed = max(shared, self.stored, key=lambda stored: stored.version).changed(named)
        if changed != shared:
            keys.put(stored_options.KEY, stored_options.encode(changed))
        self._store_options(changed)

    # ---------------------------------------------------------------- the tree

    @contextlib.contextmanager
    def pinned(self, *, flushed: bool = False) -> Iterator[tuple[Tree, Mapping[int, TableHandle]]]:
        """The current tree, and its tables by number; all its files stay inside the block. `flushed`: it holds every
        commit made before the block and none made later."""
        with self.background.cut() if flushed else contextlib.nullcontext(), self.mutex:
            tree, handles = self.tree, dict(self.handles)
            self.value_file_holds += 1
        try:
            yield tree, handles
        finally:
            handles.clear()
            with self.mutex:
                self.value_file_holds -= 1
            self.drop_unused()

    # ---------------------------------------------------------------- what programs ask for

    @property
    def has_column_copies(self) -> bool:
        """Whether the folder for them exists; the store itself never looks into it."""
        return self.options.file_system is None and os.path.isdir(os.path.join(self.home, COLUMN_COPIES))

    def api_keys(self) -> bytes | None:
        """The file of API keys, for a copy or a backup. None if there has never been one. Raises StorageError."""
        if self.keys_folder is not None and os.path.exists(apart := os.path.join(self.keys_folder, API_KEYS)):
            return PosixFileSystem().read_file(apart)
        return self.file_system.read_file(own) if self.file_system.exists(own := self.path(API_KEYS)) else None

    @property
    def is_disk_full(self) -> bool:
        """Whether only the disk's reserve is left (reserve.py)."""
        return self.background.reserve.is_full

    @property
    def has_stopped_writing(self) -> bool:
        """Whether a standalone database takes no more writes until it is opened again."""
        return self.background.writability.has_stopped

    def keep_changes(self, position: int, transaction: KeyTransaction) -> bool:
        """Keeps the versions after `position` for a consumer that the transaction creates, whose row compactions
        cannot see yet. False: some are gone already."""
        return self.background.keep_changes(position, transaction)

    def can_write(self) -> bool:
        """Tries the disk of a standalone database. The log says why not."""
        with self.use():
            return self.background.writability.probe()

    def now(self) -> int:
        """The timestamp of a snapshot that begins now. Commits in groups are newer than what is visible here."""
        routing = self.engine.routing
        return routing.present() if routing is not None and self.engine.has_rules else self.engine.visible_timestamp

    def feed_start(self) -> tuple[int, int]:
        """The timestamps from which the log, and the tables, have every commit."""
        return self.log_complete_from_ts, self.control.gc_floor_ts()

    def check_timestamp(self, timestamp: int) -> None:
        """Raises ClockWasAhead if commits were stamped later than they happened, so that the state at this time is
        uncertain."""
        soon_ts = commit_clock_ts() + _SECOND
        certain_ts = self._certain_ts if self._certain_ts <= soon_ts else 0  # else it was ahead at the opening, too
        if timestamp >= certain_ts and self.engine.visible_timestamp > soon_ts:
            raise ClockWasAhead

    def _install(self, core: TransactionCore) -> int | None:
        """Commits a transaction that exceeds its memory. None: it conflicts with others."""
        from phantomdb.core.storage.ingest import install_transaction

        return install_transaction(self.background, core)

    def ingest(self, prefix: int, pairs: Iterable[tuple[bytes, bytes]], check: Callable[[], None] | None = None) -> int:
        """Adds sorted pairs as finished tables; see ingest.py."""
        from phantomdb.core.storage.ingest import ingest

        return ingest(self.background, prefix, pairs, check)

    def flush(self) -> None:
        """Writes everything committed so far into tables."""
        with self.use():
            self.background.flush()

    def compact(self) -> None:
        """Flushes, then merges everything into the bottom level, in bounded steps."""
        with self.use():
            self.flush()
            self.background.compact_all()

    def sync(self) -> None:
        """When it returns, everything committed so far is on disk."""
        with self.use():
            self.control.sync_commits()

    def checkpoint(
        self,
        path: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        as_of: AsOf = None,
        link: bool = False,
        new_batch: NewBatch = list,
    ) -> None:
        """Copies the store, as it is now or was at `as_of`, into a new or empty folder, and checks the copy. It shares
        files with the earlier copy `since`, or with `link`, unchecked, with this store. `new_batch`, as in open_feed(),
        is for the commits that consumers of sharded tables have yet to read."""
        from phantomdb.core.storage.copying import copy_to_folder

        copy_to_folder(self, path, since, as_of, link=link, new_batch=new_batch)

    def verify(self, progress: Progress | None = None) -> dict[str, int]:
        """Checks every byte of the files, and returns counts of what it has read. Raises CorruptionError."""
        from phantomdb.core.storage.verification import verify_store

        return verify_store(self, progress)

    def stats(self) -> dict[str, Any]:
        """Returns the current statistics: sizes by level, amplification, memory, counters."""
        with self.use(), self.mutex:
            tree = self.tree
            result: dict[str, Any] = self.control.statistics()
            result["oldest_readable_ts"] = self.control.gc_floor_ts()  # the tree has it only after its next edit
        result.update(self.background.statistics())
        levels = [
            {"level": depth, "tables": 0, "bytes": 0, "entries": 0, "raw_bytes": 0}
            for depth in range(len(tree.partitions[0]))
        ]
        for meta in tree.tables():
            level = levels[meta.level]
            level["tables"] += 1
            level["bytes"] += meta.file_size
            level["entries"] += meta.entry_count
            level["raw_bytes"] += meta.raw_bytes
        table_bytes = sum(level["bytes"] for level in levels)
        bottom = next((level["bytes"] for level in reversed(levels) if level["bytes"]), 0)
        written = result["bytes_written"]
        result.update(
            partitions=len(tree.partitions),
            levels=levels,
            table_bytes=table_bytes,
            value_bytes=sum(file.total_bytes for file in tree.value_files),
            value_garbage_bytes=sum(file.garbage_bytes for file in tree.value_files),
            write_amplification=(written + result["flushed_bytes"] + result["compacted_bytes"]) / written
            if written
            else 0.0,
            read_amplification=max(
                len(levels_[0]) + sum(1 for level in levels_[1:] if level) for levels_ in tree.partitions
            ),
            space_amplification=table_bytes / bottom if bottom else 1.0,
            pending_compaction_bytes=sum(picker.pending_bytes(levels_, self.options) for levels_ in tree.partitions),
            newest_ts=self.engine.visible_timestamp,
            options={name: getattr(self.options, name) for name in STORED},
        )
        return result

    # ---------------------------------------------------------------- the end

    def __enter__(self) -> Self:
        self.check_usable()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Flushes, stops the threads and closes all files. Calls in progress end first; later ones raise
        DatabaseClosed. Calling it again is harmless, and continues a close that Ctrl-C has interrupted. In a forked
        child it does nothing."""
        if self.engine.in_child:
            return
        self._flush_and_release()
        if self._memory_disk is not None:
            self._memory_disk.clear()

    def _flush_and_release(self) -> None:
        with self._closing:
            if self._is_released:
                return
            self.background.consumer_positions()  # the last flush needs them, and can no longer read
            self.is_closed = True
            self._refuse()
            self.background.cancel()
            self._wait_for_users()
            self.background.stop()
            emptied = False
            try:
                emptied = self.background.flush_last()
                self.manifest.seal()  # the log could reveal a lost edit; it goes now
            except PhantomError:  # the log still has everything
                pass
            finally:
                self.engine.piece_cache = None
                self._release(emptied)

    def abandon(self) -> None:
        """Stops without flushing, as at the interpreter's exit: the log has everything."""
        if self.engine.in_child:
            return
        with self._closing:
            if not self._is_released:
                self.is_closed = True
                self._refuse()
                self.background.cancel()
                self._wait_for_users(ABANDON_S)  # a call that waits for its input may never notice
                self.background.stop()
                with contextlib.suppress(PhantomError):  # nobody is left to handle it
                    self._release(False)


_opened: weakref.WeakSet[Store] = weakref.WeakSet()


@atexit.register
def _abandon_all() -> None:
    """Runs after the handlers of the store's users, since those import this module first."""
    note_exit()
    for store in list(_opened):
        store.abandon()
