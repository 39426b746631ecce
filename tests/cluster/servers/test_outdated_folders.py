"""A server whose folder was lost, or put back from a copy, never serves as if nothing had happened."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.control import condition
from phantomdb.cluster.identity import Location, packed
from phantomdb.core.errors import InvalidArgument, NotLeader
from phantomdb.protocol.errors import Unauthorized
from phantomdb.protocol.questions import ask, ask_once, nodes_at
from phantomdb.query.roles import Role
from phantomdb.server import keys
from phantomdb.server.cluster.outdated import NodeOutdated
from phantomdb.server.listening import reserve
from tests.support.cluster.servers import Nearby, are_equal, eventually, status

pytestmark = pytest.mark.slow


@pytest.fixture
def ports() -> Iterator[tuple[int, int]]:
    """The node port and the peer port of a machine."""
    with reserve("127.0.0.1") as node, reserve("127.0.0.1") as peer:
        yield node.getsockname()[1], peer.getsockname()[1]


class First:
    """The first node, as a service manager starts it: always by the same command."""

    def __init__(self, folder: Path, ports: tuple[int, int]) -> None:
        self.folder, self.address = folder, f"127.0.0.1:{ports[0]}"
        self._command = [
            sys.executable,
            "-m",
            "phantomdb.cli",
            "serve",
            str(folder),
            "--port=0",
            "--log-level=error",
            f"--node-port={ports[0]}",
            f"--peer-port={ports[1]}",
        ]
        self.start()

    def start(self, *more: str) -> None:
        self.process = subprocess.Popen(
            [*self._command, *more], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        assert self.process.stdout
        self.process.stdout.readline()

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def last_words(self) -> str:
        _, errors = self.process.communicate(timeout=120)
        assert self.process.returncode == 1, errors
        return errors


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


def joined(stack: ExitStack, first: First) -> list[Nearby]:
    others = []
    for name in "bc":
        others.append(Nearby(first.folder.with_name(name), first.address))
        stack.callback(others[-1].close)
    eventually(lambda: are_equal(others[0], 3))
    return others


@pytest.mark.heavy
def test_a_first_node_without_its_disk_ends_and_then_joins(tmp_path: Path, ports: Any, stack: ExitStack) -> None:
    first = First(tmp_path / "a", ports)
    stack.callback(first.kill)
    others = joined(stack, first)
    db = stack.enter_context(phantomdb.connect(f"phantomdb://{first.address}"))
    db.kv.put(b"a", b"1")
    first.kill()
    shutil.rmtree(first.folder)
    for _ in range(2):  # the second time it does not even open its database
        first.start()
        words = first.last_words()
        assert "node 1 of its cluster" in words and "[node_outdated]" in words
    assert db.kv.get(b"a") == b"1"
    eventually(lambda: status(others[0])["survives"] == 0)
    first.start("--join", others[0].address)
    with phantomdb.connect(f"phantomdb://{first.address}?read=nearest") as connected:
        assert eventually(lambda: connected.kv.get(b"a")) == b"1"


@pytest.mark.heavy
@pytest.mark.parametrize("was_node", [False, True], ids=["from before the cluster", "of the only voter"])
def test_an_outdated_first_node_refuses_to_serve(tmp_path: Path, ports: Any, stack: ExitStack, was_node: bool) -> None:
    first = First(tmp_path / "a", ports)
    stack.callback(first.kill)
    db = stack.enter_context(phantomdb.connect(f"phantomdb://{first.address}"))
    db.kv.put(b"a", b"1")
    if was_node:
        ask(nodes_at(first.address), "invite")
    first.kill()
    shutil.copytree(first.folder, tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock*", "SOCKET"))
    first.start()
    others = joined(stack, first)
    db.kv.put(b"a", b"2")
    first.kill()
    shutil.rmtree(first.folder)
    (tmp_path / "copy").rename(first.folder)
    first.start()
    assert "a new folder and --join" in first.last_words()
    first.start("--join", others[0].address)  # a folder that has data is never emptied
    assert "[node_outdated]" in first.last_words()
    assert db.kv.get(b"a") == b"2"


def test_only_a_node_that_has_its_key_and_its_addresses_stops_a_server(tmp_path: Path, stack: ExitStack) -> None:
    alone = Nearby(tmp_path / "a")
    stack.callback(alone.close)
    for name in ("a", "other"):
        (tmp_path / name).mkdir(exist_ok=True)
        keys.add(tmp_path / name, "ops", Role.ADMIN)
    peer = alone.host._addresses.peer

    def claim(folder: str, peer: str) -> None:
        locations = [Location(1, "", peer, alone.address, ""), Location(2, "", "127.0.0.1:2", "127.0.0.1:1", "")]
        told = condition.Condition(0, 0, 1, (tmp_path / folder / keys.FILE_NAME).read_bytes())
        ask_once(nodes_at(alone.address), "places", "cluster", 2, packed(locations), condition.packed(told))

    for folder, address, error in [("other", peer, Unauthorized), ("a", "127.0.0.1:3", InvalidArgument)]:
        with pytest.raises(error):
            claim(folder, address)
        alone.host.require()
    with pytest.raises(phantomdb.PhantomError):
        claim("a", peer)
    assert isinstance(alone.host.failure, NodeOutdated)
    with pytest.raises(NotLeader):
        alone.host.require()
