"""The log of cluster/log.py, kept by a store: consensus agrees on the engine's own log.

Marks are records of that log with odd timestamps. Term and vote are kept in the manifest, where no cut reaches them,
and sync() writes them before the log. Calls take effect at once and do not wait for the disk, with two exceptions: a
cut, which is rare, is synced before it returns, and entries with large values wait until the value log is synced.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

import msgspec
from msgspec import Struct

from phantomdb.cluster._ext import LogPositions
from phantomdb.cluster.leading_table import LeadingTable
from phantomdb.cluster.log import LogFull, Section, State
from phantomdb.cluster.members import Members
from phantomdb.core.errors import DiskFull, StorageError
from phantomdb.core.storage.replication import save_state
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.term import Term


class _Mark(Struct, frozen=True, array_like=True):
    term: int
    members: Members


def section_of(index: int, mark: bytes, last: int) -> Section:
    """Decode a mark of the log into the section that it begins."""
    fields = msgspec.msgpack.decode(mark, type=_Mark)
    return Section(index, fields.term, fields.members, last)


class StoreLog(LogPositions):
    """Implements cluster.log.Log. A separate thread calls sync() whenever `written` is ahead of `synced`."""

    def __init__(self, store: Store) -> None:
        self._mutex = threading.Lock()
        self.before_leading: Callable[[Store], object] | None = None  # while it still refuses commits
        self.expects_claims = False  # for the lock table of each term
        self.on_refusal: Callable[[StorageError], object] = lambda _error: None  # before each LogFull
        self._take(store)

    def _take(self, store: Store) -> None:
        if store.replica is None:
            raise ValueError("the store was not opened with replicated=True")
        self.store, self.replica = store, store.replica
        self._gap = 0  # the entry from here on has lost a large value
        saved = store.tree.node_state
        self._state = msgspec.msgpack.decode(saved, type=State) if saved else State()

    def renew(self, store: Store) -> None:
        """Continue with `store`, opened after a checkpoint has replaced the database (store_checkpoints.py)."""
        with self._mutex:
            written, state = self.written, self._state
            self._take(store)
            self._written_before += written - self.written
            if state == self._state:
                self._unsaved_from = None
                self._saves_synced = self._saves
            self._state = state

    def state(self) -> State:
        return self._state

    def sections(self) -> list[Section]:
        began = self.store.tree.log_start
        assert began is not None
        sections = [Section(0, 0, Members(), self.last)]
        if began.mark_index:
            sections = [section_of(began.mark_index, began.mark, self.last)]
        for index, before, mark in self.replica.all_marks():
            if index > sections[-1].index:
                sections[-1].last = before
                sections.append(section_of(index, mark, self.last))
        while len(sections) > 1 and sections[1].index <= self.start:
            del sections[0]
        return sections

    def save(self, state: State) -> None:
        with self._mutex:
            if self._unsaved_from is None:
                self._unsaved_from = self.written
            self._state = state
            self._saves += 1

    def sync(self) -> None:
        """Put all that was written before the call on disk. Raises LogFull if the term and the vote cannot be saved for
        now."""
        with self._mutex:
            state, saves, is_unsaved = self._state, self._saves, self._unsaved_from is not None
        if is_unsaved:
            try:
                save_state(self.store, msgspec.msgpack.encode(state))
            except StorageError as error:
                raise self._refused(error) from error
        self.replica.sync()
        with self._mutex:
            if is_unsaved:
                self._saves_synced = saves
                self._unsaved_from = None if self._saves == saves else self._unsaved_from

    def _refused(self, error: StorageError) -> LogFull:
        """Report a write that the disk has refused, and return the LogFull to raise.

        A disk that is full or read-only has taken nothing of the write. If it has taken a part, the next write raises
        WritesStopped."""
        self.on_refusal(error)
        return LogFull()

    def lead(self, term: int, members: Members) -> tuple[int, int]:
        if self.before_leading and not self.store.term.leads:
            self.before_leading(self.store)
        try:
            before, index = self.replica.lead(msgspec.msgpack.encode(_Mark(term, members)))
        except StorageError as error:
            raise self._refused(error) from error
        if not self.store.term.leads:  # else the mark only changes the members
            self.store.term.end()
            self.store.term = Term(first_ts=index - 1, locks=LeadingTable(expects_claims=self.expects_claims))
        return before, index

    def follow(self) -> None:
        self.replica.follow()
        self.store.term.end()

    def cut(self, after: int) -> None:
        try:
            self.replica.cut(after)
        except DiskFull as error:
            raise self._refused(error) from error

    def append_mark(self, section: Section) -> None:
        try:
            self.replica.append_mark(section.index, msgspec.msgpack.encode(_Mark(section.term, section.members)))
        except StorageError as error:
            raise self._refused(error) from error

    def append(self, data: bytes, after: int) -> None:
        try:
            if not self.replica.append(data, after):
                raise LogFull
        except StorageError as error:
            raise self._refused(error) from error

    def read(self, after: int, until: int, bytes_max: int) -> tuple[bytes, int] | None:
        entries = self.replica.read(after, until, bytes_max)
        if entries is None:
            self._gap = max(self._gap, after + 1)
        return entries

    def continues_from(self) -> int:
        """Return the oldest entry from which this log can serve a follower. A follower that ends earlier needs a
        checkpoint."""
        return max(self.start, self._gap)

    def commit(self, index: int) -> None:
        """Make the entries up to this index visible: a majority has them."""
        self.replica.commit(index)
