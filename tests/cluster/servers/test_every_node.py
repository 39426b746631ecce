"""Whichever node is asked over HTTP or by MongoDB's protocol, it answers as the leader would."""

from __future__ import annotations

import json
import ssl
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner
from websockets.sync.client import connect
from websockets.typing import Subprotocol

import phantomdb
from phantomdb.cli.app import app
from phantomdb.query.roles import Role
from phantomdb.server.certificates import LOOK_S
from phantomdb.server.keys import add
from tests.support.cluster.servers import Server, are_equal, eventually, status


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    folder = tmp_path_factory.mktemp("nodes")
    started = [Server(folder / "1")]
    try:
        with phantomdb.connect(started[0].url) as db:
            db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'cup')")
        started += [Server(folder / name, "--join", started[0].address) for name in ("2", "3")]
        eventually(lambda: are_equal(started[0], 3))
        yield started
    finally:
        for server in started:
            server.kill()


@pytest.fixture
def follower(servers: list[Server]) -> Iterator[httpx.Client]:
    """Of one that does not lead."""
    found = status(servers[0])
    url = next(node["http"] for node in found["nodes"] if node["role"] == "voter")
    with httpx.Client(base_url=url, timeout=120) as client:
        yield client


def rows(client: httpx.Client, sql: str, **headers: str) -> Any:
    answer = client.post("/sql", json={"sql": sql}, headers=headers)
    assert answer.status_code == 200, answer.text
    return answer.json()["rows"]


def test_a_follower_serves_sql_documents_graphql_and_the_console(follower: httpx.Client) -> None:
    assert rows(follower, "SELECT name FROM item WHERE id = 1") == [["cup"]]
    answer = follower.post("/sql", json={"sql": "SELEC"})
    assert (answer.status_code, answer.json()["error"]["code"]) == (400, "syntax_error"), "errors, too"
    assert follower.post("/collections/note/insert_one", json={"document": {"_id": 1}}).status_code == 200
    assert follower.get("/collections/note").json()["documents"] == [{"_id": 1}]
    assert follower.post("/graphql", json={"query": "{ itemById(id: 1) { name } }"}).json() == {
        "data": {"itemById": {"name": "cup"}}
    }
    lines = b"id,name\n" + b"".join(b"%d,%s\n" % (number, b"x" * 100) for number in range(20_000))
    answer = follower.post(
        "/import?table=large&file=large.csv", content=lines, headers={"content-type": "application/octet-stream"}
    )
    assert answer.json()["rows"] == 20_000, "more than is kept to be sent once more"
    assert follower.get("/").status_code == follower.get("/console/main.js").status_code == 200


def test_a_nearest_read_is_current_and_may_not_write(follower: httpx.Client) -> None:
    near = {"phantom-read": "nearest"}
    rows(follower, "INSERT INTO item VALUES (9, 'can') RETURNING id")
    assert rows(follower, "SELECT name FROM item WHERE id = 9", **near) == [["can"]], "all that was committed before"
    answer = follower.post("/sql", json={"sql": "DELETE FROM item"}, headers=near)
    assert (answer.status_code, answer.json()["error"]["code"]) == (503, "not_leader"), "it is not asked to write"


def test_a_transaction_of_several_requests_works_through_a_follower(follower: httpx.Client) -> None:
    token = follower.post("/transactions", json={}).json()["transaction"]
    rows(follower, "INSERT INTO item VALUES (2, 'pot') RETURNING id", **{"phantom-transaction": token})
    assert rows(follower, "SELECT id FROM item WHERE id = 2") == []
    assert follower.post(f"/transactions/{token}/commit").json() == {"status": "committed"}
    assert rows(follower, "SELECT id FROM item WHERE id = 2") == [[2]]


def test_each_node_serves_streams_and_subscriptions(follower: httpx.Client) -> None:
    with follower.stream(
        "POST",
        "/graphql",
        headers={"accept": "text/event-stream"},
        json={"query": "subscription { itemById(id: 1) { name } }"},
    ) as answer:
        events = (line for line in answer.iter_lines() if line.startswith("data: "))
        assert "cup" in next(events)
        rows(follower, "UPDATE item SET name = 'mug' WHERE id = 1 RETURNING id")
        assert "mug" in next(events)
    url = str(follower.base_url).replace("http", "ws")
    with connect(f"{url.rstrip('/')}/graphql", subprotocols=[Subprotocol("graphql-transport-ws")], proxy=None) as peer:
        for message in (
            {"type": "connection_init"},
            {"type": "subscribe", "id": "1", "payload": {"query": "subscription { itemById(id: 1) { name } }"}},
        ):
            peer.send(json.dumps(message))
        assert json.loads(peer.recv(120)) == {"type": "connection_ack"}
        assert json.loads(peer.recv(120))["payload"] == {"data": {"itemById": {"name": "mug"}}}
        rows(follower, "UPDATE item SET name = 'cup' WHERE id = 1 RETURNING id")
        assert json.loads(peer.recv(120))["payload"] == {"data": {"itemById": {"name": "cup"}}}


def test_each_node_takes_writes_of_mongodb_clients(servers: list[Server]) -> None:
    for server in servers:
        with phantomdb.MongoClient(server.url) as client:
            client.shop.item.insert_one({"server": server.address})
            assert client.shop.item.count_documents({"server": server.address}) == 1


def test_a_follower_makes_a_backup(servers: list[Server], follower: httpx.Client, tmp_path: Path) -> None:
    rows(follower, "INSERT INTO item VALUES (7, 'jug') RETURNING id")
    done = CliRunner().invoke(app, ["backup", servers[0].url, str(tmp_path / "one")])
    assert done.exit_code == 0, done.output
    leader = status(servers[0])["leader"]
    assert "by node" in done.output and f"by node {leader}" not in done.output
    answer = follower.post("/backup", json={"path": str(tmp_path / "two"), "since": str(tmp_path / "one")})
    assert answer.status_code == 201, answer.text
    for name in ("one", "two"):  # one that stands alone, as it was when the command came
        with phantomdb.open(tmp_path / name) as copy:
            assert copy.sql("SELECT name FROM item WHERE id = 7").fetchall() == [("jug",)]


def test_requests_continue_after_the_leader_changes(servers: list[Server], follower: httpx.Client) -> None:
    for _ in range(3):
        leader = status(servers[0])["leader"]
        assert rows(follower, "SELECT id FROM item WHERE id = 1") == [[1]]
        answer = follower.post("/cluster/transfer", json={})
        assert answer.status_code == 200 and answer.json()["leader"] not in (0, leader), answer.text


def test_metrics_show_each_node_and_the_lag_of_followers(servers: list[Server], follower: httpx.Client) -> None:
    """For Prometheus: each node tells its own, the leader how far the others are."""
    rows(follower, "INSERT INTO item VALUES (20, 'a') RETURNING id")

    def figures(role: str) -> dict[str, str]:
        url = next(node["http"] for node in status(servers[0])["nodes"] if node["role"] == role)
        lines = httpx.get(f"{url}/metrics", timeout=120).text.splitlines()
        return {
            name.removeprefix("phantomdb_cluster_"): value
            for name, value in (line.rsplit(" ", 1) for line in lines if line.startswith("phantomdb_cluster_"))
        }

    def agree() -> bool:
        """Not while a node is late with an answer, or another one begins to lead."""
        first, second = figures("leader"), figures("voter")
        return (
            first["term"] == second["term"] != "0.0"
            and first["leads"] == "1.0"
            and second["leads"] == "0.0"
            and first["survives"] == "1.0"
            and float(first["commit_seconds_count"]) > 0
            and {f'node_lag_seconds{{node="{node}"}}' for node in (1, 2, 3)} <= first.keys()
        )

    eventually(agree)


def test_a_page_of_another_origin_is_refused(follower: httpx.Client) -> None:
    answer = follower.post("/sql", json={"sql": "SELECT 1"}, headers={"origin": "http://evil.example"})
    assert (answer.status_code, answer.json()["error"]["code"]) == (403, "forbidden")


@pytest.mark.slow
def test_a_joined_node_enforces_api_keys_and_roles(tmp_path: Path) -> None:
    (tmp_path / "1").mkdir()
    keys = {role: add(tmp_path / "1", role.name.lower(), role) for role in (Role.ADMIN, Role.READER)}
    first = Server(tmp_path / "1")
    started = [first]
    try:
        started.append(Server(tmp_path / "2", "--join", f"phantomdb://{keys[Role.ADMIN]}@{first.address}"))
        for sql, key, code in (
            ("SELECT 1", "", 401),
            ("SELECT 1", "wrong", 401),
            ("SELECT 1", keys[Role.READER], 200),
            ("CREATE TABLE a (b text)", keys[Role.READER], 403),
            ("CREATE TABLE a (b text)", keys[Role.ADMIN], 200),
        ):
            answer = httpx.post(
                f"{started[1].http}/sql",
                json={"sql": sql},
                timeout=120,
                headers={"authorization": f"Bearer {key}"} if key else {},
            )
            assert answer.status_code == code, (sql, answer.text)
    finally:
        for server in started:
            server.kill()


@pytest.mark.slow
@pytest.mark.heavy
def test_a_new_certificate_is_shown_without_a_restart(tmp_path: Path) -> None:
    """By all nodes, which believe each other's; one that is broken is not taken."""

    def renew() -> ssl.SSLContext:
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-nodes",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-days",
                "2",
                "-subj",
                "/CN=localhost",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
                "-keyout",
                key,
                "-out",
                certificate,
            ],
            check=True,
            capture_output=True,
        )
        return ssl.create_default_context(cafile=certificate)

    def answers(trusted: ssl.SSLContext) -> bool:
        try:
            return all(
                httpx.post(f"{server.http}/sql", json={"sql": "SELECT 1"}, verify=trusted, timeout=120).json()["rows"]
                == [[1]]
                for server in started
            )
        except httpx.ConnectError:
            return False

    certificate, key = tmp_path / "certificate.pem", tmp_path / "key.pem"
    trusted = renew()
    options = ("--certificate", str(certificate), "--certificate-key", str(key))
    started = [Server(tmp_path / "1", *options)]
    try:
        started.append(Server(tmp_path / "2", "--join", started[0].address, *options))
        assert answers(trusted)
        certificate.write_text("")
        time.sleep(2 * LOOK_S)
        assert answers(trusted), "the old one stays"
        trusted = renew()
        assert eventually(lambda: answers(trusted))
    finally:
        for server in started:
            server.kill()
