"""An in-memory log that behaves like a disk: a crash may lose some or all of what is not synced.

append, cut, save --> live      what consensus reads
      |
      +--> pending changes -- sync --> disk      what a crash leaves, and perhaps some of the pending ones
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from copy import deepcopy
from random import Random

import msgspec

from phantomdb.cluster.log import LogFull, Section, State
from phantomdb.cluster.members import Members

Entry = tuple[int, bytes]  # index, data; marks have none
MARK = b""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[Entry]).decode


class Image:
    """The log's contents. The live image and the disk image go through the same changes, at different times."""

    def __init__(self, section: Section, checkpoint: bytes) -> None:
        self.state = State()
        self.restore(section, checkpoint)

    def restore(self, section: Section, checkpoint: bytes) -> None:
        self.start = section.last
        self.checkpoint = checkpoint  # the store as of `start`
        self.sections = [deepcopy(section)]
        self.indexes: list[int] = []
        self.data: list[bytes] = []

    def save(self, state: State) -> None:
        self.state = state

    def append(self, entries: list[Entry]) -> None:
        for index, data in entries:
            self.indexes.append(index)
            self.data.append(data)
        self.sections[-1].last = entries[-1][0]

    def mark(self, index: int, term: int, members: Members) -> None:
        self.indexes.append(index)
        self.data.append(MARK)
        self.sections.append(Section(index, term, members, index))

    def cut(self, after: int) -> None:
        position = bisect_right(self.indexes, after)
        del self.indexes[position:], self.data[position:]
        while len(self.sections) > 1 and self.sections[-1].index > after:
            self.sections.pop()
        self.sections[-1].last = min(self.sections[-1].last, after)

    def drop(self, start: int, checkpoint: bytes) -> None:
        position = bisect_right(self.indexes, start)
        del self.indexes[:position], self.data[:position]
        while len(self.sections) > 1 and self.sections[1].index <= start:
            del self.sections[0]
        self.start, self.checkpoint = start, checkpoint


class MemoryLog:
    """Implements cluster.log.Log. `clock` gives the lowest index for the next entry: like the engine's timestamps,
    indexes follow a clock that may be wrong."""

    def __init__(self, members: Members | None = None, clock: Callable[[], int] = int) -> None:
        section = Section(0, 0, members or Members(), 0)
        self._live, self._disk = Image(section, b""), Image(section, b"")
        self._pending: list[tuple[str, tuple[object, ...]]] = []
        self._leads = False
        self.clock = clock
        self.written = self.synced = 0
        self.is_full = False
        # Called with each new entry, and the index and term of the one before it.
        self.observe: Callable[[int, int, int, int, bytes], None] | None = None

    def _change(self, method: str, *arguments: object, size: int = 32) -> None:
        getattr(self._live, method)(*arguments)
        self._pending.append((method, arguments))
        self.written += size

    def count_after(self, index: int) -> int:
        """How many of the log's entries follow this index."""
        return len(self._live.indexes) - bisect_right(self._live.indexes, index)

    # ---- cluster.log.Log -------------------------------------------------------------------------

    @property
    def start(self) -> int:
        return self._live.start

    @property
    def last(self) -> int:
        return self._live.sections[-1].last

    def state(self) -> State:
        return self._live.state

    def sections(self) -> list[Section]:
        return [Section(section.index, section.term, section.members, section.last) for section in self._live.sections]

    def save(self, state: State) -> None:
        self._change("save", state)

    def lead(self, term: int, members: Members) -> tuple[int, int]:
        before, index = self.last, self._next_index(1)
        self._mark(index, term, members)
        self._leads = True
        return before, index

    def follow(self) -> None:
        self._leads = False

    def cut(self, after: int) -> None:
        assert self.start <= after < self.last, "a cut takes something, and nothing that is in tables"
        self._check_room()
        self._change("cut", after)

    def append_mark(self, section: Section) -> None:
        self._mark(section.index, section.term, section.members)

    def append(self, data: bytes, after: int) -> None:
        self._append([entry for entry in _decode(data) if entry[0] > after])

    def read(self, after: int, until: int, bytes_max: int) -> tuple[bytes, int] | None:
        if after < self.start:
            return None
        first, end = bisect_right(self._live.indexes, after), bisect_right(self._live.indexes, until)
        size, stop = 0, first
        while stop < end and (stop == first or size + len(self._live.data[stop]) <= bytes_max):
            size += len(self._live.data[stop])
            stop += 1
        entries = list(zip(self._live.indexes[first:stop], self._live.data[first:stop], strict=True))
        return _encode(entries), entries[-1][0]

    def _mark(self, index: int, term: int, members: Members) -> None:
        self._check_room()
        self._observe(index, term, MARK)
        self._change("mark", index, term, members)

    def _append(self, entries: list[Entry]) -> None:
        self._check_room()
        for index, data in entries:
            assert index > self.last, "indexes grow"
            self._observe(index, self._live.sections[-1].term, data)
            self._change("append", [(index, data)], size=len(data) + 32)

    def _check_room(self) -> None:
        if self.is_full:
            raise LogFull

    def _observe(self, index: int, term: int, data: bytes) -> None:
        if self.observe:
            newest = self._live.sections[-1]
            self.observe(newest.last, newest.term, index, term, data)

    def _next_index(self, parity: int) -> int:
        index = max(self.last + 1, self.clock())
        return index + (index + parity) % 2

    # ---- the store's side ------------------------------------------------------------------------

    def commit(self, data: bytes) -> int | None:
        """Append a commit of this replica and return its index; None if it does not lead."""
        if not self._leads:
            return None
        index = self._next_index(0)
        self._append([(index, data)])
        return index

    def entries(self, after: int, until: int) -> list[Entry]:
        first, end = bisect_right(self._live.indexes, after), bisect_right(self._live.indexes, until)
        return list(zip(self._live.indexes[first:end], self._live.data[first:end], strict=True))

    def has(self, index: int, term: int) -> bool:
        """Whether an entry is here, or in the checkpoint."""
        if index <= self.start:
            return True
        position = bisect_left(self._live.indexes, index)
        return (
            position < len(self._live.indexes)
            and self._live.indexes[position] == index
            and next(section.term for section in reversed(self._live.sections) if section.index <= index) == term
        )

    @property
    def checkpoint(self) -> tuple[Section, bytes]:
        """The store as of `start`."""
        first = self._live.sections[0]
        return Section(first.index, first.term, first.members, self.start), self._live.checkpoint

    def drop(self, start: int, checkpoint: bytes) -> None:
        """Forget the entries up to `start`, which `checkpoint` contains."""
        self._change("drop", start, checkpoint)

    def restore(self, section: Section, checkpoint: bytes) -> None:
        """A checkpoint replaces everything but the state, on disk, too."""
        self._change("restore", section, checkpoint)
        self.end_sync(self.begin_sync())

    def begin_sync(self) -> tuple[int, int]:
        return len(self._pending), self.written

    def end_sync(self, begun: tuple[int, int]) -> None:
        """What had been written when the sync began is on disk."""
        count, written = begun
        if written > self.synced:
            for method, arguments in self._pending[:count]:
                getattr(self._disk, method)(*arguments)
            del self._pending[:count]
            self.synced = written

    def copy(self) -> Image:
        """What a snapshot of the disk holds now."""
        return deepcopy(self._disk)

    def put_back(self, copy: Image) -> None:
        """After a crash: the disk is as it was when the copy was made."""
        self._disk, self._live = deepcopy(copy), deepcopy(copy)

    def lacks_what_it_had(self) -> bool:
        """Whether the disk was put back, and has not caught up since."""
        newest = self._disk.sections[-1]
        return (newest.term, newest.last) < self._disk.state.vote_floor

    def crash(self, random: Random) -> None:
        """Keep a random prefix of the unsynced changes, and perhaps one later state."""
        kept = random.randint(0, len(self._pending))
        for method, arguments in self._pending[:kept]:
            getattr(self._disk, method)(*arguments)
        states = [state for _, arguments in self._pending[kept:] for state in arguments if isinstance(state, State)]
        if states and random.random() < 0.3:
            self._disk.save(random.choice(states))
        self._pending = []
        self._live = deepcopy(self._disk)
        self.synced = self.written
        self._leads = False
