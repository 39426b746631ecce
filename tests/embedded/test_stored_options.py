"""Stored options in copies, commands and second openings."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

import phantomdb
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.options import STORED

MIB = 1 << 20
NAMED = {
    "block_bytes": 1024,
    "compression": "none",
    "value_threshold_bytes": 100,
    "value_file_bytes": MIB,
    "table_bytes": MIB,
    "level_ratio": 4,
    "level_count": 12,
    "retention_s": 86400,
    "consumer_lag_bytes": MIB,
    "sweep_interval_s": 0,
}


def stored(folder: Path, **options: object) -> dict[str, object]:
    with phantomdb.open(folder, **options) as db:
        assert db.stats()["options"] == {name: getattr(db.options, name) for name in STORED}
        return dict(db.stats()["options"])


def command(*words: object) -> None:
    subprocess.run([sys.executable, "-m", "phantomdb.cli", *map(str, words)], check=True, capture_output=True)


@pytest.mark.slow
@pytest.mark.heavy
def test_copies_and_commands_keep_stored_options(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "data", **NAMED) as db:
        db.kv.put(b"a", b"1")
        restore_as_of(db, tmp_path / "earlier", db.timestamp)
    command("shell", tmp_path / "data", "-c", "CREATE TABLE item (id integer)")
    command("backup", tmp_path / "data", tmp_path / "backup")
    command("restore", tmp_path / "backup", tmp_path / "restored")
    for name in ("data", "earlier", "backup", "restored"):
        assert stored(tmp_path / name) == NAMED


def test_a_second_open_may_name_what_is_stored(tmp_path: Path) -> None:
    stored(tmp_path, retention_s=500)
    with phantomdb.open(tmp_path):
        assert stored(tmp_path, retention_s=500)["retention_s"] == 500
        with pytest.raises(InvalidArgument, match="other options"):
            phantomdb.open(tmp_path, retention_s=60.0)


def test_queries_run_where_the_system_has_no_temporary_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path / "missing"))
    with phantomdb.open(tmp_path / "data") as db:
        assert db.options.temporary_folder == os.fspath(tmp_path / "data")
        db.sql("SET phantomdb.executor = 'vector'")
        assert db.sql("SELECT count(*) FROM generate_series(1, 10)").fetchall() == [(10,)]
    assert not list((tmp_path / "data").glob("phantomdb-*"))
