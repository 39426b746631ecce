"""An application without a lifespan, as when it is mounted: its work starts at once, and ends with the database."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from pathlib import Path

import httpx
import pytest
import uvicorn
from starlette.applications import Starlette
from starlette.routing import Mount
from typer.testing import CliRunner
from websockets import ConnectionClosed, Subprotocol
from websockets.sync.client import connect

import phantomdb
from phantomdb.cli.app import app as cli
from phantomdb.server import ServerOptions, application
from phantomdb.server.listening import listen
from tests.support.server.served import serving
from tests.support.waiting import until

UNCLOSED = """
import sys, time, phantomdb
from phantomdb.server import ServerOptions, application
db = phantomdb.open(sys.argv[1] + "/db")
app = application(db, ServerOptions(backup_to=sys.argv[1] + "/backups", backup_changes_s=3600))
while app.state.backups.age_s is None:
    time.sleep(0.01)
db.sql("CREATE TABLE t AS SELECT 7 AS n")
"""


def restored(folder: Path) -> list[tuple[int]]:
    done = CliRunner().invoke(cli, ["restore", str(folder / "backups"), str(folder / "restored")])
    assert done.exit_code == 0, done.exception
    with phantomdb.open(folder / "restored") as db:
        return db.sql("TABLE t").fetchall()


def client_of(app: Starlette) -> httpx.AsyncClient:
    transport = httpx.ASGITransport(Starlette(routes=[Mount("/db", app)]))
    return httpx.AsyncClient(transport=transport, base_url="http://localhost/db")


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2])
def test_backups_need_no_request_and_get_the_last_commit(tmp_path: Path, count: int) -> None:
    before = set(threading.enumerate())
    with phantomdb.open(tmp_path / "db") as db:
        options = ServerOptions(backup_to=str(tmp_path / "backups"), backup_changes_s=3600)
        schedules = [application(db, options).state.backups for _ in range(count)]
        until(lambda: all(one.age_s is not None for one in schedules))
        [thread] = [one for one in set(threading.enumerate()) - before if one.name == "phantomdb-backups"]
        db.sql("CREATE TABLE t AS SELECT 7 AS n")
    assert not thread.is_alive() and restored(tmp_path) == [(7,)]


@pytest.mark.slow
def test_backups_get_the_last_commit_of_a_program_that_never_closes(tmp_path: Path) -> None:
    done = subprocess.run([sys.executable, "-c", UNCLOSED, tmp_path], check=True, capture_output=True, text=True)
    assert not done.stderr and restored(tmp_path) == [(7,)]


@pytest.mark.slow
def test_an_attached_process_says_at_once_that_it_makes_no_backups(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    with serving(tmp_path / "db"), phantomdb.connect(tmp_path / "db", attach=True) as db:
        error = application(db, ServerOptions(backup_to=str(tmp_path / "backups"))).state.backups.error
        assert "makes no backups" in error and error in caplog.text


@pytest.mark.parametrize("in_loop", [True, False])
def test_closing_the_database_ends_transactions_pages_and_requests(tmp_path: Path, in_loop: bool) -> None:
    async def use(db: phantomdb.Database) -> None:
        app = application(db, ServerOptions(shutdown_timeout_s=0, request_timeout_s=3600))
        async with client_of(app) as client:
            inside = {"phantom-transaction": (await client.post("/transactions")).json()["transaction"]}
            (await client.post("/sql", json={"sql": "LOCK t"}, headers=inside)).raise_for_status()
            assert (await client.post("/sql", json={"sql": "VALUES (1), (2)", "limit": 1})).json()["next"]
            sleeping = asyncio.ensure_future(client.post("/sql", json={"sql": "SELECT pg_sleep(3600)"}))
            await asyncio.to_thread(until, lambda: len(app.state.service.working) == 2)
            if in_loop:
                db.close()
            else:
                await asyncio.to_thread(db.close)
            assert (await sleeping).status_code == (await client.get("/catalog")).status_code == 503

    before = set(threading.enumerate())
    with phantomdb.open(tmp_path) as other, phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE t (n integer)")
        asyncio.run(use(db))
        other.sql("BEGIN; LOCK t NOWAIT; COMMIT")
    assert not [one for one in set(threading.enumerate()) - before if one.name.startswith("phantomdb-request")]


def test_a_trusted_proxy_names_the_client_under_any_web_server() -> None:
    async def address(options: ServerOptions) -> str:
        async with client_of(application(db, options)) as client:
            body = {"sql": "SELECT client_addr FROM pg_stat_activity WHERE pid = pg_backend_pid()"}
            return (await client.post("/sql", json=body, headers={"x-forwarded-for": "127.0.0.9"})).json()["rows"][0][0]

    with phantomdb.open(":memory:") as db:
        assert asyncio.run(address(ServerOptions())) == "127.0.0.1"
        assert asyncio.run(address(ServerOptions(trust_proxy=("127.0.0.1",)))) == "127.0.0.9"


def test_a_websockets_message_is_limited_under_any_web_server() -> None:
    with phantomdb.open(":memory:") as db, listen("127.0.0.1", 0) as listener:
        server = uvicorn.Server(uvicorn.Config(application(db, ServerOptions(body_bytes_max=1000)), log_config=None))
        thread = threading.Thread(target=server.run, args=([listener],))
        address = f"ws://127.0.0.1:{listener.getsockname()[1]}/graphql"
        thread.start()
        try:
            with connect(address, subprotocols=[Subprotocol("graphql-transport-ws")]) as socket:
                socket.send('{"type": "connection_init"}' + " " * 1000)
                with pytest.raises(ConnectionClosed, match="1009"):
                    socket.recv()
        finally:
            server.should_exit = True
            thread.join()


def test_options_that_cannot_hold_are_named_at_once(caplog: pytest.LogCaptureFixture) -> None:
    with phantomdb.open(":memory:") as db:
        application(db)
        application(db, ServerOptions(connections_max=5, zone="a", lease_reads=True))
    assert [message.split()[0] for message in caplog.messages] == ["connections_max", "zone", "lease_reads"]


def test_pages_follow_each_other_where_each_request_has_a_loop_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.server.requests.flows.LOOK_S", 60)
    with phantomdb.open(":memory:") as db:
        client = client_of(application(db))
        first = asyncio.run(client.post("/sql", json={"sql": "VALUES (1), (2)", "limit": 1})).json()
        assert asyncio.run(client.get(first["next"].removeprefix("/db"))).json()["rows"] == [[2]]
