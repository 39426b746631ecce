"""The files of the copies, in a folder inside the database's. They may be deleted at any time, and promise no format.

    column-copies/17-5f0c2e9a41d7b386.duckdb      the columns of table 17
                  17-5f0c2e9a41d7b386.about       what they are, and the timestamp at which they stand

A description exists only while its file is complete, on disk and unchanged: it is removed before the first change, and
written again after DuckDB's checkpoint. So after a crash a file is right, or has no description and is removed.
"""

from __future__ import annotations

import contextlib
import os
import re
import zlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.file_names import COLUMN_COPIES, FORMAT
from phantomdb.core.version import __version__
from phantomdb.query.catalog import codec
from phantomdb.query.executors.copies.columns import ColumnKey, CopiedColumn

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

RESERVE_BYTES = 2 << 30  # of a disk stay free for the rows, or RESERVE_SHARE of it if that is less
RESERVE_SHARE = 0.25  # so that the copies go before the store's own reserve is reached (storage/reserve.py)
_NAME = re.compile(r"(\d+-[0-9a-f]{16})\.(duckdb|about)(\.wal|\.new)?", re.ASCII)


class Description(NamedTuple):
    name: str  # of the files
    table: int
    primary_key: tuple[int, ...]
    secret: bytes  # of the rows' identities
    timestamp: int
    row_count: int
    dead_count: int  # rows that were deleted from it, and may still take space
    version: int  # grows when its rows change; 0: they are as they were filled in
    columns: dict[ColumnKey, CopiedColumn]


def new_name(table: int) -> str:
    return f"{table}-{os.urandom(8).hex()}"


def suits_duckdb(folder: str) -> bool:
    """Whether DuckDB can keep files there. It follows links, and then reads ? as the beginning of a URL's query and a
    backslash as a slash."""
    return all(path.isprintable() and not set(path) & set("?\\") for path in (folder, os.path.realpath(folder)))


def has_room(folder: str, size: float, share: float = 1.0) -> bool:
    """Whether a `share` of the reserve stays free after `size` more bytes."""
    try:
        disk = os.statvfs(folder)
    except OSError:
        return False
    reserve = min(RESERVE_BYTES, disk.f_blocks * disk.f_frsize * RESERVE_SHARE)
    return disk.f_bavail * disk.f_frsize - size >= reserve * share


def size_of(path: str) -> int:
    try:
        return os.stat(path).st_size
    except OSError:
        return 0


class CopyFolder:
    """The folder of a database on a disk."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.path = os.path.join(store.home, COLUMN_COPIES)
        self.is_writable = not store.options.read_only

    def file(self, name: str) -> str:
        return os.path.join(self.path, f"{name}.duckdb")

    def _about(self, name: str) -> str:
        return os.path.join(self.path, f"{name}.about")

    def _origin(self) -> tuple[object, ...]:
        """Identifies the history of the database, within which alone timestamps can be compared. A database that was
        restored, repaired or replaced has another FORMAT file."""
        status = os.stat(os.path.join(self._store.home, FORMAT))
        return __version__, self._store.manifest.database_id, str(status.st_ino), status.st_ctime_ns

    def descriptions(self) -> Iterator[Description]:
        """Yields the descriptions that are still valid, and removes the files of all other copies."""
        try:
            names = {match[1] for match in map(_NAME.fullmatch, os.listdir(self.path)) if match}
        except OSError:
            return
        for name in sorted(names):
            description = self._read(name)
            if description is not None and description.timestamp <= self._store.engine.visible_timestamp:
                yield description
            else:
                self.remove(name)

    def _read(self, name: str) -> Description | None:
        try:
            with open(self._about(name), "rb") as file:
                data = file.read()
            if zlib.crc32(data[4:]).to_bytes(4) != data[:4] or not os.path.exists(self.file(name)):
                return None
            origin, *fields, columns = codec.decode(data[4:], tuple)
            if origin != self._origin() or fields[0] != name:
                return None
            return Description._make([*fields, {ColumnKey(*key): CopiedColumn(*column) for key, column in columns}])
        except (OSError, PhantomError, TypeError, ValueError):
            return None

    def describe(self, description: Description) -> None:
        """Writes a description. The copy's file must be on disk by then. May raise OSError or DatabaseClosed."""
        *fields, _ = description
        columns = tuple((tuple(key), tuple(column)) for key, column in description.columns.items())
        data = codec.encode((self._origin(), *fields, columns))
        path = self._about(description.name)
        with self._store.use():  # the folder is ours only while the store is open
            with open(f"{path}.new", "wb") as file:
                file.write(zlib.crc32(data).to_bytes(4) + data)
            os.replace(f"{path}.new", path)

    def withdraw(self, name: str) -> None:
        """Removes the description for good, before its file changes. May raise OSError."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self._about(name))
            self._store.file_system.sync_dir(self.path)

    def remove(self, name: str) -> None:
        if self.is_writable:
            for path in (self._about(name), f"{self._about(name)}.new", self.file(name), f"{self.file(name)}.wal"):
                with contextlib.suppress(OSError):
                    os.unlink(path)
