"""A server in this process, and a client of MongoDB's protocol.

`documents` makes the same calls by each way in. The long tests make them on a real MongoDB, too, so the expected
answers are its.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any, NamedTuple

import pymongo
import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.embedded.database import Database
from phantomdb.server.node.loop import NodeServer
from tests.support.documents.programs import mongodb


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


@pytest.fixture(scope="package")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with mongodb(tmp_path_factory.mktemp("mongodb")) as url, pymongo.MongoClient(url) as client:
        yield client


@pytest.fixture(params=["open", "connect", "wire", pytest.param("mongodb", marks=pytest.mark.long)])
def documents(request: pytest.FixtureRequest, served: Served, client: Any) -> Iterator[Any]:
    """An empty database named main, with PyMongo's methods."""
    if request.param == "connect":
        with phantomdb.connect(served.url) as connection:
            yield connection.documents
    elif request.param == "mongodb":
        yield request.getfixturevalue("real").main
        request.getfixturevalue("real").drop_database("main")
    else:
        yield served.database.documents if request.param == "open" else client.main


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        yield database
