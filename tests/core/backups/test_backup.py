"""Backups that share files, and databases as they were at a moment."""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.cli.app import app
from phantomdb.core.backups.point_in_time import restore_as_of
from phantomdb.core.errors import FileAlreadyExists, InvalidArgument, SnapshotTooOld
from phantomdb.core.storage.timestamps import LOGICAL_BITS

DISKS = Path("/dev/shm"), Path("/var/tmp")


@pytest.fixture
def other_disk(tmp_path: Path) -> Iterator[Path]:
    """Where hard links do not reach."""
    others = [disk for disk in DISKS if disk.exists() and disk.stat().st_dev != tmp_path.stat().st_dev]
    if not others:
        pytest.skip("all is on one disk")
    with tempfile.TemporaryDirectory(dir=others[0], prefix="phantomdb-") as folder:
        yield Path(folder)


def run(*arguments: Any) -> str:
    done = CliRunner().invoke(app, [str(one) for one in arguments])
    assert done.exit_code == 0, (done.output, done.exception)
    return done.output


def links(folder: Path) -> dict[str, int]:
    return {path.name: path.stat().st_nlink for path in folder.iterdir() if path.suffix in (".table", ".values")}


def test_the_next_backup_on_another_disk_copies_only_what_is_new(tmp_path: Path, other_disk: Path) -> None:
    with phantomdb.open(tmp_path / "db", value_threshold_bytes=64) as db:
        db.kv.put(b"a", b"1" * 1000)
    first, second, third = (other_disk / name for name in ("1", "2", "3"))
    run("backup", tmp_path / "db", first)
    before = links(first)
    assert set(before.values()) == {1}, "copied"
    with phantomdb.open(tmp_path / "db", value_threshold_bytes=64) as db:
        db.kv.put(b"b", b"2" * 1000)
        db.checkpoint(second, since=first)
        (name,) = (name for name in before if name.endswith(".values"))
        os.utime(second / name, (0, 0))  # another file that has its name and size
        db.checkpoint(third, since=second)
    assert links(first)[name] == 2 and links(third)[name] == 1
    assert {**links(second), **before}.keys() == links(second).keys() > before.keys()
    with phantomdb.open(second, read_only=True) as copy:
        assert dict(copy.kv.scan()) == {b"a": b"1" * 1000, b"b": b"2" * 1000}


def everything(db: phantomdb.Database) -> Any:
    return (db.sql("SELECT * FROM item ORDER BY id").fetchall(), db.collection("note").find_one(), dict(db.kv.scan()))


def test_restore_as_of_gives_the_database_of_that_moment(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.sql("CREATE TABLE item (id serial PRIMARY KEY, name text UNIQUE)")
        db.sql("INSERT INTO item (name) VALUES ('a'), ('b')")
        db.collection("note").insert_one({"_id": 1, "text": "x" * 10_000})
        db.kv.put(b"k", b"v")
        expected, moment = everything(db), db.timestamp
        db.sql("DELETE FROM item; ALTER TABLE item ADD COLUMN size integer; DROP TABLE note")
        db.kv.write({b"k": None, b"l": b"w"})
        db.checkpoint(tmp_path / "copy")
    with phantomdb.open(tmp_path / "copy", read_only=True) as copy:
        restore_as_of(copy, tmp_path / "then", moment)
        with pytest.raises(FileAlreadyExists):
            restore_as_of(copy, tmp_path / "then", moment)
        with pytest.raises(SnapshotTooOld):
            restore_as_of(copy, tmp_path / "never", timedelta(days=100))
        with pytest.raises(InvalidArgument, match="newest commit"):
            restore_as_of(copy, tmp_path / "never", datetime.now(UTC) + timedelta(days=1))
        assert list((tmp_path / "never").iterdir()) == []
    with phantomdb.open(tmp_path / "then") as then:
        assert everything(then) == expected
        then.sql("INSERT INTO item (name) VALUES ('c')")  # it lives on: sequences, indexes, all is whole
        assert then.verify()["index_entries"] == 3


@pytest.mark.slow
def test_the_command_takes_a_time(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db:
        db.kv.put(b"a", b"1")
        moment = db.timestamp
        while time.time() * 1000 < (moment >> LOGICAL_BITS) + 3:
            pass
        db.kv.put(b"a", b"2")
    run("backup", tmp_path / "db", tmp_path / "saved")
    between = datetime.fromtimestamp(((moment >> LOGICAL_BITS) + 1) / 1000, UTC).isoformat()
    run("restore", tmp_path / "saved", tmp_path / "back", "--at", between)
    with phantomdb.open(tmp_path / "back") as back:
        assert back.kv.get(b"a") == b"1"
    done = CliRunner().invoke(app, ["restore", str(tmp_path / "saved"), str(tmp_path / "no"), "--at", "noon"])
    assert isinstance(done.exception, InvalidArgument) and not (tmp_path / "no").exists()
