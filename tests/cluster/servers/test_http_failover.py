"""HTTP when the leader changes: requests go on, and what cannot ends so that its client comes again."""

from __future__ import annotations

import json
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import httpx
import pytest
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import ClientConnection, connect
from websockets.typing import Subprotocol

import phantomdb
from phantomdb.core.storage.transactions import ISOLATIONS
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.cluster.member import Member
from tests.support.cluster.servers import Nearby, Server, are_equal, eventually, status
from tests.support.cluster.tenants import http_of

pytestmark = pytest.mark.slow

PATIENCE_S = 60  # a guard against waiting for ever

# Runs `-m phantomdb.cli ...` with calls that wait for an election however slow the machine is.
PATIENT_PROGRAM = f"""
import sys
from phantomdb import cli
from phantomdb.server.cluster import member
member.ELECTION_S = {PATIENCE_S}
sys.argv[1:] = [*sys.argv[3:], "--no-warm-up"]
cli.main()
"""
PATIENT = sys.executable, "-c", PATIENT_PROGRAM


class Cluster:
    def __init__(self, servers: list[Server]) -> None:
        self.servers = servers
        self.client = httpx.Client(timeout=PATIENCE_S)

    def lead(self, number: int) -> None:
        def leads() -> bool:
            return status(self.servers[0])["leader"] == number or not ask(self.target, "transfer", number)

        eventually(lambda: leads() and are_equal(self.servers[0], 3))

    @property
    def target(self) -> Any:
        return nodes_at(self.servers[0].address)

    def sql(self, number: int, text: str, **headers: str) -> httpx.Response:
        return self.client.post(f"{self.servers[number - 1].http}/sql", json={"sql": text}, headers=headers)

    @contextmanager
    def change(self, how: str) -> Iterator[None]:
        """Node 1 stops leading."""
        if how == "transfer":
            self.lead(2)
            yield
            return
        self.servers[0].process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.servers[0].process.send_signal(signal.SIGCONT)


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("nodes")
    servers = [Server(folder / "1", python=PATIENT)]
    cluster = Cluster(servers)
    try:
        with phantomdb.connect(servers[0].url) as db:
            db.sql("CREATE TABLE item (id integer PRIMARY KEY); CREATE TABLE note (text text)")
        servers += [Server(folder / name, "--join", servers[0].address, python=PATIENT) for name in ("2", "3")]
        eventually(lambda: are_equal(servers[0], 3))
        yield cluster
    finally:
        cluster.client.close()
        for server in servers:
            server.kill()


@pytest.fixture
def cluster(started: Cluster) -> Cluster:
    """Node 1 leads."""
    started.lead(1)
    assert started.sql(3, "DELETE FROM note").status_code == 200
    return started


def test_requests_for_a_silent_leader_go_to_the_next_and_take_effect_once(cluster: Cluster) -> None:
    eventually(lambda: are_equal(cluster.servers[0], 3))
    with cluster.change("silence"), ThreadPoolExecutor() as threads:
        answers = [threads.submit(cluster.sql, number, f"INSERT INTO note VALUES ('{number}')") for number in (2, 3)]
        answers.append(threads.submit(cluster.client.get, f"{cluster.servers[2].http}/catalog"))
        assert [answer.result().status_code for answer in answers] == [200] * 3
    cluster.lead(1)  # it has found the requests in its sockets meanwhile
    assert cluster.sql(1, "SELECT text FROM note ORDER BY 1").json()["rows"] == [["2"], ["3"]]


def test_a_leader_that_was_silent_does_not_answer_a_known_query_from_its_old_rows(cluster: Cluster) -> None:
    def ask_first_node() -> httpx.Response:
        return cluster.client.post(f"{cluster.servers[0].http}/graphql", json={"query": "{ note { text } }"})

    for _ in range(3):  # the last needs no thread
        assert ask_first_node().json() == {"data": {"note": []}}
    with ThreadPoolExecutor() as threads:
        with cluster.change("silence"):
            assert cluster.sql(2, "INSERT INTO note VALUES ('new')").status_code == 200
            asked = threads.submit(ask_first_node)
        answer = asked.result()
    assert answer.status_code == 503 or answer.json() == {"data": {"note": [{"text": "new"}]}}


def test_a_request_that_may_have_committed_is_not_repeated(cluster: Cluster) -> None:
    token = cluster.client.post(f"{cluster.servers[2].http}/transactions", json={}).json()["transaction"]
    with ThreadPoolExecutor() as threads:
        text = "SELECT pg_advisory_lock(1); SELECT pg_sleep(600)"
        answer = threads.submit(cluster.sql, 3, text, **{"phantom-transaction": token})
        eventually(lambda: cluster.sql(1, "SELECT pg_try_advisory_xact_lock(1)").json()["rows"] == [[False]])
        cluster.sql(1, "INSERT INTO note VALUES ('as if by that request')")
        with cluster.change("silence"):
            assert (answer.result().status_code, answer.result().json()["error"]["code"]) == (504, "commit_unknown")


@pytest.mark.parametrize("number", [1, 3])
def test_a_request_that_has_committed_ends_with_the_term(cluster: Cluster, number: int) -> None:
    with ThreadPoolExecutor() as threads:
        text = "INSERT INTO note VALUES ('once'); COMMIT; BEGIN; SELECT pg_advisory_xact_lock(2), pg_sleep(600)"
        answer = threads.submit(cluster.sql, number, text)
        locks = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory'"
        eventually(lambda: answer.done() or cluster.sql(1, locks).json()["rows"])
        cluster.lead(2)  # on a busy machine a follower's term may have ended already, with the same answer
        assert (answer.result().status_code, answer.result().json()["error"]["code"]) == (504, "commit_unknown")
    assert cluster.sql(3, "SELECT * FROM note").json()["rows"] == [["once"]]


@pytest.mark.parametrize("how", ["transfer", "silence"])
def test_an_export_and_the_pages_of_a_result_outlive_the_leader(cluster: Cluster, how: str) -> None:
    url = cluster.servers[2].http
    cluster.sql(1, "INSERT INTO note SELECT n::text FROM generate_series(1, 2000) n")
    page = cluster.client.post(f"{url}/sql", json={"sql": "SELECT * FROM note", "limit": 700}).json()
    export = {"sql": "SELECT repeat('x', 20000) FROM note"}  # more than the sockets hold
    with cluster.client.stream("POST", f"{url}/sql", json=export, headers={"accept": "application/x-ndjson"}) as file:
        lines = file.iter_lines()
        assert next(lines)
        with cluster.change(how):
            eventually(lambda: cluster.sql(3, "DELETE FROM note").status_code == 200)
            assert sum(1 for _ in lines) == 1999
            rows = page["rows"]
            while page["next"]:
                page = cluster.client.get(url + page["next"]).json()
                rows += page["rows"]
    assert len(rows) == 2000


@pytest.mark.parametrize("number", [1, 3])
def test_a_request_that_has_done_nothing_runs_again_in_the_next_term(cluster: Cluster, number: int) -> None:
    cluster.sql(1, "DROP SEQUENCE IF EXISTS tries; CREATE SEQUENCE tries")
    with ThreadPoolExecutor() as threads:
        answer = threads.submit(
            cluster.sql,
            number,
            "INSERT INTO note VALUES ('once');SELECT pg_sleep(CASE nextval('tries') WHEN 1 THEN 600 ELSE 0 END)",
        )
        eventually(lambda: cluster.sql(1, "SELECT is_called FROM tries").json()["rows"] == [[True]])
        cluster.lead(2)
        assert answer.result().status_code == 200
    assert cluster.sql(3, "SELECT * FROM note").json()["rows"] == [["once"]]


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_transaction_is_gone_when_its_leader_returns(cluster: Cluster, isolation: str) -> None:
    url = f"{cluster.servers[2].http}/transactions"
    token = cluster.client.post(url, json={"isolation": isolation}).json()["transaction"]
    assert cluster.sql(3, "INSERT INTO note VALUES ('lost')", **{"phantom-transaction": token}).status_code == 200
    cluster.lead(2)
    cluster.lead(1)
    assert cluster.client.post(f"{url}/{token}/commit").status_code == 404
    assert cluster.sql(3, "SELECT * FROM note").json()["rows"] == []


@contextmanager
def subscribed(http: str) -> Iterator[tuple[ClientConnection, Iterator[str]]]:
    """A WebSocket and the lines of an event stream, which have had their first results."""
    url, query = f"{http}/graphql", {"query": "subscription { note { text } }"}
    with (
        connect(url.replace("http", "ws"), subprotocols=[Subprotocol("graphql-transport-ws")], proxy=None) as socket,
        httpx.stream("POST", url, json=query, headers={"accept": "text/event-stream"}, timeout=PATIENCE_S) as stream,
    ):
        socket.send('{"type": "connection_init"}')
        socket.send(json.dumps({"id": "1", "type": "subscribe", "payload": query}))
        assert [json.loads(socket.recv(PATIENCE_S))["type"] for _ in range(2)] == ["connection_ack", "next"]
        lines = stream.iter_lines()
        assert "event: next" in lines
        yield socket, lines


def assert_sent_away(socket: ClientConnection, lines: Iterator[str]) -> None:
    with pytest.raises(ConnectionClosed) as closed:
        socket.recv(PATIENCE_S)
    assert closed.value.rcvd is not None and closed.value.rcvd.code == 1012
    assert "event: complete" not in list(lines)


def test_a_leader_that_steps_down_closes_its_websockets_and_event_streams(cluster: Cluster) -> None:
    with subscribed(cluster.servers[0].http) as (socket, lines), cluster.change("transfer"):
        assert_sent_away(socket, lines)


@pytest.mark.parametrize("how", ["transfer", "silence"])
def test_the_websockets_and_event_streams_of_a_follower_outlive_the_leader(cluster: Cluster, how: str) -> None:
    with subscribed(cluster.servers[2].http) as (socket, lines), cluster.change(how):
        eventually(lambda: cluster.sql(2, "INSERT INTO note VALUES ('later')").status_code == 200)
        assert "later" in socket.recv(PATIENCE_S)
        assert any("later" in line for line in lines)
        socket.send(json.dumps({"id": "2", "type": "subscribe", "payload": {"query": "{ item { id } }"}}))
        assert json.loads(socket.recv(PATIENCE_S)) == {"id": "2", "type": "next", "payload": {"data": {"item": []}}}


@pytest.mark.heavy
@pytest.mark.parametrize("why", ["it takes no commits", "it has no leader"])
def test_a_follower_that_cannot_serve_sends_its_subscribers_away(
    nodes: list[Nearby], monkeypatch: pytest.MonkeyPatch, why: str
) -> None:
    with http_of(nodes[2]) as client:
        client.post("/sql", json={"sql": "CREATE TABLE note (text text)"}).raise_for_status()
        url = str(client.base_url).rstrip("/")
        with subscribed(url) as (socket, lines):
            if why == "it has no leader":
                nodes.pop(0).close()
                nodes.pop(0).close()
            else:
                monkeypatch.setattr(Member, "is_sound", False)
            assert_sent_away(socket, lines)
        with pytest.raises(InvalidStatus), subscribed(url):
            pass
