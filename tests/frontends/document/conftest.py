"""A server in this process, and a client of MongoDB's protocol."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any, NamedTuple

import pytest

import phantomdb
from phantomdb.core.database import Database
from phantomdb.core.filesystems import MemoryFileSystem
from phantomdb.server.node.loop import NodeServer


class Served(NamedTuple):
    database: Database
    port: int

    @property
    def url(self) -> str:
        return f"phantomdb://127.0.0.1:{self.port}"


@pytest.fixture(scope="module")
def served() -> Iterator[Served]:
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = NodeServer(database, [listener])
        server.start()
        stack.callback(server.close)
        yield Served(database, listener.getsockname()[1])


@pytest.fixture
def client(served: Served) -> Iterator[Any]:
    with phantomdb.MongoClient(served.url) as client:
        yield client
        for name in client.list_database_names():
            client.drop_database(name)
