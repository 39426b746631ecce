"""The disk that a folder takes follows its data, however its programs end and however often."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import get_args

import pytest

import phantomdb
from phantomdb.core.storage import limits
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.memory_disk import CrashMode
from tests.support.storage.replicas import Node
from tests.support.waiting import until

pytestmark = pytest.mark.slow

RUNS = 2 * limits.SHORT_SEGMENTS + 5
MIB = 1 << 20
# Each run is a forked child, so that Python starts only once.
PROGRAM = """
import os, signal, sys
import phantomdb
phantomdb.open(":memory:").sql("CREATE TABLE warm (id serial)")
for run in range({runs}):
    if os.fork() == 0:
        db = phantomdb.open(sys.argv[1], durability={durability!r})
        {work}
        {ending}
        sys.exit()
    os.wait()
"""
NORMAL_ENDS = ["sys.exit(3)", "sys.stderr = None; raise ValueError", "del db; os._exit(0)"]
CRASHES = ["os._exit(0)", "os.kill(os.getpid(), signal.SIGTERM)", "os.kill(os.getpid(), signal.SIGKILL)"]


def run_often(folder: Path, work: str, ending: str, durability: str = "none", runs: int = RUNS) -> None:
    program = PROGRAM.format(runs=runs, durability=durability, work=work, ending=ending)
    done = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", program, folder], capture_output=True, text=True, timeout=600, check=True
    )
    assert done.stderr == ""


def taken(folder: Path) -> int:
    return sum(path.stat().st_blocks * 512 for path in folder.iterdir())


def count(folder: Path, suffix: str) -> int:
    return len(list(folder.glob(f"*.{suffix}")))


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("ending", "durability"),
    [
        pytest.param("", "commit", marks=pytest.mark.long),
        (CRASHES[0], "interval"),
        (CRASHES[1], "none"),
        (CRASHES[2], "commit"),
    ],
)
def test_many_runs_without_close_leave_few_small_files(tmp_path: Path, ending: str, durability: str) -> None:
    run_often(tmp_path, "db.kv.put(b'%03d' % run, b'value')", ending, durability)
    assert taken(tmp_path) < (1.25 * MIB if ending else 0.25 * MIB)
    assert count(tmp_path, "log") <= limits.SHORT_SEGMENTS + 2
    with phantomdb.open(tmp_path) as db:
        assert [key for key, _ in db.kv.scan()] == [b"%03d" % run for run in range(RUNS)]


@pytest.mark.heavy
@pytest.mark.parametrize("ending", NORMAL_ENDS)
def test_a_normal_end_skips_no_numbers(tmp_path: Path, ending: str) -> None:
    work = "db.sql('CREATE TABLE IF NOT EXISTS t (a serial, b bigserial); INSERT INTO t DEFAULT VALUES')"
    run_often(tmp_path, work, ending, runs=3)
    with phantomdb.open(tmp_path) as db:
        assert db.sql("SELECT a, b FROM t ORDER BY a").fetchall() == [(1, 1), (2, 2), (3, 3)]


def test_a_worker_of_multiprocessing_skips_no_numbers(tmp_path: Path) -> None:
    program = """
import multiprocessing, sys, phantomdb
def work():
    global db
    db = phantomdb.open(sys.argv[1])
    print(db.sql("CREATE SEQUENCE IF NOT EXISTS s; SELECT nextval('s')").scalar())
for _ in range(2):
    (worker := multiprocessing.get_context("fork").Process(target=work)).start()
    worker.join()
"""
    assert subprocess.check_output([sys.executable, "-c", program, tmp_path], timeout=600).split() == [b"1", b"2"]


def test_an_end_inside_a_transaction_commits_nothing_of_it(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE t (a serial)")
    run_often(tmp_path, "db.sql('BEGIN; INSERT INTO t DEFAULT VALUES; DROP TABLE t')", "", runs=2)
    with phantomdb.open(tmp_path) as db:
        assert db.sql("INSERT INTO t DEFAULT VALUES; TABLE t").fetchall() == [(3,)]


def test_small_tables_that_overlap_nothing_are_merged(tmp_path: Path) -> None:
    for run in range(RUNS):
        with phantomdb.open(tmp_path, durability="none") as db:
            db.kv.put(b"%03d" % run, b"value")
    assert count(tmp_path, "table") <= 2 * limits.SMALL_TABLES
    with phantomdb.open(tmp_path) as db:
        assert len(list(db.kv.scan())) == RUNS


def test_merged_tables_of_level_0_keep_the_newest_value_and_the_deletes(tmp_path: Path) -> None:
    never = {"level0_compaction_count": 100, "level0_slowdown_count": 100, "level0_stop_count": 101}
    with phantomdb.open(tmp_path, retention_s=0, **never) as db:
        db.kv.write([(b"gone", b"old"), *((b"%05d" % number, os.urandom(100)) for number in range(12_000))])
        db.flush()
        db.kv.delete(b"gone")
        for run in range(limits.SMALL_TABLES):
            db.kv.put(b"key", b"%d" % run)
            db.flush()
    with phantomdb.open(tmp_path, **never) as db:
        assert db.stats()["levels"][0]["tables"] == 2
        assert (db.kv.get(b"key"), db.kv.get(b"gone")) == (b"%d" % run, None)


def test_large_values_are_replayed_only_once(tmp_path: Path) -> None:
    run_often(tmp_path, f"db.kv.put(b'key', bytes({limits.REPLAY_BYTES + 1}))", CRASHES[2], runs=1)
    run_often(tmp_path, "db.kv.get(b'key')", CRASHES[2], runs=3)
    assert count(tmp_path, "log") == 2  # runs that only read add none
    with phantomdb.open(tmp_path) as db:
        assert db.store.replayed_bytes < MIB and db.kv.get(b"key") == bytes(limits.REPLAY_BYTES + 1)


@pytest.mark.heavy
@pytest.mark.parametrize("ending", [pytest.param("db.close()", marks=pytest.mark.long), CRASHES[2]])
def test_many_runs_that_each_write_a_large_value_leave_few_value_files(tmp_path: Path, ending: str) -> None:
    run_often(tmp_path, "db.kv.put(b'%03d' % run, bytes([run]) * 5000)", ending)
    assert count(tmp_path, "values") <= limits.SMALL_VALUE_FILES + 1
    with phantomdb.open(tmp_path) as db:
        assert dict(db.kv.scan()) == {b"%03d" % run: bytes([run]) * 5000 for run in range(RUNS)}
        db.verify()


def test_a_log_that_points_into_merged_value_files_is_replayed(tmp_path: Path) -> None:
    values = {b"%d" % run: bytes([run]) * 5000 for run in range(limits.SMALL_VALUE_FILES)}
    for key, value in values.items():
        db = phantomdb.open(tmp_path, durability="none")
        db.kv.put(key, value)
        db.close() if int(key) < limits.SMALL_VALUE_FILES - 2 else db.store.abandon()
    for work in (f"db.kv.put(b'large', bytes({limits.REPLAY_BYTES + 1}))", "pass"):  # the second run flushes and merges
        run_often(tmp_path, work, CRASHES[2], runs=1)
    assert count(tmp_path, "values") == 2
    with phantomdb.open(tmp_path) as db:
        assert dict(db.kv.scan()) == {**values, b"large": bytes(limits.REPLAY_BYTES + 1)}


@pytest.mark.heavy
def test_a_power_cut_at_any_step_of_a_merge_of_value_files_loses_no_version() -> None:
    disk, images, states, state = MemoryFileSystem(), [], {}, {}
    options = {"log_segment_bytes": 64 << 10, "retention_s": 3600, "partitions": 2}
    for run in range(limits.SMALL_VALUE_FILES):
        with phantomdb.open("/db", file_system=disk, **options) as db:
            state[b"%d" % (run % 9)] = value = bytes([run]) * 5000
            db.kv.put(b"%d" % (run % 9), value)
            states[db.store.engine.visible_timestamp] = dict(state)

    def cut_power(number: int, _operation: str, _path: str) -> None:
        images.extend(disk.crash_image(mode, number) for mode in get_args(CrashMode))

    disk.before_operation = cut_power
    phantomdb.open("/db", file_system=disk, **options).store.abandon()
    assert sum(name.endswith(".values") for name in disk.list_dir("/db")) == 1
    for image in images:
        with phantomdb.open("/db", file_system=image, **options) as db:
            assert dict(db.kv.scan()) == state
            with db.kv.snapshot(as_of=min(states)) as first:
                assert dict(first.scan()) == states[min(states)]


def test_segments_that_an_earlier_release_has_left_whole_shrink(tmp_path: Path) -> None:
    run_often(tmp_path / "db", "db.kv.put(b'%03d' % run, b'value')", "", runs=3)
    for path in (tmp_path / "db").glob("*.log"):
        os.truncate(path, 16 * MIB)
    with phantomdb.open(tmp_path / "db") as db:
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
        assert len(list(db.kv.scan())) == 3
    assert sum(path.stat().st_size for path in (tmp_path / "killed").iterdir()) < 1.25 * MIB


@pytest.mark.heavy
def test_a_power_cut_at_any_step_of_a_tidying_opening_loses_nothing() -> None:
    disk, images, expected = MemoryFileSystem(), [], {}
    options = {"level0_compaction_count": 50, "level0_slowdown_count": 50, "level0_stop_count": 51}
    for run in range(limits.SMALL_TABLES - 1 + limits.SHORT_SEGMENTS):
        db = phantomdb.open("/db", file_system=disk, log_segment_bytes=64 << 10, **options)
        expected[b"%d" % (run % 9)] = value = bytes([run]) * (5000 if run % 2 else 5)
        db.kv.put(b"%d" % (run % 9), value)
        db.close() if run < limits.SMALL_TABLES - 1 else db.store.abandon()

    def cut_power(number: int, _operation: str, _path: str) -> None:
        images.extend(disk.crash_image(mode, number) for mode in get_args(CrashMode))

    disk.before_operation = cut_power
    db = phantomdb.open("/db", file_system=disk, log_segment_bytes=64 << 10, **options)
    assert (db.stats()["flushes"], db.stats()["compactions"]) == (1, 1)
    db.store.abandon()
    for image in images:
        with phantomdb.open("/db", file_system=image, log_segment_bytes=64 << 10) as db:
            assert dict(db.kv.scan()) == expected


@pytest.mark.parametrize("writes", [False, True])
def test_a_node_that_restarts_often_keeps_a_short_log(writes: bool) -> None:
    node = Node(log_kept_bytes=128 << 10, log_segment_bytes=64 << 10)

    def is_short() -> bool:
        return sum(name.endswith(".log") for name in node.disk.list_dir("/db")) <= limits.SHORT_SEGMENTS + 5

    for term in range(1, RUNS):
        node.lead(term)
        if writes:
            node.write((b"%d" % term, b"value"))
        node.commit()
        until(is_short)
        node.db.store.abandon()
        node.open()
    node.lead(RUNS)
    node.commit()
    assert len(node.rows()) == (RUNS - 1) * writes
    node.close()
