"""Makes a database from an archive: the last base before a moment, and the commits from there to the moment."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core._ext.storage.disk.files import PosixFileSystem
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.backups.archive import Changes, Contents, File, Head, Part, Write, read
from phantomdb.core.errors import CorruptionError, InvalidArgument, NewerFormat, SnapshotTooOld
from phantomdb.core.options import Options
from phantomdb.core.storage.limits import FORMAT_VERSION
from phantomdb.core.storage.spread.backup import building, forget_past
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.timestamps import AsOf, moment_of, timestamp_of

if TYPE_CHECKING:
    from phantomdb.core.backups.places import Place

T = TypeVar("T")
Progress = Callable[[str, int, int], None]
BATCH_BYTES, PAIR_BYTES = 1 << 20, 50  # of one commit to the new database; what a pair counts besides its bytes


def shown(timestamp: int) -> str:
    """As `restore --at` takes it."""
    return f"{moment_of(timestamp):%Y-%m-%dT%H:%M:%S.%f}Z"


def restore(place: Place, path: str | os.PathLike[str], as_of: AsOf = None, progress: Progress | None = None) -> int:
    """Creates a database in a new or empty folder, and returns the moment that it shows; without `as_of`, the newest.
    Raises InvalidArgument or SnapshotTooOld if the archive lacks the moment, CorruptionError, StorageError."""
    contents = Contents(place.sizes())
    if not contents.bases:
        raise InvalidArgument(f"there is no finished backup in {place.name}")
    moment = _newest(contents) if as_of is None else timestamp_of(as_of)
    bases = [base for base in contents.whole_bases if _reaches(contents, base, moment)]
    if not bases:
        raise _lacking(contents, moment, is_named=as_of is not None)
    series = bases[-1].series
    bases = [base for base in bases if base.series == series]
    while True:
        try:
            with building(PosixFileSystem(), os.path.abspath(path)) as folder:
                _Restore(place, contents, bases.pop(), moment, progress).into(folder)
        except CorruptionError as error:  # an earlier base, with more changes, gives the same
            if not bases or "-changes-" in os.path.basename(error.path or ""):
                raise
        else:
            return moment


def _newest(contents: Contents) -> int:
    base = contents.bases[-1]
    return max([base.end, *(file.end for file in contents.changes[base.series])])


def _reaches(contents: Contents, base: File, moment: int) -> bool:
    # A time that a user names stands for a whole microsecond.
    first, last = contents.span(base)
    return first <= moment and (
        moment <= last
        or shown(moment) == shown(last)
        or any(moment <= later.end and contents.leads_to(base, later) for later in contents.bases)
    )


def _lacking(contents: Contents, moment: int, *, is_named: bool) -> Exception:
    spans = contents.spans()
    there = "; ".join(f"{shown(first)} to {shown(last)}" for first, last in spans) or "none"
    if not is_named or not spans:
        return CorruptionError(f"files of the newest backup are missing; the moments that --at can restore: {there}")
    if moment > spans[-1].last:
        return InvalidArgument(f"the newest moment in the backups is {shown(spans[-1].last)}; without --at you get it")
    return SnapshotTooOld(f"the backups do not have {shown(moment)}; they have {there}")


class _Restore:
    def __init__(self, place: Place, contents: Contents, base: File, moment: int, progress: Progress | None) -> None:
        self._place, self._base, self._moment, self._progress = place, base, moment, progress
        self._parts = contents.parts(base)
        self._changes = [file for file in contents.following(base) if file.start < moment]
        self._done, self._total = 0, sum(file.size for file in (base, *self._parts, *self._changes))

    def _read(self, file: File, kind: type[T]) -> T:
        if self._progress is not None:
            self._progress("", self._done, self._total)
        self._done += file.size
        return read(self._place, file, kind)

    def into(self, folder: str) -> None:
        head = self._read(self._base, Head)
        with closing(LocalStore(folder, Options(partitions=head.partitions).with_values(head.options))) as store:
            _raise_format(store, head.format)
            for prefix, parts in groupby((self._read(file, Part) for file in self._parts), itemgetter(0)):
                store.ingest(prefix, (pair for _, pairs in parts for pair in pairs))
            _apply(store, self._writes(store))
            store.flush()
            forget_past(store)

    def _writes(self, store: LocalStore) -> Iterator[tuple[int, list[Write]]]:
        reached = self._base.start
        for file in self._changes:
            changes = self._read(file, Changes)
            _raise_format(store, changes.format)
            for timestamp, writes in changes.commits:
                if timestamp > self._moment:
                    return
                if timestamp > reached:
                    reached = timestamp
                    yield from writes


def _raise_format(store: LocalStore, version: int) -> None:
    if version > FORMAT_VERSION:
        raise NewerFormat
    store.raise_format(version)


def _apply(store: LocalStore, commits: Iterator[tuple[int, list[Write]]]) -> None:
    """Nobody sees the database yet, so many commits go into one."""
    waiting: dict[int, dict[bytes, bytes | None]] = {}
    size = 0

    def write() -> None:
        while waiting:
            prefix, pairs = waiting.popitem()
            KeySpace(store.engine, prefix).write(pairs)

    for prefix, writes in commits:
        for key, value, stop in writes:
            if stop is None:
                waiting.setdefault(prefix, {})[key] = value
                size += PAIR_BYTES + len(key) + len(value or b"")
            if stop is not None or size >= BATCH_BYTES:
                write()
                size = 0
            if stop is not None:
                KeySpace(store.engine, prefix).delete_range(key, stop or None)  # empty: the keyspace's end
    write()
