"""Tokens, the anonymous role and policies through every node of a cluster."""

from __future__ import annotations

import json
from collections.abc import Iterator

import httpx
import pytest
from websockets.sync.client import connect
from websockets.typing import Subprotocol

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually
from tests.support.server.tokens import NOTES, bearer, key_file, token
from tests.support.waiting import PATIENCE_S

LIST = {"query": "{ note { id } }"}
REQUESTS = 20  # of a user in a minute


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    folder = tmp_path_factory.mktemp("users")
    options = "--jwt-keys", key_file(folder), "--anonymous-role", "visitor", "--user-requests-per-minute", str(REQUESTS)
    started = [Server(folder / "1", *options)]
    try:
        with phantomdb.connect(started[0].url) as db:
            db.sql(NOTES)
        started += [Server(folder / name, "--join", started[0].address, *options) for name in ("2", "3")]
        eventually(lambda: are_equal(started[0], 3))
        yield started
    finally:
        for server in started:
            server.kill()


def test_a_follower_applies_the_same_rules(servers: list[Server]) -> None:
    with httpx.Client(base_url=servers[1].http, timeout=PATIENCE_S) as client:
        for headers, number in ((bearer(token("a")), 1), (bearer(token("b")), 2), ({}, 3)):
            assert client.post("/graphql", json=LIST, headers=headers).json() == {"data": {"note": [{"id": number}]}}
            for where in ({}, {"phantom-read": "nearest"}):
                assert [
                    one["_id"] for one in client.get("/collections/note", headers=headers | where).json()["documents"]
                ] == [number]
        assert [
            client.post("/sql", json={"sql": "TABLE note"}, headers=headers).status_code
            for headers in ({}, bearer(token(exp=1)), bearer(token()), bearer(token()) | {"phantom-read": "nearest"})
        ] == [401, 401, 403, 403]


def test_a_subscription_through_a_follower_obeys_policies(servers: list[Server]) -> None:
    with (
        connect(
            servers[1].http.replace("http", "ws") + "/graphql", subprotocols=[Subprotocol("graphql-transport-ws")]
        ) as socket,
        phantomdb.connect(servers[0].url) as db,
    ):
        socket.send(json.dumps({"type": "connection_init", "payload": bearer(token("c"))}))
        socket.recv(PATIENCE_S)
        socket.send(json.dumps({"type": "subscribe", "id": "1", "payload": {"query": "subscription { note { id } }"}}))
        assert json.loads(socket.recv(PATIENCE_S))["payload"] == {"data": {"note": []}}
        db.sql("INSERT INTO note VALUES (8, 'd'), (9, 'c')")
        assert json.loads(socket.recv(PATIENCE_S))["payload"] == {"data": {"note": [{"id": 9}]}}
        db.sql("CREATE POLICY few ON note AS RESTRICTIVE USING (id < 9)")
        assert json.loads(socket.recv(PATIENCE_S))["payload"] == {"data": {"note": []}}


def test_anonymous_callers_behind_a_follower_have_limits_of_their_own(servers: list[Server]) -> None:
    def client_at(address: str) -> httpx.Client:
        return httpx.Client(
            base_url=servers[1].http, timeout=PATIENCE_S, transport=httpx.HTTPTransport(local_address=address)
        )

    with client_at("127.0.0.2") as greedy, client_at("127.0.0.3") as other:
        assert any(
            greedy.post("/graphql", json=LIST, headers={"phantomdb-client": f"127.0.1.{number} 00"}).status_code == 429
            for number in range(10 * REQUESTS)
        )
        assert other.post("/graphql", json=LIST).status_code == 200
