"""The server as a process: killed, or told to end, while clients write. What was acknowledged is there, and who has
subscribed goes on in the next server where the last one left it."""

from __future__ import annotations

import json
import signal
import threading
from pathlib import Path

import httpx
import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

import phantomdb
from tests.support.server.served import serving

pytestmark = pytest.mark.slow

CLIENTS = 4


class Writers:
    """Clients that add rows one by one until the server is gone. `acknowledged`: rows whose answer came; `refused`:
    statuses of other answers."""

    def __init__(self, address: str, first: int) -> None:
        self.acknowledged: set[int] = set()
        self.refused: set[int] = set()
        self.enough = threading.Event()
        self._address, self._first = address, first
        self._threads = [threading.Thread(target=self._write, args=(number,)) for number in range(CLIENTS)]
        for thread in self._threads:
            thread.start()

    def _write(self, number: int) -> None:
        with httpx.Client(base_url=self._address, timeout=30) as client:
            row = self._first + number
            while True:
                try:
                    answer = client.post("/sql", json={"sql": "INSERT INTO item VALUES ($1)", "parameters": [row]})
                except httpx.TransportError:
                    return
                if answer.status_code == 200:
                    self.acknowledged.add(row)
                else:
                    self.refused.add(answer.status_code)
                if len(self.acknowledged) >= 60:
                    self.enough.set()
                row += CLIENTS

    def join(self) -> None:
        for thread in self._threads:
            thread.join()


class Subscriber:
    """A client of the change stream, which keeps the token of what it got last. `rows`: the new ones, in order."""

    def __init__(self, token: int) -> None:
        self.rows: list[int] = []
        self.has_begun = threading.Event()
        self._token = str(token)

    def follow(self, address: str, until: set[int] | None = None) -> None:
        """Until the server is gone, or all of these have come."""
        try:
            with connect(address.replace("http", "ws") + "/graphql", subprotocols=["graphql-transport-ws"]) as socket:
                socket.send('{"type": "connection_init"}')
                socket.send(
                    json.dumps(
                        {
                            "type": "subscribe",
                            "id": "1",
                            "payload": {
                                "query": """
                    subscription ($since: BigInt) { _changes(tables: ["item"], since: $since) { token changes { new } }
                    }""",
                                "variables": {"since": self._token},
                            },
                        }
                    )
                )
                while until is None or not until <= set(self.rows):
                    message = json.loads(socket.recv(timeout=60))
                    if message["type"] == "next":
                        found = message["payload"]["data"]["_changes"]
                        self.rows += [change["new"]["id"] for change in found["changes"]]
                        self._token = found["token"]
                        self.has_begun.set()
        except ConnectionClosed:
            pass


@pytest.mark.heavy
@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGTERM])
def test_a_server_killed_under_load_loses_nothing_acknowledged(tmp_path: Path, end: signal.Signals) -> None:
    folder = tmp_path / "db"
    with phantomdb.open(folder) as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
        subscriber = Subscriber(db.timestamp)
    acknowledged: set[int] = set()
    for turn in range(2):  # clients find what they wrote in the next server
        with serving(folder) as (process, address):
            found = httpx.post(f"{address}/sql", json={"sql": "SELECT id FROM item"}, timeout=30).json()["rows"]
            assert acknowledged <= {row[0] for row in found}
            listening = threading.Thread(target=subscriber.follow, args=(address,))
            listening.start()
            writers = Writers(address, turn * 1_000_000)
            assert writers.enough.wait(60) and subscriber.has_begun.wait(60)
            subscriber.has_begun.clear()
            process.send_signal(end)
            status = process.wait(60)
            writers.join()
            listening.join()
            assert not writers.refused
            acknowledged |= writers.acknowledged
        assert status == (-signal.SIGKILL if end is signal.SIGKILL else 0)
    with serving(folder) as (_, address):
        found = httpx.post(f"{address}/sql", json={"sql": "SELECT id FROM item"}, timeout=30).json()["rows"]
        subscriber.follow(address, until={row[0] for row in found})
    with phantomdb.open(folder) as db:
        rows = {row[0] for row in db.sql("SELECT id FROM item")}
        assert sorted(subscriber.rows) == sorted(rows)  # each of them, once
        assert acknowledged <= rows and len(rows - acknowledged) <= 2 * CLIENTS  # those whose answer was under way
        if end is signal.SIGTERM:
            assert rows == acknowledged  # each request that was taken got its answer
