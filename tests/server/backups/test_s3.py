"""Backups in a real S3 server on loopback: SeaweedFS."""

from __future__ import annotations

import json
import random
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from datetime import UTC, datetime
from pathlib import Path

import httpx
import pytest

import phantomdb
from phantomdb.backups.contents import Contents
from phantomdb.backups.places import place_at
from phantomdb.backups.restore import restore
from phantomdb.backups.writer import Writer
from phantomdb.core.errors import StorageError
from phantomdb.server.listening import reserve
from tests.support.installing import program
from tests.support.server.served import serving
from tests.support.waiting import until

pytestmark = pytest.mark.long
KEY, SECRET = "backups", "only-for-this-test"


@pytest.fixture(scope="module")
def ports() -> Iterator[dict[str, int]]:
    with ExitStack() as stack:
        yield {
            f"{part}.port{more}": stack.enter_context(reserve("127.0.0.1")).getsockname()[1]
            for part in ("master", "volume", "filer", "s3")
            for more in ("", ".grpc")
        }


@pytest.fixture(scope="module")
def port(tmp_path_factory: pytest.TempPathFactory, ports: dict[str, int]) -> Iterator[int]:
    """Of a server with the bucket `backups`."""
    folder = tmp_path_factory.mktemp("weed")
    (folder / "s3.json").write_text(
        json.dumps(
            {
                "identities": [
                    {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
                ]
            }
        )
    )
    with (
        pytest.MonkeyPatch.context() as patch,
        (folder / "log").open("w") as log,
        subprocess.Popen(
            [
                program("weed", "seaweedfs"),
                "server",
                f"-dir={folder}",
                "-ip=127.0.0.1",
                "-ip.bind=127.0.0.1",
                "-master.telemetry=false",
                "-s3",
                "-s3.config=s3.json",
                "-s3.port.iceberg=0",
                "-master.volumeSizeLimitMB=64",
                "-volume.max=40",
                "-filer.localSocket=filer.sock",
                "-s3.localSocket=s3.sock",
                "-master.electionTimeout=1s",
                *(f"-{name}={number}" for name, number in ports.items()),
            ],
            cwd=folder,
            stdout=log,
            stderr=log,
        ) as weed,
    ):
        for name, value in {
            "ACCESS_KEY_ID": KEY,
            "SECRET_ACCESS_KEY": SECRET,
            "SESSION_TOKEN": "",
            "EC2_METADATA_DISABLED": "true",
        }.items():
            patch.setenv(f"AWS_{name}", value)
        from pyarrow import fs

        def has_bucket() -> bool:
            assert weed.poll() is None, (folder / "log").read_text()
            with suppress(OSError):
                socket.create_connection(("127.0.0.1", ports["s3.port"])).close()
                fs.S3FileSystem(
                    access_key=KEY,
                    secret_key=SECRET,
                    region="us-east-1",
                    allow_bucket_creation=True,
                    endpoint_override=f"http://127.0.0.1:{ports['s3.port']}",
                ).create_dir("backups")
                return True
            return False

        try:
            until(has_bucket)
            yield ports["s3.port"]
        finally:
            weed.kill()


def url(port: int, folder: str) -> str:
    return f"s3://backups/{folder}?endpoint=http://127.0.0.1:{port}&region=us-east-1"


class Cutter:
    """A relay that cuts each connection once it has sent `most` bytes."""

    def __init__(self, port: int) -> None:
        self._listener, self._target = socket.create_server(("127.0.0.1", 0)), port
        self.port, self.most, self.cuts = self._listener.getsockname()[1], 1 << 60, 0
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                threading.Thread(target=self._relay, args=(client,), daemon=True).start()

    def _relay(self, client: socket.socket) -> None:
        with client, socket.create_connection(("127.0.0.1", self._target)) as server:
            threading.Thread(target=self._pass, args=(server, client), daemon=True).start()
            self._pass(client, server)

    def _pass(self, source: socket.socket, target: socket.socket) -> None:
        sent = 0
        with suppress(OSError):
            while data := source.recv(1 << 14):
                if (sent := sent + len(data)) > self.most:
                    self.cuts += 1
                    break
                target.sendall(data)
        for one in (source, target):
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()


def test_uploads_that_break_off_leave_the_last_good_state(port: int, tmp_path: Path) -> None:
    large = random.Random(1).randbytes(500_000)
    direct = place_at(url(port, "cut"))
    with closing(Cutter(port)) as cutter, phantomdb.open(tmp_path / "db") as db:
        place = place_at(url(cutter.port, "cut"))
        db.kv.put(b"old", large)
        with closing(Writer(db.store, place)) as writer:
            writer.add_base()
            db.kv.put(b"small", b"")
            cutter.most = 200_000
            with pytest.raises(StorageError):
                writer.add_base()
        with closing(Writer(db.store, place)) as writer:
            db.kv.put(b"new", large)
            with pytest.raises(StorageError):
                writer.add_changes()
        assert cutter.cuts >= 2 and len(Contents(direct.sizes()).bases) == 1
        restore(direct, tmp_path / "before")
        cutter.most = 1 << 60
        with closing(Writer(db.store, place, keep_s=0)) as writer:
            writer.add_base()
            writer.remove_outdated()
    assert len(direct.sizes()) == 3
    restore(direct, tmp_path / "after")
    with phantomdb.open(tmp_path / "before") as before, phantomdb.open(tmp_path / "after") as after:
        assert dict(before.kv.scan()) == {b"old": large, b"small": b""}
        assert dict(after.kv.scan()) == {b"old": large, b"small": b"", b"new": large}


def test_a_server_that_is_killed_comes_back_from_its_bucket(port: int, tmp_path: Path) -> None:
    with (
        serving(tmp_path / "db", "--backup-to", url(port, "a/b"), "--backup-changes-s", "0.1") as (_, address),
        httpx.Client(base_url=address, timeout=60) as client,
    ):
        until(lambda: client.get("/backups").json()["bases"])
        client.post("/sql", json={"sql": "CREATE TABLE t AS SELECT 1 AS n"}).raise_for_status()
        moment = datetime.now(UTC)
        client.post("/sql", json={"sql": "DROP TABLE t"}).raise_for_status()
        until(lambda: datetime.fromisoformat(client.get("/backups").json()["spans"][-1]["last"]) > moment)
    subprocess.run(
        [
            sys.executable,
            "-m",
            "phantomdb.cli",
            "restore",
            url(port, "a/b"),
            tmp_path / "new",
            "--at",
            moment.isoformat(),
        ],
        check=True,
    )
    with phantomdb.open(tmp_path / "new") as db:
        assert db.sql("SELECT n FROM t").fetchall() == [(1,)]


def test_a_wrong_secret_is_named_as_a_refusal(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    with pytest.raises(StorageError, match="cannot list s3://backups/x"):
        place_at(url(port, "x")).sizes()
