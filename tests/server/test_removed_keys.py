"""A key that is removed while its holder is at work: what was begun with it ends. Others notice nothing."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection, connect
from websockets.typing import Subprotocol

from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.admission.slots import AdmissionSlot
from tests.support.server.served import Client, served
from tests.support.waiting import until

pytestmark = pytest.mark.slow

WATCHED = "subscription { itemById(id: 1) { name } }"
Headers = dict[str, str]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """With the keys of two writers."""
    for name in ("leaver", "stayer"):
        (tmp_path / name).write_text(keys.add(tmp_path, name, Role.WRITER))
    return tmp_path


@pytest.fixture
def client(folder: Path) -> Iterator[Client]:
    with served(keys_folder=str(folder)) as client:
        yield client


def headers(folder: Path, name: str, **more: str) -> Headers:
    return {"authorization": f"Bearer {(folder / name).read_text()}", **more}


@contextmanager
def subscribed(client: Client, key: Headers) -> Iterator[ClientConnection]:
    """A WebSocket that has got the first value."""
    with connect(
        f"ws://127.0.0.1:{client.base_url.port}/graphql",
        additional_headers=key,
        subprotocols=[Subprotocol("graphql-transport-ws")],
    ) as socket:
        socket.send('{"type": "connection_init"}')
        socket.send(json.dumps({"id": "1", "type": "subscribe", "payload": {"query": WATCHED}}))
        assert "ack" in str(socket.recv(timeout=120)) and "one" in str(socket.recv(timeout=30))
        yield socket


def test_a_removed_key_ends_its_websockets(client: Client, folder: Path) -> None:
    with (
        subscribed(client, headers(folder, "leaver")) as leaver,
        subscribed(client, headers(folder, "stayer")) as stayer,
    ):
        keys.remove(folder, "leaver")
        client.sql("UPDATE item SET name = 'secret' WHERE id = 1", headers=headers(folder, "stayer"))
        heard = []
        with pytest.raises(ConnectionClosed) as caught:  # by then, or as soon as it asks for something
            leaver.send(
                json.dumps(
                    {
                        "id": "2",
                        "type": "subscribe",
                        "payload": {"query": 'mutation { updateItemById(id: 1, set: {name: "changed"}) { id } }'},
                    }
                )
            )
            while True:
                heard.append(leaver.recv(timeout=120))
        assert caught.value.rcvd is not None and caught.value.rcvd.code == 4403
        assert "secret" not in str(heard)
        assert client.rows("SELECT name FROM item WHERE id = 1", headers=headers(folder, "stayer")) == [["secret"]]
        assert "secret" in str(stayer.recv(timeout=120))
        keys.add(folder, "another", Role.READER)
        client.sql("UPDATE item SET name = 'again' WHERE id = 1", headers=headers(folder, "stayer"))
        assert "again" in str(stayer.recv(timeout=120))


def test_a_removed_key_ends_its_event_streams(client: Client, folder: Path) -> None:
    with client.stream(
        "POST", "/graphql", json={"query": WATCHED}, headers=headers(folder, "leaver", accept="text/event-stream")
    ) as answer:
        lines = (line for line in answer.iter_lines() if line)
        assert [next(lines), next(lines)] == ["event: next", 'data: {"data":{"itemById":{"name":"one"}}}']
        keys.remove(folder, "leaver")
        client.sql("UPDATE item SET name = 'secret' WHERE id = 1", headers=headers(folder, "stayer"))
        assert list(lines) == ["event: complete", "data:"]


def test_a_removed_key_ends_its_streams_and_pages(client: Client, folder: Path) -> None:
    key = headers(folder, "leaver", accept="application/x-ndjson")
    text = "SELECT n, repeat('x', 1000) AS t FROM generate_series(1, 1000000) AS s(n)"
    with client.stream("POST", "/sql", json={"sql": text}, headers=key) as answer:
        pieces = answer.iter_raw()
        next(pieces)
        address = client.sql(text, limit=5, headers=headers(folder, "leaver"))["next"]
        keys.remove(folder, "leaver")
        until(lambda: not client.service.flows)
        with pytest.raises(httpx.RemoteProtocolError):  # nobody takes it for the whole
            list(pieces)
    assert client.get(address, headers=headers(folder, "leaver")).status_code == 401
    assert client.get(address, headers=headers(folder, "stayer")).status_code == 404
    assert not client.service.flows


@pytest.mark.parametrize("page", [1, 2])
def test_a_removed_key_cancels_its_waiting_page(folder: Path, page: int) -> None:
    """Its result ends meanwhile. It leaves the queue, or the server would lose a slot."""
    leaver, stayer = headers(folder, "leaver"), headers(folder, "stayer")
    body = {"sql": "SELECT n FROM generate_series(1, 100) AS s(n)", "limit": 5}
    with served(keys_folder=str(folder), threads=1) as client, ThreadPoolExecutor(1) as pool:
        service = client.service
        address = client.post("/sql", json=body, headers=leaver).json()["next"]
        until(lambda: not service.running)
        other = AdmissionSlot(service.limits.slots, is_reader=False)
        assert other.try_start()
        answer = (
            pool.submit(client.post, "/sql", json=body, headers=leaver)
            if page == 1
            else pool.submit(client.get, address, headers=leaver)
        )
        until(lambda: service.waiting)
        keys.remove(folder, "leaver")
        assert answer.result().json()["error"]["code"] == "statement_cancelled"
        other.end()
        assert service.running == service.waiting == 0 and client.rows("SELECT 1", headers=stayer) == [[1]]


def test_a_removed_key_ends_its_transactions(client: Client, folder: Path) -> None:
    """Their locks are free, and no new key of the same name gets into them."""
    key = headers(folder, "leaver")
    key["phantom-transaction"] = client.post("/transactions", json={}, headers=key).json()["transaction"]
    client.sql("SELECT * FROM item WHERE id = 1 FOR UPDATE", headers=key)
    keys.remove(folder, "leaver")
    again = {**key, "authorization": f"Bearer {keys.add(folder, 'leaver', Role.READER)}"}
    assert client.sql("SELECT 1", headers=again, status=404)["code"] == "not_found"
    client.sql("UPDATE item SET name = 'free' WHERE id = 1", headers=headers(folder, "stayer"))
    until(lambda: len(client.service.transactions.leases) == 0)


def test_a_removed_key_stops_its_running_statements(client: Client, folder: Path) -> None:
    """It waits for a row, and would change it afterwards."""
    stayer = headers(folder, "stayer")
    stayer["phantom-transaction"] = client.post("/transactions", json={}, headers=stayer).json()["transaction"]
    client.sql("SELECT * FROM item WHERE id = 1 FOR UPDATE", headers=stayer)
    text = "BEGIN; SELECT * FROM item WHERE id = 1 FOR UPDATE; UPDATE item SET name = 'late'; COMMIT"
    with ThreadPoolExecutor(1) as pool:
        answer = pool.submit(
            httpx.post, client.base_url.join("/sql"), json={"sql": text}, headers=headers(folder, "leaver"), timeout=30
        )
        until(lambda: client.service.limits.slots.blocked)
        keys.remove(folder, "leaver")
        assert answer.result().status_code != 200
    client.post(f"/transactions/{stayer['phantom-transaction']}/commit", headers=stayer)
    assert client.rows("SELECT name FROM item WHERE id = 1", headers=headers(folder, "stayer")) == [["one"]]


def test_a_first_key_ends_connections_that_have_none(tmp_path: Path) -> None:
    with served(keys_folder=str(tmp_path)) as client:
        with subscribed(client, {}) as socket:
            keys.add(tmp_path, "first", Role.ADMIN)
            with pytest.raises(ConnectionClosed):
                socket.recv(timeout=120)


def test_a_key_that_was_found_right_is_not_checked_again_because_of_another(folder: Path) -> None:
    """A check takes a twentieth of a second."""
    ring, text = keys.KeyRing(folder / keys.FILE_NAME), (folder / "stayer").read_text()
    found = ring.candidate(text) if not ring.is_empty else None
    assert found is not None
    ring.remember(text, found)
    keys.remove(folder, "leaver")
    assert ring.remembered(text) == found
    keys.remove(folder, "stayer")
    assert ring.remembered(text) is None


def test_a_node_whose_clock_is_ahead_does_not_bring_a_removed_key_back(tmp_path: Path) -> None:
    file = tmp_path / keys.FILE_NAME
    keys.add(tmp_path, "leaver", "reader")
    before, tomorrow_ns = file.read_bytes(), time.time_ns() + 86_400 * 10**9
    os.utime(file, ns=(tomorrow_ns, tomorrow_ns))
    keys.remove(tmp_path, "leaver")
    assert not keys.adopt(tmp_path, before, tomorrow_ns)
    assert keys.read(file) == []
