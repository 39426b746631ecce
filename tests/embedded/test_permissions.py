"""A database, its copies and its backups are for their owner alone."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.restore import restore
from phantomdb.core.storage.building import building
from phantomdb.core.storage.store_files import as_file_system
from tests.support.backups import back_up

NOBODY = 65534
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a folder to somebody else")


@pytest.fixture(autouse=True)
def careless_umask():
    before = os.umask(0)
    yield
    os.umask(before)


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


def file_modes(folder: Path) -> set[int]:
    return {mode(path) for path in folder.iterdir()}


def fill(db):
    db.sql("CREATE TABLE patient AS SELECT repeat(md5('Ada'), 10000) AS name; CREATE USER app PASSWORD 'secret'")
    db.flush()


@pytest.mark.parametrize("opened", [phantomdb.open, pytest.param(phantomdb.connect, marks=pytest.mark.slow)])
def test_a_new_database_is_private(tmp_path, opened):
    with opened(tmp_path / "db") as db:
        fill(db)
        assert mode(tmp_path / "db") == 0o700 and not any(one & 0o077 for one in file_modes(tmp_path / "db"))


def test_in_a_folder_of_its_user_the_files_are_private(tmp_path):
    (tmp_path / "db").mkdir(0o755)
    with phantomdb.open(tmp_path / "db") as db:
        fill(db)
        assert (mode(tmp_path / "db"), file_modes(tmp_path / "db")) == (0o755, {0o600})


@pytest.mark.slow
def test_copies_are_private_even_if_their_original_is_not(tmp_path):
    for folder in ("existing", "archive"):
        (tmp_path / folder).mkdir()
    with phantomdb.open(tmp_path / "db") as db:
        fill(db)
        for path in (tmp_path / "db", *(tmp_path / "db").iterdir()):
            path.chmod(0o755)
        db.checkpoint(tmp_path / "new")
        db.copy(tmp_path / "existing").close()
        restore_as_of(db, tmp_path / "earlier", db.timestamp)
        back_up(db, Folder(str(tmp_path / "archive")))
    restore(Folder(str(tmp_path / "archive")), tmp_path / "restored")
    assert {mode(tmp_path / folder) for folder in ("new", "existing", "earlier", "restored")} == {0o700}
    assert file_modes(tmp_path / "archive") == {0o600}


def test_a_folder_is_private_before_its_first_file(tmp_path):
    (tmp_path / "built").mkdir()
    with building(as_file_system(None), str(tmp_path / "built")):
        assert mode(tmp_path / "built") == 0o700


@as_root
def test_what_root_writes_for_another_user_stays_readable_for_that_user(tmp_path):
    for folder in (tmp_path / "db", tmp_path / "archive"):
        folder.mkdir(0o700)
        os.chown(folder, NOBODY, NOBODY)
    with phantomdb.open(tmp_path / "db") as db:
        fill(db)
        back_up(db, Folder(str(tmp_path / "archive")))
    assert {mode(path) for path in (tmp_path / "db").iterdir() if path.name != "LOCK"} == {0o644}
    assert {path.stat().st_uid for path in (tmp_path / "archive").iterdir()} == {NOBODY}


def test_a_folder_that_stays_open_is_named(tmp_path, monkeypatch, caplog):
    def refuse(*_):
        raise PermissionError(errno.EPERM, "Operation not permitted")

    (tmp_path / "shared").mkdir()
    monkeypatch.setattr(os, "chmod", refuse)
    with phantomdb.open(":memory:") as db:
        db.checkpoint(tmp_path / "shared")
    assert f"other users may read the database in {tmp_path}/shared" in caplog.text
