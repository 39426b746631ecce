"""What format 8 stores to keep strangers out: the API keys in backups, and the names of dropped users."""

from __future__ import annotations

import tarfile
from pathlib import Path

import httpx
import pytest

import phantomdb
from phantomdb.backups.archive import Archive
from phantomdb.backups.places import Folder
from phantomdb.backups.restore import restore
from phantomdb.server import application
from tests.support.paths import TESTS
from tests.support.postgresql.wire import served, user_of
from tests.support.server.served import web_server

pytestmark = pytest.mark.slow


@pytest.fixture
def sample(tmp_path: Path) -> Path:
    with tarfile.open(TESTS / "samples" / "closed-format-8.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    restore(Folder(str(tmp_path / "backups")), tmp_path / "restored")
    return tmp_path


def status(client: httpx.Client, **headers: str) -> int:
    return client.post("/sql", json={"sql": "SELECT 1"}, headers=headers).status_code


def test_a_database_from_the_stored_backups_asks_for_its_key(sample: Path) -> None:
    with phantomdb.open(sample / "restored") as db, web_server(application(db)) as client:
        assert [status(client), status(client, authorization=f"Bearer {(sample / 'key').read_text()}")] == [401, 200]


def test_the_stored_claim_has_the_age_of_its_base(sample: Path) -> None:
    archive = Archive(Folder(str(sample / "backups")))
    [owner] = archive.histories.values()
    assert [*owner.ages] == [base.end for base in archive.contents(owner.history).bases]


@pytest.mark.parametrize("folder", ["db", "restored"])
def test_a_stored_dropped_user_is_not_taken_for_the_admin(sample: Path, folder: str) -> None:
    (sample / folder / "keys.json").unlink()
    with phantomdb.open(sample / folder) as db, served(db) as port:
        assert 'role "ada"' in user_of(port, user="ada")
