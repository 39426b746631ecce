"""The names and bytes of an archive's files (docs/internals/formats-backups.md).

A name ends with the size of the file, so a listing shows an upload that broke off.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from mmap import ACCESS_READ, mmap
from os import SEEK_END
from shutil import copyfileobj
from tempfile import SpooledTemporaryFile
from typing import IO, TYPE_CHECKING, Final, NamedTuple, TypeVar, cast

import lz4.frame
import msgspec
from msgspec.msgpack import decode

from phantomdb.core._ext.storage import crc32c_of
from phantomdb.core.errors import CorruptionError, NewerFormat, StorageError
from phantomdb.core.storage.commits import Commit, Write
from phantomdb.core.storage.options import StoredValue
from phantomdb.core.storage.stored_options import StoredOptions
from phantomdb.query.memory_account import claim_for

if TYPE_CHECKING:
    from phantomdb.backups.places import Content, Place

T = TypeVar("T")
MAGIC, VERSION = b"PHBK", 4
HEAD_BYTES = 9  # these two, and the checksum
PIECE_BYTES = 8 << 20  # that are read at a time. A file of more than two is not held in memory
BASE: Final = "base"
PART: Final = "part"
CHANGES: Final = "changes"
CLAIM: Final = "claim"
BACKLOG_RUN: Final = 1 << 32  # its parts hold Changes
_LENGTH_BYTES = {0xC4: 1, 0xC5: 2, 0xC6: 4, 0xDC: 2, 0xDD: 4}  # after MessagePack's tags of binaries and long arrays
_decode_write: Callable[[memoryview], Write] = msgspec.msgpack.Decoder(Write).decode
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


class _RawChanges(msgspec.Struct):
    format: int
    commits: list[tuple[int, list[tuple[int, msgspec.Raw]]]]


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


def encoded(file: File, label: Label, content: object) -> tuple[File, Content]:
    """The file with its size, and its bytes. Raises OutOfQueryMemory if a large one finds no room in the temporary
    files."""
    version = 2  # earlier releases read all that they can
    if isinstance(content, Head) and content.runs:
        version = 4 if content.since else 3
    checksum = _first_checksum(file)
    with _temporary() as out:
        out.write(bytes(HEAD_BYTES))
        for piece in _compressed(_packed(label, content)):
            checksum = crc32c_of(piece, checksum)
            out.write(piece)
        out.seek(0)
        out.write(MAGIC + bytes((version,)) + checksum.to_bytes(4, "big"))
        data = _content_of(out)
    return file._replace(size=len(data)), data


@contextmanager
def _temporary() -> Iterator[IO[bytes]]:
    """A file that stays in memory while it is small. Raises OutOfQueryMemory if a large one finds no room."""
    claim = claim_for("backup")
    try:
        with SpooledTemporaryFile(2 * PIECE_BYTES, dir=claim.folder) as file:
            yield file
    except StorageError:  # of a place
        raise
    except OSError as error:
        raise claim.file_error(error.errno or 0) from None


def _content_of(file: IO[bytes]) -> Content:
    size = file.seek(0, SEEK_END)
    file.seek(0)
    return file.read() if size <= 2 * PIECE_BYTES else mmap(file.fileno(), 0, access=ACCESS_READ)


def _packed(label: Label, content: object) -> Iterator[bytes]:
    """The MessagePack of (label, content), in pieces: the writes of a commit may be more than memory holds."""
    encode = msgspec.msgpack.Encoder().encode
    if not isinstance(content, Changes):
        yield encode((label, content))
        return

    def up_to_items(before: object, count: int) -> bytes:
        """The encoding of a value that ends in an empty array, with the header of one that has `count` items."""
        return encode(before)[:-1] + b"\xdd" + count.to_bytes(4, "big")

    yield up_to_items((label, Changes(content.format, [])), len(content.commits))
    for timestamp, keyspaces in content.commits:
        yield up_to_items((timestamp, []), len(keyspaces))
        for prefix, writes in keyspaces:
            yield up_to_items((prefix, []), len(writes))
            yield from map(encode, writes)


def _compressed(pieces: Iterable[bytes]) -> Iterator[bytes]:
    compressor = lz4.frame.LZ4FrameCompressor()
    yield compressor.begin()
    yield from filter(None, map(compressor.compress, pieces))
    yield compressor.flush()


def _first_checksum(file: File) -> int:
    """The checksum covers the name before the body, so no file passes for another."""
    return crc32c_of(file.stem.encode())


def _is_head(data: bytes, checksum: int) -> bool:
    return data[:4] == MAGIC and data[5:HEAD_BYTES] == checksum.to_bytes(4, "big")


def _damaged(place: Place, file: File) -> CorruptionError:
    return CorruptionError("a file of the backup is damaged", path=f"{place.name}/{file.name}")


def _checked_version(place: Place, file: File, take: Callable[[bytes], object]) -> int:
    """Reads a file piece by piece, passes each piece of its body to `take`, and returns its version. Raises
    CorruptionError, FileMissing or StorageError."""
    piece = place.read(file.name, 0, PIECE_BYTES)
    head, checksum, size = piece[:HEAD_BYTES], crc32c_of(body := piece[HEAD_BYTES:], _first_checksum(file)), len(piece)
    take(body)
    while len(piece) == PIECE_BYTES:
        take(piece := place.read(file.name, size, PIECE_BYTES))
        checksum, size = crc32c_of(piece, checksum), size + len(piece)
    if not _is_head(head, checksum):
        raise _damaged(place, file)
    return head[4]


def require_intact(place: Place, file: File) -> None:
    """Reads a file of this release. Raises CorruptionError, FileMissing or StorageError."""
    if not 1 < _checked_version(place, file, len) <= VERSION:
        raise _damaged(place, file)


def read(place: Place, file: File, kind: type[T]) -> tuple[Label | None, T]:
    """Returns a file's label and content; a file of version 1 has no label. A large one is mapped from a temporary
    file, and the writes of its commits can be read only once. Raises CorruptionError, NewerFormat, FileMissing,
    StorageError or OutOfQueryMemory."""
    with _temporary() as body, _temporary() as unpacked:
        if (version := _checked_version(place, file, body.write)) > VERSION:
            raise NewerFormat(path=f"{place.name}/{file.name}")
        body.seek(0)
        try:
            copyfileobj(lz4.frame.LZ4FrameFile(body), unpacked)
        except (RuntimeError, EOFError):
            raise _damaged(place, file) from None
        packed = _content_of(unpacked)
    try:
        label, content = (None, packed) if version == 1 else decode(packed, type=tuple[Label, msgspec.Raw])
        if kind is not Changes or isinstance(packed, bytes):
            return label, decode(content, type=kind)
        raw = decode(content, type=_RawChanges)
    except msgspec.DecodeError:
        raise _damaged(place, file) from None
    commits = [
        (timestamp, [(prefix, _writes_in(memoryview(writes), place, file)) for prefix, writes in keyspaces])
        for timestamp, keyspaces in raw.commits
    ]
    return label, cast("T", Changes(raw.format, cast("list[Commit]", commits)))


def _writes_in(array: memoryview, place: Place, file: File) -> Iterator[Write]:
    """Decodes an array of writes one by one. Each is an array of three binaries or nils, which gives its end."""
    at = 1 + _LENGTH_BYTES.get(array[0], 0)
    try:
        while (start := at) < len(array):
            at += 1
            for _ in range(3):
                width = _LENGTH_BYTES.get(array[at], 0)
                at += 1 + width + int.from_bytes(array[at + 1 : at + 1 + width])
            yield _decode_write(array[start:at])
    except (IndexError, msgspec.DecodeError):
        raise _damaged(place, file) from None


def read_label(place: Place, file: File) -> Label | None:
    return read(place, file, msgspec.Raw)[0]
