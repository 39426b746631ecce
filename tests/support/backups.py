"""Archives of backups for tests."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import mkdtemp

import lz4.frame
import msgspec

import phantomdb
from phantomdb.backups.contents import Contents
from phantomdb.backups.files import read
from phantomdb.backups.places import Folder
from phantomdb.backups.restore import restore
from phantomdb.backups.writer import Writer
from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core.errors import DiskFull
from phantomdb.core.storage.timestamps import AsOf


class Limited(Folder):
    """A folder on a disk of `room` bytes."""

    room = 1 << 60

    def write(self, name: str, data: bytes) -> None:
        if sum(self.sizes().values()) + len(data) > self.room:
            raise DiskFull
        super().write(name, data)


def back_up(db: phantomdb.Database, place: Folder, keep_s: float | None = None) -> None:
    """What a server does from its start to its end."""
    with closing(Writer(db.store, place, keep_s=keep_s)) as writer:
        if writer.needs_base:
            writer.add_base()
        writer.add_changes()
        writer.remove_outdated()
        writer.seal()


def restored(place: Folder, as_of: AsOf = None, history: str | None = None) -> phantomdb.Database:
    restore(place, folder := mkdtemp(dir=Path(place.name).parent), as_of, history=history)
    return phantomdb.open(folder)


def keys_at(place: Folder, as_of: AsOf = None, history: str | None = None) -> dict[bytes, bytes]:
    with restored(place, as_of, history) as copy:
        return dict(copy.kv.scan())


def make_version_1(place: Folder) -> None:
    """Rewrites the archive as the release before claims and labels wrote it."""
    sizes = place.sizes()
    for file in Contents(sizes).files:
        body = lz4.frame.compress(bytes(read(place, file, msgspec.Raw)[1]))
        data = b"PHBK\1" + crc32c_of(file.stem.encode() + body).to_bytes(4, "big") + body
        name = file._replace(size=len(data)).name
        place.write(name, data)
        sizes.pop(name, None)
    for name in sizes:
        place.remove(name)
