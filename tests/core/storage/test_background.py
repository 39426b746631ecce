"""The background threads of a store rest while they have no work, and a writer's waits for them are counted."""

from __future__ import annotations

import time

import pytest

from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store


def test_the_delay_of_back_pressure_counts_as_a_stall() -> None:
    with Store.open("/db", Options(file_system=MemoryFileSystem(), durability="none")) as db:
        db.control.set_back_pressure(5_000_000, False)  # nanoseconds for each KiB
        db.kv.put(b"first", bytes(1024))
        db.kv.put(b"pays for it", b"")
        assert db.stats()["stall_ns"] >= 5_000_000


def test_a_wait_for_the_next_log_segment_counts_as_a_stall() -> None:
    class SlowFolder(MemoryFileSystem):
        def sync_dir(self, path: str) -> None:
            time.sleep(0.005)
            super().sync_dir(path)

    with Store.open("/db", Options(file_system=SlowFolder(), durability="none", log_segment_bytes=65536)) as db:
        db.kv.write({b"%d" % number: bytes(1000) for number in range(100)})  # no prepared segment has room for it
        assert db.stats()["stall_ns"] >= 5_000_000


@pytest.mark.parametrize(("memtable_mib", "segment_mib"), [(1, 4), (32, 8), (256, 16)])
def test_log_segments_are_as_large_as_a_memtable_within_bounds(memtable_mib: int, segment_mib: int) -> None:
    with Store.open("/db", Options(file_system=MemoryFileSystem(), memtable_bytes=memtable_mib << 20)) as db:
        assert db.log_segment_bytes == segment_mib << 20
