"""Taking back the end of the log: what was cut never counts again, and a crash at any moment leaves one history."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

from phantomdb.core._ext.storage.disk import BridgedFileSystem, FileSystem, PosixFileSystem
from phantomdb.core._ext.storage.log import LogFeed
from phantomdb.core._ext.storage.probes import LogProbe
from phantomdb.core.errors import DiskFull, InvalidArgument, WritesStopped
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.core.storage.memory_disk import CrashMode

SEGMENT = 4096
MODES: list[CrashMode] = ["lost", "kept", "torn", "torn", "torn"]


def open_log(directory: Path | str, fs: FileSystem | None = None, syncs_commits: bool = True) -> LogProbe:
    return LogProbe(fs or PosixFileSystem(), directory, SEGMENT, syncs_commits)


def append(log: LogProbe, first: int, count: int) -> list[int]:
    """Records with the timestamps first, first + 1 ...; where each begins."""
    starts = []
    for ts in range(first, first + count):
        starts.append(log.end_lsn)
        log.append(b"%d" % ts * 60, ts)
    return starts


def replay(directory: Path | str, fs: FileSystem | None = None) -> list[int]:
    log = open_log(directory, fs)
    log.close()
    return [ts for _, ts, _ in log.recovered]


@pytest.mark.parametrize("syncs_commits", [True, False])
@pytest.mark.parametrize("kept", [0, 1, 7, 30, 59, 60])
def test_the_log_goes_on_where_it_was_cut(tmp_path: Path, kept: int, syncs_commits: bool) -> None:
    log = open_log(tmp_path, syncs_commits=syncs_commits)
    starts = [*append(log, 0, 60), log.end_lsn]
    log.wait_durable(starts[40])
    segments = log.current_segment
    assert segments >= 3
    log.cut(starts[kept])
    assert log.end_lsn == starts[kept] and log.current_segment <= segments + 1
    assert log.durable_lsn == starts[kept] if syncs_commits else log.durable_lsn <= starts[kept]
    append(log, 100, 40)
    log.wait_durable(log.end_lsn)
    log.close()
    assert replay(tmp_path) == [*range(kept), *range(100, 140)]


def test_repeated_cuts_leave_the_expected_records(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    expected: list[tuple[int, int]] = []  # (start, ts)
    choose = random.Random(3)
    for step in range(80):
        for ts in range(step * 100, step * 100 + choose.randrange(25)):
            expected.append((log.end_lsn, ts))
            log.append(b"x" * choose.randrange(400), ts)
        if choose.random() < 0.3:
            log.wait_durable(log.end_lsn)
        if expected and choose.random() < 0.6:
            place = choose.randrange(max(0, len(expected) - 30), len(expected))
            log.cut(expected[place][0])
            del expected[place:]
    log.close()
    log = open_log(tmp_path)
    assert list(zip(log.positions, [ts for _, ts, _ in log.recovered], strict=True)) == expected


def test_a_cut_outside_the_log_is_refused(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    append(log, 0, 60)
    log.wait_durable(log.end_lsn)
    log.release(3)
    for lsn in (0, log.end_lsn + 8):
        with pytest.raises(InvalidArgument, match="does not reach"):
            log.cut(lsn)
    append(log, 60, 1)
    log.close()


def test_a_waiter_for_a_cut_record_gets_an_error(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    starts = append(log, 0, 3)
    end = log.end_lsn
    log.cut(starts[1])
    with pytest.raises(InvalidArgument, match="nothing in the log"):
        log.wait_durable(end)


def test_a_feed_that_stood_in_the_segment_reads_the_new_end(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    starts = append(log, 0, 10)
    feed = LogFeed(PosixFileSystem(), tmp_path, 1)
    assert [ts for _, _, _, ts, _ in feed.read(starts[6])] == [0, 1, 2, 3, 4, 5]
    log.cut(starts[6])
    append(log, 100, 3)
    feed.refresh()
    assert [ts for _, _, _, ts, _ in feed.read(log.end_lsn)] == [100, 101, 102]


def test_a_full_disk_leaves_the_log_whole_or_stops_it(tmp_path: Path) -> None:
    for kept, is_stopped in ((65, False), (5, True)):
        disk = FaultyFileSystem(MemoryFileSystem())
        log = open_log("/", BridgedFileSystem(disk))
        starts = append(log, 0, 66)
        disk.fail("open", errno=28, count=None)
        with pytest.raises(DiskFull if not is_stopped else (DiskFull, WritesStopped)):
            log.cut(starts[kept])
        disk.heal()
        if is_stopped:
            with pytest.raises(WritesStopped):
                append(log, 60, 1)
        else:
            append(log, 66, 1)
            log.close()
            assert replay("/", BridgedFileSystem(disk)) == [*range(67)]


class Life:
    """One run of a log that is cut now and then, on a disk that crashes at some moment of it."""

    def __init__(self, disk: MemoryFileSystem, histories: list[list[int]], needed: int, choose: random.Random) -> None:
        self.disk, self.choose = disk, choose
        # What may be found: the history of now, and during a cut the one before it.
        self.histories = histories
        self.needed = needed  # so many records of any of them are on disk
        self.crash_at = disk.operations + choose.randint(0, choose.choice([10, 60, 200]))
        self.image: MemoryFileSystem | None = None

    def crash(self, number: int, _operation: str, _path: str) -> None:
        if number == self.crash_at:
            self.take_image()

    def take_image(self) -> None:
        self.image = self.disk.crash_image(self.choose.choice(MODES), self.choose.randrange(1 << 30))
        self.then = [list(history) for history in self.histories], self.needed

    def run(self, next_ts: int) -> int:
        choose = self.choose
        self.disk.before_operation = self.crash
        log = open_log("/", BridgedFileSystem(self.disk))
        there = [ts for _, ts, _ in log.recovered]
        assert any(there == history[: len(there)] for history in self.histories), "not a history that was"
        assert len(there) >= self.needed, "a synced record is gone"
        starts = list(log.positions)
        self.histories.append(there)  # a killed process may have left a cut that is not on disk
        for _ in range(choose.randint(0, 120)):
            starts.append(log.end_lsn)
            self.histories[-1].append(next_ts)  # before: it may be on disk before append() returns
            log.append(choose.randbytes(choose.choice([0, 5, 100, 300, 300, 2000, 5000])), next_ts)
            next_ts += 1
            if choose.random() < 0.1:
                log.prepare()
            if choose.random() < 0.08:
                kept = choose.randint(max(0, len(starts) - choose.choice([3, 20])), len(starts))
                self.needed = min(self.needed, kept)
                self.histories.append(self.histories[-1][:kept])
                log.cut([*starts, log.end_lsn][kept])
                if kept < len(starts):
                    del starts[kept:], self.histories[:-1]
                    self.needed = kept
            if choose.random() < 0.1:
                log.wait_durable(log.end_lsn)
                if log.durable_lsn == log.end_lsn and len(starts) > self.needed:
                    del self.histories[:-1]
                    self.needed = len(starts)
        if self.image is None:
            self.take_image()
        self.disk.before_operation = None
        return next_ts


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(80))
def test_a_crash_during_cuts_and_appends_recovers_one_of_the_written_histories(seed: int) -> None:
    choose = random.Random(seed)
    life = Life(MemoryFileSystem(), [[]], 0, choose)
    next_ts = 0
    for _ in range(5):
        next_ts = life.run(next_ts)
        assert life.image is not None
        life = Life(life.image, *life.then, choose)


def test_segments_that_are_dropped_are_gone_from_the_folder(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    starts = append(log, 0, 100)
    log.prepare()
    log.cut(starts[2])
    assert sorted(os.listdir(tmp_path)) == ["000000000001.log", "000000000002.log"]
    log.close()
