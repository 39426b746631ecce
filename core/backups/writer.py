"""Adds to an archive: the commits since the last call, or a base."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.backups.archive import BASE, CHANGES, PART, Changes, Commit, Contents, File, Head, Part, encoded
from phantomdb.core.backups.commits import KEYSPACES, Commits, snapshot_of
from phantomdb.core.errors import FeedLost, SnapshotTooOld
from phantomdb.core.storage.store import commit_clock_ts
from phantomdb.core.storage.timestamps import LOGICAL_BITS

if TYPE_CHECKING:
    from phantomdb.core.backups.places import Place
    from phantomdb.core.storage.store import LocalStore

FILE_BYTES = 8 << 20  # before compression; a commit is never divided
PAIR_BYTES = 50  # what a pair counts besides its key and value


class Writer:
    """Continues the newest series if it is this store's history, and otherwise begins one, which needs a base. For one
    thread, but any may call contents(). After an error it can only be closed."""

    def __init__(self, store: LocalStore, place: Place, *, continues: bool = True) -> None:
        self._store, self._place = store, place
        self._sizes = place.sizes()
        self.base: File | None = None  # the newest of its series
        contents = self.contents()
        for base in contents.whole_bases[-1:]:
            self._position = contents.reach(base)
            if continues and self._has_commit(self._position):
                self._series, self.base, self._commits = base.series, base, Commits(store, self._position)
                return
        with snapshot_of(store) as now:
            self._series, self._position = os.urandom(8).hex(), now.timestamp
            self._commits = Commits(store, now.timestamp)

    def _has_commit(self, timestamp: int) -> bool:
        """No other history has a commit in the same microsecond: not a restored copy, nor another database."""
        with snapshot_of(self._store) as now, suppress(FeedLost, SnapshotTooOld):
            if timestamp >> LOGICAL_BITS == 0:  # every database begins so
                return False
            if timestamp == now.timestamp:
                return True
            if timestamp < now.timestamp:
                with closing(Commits(self._store, timestamp - 1)) as commits:
                    return any(True for _ in commits.until(timestamp))
        return False

    def close(self) -> None:
        self._commits.close()

    def contents(self) -> Contents:
        return Contents(self._sizes.copy())

    def _write(self, file: File, content: object) -> File:
        file, data = encoded(file, content)
        self._place.write(file.name, data)
        self._sizes[file.name] = file.size
        return file

    def add_changes(self) -> None:
        """Afterwards the archive has all that was committed before the call."""
        with snapshot_of(self._store) as now:
            self._add_changes(now.timestamp)

    def _add_changes(self, until: int) -> None:
        commits: list[Commit] = []
        size = 0
        try:
            for commit in self._commits.until(until):
                commits.append(commit)
                size += sum(
                    [PAIR_BYTES + len(key) + len(value or b"") for _, writes in commit[1] for key, value, _ in writes]
                )
                if size >= FILE_BYTES:
                    self._write_changes(commits)
                    commits, size = [], 0
        except FeedLost:  # the moments before a commit that is too large stay
            self._write_changes(commits)
            raise
        self._write_changes(commits)

    def _write_changes(self, commits: list[Commit]) -> None:
        if commits:
            last = commits[-1][0]
            self._write(File(self._series, CHANGES, self._position, last), Changes(self._store.format, commits))
            self._position = last

    def add_base(self, between: Callable[[], object] = lambda: None) -> None:
        """`between` is called after each part. It may add changes, so that a long base does not hold them up."""
        store, taken = self._store, commit_clock_ts()
        with snapshot_of(store) as now:
            self._add_changes(now.timestamp)
            # Nothing that an archive holds was committed between the position and the snapshot.
            taken = max(taken, now.timestamp, 0 if self.base is None else self.base.end + 1)
            base = File(self._series, BASE, self._position, taken)
            for part in _parts(store, now.timestamp):
                self._write(base._replace(kind=PART), part)
                base = base._replace(number=base.number + 1)
                between()
        self.base = self._write(base, Head(store.format, store.manifest.partitions, store.stored.known))

    def check(self) -> str | None:
        """Lists the archive anew. If a restore would not give all that was added, it returns why, and needs a base."""
        self._sizes = self._place.sizes()
        contents, base = self.contents(), self.base
        if base is None:
            return None
        if base not in contents.whole_bases or contents.reach(base) < self._position:
            fault = f"files of the newest backup have disappeared from {self._place.name}"
        elif contents.bases[-1].series != self._series:
            fault = f"another database has written its backups to {self._place.name}; give each its own place"
        else:
            return None
        self.base = None
        return fault

    def remove_outdated(self, kept_from: int, between: Callable[[], object] = lambda: None) -> None:
        """Leaves what a restore to the timestamp `kept_from`, or any later one, needs."""
        self._sizes = self._place.sizes()
        for name in list(self.contents().outdated(kept_from)):
            self._place.remove(name)
            del self._sizes[name]
            between()


def _parts(store: LocalStore, timestamp: int) -> Iterator[Part]:
    for prefix in KEYSPACES:
        pairs: list[tuple[bytes, bytes]] = []
        size = 0
        with KeySpace(store.engine, prefix).snapshot_at(timestamp) as snapshot:
            for pair in snapshot.scan():
                pairs.append(pair)
                size += PAIR_BYTES + len(pair[0]) + len(pair[1])
                if size >= FILE_BYTES:
                    yield Part(prefix, pairs)
                    pairs, size = [], 0
        if pairs:
            yield Part(prefix, pairs)
