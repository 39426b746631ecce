"""Nodes that start with the same --join form one cluster, and never a second."""

from __future__ import annotations

import shutil
import socket
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from unittest import mock

import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument, NotLeader
from phantomdb.protocol.questions import nodes_at
from phantomdb.server.cluster.founding import Founding
from phantomdb.server.listening import listen
from phantomdb.server.options import ServerOptions
from phantomdb.server.run import serve
from tests.support.cluster.servers import Nearby, are_equal, eventually, status

pytestmark = pytest.mark.slow


@pytest.fixture
def listeners() -> Iterator[list[socket.socket]]:
    with ExitStack() as stack:
        yield [stack.enter_context(listen("127.0.0.1", 0)) for _ in range(3)]


def address_of(listener: socket.socket) -> str:
    return f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.mark.heavy
def test_new_nodes_form_one_cluster_which_the_first_joins_after_losing_its_disk(
    listeners: list[socket.socket], tmp_path: Path
) -> None:
    join = ",".join(map(address_of, listeners))
    with ExitStack() as stack, ThreadPoolExecutor() as threads:

        def start(number: int) -> Nearby:
            node = Nearby(tmp_path / str(number), join, listeners[number].dup())
            stack.callback(node.close)
            return node

        nodes = list(threads.map(start, range(3)))
        eventually(lambda: are_equal(nodes[0], 3))
        name = status(nodes[0])["cluster"]
        with phantomdb.connect(f"phantomdb://{join}") as db:
            db.sql("CREATE TABLE kept AS SELECT 7 AS n")
        nodes[0].close()
        shutil.rmtree(tmp_path / "0")
        again = start(0)
        assert again.host.member.identity.cluster.startswith(name)
        with phantomdb.connect(f"phantomdb://{again.address}?read=nearest") as db:
            assert db.sql("SELECT n FROM kept").fetchall() == [(7,)]


@pytest.mark.parametrize("third", ["is silent", "has another list", "has another key"])
def test_the_first_node_waits_for_all_to_say_that_they_are_new(listeners: list[socket.socket], third: str) -> None:
    addresses = list(map(address_of, listeners))
    listed = ",".join(addresses)
    theirs = {"has another list": ",".join(reversed(addresses)), "has another key": f"other@{listed}"}
    first = Founding(nodes_at(listed), addresses[0])
    with ExitStack() as stack:
        stack.enter_context(Founding(nodes_at(listed), addresses[1]).answering(listeners[1]))
        if third in theirs:
            stack.enter_context(Founding(nodes_at(theirs[third]), addresses[2]).answering(listeners[2]))
        else:
            listeners[2].close()
        clock = stack.enter_context(mock.patch("phantomdb.server.cluster.founding.time", wraps=time))
        clock.sleep.side_effect = InterruptedError  # in that module alone: other threads sleep too
        with pytest.raises(InterruptedError):
            first.wait()


@pytest.mark.parametrize("name", ["", "db:8643", "0.0.0.0", "::", "a b", "http://db", "db.example"])
def test_an_advertised_name_that_cannot_serve_is_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(InvalidArgument, match="--advertise"):
        serve(tmp_path, "127.0.0.1", 0, ServerOptions(), node_port=0, advertise=name)


def test_a_second_invitation_does_not_stumble_over_the_port_that_the_first_has_opened(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with closing(Nearby(tmp_path)) as node:
        probe = mock.Mock(side_effect=[None, InvalidArgument("that is not free")])
        monkeypatch.setattr("phantomdb.server.cluster.database_host.require_peer", probe)
        with node.host.serving():  # which holds up the move
            for _ in range(2):
                with pytest.raises(NotLeader, match="becoming the first node"):
                    node.host.asked("invite", [])
        eventually(lambda: status(node))
