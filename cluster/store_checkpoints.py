"""A store's side of cluster/checkpoints.py: creates checkpoints, and replaces the database with a received one.

data/leaving/     hard links to the tables of one moment; renewed when the last one has expired
data/arriving/    the files received from another node; each gets its name once it is complete and synced
"""

from __future__ import annotations

import os
import threading
import time

from phantomdb.cluster.checkpoints import Checkpoint, File
from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog, section_of
from phantomdb.core._ext.storage import disk as modes
from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.checkpoint import checkpoint as copy_tables
from phantomdb.core.storage.file_names import ARRIVING, CURRENT, FORMAT, LEAVING, MANIFEST_NAME, numbered
from phantomdb.core.storage.manifest import Manifest
from phantomdb.core.storage.replacement import replace_database
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.store_files import as_file_system

KEY = "KEY"  # in `arriving`: which checkpoint it is
UNFINISHED = ".part"
KEPT_S = 60.0  # a checkpoint expires this long after its last request
LOOK_S = 0.5


def _belongs(name: str) -> bool:
    """Return whether a checkpoint may contain this file. A sender must not be able to write any other file."""
    file = numbered(name)
    return (
        file.kind not in ("log", "run")
        if file is not None
        else name in (FORMAT, CURRENT) or MANIFEST_NAME.fullmatch(name) is not None
    )


def _empty(files: FileSystem, folder: str) -> None:
    files.make_dir(folder)
    for name in files.list_dir(folder):
        files.unlink(os.path.join(folder, name))


class OutgoingCheckpoints:
    """Implements cluster.checkpoints.CheckpointSource. Creating a checkpoint takes a while, so a thread does it.
    Until then checkpoint() returns None, and the receiver asks again."""

    def __init__(self, log: StoreLog) -> None:
        self._log, store = log, log.store
        self._store, self._files = store, store.file_system
        self._folder = store.path(LEAVING)
        self._mutex = threading.Lock()
        self._checkpoint: Checkpoint | None = None  # the mutex guards this, `_asked` and `_thread`
        self._asked = 0.0
        self._thread: threading.Thread | None = None
        if self._files.exists(self._folder):
            _empty(self._files, self._folder)  # left by a killed process

    def checkpoint(self) -> Checkpoint | None:
        with self._mutex:
            if self._checkpoint is not None and self._checkpoint.section.last < self._log.continues_from():
                self._expire()  # no log continues it; asking would keep it for ever
            if self._checkpoint is not None:
                self._asked = time.monotonic()
                return self._checkpoint
            if self._thread is None or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._make, name="phantomdb-checkpoint", daemon=True)
                self._thread.start()
            return None

    def drop_before(self, term: int, index: int) -> None:
        """Let a checkpoint that ends before this entry expire now; the next request makes a new one."""
        with self._mutex:
            if (kept := self._checkpoint) is not None and (kept.section.term, kept.section.last) < (term, index):
                self._expire()

    def _expire(self) -> None:
        self._checkpoint, self._asked, self._store.offered_bytes = None, float("-inf"), 0

    def _make(self) -> None:
        try:
            with self._store.use():  # close() waits for it
                checkpoint = self._copy()
            with self._mutex:
                self._checkpoint, self._asked = checkpoint, time.monotonic()
                self._store.offered_bytes = sum(file.size for file in checkpoint.files)
            while self._is_wanted():
                time.sleep(LOOK_S)
            with self._store.use():  # otherwise the links would keep deleted tables on disk
                _empty(self._files, self._folder)
        except PhantomError:  # closed or full: the next call retries
            return

    def _copy(self) -> Checkpoint:
        _empty(self._files, self._folder)
        copy_tables(self._store, self._folder)
        start = Manifest.read(self._files, self._folder).tree.log_start
        assert start is not None
        section = (
            section_of(start.mark_index, start.mark, start.index)
            if start.mark_index
            else Section(0, 0, Members(), start.index)
        )
        names = sorted(filter(_belongs, self._files.list_dir(self._folder)))  # the tables have the options, too
        return Checkpoint(
            os.urandom(16).hex(),
            section,
            tuple(File(name, self._files.size(os.path.join(self._folder, name))) for name in names),
        )

    def _is_wanted(self) -> bool:
        with self._mutex:
            if not self._store.is_closed and time.monotonic() < self._asked + KEPT_S:
                return True
            self._expire()
            return False

    def read(self, key: str, file: int, offset: int, size: int) -> bytes | None:
        with self._mutex:
            if self._checkpoint is None or key != self._checkpoint.key or file >= len(self._checkpoint.files):
                return None
            self._asked = time.monotonic()
            with self._files.open(os.path.join(self._folder, self._checkpoint.files[file].name), modes.READ) as source:
                data: bytes = source.pread(size, offset)
                return data


class IncomingCheckpoint:
    """Implements cluster.checkpoints.CheckpointTarget. Completely received files survive a restart."""

    def __init__(self, files: FileSystem, directory: str) -> None:
        self._files, self._directory = as_file_system(files), directory  # its own: it outlives the store
        self._folder = os.path.join(directory, ARRIVING)
        self._expected: tuple[File, ...] = ()
        self._open: tuple[int, modes.File, int] | None = None  # (file number, file, bytes written)

    def begin(self, checkpoint: Checkpoint) -> list[int]:
        for file in checkpoint.files:
            if not _belongs(file.name):
                raise ValueError(f"a checkpoint has no file {file.name!r}")
        self._close()
        self._expected = checkpoint.files
        key = os.path.join(self._folder, KEY)
        if not self._files.exists(key) or self._files.read_file(key) != checkpoint.key.encode():
            _empty(self._files, self._folder)
            self._files.sync_dir(self._directory)
            self._files.write_file_atomically(key, checkpoint.key.encode())
        received = set(self._files.list_dir(self._folder))
        for number, file in enumerate(checkpoint.files):
            if not file.size and file.name not in received:
                self._start(number)
        return [file.size if file.name in received else 0 for file in checkpoint.files]

    def write(self, file: int, data: bytes) -> None:
        if self._open is None or self._open[0] != file:
            self._start(file)
        assert self._open is not None
        _, target, received = self._open
        target.pwrite(data, received)
        self._open = (file, target, received + len(data))
        if received + len(data) == self._expected[file].size:
            self._finish()

    def _start(self, number: int) -> None:
        self._close()
        path = os.path.join(self._folder, self._expected[number].name + UNFINISHED)
        self._open = (number, self._files.open(path, modes.CREATE), 0)
        if not self._expected[number].size:
            self._finish()

    def _finish(self) -> None:
        assert self._open is not None
        number, target, _ = self._open
        target.sync()
        self._close()
        path = os.path.join(self._folder, self._expected[number].name)
        self._files.rename(path + UNFINISHED, path)

    def _close(self) -> None:
        if self._open is not None:
            self._open[1].close()
            self._open = None

    def install(self, store: Store) -> None:
        """Replace the closed database with the received files, keeping the node's state that StoreLog.sync() has saved.
        The caller then reopens the database and calls StoreLog.renew()."""
        self._files.sync_dir(self._folder)
        replace_database(self._files, self._directory, store.options, store.tree.node_state)
