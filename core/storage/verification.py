"""verify: reads every byte of a database and checks that everything is consistent.

    FORMAT, CURRENT --> MANIFEST --> tree: levels disjoint, counters in bounds
                                      |
            +-------------------------+------------------------+
            v                         v                        v
      value files: every       tables: every byte (see    log: replayed as at open,
      record's checksum        sstable/file.pyx), and what  but into nothing
            ^                  the tree says about them          |
            +---- pointers ----------+-------------------------+
                  each must lead to a valid record of its key

The usual remains of a crash are not damage: a torn end of manifest or log, torn records of a value file (unless a
pointer leads there), and files that nothing refers to. They are read as opening the database would read them.
"""

from __future__ import annotations

import os
import struct
from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core._ext.storage.disk import FileSystem
from phantomdb.core._ext.storage.engine import KIND_POINTER, KIND_RANGE_DELETE
from phantomdb.core._ext.storage.log import check_records, replay_log
from phantomdb.core._ext.storage.sstable import TableFile
from phantomdb.core._ext.storage.value_log import ValueFile, unpack_pointer
from phantomdb.core.errors import CorruptionError, FileMissing, NewerFormat, PhantomError, StorageError
from phantomdb.core.storage import stored_options
from phantomdb.core.storage.file_names import (
    CURRENT,
    FORMAT,
    LOCK,
    OPTIONS,
    all_numbered,
    log_name,
    table_name,
    values_name,
)
from phantomdb.core.storage.manifest import Manifest, check_format, database_exists, holds_files, require_finished
from phantomdb.core.storage.tree import TableMeta, Tree

if TYPE_CHECKING:
    from phantomdb.core.storage.filesystems import FileSystemLike
    from phantomdb.core.storage.store import Store

Progress = Callable[[str, int, int], None]  # file, bytes done, bytes in all
Operation = tuple[int, int, bytes, bytes]  # kind, hash prefix, internal key, value (for a range delete: its stop)


def operations_of(ts: int, payload: bytes) -> Iterator[Operation]:
    """The writes in a log record's payload; see batch.pxd. The checksum guarantees that the payload is complete."""
    position = 0
    while position < len(payload) and not ts & 1:  # odd: a mark of consensus, without writes
        kind, hash_prefix = payload[position], int.from_bytes(payload[position + 1 : position + 3], "little")
        key_size, start = varint(payload, position + 3)
        value_size, middle = varint(payload, start + key_size)
        position = middle + value_size
        if kind != KIND_RANGE_DELETE or hash_prefix == 0:  # else it only marks late versions: late.pxd
            yield kind, hash_prefix, payload[start : start + key_size], payload[middle:position]


def varint(data: bytes, position: int) -> tuple[int, int]:
    """The number at `position`, and the position after it."""
    value = shift = 0
    while True:
        value |= (data[position] & 127) << shift
        position, shift = position + 1, shift + 7
        if data[position - 1] < 128:
            return value, position


class ValueRecords:
    """The valid records of a value file: the start of each, and a checksum of its key and size."""

    def __init__(self) -> None:
        self.offsets = array("Q")  # ascending
        self.marks = array("I")

    def add(self, offset: int, key: bytes, value_bytes: int) -> None:
        self.offsets.append(offset)
        self.marks.append(_mark(key, value_bytes))

    def has(self, offset: int, key: bytes, value_bytes: int) -> bool:
        index = bisect_left(self.offsets, offset)
        return (
            index < len(self.offsets) and self.offsets[index] == offset and self.marks[index] == _mark(key, value_bytes)
        )


def _mark(key: bytes, value_bytes: int) -> int:
    return crc32c_of(key, crc32c_of(struct.pack("<Q", value_bytes)))


class Verification:
    """One run over the files of a database. Damage is raised, or appended to `problems` if that is a list."""

    def __init__(
        self,
        files: FileSystem,
        directory: str,
        progress: Progress | None = None,
        problems: list[PhantomError] | None = None,
    ) -> None:
        self.files, self.directory = files, directory
        self.counts = dict.fromkeys(
            ("files", "tables", "blocks", "entries", "value_files", "value_records", "log_records", "bytes"), 0
        )
        self.total_bytes = 0
        self._progress, self._problems = progress, problems
        self.records: dict[int, ValueRecords] = {}  # of the value files read so far, by number
        # Value files with a damaged header, and the number of the copy with a correct one that is read instead.
        self.stand_ins: dict[int, int] = {}
        self.bad_tables: dict[int, PhantomError] = {}

    def path(self, name: str) -> str:
        return os.path.join(self.directory, name)

    def problem(self, error: PhantomError) -> None:
        if self._problems is None:
            raise error
        self._problems.append(error)

    def expect(self, name: str, size: int | None = None) -> None:
        """Adds a file's size to the total to be read."""
        if self.files.exists(self.path(name)):
            self.total_bytes += self.files.size(self.path(name)) if size is None else size

    def done(self, name: str, size: int | None = None) -> None:
        size = self.files.size(self.path(name)) if size is None else size
        self.counts["files"] += 1
        self.counts["bytes"] += size
        if self._progress is not None:
            self._progress(name, self.counts["bytes"], max(self.total_bytes, self.counts["bytes"]))

    def guarded(self, name: str, check: Callable[[], object]) -> PhantomError | None:
        """Runs the check of one file. Returns the damage found, unless it is raised."""
        damage: PhantomError
        try:
            check()
            self.done(name)
            return None
        except NewerFormat:
            raise
        except FileMissing:
            damage = CorruptionError("a file of the database is not there", path=self.path(name))
        except (CorruptionError, StorageError) as error:
            damage = error
        self.problem(damage)
        return damage

    # ---------------------------------------------------------------- values

    def records_of(self, number: int) -> ValueRecords:
        """The records of a value file. It is read and checked on first use."""
        if number not in self.records:
            self.records[number] = records = ValueRecords()
            self.guarded(values_name(number), lambda: self._read_values(number, records))
        return self.records[number]

    def _read_values(self, number: int, records: ValueRecords) -> None:
        number = self.stand_ins.get(number, number)
        path = self.path(values_name(number))
        file = ValueFile(self.files, path)
        try:
            self.counts["value_files"] += 1
            if file.torn_offset is None and file.number != number:
                raise CorruptionError("the number in the file's header is not that in its name", path=path, offset=16)
            for offset, key, value_bytes, is_right in file.records():
                if is_right and key is not None:  # other damage matters only if a pointer leads there
                    records.add(offset, key, value_bytes)
            self.counts["value_records"] += len(records.offsets)
        finally:
            file.close()

    def has_value(self, key: bytes, pointer: bytes) -> bool:
        number, offset, value_bytes, key_bytes, _ = unpack_pointer(pointer)
        return key_bytes == len(key) and self.records_of(number).has(offset, key, value_bytes)

    # ---------------------------------------------------------------- tables

    def check_table(self, meta: TableMeta) -> None:
        problem = self.guarded(table_name(meta.number), lambda: self._read_table(meta))
        if problem is not None:
            self.bad_tables[meta.number] = problem

    def _read_table(self, meta: TableMeta) -> None:
        path = self.path(table_name(meta.number))
        if (size := self.files.size(path)) != meta.file_size:
            raise CorruptionError(
                f"the table has {size} bytes, and the manifest counts {meta.file_size}",
                path=path,
                offset=min(size, meta.file_size),
            )
        file = TableFile(self.files, path)
        file.verify()
        properties = file.properties
        for name in ("entry_count", "key_count", "delete_count", "tombstone_count", "raw_bytes", "smallest"):
            if properties[name] != getattr(meta, name):
                raise CorruptionError(
                    f"{name} is {properties[name]!r}, and {getattr(meta, name)!r} in the manifest", path=path
                )
        # for a range delete that was cut, the manifest has the last key before the cut
        if properties["largest"] < meta.largest or (properties["largest"] != meta.largest and not meta.tombstone_count):
            raise CorruptionError("the manifest has another largest key", path=path)
        if (properties["min_ts"] + meta.base_ts, properties["max_ts"] + meta.base_ts) != (meta.min_ts, meta.max_ts):
            raise CorruptionError("the manifest has other timestamps", path=path)
        if properties["value_files"] != dict(meta.value_files):
            raise CorruptionError("the manifest has other value files", path=path)
        if meta.value_files:
            for key, _, kind, value in file:
                if kind == KIND_POINTER and not self.has_value(key, value):
                    number, offset = unpack_pointer(value)[:2]
                    raise CorruptionError(
                        f"the value of key {key[1:41]!r} is not whole (table {meta.number} needs it)",
                        path=self.path(values_name(number)),
                        offset=offset,
                    )
        self.counts["tables"] += 1
        self.counts["blocks"] += file.block_count
        self.counts["entries"] += meta.entry_count

    # ---------------------------------------------------------------- the whole

    def check_tree(self, tree: Tree, *, between: Callable[[], None] = lambda: None) -> None:
        """Checks value files and tables; `between` is called between two files and may raise."""
        alive = [file.number for file in tree.value_files if file.garbage_bytes < file.total_bytes]
        for number in alive:
            self.expect(values_name(number))
        for table in tree.tables():
            self.expect(table_name(table.number))
        for number in alive:
            between()
            self.records_of(number)
        for table in tree.tables():
            between()
            self.check_table(table)

    def check_names(self) -> Manifest | None:
        """Checks FORMAT, OPTIONS, CURRENT and the manifest; None if the tree cannot be determined."""
        manifest: list[Manifest] = []
        self.guarded(FORMAT, lambda: check_format(self.files, self.directory))
        if self.files.exists(os.path.join(self.directory, OPTIONS)):
            self.guarded(OPTIONS, lambda: stored_options.read(self.files, self.directory))
        if self.guarded(CURRENT, lambda: manifest.append(Manifest.read(self.files, self.directory))) is None:
            self.done(manifest[0].name)
            return manifest[0]
        return None

    def check_log(self, tree: Tree) -> bool:
        """Checks the log of a closed database; returns whether opening could replay it."""
        partitions = len(tree.partitions)

        def is_lost(_segment: int, ts: int, payload: bytes) -> bool:
            self.counts["log_records"] += 1
            return any(
                kind == KIND_POINTER
                and ts > tree.flushed_ts[hash_prefix * partitions >> 16]
                and not self.has_value(key, value)
                for kind, hash_prefix, key, value in operations_of(ts, payload)
            )

        try:
            replay_log(self.files, self.directory, tree.first_log_segment, is_lost)
        except (CorruptionError, StorageError) as error:
            self.problem(error)
            return False
        for number in all_numbered(self.files.list_dir(self.directory), "log"):
            self.done(log_name(number))
        return True


def require_database(files: FileSystem, directory: str) -> None:
    """FileMissing: the folder has no file of a database. CorruptionError: it is an unfinished copy."""
    require_finished(files, directory)
    if not files.exists(directory) or not holds_files(files, directory):
        raise FileMissing("there is no database", path=directory)


def verify(
    directory: str | os.PathLike[str],
    progress: Progress | None = None,
    file_system: FileSystemLike | FileSystem | None = None,
    *,
    problems: list[PhantomError] | None = None,
) -> dict[str, int]:
    """Reads and checks every byte of a closed database; returns the amounts read. The first damage is raised as a
    CorruptionError, unless `problems` is a list, which then receives all of it."""
    from phantomdb.core.storage.store_files import as_file_system

    files, directory = as_file_system(file_system), os.path.abspath(os.fspath(directory))
    require_database(files, directory)
    lock = files.lock(os.path.join(directory, LOCK))
    try:
        run = Verification(files, directory, progress, problems)
        for number in all_numbered(files.list_dir(directory), "log"):
            run.expect(log_name(number))
        if not database_exists(files, directory):
            run.problem(
                CorruptionError("CURRENT is not there; see `phantomdb repair`", path=os.path.join(directory, CURRENT))
            )
        elif (manifest := run.check_names()) is not None:
            run.check_tree(manifest.tree)
            run.check_log(manifest.tree)
        return run.counts
    finally:
        lock.release()


def _check_log_in_use(store: Store, run: Verification) -> None:
    oldest, _ = store.control.oldest_log_segment()
    while True:
        cuts = store.replica.cuts if store.replica is not None else 0
        try:
            run.counts["log_records"], size = check_records(
                store.file_system, store.directory, oldest, store.control.statistics()["log_end_lsn"]
            )
            run.done(log_name(oldest), size)
            return
        except (CorruptionError, StorageError) as error:
            if store.replica is None or store.replica.cuts == cuts:  # else the log was cut meanwhile: repeat
                run.problem(error)
                return


def verify_store(
    store: Store, progress: Progress | None = None, *, problems: list[PhantomError] | None = None
) -> dict[str, int]:
    """The same for an open database; commits and reads continue meanwhile."""
    with store.use(), store.pinned() as (tree, _):
        run = Verification(store.file_system, store.directory, progress, problems)
        with store.mutex:  # keeps the manifest and the log segments unchanged
            manifest = run.check_names()
            if manifest is not None and set(manifest.tree.tables()) != set(store.tree.tables()):
                run.problem(
                    CorruptionError("the manifest names other tables than are in use", path=store.path(manifest.name))
                )
            _check_log_in_use(store, run)
        run.check_tree(tree, between=store.check_usable)
        return run.counts
