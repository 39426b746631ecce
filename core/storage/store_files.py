"""The files of an open database: the engine on them, the tree of tables, and its changes.

Changes of the tree follow a fixed order, so that a crash at any point leaves an intact tree: new table files are
synced, then their folder; the manifest records the edit; the engine shows the new view; and only then may the old files
be removed, once their last reader has ended.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.disk import BridgedFileSystem, FileSystem, FolderLock, PosixFileSystem
from phantomdb.core._ext.storage.engine import DURABILITIES, Engine, EngineControl, recover
from phantomdb.core._ext.storage.sstable import TableHandle
from phantomdb.core.errors import (
    CorruptionError,
    DatabaseClosed,
    FileAlreadyExists,
    FileMissing,
    ForkedProcess,
    NodeFolder,
    StorageError,
)
from phantomdb.core.storage import limits, reserve
from phantomdb.core.storage.consumers import stored_positions
from phantomdb.core.storage.file_names import (
    ATTACHED,
    CURRENT,
    FORMAT,
    LOCK,
    NODE,
    REPLACE,
    all_numbered,
    numbered,
    table_name,
    values_name,
)
from phantomdb.core.storage.manifest import (
    Manifest,
    check_format,
    database_exists,
    holds_files,
    orphans,
    require_finished,
    write_format,
)
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.term import Term
from phantomdb.core.storage.tree import (
    Edit,
    LogStart,
    TableMeta,
    Tree,
    ValueFileMeta,
    table_properties,
    total_bytes,
    value_references,
)

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.memtable import MemtableHandle
    from phantomdb.core._ext.storage.replicas import Replica

VALUE_HEADER_BYTES = 32  # of a value file


def as_file_system(value: object) -> FileSystem:
    """Returns the engine's file system for an option's value. None stands for the disk; a Python object with the
    methods of core/storage/filesystems.py is bridged."""
    if value is None or isinstance(value, PosixFileSystem):  # a new one, since it is tied to the folder it locks
        return PosixFileSystem()
    if isinstance(value, BridgedFileSystem):
        return value
    return BridgedFileSystem(value)


def open_tables_max(options: Options) -> int:
    """At most half of the files that the process may open; logs, values and the program need the others."""
    import resource

    allowed, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return options.max_open_tables if allowed == resource.RLIM_INFINITY else min(options.max_open_tables, allowed // 2)


class StoreEngine(Engine):
    """An engine, with a slot for a cache of decoded entries, which its user fills and which ends with the store."""

    piece_cache: object | None = None


class StoreFiles:
    """`mutex` guards tree, manifest and handles; it is never held while waiting for a lock of the engine that a writer
    may hold for long."""

    is_being_built = False  # by building.py, which alone may open an unfinished folder
    told_positions: list[int] | None = None  # of consumers, in a store that does not have them: that of a group
    engine_class = StoreEngine

    def __init__(self, directory: str | os.PathLike[str], options: Options) -> None:
        self.directory = os.path.abspath(os.fspath(directory))
        self.home = self.directory  # the path that the program gave
        self.file_system = as_file_system(options.file_system)
        self.term = Term()  # in a cluster, each election replaces it
        self.mutex = threading.RLock()
        self._closing = threading.Lock()
        self.ingest_mutex = threading.Lock()  # held while an ingest's tables are installed
        self._users: list[int] = []  # threads inside use(); mutex
        self._unused = threading.Condition(self.mutex)
        self.is_closed = self._is_released = False
        if not self.is_being_built:
            require_finished(self.file_system, self.directory)
        if not database_exists(self.file_system, self.directory) and self.file_system.exists(self.path(REPLACE)):
            from phantomdb.core.storage.replacement import finish_replacement

            finish_replacement(self.file_system, self.directory)
        if database_exists(self.file_system, self.directory):
            self._require_format()
        elif not options.create:
            raise FileMissing("there is no database", path=self.directory)
        else:
            try:
                self.file_system.make_dir(self.directory)
            except FileAlreadyExists:
                raise FileAlreadyExists(
                    "this is a file, and a database is a folder; load the file into one "
                    "with `phantomdb import FOLDER FILE`",
                    path=self.directory,
                ) from None
            except FileMissing as error:
                raise FileMissing(
                    f"the folder {os.path.dirname(self.directory)} does not exist; create it first",
                    path=self.directory,
                    errno=error.errno,
                ) from None
            self.file_system.sync_dir(os.path.dirname(self.directory))  # the folder's own name must be durable, too
        self._lock_file = self.file_system.lock(os.path.join(self.directory, LOCK))
        try:
            if options.file_system is None and os.path.isdir(self.path(ATTACHED)):
                from phantomdb.core.storage.attachments import end_attachments

                end_attachments(self.directory)
            if getattr(self._lock_file, "was_abandoned", False):
                from phantomdb.core.support.temporary import remove_left

                remove_left(options.temporary_folder)
            self._open(options)
        except BaseException:
            self._lock_file.release()
            raise

    def _open(self, options: Options) -> None:
        if not options.replicated and self.file_system.exists(self.path(NODE)):
            raise NodeFolder(path=self.path(NODE))
        if database_exists(self.file_system, self.directory):
            self.manifest, tree = Manifest.open(self.file_system, self.directory, options)
        else:
            self._require_no_files()
            self.manifest, tree = Manifest.create(self.file_system, self.directory, options, options.partitions or 1)
        self.format = check_format(self.file_system, self.directory)
        self.options = options = options.with_values({"partitions": self.manifest.partitions})
        self.transaction_bytes = options.transaction_bytes
        self._require_files(tree)
        last_ts = tree.last_ts
        if options.replicated and tree.log_start is not None:
            last_ts = tree.newest_in_tables
        free = reserve.free_bytes(self.directory) if options.file_system is None else reserve.UNLIMITED_BYTES
        used = total_bytes(tree.tables()) + sum(file.total_bytes for file in tree.value_files)
        self.log_segment_bytes = reserve.segment_bytes(free, options)  # of the next ones
        self.engine = self.engine_class(
            self.file_system,
            self.directory,
            partitions=self.manifest.partitions,
            memtable_bytes=options.memtable_capacity_bytes,
            cache_bytes=options.block_cache_bytes,
            block_bytes=options.block_bytes,
            max_open_tables=open_tables_max(options),
            durability=DURABILITIES[options.durability],
            value_threshold=options.value_threshold_bytes,
            value_file_bytes=min(options.value_file_bytes, reserve.largest_file_bytes(used + free)),
            log_segment_bytes=options.log_segment_bytes,
            next_file_number=tree.next_file_number,
            last_ts=last_ts,
            gc_floor_ts=tree.gc_floor_ts,
        )
        self.control = EngineControl(self.engine)
        self._table_cache = self.control.table_cache()
        self.handles: dict[int, TableHandle] = {}
        self._retired: list[tuple[TableHandle, TableMeta]] = []
        self._flushed: list[MemtableHandle] = []  # scans may still read them, and values through them
        self.value_file_holds = 0  # callers that need all value files to stay; mutex
        for meta in tree.tables():
            self.handles[meta.number] = self._handle(meta)
        self.control.install_tables(self._view_levels(tree), [])
        # The log has every batch after this timestamp; older batches were removed with their segments.
        self.log_complete_from_ts = tree.last_ts
        replayed = recover(self.engine, tree.first_log_segment, tree.flushed_ts, self.log_segment_bytes)
        self.replayed_values = set(replayed)
        value_paths = (self.path(values_name(number)) for number in self.replayed_values)
        self.replayed_bytes = self.control.memtable_data_bytes() + sum(map(self.file_system.size, value_paths))
        self._values_counted_below = 0  # see _count_lost_values
        self._first_value_file = min(self.replayed_values, default=tree.next_file_number)
        for name in orphans(self.file_system, self.directory, tree, value_files_in_log=self.replayed_values):
            with contextlib.suppress(StorageError):  # the next opening removes orphans, too
                self.file_system.unlink(os.path.join(self.directory, name))
        self.replica: Replica | None = None
        self.rests_at: int | None = None  # see is_resting; consensus sets it to its last entry
        self.offered_bytes = 0  # the size of the checkpoint that other replicas fetch; see log_kept_bytes

    # ---------------------------------------------------------------- the tree

    @property
    def tree(self) -> Tree:
        return self.manifest.tree

    def raise_format(self, version: int) -> None:
        """Keeps the releases that do not know this format from opening the folder."""
        with self.mutex:
            if version > self.format:
                write_format(self.file_system, self.directory, version)
                self.format = version

    def path(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def _require_format(self) -> None:
        """Called before anything is written: LevelDB and RocksDB have a CURRENT and a LOCK, too."""
        if not self.file_system.exists(self.path(FORMAT)):
            if holds_files(self.file_system, self.directory):
                raise CorruptionError("FORMAT is not there; see `phantomdb repair`", path=self.path(FORMAT))
            raise FileAlreadyExists(
                "the folder is in use by another program; choose a new one", path=self.path(CURRENT)
            )

    def _require_no_files(self) -> None:
        """Files in a folder without CURRENT are a database that lost it, or an incomplete copy. A new database must not
        go there."""
        for name in self.file_system.list_dir(self.directory):
            if (file := numbered(name)) is not None and file.kind != "run":
                what = "its log is" if file.kind == "log" else "tables are"
                raise CorruptionError(f"CURRENT is not there, but {what}; see `phantomdb repair`", path=self.path(name))

    def _require_files(self, tree: Tree) -> None:
        """Checks that all files named by the tree exist; if not, no file may be removed as an orphan."""
        present = set(self.file_system.list_dir(self.directory))
        named = [table_name(table.number) for table in tree.tables()]
        named += [values_name(file.number) for file in tree.value_files if file.garbage_bytes < file.total_bytes]
        for name in named:
            if name not in present:
                if self.manifest.lost_its_end:
                    raise CorruptionError(
                        f"{name} is not there, and the manifest's last record is damaged",
                        path=self.path(self.manifest.name),
                    )
                raise CorruptionError("a file of the database is not there", path=self.path(name))

    def _handle(self, meta: TableMeta) -> TableHandle:
        return TableHandle.create(self._table_cache, self.path(table_name(meta.number)), table_properties(meta))

    def _view_levels(self, tree: Tree) -> list[list[list[TableHandle]]]:
        return [[[self.handles[meta.number] for meta in level] for level in levels] for levels in tree.partitions]

    def handles_of(self, run: Sequence[TableMeta]) -> list[TableHandle]:
        with self.mutex:
            return [self.handles[meta.number] for meta in run]

    def change(
        self,
        *,
        added: Sequence[TableMeta] = (),
        removed: Sequence[TableMeta] = (),
        flushed: Sequence[MemtableHandle] = (),
        flushed_ts: Sequence[tuple[int, int]] = (),
    ) -> None:
        """Makes one change of the tree durable and shows it to readers. `flushed_ts`: (partition, timestamp) up to
        which the log's writes are then in tables."""
        with self.mutex:
            before, after = value_references(removed), value_references(added)
            grown = {
                number: count - before.get(number, 0)
                for number, count in after.items()
                if count > before.get(number, 0)
            }
            garbage = {
                number: count - after.get(number, 0) for number, count in before.items() if count > after.get(number, 0)
            }
            edit = Edit(
                added=tuple(added),
                removed=tuple(meta.number for meta in removed),
                flushed=tuple(flushed_ts),
                next_file_number=self.control.next_file_number(),
                last_ts=self.engine.visible_timestamp,
                gc_floor_ts=self.control.gc_floor_ts(),
                added_value_files=tuple(ValueFileMeta(number, count) for number, count in sorted(grown.items())),
                value_garbage=tuple(sorted(garbage.items())),
            )
            added_numbers = {meta.number for meta in added}
            fresh = {meta.number: self._handle(meta) for meta in added if meta.number not in self.handles}
            self.file_system.sync_dir(self.directory)
            tree = self.manifest.append(edit)
            self.handles.update(fresh)
            self.control.install_tables(self._view_levels(tree), list(flushed))
            self._flushed += flushed
            for meta in removed:
                if meta.number not in added_numbers:
                    handle = self.handles.pop(meta.number)
                    handle.delete_when_unused()
                    self._retired.append((handle, meta))

    def drop_unused(self) -> None:
        """Releases retired tables that nobody reads any more, and removes value files without references."""
        self.control.reclaim_memory()  # of the views that still showed them
        with self.mutex:
            self._flushed = [memtable for memtable in self._flushed if memtable.is_shared()]
            before = len(self._retired)
            self._retired = [(handle, meta) for handle, meta in self._retired if handle.is_shared()]
            if len(self._retired) < before:
                self.control.reclaim_memory()  # removes their files
            if self.value_file_holds:
                return
            if self._dead_value_files():
                self._remove_dead_value_files()
            if not self.options.read_only:
                self._count_lost_values()

    def _remove_dead_value_files(self) -> None:
        """Requires the mutex."""
        self.control.roll_value_file()  # else the open file could get a value
        dead = self._dead_value_files()  # between the check and its end
        if in_tree := [file.number for file in self.tree.value_files if file.number in dead]:
            self.manifest.append(Edit(removed_value_files=tuple(in_tree)))
        for number in dead:
            with contextlib.suppress(StorageError):
                self.control.remove_value_file(number)

    def _uncounted_bytes(self, number: int, counted_bytes: int) -> int:
        """Returns the bytes of a value file beyond those that have entered tables."""
        try:
            return max(0, self.file_system.size(self.path(values_name(number))) - VALUE_HEADER_BYTES - counted_bytes)
        except StorageError:  # it has been removed
            return 0

    def _count_lost_values(self) -> None:
        """Records as garbage the values that will never enter a table: they were overwritten in a memtable, or their
        transaction failed or committed in another store. Requires the mutex, and that no compaction runs."""
        files = [file for file in self.tree.value_files if file.number >= self._values_counted_below]
        if not files:
            return
        sizes = {file.number: self._uncounted_bytes(file.number, file.total_bytes) for file in files}
        oldest = self.control.oldest_value_file()  # after the sizes, since a writer may append meanwhile
        if lost := [ValueFileMeta(number, size, size) for number, size in sizes.items() if size and number < oldest]:
            self.manifest.append(Edit(added_value_files=tuple(lost)))
        self._values_counted_below = min(oldest, files[-1].number)  # the newest file may still grow

    def unflushed_value_bytes(self) -> int:
        """What the value files have beyond the values in tables, from the first file that a memtable points into."""
        oldest = self.control.oldest_value_file()
        if oldest >= self.control.next_file_number():
            return 0
        counted = {file.number: file.total_bytes for file in self.tree.value_files}
        numbers = all_numbered(self.file_system.list_dir(self.directory), "values")
        return sum(self._uncounted_bytes(number, counted.get(number, 0)) for number in numbers if number >= oldest)

    def _dead_value_files(self) -> list[int]:
        """Numbers of value files without references; requires the mutex. The tree does not know files whose values were
        all overwritten before they reached a table."""
        in_use = {number for _, meta in self._retired for number, _ in meta.value_files}
        # referenced by memtables, including those that only scans still hold, and by unfinished writes
        oldest = min([self.control.oldest_value_file(), *(memtable.first_value_file for memtable in self._flushed)])
        in_tree = {file.number: file for file in self.tree.value_files}
        dead = [
            number
            for number in range(self._first_value_file, oldest)
            if number not in in_tree and self.file_system.exists(self.path(values_name(number)))
        ]
        if not dead:  # below it, only files known to the tree exist
            self._first_value_file = max(self._first_value_file, oldest)
        return dead + [
            file.number
            for file in in_tree.values()
            if file.garbage_bytes == file.total_bytes and file.number < oldest and file.number not in in_use
        ]

    def log_after(self, index: int) -> LogStart:
        """The log of a replicated database, if it continues after this entry, which is in tables."""
        replica, before = self.replica, self.tree.log_start
        assert replica is not None and before is not None
        marks = [(number, mark) for number, _, mark in replica.all_marks() if number <= index]
        return LogStart(index, *marks[-1]) if marks else LogStart(index, before.mark_index, before.mark)

    @property
    def is_resting(self) -> bool:
        """Whether the replica is idle: no other node needs its log, and nothing has been written since that was found
        (cluster/groups/log_truncation.py)."""
        return self.replica is not None and self.replica.last == self.rests_at

    def consumer_positions(self) -> list[int]:
        """The ascending positions of the consumers for which this store keeps versions."""
        return stored_positions(self.engine) if self.told_positions is None else self.told_positions

    @property
    def log_kept_bytes(self) -> int:
        """How much log a replica keeps for others. A checkpoint is of no use without the entries that are written
        during its transfer, so these stay too, until they are more than another checkpoint would be."""
        return self.options.log_kept_bytes + self.offered_bytes

    def release_log(self) -> None:
        """Records which log segments are no longer needed, and releases them."""
        with self.mutex:
            oldest, _ = self.control.oldest_log_segment()
            if self.replica is not None and not self.is_resting:
                kept_bytes, usual_bytes = self.log_kept_bytes, self.options.log_segment_bytes
                if self.log_segment_bytes < usual_bytes:
                    kept_bytes = min(kept_bytes, limits.KEPT_SHORT_SEGMENTS * usual_bytes)
                oldest = self.replica.kept_segment(oldest, kept_bytes)
            if oldest > self.tree.first_log_segment:
                newest = self.engine.visible_timestamp
                edit = Edit(first_log_segment=oldest, last_ts=newest)
                if self.replica is not None:
                    index = self.replica.last_before(oldest)
                    # All that precedes a log counts as committed. Memtables hold back the writes that are not yet, but
                    # nothing holds back a mark.
                    if index > max(newest, self.replica.start) and not self.is_resting:
                        return
                    edit = replace(edit, log_start=self.log_after(index))
                self.manifest.append(edit)
                if self.replica is not None and edit.log_start is not None:
                    self.replica.forget(edit.log_start.index)
                self.log_complete_from_ts = newest  # newer than needed, which is safe
                self.control.release_log(oldest)

    # ---------------------------------------------------------------- its users

    @contextlib.contextmanager
    def use(self) -> Iterator[None]:
        """For long calls that create or read files: close() makes the call fail at its next check_usable(), and waits
        until it leaves the block."""
        self.check_usable()  # first: in a forked child nobody may ever release the mutex
        with self.mutex:
            self.check_usable()
            self._users.append(threading.get_ident())
        try:
            yield
        finally:
            with self.mutex:
                self._users.remove(threading.get_ident())
                self._unused.notify_all()

    def _wait_for_users(self, timeout_s: float | None = None) -> None:
        with self.mutex:
            self._unused.wait_for(lambda: all(user == threading.get_ident() for user in self._users), timeout_s)

    def check_process(self) -> None:
        """Raises ForkedProcess in a forked child. Call it before taking a lock, which a thread of the parent may have
        held at the fork."""
        if self.engine.in_child:
            raise ForkedProcess

    def check_usable(self) -> None:
        """Raises DatabaseClosed or ForkedProcess."""
        self.engine.check()

    @property
    def is_lost(self) -> bool:
        """Whether the folder, or what was in it, has been removed."""
        return isinstance(self._lock_file, FolderLock) and self._lock_file.is_lost

    def announce_close(self) -> None:
        """From now on, programs that open the folder wait for it instead of failing."""
        if isinstance(self._lock_file, FolderLock):
            self._lock_file.announce_release()

    def _refuse(self) -> None:
        self.announce_close()
        self.engine.refuse()
        if self.replica is not None:
            self.replica.end()
            self.term.end()

    def _release(self, log_is_empty: bool) -> None:
        try:
            self.engine.close(log_is_empty and not self.is_lost)
            # The next opening retries it. DatabaseClosed: an interrupted close has already released the folder.
            with contextlib.suppress(StorageError, DatabaseClosed):
                for name in self.file_system.list_dir(self.directory):
                    if (file := numbered(name)) is not None and file.kind == "run":  # of transactions left open
                        self.file_system.unlink(self.path(name))
        finally:
            with self.mutex:
                self.manifest.close()
                self.handles.clear()
                self._retired.clear()
                self._flushed.clear()
            if isinstance(self._lock_file, FolderLock):
                self._lock_file.release(for_good=True)
            else:
                self._lock_file.release()
            self._is_released = True
