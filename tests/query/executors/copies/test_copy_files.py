"""The files of column copies: kept from one program to the next, and never believed when they are damaged or old."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core.storage.repair import repair
from phantomdb.query.executors.copies import files, manager, writes
from phantomdb.query.executors.vector import results
from phantomdb.query.executors.vector.connections import DuckConnection
from tests.support.tables.copied import ROWS, TOTAL, ask, by_copy, files_of, fill, made, ways

pytestmark = [pytest.mark.slow, pytest.mark.own_store("a worker keeps its copies in temporary files")]


@pytest.fixture
def folder(db: phantomdb.Database, tmp_path: Path) -> Path:
    """A closed database with a copy."""
    db.close()
    return tmp_path / "db"


def test_a_stored_copy_is_reused_after_reopening(db: phantomdb.Database, tmp_path: Path) -> None:
    db.sql("UPDATE t SET a = 2 WHERE id = 1")
    db.close()
    for number in (1, 2, 3):
        with phantomdb.open(tmp_path / "db", durability="none") as again:
            assert by_copy(again) == [(ROWS, ROWS + number)] and made(again) == 0
            again.sql("UPDATE t SET a = a + 1 WHERE id = 1")


@pytest.mark.usefixtures("eager")
def test_closing_lets_the_maintenance_finish_its_changes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (("TICK_S", 0.01), ("PENDING_CHANGES", 0), ("STOP_S", 600.0)):
        monkeypatch.setattr(manager, name, value)
    has_begun, update = threading.Event(), writes.update

    def slowly(connection: DuckConnection, *arguments: Any) -> int:
        has_begun.set()
        assert copies._stopped.wait(120)
        connection.execute("SELECT max(hash(i)) FROM range(50000000) AS g(i)")  # long enough to be interrupted
        return update(connection, *arguments)

    monkeypatch.setattr(writes, "update", slowly)
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        fill(db)
        by_copy(db)
        copies = db.queries.copies
        db.sql("UPDATE t SET a = 2 WHERE id = 1")
        assert has_begun.wait(120)
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        assert by_copy(db) == [(ROWS, ROWS + 1)] and made(db) == 0


def test_a_stored_copy_catches_up_with_other_programs(folder: Path) -> None:
    with phantomdb.open(folder, durability="none") as db:
        db.sql("DELETE FROM t WHERE id = 1")
    with phantomdb.open(folder, durability="none") as db:
        assert by_copy(db) == [(ROWS - 1, ROWS - 1)] and made(db) == 0


def test_readers_share_the_copy_and_change_nothing(folder: Path) -> None:
    with phantomdb.open(folder, durability="none") as db:
        db.sql("DELETE FROM t WHERE id = 1")
    before = [path.read_bytes() for path in files_of(folder)]
    with phantomdb.open(folder, read_only=True) as db:
        assert by_copy(db) == [(ROWS - 1, ROWS - 1)] and made(db) == 0
    assert [path.read_bytes() for path in files_of(folder)] == before


def test_stats_say_what_copies_take(folder: Path) -> None:
    run = subprocess.run(
        [sys.executable, "-m", "phantomdb.cli", "stats", str(folder), "--json"],
        capture_output=True,
        text=True,
        check=True,
    )
    size = files_of(folder, "*.duckdb")[0].stat().st_size
    assert json.loads(run.stdout)["column_copies"] == [
        {"table": "t", "rows": ROWS, "columns": 3, "place": "file", "bytes": size}
    ]


def _flipped(start: int, step: int) -> Callable[[Path], object]:
    def flip(path: Path) -> None:
        data = bytearray(path.read_bytes())
        data[start::step] = bytes(byte ^ 1 for byte in data[start::step])
        path.write_bytes(data)

    return flip


@pytest.mark.parametrize(
    ("pattern", "damage"),
    [
        ("*.duckdb", Path.unlink),
        ("*.duckdb", lambda path: path.write_bytes(b"")),
        ("*.duckdb", lambda path: os.truncate(path, 20_000)),
        ("*.duckdb", _flipped(0, 50)),
        ("*.duckdb", _flipped(13_000, 1000)),
        ("*.about", Path.unlink),
        ("*.about", lambda path: path.write_bytes(b"")),
        ("*.about", _flipped(120, 1000)),
    ],
)
def test_a_damaged_copy_is_made_anew(folder: Path, pattern: str, damage: Callable[[Path], object]) -> None:
    [path] = files_of(folder, pattern)
    damage(path)
    (path.parent / "notes.txt").write_text("not ours")
    with phantomdb.open(folder, durability="none") as db:
        assert ask(db) == TOTAL and by_copy(db) == TOTAL and made(db) == 1
    assert len(files_of(folder)) == 3 and not path.exists()


@pytest.mark.parametrize("is_recognized", [True, False])
def test_damage_found_in_a_scan_removes_the_copy(
    eager: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_recognized: bool
) -> None:
    """DuckDB reads the blocks of a column later than those that describe the table."""
    text = "SELECT max(s || '') FROM t"
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("CREATE TABLE t AS SELECT md5(i::text) || md5(i || '.') AS s FROM generate_series(1, 30000) AS g(i)")
        rows = by_copy(db, text)
    [path] = files_of(tmp_path, "*.duckdb")
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)
    if not is_recognized:
        monkeypatch.setattr(results, "_OF_STORAGE", re.compile("no such text"))
    with phantomdb.open(tmp_path, durability="none") as db:
        assert ask(db, text) == rows and "checksum" in db.stats()["column_copy_error"] and not path.exists()
        assert by_copy(db, text) == rows and made(db) == 1


def test_a_copy_of_another_history_is_not_believed(folder: Path, tmp_path: Path) -> None:
    """A backup has the same id and tables, and its later commits make the copy look up to date."""
    with phantomdb.open(folder, durability="none") as db:
        db.checkpoint(tmp_path / "backup")
        assert not files_of(tmp_path / "backup")
        db.sql("DELETE FROM t WHERE id <= 5")
        by_copy(db)
    with phantomdb.open(tmp_path / "backup") as db:
        db.kv.put(b"later", b"")
    shutil.copytree(folder / "column-copies", tmp_path / "backup" / "column-copies")
    with phantomdb.open(tmp_path / "backup") as db:
        assert by_copy(db) == TOTAL


def test_repair_removes_the_column_copies(folder: Path) -> None:
    repair(folder)
    with phantomdb.open(folder) as db:
        assert not db.stats()["column_copies"]


def test_queries_succeed_when_a_file_replaces_the_folder_of_copies(folder: Path) -> None:
    shutil.rmtree(folder / "column-copies")
    (folder / "column-copies").write_text("")
    with phantomdb.open(folder) as db:
        assert ask(db) == TOTAL and "FileExistsError" in db.stats()["column_copy_error"]


def test_copies_leave_the_last_room_of_a_disk_to_the_rows(
    db: phantomdb.Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(files, "RESERVE_BYTES", 1 << 62)
        patch.setattr(files, "RESERVE_SHARE", 2.1)
        db.queries.copies.tend(saves=False)
        assert ways(db) == ["rows of t"] and not files_of(tmp_path / "db")
        assert db.stats()["column_copy_error"].startswith("NoRoom")
    assert by_copy(db) == TOTAL


FULL = """
import resource, sys
import phantomdb
from phantomdb.query.executors.copies import manager, making
from phantomdb.query.executors.vector import results
making.SMALL_BYTES, making.WAIT_S, manager.SCANS, manager.VARIED_SCANS, manager.MOST_SCANS = -1, 600, 1, 1, 1
with phantomdb.open(sys.argv[1]) as db:
    def ask():
        assert db.sql("SELECT count(*), sum(a) FROM t").fetchall() == [(20_000, 20_000)]
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, limits[1]))
    ask(), ask()
    assert not db.stats()["column_copies"] and db.stats()["column_copy_error"]
    resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    ask()
    assert db.stats()["column_copies"], db.stats()["column_copy_error"]
"""


def test_queries_succeed_when_writing_a_copy_fails(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db:
        fill(db, 20_000)
    run = subprocess.run(
        [sys.executable, "-c", FULL, str(tmp_path / "db")], capture_output=True, text=True, check=False
    )
    assert run.returncode == 0, run.stderr
    assert len(files_of(tmp_path / "db")) == 2


@pytest.mark.usefixtures("eager")
def test_a_crash_at_any_step_leaves_right_answers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The folder as it is before and after each step is what a killed program leaves."""
    home, images = tmp_path / "db", list[tuple[Path, list[Any]]]()
    expected = [TOTAL]
    monkeypatch.setattr(files.CopyFolder, "_origin", lambda _: ())  # an image counts as the same folder

    def with_images(step: Callable[..., Any]) -> Callable[..., Any]:
        def run(*arguments: Any) -> Any:
            result = step(*arguments)
            images.append((shutil.copytree(home, tmp_path / str(len(images))), expected[0]))
            return result

        return run

    with phantomdb.open(home, durability="none", log_segment_bytes=1 << 18) as db, monkeypatch.context() as patch:
        fill(db)
        for owner, name in (
            (DuckConnection, "execute"),
            (files.CopyFolder, "withdraw"),
            (files.CopyFolder, "describe"),
        ):
            patch.setattr(owner, name, with_images(getattr(owner, name)))
        assert ask(db) == TOTAL
        for number in (1, 2):
            db.sql(f"UPDATE t SET a = a + 1 WHERE id <= 10; DELETE FROM t WHERE id = {100 + number}")
            expected[0] = [(ROWS - number, ROWS + 9 * number)]
            assert ask(db) == expected[0]
            db.queries.copies.tend(saves=True)
    kept = 0
    for image, rows in images:
        with phantomdb.open(image, durability="none") as db:
            assert by_copy(db) == rows
            kept += made(db) == 0
        assert len(files_of(image)) == 2
    assert len(images) == 14 and kept == 3


MEMORY = """
import sys
import phantomdb
from phantomdb.query.executors.copies import making
from phantomdb.query.executors.vector import results

def now_and_peak():
    lines = open("/proc/self/status").read().splitlines()
    return [int(line.split()[1]) << 10 for name in ("VmRSS", "VmHWM") for line in lines if line.startswith(name)]

making.WAIT_S = 600
with phantomdb.open(sys.argv[1], query_memory_bytes=64 << 20, block_cache_bytes=8 << 20, durability="none") as db:
    query = "SELECT a % 7, count(*), max(c) FROM t {} GROUP BY 1"
    db.sql(query.format("WHERE id < 9000")).fetchall()                       # loads what there is to load
    open("/proc/self/clear_refs", "w").write("5")                            # the peak is what is taken now
    before, _ = now_and_peak()
    for _ in range(3):                                                       # rows; the copy is made; the copy
        assert sum(row[1] for row in db.sql(query.format(""))) == 3_000_000
    assert db.stats()["column_copies"], db.stats()["column_copy_error"]
    print(now_and_peak()[1] - before)
"""


@pytest.mark.long
def test_a_large_table_is_copied_in_bounded_memory(tmp_path: Path) -> None:
    """It has 400 MB as Arrow."""
    import pyarrow as pa
    import pyarrow.compute as pc

    def batch(start: int) -> pa.RecordBatch:
        ids = pa.array(range(start, start + 100_000))
        return pa.record_batch({"id": ids, "a": ids, "c": pc.utf8_rpad(ids.cast(pa.string()), 100, "x")})

    with phantomdb.open(tmp_path / "db", durability="none") as db:
        db.sql("CREATE TABLE t (id bigint PRIMARY KEY, a bigint, c text)")
        db.load("t", pa.RecordBatchReader.from_batches(batch(0).schema, map(batch, range(0, 3_000_000, 100_000))))
    run = subprocess.run(
        [sys.executable, "-c", MEMORY, str(tmp_path / "db")], capture_output=True, text=True, check=False
    )
    assert run.returncode == 0, run.stderr
    assert int(run.stdout) < 250 << 20


@pytest.mark.usefixtures("eager")
@pytest.mark.parametrize("name", ["what?", "back\\slash", "two\nlines"])
def test_a_folder_that_duckdb_cannot_name_has_temporary_copies(tmp_path: Path, name: str) -> None:
    (tmp_path / name).mkdir()
    (tmp_path / "link").symlink_to(name)
    with phantomdb.open(tmp_path / "link" / "db", durability="none") as db:
        fill(db)
        assert by_copy(db) == TOTAL and db.stats()["column_copies"][0]["place"] == "temporary file"
