"""The server among others: proxies, pages of other origins, clients that send lists, a log that nobody reads."""

from __future__ import annotations

import asyncio
import json
import logging
import os
import re
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from starlette.applications import Starlette
from starlette.routing import Mount
from websockets import Subprotocol
from websockets.sync.client import connect

import phantomdb
from phantomdb.server import ServerOptions, application, logs
from tests.support.server.served import served

PAGE = "http://localhost:5173"


@pytest.mark.slow
def test_the_console_works_below_a_path() -> None:
    async def look(db: phantomdb.Database) -> None:
        mounted = Starlette(routes=[Mount("/db", application(db, ServerOptions()))])
        async with httpx.AsyncClient(transport=httpx.ASGITransport(mounted), base_url="http://localhost") as client:
            for page in ("/db/", "/db/graphiql"):
                names = re.findall(r'<(?:link|script)[^>]* (?:href|src)="([^"]+)"', (await client.get(page)).text)
                assert names and {(await client.get(f"/db/{name}")).status_code for name in names} == {200}

    with phantomdb.open(":memory:") as db:
        asyncio.run(look(db))
    for path in Path(logs.__file__).parent.glob("console/static/*.js"):
        text = path.read_text("utf-8")
        assert path.name == "api.js" or "fetch(" not in text, "request() of api.js knows where the server is"


def test_events_and_sockets_work_below_a_path() -> None:
    with served(below="/db") as client:
        address = str(client.base_url).replace("http", "ws", 1) + "graphql"
        with connect(address, subprotocols=[Subprotocol("graphql-transport-ws")]) as socket:
            socket.send('{"type": "connection_init"}')
            assert json.loads(socket.recv()) == {"type": "connection_ack"}
            socket.send(
                json.dumps(
                    {"type": "subscribe", "id": "1", "payload": {"query": "subscription { itemById(id: 1) { name } }"}}
                )
            )
            assert json.loads(socket.recv())["payload"] == {"data": {"itemById": {"name": "one"}}}
        with client.stream(
            "POST",
            "/graphql",
            json={"query": "subscription { itemById(id: 2) { name } }"},
            headers={"accept": "text/event-stream"},
        ) as answer:
            lines = answer.iter_lines()
            assert [next(lines), next(lines)] == ["event: next", 'data: {"data":{"itemById":{"name":"two"}}}']
        address = client.sql("TABLE item", limit=2)["next"]
        assert address.startswith("/db/pages/")
        assert client.get(address.removeprefix("/db")).json()["rows"] == [[3, "three", None]]


UNREAD = """
import asyncio, sys, threading
import httpx, phantomdb
from phantomdb.server import ServerOptions, application

db = phantomdb.open(":memory:")
app = application(db, ServerOptions(page_lease_s=3600))
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()

async def ask():
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://localhost") as client:
        query = {"sql": "SELECT * FROM generate_series(1, 100)", "limit": 10}
        return (await client.post("/sql", json=query)).json()["next"]

print(asyncio.run_coroutine_threadsafe(ask(), loop).result())
"""


@pytest.mark.slow
@pytest.mark.heavy
def test_a_program_ends_though_pages_are_unread() -> None:
    """Its event loop never does, as where a server for WSGI has the application."""
    done = subprocess.run([sys.executable, "-c", UNREAD], check=False, capture_output=True, text=True, timeout=100)
    assert done.returncode == 0 and done.stdout.startswith("/pages/"), done.stderr


def test_addresses_with_a_trailing_slash_are_served() -> None:
    """A slash more at the end; GraphQL's address in a browser. No redirect names a host: a proxy has another one."""
    with served("CREATE TABLE item (id integer)") as client:
        assert client.post("/sql/", json={"sql": "SELECT 1"}).json()["rows"] == [[1]]
        assert client.get("/catalog/").json() == client.get("/catalog").json()
        assert client.post("/graphql/", json={"query": "{ item { id } }"}).json() == {"data": {"item": []}}
        client.put("/collections/note/a%2F", json={"_id": "a/"})
        assert client.get("/collections/note/a%2F").json() == {"_id": "a/"}
        assert client.get("/collections/note/a").status_code == 404
        assert len(client.get("/collections/note/").json()["documents"]) == 1
        for path, target in (("/graphql", "graphiql"), ("/graphql/", "../graphiql"), ("/graphiql/", "../graphiql")):
            answer = client.get(path, headers={"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"})
            assert answer.is_redirect and answer.headers["location"] == target
        answer = client.post("/sql", json={"query": "SELECT 1"})
        assert "it may have sql, parameters, limit" in answer.json()["error"]["message"]


def test_only_allowed_origins_get_cors_headers() -> None:
    with served("", allow_origin=(PAGE,)) as client:
        asked = client.options(
            "/graphql",
            headers={
                "Origin": PAGE,
                "Access-Control-Request-Method": "POST",
                "Access-Control-Request-Headers": "content-type",
            },
        )
        assert (asked.status_code, asked.headers["access-control-allow-origin"]) == (200, PAGE)
        answer = client.post("/sql", json={"sql": "SELECT 1"}, headers={"Origin": PAGE})
        assert (answer.status_code, answer.headers["access-control-allow-origin"]) == (200, PAGE)
        other = client.post("/sql", json={"sql": "SELECT 1"}, headers={"Origin": "http://localhost:9"})
        assert other.status_code == 403 and "access-control-allow-origin" not in other.headers
    with pytest.raises(phantomdb.PhantomError, match="allow_origin must be a tuple"):
        ServerOptions(allow_origin=PAGE)  # type: ignore[arg-type]


def test_a_list_of_graphql_requests_gets_a_list_of_answers() -> None:
    with served("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (1), (2)") as client:
        text = "query Q($id: Int!) { itemById(id: $id) { id } }"
        asked = [
            {"query": text, "variables": {"id": 2}},
            {"query": "{ nothing }"},
            {},
            {"query": "subscription { item { id } }"},
            {"query": text, "variables": {"id": 1}},
        ]
        first, *wrong, last = client.post("/graphql", json=asked).json()
        assert (first, last) == ({"data": {"itemById": {"id": 2}}}, {"data": {"itemById": {"id": 1}}})
        assert [bool(answer["errors"]) for answer in wrong] == [True] * 3
        for refused in ([], asked * 21):
            assert client.post("/graphql", json=refused).status_code == 400


def test_the_log_on_a_terminal_is_plain_text() -> None:
    facts = {"method": "POST", "route": "/sql", "status": 200, "time_ms": 0.412, "client": "::1", "caller": "web"}
    lines = [
        logs.PlainLines().format(logging.makeLogRecord({"levelname": level, "msg": event, "facts": found}))
        for level, event, found in (("INFO", "request", facts), ("WARNING", "connection", {"count": 3}))
    ]
    assert [line.partition(" ")[2] for line in lines] == [
        "POST /sql 200 0.4 ms caller=web",
        "warning: connection count=3",
    ]


def test_an_unread_log_holds_up_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    """A full pipe holds up nobody; afterwards it says how much is missing."""
    reading, writing = os.pipe()
    monkeypatch.setattr(logs, "STDERR", writing)
    monkeypatch.setattr(logs, "WAITING_MAX", 100)
    handler = logs.Lines()
    handler.setFormatter(logs.JsonLines())
    for number in range(5000):
        handler.handle(logging.makeLogRecord({"msg": f"{number}" + "." * 100, "levelname": "INFO"}))
    text = b""
    while b"dropped" not in text:
        text += os.read(reading, 1 << 16)
    assert text.startswith(b'{"time":') and b'"event":"0...' in text
    handler._write = lambda _line: None  # or the rest would go to the files of later tests
    os.close(reading)
    handler._end()
    os.close(writing)
