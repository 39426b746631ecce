"""The HTTP server in a thread of the test's process, over a database in memory, and a client of it; or as a process."""

from __future__ import annotations

import re
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import uvicorn
from starlette.applications import Starlette
from starlette.routing import Mount

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.server import ServerOptions, application
from phantomdb.server.connections import HttpServer, http_config
from phantomdb.server.listening import listen
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.service import Service
from tests.support.waiting import PATIENCE_S

ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY, name text NOT NULL, price numeric(10,2));
INSERT INTO item VALUES (1, 'one', 1.10), (2, 'two', 2.20), (3, 'three', NULL);
"""


class Client(httpx.Client):
    """`service`: what the server has behind its routes."""

    service: Service

    def sql(
        self, text: str, *parameters: Any, status: int = 200, headers: dict[str, str] | None = None, **more: Any
    ) -> dict[str, Any]:
        """What POST /sql answers, or its error."""
        answer = self.post("/sql", json={"sql": text, "parameters": list(parameters), **more}, headers=headers)
        assert answer.status_code == status, answer.text
        found: dict[str, Any] = answer.json()
        return found if status == 200 else found["error"]

    def graphql(self, text: str, headers: dict[str, str] | None = None, /, **variables: Any) -> Any:
        """The value of the one field that POST /graphql answers, or the code of its error."""
        answer = self.post("/graphql", json={"query": text, "variables": variables}, headers=headers).json()
        return answer["errors"][0]["extensions"]["code"] if "errors" in answer else answer["data"].popitem()[1]

    def rows(self, text: str, *parameters: Any, **more: Any) -> list[list[Any]]:
        found: list[list[Any]] = self.sql(text, *parameters, **more)["rows"]
        return found


@contextmanager
def served(setup: str = ITEMS, below: str = "", **options: Any) -> Iterator[Client]:
    """A client of a database after the statements of `setup`; `options` are the server's. `below`: a path of another
    application, into which it is mounted."""
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        if setup:
            db.sql(setup)
        with client_of(db, below, **options) as client:
            yield client


@contextmanager
def client_of(db: phantomdb.Database, below: str = "", **options: Any) -> Iterator[Client]:
    """served() for a database that the test has opened."""
    with listen("127.0.0.1", 0) as at:
        app = application(db, ServerOptions(**options))
        outer = Starlette(routes=[Mount(below, app)]) if below else app
        server = HttpServer(http_config(outer, app.state.service.admission))
        thread = threading.Thread(target=server.run, args=([at],))
        thread.start()
        try:
            # Nothing is encrypted, and to load the certificate authorities takes longer than most tests.
            with Client(base_url=f"http://127.0.0.1:{at.getsockname()[1]}{below}", timeout=30, verify=False) as client:
                client.service = app.state.service
                yield client
        finally:
            server.should_exit = True
            thread.join()


@contextmanager
def web_server(asgi: Any) -> Iterator[httpx.Client]:
    """A client of any ASGI application, which gets no lifespan."""
    server = uvicorn.Server(uvicorn.Config(asgi, log_config=None, lifespan="off"))
    with listen("127.0.0.1", 0) as at:
        thread = threading.Thread(target=server.run, args=([at],))
        thread.start()
        try:
            url = f"http://127.0.0.1:{at.getsockname()[1]}"
            with httpx.Client(base_url=url, timeout=PATIENCE_S, verify=False) as client:
                yield client
        finally:
            server.should_exit = True
            thread.join()


@contextmanager
def serving(folder: Path, *arguments: str | Path, before: str = "") -> Iterator[tuple[subprocess.Popen[str], str]]:
    """`phantomdb serve`: (process, address). What it prints after the address is still to be read. `before`: Python
    that its process runs first."""
    program = ["-c", f"{before}\nfrom phantomdb import cli\ncli.main()"] if before else ["-m", "phantomdb.cli"]
    command = [sys.executable, *program, "serve", "--port", "0", "--log-level", "error", "--no-warm-up"]
    with subprocess.Popen([*command, str(folder), *map(str, arguments)], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            found = re.search(r"https?://\S+", process.stdout.readline())
            assert found is not None
            yield process, found[0]
        finally:
            process.kill()


@contextmanager
def shared_database(setup: str = "") -> Iterator[str]:
    """The address of a database in memory, as phantomdb.connect() takes it."""
    with (
        phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        database.sql(setup)
        server = NodeServer(database, [listener])
        server.start()
        yield f"phantomdb://127.0.0.1:{listener.getsockname()[1]}/main"
        server.close()
