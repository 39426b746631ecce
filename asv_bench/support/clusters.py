"""A cluster whose nodes are child processes, and a bare client of one node."""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import phantomdb
from asv_bench.support.clocks import own_s
from asv_bench.support.servers import next_url, serve_command
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.core.errors import PhantomError
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import host_of

INSERT = "INSERT INTO bench_item VALUES (?, ?)"
TEXT = "v" * 256


class Session:
    """At one node, with at most one call on its way."""

    def __init__(self, address: str) -> None:
        self.link, self._calls = Link(host_of(address)), 0
        self.link.clear_timeout()
        self.ask("hello", {"version": 3, "session": os.urandom(16), "resumes": False, "unreachable": []})
        self._statement = self.ask("sql", INSERT, [os.urandom(8).hex(), TEXT])[10]

    def ask(self, *call: Any) -> list[Any]:
        self._calls += 1
        self.link.send([self._calls, *call])
        return self.answer()

    def answer(self) -> list[Any]:
        answer = self.link.answer(self._calls)
        if answer[1] == "error":
            raise RuntimeError(answer[2])
        return answer

    def insert(self, key: str) -> None:
        self._calls += 1
        self.link.send([self._calls, "run", self._statement, [key, TEXT]])


class Cluster:
    def __init__(self, folder: Path, *options: str) -> None:
        self.processes: list[subprocess.Popen[str]] = []
        self._folder, self.addresses = folder, list[str]()
        self._options, self.urls = options, list[str]()  # the latter of HTTP

    def add_node(self) -> None:
        join = ["--join", self.addresses[0]] if self.addresses else []
        command = serve_command(self._folder / str(len(self.processes)), "--node-port=0", *self._options, *join)
        self.processes.append(process := subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.urls.append(next_url(process))
        self.addresses.append(next_url(process).rpartition("//")[2])
        self._nodes = nodes_at(",".join(self.addresses))

    def used_s(self) -> list[float]:
        """The processor time of each node so far."""
        return [own_s(process.pid) for process in self.processes]

    def change(self, *order: object) -> None:
        """Returns when no group moves any more."""
        ask(self._nodes, *order)
        self.until(lambda status: status["spread"]["balance"]["is_at_rest"], "status")

    def until(self, is_done: Any, *question: object) -> None:
        while True:
            with contextlib.suppress(PhantomError):
                if is_done(ask(self._nodes, *question)):
                    return
            time.sleep(0.2)

    @property
    def leader(self) -> str:
        if len(self.addresses) == 1:  # a server alone is no cluster
            return self.addresses[0]
        return str(next(node["address"] for node in ask(self._nodes, "status")["nodes"] if node["role"] == "leader"))


@contextlib.contextmanager
def started(folder: Path, count: int, *options: str, is_sharded: bool) -> Iterator[Cluster]:
    cluster = Cluster(folder, *options)
    folder.mkdir()
    try:
        for _ in range(count):
            cluster.add_node()
        if count > 1:
            cluster.until(lambda status: sum(node["role"] != "learner" for node in status["nodes"]) == count, "status")
        if is_sharded:
            cluster.until(lambda progress: progress["phase"] == "spread", "spread", None)
        with phantomdb.connect(f"phantomdb://{cluster.leader}") as db:
            db.sql("CREATE TABLE bench_item (id text PRIMARY KEY, value text) PARTITION BY HASH (id)")
        yield cluster
    finally:
        for process in cluster.processes:
            process.kill()
            process.wait()
