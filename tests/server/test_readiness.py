"""A server that cannot write, or cannot make its backups, says so to its probes and in its log."""

from __future__ import annotations

import errno
import logging
import math
import os
import resource
import shutil
from pathlib import Path

import httpx
import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.core.storage import writability
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.server import application
from phantomdb.server.backups import schedule
from phantomdb.server.options import ServerOptions
from phantomdb.server.run import require_own_place, require_usable
from tests.support.server.served import served, web_server
from tests.support.server.workers import with_workers
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _logged(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logging.getLogger("phantomdb.storage"), "handlers", [caplog.handler])


def probe(client: httpx.Client, path: str) -> tuple[int, str | None]:
    answer = client.get(path)
    return answer.status_code, answer.json().get("error", {}).get("code") or answer.json().get("fault")


def test_a_failed_sync_fails_both_probes(caplog: pytest.LogCaptureFixture) -> None:
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk) as db, web_server(application(db)) as client:
        db.kv.put(b"a", b"")
        disk.fail("sync", path_contains=".log", errno=errno.EIO)
        with pytest.raises(PhantomError):
            db.kv.put(b"b", b"")
        until(lambda: "writing stopped" in caplog.text)  # without being asked
        assert probe(client, "/health") == probe(client, "/ready") == (503, "cannot_write")


def test_a_disk_that_refuses_writes_fails_readiness_while_it_does(caplog: pytest.LogCaptureFixture) -> None:
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk) as db, web_server(application(db)) as client:
        disk.fail("pwrite", path_contains=".run", errno=errno.EROFS)
        assert [probe(client, path) for path in ("/ready", "/health")] == [(503, "cannot_write"), (200, None)]
        assert "cannot write" in caplog.text and probe(client, "/ready") == (200, None)


def test_a_refused_large_value_fails_readiness_for_a_while(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk) as db, web_server(application(db)) as client:
        db.kv.put(b"a", bytes(50_000))
        monkeypatch.setattr(writability, "REFUSAL_S", math.inf)
        disk.fail("pwrite", path_contains=".values", errno=errno.EFBIG)
        with pytest.raises(phantomdb.errors.StorageError):
            db.kv.put(b"b", bytes(50_000))
        db.kv.put(b"small", b"")
        until(lambda: ".values" in caplog.text)  # without being asked
        assert [probe(client, path) for path in ("/ready", "/health")] == [(503, "cannot_write"), (200, None)]
        monkeypatch.setattr(writability, "REFUSAL_S", 0)
        assert probe(client, "/ready") == (200, None) and "can write again" in caplog.text


@pytest.mark.skipif(not hasattr(resource, "prlimit"), reason="it needs Linux's prlimit()")
def test_a_refused_write_of_a_worker_fails_readiness(tmp_path: Path) -> None:
    before = "import math; from phantomdb.core.storage import writability; writability.REFUSAL_S = math.inf"
    with with_workers(tmp_path / "db", 1, before=before) as server, server.http() as client, server.postgres() as sql:
        sql.execute("CREATE TABLE file (data bytea)")
        assert probe(client, "/ready") == (200, None)
        resource.prlimit(server.process.pid, resource.RLIMIT_FSIZE, (100_000, resource.RLIM_INFINITY))
        with pytest.raises(psycopg.Error, match="too large"):
            sql.execute("INSERT INTO file VALUES (%s)", [os.urandom(200_000)])
        assert probe(client, "/ready") == (503, "cannot_write")


def test_a_removed_folder_fails_both_probes(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "db") as db, web_server(application(db)) as client:
        shutil.rmtree(tmp_path / "db")
        until(lambda: probe(client, "/health") == probe(client, "/ready") == (503, "cannot_write"))


@pytest.mark.parametrize("place", ["unmounted/backups", "file", "file/backups"])
def test_a_server_does_not_start_with_a_folder_that_takes_no_backups(tmp_path: Path, place: str) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(InvalidArgument, match="--backup-to: cannot write"):
        require_usable(ServerOptions(backup_to=str(tmp_path / place)))


def test_a_server_does_not_start_with_the_backups_of_another_database(tmp_path: Path) -> None:
    options = ServerOptions(backup_to=str(tmp_path / "b"))
    with phantomdb.open(tmp_path / "own") as own, phantomdb.open(tmp_path / "other") as other:
        require_own_place(other.store, options)  # it is empty
        with web_server(application(own, options)) as client:
            until(lambda: client.get("/backups").json()["bases"])
        require_own_place(own.store, options)
        with pytest.raises(InvalidArgument, match="another database.*backups assign"):
            require_own_place(other.store, options)


def test_backups_that_fail_are_named_and_then_fail_readiness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk = tmp_path / "disk"
    monkeypatch.setattr(schedule, "CHECK_EVERY", 10**6)
    with served("CREATE TABLE t (id int)", backup_to=str(disk / "b"), backup_changes_s=0.05) as client:
        until(lambda: probe(client, "/ready") == (503, "backups_fail"))  # there has never been one
        disk.mkdir()
        until(lambda: probe(client, "/ready") == (200, None))
        monkeypatch.setattr(schedule.Writer, "needs_check", lambda _: False)
        disk.rename(tmp_path / "away")
        client.sql("INSERT INTO t VALUES (1)")
        until(lambda: probe(client, "/ready") == (200, "backups_fail"))
        monkeypatch.setattr(schedule, "CHECK_EVERY", 1)
        until(lambda: probe(client, "/ready") == (503, "backups_fail"))
        assert probe(client, "/health") == (200, None)
        (tmp_path / "away").rename(disk)
        until(lambda: probe(client, "/ready") == (200, None))
