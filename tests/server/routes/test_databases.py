"""/databases/NAME/...: each route works in the database that its path names, for those who may connect to it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from websockets import Subprotocol
from websockets.sync.client import connect

from phantomdb.server.users.report import access_report
from tests.support.cluster.tenants import http_of, sharded_nodes
from tests.support.server.served import Client, served
from tests.support.server.workers import with_workers
from tests.support.waiting import until

TRIAL, ODD = "/databases/trial", "/databases/main%2Fcollections%2F%C3%A4%20%3F%2541"
NAMES = {"": "main", TRIAL: "trial", ODD: "main/collections/ä ?%41"}
PLACE = """CREATE TABLE place (id integer PRIMARY KEY, name text);
INSERT INTO place VALUES (1, current_database()), (2, current_database()); GRANT SELECT ON place TO PUBLIC"""
QUERY = {"query": "{ placeById(id: 1) { name } }"}


def rows(client: httpx.Client, prefix: str, text: str, headers: dict[str, str] | None = None) -> list[list[object]]:
    answer = client.post(f"{prefix}/sql", json={"sql": text}, headers=headers)
    assert answer.is_success, answer.text
    return answer.json()["rows"]


def fill(client: httpx.Client) -> None:
    for prefix, name in NAMES.items():
        if prefix:
            rows(client, "", f'CREATE DATABASE "{name}"')
        rows(client, prefix, PLACE)


def check_routes(first: httpx.Client, second: httpx.Client) -> None:
    """The two clients may be at different workers or nodes."""
    for prefix, name in NAMES.items():
        expected = {"data": {"placeById": {"name": name}}}
        for _ in range(3):  # later ones are answered in the event loop
            assert first.post(f"{prefix}/graphql", json=QUERY).json() == expected
        address = str(second.base_url).replace("http", "ws", 1).rstrip("/") + f"{prefix}/graphql"
        with connect(address, subprotocols=[Subprotocol("graphql-transport-ws")]) as socket:
            socket.send('{"type": "connection_init"}')
            socket.recv()
            payload = {"query": "subscription " + QUERY["query"]}
            socket.send(json.dumps({"type": "subscribe", "id": "1", "payload": payload}))
            assert json.loads(socket.recv())["payload"] == expected
        assert first.put(f"{prefix}/collections/note/a%2Fb", json={"in": name}).json()["upserted_id"] == "a/b"
        assert second.get(f"{prefix}/collections/note/a%2Fb").json()["in"] == name
        page = first.post(f"{prefix}/sql", json={"sql": "TABLE place ORDER BY id", "limit": 1}).json()["next"]
        assert second.get(second.base_url.join(page)).json()["rows"] == [[2, name]]
        token = first.post(f"{prefix}/transactions").json()["transaction"]
        insert = "INSERT INTO place VALUES (3) RETURNING current_database()"
        assert rows(second, prefix, insert, {"phantom-transaction": token}) == [[name]]
        assert second.post(f"{prefix}/transactions/{token}/commit").json() == {"status": "committed"}
        assert rows(first, prefix, "SELECT count(*) FROM place") == [[3]]


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served("", below="/databases/mount") as client:
        fill(client)
        yield client


@pytest.mark.slow
def test_routes_work_in_the_named_database(client: Client) -> None:
    check_routes(client, client)
    assert [one["name"] for one in client.get(f"{TRIAL}/catalog").json()["databases"]] == ["trial"]
    assert "trial" not in client.get("/metrics").text


@pytest.mark.slow
@pytest.mark.heavy
def test_routes_work_at_any_worker(tmp_path: Path) -> None:
    with with_workers(tmp_path / "db", 2) as server, server.http() as first, server.http() as second:
        fill(first)
        check_routes(first, second)


@pytest.mark.slow
def test_routes_work_at_any_node(tmp_path: Path) -> None:
    with sharded_nodes(tmp_path) as nodes, ExitStack() as stack:
        clients = [stack.enter_context(http_of(node)) for node in nodes]
        known = [node.host.member.identity for node in nodes]
        until(lambda: all(one.http != "http://none" for own in known for one in own.locations.values()))
        fill(clients[1])
        check_routes(clients[1], clients[2])
        rows(clients[0], TRIAL, "CREATE TABLE task (org integer PRIMARY KEY) PARTITION BY HASH (org)")
        for org in range(9):
            rows(clients[1], TRIAL, f"INSERT INTO task VALUES ({org})")
        assert rows(clients[2], TRIAL, "SELECT count(*) FROM task") == [[9]]


def test_nothing_falls_back_on_main(client: Client) -> None:
    for name in ("gone", "%00", "%FF"):
        assert client.put(f"/databases/{name}/collections/note/1", json={}).json()["error"]["sqlstate"] == "3D000"
        assert "does not exist" in client.post(f"/databases/{name}/graphql", json=QUERY).text
    for path in (f"{TRIAL}/sql//", f"{TRIAL}/backups", f"{TRIAL}/schemas/public/sql", "/databases//sql"):
        assert client.post(path, json={"sql": "SELECT 1"}).status_code == 404
    for begun, used in (("", TRIAL), (TRIAL, "")):
        token = client.post(f"{begun}/transactions").json()["transaction"]
        answer = client.get(f"{used}/collections/place", headers={"phantom-transaction": token})
        assert answer.status_code == 404 and f"/databases/{NAMES[begun]}/" in answer.text
        client.post(f"{begun}/transactions/{token}/rollback").raise_for_status()


def test_collections_of_one_name_in_two_schemas_stay_apart(client: Client) -> None:
    rows(client, TRIAL, "CREATE SCHEMA old")
    prefixes = TRIAL, f"{TRIAL}/schemas/old"
    for prefix in prefixes * 3:
        client.put(f"{prefix}/collections/offer/1", json={"at": prefix}).raise_for_status()
    for prefix in prefixes * 3:
        assert client.get(f"{prefix}/collections/offer/1").json()["at"] == prefix
    inside = {"phantom-transaction": client.post(f"{TRIAL}/transactions").json()["transaction"]}
    for prefix in prefixes * 3:
        assert client.get(f"{prefix}/collections/offer/1", headers=inside).json()["at"] == prefix
    assert client.get(f"{TRIAL}/schemas/gone/collections/offer").json()["error"]["sqlstate"] == "3F000"


def test_a_role_needs_connect(client: Client) -> None:
    rows(client, "", "CREATE ROLE clerk")
    clerk = {"phantomdb-role": "clerk"}
    assert rows(client, TRIAL, "SELECT 1", clerk) == [[1]]
    rows(client, "", "REVOKE CONNECT ON DATABASE trial FROM PUBLIC")
    for route, body in (("sql", {"sql": "SELECT 1"}), ("graphql", QUERY), ("transactions", {})):
        assert client.post(f"{TRIAL}/{route}", json=body, headers=clerk).status_code == 403


def test_users_get_only_databases_that_are_granted_to_their_role() -> None:
    with served("CREATE ROLE visitor", "/db", anonymous_role="visitor") as client:
        db = client.service.database
        db.sql("CREATE DATABASE trial")
        with db.session("trial") as session:
            session.sql(PLACE)

        def offered() -> tuple[set[int], list[str]]:
            [reach] = access_report(db, client.service.options, "visitor").reaches
            statuses = {client.post(f"{TRIAL}/graphql", json=QUERY).status_code for _ in range(3)}
            return statuses, [route for one in reach.objects for route in one.routes]

        assert offered() == ({403}, []) and client.post("/databases/gone/graphql", json=QUERY).status_code == 403
        db.sql("GRANT CONNECT ON DATABASE trial TO visitor")
        assert offered() == ({200}, [f"{TRIAL}/graphql place"])
        assert client.get(f"{TRIAL}/collections/place").status_code == 401
        db.sql("REVOKE CONNECT ON DATABASE trial FROM visitor")
        assert offered() == ({403}, [])
