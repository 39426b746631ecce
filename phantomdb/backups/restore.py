"""Makes a database from an archive: the last base before a timestamp, and the commits from there to that timestamp."""

from __future__ import annotations

import heapq
import os
from collections.abc import Callable, Iterator
from itertools import chain, groupby, repeat
from operator import itemgetter
from typing import TYPE_CHECKING, NamedTuple, TypeVar

import msgspec

from phantomdb.backups.archive import Archive
from phantomdb.backups.contents import Contents, shown
from phantomdb.backups.files import BACKLOG_RUN, Changes, File, Head, Label, Part, read
from phantomdb.core._ext.storage.disk import PosixFileSystem
from phantomdb.core.errors import CorruptionError, FileMissing, InvalidArgument, NewerFormat, SnapshotTooOld
from phantomdb.core.storage.backlog import Backlog, redo
from phantomdb.core.storage.building import building, discard, new_store, write_api_keys
from phantomdb.core.storage.commits import Commit
from phantomdb.core.storage.history import History, begin_history
from phantomdb.core.storage.limits import FORMAT_VERSION
from phantomdb.core.storage.options import Options, StoredValue
from phantomdb.core.storage.timestamps import AsOf, timestamp_of

if TYPE_CHECKING:
    from phantomdb.backups.places import Place
    from phantomdb.core.storage.store import Store

T = TypeVar("T")
Progress = Callable[[str, int, int], None]


class Restored(NamedTuple):
    moment: int
    source: str  # the history that had this state
    history: History  # the one that the new database begins


class Unusable(Exception):
    """A file is damaged, gone, or not what its name says."""

    def __init__(self, file: File, reason: str) -> None:
        super().__init__(f"{file.name} {reason}")
        self.file = file


def read_of(archive: Archive, history: str, file: File, kind: type[T]) -> tuple[Label | None, T]:
    """Reads a file of that history. Raises Unusable, NewerFormat, StorageError."""
    try:
        label, content = read(archive.place, file, kind)
    except CorruptionError:
        raise Unusable(file, "is damaged") from None
    except FileMissing:
        raise Unusable(file, "is gone") from None
    if label is not None and label.history != history:
        raise Unusable(file, f"is of timeline {label.history}, not of {history}")
    return label, content


def histories_to_restore(archive: Archive, history: str | None) -> list[str]:
    """The one that is named, or else Archive.line(). Raises InvalidArgument."""
    if history is not None and history not in archive.histories:
        there = ", ".join(archive.by_age()) or "none"
        raise InvalidArgument(f"{archive.place.name} has no timeline {history}; it has {there}")
    histories = archive.line() if history is None else [history]
    if not histories:
        raise InvalidArgument(f"there is no finished backup in {archive.place.name}")
    return histories


def restore(
    place: Place,
    path: str | os.PathLike[str],
    as_of: AsOf = None,
    progress: Progress | None = None,
    history: str | None = None,
) -> Restored:
    """Creates a database in a new or empty folder; without `as_of`, as of the newest timestamp that the place names.

    Raises InvalidArgument or SnapshotTooOld if the archive lacks that timestamp, and CorruptionError or StorageError if
    files cannot be read."""
    files, target = PosixFileSystem(), os.path.abspath(path)
    unusable: dict[File, str] = {}

    def planned(archive: Archive) -> _Restore:
        histories = histories_to_restore(archive, history)
        if as_of is None:
            histories = histories[-1:]
        moment = archive.newest_timestamp(histories[-1]) if as_of is None else timestamp_of(as_of)
        return _Restore(archive, *_source(archive, histories, moment, unusable), moment, progress)

    attempt = planned(archive := Archive(place))
    with building(files, target):
        while True:
            try:
                attempt.into(target)
            except Unusable as error:  # another base, or another leader's upload, may give the same state
                unusable[error.file] = str(error)
                discard(files, target)
                if _is_superseded(error.file, attempt, listed := Archive(place)):
                    attempt = planned(archive := listed)
                else:
                    source = _source(archive, [attempt.history], attempt.moment, unusable)
                    attempt = _Restore(archive, *source, attempt.moment, progress)
            else:
                write_api_keys(files, target, archive.api_keys(attempt.history))
                database = archive.histories[attempt.history].database
                return Restored(attempt.moment, attempt.history, begin_history(files, target, database))


def _is_superseded(file: File, attempt: _Restore, listed: Archive) -> bool:
    """Whether a running server has removed the file, and a new listing reaches at least as far as the attempt."""
    if file.name in listed.sizes or attempt.history not in listed.histories:
        return False
    return listed.newest_timestamp(attempt.history) >= attempt.moment


def _source(
    archive: Archive, histories: list[str], moment: int, unusable: dict[File, str]
) -> tuple[str, Contents, File]:
    """Returns the history and the base from which to restore the timestamp. If there are none, the error says what
    could be restored instead."""
    listed = {history: archive.contents(history, unusable) for history in histories}
    for history, contents in reversed(listed.items()):
        for base in reversed(contents.whole_bases):
            first, last = contents.span(base)
            # A time that a user names stands for a whole microsecond.
            if first <= moment and (moment <= last or shown(moment) == shown(last)):
                return history, contents, base
        if contents.bases and contents.bases[0].end <= moment <= archive.newest_timestamp(history):
            break  # the timestamp is this history's, and a former owner's state must not pass for it
    spans = sorted(span for contents in listed.values() for span in contents.spans())
    there, newest = "; ".join(map(str, spans)) or "none", max(map(archive.newest_timestamp, histories))
    if unusable:
        faults = "; ".join(unusable.values())
        raise CorruptionError(f"in {archive.place.name}, {faults}. Without that, --at can restore: {there}")
    if spans and moment > newest == spans[-1].last:
        raise InvalidArgument(f"the newest time in the backups is {shown(newest)}; without --at you get it")
    if not spans or moment > spans[-1].last:
        raise CorruptionError(
            f"the backups went on until {shown(newest)}, but files are missing, or a base is not finished; "
            f"--at can restore: {there}"
        )
    raise SnapshotTooOld(f"the backups do not have {shown(moment)}; they have {there}")


class _Restore:
    """One attempt, from one base. Raises Unusable."""

    def __init__(
        self, archive: Archive, history: str, contents: Contents, base: File, moment: int, progress: Progress | None
    ) -> None:
        self._archive, self.history, self._contents = archive, history, contents
        self._base, self.moment, self._progress = base, moment, progress
        self._parts = contents.parts(base)
        self._changes = [file for file in contents.following(base) if file.start < moment]
        self._done, self._total = 0, sum(file.size for file in (base, *self._parts, *self._changes))

    def _read(self, file: File, kind: type[T]) -> T:
        if self._progress is not None:
            self._progress("", self._done, self._total)
        self._done += file.size
        return read_of(self._archive, self.history, file, kind)[1]

    def into(self, folder: str) -> None:
        head = self._read(self._base, Head)
        with new_store(folder, Options(partitions=head.partitions).with_values(self._options(head))) as store:
            _raise_format(store, head.format)
            runs = self._runs(head)
            backlog = (commit for file in runs.pop(BACKLOG_RUN, ()) for commit in self._read(file, Changes).commits)
            for prefix, pairs in groupby(heapq.merge(*map(self._pairs, runs.values())), itemgetter(0)):
                store.ingest(prefix, map(itemgetter(1), pairs))
            redo(store, Backlog(head.since or self._base.start, chain(backlog, self._commits(store))))

    def _runs(self, head: Head) -> dict[int, list[File]]:
        if head.runs and len(head.runs) != len(self._parts):
            raise Unusable(self._base, "is damaged")
        runs: dict[int, list[File]] = {}
        for file in self._parts:
            runs.setdefault(head.runs[file.number] if head.runs else 0, []).append(file)
        return runs

    def _pairs(self, run: list[File]) -> Iterator[tuple[int, tuple[bytes, bytes]]]:
        """Yields each pair of the run after its keyspace."""
        for file in run:
            prefix, pairs = self._read(file, Part)
            yield from zip(repeat(prefix), pairs)

    def _options(self, head: Head) -> dict[str, StoredValue]:
        """Returns the stored options as of the timestamp to restore. Each file that was written then or later has
        them."""
        witnesses = [self._changes[-1] if self._changes else self._base]
        if witnesses[0].end < self.moment:
            later = [base for base in self._contents.later_bases(self._base) if base.end >= self.moment]
            witnesses = [file for base in later for file in (base, *self._contents.parts(base))] or witnesses
        for witness in witnesses:
            try:
                label, _ = read_of(self._archive, self.history, witness, msgspec.Raw)
            except Unusable as error:
                fault = error
            else:
                return head.options if label is None else label.options.known_at(self.moment)
        raise fault

    def _commits(self, store: Store) -> Iterator[Commit]:
        after = self._base.start
        for file in self._changes:
            changes = self._read(file, Changes)
            if file.start < after and all(timestamp != after for timestamp, _ in changes.commits):
                raise Unusable(file, "was written by another copy of the database than the base")
            _raise_format(store, changes.format)
            yield from (commit for commit in changes.commits if after < commit[0] <= self.moment)


def _raise_format(store: Store, version: int) -> None:
    if version > FORMAT_VERSION:
        raise NewerFormat
    store.raise_format(version)
