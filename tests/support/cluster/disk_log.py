"""The simulation's machines with real databases: the engine's log in place of the one in memory."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from struct import unpack_from
from typing import Any

import phantomdb
from phantomdb.cluster.log import LogFull, Section, State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.verification import operations_of
from tests.simulator.memory_log import MARK, Entry

OPTIONS: dict[str, Any] = {
    "memtable_bytes": 1 << 20,
    "log_segment_bytes": 64 << 10,
    "block_cache_bytes": 1 << 20,
    "value_threshold_bytes": 64,
    "retention_s": 0,
    "replicated": True,
}
PREFIX = 0x6B
KEYS = 5


def decode(data: bytes) -> list[tuple[int, bytes, bytes]]:
    """(index, key, value) of entries as they travel."""
    entries, at = [], 0
    while at < len(data):
        index, size = unpack_from("<QQ", data, at)
        [(_, _, key, value)] = operations_of(index, data[at + 16 : at + 16 + size])
        entries.append((index, key[1:], value))
        at += 16 + size
    return entries


class DiskLog:
    """Has what tests.simulator.machine.Machine asks of a MemoryLog. Nothing is ever dropped, so that a replica can
    begin with the first entry."""

    def __init__(self, members: Members | None = None, _clock: Callable[[], int] = int) -> None:
        self.disk = MemoryFileSystem()
        self.observe: Callable[[int, int, int, int, bytes], None] | None = None
        self.is_full = False
        self._count = 0
        self._open()
        if members is not None:
            self.log.append_mark(Section(3, 0, members, 3))
            self.log.sync()

    def _open(self) -> None:
        self.db = phantomdb.open("/db", file_system=self.disk, **OPTIONS)
        self.log = StoreLog(self.db.store)

    def lacks_what_it_had(self) -> bool:
        return False

    def count_after(self, index: int) -> int:
        """An upper bound, since indexes are timestamps."""
        return max(0, self.last - index)

    # ---- cluster.log.Log -------------------------------------------------------------------------

    start = property(lambda self: self.log.start)
    last = property(lambda self: self.log.last)
    written = property(lambda self: self.log.written)
    synced = property(lambda self: self.log.synced)

    def state(self) -> State:
        return self.log.state()

    def sections(self) -> list[Section]:
        return self.log.sections()

    def save(self, state: State) -> None:
        self.log.save(state)

    def _observed(self, index: int, data: bytes, before: int, before_term: int, term: int) -> None:
        if self.observe:
            self.observe(before, before_term, index, term, data)

    def lead(self, term: int, members: Members) -> tuple[int, int]:
        self._check_room()
        before_term = self.log.sections()[-1].term
        before, index = self.log.lead(term, members)
        self._observed(index, MARK, before, before_term, term)
        return before, index

    def follow(self) -> None:
        self.log.follow()

    def cut(self, after: int) -> None:
        self.log.cut(after)
        assert self.log.last == after

    def append_mark(self, section: Section) -> None:
        self._check_room()
        before, before_term = self.last, self.log.sections()[-1].term
        self.log.append_mark(section)
        self._observed(section.index, MARK, before, before_term, section.term)

    def append(self, data: bytes, after: int) -> None:
        self._check_room()
        before, term = self.last, self.log.sections()[-1].term
        self.log.append(data, after)
        for index, _, value in decode(data):
            if index > after:
                self._observed(index, value, before, term, term)
                before = index

    def read(self, after: int, until: int, bytes_max: int) -> tuple[bytes, int] | None:
        return self.log.read(after, until, bytes_max)

    def _check_room(self) -> None:
        if self.is_full:
            raise LogFull

    # ---- the store's side ------------------------------------------------------------------------

    def commit(self, data: bytes) -> int | None:
        self._check_room()
        self._count += 1
        before, term = self.last, self.log.sections()[-1].term
        try:
            index = self.log.replica.begin(PREFIX, [(b"%d" % (self._count % KEYS), data)])
        except NotLeader:
            return None
        if not index:
            raise LogFull
        self._observed(index, data, before, term, term)
        return index

    def _data(self, after: int, until: int) -> list[tuple[int, bytes, bytes]]:
        found: list[tuple[int, bytes, bytes]] = []
        while after < until:
            read = self.log.read(after, until, 1 << 20)
            assert read is not None
            data, last = read
            if last == after:
                break
            found += decode(data)
            after = last
        return found

    def entries(self, after: int, until: int) -> list[Entry]:
        """Consensus has committed them: they become visible, and readers must see just what they say."""
        self.log.commit(until)
        marks = [(index, MARK) for index, _, _ in self.log.replica.all_marks() if after < index <= until]
        return sorted(marks + [(index, value) for index, _, value in self._data(after, until)])

    def check(self) -> None:
        """What readers see is what the committed entries say."""
        expected = {key: value for _, key, value in self._data(self.start, self.log.replica.committed)}
        assert dict(self.db.kv.scan()) == expected, "readers see something else than the log says"

    def has(self, index: int, term: int) -> bool:
        return index <= self.start or any(
            section.term == term and section.index <= index <= section.last for section in self.sections()
        )

    @property
    def checkpoint(self) -> tuple[Section, bytes]:
        first = self.sections()[0]
        return Section(first.index, first.term, first.members, self.start), b""

    def drop(self, _start: int, _checkpoint: bytes) -> None:
        self.check()
        self.db.flush()
        self.check()

    def restore(self, section: Section, checkpoint: bytes) -> None:
        raise AssertionError("no log ever lacks its first entry")

    def begin_sync(self) -> int:
        return self.written

    def end_sync(self, begun: int) -> None:
        self.log.sync()
        assert self.synced >= begun

    def crash(self, random: Random) -> None:
        image = self.disk.crash_image(random.choice(["lost", "kept", "torn"]), random.getrandbits(30))
        self.db.store.abandon()
        self.disk = image
        self._open()
