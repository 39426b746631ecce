"""Every partition stores each range delete, and a read finds one of these copies among any number."""

from __future__ import annotations

from contextlib import ExitStack
from random import Random

import pytest

import phantomdb
from phantomdb.core.filesystems import MemoryFileSystem

KEYS = [b"%02d" % number for number in range(60)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_reads_are_right_while_partitions_are_flushed_at_different_times(seed: int) -> None:
    random, rows = Random(seed), dict[bytes, bytes]()
    with phantomdb.open("/db", file_system=MemoryFileSystem(), partitions=4, durability="none", retention_s=0) as db:
        for step in range(150):
            with db.transaction() as transaction:
                for _ in range(random.randrange(3)):  # ranges repeat, and share a timestamp or a bound
                    start, stop = sorted(random.sample(KEYS[::12], 2))
                    transaction.kv.delete_range(start, stop)
                    rows = {key: value for key, value in rows.items() if not start <= key < stop}
            for key in random.sample(KEYS, 10):
                db.kv.put(key, rows.setdefault(key, b"%d" % step))
            for partition in random.sample(range(4), random.choice([0, 0, 1, 4])):
                db.store.control.rotate_memtable(partition)
            if step % 25 == 24:
                db.flush()
            assert dict(db.kv.scan()) == rows
            assert [db.kv.get(key) for key in KEYS] == [rows.get(key) for key in KEYS]


@pytest.mark.parametrize("flushes", [False, True])
@pytest.mark.parametrize("bounds", [2, 5, 60])
def test_each_snapshot_finds_its_own_among_hundreds(bounds: int, flushes: bool) -> None:
    random, rows, past = Random(bounds), dict[bytes, bytes](), []
    edges, changed = sorted(random.sample(KEYS, bounds)), dict.fromkeys(KEYS, 0)
    with phantomdb.open("/db", file_system=MemoryFileSystem(), partitions=2) as db, ExitStack() as stack:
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
