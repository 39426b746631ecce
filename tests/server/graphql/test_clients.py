"""GraphQL's own judges, of npm: the audits of graphql-http, and the client of graphql-ws, which also lives through a
kill -9 of the server. npm installs them into a temporary folder."""

from __future__ import annotations

import json
import queue
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.paths import environment

CLIENTS = Path(__file__).parent / "clients"
PACKAGES = ("graphql@16.15.0", "graphql-http@1.23.1", "graphql-ws@6.4.3", "ws@8.23.4")

pytestmark = [pytest.mark.long, pytest.mark.needs("node")]


@pytest.fixture(scope="module")
def clients(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the scripts and what they import."""
    folder = tmp_path_factory.mktemp("clients")
    for script in CLIENTS.iterdir():
        shutil.copy(script, folder)
    subprocess.run(
        ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, *PACKAGES],
        check=True,
        timeout=300,
    )
    return folder


@contextmanager
def serving(directory: Path, port: int = 0) -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """(URL, process) of `phantomdb serve`."""
    command = [
        sys.executable,
        "-m",
        "phantomdb.cli",
        "serve",
        str(directory),
        "--port",
        str(port),
        "--log-level",
        "error",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment()) as process:
        assert process.stdout is not None
        try:
            yield process.stdout.readline().split()[-1], process
        finally:
            process.terminate()


class Client:
    """subscribe.mjs: events come as dicts."""

    def __init__(self, clients: Path, url: str, retries: int = 0) -> None:
        command = ["node", str(clients / "subscribe.mjs"), url.replace("http", "ws") + "/graphql", str(retries)]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._events: queue.Queue[Any] = queue.Queue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self._events.put(json.loads(line))

    def send(self, **request: Any) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps(request) + "\n")
        self._process.stdin.flush()

    def next(self) -> Any:
        return self._events.get(timeout=60)

    def until(self, name: str) -> Any:
        """What the next event of a kind has."""
        while name not in (event := self.next()):
            pass
        return event[name]

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()


def sql(url: str, text: str) -> None:
    httpx.post(f"{url}/sql", json={"sql": text}, timeout=60).raise_for_status()


def test_every_audit_passes(clients: Path, tmp_path: Path) -> None:
    with serving(tmp_path / "db") as (url, _):
        done = subprocess.run(
            ["node", str(clients / "audit.mjs"), f"{url}/graphql"],
            capture_output=True,
            text=True,
            timeout=300,
            check=True,
        )
    audits = [json.loads(line) for line in done.stdout.splitlines()]
    assert len(audits) > 55
    assert [audit for audit in audits if audit["status"] != "ok"] == []


def test_graphql_ws_receives_results_and_errors(clients: Path, tmp_path: Path) -> None:
    with serving(tmp_path / "db") as (url, _):
        sql(url, "CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'a'), (2, 'b')")
        client = Client(clients, url)
        try:
            client.until("connected")
            client.send(id="row", query="subscription ($id: Int!) { itemById(id: $id) { name } }", variables={"id": 1})
            assert client.next() == {"id": "row", "next": {"data": {"itemById": {"name": "a"}}}}
            client.send(id="steps", query="subscription { itemDeltas { steps { kind place row { id } } } }")
            assert len(client.next()["next"]["data"]["itemDeltas"]["steps"]) == 2
            client.send(id="query", query="{ item { id } }")
            assert [client.next(), client.next()] == [
                {"id": "query", "next": {"data": {"item": [{"id": 1}, {"id": 2}]}}},
                {"id": "query", "complete": True},
            ]
            client.send(id="wrong", query="{ nothing }")
            assert client.next() == {"id": "wrong", "error": ["GRAPHQL_VALIDATION_FAILED"]}
            sql(url, "UPDATE item SET name = 'c' WHERE id = 1")
            assert client.next() == {"id": "row", "next": {"data": {"itemById": {"name": "c"}}}}
            client.send(id="row", stop=True)
            assert client.next() == {"id": "row", "complete": True}
            sql(url, "DELETE FROM item WHERE id = 1")
            assert client.next()["next"]["data"]["itemDeltas"] == {
                "steps": [{"kind": "REMOVED", "place": 0, "row": None}]
            }
        finally:
            client.close()


def test_subscriptions_resume_after_a_kill(clients: Path, tmp_path: Path) -> None:
    """Lists begin anew by themselves. The change stream goes on from its token: nothing is missing, nothing twice."""
    changes = "subscription ($since: BigInt) { _changes(since: $since) { token changes { new } } }"
    seen: list[int] = []
    token = ""

    def follow(client: Client, count: int) -> None:
        nonlocal token
        while len(seen) < count:
            batch = client.until("next")["data"]["_changes"]
            token = batch["token"]
            seen.extend(change["new"]["id"] for change in batch["changes"])

    with serving(tmp_path / "db") as (url, process):
        sql(url, "CREATE TABLE item (id int PRIMARY KEY)")
        port = int(url.rpartition(":")[2])
        live, stream = Client(clients, url, retries=100), Client(clients, url)
        live.send(id="list", query="subscription { itemDeltas { isFirst steps { row { id } } } }")
        stream.send(id="changes", query=changes)
        assert live.until("next")["data"]["itemDeltas"] == {"isFirst": True, "steps": []}
        stream.until("connected")
        for number in range(10):
            sql(url, f"INSERT INTO item VALUES ({number})")
        follow(stream, 1)  # it may have begun after the first ones
        process.send_signal(signal.SIGKILL)
        process.wait()
    first = seen[0]
    stream.close()
    with serving(tmp_path / "db", port) as (url, _):
        while not (update := live.until("next")["data"]["itemDeltas"])["isFirst"]:
            pass
        assert [step["row"]["id"] for step in update["steps"]] == list(range(10))
        sql(url, "INSERT INTO item VALUES (10)")
        stream = Client(clients, url)
        stream.send(id="changes", query=changes, variables={"since": token})
        follow(stream, 11 - first)
        assert seen == list(range(first, 11))
        live.close()
        stream.close()
