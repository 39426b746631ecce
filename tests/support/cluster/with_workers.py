"""Nodes with `--workers`, as real processes."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg

from phantomdb.client.cluster import ask, nodes_at
from tests.support.cluster.servers import Server, are_equal, eventually, status
from tests.support.server.served import Client
from tests.support.server.workers import children_of


class Node(Server):
    """Its workers get the connections to a port in turn."""

    def workers(self) -> set[int]:
        return children_of(self.process.pid)

    def postgres(self) -> psycopg.Connection:
        return psycopg.connect(f"postgresql://admin@{self.address}/main", autocommit=True)

    def client(self) -> Client:
        return Client(base_url=self.http, timeout=60, verify=False)

    def restart(self, other: Server) -> None:
        """Starts it again at other ports, after its end."""
        self.start(*self.more, *["--join", other.address] * ("--join" not in self.more))

    def kill(self) -> None:
        workers = self.workers()
        super().kill()
        for pid in workers:  # a stopped one would not notice the owner's end
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


@contextmanager
def three_nodes(folder: Path, *arguments: str, workers: tuple[int, int, int] = (2, 2, 2)) -> Iterator[list[Node]]:
    """The nodes 1 to 3, of which the first leads."""
    nodes: list[Node] = []
    try:
        for number, count in enumerate(workers, 1):
            join = ["--join", nodes[0].address] if nodes else []
            nodes.append(Node(folder / str(number), "--workers", str(count), *arguments, *join))
        eventually(lambda: are_equal(nodes[0], 3))
        lead(nodes, 1)
        yield nodes
    finally:
        for node in nodes:
            if node.process.poll() is None:
                node.kill()


def lead(nodes: list[Node], number: int) -> None:
    node = nodes[number - 1]
    eventually(lambda: status(node)["leader"] == number or not ask(nodes_at(node.address), "transfer", number))
