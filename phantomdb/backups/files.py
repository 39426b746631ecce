"""The names and bytes of an archive's files (docs/internals/formats-backups.md).

A name ends with the size of the file, so a listing shows an upload that broke off.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

import lz4.frame
import msgspec

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core.errors import CorruptionError, NewerFormat
from phantomdb.core.storage.commits import Commit
from phantomdb.core.storage.options import StoredValue
from phantomdb.core.storage.stored_options import StoredOptions

if TYPE_CHECKING:
    from phantomdb.backups.places import Place

T = TypeVar("T")
MAGIC, VERSION = b"PHBK", 4
BASE: Final = "base"
PART: Final = "part"
CHANGES: Final = "changes"
CLAIM: Final = "claim"
BACKLOG_RUN: Final = 1 << 32  # its parts hold Changes
_NAME = re.compile(
    r"([0-9a-f]{16})-(base|part|changes|claim)-(\d{20})-(\d{20})-(\d{1,12})-(\d{1,12})(\.tmp)?", re.ASCII
)


class Label(msgspec.Struct):
    """What each file of version 2 says about itself."""

    database: str
    history: str
    predecessor: str | None  # the name of the file that this one follows
    options: StoredOptions


class Part(NamedTuple):
    prefix: int
    pairs: list[tuple[bytes, bytes]]  # some of that keyspace, in order


class Head(msgspec.Struct, omit_defaults=True):
    """The content of a base's last file."""

    format: int
    partitions: int
    options: dict[str, StoredValue]
    runs: list[int] = []  # of each part, if the base has more than one run: parts.py
    since: int = 0  # the timestamp of its rows, if the parts of BACKLOG_RUN have the commits from there: backlog.py


class Changes(msgspec.Struct):
    format: int  # of the folder; a definition among the commits may have raised it
    commits: list[Commit]


class Owner(msgspec.Struct, frozen=True):
    """A history that owns the place, or once did. A claim holds a list of these, with the present owner last."""

    history: str
    database: str = ""  # empty until a history that was assigned the place has written there
    series: tuple[str, ...] = ()
    reached: int = 0  # it has uploaded at least up to this timestamp
    api_keys: bytes | None = None  # the newest content of keys.json: a key that was removed must not come back
    ages: dict[int, float] = {}  # seconds, by the `end` of each base: ages.py


class File(NamedTuple):
    """Changes hold the commits in (start, end]. A base and its parts hold the snapshot `start`, which was taken at the
    time `end`; `number` counts the parts. Claims are counted by `number`, and each has a `series` of its own."""

    series: str
    kind: str
    start: int
    end: int
    number: int = 0
    size: int = 0

    @property
    def stem(self) -> str:
        return f"{self.series}-{self.kind}-{self.start:020}-{self.end:020}-{self.number}"

    @property
    def name(self) -> str:
        return f"{self.stem}-{self.size}"

    @property
    def last_commit(self) -> int:
        return self.end if self.kind == CHANGES else self.start


def file_named(name: str) -> File | None:
    """Returns the file with this name, or None if the name is not one of ours. `NAME.tmp` gives the file that is being
    written."""
    found = _NAME.fullmatch(name)
    return None if found is None else File(found[1], found[2], *map(int, found.group(3, 4, 5, 6)))


def encoded(file: File, label: Label, content: object) -> tuple[File, bytes]:
    """The file with its size, and its bytes. The checksum covers the name, so no file passes for another."""
    body = lz4.frame.compress(msgspec.msgpack.encode((label, content)))
    version = 2  # earlier releases read all that they can
    if isinstance(content, Head) and content.runs:
        version = 4 if content.since else 3
    data = MAGIC + bytes((version,)) + _checksum(file, body) + body
    return file._replace(size=len(data)), data


def _checksum(file: File, body: bytes) -> bytes:
    return int(crc32c_of(file.stem.encode() + body)).to_bytes(4, "big")


def read(place: Place, file: File, kind: type[T]) -> tuple[Label | None, T]:
    """Returns a file's label and content; a file of version 1 has no label. Raises CorruptionError, NewerFormat,
    FileMissing or StorageError."""
    data, path = place.read(file.name), f"{place.name}/{file.name}"
    if data[:4] == MAGIC and data[5:9] == _checksum(file, body := data[9:]):
        if data[4] > VERSION:
            raise NewerFormat(path=path)
        try:
            return _decoded(data[4], lz4.frame.decompress(body), kind)
        except (RuntimeError, msgspec.DecodeError):
            pass
    raise CorruptionError("a file of the backup is damaged", path=path)


def _decoded(version: int, packed: bytes, kind: type[T]) -> tuple[Label | None, T]:
    if version == 1:
        return None, msgspec.msgpack.decode(packed, type=kind)
    label, content = msgspec.msgpack.decode(packed, type=tuple[Label, msgspec.Raw])
    return label, msgspec.msgpack.decode(content, type=kind)


def read_label(place: Place, file: File) -> Label | None:
    return read(place, file, msgspec.Raw)[0]
