"""The files of an archive (docs/formats-backups.md). Their names alone say what can be restored.

    series A    base ---- changes ---- changes ---- base ---- changes          one history without a gap
    series B                                                           base ---- changes

A name ends with the size of the file, so an upload that broke off is known by the listing, and counts for nothing.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple, TypeVar

import lz4.frame
import msgspec

from phantomdb.core._ext.storage.hashing import crc32c_of
from phantomdb.core.backups.places import Place
from phantomdb.core.errors import CorruptionError, NewerFormat
from phantomdb.core.options import StoredValue

T = TypeVar("T")
MAGIC, VERSION = b"PHBK", 1
BASE: Final = "base"
PART: Final = "part"
CHANGES: Final = "changes"
_NAME = re.compile(r"([0-9a-f]{16})-(base|part|changes)-(\d{20})-(\d{20})-(\d{1,12})-(\d{1,12})(\.tmp)?", re.ASCII)

Write = tuple[bytes, bytes | None, bytes | None]  # as feed.Change
Commit = tuple[int, list[tuple[int, list[Write]]]]  # its timestamp, and its writes by keyspace


class Part(NamedTuple):
    prefix: int
    pairs: list[tuple[bytes, bytes]]  # some of that keyspace, in order


class Head(msgspec.Struct):
    """The content of a base's last file."""

    format: int
    partitions: int
    options: dict[str, StoredValue]


class Changes(msgspec.Struct):
    format: int  # of the folder; a definition among the commits may have raised it
    commits: list[Commit]


class File(NamedTuple):
    """Changes hold the commits in (start, end]. A base and its parts hold the snapshot `start`, which was taken at the
    time `end`; `number` counts the parts."""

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


def encoded(file: File, content: object) -> tuple[File, bytes]:
    """The file with its size, and its bytes. The checksum covers the name, so no file passes for another."""
    body = lz4.frame.compress(msgspec.msgpack.encode(content))
    data = MAGIC + bytes((VERSION,)) + _checksum(file, body) + body
    return file._replace(size=len(data)), data


def _checksum(file: File, body: bytes) -> bytes:
    return int(crc32c_of(file.stem.encode() + body)).to_bytes(4, "big")


def read(place: Place, file: File, kind: type[T]) -> T:
    """Raises CorruptionError, NewerFormat, StorageError."""
    data, path = place.read(file.name), f"{place.name}/{file.name}"
    if data[:4] == MAGIC and data[5:9] == _checksum(file, body := data[9:]):
        if data[4] != VERSION:
            raise NewerFormat(path=path)
        try:
            return msgspec.msgpack.decode(lz4.frame.decompress(body), type=kind)
        except (RuntimeError, msgspec.DecodeError):
            pass
    raise CorruptionError("a file of the backup is damaged", path=path)


class Span(NamedTuple):
    """All moments from `first` to `last`, both timestamps, can be restored."""

    first: int
    last: int


class Contents:
    """What an archive holds. Files with other names than ours are left alone."""

    def __init__(self, sizes: Mapping[str, int]) -> None:
        self.files: set[File] = set()
        self.unfinished: dict[str, File] = {}
        for name, size in sizes.items():
            if found := _NAME.fullmatch(name):
                file = File(found[1], found[2], *map(int, found.group(3, 4, 5, 6)))
                if file.size == size and not found[7]:
                    self.files.add(file)
                else:
                    self.unfinished[name] = file
        self.bases = sorted((file for file in self.files if file.kind == BASE), key=lambda base: base.end)
        self.changes: dict[str, list[File]] = defaultdict(list)
        self._parts: dict[tuple[str, int], list[File]] = defaultdict(list)
        for file in sorted(self.files):
            if file.kind == CHANGES:
                self.changes[file.series].append(file)
            elif file.kind == PART:
                self._parts[file.series, file.end].append(file)
        self.whole_bases = [
            base for base in self.bases if [part.number for part in self.parts(base)] == list(range(base.number))
        ]

    def parts(self, base: File) -> list[File]:
        return self._parts[base.series, base.end]

    def size(self, base: File) -> int:
        return base.size + sum(part.size for part in self.parts(base))

    def following(self, base: File) -> list[File]:
        """The changes after a base, up to the first gap. They overlap where two leaders in turn wrote the same."""
        files, reached = [], base.start
        for file in self.changes[base.series]:
            if file.start <= reached < file.end:
                files.append(file)
                reached = file.end
        return files

    def reach(self, base: File) -> int:
        """The last commit that a restore from this base can have."""
        return max([base.start, *(file.end for file in self.following(base)[-1:])])

    def span(self, base: File) -> Span:
        return Span(base.end, max(base.end, self.reach(base)))

    def spans(self) -> list[Span]:
        """All that can be restored, oldest first."""
        spans: list[Span] = []
        before: File | None = None
        for base in self.whole_bases:
            span = self.span(base)
            if before is not None and (span.first <= spans[-1].last or self.leads_to(before, base)):
                spans[-1] = Span(spans[-1].first, max(spans[-1].last, span.last))
            else:
                spans.append(span)
            before = base
        return spans

    def leads_to(self, base: File, later: File) -> bool:
        """Whether the changes after `base` are all that happened until `later` was taken."""
        return base.series == later.series and base.end <= later.end and later.start <= self.reach(base)

    def outdated(self, kept_from: int) -> Iterable[str]:
        """The files that no restore to `kept_from` or later needs. Bases come first, so that a removal that is
        interrupted leaves none without its parts."""
        if not self.whole_bases:
            return
        oldest = max((base.end for base in self.whole_bases if base.end <= kept_from), default=0)
        kept = [base for base in self.bases if base.end >= oldest]
        starts = {base.series: base.start for base in reversed(kept)}
        taken, newest = {(base.series, base.end) for base in kept}, self.whole_bases[-1].end
        for file in sorted(self.files, key=lambda file: (file.kind != BASE, file)):
            if file.end < newest and (
                file.end <= starts.get(file.series, newest)
                if file.kind == CHANGES
                else (file.series, file.end) not in taken
            ):
                yield file.name
        yield from (name for name, file in self.unfinished.items() if file.end < newest)
