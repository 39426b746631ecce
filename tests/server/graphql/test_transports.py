"""GraphQL over HTTP and WebSockets, by httpx and websockets. The packages graphql-http and graphql-ws judge it in
tests/server/graphql/test_clients.py."""

from __future__ import annotations

import hashlib
import json
import select
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any

import pytest
import uvicorn
from websockets.client import ClientProtocol
from websockets.exceptions import ConnectionClosed
from websockets.protocol import State
from websockets.sync.client import ClientConnection, connect
from websockets.typing import Subprotocol
from websockets.uri import parse_uri

from phantomdb.server.graphql import websocket
from tests.support.graphql import FLIGHTS
from tests.support.server.served import Client, served
from tests.support.waiting import until

pytestmark = pytest.mark.variants("lowest", "newest")

JSON, RESPONSE = "application/json", "application/graphql-response+json"
INIT = {"type": "connection_init"}


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    with served(FLIGHTS, body_bytes_max=100_000) as client:
        yield client


class Socket:
    """The protocol by hand."""

    def __init__(self, connection: ClientConnection) -> None:
        self.connection = connection

    def send(self, *messages: Any) -> None:
        for message in messages:
            self.connection.send(message if isinstance(message, str) else json.dumps(message))

    def subscribe(self, id_: str, query: str, **variables: Any) -> None:
        self.send({"id": id_, "type": "subscribe", "payload": {"query": query, "variables": variables}})

    def next(self) -> Any:
        return json.loads(self.connection.recv(timeout=120))

    def closed(self) -> int:
        """The code with which the server closes."""
        with pytest.raises(ConnectionClosed) as caught:
            while True:
                self.connection.recv(timeout=120)
        assert caught.value.rcvd is not None
        return caught.value.rcvd.code


@contextmanager
def raw(client: Client, protocol: str | None = "graphql-transport-ws", **options: Any) -> Iterator[Socket]:
    """Before the first message."""
    url = str(client.base_url).replace("http", "ws") + "/graphql"
    protocols: Any = [protocol] if protocol else None
    with connect(url, subprotocols=protocols, **options) as connection:
        yield Socket(connection)


@contextmanager
def begun(client: Client, **options: Any) -> Iterator[Socket]:
    with raw(client, **options) as peer:
        peer.send(INIT)
        assert peer.next() == {"type": "connection_ack"}
        yield peer


# -------------------------------------------------------------------- HTTP


@pytest.mark.parametrize(
    "accept, answered",
    [
        ("", JSON),
        ("*/*", JSON),
        (f"{RESPONSE}, {JSON};q=0.9", RESPONSE),
        (f"{RESPONSE};q=0.5, {JSON}", JSON),
        ("text/html, application/*;q=0.8", JSON),
        ("text/html", None),
        (f"{JSON};q=0", None),
    ],
)
def test_accept_chooses_the_media_type(client: Client, accept: str, answered: str | None) -> None:
    found = client.post("/graphql", json={"query": "{ airline { code } }"}, headers={"accept": accept})
    assert found.status_code == (200 if answered else 406)
    assert found.headers["content-type"] == (answered or JSON)


@pytest.mark.parametrize(
    "body, json_status, response_status, code",
    [
        ({"query": "{"}, 200, 400, "GRAPHQL_PARSE_FAILED"),
        ({"query": "{ nothing }"}, 200, 400, "GRAPHQL_VALIDATION_FAILED"),
        ({"query": "{ flight(limit: 5000) { id } }"}, 200, 400, "page_too_large"),
        ({"query": 'mutation { insertAirline(rows: {code: "AA", name: ""}) { code } }'}, 200, 200, "unique_violation"),
        ({"query": "subscription { airline { code } }"}, 406, 406, "not_acceptable"),
        ({"query": 5}, 400, 400, "malformed_request"),
        ([], 400, 400, "malformed_request"),
        ({}, 400, 400, "no_query"),
        ({"query": " " * 100_000}, 413, 413, "too_large"),
    ],
)
def test_the_status_of_an_error_depends_on_the_media_type(
    client: Client, body: Any, json_status: int, response_status: int, code: str
) -> None:
    for accept, status in ((JSON, json_status), (RESPONSE, response_status)):
        found = client.post("/graphql", json=body, headers={"accept": accept})
        if status != 413:  # refused before anybody knows what it is
            assert found.json()["errors"][0]["extensions"]["code"] == code
        assert found.status_code == status


def test_get_runs_queries_and_no_mutations(client: Client) -> None:
    text = "query ($code: String!) { airlineByCode(code: $code) { name } }"
    found = client.get("/graphql", params={"query": text, "variables": '{"code": "AA"}', "operationName": ""})
    assert found.json() == {"data": {"airlineByCode": {"name": "American"}}}
    refused = client.get("/graphql", params={"query": 'mutation { deleteAirlineByCode(code: "XX") { code } }'})
    assert (refused.status_code, refused.headers["allow"]) == (405, "POST")
    assert client.rows("SELECT count(*) FROM airline") == [[3]]
    for media_type in ("text/plain", "application/json; charset=latin-1"):
        refused = client.post("/graphql", content=b'{"query": "{__typename}"}', headers={"content-type": media_type})
        assert refused.status_code == 415


def test_a_persisted_query_runs_by_its_hash(client: Client) -> None:
    text = "{ airport { code } }"
    extensions = {"persistedQuery": {"version": 1, "sha256Hash": hashlib.sha256(text.encode()).hexdigest()}}

    def ask(**body: Any) -> Any:
        found = client.post("/graphql", json={"extensions": extensions, **body}).json()
        return found["data"] if "data" in found else found["errors"][0]["extensions"]["code"]

    assert ask() == "PERSISTED_QUERY_NOT_FOUND"
    assert ask(query="{ airline { code } }") == "BAD_USER_INPUT"  # not what the hash says
    assert ask(query=text) == ask() == {"airport": [{"code": code} for code in ("DEN", "JFK", "LAX")]}


@pytest.mark.parametrize("accept", ["text/event-stream", "application/json, text/event-stream;q=0.1, multipart/mixed"])
def test_subscriptions_come_as_server_sent_events(client: Client, accept: str) -> None:
    """text/event-stream."""
    client.sql("UPDATE airport SET name = 'Los Angeles' WHERE code = 'LAX'")
    with client.stream(
        "POST",
        "/graphql",
        json={"query": 'subscription { airportByCode(code: "LAX") { name } }'},
        headers={"accept": accept},
    ) as answer:
        lines = (line for line in answer.iter_lines() if line)
        assert [next(lines), next(lines)] == ["event: next", 'data: {"data":{"airportByCode":{"name":"Los Angeles"}}}']
        client.sql("UPDATE airport SET name = 'L.A.' WHERE code = 'LAX'")
        assert [next(lines), next(lines)] == ["event: next", 'data: {"data":{"airportByCode":{"name":"L.A."}}}']


# -------------------------------------------------------------------- WebSockets


def test_one_socket_carries_several_operations(client: Client) -> None:
    with begun(client) as peer:
        peer.subscribe("a", "subscription { flightById(id: 1) { miles } }")
        assert peer.next() == {"id": "a", "type": "next", "payload": {"data": {"flightById": {"miles": 2475}}}}
        peer.subscribe("b", "{ nothing }")
        refused = peer.next()
        assert (refused["id"], refused["type"], len(refused["payload"])) == ("b", "error", 1)
        peer.subscribe("b", "mutation ($n: Int) { updateFlightById(id: 1, set: {miles: $n}) { id } }", n=7)
        found = sorted((peer.next() for _ in range(3)), key=lambda message: (message["id"], message["type"]))
        assert found == [
            {"id": "a", "type": "next", "payload": {"data": {"flightById": {"miles": 7}}}},
            {"id": "b", "type": "complete"},
            {"id": "b", "type": "next", "payload": {"data": {"updateFlightById": {"id": 1}}}},
        ]
        peer.send({"id": "a", "type": "complete"}, {"type": "ping", "payload": {}})
        assert peer.next() == {"type": "pong"}
        client.sql("UPDATE flight SET miles = 8 WHERE id = 1")
        peer.subscribe("a", "{ __typename }")  # the id is free again
        assert [peer.next()["type"], peer.next()["type"]] == ["next", "complete"]


ENDLESS = {"id": "1", "type": "subscribe", "payload": {"query": "subscription { airline { code } }"}}


@pytest.mark.parametrize(
    "messages, code",
    [
        ([ENDLESS], 4401),
        ([INIT, INIT], 4429),
        ([INIT, ENDLESS, ENDLESS], 4409),
        (["{"], 4400),
        ([INIT, {"type": "?"}], 4400),
        ([INIT, {"type": "subscribe", "id": "1"}], 4400),
        ([], 4408),
        ([{**INIT, "payload": {"Authorization": "Bearer nobody"}}], 4403),
    ],
)
def test_a_breach_of_the_protocol_closes_with_its_code(
    client: Client, monkeypatch: pytest.MonkeyPatch, messages: list[Any], code: int
) -> None:
    if not messages:
        monkeypatch.setattr(websocket, "INIT_TIMEOUT_S", 0.1)
    with raw(client) as peer:
        peer.send(*messages)
        assert peer.closed() == code


def test_an_unknown_subprotocol_is_refused(client: Client) -> None:
    for protocol in (None, "graphql-ws"):
        with raw(client, protocol) as peer:
            assert peer.closed() == 4406


def wait_for_nobody(client: Client) -> None:
    until(lambda: client.service.database.queries.live.watcher_count == 0)


def test_a_closed_socket_leaves_nothing_behind(client: Client) -> None:
    with begun(client) as peer:
        for number in range(20):
            peer.subscribe(str(number), "subscription ($id: Int!) { flightById(id: $id) { id } }", id=number)
            peer.next()
        assert client.service.database.queries.live.watcher_count >= 20
    wait_for_nobody(client)


def test_half_open_connections_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that has vanished without a word answers no ping."""
    monkeypatch.setattr(uvicorn, "Config", partial(uvicorn.Config, ws_ping_interval=0.3, ws_ping_timeout=0.3))

    def has_begun() -> bool:
        """Subscribes and falls silent. On a slow machine the server may give up on the client before that is seen."""
        silent = sockets.enter_context(socket.create_connection((client.base_url.host, client.base_url.port)))
        protocol = ClientProtocol(
            parse_uri(str(client.base_url).replace("http", "ws") + "/graphql"),
            subprotocols=[Subprotocol("graphql-transport-ws")],
        )
        protocol.send_request(protocol.connect())
        silent.sendall(b"".join(protocol.data_to_send()))
        while protocol.state is State.CONNECTING:
            protocol.receive_data(silent.recv(1))  # no more than the handshake, so that no ping is answered
        for message in (INIT, ENDLESS):
            protocol.send_text(json.dumps(message).encode())
        with suppress(ConnectionError):
            silent.sendall(b"".join(protocol.data_to_send()))
            while not client.service.database.queries.live.watcher_count:
                if select.select([silent], [], [], 0.01)[0] and not silent.recv(4096):
                    return False
            return True
        return False

    with served(FLIGHTS) as client, ExitStack() as sockets:
        until(has_begun)
        wait_for_nobody(client)


@pytest.mark.slow
def test_a_slow_subscriber_gets_the_last_state_and_delays_no_other(client: Client) -> None:
    """Who does not read gets, in the end, the last state; the others everything at once."""
    text = 'subscription { airportByCode(code: "JFK") { name } }'
    with socket.socket() as small:  # else the kernel holds all of it for the client
        small.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        small.connect((client.base_url.host, client.base_url.port))
        check_slow_client(client, small, text)


def check_slow_client(client: Client, small: socket.socket, text: str) -> None:
    with begun(client, max_queue=1, compression=None, sock=small) as slow, begun(client) as quick:
        slow.subscribe("1", text)
        quick.subscribe("1", text)
        quick.next()
        names = [f"{number}{'x' * 300_000}" for number in range(60)]
        for name in names:
            client.service.database.sql("UPDATE airport SET name = ? WHERE code = 'JFK'", (name,))
            assert quick.next()["payload"]["data"]["airportByCode"]["name"] == name
        seen = 0
        while slow.next()["payload"]["data"]["airportByCode"]["name"] != names[-1]:
            seen += 1
        assert seen < len(names)
