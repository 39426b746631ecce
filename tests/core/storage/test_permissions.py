"""A copy is as private as its original."""

from __future__ import annotations

import errno
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.backups.point_in_time import restore_as_of
from phantomdb.core.storage.building import building
from phantomdb.core.storage.store_files import as_file_system
from phantomdb.server.backups.schedule import Schedule
from phantomdb.server.options import ServerOptions


@pytest.fixture
def top() -> Iterator[Path]:
    """A folder that every user can reach, unlike pytest's."""
    before = os.umask(0o022)
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        os.chmod(folder, 0o755)
        yield Path(folder)
    os.umask(before)


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "own", "expected"),
    [
        ("home/db", 0o700, 0o700),
        ("home/db", 0o750, 0o750),
        ("home/db", 0o755, 0o755),
        ("home", 0o700, 0o700),
        ("home/db/CURRENT", 0o600, 0o700),
    ],
)
def test_copies_have_no_more_readers_than_their_original(top: Path, name: str, own: int, expected: int) -> None:
    for folder in ("home", "existing", "archive"):
        (top / folder).mkdir()
    with phantomdb.open(top / "home/db") as db:
        db.sql("CREATE TABLE patient AS SELECT 'Ada' AS name")
        (top / name).chmod(own)
        db.checkpoint(top / "new")
        db.copy(top / "existing").close()
        restore_as_of(db, top / "earlier", db.timestamp)
        Schedule(db.store, ServerOptions(backup_to=str(top / "archive")), None).place.write("rows", b"Ada")
    with phantomdb.open(top / "new", read_only=True) as backup:
        backup.checkpoint(top / "restored")
    assert [mode(top / folder) for folder in ("new", "existing", "earlier", "restored")] == [expected] * 4
    assert mode(top / "archive/rows") == expected & 0o666


def test_without_an_original_on_disk_a_folder_is_private_from_its_start(top: Path) -> None:
    with building(as_file_system(None), str(top / "built")):
        assert mode(top / "built") == 0o700
    with phantomdb.open(":memory:") as db:
        db.checkpoint(top / "saved")
    assert mode(top / "saved") == 0o700


def test_a_folder_that_stays_open_is_named(
    top: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def refuse(*_: object) -> None:
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "chmod", refuse)
    with phantomdb.open(":memory:") as db:
        db.checkpoint(top / "shared")
    assert f"other users may read the database in {top}/shared" in caplog.text
