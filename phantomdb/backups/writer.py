"""Adds to an archive: the commits since the last call, or a base. Removes what is outdated."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from phantomdb.backups.ages import Ages
from phantomdb.backups.archive import Archive, claim
from phantomdb.backups.contents import Contents
from phantomdb.backups.continuation import admit, commits_after
from phantomdb.backups.files import (
    BACKLOG_RUN,
    BASE,
    CHANGES,
    PART,
    Changes,
    File,
    Head,
    Label,
    encoded,
    read,
    read_label,
    require_intact,
)
from phantomdb.backups.parts import AskGroups, Order, Written, part_of, root_parts, sharded_ids
from phantomdb.core.errors import (
    CorruptionError,
    DiskFull,
    FeedLost,
    FileAlreadyExists,
    FileMissing,
    StorageError,
    WritesStopped,
)
from phantomdb.core.storage.backlog import Backlog, backlog_of, commit_bytes
from phantomdb.core.storage.commits import Commit, Commits, snapshot_of
from phantomdb.core.storage.history import new_id, save
from phantomdb.core.storage.limits import FORMAT_OF_BACKLOGS
from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS
from phantomdb.core.storage.timestamps import clock_ts
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.memory.commits import spilling_batch

if TYPE_CHECKING:
    from phantomdb.backups.places import Place
    from phantomdb.core.storage.store import Store

T = TypeVar("T")
FILE_BYTES = 8 << 20  # before compression; a commit is never divided
FULL_RUNS = 4  # more runs get smaller parts, since a restore holds one of each in memory
AGES_S = 900.0  # between two claims that only record the ages of bases; a server that is killed loses so much of them
SERIES_REMEMBERED = 16  # besides those of this place: the server may return to an earlier place


class NoRoomForBase(Exception):
    """The place is too full for a base. The writer has removed the parts, and can go on with changes."""


def _in_files(source: Iterable[Commit]) -> Iterator[list[Commit]]:
    """Groups commits by the size of a file."""
    commits: list[Commit] = []
    size = 0
    try:
        for commit in source:
            commits.append(commit)
            if (size := size + commit_bytes(commit)) >= FILE_BYTES:
                yield commits
                commits, size = [], 0
    except (FeedLost, OutOfQueryMemory):  # the commits before one that is too large stay restorable
        if commits:
            yield commits
        raise
    if commits:
        yield commits


class Writer:
    """Claims a place for the store's history. It continues the newest series if the store has all commits since, and
    otherwise begins one, which needs a base.

    `keep_s`: how far back restores must reach; None: nothing is outdated. `again(error, seconds so far)` says whether
    to repeat a write. FileAlreadyExists, at any time: the place is another's. After an error other than NoRoomForBase
    the writer can only be closed. It is for one thread, but any may call contents()."""

    def __init__(
        self,
        store: Store,
        place: Place,
        *,
        continues: bool = True,
        keep_s: float | None = None,
        again: Callable[[StorageError, float], bool] = lambda _error, _so_far_s: False,
    ) -> None:
        self._store, self._place, self._keep_s, self._again = store, place, keep_s, again
        archive = Archive(place)
        self._sizes, self._earlier_claims = archive.sizes, archive.claims
        self._claim: File | None = None
        self._was_claim_lost = False  # since the last check()
        self.history, self._owners = admit(store, archive)
        self.ages = Ages(archive.histories.values(), self.contents().bases)
        self._claimed_s = time.monotonic()
        self._lost_until = self._owners[-1].reached  # the place once had this timestamp
        self.base: File | None = None  # the newest of its series
        self._base_options: object = None
        self._running: File | None = None  # the base whose parts are being written
        if continues and self._continue():
            try:
                self._patiently(self._require_claim)
            except BaseException:
                self.close()
                raise
        else:  # the first write claims the place, so the base gets its snapshot even while the place is out of order
            self._begin_series()

    def _continue(self) -> bool:
        contents = self._own_contents()
        if not contents.whole_bases or contents.newest is None:
            return False
        base = contents.whole_bases[-1]
        if base.series != contents.newest.series:
            return False
        try:
            head = read(self._place, base, Head)[1]
        except CorruptionError:
            return False
        commits = commits_after(self._store, self.history, base.series, contents.reach(base))
        if commits is None:
            return False
        self._series, self._position, self._commits = base.series, contents.reach(base), commits
        self._predecessor: File | None = [base, *contents.following(base)][-1]
        self.base = base
        self._base_options = head.options
        return True

    def _begin_series(self) -> None:
        with snapshot_of(self._store) as now:
            self._series, self._position = new_id(), now.timestamp
            self._commits = Commits(self._store, now.timestamp, new_batch=spilling_batch)
        self._predecessor = self._own_contents().newest
        self._owners[-1] = replace(self._owners[-1], series=(*self._owners[-1].series, self._series))

    def close(self) -> None:
        self._commits.close()

    def contents(self) -> Contents:
        """Of this history, and of the former owners that are histories of the same database."""
        owners = [owner for owner in self._owners if owner.database == self.history.database]
        return Contents(self._sizes.copy(), {series for owner in owners for series in owner.series})

    def _own_contents(self) -> Contents:
        return Contents(self._sizes, self._owners[-1].series)

    @property
    def needs_base(self) -> bool:
        """Whether the next upload must be a base. A change of the stored options is no commit, so only a base brings it
        into the archive at once. Nor can commits make up for a newer base that was lost."""
        if self.base is None or self._base_options != self._store.stored.known:
            return True
        return max(self._position, self.base.end) < self._lost_until

    # ---------------------------------------------------------------- owning the place

    def _make_first_claim(self) -> File:
        own = self._renew_claim(self._earlier_claims)
        self._remember(self._position)
        return own

    def _renew_claim(self, replaced: list[File]) -> File:
        ages = {base.end: self.ages.of(base) for base in self.contents().bases}
        self._owners[-1] = replace(self._owners[-1], ages=ages)
        self._claim, self._claimed_s = claim(self._place, self._owners, replaced), time.monotonic()
        return self._claim

    def _require_claim(self) -> None:
        if self._claim is None:
            self._make_first_claim()
            return
        try:
            read_label(self._place, self._claim)
        except (FileMissing, CorruptionError):
            self._was_claim_lost = True
            self._list()

    def needs_check(self) -> bool:
        """Whether the claim has disappeared since the last check(), as when the place was moved. It takes one read."""
        self._patiently(self._require_claim)
        return self._was_claim_lost

    def _list(self, *, renews_claim: bool = False) -> None:
        """Lists the place anew. A claim that was lost is written again."""
        own = self._claim or self._make_first_claim()
        archive = Archive(self._place)
        rivals = {*archive.claims} - {own}
        if archive.is_disputed or any(rival.number >= own.number for rival in rivals):
            raise FileAlreadyExists(f"another server has claimed {self._place.name}, or it was assigned to another")
        if archive.owners and archive.owners[-1] != self.history.id:
            raise FileAlreadyExists(f"another database has claimed {self._place.name}")
        self._sizes = archive.sizes
        are_ages_due = time.monotonic() >= self._claimed_s + AGES_S and not rivals  # some buckets allow no removal
        if renews_claim or own not in archive.claims or not archive.owners:
            self._renew_claim([*rivals, own])
        elif are_ages_due:
            with suppress(DiskFull):  # the caller may be about to make room
                self._renew_claim([own])

    def seal(self) -> None:
        """Notes in the claim how old the bases are, and how far the uploads have come, so that a restore notices if the
        last ones get lost."""
        reached = max(self._position, self._owners[-1].reached, 0 if self.base is None else self.base.end)
        self._owners[-1] = replace(self._owners[-1], reached=reached)
        self._list(renews_claim=True)

    def _remember(self, position: int) -> None:
        """Called before commits up to `position` are uploaded. Neither a loss of power nor a restart may later make
        the store look older than its backups."""
        uploaded = dict(self.history.uploaded)
        uploaded[self._series] = max(position, uploaded.pop(self._series, 0))
        wanted = {*self._owners[-1].series, *[*uploaded][-SERIES_REMEMBERED:]}
        remembered = {series: reached for series, reached in uploaded.items() if series in wanted}
        with suppress(StorageError, WritesStopped):  # backups matter most when the database's own disk fails
            self._store.sync()
            self.history = save(self._store, replace(self.history, uploaded=remembered))

    # ---------------------------------------------------------------- adding files

    def _label(self, predecessor: File | None) -> Label:
        follows = None if predecessor is None else predecessor.name
        return Label(self.history.database, self.history.id, follows, self._store.stored)

    def _write(self, file: File, label: Label, content: object) -> File:
        file, data = encoded(file, label, content)

        def write() -> None:
            self._require_claim()
            self._place.write(file.name, data)
            self._read_back(file)

        self._patiently(write, is_of_base=file.kind != CHANGES)
        self._sizes[file.name] = file.size
        return file

    def _read_back(self, file: File) -> None:
        """Older backups are removed on the strength of newer ones, so a file counts only once it has been read."""
        try:
            require_intact(self._place, file)
        except CorruptionError:
            self._place.remove(file.name)
            raise StorageError(f"{self._place.name} has damaged {file.name} in storing it") from None

    def _patiently(self, write: Callable[[], T], *, is_of_base: bool = False) -> T:
        """Repeats a write that fails, as long as `again` allows. In a full place it removes outdated files first, and
        then the running base: commits must not wait behind a base."""
        began_s = time.monotonic()
        while True:
            try:
                return write()
            except FileAlreadyExists:
                raise
            except StorageError as error:
                if isinstance(error, DiskFull):
                    if self._remove(self._outdated()):
                        continue
                    if self._running is not None:
                        self._running = None
                        self._remove(self._outdated())
                        if is_of_base:
                            raise NoRoomForBase(str(error)) from None
                        continue
                if not self._again(error, time.monotonic() - began_s):
                    raise

    def add_changes(self) -> None:
        """Uploads all that was committed before the call, and the API keys if they have changed."""
        with snapshot_of(self._store) as now:
            self._add_changes(now.timestamp)
        self._add_api_keys()

    def _add_api_keys(self) -> None:
        if (api_keys := self._store.api_keys()) not in (None, self._owners[-1].api_keys):
            self._owners[-1] = replace(self._owners[-1], api_keys=api_keys)
            self._patiently(lambda: self._list(renews_claim=True))

    def _add_changes(self, until: int) -> None:
        for commits in _in_files(self._commits.until(until)):
            self._write_changes(commits)

    def _write_changes(self, commits: list[Commit]) -> None:
        file = File(self._series, CHANGES, self._position, commits[-1][0])
        if self._store.replica is None:  # a cluster loses no commit, and its last upload must need no majority
            self._remember(file.end)
        self._predecessor = self._write(file, self._label(self._predecessor), Changes(self._store.format, commits))
        self._position = file.end

    def add_base(self, between: Callable[[], object] = lambda: None, ask: AskGroups | None = None) -> None:
        """Uploads a base. `between` is called after each part. It may add changes, so that a long base does not hold
        them up. `ask` has the nodes of the groups write their parts."""
        self._add_api_keys()
        store, taken = self._store, self.ages.date()
        with snapshot_of(store) as now:
            self._add_changes(now.timestamp)
            # Nothing that an archive holds was committed between the position and the snapshot.
            earlier = [base.end + 1 for base in self._own_contents().bases]
            base = File(self._series, BASE, self._position, max([taken, now.timestamp, self._lost_until, *earlier]))
            self.ages.add(base)
            self._running, last, options = base, self._predecessor, store.stored.known
            try:
                runs: list[int] = []
                with self._backlog(now.timestamp) as backlog:
                    for part, run in self._write_parts(base._replace(kind=PART), backlog, ask):
                        last = part
                        runs.append(run)
                        between()
                        if self._running is None:
                            raise NoRoomForBase(f"{self._place.name} is full: a base had to give way to commits")
                since = backlog.since if BACKLOG_RUN in runs else 0
                head = Head(store.format, store.manifest.partitions, options, runs if any(runs) else [], since)
                self.base = self._write(base._replace(number=len(runs)), self._label(last), head)
            finally:
                self._running = None
        self._base_options = options
        if self._position == base.start:
            self._predecessor = self.base

    def _backlog(self, until: int) -> AbstractContextManager[Backlog]:
        """A base has none while the cluster may have a node that could not go on with it."""
        if self._store.allowed_format() < FORMAT_OF_BACKLOGS:
            return nullcontext(Backlog(until, ()))
        return backlog_of(self._store, until, spilling_batch)

    def _write_parts(self, file: File, backlog: Backlog, ask: AskGroups | None) -> Iterator[tuple[File, int]]:
        """Yields each part when it is written, with the hash slots of its run. Those of the root's run are 0."""
        store, last, snapshot = self._store, self._predecessor, backlog.since
        for commits in _in_files(backlog.commits):
            last = self._write(file, self._label(last), Changes(store.format, commits))
            file = file._replace(number=file.number + 1)
            yield last, BACKLOG_RUN
        sharded = [] if ask is None else sharded_ids(store, snapshot)
        for part in root_parts(store, snapshot, sharded, FILE_BYTES):
            last = self._write(file, self._label(last), part)
            file = file._replace(number=file.number + 1)
            yield last, 0
        if ask is None or not sharded or store.engine.routing is None:
            return
        starts = dict.fromkeys(groups_of(ALL_HASH_SLOTS, store.engine.routing.router.owners()).values(), b"")
        most_bytes, failed = FILE_BYTES * FULL_RUNS // max(FULL_RUNS, len(starts)), set[int]()
        while starts:
            claimed, label = self._claim or self._patiently(self._make_first_claim), self._label(last)
            orders = [
                Order(self._place.name, claimed, file._replace(number=number), label, snapshot, run, start, most_bytes)
                for number, (run, start) in enumerate(starts.items(), file.number)
            ]
            file = file._replace(number=file.number + len(orders))
            asked = [one for one in orders if one.hash_slots not in failed]
            answers = dict(zip([one.hash_slots for one in asked], ask(asked), strict=True))
            for order in orders:
                written = answers.get(order.hash_slots)
                if written is None or not self._is_stored(order.file._replace(size=written.size)):
                    failed.add(order.hash_slots)  # a node that hangs must not hold up each round
                    part, rest = part_of(store, order)
                    written = Written(self._write(order.file, order.label, part).size, rest)
                last = order.file._replace(size=written.size)
                self._sizes[last.name] = last.size
                if written.rest is None:
                    del starts[order.hash_slots]
                else:
                    starts[order.hash_slots] = written.rest
                yield last, order.hash_slots

    def _is_stored(self, part: File) -> bool:
        """Whether a part that another node has written is whole, and here: its folder may not be a shared one."""
        try:
            self._read_back(part)
        except StorageError:
            return False
        return True

    # ---------------------------------------------------------------- maintenance

    def check(self) -> str | None:
        """Lists the archive anew. If a restore would not give all that was added, it returns why, and needs a base."""
        self._list()
        self._was_claim_lost = False
        contents, base = self._own_contents(), self.base
        if base is None or (base in contents.whole_bases and contents.reach(base) >= self._position):
            return None
        self.base = None
        return f"files of the newest backup have disappeared from {self._place.name}"

    def remove_outdated(self, between: Callable[[], object] = lambda: None) -> None:
        """Leaves what a restore within `keep_s` needs, and all files of other databases."""
        self._list()
        self._remove(self._outdated(), between)

    def _outdated(self) -> list[str]:
        own = self._own_contents()
        kept_from = self._kept_from(own)
        names = [*own.outdated(kept_from), *own.abandoned(self._running)]
        for owner in self._owners[:-1]:
            if owner.database == self.history.database:
                former = Contents(self._sizes, owner.series)
                ended = max((file.end for file in former.files), default=0)
                names += former.names() if ended < kept_from else former.outdated(self._kept_from(former))
        return [*dict.fromkeys(names)]

    def _kept_from(self, contents: Contents) -> int:
        """The timestamp of the newest base that is `keep_s` old, or 0. One that is dated in the future replaces no
        other, since a restore to a true time cannot begin with it."""
        if self._keep_s is None:
            return 0
        now = max(clock_ts(), self._position)
        old = [base.end for base in contents.whole_bases if self.ages.of(base) >= self._keep_s and base.end <= now]
        return max(old, default=0)

    def _remove(self, names: list[str], between: Callable[[], object] = lambda: None) -> bool:
        """Returns whether there was anything to remove."""
        for name in names:
            self._place.remove(name)
            self._sizes.pop(name, None)
            between()
        return bool(names)
