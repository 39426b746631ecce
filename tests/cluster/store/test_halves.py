"""A store's side of a split, on the real engine and a disk that loses power."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import closing

import pytest

from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core._ext.storage.sharding import TIMESTAMP_RANGE, encode, encode_range, own_rows
from phantomdb.core.storage.file_names import UNFINISHED
from phantomdb.core.storage.manifest import database_exists
from phantomdb.core.storage.memory_disk import MemoryFileSystem
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.sharding.messages import Part, Read, encode_request
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import PREFIXES_PER_HASH_SLOT, HashSlotsMoved, MustWait, Step
from phantomdb.core.storage.sharding.splits import HashSlotsChanged, copy_hash_slots, drop_hash_slots
from phantomdb.core.storage.store import Store, commit_clock_ts

LOWER, UPPER, ALL = range(2), range(2, 4), range(32)
EVERYTHING = encode_range(b"t", b"u")


def opened(disk: MemoryFileSystem, path: str) -> Store:
    return Store(
        path,
        Options(
            file_system=disk,
            replicated=True,
            partitions=32,
            memtable_bytes=1 << 20,
            log_segment_bytes=64 << 10,
            value_threshold_bytes=100,
            retention_s=3600,
        ),
    )


def rows_of(store: Store, hash_slots: range = ALL, timestamp: int = 0) -> dict[bytes, bytes]:
    return dict(own_rows(store.engine, ord("t"), b"", timestamp or store.engine.visible_timestamp, hash_slots))


class Group:
    """Group 0 with four hash slots, alone. It has rows in tables, value files and memtables, and a range delete
    between."""

    def __init__(self) -> None:
        self.disk, self._random = MemoryFileSystem(), random.Random(0)
        self.store = opened(self.disk, "/parent")
        self._log = StoreLog(self.store)
        self._log.lead(1, Members((1,), newest_id=1))
        self._grant = commit_clock_ts()
        self.participant = Participant(self.store, 0, self._grant, 0b1111)
        self.put(range(4), range(20))
        self.store.flush()
        self.past = self.store.engine.visible_timestamp
        self.commit(0b1111, encode_range(b"t\5", b"t\10"))
        self.put(range(4), range(15, 25))

    def do(self, step: Callable[[bool], int]) -> int:
        self._grant += TIMESTAMP_RANGE
        self.participant.adopt(self._grant)
        stamp = step(True)
        self._log.sync()
        self._log.commit(stamp)
        return stamp

    def commit(self, hash_slots: int, writes: bytes) -> None:
        part = Part(self._grant, 0, hash_slots, 0, b"", writes).encode()
        self.do(lambda may_block: self.participant.commit(part, may_block=may_block))

    def put(self, hash_slots: range, numbers: range) -> None:
        self.commit(
            sum(1 << hash_slot for hash_slot in hash_slots),
            b"".join(
                encode(
                    [(b"t%c%c" % (number, hash_slot), self._random.randbytes(self._random.choice([10, 500])))],
                    hash_slot * PREFIXES_PER_HASH_SLOT | 1,
                )
                for hash_slot in hash_slots
                for number in numbers
            ),
        )

    def images_during(self, work: Callable[[], object]) -> list[MemoryFileSystem]:
        images: list[MemoryFileSystem] = []
        self.disk.before_operation = lambda number, *_: images.append(
            self.disk.crash_image(("lost", "torn", "kept")[number % 3], number)
        )
        work()
        self.disk.before_operation = None
        return [*images, self.disk.crash_image("lost")]


@pytest.fixture
def group() -> Iterator[Group]:
    made = Group()
    yield made
    made.store.abandon()


def test_each_half_has_its_rows_their_past_and_their_values_only(group: Group) -> None:
    upper, past = rows_of(group.store, UPPER), rows_of(group.store, UPPER, group.past)
    stamp = group.do(group.participant.split)
    group.put(LOWER, range(30))
    lower = rows_of(group.store, LOWER)
    drop_hash_slots(group.store, 0)
    assert rows_of(group.store, UPPER) == upper, "not before the hand-over"
    copy_hash_slots(group.store, "/child", UPPER, stamp)
    group.do(group.participant.hand_over)
    drop_hash_slots(group.store, 0)
    group.store.compact()
    with closing(opened(group.disk, "/child")) as child:
        assert (rows_of(child), rows_of(child, ALL, group.past)) == (upper, past) and len(upper) == 44
        assert (StoreLog(child).last, rows_of(group.store)) == (stamp, lower)
        for store in (child, group.store):
            assert (
                sum(file.total_bytes - file.garbage_bytes for file in store.tree.value_files)
                == sum(size for table in store.tree.tables() for _, size in table.value_files)
                > 0
            )
        child.compact()
        assert rows_of(child) == upper
    with pytest.raises(HashSlotsChanged):
        copy_hash_slots(group.store, "/late", UPPER, stamp)


def test_a_range_delete_waits_for_the_hand_over_and_then_forbids_a_copy(group: Group) -> None:
    stamp = group.do(group.participant.split)
    with pytest.raises(MustWait):
        group.commit(0b11, EVERYTHING)
    group.do(group.participant.hand_over)
    group.commit(0b11, EVERYTHING)
    with pytest.raises(HashSlotsChanged):
        copy_hash_slots(group.store, "/child", UPPER, stamp)
    assert not group.disk.list_dir("/child")


@pytest.mark.parametrize("call", ["commit", "prepare", "validate_and_lock", "read"])
def test_a_call_that_a_split_overtakes_is_refused(group: Group, monkeypatch: pytest.MonkeyPatch, call: str) -> None:
    participant, require = group.participant, group.participant._require_hash_slots

    def overtaken(hash_slots: int) -> None:
        require(hash_slots)
        monkeypatch.undo()
        group.do(participant.split)

    part = Part(
        group.participant.last,
        7 * (call == "validate_and_lock"),
        0b100,
        0,
        b"",
        encode([(b"tkey", b"")], 2 * PREFIXES_PER_HASH_SLOT | 1),
    ).encode()
    arguments = {
        "prepare": (b"name", 16, part),
        "validate_and_lock": (part, Step()),
        "read": (encode_request(Read.PAGE, 0b100, group.past, 9, EVERYTHING),),
    }
    monkeypatch.setattr(participant, "_require_hash_slots", overtaken)
    for refusal in (HashSlotsMoved if call == "read" else MustWait, HashSlotsMoved):
        with pytest.raises(refusal):
            getattr(participant, call)(*arguments.get(call, (part,)), may_block=True)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("step", [7, pytest.param(1, marks=pytest.mark.long)])
def test_after_a_crash_at_any_moment_the_upper_half_is_whole_or_known_to_be_gone(group: Group, step: int) -> None:
    lower, upper = rows_of(group.store, LOWER), rows_of(group.store, UPPER)
    stamp = group.do(group.participant.split)
    copying = group.images_during(lambda: copy_hash_slots(group.store, "/child", UPPER, stamp))
    group.do(group.participant.hand_over)
    dropping = group.images_during(lambda: drop_hash_slots(group.store, 0))
    seen = set()
    for image in (copying + dropping)[::-step]:
        with closing(opened(image, "/parent")) as parent:
            StoreLog(parent).commit(StoreLog(parent).last)
            assert rows_of(parent, LOWER) == lower
            folders = ["/child"] * (database_exists(image, "/child") and not image.exists(f"/child/{UNFINISHED}"))
            assert folders or image in copying[:-1]
            try:
                copy_hash_slots(parent, "/again", UPPER, stamp)
                folders.append("/again")
            except HashSlotsChanged:
                assert image in dropping
        for folder in folders:
            with closing(opened(image, folder)) as child:
                assert rows_of(child) == upper
        seen.add(tuple(folders))
    assert seen == {("/again",), ("/child", "/again"), ("/child",)}
