"""Single backups, sound or damaged, and databases as they were at a moment."""

from __future__ import annotations

import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.cli.app import app
from phantomdb.core.errors import CorruptionError, FileAlreadyExists, InvalidArgument, SnapshotTooOld
from phantomdb.core.storage.timestamps import LOGICAL_BITS


def run(*arguments: Any) -> str:
    done = CliRunner().invoke(app, [str(one) for one in arguments])
    assert done.exit_code == 0, (done.output, done.exception)
    return done.output


def links(folder: Path) -> dict[str, int]:
    return {path.name: path.stat().st_nlink for path in folder.iterdir() if path.suffix in (".table", ".values")}


def damage(file: Path) -> None:
    data = bytearray(file.read_bytes())
    data[len(data) // 3] ^= 1
    file.write_bytes(data)


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    with phantomdb.open(tmp_path / "db", value_threshold_bytes=64, retention_s=100) as db:
        db.kv.put(b"a", bytes(range(256)) * 4)
    return tmp_path / "db"


def test_a_backup_and_its_restore_share_no_sector_but_a_copy_does(folder: Path, tmp_path: Path) -> None:
    run("backup", folder, tmp_path / "backup")
    run("restore", tmp_path / "backup", tmp_path / "restored")
    assert [*links(tmp_path / "backup").values()] == [1, 1]
    run("copy", folder, tmp_path / "copy")
    assert [*links(tmp_path / "copy").values()] == [2, 2]


@pytest.mark.parametrize("kind", ["*.table", "*.values"])
def test_a_damaged_database_gives_no_backup(folder: Path, tmp_path: Path, kind: str) -> None:
    with phantomdb.open(folder) as db:
        damage(*folder.glob(kind))
        with pytest.raises(CorruptionError, match="nothing was copied"):
            db.checkpoint(tmp_path / "backup")
    assert [*(tmp_path / "backup").iterdir()] == []


@pytest.mark.parametrize("harm", [damage, lambda file: file.write_bytes(file.read_bytes()[:-3])], ids=["bit", "cut"])
@pytest.mark.parametrize("kind", ["*.table", "*.values", "MANIFEST-*", "OPTIONS"])
@pytest.mark.parametrize("has_time", [False, True])
def test_a_damaged_backup_is_not_restored(folder: Path, tmp_path: Path, kind: str, harm: Any, has_time: bool) -> None:
    with phantomdb.open(folder) as db:
        at = ["--at", datetime.now(UTC).isoformat()] if has_time else []
        db.kv.put(b"later", b"")
        db.checkpoint(tmp_path / "backup")
    harm(max((tmp_path / "backup").glob(kind)))
    done = CliRunner().invoke(app, ["restore", str(tmp_path / "backup"), str(tmp_path / "new"), *at])
    assert isinstance(done.exception, CorruptionError) and [*tmp_path.glob("new/*")] == []


def test_the_next_backup_shares_only_sound_files_that_are_not_the_databases(folder: Path, tmp_path: Path) -> None:
    first, second, third = (tmp_path / name for name in "123")
    run("copy", folder, tmp_path / "linked")
    run("backup", folder, first, "--since", tmp_path / "linked")
    assert {*links(first).values()} == {1}
    [name] = (name for name in links(first) if name.endswith(".values"))
    with phantomdb.open(folder) as db:
        db.kv.put(b"b", b"2" * 1000)
        db.checkpoint(second, since=first)
        damage(second / name)
        db.checkpoint(third, since=second)
    assert links(first)[name] == 2 and links(third)[name] == 1
    with phantomdb.open(third, read_only=True) as copy:
        assert dict(copy.kv.scan()) == {b"a": bytes(range(256)) * 4, b"b": b"2" * 1000}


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
