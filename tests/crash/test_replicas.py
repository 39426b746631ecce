"""Power cuts and flipped bits in the log of a replicated database: entries cut off, taken back, committed by others."""

from __future__ import annotations

import random
from struct import unpack_from
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import CorruptionError, NewerFormat
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.tree import Edit
from phantomdb.core.storage.verification import operations_of
from tests.support.storage.sweep import SMALL

pytestmark = pytest.mark.slow

OPTIONS: dict[str, Any] = {
    **SMALL,
    "memtable_bytes": 1 << 20,
    "value_threshold_bytes": 300,
    "log_kept_bytes": 128 << 10,
    "replicated": True,
}
KV = 0x6B
ONE = Members(voters=(1,), newest_id=1)

Entry = tuple[int, bytes, bytes]  # index, key, value; of a mark both are empty


class Node:
    def __init__(self, disk: MemoryFileSystem) -> None:
        self.db = phantomdb.open("/db", file_system=disk, **OPTIONS)
        self.log = StoreLog(self.db.store)

    def entries(self) -> list[Entry] | None:
        """What the log says, after its start; None: a large value has gone with the version that had it."""
        found = [(index, b"", b"") for index, _, _ in self.log.replica.all_marks() if index > self.log.start]
        after = self.log.start
        while after < self.log.last:
            read = self.log.read(after, self.log.last, 1 << 20)
            if read is None:
                return None
            data, last = read
            at = 0
            while at < len(data):
                index, size = unpack_from("<QQ", data, at)
                [(_, _, key, value)] = operations_of(index, data[at + 16 : at + 16 + size])
                found.append((index, key[1:], value))
                at += 16 + size
            if last == after:
                break
            after = last
        return sorted(found)


class Life:
    """A replica that leads, follows and takes back, and what may be found after a crash at any moment."""

    def __init__(self, seed: int) -> None:
        self.choose = random.Random(seed)
        self.disk = MemoryFileSystem()
        self.node = Node(self.disk)
        # The log of now comes last; before it those that a crash may bring back, as no sync has followed their cut.
        self.histories: list[list[Entry]] = [[]]
        self.needed = self.term = self.committed = 0
        self.leads = False

    @property
    def history(self) -> list[Entry]:
        return self.histories[-1]

    def mark(self) -> None:
        self.term += 1
        self.leads = self.choose.random() < 0.5
        if self.leads:
            index = self.node.log.lead(self.term, ONE)[1]
        else:
            self.node.log.follow()
            index = (self.node.log.last + self.choose.randrange(1, 9)) | 1
            self.node.log.append_mark(Section(index, self.term, ONE, index))
        self.history.append((index, b"", b""))

    def write(self) -> None:
        if not self.leads:
            self.node.log.replica.lead(b"\x92\x01\x94\x91\x01\x90\x90\x01")
            self.history.append((self.node.log.last, b"", b""))
            self.leads = True
        key = b"%d" % self.choose.randrange(9)
        value = self.choose.randbytes(self.choose.choice([5, 200, 200, 1000, 9000]))
        index = self.node.log.replica.begin(KV, [(key, value)])
        if index:
            self.history.append((index, key, value))

    def cut(self) -> None:
        self.node.log.follow()
        self.leads = False
        kept = len(self.history) - self.choose.randrange(min(len(self.history), self.choose.choice([3, 40])) + 1)
        while kept < len(self.history) and self.history[kept][0] <= max(self.committed, self.node.log.start):
            kept += 1
        if 0 < kept < len(self.history):
            self.needed = min(self.needed, kept)
            self.histories.append(self.history[:kept])
            self.node.log.cut(self.history[-1][0])

    def commit(self) -> None:
        """Others may have on their disks what is not on this one's."""
        if self.history:
            self.committed = max(self.committed, self.choose.choice(self.history[-10:])[0])
            self.node.log.commit(self.committed)

    def sync(self) -> None:
        self.node.log.sync()
        self.needed = len(self.history)
        del self.histories[:-1]

    def step(self) -> None:
        work = self.choose.choices(
            [self.write, self.mark, self.cut, self.commit, self.sync, self.node.db.flush], [60, 3, 5, 8, 5, 2]
        )[0]
        work()

    def check(self, image: MemoryFileSystem, histories: list[list[Entry]], needed: int) -> None:
        node = Node(image)
        try:
            found, start = node.entries(), node.log.start
            for history in reversed(histories):
                there = [entry for entry in history if entry[0] <= max(node.log.last, start)]
                if found in (None, [entry for entry in there if entry[0] > start]) and there[-1:] == [
                    entry for entry in history if entry[0] == node.log.last
                ]:
                    break
            else:
                raise AssertionError("the log says what it never said")
            assert len(there) >= needed, "synced entries are gone"
            node.log.commit(node.log.last)
            assert dict(node.db.kv.scan()) == {key: value for _, key, value in there if key}
            node.db.verify()
        finally:
            node.db.store.abandon()


@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(10))
def test_a_power_cut_leaves_one_history(seed: int) -> None:
    life = Life(seed)
    checked = 0
    busy = False

    def before(number: int, _operation: str, _path: str) -> None:
        nonlocal checked, busy
        if busy or number % 23 != seed % 23:
            return
        busy = True
        try:
            # What is under way may be in the log already, and is in the history only afterwards: look at its prefix.
            image = life.disk.crash_image(life.choose.choice(["lost", "kept", "torn", "torn"]), number)
            pending.append((image, [list(history) for history in life.histories], life.needed, number))
            checked += 1
        finally:
            busy = False

    pending: list[tuple[MemoryFileSystem, list[list[Entry]], int, int]] = []
    life.disk.before_operation = before
    for _ in range(250):
        pending.clear()
        life.step()
        for image, histories, needed, number in pending:
            try:
                life.check(image, [*histories, life.history], min(needed, life.needed))
            except BaseException as error:
                error.add_note(f"before file operation {number}")
                raise
    life.disk.before_operation = None
    life.node.db.store.abandon()
    assert checked > 10


@pytest.mark.long
@pytest.mark.seeds(50, first=100)
def test_many_power_cuts_leave_one_history(seed: int) -> None:
    test_a_power_cut_leaves_one_history(seed)


def test_a_flipped_bit_is_harmless_or_raises_an_error_that_names_the_file() -> None:
    """In what was cut off nothing counts; in the rest an error names the file, unless it is the last entry."""
    life = Life(3)
    for _ in range(4):
        for _ in range(12):
            life.write()
        life.sync()
        life.cut()
        life.mark()
        life.sync()
    for _ in range(3):  # each sync is known to the records after it
        life.write()
        life.sync()
    image = life.disk.crash_image("kept")
    life.node.db.store.abandon()
    outcomes = {"right": 0, "refused": 0}
    for name in image.list_dir("/db"):
        if not name.endswith(".log") and not name.startswith("MANIFEST"):
            continue
        size = len(image.open(f"/db/{name}", 0).pread(1 << 30, 0).rstrip(b"\0"))
        for _ in range(60):
            flipped = image.crash_image("kept")
            offset = life.choose.randrange(max(size, 64))
            flipped.flip_bit(f"/db/{name}", offset, life.choose.randrange(8))
            try:
                life.check(flipped, [life.history], len(life.history) - 1)
                outcomes["right"] += 1
            except (CorruptionError, NewerFormat) as error:
                assert error.path == f"/db/{name}", f"byte {offset} of {name}: the error names {error.path}"
                outcomes["refused"] += 1
    assert min(outcomes.values()) > 10


def test_a_replica_opens_after_losing_entries_that_others_had_committed() -> None:
    """The manifest then forbids reads below a timestamp that is newer than anything on this disk."""
    life = Life(0)
    life.write()
    life.sync()
    store = life.node.db.store
    store.manifest.append(Edit(gc_floor_ts=life.node.log.last + 1000))
    image = life.disk.crash_image("kept")
    store.abandon()
    node = Node(image)
    node.log.commit(node.log.last)
    with node.db.kv.snapshot_at(node.db.timestamp) as snapshot:
        assert dict(snapshot.scan()) == {key: value for _, key, value in life.history if key}
    node.db.store.abandon()
