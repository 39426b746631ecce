"""The manifest: the durable history of the tree, and the files that make a folder a database.

    FORMAT            "1\\n..."  format version; written once, checked before anything else is read
    CURRENT           "MANIFEST-000007\\n"; replaced by rename, which makes the switch atomic
    MANIFEST-000007   header | snapshot of the tree | edit | edit | ...
    000000000042.table   000000000043.values   000000000044.log   LOCK

    header := "PHANTMAN" | format u32 | crc u32 (of the 12 bytes before)
    record := size u32 | crc u32 (of size and payload) | payload (JSON; keys of tables in base64)

An edit is in force once its record is synced. A manifest that has grown is replaced by a new one that begins with a
snapshot: the new file is written and synced, then its folder is synced, and only then does CURRENT name it.

After a failed append, it is unknown how much of the record is on disk; it may even be complete. So nothing is ever
written after such a tail. The next append starts a new manifest, and only then is it certain that the failed edit is
not in force. Until then, all files that it names must stay: those it adds and those it removes.

During recovery, a damaged record with no valid record after it is a torn tail, left by a crash during an append that
had not returned. A damaged record before a valid one is corruption.

Nothing here takes a lock: the engine serialises appends.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import struct
from binascii import Error as Base64Error
from binascii import a2b_base64, b2a_base64
from collections.abc import Callable, Collection, Iterator
from itertools import chain
from operator import attrgetter
from typing import Any, TypeVar

from msgspec import ValidationError, convert, to_builtins
from msgspec.structs import replace

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core._ext.storage.disk import CREATE, WRITE, File, FileSystem
from phantomdb.core.errors import (
    CorruptionError,
    DatabaseClosed,
    FileAlreadyExists,
    InvalidArgument,
    LimitExceeded,
    NewerFormat,
    StorageError,
)
from phantomdb.core.storage import limits
from phantomdb.core.storage.file_names import (
    CURRENT,
    FORMAT,
    MANIFEST_NAME,
    UNFINISHED,
    all_numbered,
    is_unfinished,
    manifest_name,
    numbered,
)
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.tree import Edit, LogStart, TableMeta, Tree, ValueFileMeta

MAGIC = b"PHANTMAN"
_HEADER = struct.Struct("<8sI")
_RECORD = struct.Struct("<II")
HEADER_BYTES = _HEADER.size + 4
RECORD_HEADER_BYTES = _RECORD.size
_FORMAT_NOTE = "The files in this folder are one PhantomDB database. Do not change, rename or remove any of them.\n"

T = TypeVar("T")


# ------------------------------------------------------------------ the folder


def database_exists(file_system: FileSystem, directory: str | os.PathLike[str]) -> bool:
    """CURRENT is the last file that a new database gets, so a folder without it has no database."""
    return file_system.exists(os.path.join(directory, CURRENT))


def require_finished(file_system: FileSystem, directory: str) -> None:
    """CorruptionError: a copy or a restore into the folder is not complete (building.py)."""
    if file_system.exists(marker := os.path.join(directory, UNFINISHED)):
        raise CorruptionError(
            "a restore or a backup into this folder was stopped, or still runs; run that command again", path=marker
        )


def holds_files(file_system: FileSystem, directory: str | os.PathLike[str]) -> bool:
    """Whether the folder has any file of a database, even a damaged one. CURRENT does not count: LevelDB has one,
    too."""
    names = file_system.list_dir(directory)
    return any(map(numbered, names)) or any(
        file_system.read_file(os.path.join(directory, name))[: len(MAGIC)] == MAGIC
        for name in names
        if MANIFEST_NAME.fullmatch(name)
    )


def orphans(
    file_system: FileSystem, directory: str | os.PathLike[str], tree: Tree, *, value_files_in_log: Collection[int]
) -> list[str]:
    """Names of files in the folder that nothing refers to. A crash leaves them, and the next opening removes them.

    `value_files_in_log`: value files that records of the log point into; the tree learns of those only when the
    memtable is flushed. Files of the log are left to the log's own code.
    """
    current = _read_current(file_system, os.fspath(directory))
    tables = {table.number for table in tree.tables()}
    values = {file.number for file in tree.value_files} | set(value_files_in_log)
    leftovers = []
    for name in file_system.list_dir(directory):
        if file := numbered(name):
            used = {"table": tables, "values": values, "run": set[int]()}
            unused = file.kind != "log" and file.number not in used[file.kind]
        else:
            unused = is_unfinished(name) or (MANIFEST_NAME.fullmatch(name) is not None and name != current)
        if unused:
            leftovers.append(name)
    return leftovers


# ------------------------------------------------------------------ JSON of edits


class _Invalid(Exception):
    """The problem with a record. It becomes a CorruptionError once the file and the offset are known."""


_TABLE_FIELDS = frozenset(TableMeta.__struct_fields__)
_numbers_of = attrgetter(*_TABLE_FIELDS - {"smallest", "largest", "value_files"})
_COUNTERS = ("next_file_number", "last_ts", "gc_floor_ts", "first_log_segment")


def _base64(value: bytes) -> str:
    return b2a_base64(value, newline=False).decode()


def _encode_table(table: TableMeta) -> dict[str, object]:
    encoded: dict[str, object] = to_builtins(table)  # with the keys in base64
    if not table.base_ts:
        del encoded["base_ts"]
    return encoded


def encode_edit(edit: Edit) -> dict[str, object]:
    """The edit as JSON data, without the fields that it leaves unchanged."""
    result: dict[str, object] = {name: value for name in _COUNTERS if (value := getattr(edit, name)) is not None}
    if edit.added:
        result["added"] = [_encode_table(table) for table in edit.added]
    if edit.added_value_files:
        result["added_value_files"] = [
            [file.number, file.total_bytes, file.garbage_bytes] for file in edit.added_value_files
        ]
    for name in ("removed", "flushed", "value_garbage", "removed_value_files"):
        if value := getattr(edit, name):
            result[name] = value
    if edit.log_start is not None:
        result["log_start"] = [edit.log_start.index, edit.log_start.mark_index, _base64(edit.log_start.mark)]
    if edit.node_state is not None:
        result["node_state"] = _base64(edit.node_state)
    return result


def _object(value: object, field_names: Collection[str], what: str) -> dict[str, object]:
    if type(value) is not dict:
        raise _Invalid(f"{what} is not an object")
    if unknown := value.keys() - set(field_names):
        raise _Invalid(f"{what} has unknown fields {sorted(unknown)}")
    return value


def _unsigned(value: object, what: str) -> int:
    if type(value) is not int or not 0 <= value <= limits.MAX_U64:
        raise _Invalid(f"{what} is not an unsigned number of 64 bits")
    return value


def _list(value: object, decode: Callable[[object, str], T], what: str) -> tuple[T, ...]:
    if type(value) is not list:
        raise _Invalid(f"{what} is not a list")
    return tuple(decode(item, what) for item in value)


def _numbers(value: object, count: int, what: str) -> tuple[int, ...]:
    numbers = _list(value, _unsigned, what)
    if len(numbers) != count:
        raise _Invalid(f"{what} does not consist of {count} numbers each")
    return numbers


def _pair(value: object, what: str) -> tuple[int, int]:
    first, second = _numbers(value, 2, what)
    return first, second


def _bytes(value: object) -> bytes | None:
    try:
        return a2b_base64(value, strict_mode=True) if type(value) is str else None
    except (Base64Error, ValueError):
        return None


def _log_start(value: object) -> LogStart:
    if type(value) is not list or len(value) != 3 or (mark := _bytes(value[2])) is None:
        raise _Invalid("log_start does not consist of two numbers and a mark")
    return LogStart(_unsigned(value[0], "log_start"), _unsigned(value[1], "log_start"), mark)


def _decode_table(value: Any, _what: str) -> TableMeta:
    try:
        table = convert(value, TableMeta)
    except ValidationError as error:
        raise _Invalid(f"a table is malformed: {error}") from None
    if "value_files" not in value or not _TABLE_FIELDS.issuperset(value):
        raise _Invalid(f"a table has the fields {sorted(value)}")
    numbers = (*_numbers_of(table), *chain.from_iterable(table.value_files))
    if min(numbers) < 0 or max(numbers) > limits.MAX_U64:
        raise _Invalid("a table has a number that is not an unsigned one of 64 bits")
    # One byte longer than keys: range tombstones are cut just after a key, by adding a zero byte.
    if max(len(table.smallest), len(table.largest)) > limits.MAX_KEY_BYTES + 1:
        raise _Invalid("a table has a key that is too long")
    return table


def decode_edit(value: object) -> Edit:
    """The inverse of encode_edit, for untrusted data."""
    data = _object(value, Edit.__struct_fields__, "an edit")
    result: dict[str, Any] = {name: _unsigned(data[name], name) for name in _COUNTERS if name in data}
    if "added" in data:
        result["added"] = _list(data["added"], _decode_table, "added")
    if "added_value_files" in data:
        result["added_value_files"] = _list(
            data["added_value_files"], lambda item, what: ValueFileMeta(*_numbers(item, 3, what)), "added_value_files"
        )
    for name in ("removed", "removed_value_files"):
        if name in data:
            result[name] = _list(data[name], _unsigned, name)
    for name in ("flushed", "value_garbage"):
        if name in data:
            result[name] = _list(data[name], _pair, name)
    if "log_start" in data:
        result["log_start"] = _log_start(data["log_start"])
    if "node_state" in data and (state := _bytes(data["node_state"])) is not None:
        result["node_state"] = state
    elif "node_state" in data:
        raise _Invalid("node_state is not in base64")
    return Edit(**result)


# ------------------------------------------------------------------ bytes of the file


def format_of(tree: Tree) -> int:
    """The oldest format that supports everything in the tree."""
    return limits.FORMAT_ALONE if tree.log_start is None else limits.FORMAT_REPLICATED


def _header(version: int) -> bytes:
    start = _HEADER.pack(MAGIC, version)
    return start + struct.pack("<I", crc32c_of(start))


def _record(content: dict[str, object]) -> bytes:
    payload = json.dumps(content, separators=(",", ":")).encode()
    if len(payload) > limits.MAX_MANIFEST_RECORD_BYTES:
        raise LimitExceeded(f"a manifest record of {len(payload)} bytes is over {limits.MAX_MANIFEST_RECORD_BYTES}")
    size = struct.pack("<I", len(payload))
    return _RECORD.pack(len(payload), crc32c_of(payload, crc32c_of(size))) + payload


def _payload_at(data: bytes, offset: int) -> bytes | None:
    """The payload of the record at `offset`, if the record is complete and undamaged."""
    start = offset + RECORD_HEADER_BYTES
    if start > len(data):
        return None
    size, crc = _RECORD.unpack_from(data, offset)
    if not 0 < size <= limits.MAX_MANIFEST_RECORD_BYTES or start + size > len(data):
        return None
    payload = data[start : start + size]
    return payload if crc32c_of(payload, crc32c_of(data[offset : offset + 4])) == crc else None


def _valid_after(data: bytes, offset: int) -> int | None:
    """The start of the next valid record after `offset`. Each payload begins with the same two bytes."""
    start = data.find(b'{"', offset + 1 + RECORD_HEADER_BYTES)
    while start >= 0:
        if _payload_at(data, start - RECORD_HEADER_BYTES) is not None:
            return start - RECORD_HEADER_BYTES
        start = data.find(b'{"', start + 1)
    return None


def salvage_records(data: bytes) -> Iterator[dict[str, Any]]:
    """The content of every valid record, skipping anything between them: {"snapshot": (database_id, partitions, levels,
    Edit)} or {"edit": Edit}."""
    offset: int | None = HEADER_BYTES if _payload_at(data, HEADER_BYTES) else _valid_after(data, 0)
    while offset is not None and offset < len(data):
        payload = _payload_at(data, offset)
        if payload is None:
            offset = _valid_after(data, offset)
            continue
        offset += RECORD_HEADER_BYTES + len(payload)
        with contextlib.suppress(ValueError, RecursionError, _Invalid, CorruptionError):
            content = json.loads(payload)
            if "snapshot" in content:
                head = _snapshot_head(content)
                yield {"snapshot": (*head, decode_edit(content["snapshot"].get("tree")))}
            else:
                yield {"edit": decode_edit(_object(content, ["edit"], "a record").get("edit"))}


def read_records(data: bytes, path: str) -> Iterator[tuple[int, int, Any]]:
    """(start, end, content) of each record of a manifest, up to a torn tail."""
    if len(data) < HEADER_BYTES or data[:8] != MAGIC:
        raise CorruptionError("not a manifest", path=path, offset=0)
    (version, crc) = struct.unpack_from("<II", data, 8)
    if crc32c_of(data[: _HEADER.size]) != crc:
        raise CorruptionError("the manifest's header is damaged", path=path, offset=0)
    _check_version(version, path)
    offset = HEADER_BYTES
    while offset < len(data):
        payload = _payload_at(data, offset)
        if payload is None:
            if offset == HEADER_BYTES or _valid_after(data, offset) is not None:
                raise CorruptionError("a record of the manifest is damaged", path=path, offset=offset)
            return
        try:
            content = json.loads(payload)
        except (ValueError, RecursionError):
            raise CorruptionError("a record of the manifest is not JSON", path=path, offset=offset) from None
        end = offset + RECORD_HEADER_BYTES + len(payload)
        yield offset, end, content
        offset = end


def _check_version(version: int, path: str) -> None:
    if version > limits.FORMAT_VERSION:
        raise NewerFormat(
            f"the database has format {version}, this PhantomDB reads up to {limits.FORMAT_VERSION}; "
            "upgrade PhantomDB to open it",
            path=path,
        )
    if version < 1:
        raise CorruptionError(f"there is no format {version}", path=path)


def check_format(file_system: FileSystem, directory: str) -> int:
    """The folder's format. Raises NewerFormat or CorruptionError unless this version can read the database."""
    path = os.path.join(directory, FORMAT)
    first = file_system.read_file(path)[:64].split(b"\n")[0]
    if not re.fullmatch(rb"[0-9]{1,9}", first):
        raise CorruptionError("the format marker is not readable", path=path, offset=0)
    _check_version(int(first), path)
    return int(first)


def _read_current(file_system: FileSystem, directory: str) -> str:
    path = os.path.join(directory, CURRENT)
    name = file_system.read_file(path).decode("latin-1")
    if not name.endswith("\n") or not MANIFEST_NAME.fullmatch(name[:-1]):
        raise CorruptionError("CURRENT does not name a manifest", path=path, offset=0)
    return name[:-1]


def _locate(file_system: FileSystem, directory: str) -> str:
    """The name of the manifest that CURRENT names. The manifest exists."""
    name = _read_current(file_system, directory)
    if not file_system.exists(os.path.join(directory, name)):
        raise CorruptionError(
            f"CURRENT names {name}, which is not there", path=os.path.join(directory, CURRENT), offset=0
        )
    return name


def _levels_in_use(tree: Tree) -> int:
    return 1 + max((table.level for table in tree.tables()), default=0)


def _snapshot_head(content: object) -> tuple[str, int, int]:
    """(database_id, partitions, levels) of the first record."""
    snapshot = _object(
        _object(content, ["snapshot"], "the first record").get("snapshot"),
        ["database_id", "partitions", "levels", "tree"],
        "the snapshot",
    )
    database_id = snapshot.get("database_id")
    partitions = _unsigned(snapshot.get("partitions"), "partitions")
    level_count = _unsigned(snapshot.get("levels"), "levels")
    if not (
        isinstance(database_id, str)
        and 1 <= partitions <= limits.MAX_PARTITIONS
        and limits.MIN_LEVELS <= level_count <= limits.MAX_LEVELS
    ):
        raise _Invalid("the snapshot's head is out of bounds")
    return database_id, partitions, level_count


def write_format(file_system: FileSystem, directory: str, version: int = limits.FORMAT_ALONE) -> None:
    """Writes the marker of the folder's format."""
    file_system.write_file_atomically(os.path.join(directory, FORMAT), f"{version}\n{_FORMAT_NOTE}".encode())


# ------------------------------------------------------------------ the open manifest

NO_EDIT = Edit()


class Manifest:
    """The current manifest, open for appending."""

    def __init__(self, file_system: FileSystem, directory: str, tree: Tree, database_id: str) -> None:
        self.directory = directory
        self.database_id = database_id  # hex, generated at creation
        self.tree = tree  # the durable state
        self._file_system = file_system
        self._number = 0  # of the newest manifest file, even if it failed
        self._file: File | None = None
        self._end = 0  # offset of the next record
        self._snapshot_end = 0
        # Set while the end of the file is uncertain, or which manifest CURRENT names.
        self._must_roll = True
        self._is_sealed = False  # the last record is a snapshot or has no effect
        self._superseded: list[str] = []  # paths to remove after the next switch

    @property
    def partitions(self) -> int:
        return len(self.tree.partitions)

    @property
    def name(self) -> str:
        return manifest_name(self._number)

    @classmethod
    def create(
        cls,
        file_system: FileSystem,
        directory: str | os.PathLike[str],
        options: Options,
        partitions: int,
        *,
        database_id: str | None = None,
    ) -> tuple[Manifest, Tree]:
        """Creates a database in an existing folder. CURRENT is written last: a crash before that leaves no database."""
        directory = os.fspath(directory)
        if not 1 <= partitions <= limits.MAX_PARTITIONS:
            raise InvalidArgument(f"partitions must be from 1 to {limits.MAX_PARTITIONS}, not {partitions}")
        if database_exists(file_system, directory):
            raise FileAlreadyExists("there is a database already", path=directory)
        if file_system.exists(os.path.join(directory, FORMAT)):  # an interrupted creation, or a newer version
            check_format(file_system, directory)
        else:
            write_format(file_system, directory)
        manifest = cls.begin(file_system, directory, Tree.empty(partitions, options.level_count), database_id)
        return manifest, manifest.tree

    @classmethod
    def begin(cls, file_system: FileSystem, directory: str, tree: Tree, database_id: str | None = None) -> Manifest:
        """Writes the first manifest for a tree whose files exist and are synced, or a new one that replaces an
        unreadable one. CURRENT is switched last."""
        manifest = cls(file_system, directory, tree, database_id or os.urandom(16).hex())
        numbers = [
            int(match[1]) for name in file_system.list_dir(directory) if (match := MANIFEST_NAME.fullmatch(name))
        ]
        manifest._number = max(numbers, default=0)
        manifest.roll()
        return manifest

    @classmethod
    def read(cls, file_system: FileSystem, directory: str) -> Manifest:
        """The manifest as open() would recover it, for reading only: no file is changed or stays open."""
        return cls.read_file(file_system, directory, _locate(file_system, directory))

    @classmethod
    def read_file(cls, file_system: FileSystem, directory: str, name: str) -> Manifest:
        """The same for the manifest of that name, whatever CURRENT names."""
        path = os.path.join(directory, name)
        manifest = cls._recover(file_system, directory, path, file_system.read_file(path))
        manifest._number = int(name.rpartition("-")[2])
        return manifest

    @classmethod
    def open(
        cls, file_system: FileSystem, directory: str | os.PathLike[str], options: Options
    ) -> tuple[Manifest, Tree]:
        """Recovers the tree. Its next_file_number is above every table and value file in the folder."""
        directory = os.fspath(directory)
        check_format(file_system, directory)
        name = _locate(file_system, directory)
        path = os.path.join(directory, name)
        file = file_system.open(path, WRITE)
        try:
            # Later steps rely on what is read here, so it must be durable: a process that was killed may have left it
            # in the page cache only.
            file.sync()
            file_system.sync_dir(directory)
            manifest = cls._recover(file_system, directory, path, file.pread(file.size(), 0))
            if options.partitions not in (None, manifest.partitions):
                raise InvalidArgument(
                    f"the database was created with partitions={manifest.partitions}, not {options.partitions}"
                )
            if options.is_named("level_count") and options.level_count < _levels_in_use(manifest.tree):
                raise InvalidArgument(
                    f"level_count must be at least {_levels_in_use(manifest.tree)} for this "
                    f"database, not {options.level_count}"
                )
            numbers = all_numbered(file_system.list_dir(directory), "table", "values")
            manifest.tree = manifest.tree.apply(Edit(next_file_number=max(numbers, default=0) + 1))
        except BaseException:
            file.close()
            raise
        match = MANIFEST_NAME.fullmatch(name)
        assert match is not None
        manifest._number, manifest._file = int(match[1]), file
        return manifest, manifest.tree

    @classmethod
    def _recover(cls, file_system: FileSystem, directory: str, path: str, data: bytes) -> Manifest:
        manifest: Manifest | None = None
        end = 0
        for offset, end, content in read_records(data, path):
            try:
                if manifest is None:
                    database_id, partitions, level_count = _snapshot_head(content)
                    tree = Tree.empty(partitions, level_count).apply(decode_edit(content["snapshot"].get("tree")))
                    manifest = cls(file_system, directory, tree, database_id)
                else:
                    edit = decode_edit(_object(content, ["edit"], "a record").get("edit"))
                    manifest.tree = manifest.tree.apply(edit)
            except (_Invalid, CorruptionError) as error:
                raise CorruptionError(f"the manifest is inconsistent: {error}", path=path, offset=offset) from None
            manifest._snapshot_end = manifest._snapshot_end or end
            manifest._is_sealed = end == manifest._snapshot_end or edit == NO_EDIT
        if manifest is None:
            raise CorruptionError("the manifest is empty", path=path, offset=HEADER_BYTES)
        manifest._end, manifest._must_roll = end, end < len(data)
        manifest._superseded.append(path)
        return manifest

    def append(self, edit: Edit) -> Tree:
        """Makes the edit durable and returns the new tree. After an exception, the tree is unchanged."""
        tree = self.tree.apply(edit)
        record = _record({"edit": encode_edit(edit)})
        if self._must_roll or self._end + len(record) > self._limit_bytes or format_of(tree) != format_of(self.tree):
            self._begin(tree)
            return tree
        if self._file is None:
            raise DatabaseClosed
        self._must_roll = True
        self._file.pwrite(record, self._end)
        self._file.sync()
        self._must_roll = False
        self._end += len(record)
        self._is_sealed = edit == NO_EDIT
        self.tree = tree
        return tree

    @property
    def _limit_bytes(self) -> int:
        return max(limits.MANIFEST_ROLL_BYTES, 4 * self._snapshot_end)

    def seal(self) -> None:
        """Ensures that the last record is one without effect. The record before it is then no longer the tail, so
        damage to it is detected and not taken for a torn write. Needed for edits whose information exists nowhere
        else."""
        if self._must_roll or not self._is_sealed or self._end > self._limit_bytes:
            self.append(NO_EDIT)

    @property
    def lost_its_end(self) -> bool:
        """After opening: whether a damaged last record was ignored as the torn write of an edit that never took
        effect."""
        return self._must_roll

    def set_level_count(self, count: int) -> None:
        """Gives the tree that many levels, or as many as it uses. Only a snapshot says how many there are, so a new
        manifest begins before an edit can name a new level."""
        count = max(count, _levels_in_use(self.tree))
        if count != len(self.tree.partitions[0]):
            self._begin(
                replace(
                    self.tree, partitions=tuple((*levels, *((),) * count)[:count] for levels in self.tree.partitions)
                )
            )

    def leave(self) -> None:
        """Ends replication: the database forgets that it was one of several copies."""
        self._begin(replace(self.tree, log_start=None, node_state=b""))

    def roll(self) -> None:
        """Starts a new manifest with a snapshot of the tree, regardless of the old one's size."""
        self._begin(self.tree)

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
        self._must_roll = False

    def _begin(self, tree: Tree) -> None:
        """Writes a new manifest that begins with `tree`, and points CURRENT to it."""
        # From here on CURRENT may name either manifest. Numbers are never reused, since the file of a failed attempt
        # may be the one that CURRENT names.
        self._must_roll = True
        self._number += 1
        path = os.path.join(self.directory, self.name)
        content = {
            "database_id": self.database_id,
            "partitions": len(tree.partitions),
            "levels": len(tree.partitions[0]),
            "tree": encode_edit(tree.as_edit()),
        }
        data = _header(format_of(tree)) + _record({"snapshot": content})
        superseded = self._superseded
        self._superseded = [*superseded, path]
        file = self._file_system.open(path, CREATE)
        try:
            file.pwrite(data, 0)
            file.sync()
            self._file_system.sync_dir(self.directory)
            self._file_system.write_file_atomically(os.path.join(self.directory, CURRENT), f"{self.name}\n".encode())
        except BaseException:
            file.close()
            raise
        if self._file is not None:
            self._file.close()
        self._file, self.tree, self._must_roll, self._is_sealed = file, tree, False, True
        self._end = self._snapshot_end = len(data)
        self._superseded = [path]
        for old in superseded:
            with contextlib.suppress(StorageError):  # the next opening removes it as an orphan
                self._file_system.unlink(old)
