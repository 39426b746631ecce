"""Every partition stores each range delete, and a read takes one of these copies."""

from __future__ import annotations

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
