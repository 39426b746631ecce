"""The background threads of a store rest while they have no work, and a writer's waits for them are counted."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core._ext.storage.control import FLUSH
from phantomdb.core.storage.background import Background
from phantomdb.core.storage.filesystems import MemoryFileSystem


def test_commits_wake_the_readers_of_a_feed_and_no_other_thread(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def noted(background: Background, kind: int) -> bool:
        steps.append(kind)
        return step(background, kind)

    steps, step = list[int](), Background.step
    monkeypatch.setattr(Background, "step", noted)
    with phantomdb.open(tmp_path / "db") as db, db.listen("news") as listener:
        for number in range(100):
            db.sql(f"NOTIFY news, '{number}'")
            assert next(listener).payload == str(number)
    assert steps.count(FLUSH) < 20


def test_the_delay_of_back_pressure_counts_as_a_stall() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        db.store.control.set_back_pressure(5_000_000, False)  # nanoseconds for each KiB
        db.kv.put(b"first", bytes(1024))
        db.kv.put(b"pays for it", b"")
        assert db.stats()["stall_ns"] >= 5_000_000


def test_a_wait_for_the_next_log_segment_counts_as_a_stall() -> None:
    class SlowFolder(MemoryFileSystem):
        def sync_dir(self, path: str) -> None:
            time.sleep(0.005)
            super().sync_dir(path)

    with phantomdb.open("/db", file_system=SlowFolder(), durability="none", log_segment_bytes=65536) as db:
        db.kv.write({b"%d" % number: bytes(1000) for number in range(100)})  # no prepared segment has room for it
        assert db.stats()["stall_ns"] >= 5_000_000


@pytest.mark.parametrize(("memtable_mib", "segment_mib"), [(1, 4), (32, 8), (256, 16)])
def test_log_segments_are_as_large_as_a_memtable_within_bounds(memtable_mib: int, segment_mib: int) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), memtable_bytes=memtable_mib << 20) as db:
        assert db.store.log_segment_bytes == segment_mib << 20
