"""A restored database asks for the keys of its original."""

from __future__ import annotations

import shutil
from contextlib import closing
from pathlib import Path

import pytest
from typer.testing import CliRunner

import phantomdb
from phantomdb.backups.archive import assign
from phantomdb.backups.places import Folder
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.restore import restore
from phantomdb.backups.writer import Writer
from phantomdb.cli.app import app
from phantomdb.query.roles import Role
from phantomdb.server import ServerOptions, application, keys
from phantomdb.server.admission.admission import Admission
from tests.support.backups import back_up
from tests.support.cluster.servers import Nearby
from tests.support.waiting import until


def command(*words):
    result = CliRunner().invoke(app, list(map(str, words)))
    if result.exception:
        raise result.exception
    return " ".join(result.output.split())


def admitted(folder: Path, **options) -> list[str] | None:
    """The names of the keys that a server of the folder takes. None: it asks for none."""
    with closing(Admission.of_folder(folder, ServerOptions(**options))) as admission:
        return admission.keys.names() if admission.keys.requires_key else None


@pytest.fixture
def db(tmp_path):
    with phantomdb.open(tmp_path / "db") as opened:
        opened.sql("CREATE TABLE patient AS SELECT 'Ada' AS name")
        yield opened


@pytest.fixture
def place(tmp_path):
    return Folder(str(tmp_path / "archive"))


def by_commands(db, target):
    db.close()
    command("backup", db.path, target.with_name("backup"))
    command("restore", target.with_name("backup"), target)


def by_connect(db, target):
    db.close()
    with phantomdb.connect(db.path) as remote:
        remote.copy(target).close()


def by_memory(db, target):
    with db.copy() as copy:
        copy.checkpoint(target)


def by_archive(db, target):
    back_up(db, place := Folder(str(target.with_name("archive"))))
    restore(place, target)


WAYS = {
    "checkpoint": lambda db, target: db.checkpoint(target),
    "earlier copy": lambda db, target: db.copy(target, as_of=db.timestamp).close(),
    "point in time": lambda db, target: restore_as_of(db, target, db.timestamp),
    "commands": by_commands,
    "connect": by_connect,
    "memory": by_memory,
    "archive": by_archive,
}


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("names", [None, [], ["web"]])
def test_every_copy_has_the_keys(db, tmp_path, way, names):
    if names is not None:
        keys.add(tmp_path / "db", "web", Role.READER)
    if names == []:
        keys.remove(tmp_path / "db", "web")
    WAYS[way](db, tmp_path / "new")
    assert admitted(tmp_path / "new") == names


@pytest.mark.slow
@pytest.mark.parametrize("way", ["checkpoint", "archive"])
def test_keys_in_a_folder_of_their_own_go_along(db, tmp_path, way):
    for folder in ("secrets", "empty"):
        (tmp_path / folder).mkdir()
    keys.add(tmp_path / "secrets", "web", Role.READER)
    with closing(application(db, ServerOptions(keys_folder=str(tmp_path / "secrets"))).state.lifetime):
        WAYS[way](db, tmp_path / "new")
    assert admitted(tmp_path / "new") == ["web"]
    assert admitted(tmp_path / "new", keys_folder=str(tmp_path / "empty")) == []


@pytest.mark.slow
def test_an_earlier_point_in_time_gets_the_newest_keys(db, place, tmp_path):
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.sql("INSERT INTO patient VALUES ('Bo')")
        earlier = db.timestamp
        for name in ("leaked", "web"):
            keys.add(tmp_path / "db", name, Role.READER)
        writer.add_changes()
        keys.remove(tmp_path / "db", "leaked")
        writer.add_changes()  # without a commit
    assign(place, "0123456789abcdef")
    restore(place, tmp_path / "new", earlier)
    assert admitted(tmp_path / "new") == ["web"]


def test_without_the_claim_a_restore_admits_nobody(db, place, tmp_path):
    back_up(db, place)
    keys.add(tmp_path / "db", "web", Role.READER)
    back_up(db, place)  # which writes nothing but the claim
    for claim in Path(place.name).glob("*-claim-*"):
        claim.unlink()
    assert "admits nobody" in command("restore", place.name, tmp_path / "new")
    assert admitted(tmp_path / "new") == []


def test_a_copy_that_fails_leaves_no_keys_behind(db, tmp_path, monkeypatch):
    keys.add(tmp_path / "db", "web", Role.READER)
    monkeypatch.setattr("phantomdb.core.storage.copying.begin_history", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        db.checkpoint(tmp_path / "new")
    assert list((tmp_path / "new").iterdir()) == []


@pytest.mark.slow
def test_a_cluster_without_keys_refuses_a_backup_that_has_some(db, tmp_path):
    key = keys.add(tmp_path / "db", "operator", Role.ADMIN)
    db.checkpoint(tmp_path / "backup")
    with closing(Nearby(tmp_path / "1")) as first, closing(Nearby(tmp_path / "2", first.address)):
        with pytest.raises(phantomdb.errors.InvalidArgument, match="this cluster has none"):
            command("restore", tmp_path / "backup", f"phantomdb://{first.address}")
        shutil.copy(tmp_path / "backup" / keys.FILE_NAME, tmp_path / "1")
        until(lambda: admitted(tmp_path / "2") == ["operator"])
        command("restore", tmp_path / "backup", f"phantomdb://{key}@{first.address}")
        assert first.host.database.sql("TABLE patient").fetchall() == [("Ada",)]
