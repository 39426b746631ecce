"""Databases in folders that may not be written, or that are only to be read."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import DatabaseLocked, FileMissing, ReadOnlyDatabase

READ = """
import os, sys, uuid, phantomdb, phantomdb.core.storage.read_only      # while it may read Python's own files
phantomdb.open(":memory:").sql("SELECT n, count(*) FROM generate_series(1, 2) AS s (n) GROUP BY n").fetchall()
if os.geteuid() == 0:
    os.setgid(65534), os.setuid(65534)
db = phantomdb.open(sys.argv[1])
print(db.sql("SELECT count(*), max(name) FROM item").fetchone(), db.kv.get(b"large") == b"x" * 10_000, db.path)
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    path = tmp_path / "data"
    with phantomdb.open(path) as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
        db.sql("INSERT INTO item VALUES (1, 'cup')")
        db.kv.put(b"large", b"x" * 10_000)
        db.flush()
        db.sql("INSERT INTO item VALUES (2, 'pot')")
        db.store.abandon()  # the log has the rest
    return path


def contents(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


@pytest.mark.slow
def test_reading_changes_nothing(folder: Path) -> None:
    before = contents(folder)
    with phantomdb.open(folder, read_only=True) as db:
        assert db.sql("SELECT id FROM item ORDER BY id").fetchall() == [(1,), (2,)] and db.path == str(folder)
        changes = (
            lambda: db.sql("INSERT INTO item VALUES (3, 'pan')"),
            lambda: db.kv.put(b"a", b"b"),
            lambda: db.collection("thing").insert_one({}),
            lambda: db.sql("CREATE TABLE other (id integer)"),
        )
        for change in changes:
            with pytest.raises(ReadOnlyDatabase):
                change()
        program = "import sys, phantomdb; phantomdb.open(sys.argv[1], read_only=True)"
        other = subprocess.run([sys.executable, "-c", program, folder], check=False)
        assert other.returncode == 0
    assert contents(folder) == before
    with phantomdb.open(folder) as db:
        db.sql("INSERT INTO item VALUES (3, 'pan')")


@pytest.mark.slow
def test_a_folder_of_another_user_can_be_read(folder: Path) -> None:
    with tempfile.TemporaryDirectory(dir="/tmp") as public:  # each start of pytest makes its own folders private
        copy = shutil.copytree(folder, Path(public, "data"))
        for path in (copy.parent, copy, *copy.iterdir()):
            path.chmod(0o555 if path.is_dir() else 0o444)
        done = subprocess.run([sys.executable, "-c", READ, copy], capture_output=True, text=True, check=False)
    assert done.stdout == f"(2, 'pot') True {copy}\n", done.stderr


def test_a_writer_keeps_read_only_openers_out(folder: Path, tmp_path: Path) -> None:
    program = "import sys, phantomdb; db = phantomdb.open(sys.argv[1]); print(1, flush=True); sys.stdin.read()"
    with subprocess.Popen(
        [sys.executable, "-c", program, folder], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None and process.stdout.readline() == b"1\n"
        with pytest.raises(DatabaseLocked):
            phantomdb.open(folder, read_only=True)
    with pytest.raises(FileMissing):
        phantomdb.open(tmp_path / "nothing", read_only=True)


@pytest.mark.parametrize("can_lock", [True, False])
def test_a_checkpoint_is_read_without_ever_being_opened_for_writing(
    folder: Path, tmp_path: Path, can_lock: bool
) -> None:
    copy = tmp_path / "copy"
    with phantomdb.open(folder) as db:
        db.checkpoint(copy)
    assert not (copy / "LOCK").exists()
    if not can_lock:  # as on a disk that cannot be written
        (copy / "LOCK").symlink_to(tmp_path / "no folder" / "LOCK")
    for _ in range(2):
        with phantomdb.open(copy, read_only=True) as db:
            assert db.sql("SELECT count(*) FROM item").scalar() == 2


def test_a_checkpoint_of_a_read_only_database_outlives_it(tmp_path: Path) -> None:
    """The original has a table, a value file and a log, as after a kill."""
    original, copy = tmp_path / "original", tmp_path / "copy"
    with phantomdb.open(tmp_path / "db", log_segment_bytes=65536) as db:
        db.kv.write({b"table": b"1", b"large": b"x" * 10_000})
        db.flush()
        db.kv.write({b"log": b"2", b"large in log": b"y" * 10_000})
        shutil.copytree(tmp_path / "db", original, ignore=shutil.ignore_patterns("LOCK"))
    with phantomdb.open(original, read_only=True) as db:
        pairs = list(db.kv.scan())
        db.checkpoint(copy)
    shutil.rmtree(original)
    with phantomdb.open(copy) as db:
        assert list(db.kv.scan()) == pairs and len(pairs) == 4
