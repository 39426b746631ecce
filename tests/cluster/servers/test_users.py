"""Tokens, the anonymous role and policies through every node of a cluster."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
from websockets.sync.client import connect
from websockets.typing import Subprotocol

import phantomdb
from tests.support.cluster.servers import Server, are_equal, eventually, status
from tests.support.server.tokens import NOTES, ask, bearer, heard, key_file, socket_of, subscribe, token
from tests.support.server.wallets import WALLETS
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.slow

LIST = {"query": "{ note { id } }"}
REQUESTS = 20  # of a user in a minute


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Server]]:
    folder = tmp_path_factory.mktemp("users")
    options = "--jwt-keys", key_file(folder), "--anonymous-role", "visitor", "--user-requests-per-minute", str(REQUESTS)
    options += "--user-route", "graphql,collections"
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


@pytest.mark.heavy
def test_what_a_follower_closes_stays_closed_at_a_leader_that_offers_it(tmp_path: Path) -> None:
    options = "--jwt-keys", key_file(tmp_path), "--anonymous-role", "visitor"
    private = "{ privatePlan { id } }"
    with ExitStack() as stack:
        opening = "--user-schema", "public,private", "--user-route", "graphql,collections"
        stack.callback((leader := Server(tmp_path / "1", *options, *opening)).kill)
        with phantomdb.connect(leader.url) as db:
            db.sql(WALLETS)
        stack.callback((follower := Server(tmp_path / "2", "--join", leader.address, *options)).kill)
        inner, outer = (
            stack.enter_context(httpx.Client(base_url=one.http, timeout=PATIENCE_S)) for one in (leader, follower)
        )
        # A new node reopens its database once it has the leader's data, and that ends its connections.
        eventually(lambda: [node["lag_s"] for node in status(leader)["nodes"]] == [0, 0])
        eventually(lambda: ask(outer, None, "{ plans }") == {"plans": 1})
        assert ask(inner, token(), private) == {"privatePlan": [{"id": 1}]}
        assert ask(outer, token(), private) == ask(outer, None, private) == "GRAPHQL_VALIDATION_FAILED"
        assert [one.get("/collections/wallet").status_code for one in (inner, outer)] == [200, 401]
        with socket_of(outer, bearer(token())) as socket:
            assert heard(socket)["type"] == "connection_ack"
            assert "message" in subscribe(socket, query=f"subscription {private}")[0]
        forged = {"phantomdb-exposure": b"{}".hex() + " 00"}
        assert outer.post("/graphql", json={"query": private}, headers=forged).status_code == 401
        (operations := tmp_path / "site.graphql").write_text("{ plans }")
        listing = "--graphql-operations", str(operations)
        stack.callback((third := Server(tmp_path / "3", "--join", leader.address, *options, *listing)).kill)
        listed = stack.enter_context(httpx.Client(base_url=third.http, timeout=PATIENCE_S))
        eventually(lambda: [node["lag_s"] for node in status(leader)["nodes"]] == [0, 0, 0])
        eventually(lambda: ask(listed, None, "mutation { bonus }") == "PERSISTED_QUERY_NOT_FOUND")
        assert ask(inner, None, "mutation { bonus }") == {"bonus": 1}
