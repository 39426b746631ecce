"""Every partition stores each range delete, and a read finds one of these copies among any number."""

from __future__ import annotations

from contextlib import ExitStack
from random import Random

import pytest

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store

KEYS = [b"%02d" % number for number in range(60)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_reads_are_right_while_partitions_are_flushed_at_different_times(seed: int) -> None:
    random, rows = Random(seed), dict[bytes, bytes]()
    with Store.open(
        "/db", Options(file_system=MemoryFileSystem(), partitions=4, durability="none", retention_s=0)
    ) as db:
        for step in range(150):
            with db.transaction() as transaction:
                for _ in range(random.randrange(3)):  # ranges repeat, and share a timestamp or a bound
                    start, stop = sorted(random.sample(KEYS[::12], 2))
                    transaction.kv.delete_range(start, stop)
                    rows = {key: value for key, value in rows.items() if not start <= key < stop}
            for key in random.sample(KEYS, 10):
                db.kv.put(key, rows.setdefault(key, b"%d" % step))
            for partition in random.sample(range(4), random.choice([0, 0, 1, 4])):
                db.control.rotate_memtable(partition)
            if step % 25 == 24:
                db.flush()
            assert dict(db.kv.scan()) == rows
            assert [db.kv.get(key) for key in KEYS] == [rows.get(key) for key in KEYS]


@pytest.mark.parametrize("flushes", [False, True])
@pytest.mark.parametrize("bounds", [2, 5, 60])
def test_each_snapshot_finds_its_own_among_hundreds(bounds: int, flushes: bool) -> None:
    random, rows, past = Random(bounds), dict[bytes, bytes](), []
    edges, changed = sorted(random.sample(KEYS, bounds)), dict.fromkeys(KEYS, 0)
    with Store.open("/db", Options(file_system=MemoryFileSystem(), partitions=2)) as db, ExitStack() as stack:
        for step in range(1, 300):
            first = random.randrange(bounds - 1)
            start, stop = edges[first], edges[min(first + random.choice([1, 1, 2, 30]), bounds - 1)]
            written = dict.fromkeys(random.sample(KEYS, 4), b"%d" % step)
            db.kv.write(written)
            db.kv.delete_range(start, stop)
            rows = {key: value for key, value in (rows | written).items() if not start <= key < stop}
            changed |= {key: step for key in KEYS if start <= key < stop or key in written}
            past.append((stack.enter_context(db.kv.snapshot_at(0)), rows))
            if flushes and step % 110 == 0:
                db.flush()
            snapshot, then = past[seen := random.randrange(max(0, step - random.choice([3, 300])), step)]
            assert [snapshot.get(key) for key in KEYS] == [then.get(key) for key in KEYS]
            low, high = sorted(random.sample(KEYS, 2))
            expected = sorted(row for row in then.items() if low <= row[0] < high)
            assert list(snapshot.scan(low, high)) == expected == list(snapshot.scan(low, high, reverse=True))[::-1]
            found = [db.kv.changed_since(snapshot.timestamp, key, key + b"\0") for key in KEYS]
            assert found == [changed[key] > seen + 1 for key in KEYS]


def numbered(number: int) -> bytes:
    return b"%09d" % number


@pytest.mark.slow
@pytest.mark.parametrize("shape", ["from the start", "from the last trim", "to the end"])
def test_a_queue_is_trimmed_by_tens_of_thousands_of_ranges(shape: str) -> None:
    """This would take minutes if a read, a flush or a compaction compared each key with each tombstone."""
    count, is_reverse = 20_000, shape == "to the end"
    with Store.open("/db", Options(file_system=MemoryFileSystem(can_crash=False), durability="none")) as db:
        past = {}
        for step in range(count):
            job = numbered(number := count - step if is_reverse else step)
            db.kv.put(job, b"job")
            assert list(db.kv.scan(reverse=is_reverse, limit=1)) == [(job, b"job")]
            if step % 4500 == 0:
                past[job] = db.snapshot()
            start = numbered(0) if shape == "from the start" else job
            db.kv.delete_range(start, None if is_reverse else numbered(number + 1))
            if step == count // 2:
                db.flush()
        db.compact()
        assert list(db.kv.scan()) == []
        for job, snapshot in past.items():
            with snapshot:
                assert list(snapshot.scan()) == [(job, b"job")]


@pytest.mark.parametrize("seed", range(4))
def test_a_transaction_reads_through_hundreds_of_its_own_and_of_committed_ones(seed: int) -> None:
    def change(keys: KeySpace) -> None:
        first = random.randrange(len(KEYS) - 1)
        start, stop = KEYS[first], KEYS[min(first + random.choice([1, 2, 9]), len(KEYS) - 1)]
        keys.delete_range(start, stop)
        for key in [key for key in rows if start <= key < stop]:
            del rows[key]
        for key in random.sample(KEYS, 2):
            keys.put(key, rows.setdefault(key, random.randbytes(4)))

    random, rows = Random(seed), dict[bytes, bytes]()
    with Store.open("/db", Options(file_system=MemoryFileSystem(), durability="none")) as db:
        for _ in range(100):
            change(db.kv)
        with db.transaction() as transaction:
            for _ in range(100):
                change(transaction.kv)
                assert [transaction.kv.get(key) for key in KEYS] == [rows.get(key) for key in KEYS]
                assert list(transaction.kv.scan()) == sorted(rows.items())
                assert list(transaction.kv.scan(reverse=True)) == sorted(rows.items(), reverse=True)


def test_a_table_is_not_rewritten_for_each_tombstone_that_expires() -> None:
    with Store.open("/db", Options(file_system=MemoryFileSystem(), durability="none")) as db:
        timestamps = []
        for number in range(64):
            db.kv.delete_range(numbered(0), numbered(number + 1))
            timestamps.append(db.engine.visible_timestamp)
        db.flush()
        (table,) = db.tree.tables()
        assert [db.background._is_expired(table, ts) for ts in timestamps] == [False] * 3 + [True] * 61
