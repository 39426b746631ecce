"""HTTP as other clients, proxies and monitors speak it."""

from __future__ import annotations

import http.client
import json
import logging
import math
import socket
from collections.abc import Callable
from contextlib import closing
from typing import Any

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect
from websockets.typing import Subprotocol

from phantomdb.server import application, connections, keys
from phantomdb.server.admission.authentication import LOCAL
from phantomdb.server.callers import local_caller
from phantomdb.server.failures import Forbidden
from phantomdb.server.graphql import http as graphql
from phantomdb.server.graphql import websocket
from tests.support.server.protocols import Http, Server
from tests.support.server.served import served
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow

Serve = Callable[..., Server]


@pytest.mark.heavy
@pytest.mark.parametrize("offer", ["h2c", "TLS/1.2, HTTP/2.0"])
@pytest.mark.parametrize("is_chunked", [False, True])
def test_an_offer_of_another_protocol_is_ignored(serve: Serve, offer: str, is_chunked: bool) -> None:
    server = serve()
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {server.keys['writer']}", "Upgrade": offer}
    with closing(http.client.HTTPConnection(*server.http, timeout=PATIENCE_S)) as line:
        for size, more in ((1, "HTTP2-Settings"), (200_000, "keep-alive"), (2, "close")):
            body = json.dumps({"sql": "SELECT length($1)", "parameters": ["x" * size]}).encode()
            line.request(
                "POST",
                "/sql",
                iter((body[:9], body[9:])) if is_chunked else body,
                headers | {"Connection": f"Upgrade, {more}"},
            )
            assert json.load(line.getresponse())["rows"] == [[size]]


def test_an_upgrade_offer_keeps_its_body_and_the_next_request(serve: Serve) -> None:
    server = serve()
    body = b'{"sql": "SELECT 41 + 1"}'
    request = (
        f"POST /sql HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {server.keys['writer']}\r\nUpgrade: h2c"
        f"\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: Upgrade"
    ).encode()
    with socket.create_connection(server.http, PATIENCE_S) as line, line.makefile("rb") as answers:
        line.sendall(request + b"\r\n\r\n" + body + request + b", close\r\n\r\n" + body)
        assert answers.read().count(b'"rows":[[42]]') == 2


def test_a_removed_key_ends_its_upload(serve: Serve) -> None:
    server = serve()
    with socket.create_connection(server.http, PATIENCE_S) as line:
        line.sendall(
            f"POST /import?table=item HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n"
            f"Authorization: Bearer {server.keys['writer']}\r\nContent-Type: application/octet-stream\r\n"
            "Expect: 100-continue\r\n\r\n".encode()
        )
        assert b" 100 " in line.recv(1000)
        keys.remove(server.folder, "writer")
        line.sendall(b"name\n")
        assert b" 401 " in line.recv(1000)


def test_a_quiet_event_stream_is_kept_alive(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(graphql, "KEEP_ALIVE_S", 0.01)
    server = serve()
    with server.client(Http).http.stream(
        "POST", "/graphql", json={"query": "subscription { item { name } }"}, headers={"accept": "text/event-stream"}
    ) as answer:
        lines = (line for line in answer.iter_lines() if line)
        assert "one" in next(line for line in lines if line.startswith("data"))
        assert [next(lines), next(lines)] == [":", ":"]
        server.db.sql("UPDATE item SET name = 'two'")
        assert "two" in next(line for line in lines if line.startswith("data"))
    until(lambda: not server.admission.watchdog._by_caller)  # the subscription has ended with its client


def test_pings_do_not_replace_connection_init(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(websocket, "INIT_TIMEOUT_S", 0.2)
    with (
        connect(
            f"{serve().url.replace('http', 'ws')}/graphql", subprotocols=[Subprotocol("graphql-transport-ws")]
        ) as line,
        pytest.raises(ConnectionClosed) as closed,
    ):
        until(lambda: line.send('{"type": "ping"}') or line.recv(PATIENCE_S) != '{"type":"pong"}')
    assert closed.value.rcvd is not None and closed.value.rcvd.code == 4408


def test_the_keep_alive_timeout_exceeds_60_seconds(serve: Serve) -> None:
    """Those reuse a connection for 60 s, and answer 502 if it is closed meanwhile."""
    app = application(serve().db)
    assert connections.http_config(app, app.state.service.admission).timeout_keep_alive > 60


def test_idle_connections_are_evicted_at_the_connection_limit(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "SPARE_S", 0.0)
    server = serve(connections_max=3)
    for _ in range(6):
        server.client(Http).insert()


@pytest.mark.parametrize(("trusted", "logged"), [((), "127.0.0.1"), (("127.0.0.1",), "203.0.113.9")])
def test_only_a_named_proxy_is_believed(
    serve: Serve, caplog: pytest.LogCaptureFixture, trusted: tuple[str, ...], logged: str
) -> None:
    caplog.set_level(logging.DEBUG, "phantomdb.server")
    httpx.get(f"{serve(trust_proxy=trusted).url}/health", headers={"x-forwarded-for": "203.0.113.9"})
    record = until(lambda: next((record for record in caplog.records if record.msg == "request"), None))
    assert vars(record)["facts"]["client"] == logged


def test_only_requests_that_fail_or_are_slow_are_logged(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    caplog.set_level(logging.INFO, "phantomdb.server")
    with served() as client:
        monkeypatch.setattr("phantomdb.server.guard.SLOW_S", math.inf)
        for text in ("{ item { id } }", "{ nothing }"):
            client.graphql(text)
        client.sql("SELECT 1 / 0", status=422)
        client.get("/health")
        monkeypatch.setattr("phantomdb.server.guard.SLOW_S", 0)
        client.get("/caller")
    facts = [vars(record)["facts"] for record in caplog.records if record.msg == "request"]
    assert [(one["route"], one["status"], one.get("error")) for one in facts if one["route"] != "/health"] == [
        ("/graphql", 200, "GRAPHQL_VALIDATION_FAILED"),
        ("/sql", 422, None),
        ("/caller", 200, None),
    ]


def test_without_keys_a_proxys_client_is_no_local_user() -> None:
    for forwarded in ("127.0.0.1", "203.0.113.9", "203.0.113.9, 127.0.0.1", "127.0.0.1;127.0.0.1:5000"):
        is_local = forwarded == "127.0.0.1"
        headers = [(b"x-forwarded-for", address.encode()) for address in forwarded.split(";")]
        scope = {"client": ("127.0.0.1", 123), "server": ("localhost", None), "headers": headers}
        caller = local_caller(scope, {"host": "localhost", "x-forwarded-for": forwarded.partition(";")[0]})
        assert caller == LOCAL if is_local else isinstance(caller, Forbidden)


def test_figures_that_only_grow_are_counters(serve: Serve) -> None:
    text = serve().client(Http).http.get("/metrics").text
    types = {sample.name: family.type for family in text_string_to_metric_families(text) for sample in family.samples}
    assert types["phantomdb_store_commits_total"] == types["phantomdb_store_flushes_total"] == "counter"
    assert types["phantomdb_store_memtables"] == "gauge" and "phantomdb_store_commits" not in types


# -------------------------------------------------------------------- an end that is sent again


class Transaction:
    def __init__(self, client: httpx.Client, *texts: str) -> None:
        self._client, self._token = client, client.post("/transactions").json()["transaction"]
        for text in texts:
            client.post("/sql", json={"sql": text}, headers={"phantom-transaction": self._token})

    def ends(self, *how: str) -> list[Any]:
        answers = [self._client.post(f"/transactions/{self._token}/{each}").json() for each in how]
        return [answer.get("status") or answer["error"]["code"] for answer in answers]


CHANGE = "UPDATE item SET name = 'two'"


@pytest.mark.heavy
@pytest.mark.parametrize(
    "texts",
    [
        (CHANGE,),
        ("SELECT 1",),
        (CHANGE, "COMMIT"),
        ("SELECT 1; COMMIT",),
        (f"{CHANGE}; COMMIT; SELECT 1",),
        (f"{CHANGE}; COMMIT AND CHAIN",),
    ],
    ids=str,
)
def test_a_repeated_commit_is_answered_as_committed(serve: Serve, texts: tuple[str, ...]) -> None:
    assert Transaction(serve().client(Http).http, *texts).ends("commit", "commit", "rollback") == [
        "committed",
        "committed",
        "not_found",
    ]


@pytest.mark.heavy
@pytest.mark.parametrize(
    "texts",
    [(CHANGE,), (CHANGE, "ROLLBACK"), (f"ROLLBACK; {CHANGE}",), ("SELECT 1 / 0",), ("SELECT 1 / 0", "COMMIT")],
    ids=str,
)
def test_a_repeated_rollback_is_answered_as_rolled_back(serve: Serve, texts: tuple[str, ...]) -> None:
    assert Transaction(serve().client(Http).http, *texts).ends("rollback", "rollback", "commit") == [
        "rolled_back",
        "rolled_back",
        "not_found",
    ]


@pytest.mark.parametrize("end", ["COMMIT AND CHAIN", "COMMIT; BEGIN", "ROLLBACK AND CHAIN", "ROLLBACK; BEGIN"])
def test_a_token_does_not_pass_to_the_next_transaction(serve: Serve, end: str) -> None:
    server = serve()
    client = server.client(Http).http
    token = client.post("/transactions").json()["transaction"]

    def code_of(text: str) -> str:
        return client.post("/sql", json={"sql": text}, headers={"phantom-transaction": token}).json()["error"]["code"]

    assert code_of(f"{CHANGE}; {end}; DELETE FROM item") == "invalid_transaction_state"
    assert code_of("SELECT 1") == "not_found"
    is_committed = end.startswith("COMMIT")
    assert client.post(f"/transactions/{token}/commit").status_code == (200 if is_committed else 404)
    assert server.db.sql("SELECT name = 'two' FROM item").fetchall() == [(is_committed,)]


def test_a_repeated_failed_commit_fails_again(serve: Serve) -> None:
    server = serve()
    client = server.client(Http).http
    late, failed = Transaction(client, CHANGE), Transaction(client, "SELECT 1 / 0")
    server.db.sql("UPDATE item SET name = 'three'")
    assert late.ends("commit", "commit", "rollback") == ["conflict", "conflict", "rolled_back"]
    assert failed.ends("commit", "commit") == ["transaction_aborted"] * 2
