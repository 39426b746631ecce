"""What the URL of a database says, and clients of several servers."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

import pytest

import phantomdb
from phantomdb.client import connection as client
from phantomdb.client.errors import ConnectionLost, NotLeader
from phantomdb.client.servers import target_of
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import curve
from phantomdb.protocol.answers import Done
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.loop import NodeServer

KEY = curve.written(bytes(range(32)))
OTHER = curve.written(bytes(32))


def test_a_url_gives_servers_key_database_and_options() -> None:
    target = target_of(f"phantomdb://a%2Fb@one:1,two,[::1]:3/shop?server={KEY}&read=nearest&max_staleness_s=5")
    assert [server.address for server in target.servers._servers] == [("one", 1), ("two", 8643), ("::1", 3)]
    assert {server.key for server in target.servers._servers} == {bytes(range(32))}
    assert (target.key, target.database, target.name) == ("a/b", "shop", "phantomdb://one:1,two:8643,::1:3")
    assert target.options == {"read": "nearest", "max_staleness_s": 5.0}
    target = target_of(f"phantomdb://one,two?server={KEY},{OTHER}", key="k", database="other")
    assert [server.key for server in target.servers._servers] == [bytes(range(32)), bytes(32)]
    assert (target.key, target.database) == ("k", "other")


@pytest.mark.parametrize(
    "text",
    [
        ":memory:",
        ":memory:shop",
        "localhost",
        "phantomdb:///folder",
        "http://host",
        "phantomdb://",
        "phantomdb://host:port",
        "phantomdb://host:99999",
        "phantomdb://one,,two",
        "phantomdb://user:password@host",
        "phantomdb://host?read=far",
        "phantomdb://host?max_staleness_s=-1",
        "phantomdb://host?max_staleness_s=nan",
        "phantomdb://host?nothing=1",
        "phantomdb://host?server=short",
        f"phantomdb://one,two,three?server={KEY},{OTHER}",
    ],
)
def test_a_wrong_address_is_refused_without_its_password(text: str) -> None:
    with pytest.raises(InvalidArgument) as error:
        target_of(text)
    assert "password" not in str(error.value)


class Nodes:
    """Servers of one database, which stand for those of a cluster."""

    def __init__(self) -> None:
        self.database = phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none")
        self.listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
        self.ports = [listener.getsockname()[1] for listener in self.listeners]
        self.servers = [NodeServer(self.database, [listener]) for listener in self.listeners]
        for server in self.servers:
            server.start()

    @property
    def url(self) -> str:
        return "phantomdb://" + ",".join(f"127.0.0.1:{port}" for port in self.ports)

    def stop(self, place: int) -> None:
        self.servers[place].close()
        self.listeners[place].close()


@pytest.fixture
def nodes(monkeypatch: pytest.MonkeyPatch) -> Iterator[Nodes]:
    monkeypatch.setattr(client, "RETRY_TIMEOUT_S", 5)
    nodes = Nodes()
    with ExitStack() as stack:
        stack.callback(nodes.database.close)
        for place in range(3):
            stack.callback(nodes.stop, place)
        yield nodes


def port_of(db: Any) -> int:
    return int(db._connection().transport.address[1])


def test_a_client_fails_over_to_the_next_server_of_its_url(nodes: Nodes) -> None:
    with phantomdb.connect(f"{nodes.url}?read=nearest&max_staleness_s=5") as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
        assert port_of(db) == nodes.ports[0]
        nodes.stop(0)
        db.sql("INSERT INTO item VALUES (1)")
        assert port_of(db) == nodes.ports[1]
        with db.transaction() as txn:  # a new connection asks the one that worked
            assert port_of(txn) == nodes.ports[1]
        nodes.stop(1)
        db.sql("INSERT INTO item VALUES (2)")
        assert port_of(db) == nodes.ports[2] and db.sql("SELECT count(*) FROM item").fetchall() == [(2,)]
        nodes.stop(2)
        with pytest.raises(ConnectionLost):
            db.sql("SELECT 1")
    with pytest.raises(ConnectionLost, match=f"{nodes.ports[0]}.*{nodes.ports[2]}"):
        phantomdb.connect(nodes.url)


def test_a_client_finds_all_servers_from_one(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever knows one finds the rest."""
    real = Calls.call_hello

    def hello(self: Calls, given: dict[str, Any]) -> Any:
        about = real(self, given).value
        return Done(about | {"nodes": [[f"127.0.0.1:{port}", None] for port in nodes.ports]})

    monkeypatch.setattr(Calls, "call_hello", hello)
    with phantomdb.connect(f"phantomdb://127.0.0.1:{nodes.ports[1]}") as db:
        nodes.stop(1)
        assert db.sql("SELECT 1").fetchall() == [(1,)] and port_of(db) == nodes.ports[0]


def test_a_client_follows_not_leader_errors_to_the_leader(nodes: Nodes, monkeypatch: pytest.MonkeyPatch) -> None:
    """Of three servers one takes calls; the first names it, the second knows nobody."""
    leader = nodes.servers[2]
    hints = {nodes.servers[0]: f"127.0.0.1:{nodes.ports[2]}", nodes.servers[1]: None}
    real = Calls.run

    def run(self: Calls, name: str, *arguments: Any) -> Any:
        if self._server is leader or (name == "hello" and self._server is nodes.servers[0]):
            return real(self, name, *arguments)
        error = NotLeader()
        error.leader = hints[self._server]
        raise error

    monkeypatch.setattr(Calls, "run", run)
    with phantomdb.connect(nodes.url) as db:
        assert port_of(db) == nodes.ports[0]  # which says so with the first call
        db.sql("CREATE TABLE item (id integer)")
        assert port_of(db) == nodes.ports[2]
    with phantomdb.connect(f"phantomdb://127.0.0.1:{nodes.ports[1]},127.0.0.1:{nodes.ports[2]}") as db:
        assert port_of(db) == nodes.ports[2]
