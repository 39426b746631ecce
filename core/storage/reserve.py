"""The reserve: disk space that a process keeps for its stores, so that removing data works on a full disk.

Deleting takes space before it frees any: for its log record, a flush and a compaction. So while a disk is short of
space, part of it is held by an open file without a name, which neither our writes nor other programs can use up.

    free space, with the file     above 2 reserves       the stores take all writes
                                  below 2 reserves       it is low: a node lets the others lead
                                  below 1.5 reserves     it is full until it is no longer low: writes that add data are
                                                         refused (full_disk.pxd)

On a full disk up to half of the file is given back, for the statements that remove data. Another program may take
that, too, so the rest is only lent: to background work that has failed without it, and to commits that become tables.

The reserve is an eighth of what the stores have and could get, so it suits a disk of any size. Where it is small,
so are new files; where older ones are too large for it, as after other programs have filled the disk, it is larger.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, Protocol

from phantomdb.core._ext.storage.disk import CREATE, File, FileSystem
from phantomdb.core._ext.storage.engine import COMPACT, LOG, EngineControl
from phantomdb.core.errors import DatabaseClosed, StorageError
from phantomdb.core.storage import limits
from phantomdb.core.storage.file_names import run_name
from phantomdb.core.storage.tree import Tree, total_bytes

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.replicas import Replica
    from phantomdb.core.storage.options import Options

PARTS: Final = 8
FILES: Final = 3  # that fit into the reserve
MIN_BYTES, MAX_BYTES = 2 << 20, 256 << 20
GRAIN_BYTES = 256 << 10  # of the file's size
SMALL_FILE_BYTES = 8 << 20  # the file is no larger than the stores, or than this
AMPLE_BYTES = 16 * MAX_BYTES  # with more free space there is no file
SEGMENT_PARTS: Final = 16  # a log segment takes about one part in so many of the free space
SHORTEST_SEGMENT_BYTES: Final = 128 << 10
QUICK_SEGMENT_BYTES: Final = 4 << 20  # a writer would fill shorter ones before the next is prepared
UNLIMITED_BYTES: Final = 1 << 62
RESERVE_FILES = 64  # that a disk should be able to create
LOOK_S = 0.05  # between two looks at a disk, at least
PATIENCE_S = 1.0  # for the look of another thread

_reserves: dict[tuple[int, int], Reserve] = {}  # by process, since a forked child needs its own, and device


class Store(Protocol):
    """A StoreFiles."""

    directory: str
    options: Options
    file_system: FileSystem
    control: EngineControl
    replica: Replica | None

    @property
    def tree(self) -> Tree: ...
    @property
    def is_lost(self) -> bool: ...
    def path(self, name: str) -> str: ...


def free_bytes(directory: str) -> int:
    """Returns the free space of the directory's disk. A disk that has no room for further files counts as full."""
    disk = os.statvfs(directory)
    if not disk.f_blocks:  # some file systems count neither blocks nor files
        return UNLIMITED_BYTES
    return disk.f_bavail * disk.f_frsize if disk.f_favail >= RESERVE_FILES or not disk.f_files else 0


def largest_file_bytes(total: int) -> int:
    """Returns the size up to which a table or value file can be rewritten within the reserve of stores that have, and
    could get, `total` bytes."""
    return max(total // PARTS, MIN_BYTES) // FILES


def usual_segment_bytes(options: Options) -> int:
    """Returns the size of log segments on a disk with ample room. A log keeps some three more than its records fill, so
    they are no larger than a flush releases at a time. A node's log is mostly kept for other nodes."""
    if options.replicated:
        return options.log_segment_bytes
    return min(options.log_segment_bytes, max(options.memtable_bytes // limits.MAX_MEMTABLES, QUICK_SEGMENT_BYTES))


def segment_bytes(free: int, options: Options, present: int = 0) -> int:
    """Returns the size for the next segments of a log, on a disk with so many bytes free. The `present` size stays
    while it is near enough, since each change frees or takes space itself."""
    usual = usual_segment_bytes(options)
    size = min(max(free // SEGMENT_PARTS, SHORTEST_SEGMENT_BYTES), usual)
    is_near = size < usual and size // 2 < present < size * 3 // 2
    return present if is_near else size


def reserve_of(store: Store) -> Reserve:
    """Adds the store to the reserve of its disk, and returns that. A store that does not write to a real disk gets one
    that is never full."""
    if store.options.read_only or store.options.file_system is not None:
        return Reserve()
    reserve = _reserves.setdefault((os.getpid(), os.stat(store.directory).st_dev), Reserve())
    reserve.add(store)
    return reserve


class Reserve:
    """The reserve on one disk. All stores there share it, or one would use up what another has set free. Thread-safe;
    the public fields are as of the last look()."""

    def __init__(self) -> None:
        self.is_full = self.is_low = False
        self.free_bytes = UNLIMITED_BYTES  # beside the file
        self.room_bytes = UNLIMITED_BYTES  # what a compaction may write before it frees its inputs
        self.file_bytes = UNLIMITED_BYTES  # the size at which a new table should end
        self.held_bytes = 0  # by the file
        self._is_short = False  # the disk is full, and the file smaller than it should be
        # The garbage collector may close a store in a thread that has it, and wait there for the store's threads.
        self._mutex = threading.RLock()
        self._stores: list[Store] = []
        self._file: File | None = None
        self._loans: list[int] = []  # the threads inside lent()
        self._next_look_s = 0.0

    def add(self, store: Store) -> None:
        with self._mutex:
            self._stores.append(store)
            self._next_look_s = 0.0

    def remove(self, store: Store) -> None:
        """Called before the store's last flush. Removing it twice is fine."""
        with self._mutex:
            if store in self._stores:
                self._hold(0, store)  # the file may lie in its folder
                self._stores.remove(store)
            if not self._stores:
                self.is_full = False

    def look(self) -> None:
        """Measures the disk, and takes or gives back the file. It wakes the stores when the disk becomes full, or is no
        longer."""
        if not self._mutex.acquire(timeout=PATIENCE_S):
            return
        try:
            with contextlib.suppress(OSError, DatabaseClosed):  # a folder is gone, which its store finds out by itself
                if self._stores and (self._loans or time.monotonic() >= self._next_look_s):
                    self._next_look_s = time.monotonic() + LOOK_S
                    self._follow(sorted(self._stores.copy(), key=lambda store: store.is_lost))
        finally:
            self._mutex.release()

    def refill(self) -> None:
        """Takes space that has just been freed, if the file lacks some. A loan may end before it can be repaid, since
        readers keep the tables that a compaction has replaced."""
        for store in self._stores[:1] if self._is_short else ():
            with contextlib.suppress(OSError):
                if free_bytes(store.directory) >= GRAIN_BYTES:
                    self._next_look_s = 0.0
                    self.look()

    def _follow(self, stores: list[Store]) -> None:
        available = free_bytes(stores[0].directory) + self.held_bytes
        used = sum(map(_used_bytes, stores)) if available < AMPLE_BYTES else 0
        needed = min(max(map(_rewrite_bytes, stores)), used // 2) if used else 0
        size = min(max((used + available) // PARTS, needed, MIN_BYTES), MAX_BYTES)
        was_full, self.is_low = self.is_full, available < 2 * size
        self.is_full = self.is_low if was_full else available < size * 3 // 2
        for store in stores:  # before the file shrinks. In a cluster, the node's health has the last word
            if store.replica is None or self.is_full > was_full:
                store.control.set_disk_full(self.is_full)
        wanted = min(size, max(used, SMALL_FILE_BYTES)) if available < AMPLE_BYTES else 0
        if self.is_full:
            wanted = 0 if self._loans else min(max(wanted // 2, needed), size)
        self._hold(min(wanted, available) // GRAIN_BYTES * GRAIN_BYTES, stores[0])
        self._is_short = self.is_full and self.held_bytes + GRAIN_BYTES <= wanted
        self.free_bytes, self.file_bytes = available - self.held_bytes, largest_file_bytes(used + available)
        self.room_bytes = (available if self.is_full else self.free_bytes) // 2
        if self.is_full != was_full:
            for store in stores:
                store.control.wake_workers(LOG | COMPACT)

    @contextlib.contextmanager
    def lent(self) -> Iterator[None]:
        """Inside the block there is no file, if the disk is full."""
        self._loans.append(threading.get_ident())
        try:
            self.look()
            yield
        finally:
            self._loans.remove(threading.get_ident())
            self._next_look_s = 0.0
            self.look()  # before another program takes the space

    def _hold(self, size: int, store: Store) -> None:
        """Gives the file this size, if the disk allows it. A new one lies in the store's folder."""
        with contextlib.suppress(StorageError):
            if (file := self._file) is None and size:
                path = store.path(run_name(store.control.allocate_file_number()))  # an opening removes such files
                file = self._file = store.file_system.open(path, CREATE)
                store.file_system.unlink(path)
            if file is not None and size != self.held_bytes:
                # Closing would not free it while a forked child has the descriptor.
                (file.allocate if size > self.held_bytes else file.truncate)(size)
                self.held_bytes = size
        if (file := self._file) is not None and not (size and self.held_bytes):
            self._file, self.held_bytes = None, 0
            file.close()


def _rewrite_bytes(store: Store) -> int:
    """What a flush and the smallest step of a compaction may write: three tables, or the values of a file."""
    tree = store.tree
    sizes = [FILES * table.file_size for table in tree.tables()] + [file.total_bytes for file in tree.value_files]
    return max(sizes, default=0)


def _used_bytes(store: Store) -> int:
    """The size of the store's files, as far as the reserve depends on it."""
    if (used := total_bytes(store.tree.tables())) >= PARTS * MAX_BYTES:
        return used
    used = 0
    with contextlib.suppress(FileNotFoundError), os.scandir(store.directory) as entries:
        for entry in entries:
            with contextlib.suppress(FileNotFoundError):
                used += entry.stat().st_size
    return used
