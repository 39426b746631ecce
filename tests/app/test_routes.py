"""The routes of an App, and its subscriptions: in a program, in a server with workers, and in a cluster."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from starlette.requests import HTTPConnection
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import ClientConnection, connect

import phantomdb
from phantomdb.errors import InvalidArgument
from phantomdb.query.roles import Role
from phantomdb.server import keys
from tests.app import routed
from tests.support.cluster.servers import Server, are_equal, eventually, spread, status
from tests.support.paths import ROOT
from tests.support.server.served import client_of, web_server
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow
ADA = {"cookie": "name=ada"}
SUMMARY = "subscription { summary }"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:", app=routed.app) as seed:
        seed.sql(routed.SCHEMA)
        with seed.copy() as copy:
            yield copy


def refusal(answer: httpx.Response) -> tuple[int, str]:
    return answer.status_code, answer.json()["error"]["code"]


def socket_at(url: object, path: str, headers: dict[str, str] = ADA, **options: Any) -> ClientConnection:
    return connect(f"ws{str(url)[4:].rstrip('/')}{path}", additional_headers=headers, proxy=None, **options)


@contextmanager
def summaries(url: object, path: str = "/graphql") -> Iterator[Callable[[], list[int]]]:
    with socket_at(url, path, subprotocols=["graphql-transport-ws"]) as socket:
        socket.send(json.dumps({"type": "connection_init"}))
        socket.recv(PATIENCE_S)
        socket.send(json.dumps({"type": "subscribe", "id": "1", "payload": {"query": SUMMARY}}))

        def pushed() -> list[int]:
            message = json.loads(socket.recv(PATIENCE_S))
            assert message["type"] == "next" and "errors" not in message["payload"], message
            return message["payload"]["data"]["summary"]

        yield pushed


def test_a_route_has_the_session_of_a_key_a_login_or_a_visitor(db: phantomdb.Database, tmp_path: Path) -> None:
    reader, admin = (
        {"authorization": f"Bearer {keys.add(tmp_path, str(one), one)}"} for one in (Role.READER, Role.ADMIN)
    )
    with client_of(db, keys_folder=str(tmp_path), anonymous_role="visitor") as client:
        assert client.get("/who", headers=reader).json() == ["reader", None, "reader"]
        assert client.get("/who", headers=ADA).json() == ["member", "ada", "member"]
        assert client.get("/who", headers=ADA | {"origin": "https://other.example"}).json()[0] == "visitor"
        assert client.get("/who", headers=admin | {"phantomdb-role": "member"}).json()[0] == "member"
        assert refusal(client.get("/who", headers={"authorization": "Bearer wrong"})) == (401, "unauthorized")
        for headers in ({}, reader):
            assert refusal(client.post("/notes", json=[3], headers=headers)) == (403, "insufficient_privilege")
        assert client.post("/notes", json=[3], headers=ADA).json() == 2
        assert client.post("/notes", json=[4], headers=admin).json() == 4
        assert 'route="/notes"' in client.get("/metrics", headers=admin).text


@pytest.mark.parametrize("below", ["", "/db"])
def test_routes_neither_hide_nor_open_the_servers(db: phantomdb.Database, tmp_path: Path, below: str) -> None:
    keys.add(tmp_path, "boss", Role.ADMIN)
    with client_of(db, below, keys_folder=str(tmp_path)) as client:
        assert client.post("/hook", content=b"...", headers={"authorization": "Signature x"}).json() == 3
        assert refusal(client.get("/who")) == (401, "unauthorized")
        assert client.get("/sqlite/x").json() == "the App's sqlite/x"
        assert client.get("/who", headers=ADA).status_code == client.get("/health").status_code == 200
        for headers in ({}, ADA):
            for path in ("/sql", "/databases/main/sql"):
                assert client.post(path, json={"sql": "SELECT 1"}, headers=headers).status_code == 401
        for path in ("/", "/openapi.json", "/sql/x", "/databases/x", "/graphql", "/metrics"):
            assert "the App's" not in client.delete(path).text + client.get(path).text


def test_the_lifespan_runs_and_hidden_routes_are_logged(
    db: phantomdb.Database, caplog: pytest.LogCaptureFixture
) -> None:
    routed.events.clear()
    with client_of(db) as client:
        assert client.get("/echo").json()["state"] == {"process": os.getpid()}
        assert routed.events == ["start"]
        client.post("/later", headers=ADA)
        assert eventually(lambda: db.sql("SELECT owner FROM note WHERE id = 99").fetchall()) == [("ada",)]
    assert routed.events == ["start", "end"]
    assert "give them other paths: /openapi.json" in caplog.text


def test_a_function_is_one_transaction_and_its_mistake_is_only_logged(
    db: phantomdb.Database, caplog: pytest.LogCaptureFixture
) -> None:
    with client_of(db) as client:
        answer = client.post("/notes", json=[5, 1], headers=ADA)
        eventually(lambda: "note_pkey" in caplog.text)
    assert (answer.status_code, answer.text) == (500, "Internal Server Error")
    assert answer.headers["connection"] == "close"
    assert db.sql("SELECT count(*) FROM note").scalar() == 2


def test_the_limits_of_the_server_hold(db: phantomdb.Database) -> None:
    with client_of(db, body_bytes_max=1000, request_timeout_s=0.3, user_requests_per_minute=3) as client:
        assert refusal(client.post("/hook", content=bytes(1001))) == (413, "too_large")
        assert refusal(client.post("/hook", content=iter([bytes(600)] * 2))) == (413, "too_large")
        assert refusal(client.get("/slow")) == (504, "commit_unknown")
        assert refusal(client.get("/echo")) == (429, "rate_limited")
        assert client.get("/echo", headers=ADA).status_code == 200


def test_a_route_may_be_a_websocket(db: phantomdb.Database) -> None:
    with client_of(db, user_subscriptions=1, user_threads=1) as client, socket_at(client.base_url, "/socket") as socket:
        socket.send("7")
        assert socket.recv(PATIENCE_S) == "2"
        assert client.get("/who", headers=ADA).status_code == 200
        for headers in ({}, ADA):  # nobody, and one too many
            with pytest.raises(InvalidStatus, match="403"):
                socket_at(client.base_url, "/socket", headers)


def test_any_asgi_application_will_do_and_nothing_else() -> None:
    async def plain(scope: Any, _receive: Any, send: Any) -> None:
        assert scope["type"] == "http"
        await send({"type": "http.response.start", "status": 500})
        await send({"type": "http.response.body", "body": b"its own"})

    with phantomdb.open(":memory:", app=phantomdb.App(routes=plain)) as db, client_of(db) as client:
        assert client.get("/anything").text == "its own"
    for wrong in (type(routed.api), [plain]):
        with pytest.raises(InvalidArgument, match="ASGI"):
            phantomdb.App(routes=wrong)
    with pytest.raises(InvalidArgument, match=r"App\(routes=\)"):
        phantomdb.RouteSession(HTTPConnection({"type": "http"}))


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_query_is_subscribed_to_by_asgi(db: phantomdb.Database, is_remote: bool) -> None:
    with ExitStack() as stack:
        given = stack.enter_context(phantomdb.connect(phantomdb.url(db, "phantomdb"))) if is_remote else db
        client = stack.enter_context(web_server(routed.app.asgi(given)))
        pushed = stack.enter_context(summaries(client.base_url, "/"))
        assert pushed() == [1, 0, 0]
        db.sql("INSERT INTO note VALUES ('ada', 3)")
        assert pushed() == [2, 0, 0]


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Server]]:
    (tmp_path / "routed.py").write_text((ROOT / "tests/app/routed.py").read_text())
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:

        def started(name: str, *arguments: str) -> Server:
            server = Server(tmp_path / name, "--app", "routed:app", *arguments)
            stack.callback(lambda: server.process.stdout.closed or server.kill())
            return server

        yield started


def post(server: Server, *ids: int) -> Any:
    return httpx.post(f"{server.http}/notes", json=ids, headers=ADA, timeout=PATIENCE_S).json()


@pytest.mark.heavy
@pytest.mark.usefixtures("start")
@pytest.mark.parametrize("workers", ["0", "1"])
def test_a_server_whose_routes_do_not_start_ends_with_the_reason(workers: str) -> None:
    command = ["serve", "data", "--port", "0", "--no-warm-up", "--app", "routed:app", "--workers", workers]
    failed = subprocess.run(
        [sys.executable, "-m", "phantomdb.cli", *command],
        env=os.environ | {"FAIL_AT_START": ""},
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )
    assert failed.returncode == 1 and "KeyError" in failed.stderr and "routed.py:" in failed.stderr


@pytest.mark.heavy
@pytest.mark.parametrize(("is_sharded", "workers"), [(False, "0"), (True, "0"), (True, "1")])
def test_both_work_at_each_node_and_through_a_failover(
    start: Callable[..., Server], is_sharded: bool, workers: str
) -> None:
    first = start("1", "--workers", workers)
    nodes = [first, *(start(name, "--join", first.address, "--workers", workers) for name in "23")]
    eventually(lambda: are_equal(first, 3))
    with ExitStack() as stack:
        db = stack.enter_context(phantomdb.connect("phantomdb://" + ",".join(node.address for node in nodes)))
        db.sql(routed.SCHEMA)
        if is_sharded:
            spread(first)
        (address,) = eventually(lambda: [one["address"] for one in status(first)["nodes"] if one["role"] == "leader"])
        leader, *others = sorted(nodes, key=lambda node: node.address != address)
        ada = stack.enter_context(db.session(role="member", claims={"sub": "ada"}))
        results = stack.enter_context(ada.subscribe(SUMMARY))
        everywhere = [stack.enter_context(summaries(node.http)) for node in (leader, *others)]
        everywhere.append(lambda: results.next(PATIENCE_S).raise_for_errors().data["summary"])

        def require(*expected: int) -> None:
            assert [pushed() for pushed in everywhere] == [list(expected)] * len(everywhere)

        require(1, 0, 0)
        for count, node in enumerate(nodes, 2):
            assert post(node, count) == count
            require(count, 0, 0)
            echoed = httpx.get(f"{node.http}/echo", timeout=PATIENCE_S).json()
            assert (echoed["state"]["process"] == node.process.pid) == (workers == "0")
            assert not [name for name in echoed["headers"] if name.startswith("phantomdb")]
        db["item"].insert_one({})
        require(4, 1, 0)
        db.kv.put(b"key", b"..")
        require(4, 1, 2)
        leader.kill()
        with pytest.raises(ConnectionClosed):
            everywhere.pop(0)()
        eventually(lambda: post(others[0]) == 4)  # an election may outlast a request's patience
        assert post(others[0], 5) == 5
        require(5, 1, 2)
        db.kv.put(b"key", b"...")
        require(5, 1, 3)
