"""Three processes on this machine, with real databases, disks and sockets."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import Any
from unittest import mock

import pytest

import phantomdb
from phantomdb.cluster.node import Node
from phantomdb.cluster.raft import Turn
from phantomdb.cluster.replica import ROOT, LocalReplica
from tests.simulator.linearizability import Call, is_linearizable
from tests.support.cluster import node_process

pytestmark = pytest.mark.slow


class Process:
    def __init__(self, folder: Path, replica: int) -> None:
        self.replica = replica
        self.process = subprocess.Popen(
            [sys.executable, node_process.__file__, str(folder), str(replica)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._answers: dict[int, Future[Any]] = {}
        self._numbers = count()
        self._mutex = threading.Lock()
        self._has_ended = False
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            if not line.endswith("\n"):
                break  # killed in the middle of an answer
            number, answer, error = json.loads(line)
            future = self._answers.pop(number)
            if error:
                future.set_exception(RuntimeError(error))
            else:
                future.set_result(answer)
        with self._mutex:
            self._has_ended = True
            for future in self._answers.values():
                future.set_exception(RuntimeError("killed"))

    def ask(self, *command: Any) -> Any:
        assert self.process.stdin
        with self._mutex:
            if self._has_ended:
                raise RuntimeError("killed")
            number = next(self._numbers)
            future = self._answers[number] = Future()
            with suppress(OSError):  # the reader will find out
                self.process.stdin.write(json.dumps([number, *command]) + "\n")
                self.process.stdin.flush()
        return future.result(120)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self._reader.join()
        with suppress(OSError):
            self.process.stdin.close()
        self.process.stdout.close()


def eventually(what: Callable[[], Any], seconds: float = 60) -> Any:
    deadline = time.monotonic() + seconds
    while True:
        try:
            if found := what():
                return found
        except RuntimeError:
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline
        time.sleep(0.02)


class Cluster:
    """Replica 1 begins it, the others join."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.nodes: dict[int, Process] = {}

    def begin(self) -> None:
        for replica in (1, 2, 3):
            self.start(replica)
        for voters, learners in (([1], [2]), ([1, 2], []), ([1, 2], [3]), ([1, 2, 3], [])):
            eventually(partial(self._change, voters, learners))
        eventually(lambda: self.nodes[3].ask("status")["voters"] == [1, 2, 3])

    def _change(self, voters: list[int], learners: list[int]) -> int:
        return self.leader().ask("change", voters, learners)

    def start(self, replica: int) -> None:
        node = self.nodes[replica] = Process(self.folder / str(replica), replica)
        node.ask("start")
        for other in self.nodes.values():
            if other is not node:
                node.ask("connect", other.replica, other.ask("address"))
                other.ask("connect", replica, node.ask("address"))

    def leader(self) -> Process:
        leading = [node for node in self.nodes.values() if node.ask("status")["leads"]]
        if not leading:
            raise RuntimeError("nobody leads")
        return max(leading, key=lambda node: node.ask("status")["term"])


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    made = Cluster(tmp_path)
    try:
        made.begin()
        yield made
    finally:
        for node in made.nodes.values():
            node.kill()


@pytest.mark.heavy
def test_a_killed_leader_is_replaced_and_catches_up_after_its_restart(cluster: Cluster) -> None:
    for number in range(100):
        eventually(lambda key=f"{number:03}": cluster.leader().ask("put", key, "before") is None)
    for node in cluster.nodes.values():
        assert eventually(partial(node.ask, "get", "099")) == "before", "followers see it, too, once they have asked"
    leader = eventually(cluster.leader)
    del cluster.nodes[leader.replica]
    leader.kill()
    eventually(lambda: cluster.leader().ask("put", "100", "after") is None)
    cluster.start(leader.replica)
    expected = {f"{number:03}": "before" for number in range(100)} | {"100": "after"}
    for node in cluster.nodes.values():
        assert eventually(partial(node.ask, "get", "100")) == "after"
        assert node.ask("dump") == expected


def test_a_leader_that_hangs_is_replaced_and_follows(cluster: Cluster) -> None:
    eventually(lambda: cluster.leader().ask("put", "a", "1") is None)
    leader = eventually(cluster.leader)
    leader.process.send_signal(signal.SIGSTOP)
    others = Cluster(cluster.folder)
    others.nodes = {replica: node for replica, node in cluster.nodes.items() if node is not leader}
    eventually(lambda: others.leader().ask("put", "a", "2") is None)
    leader.process.send_signal(signal.SIGCONT)
    assert eventually(partial(leader.ask, "get", "a")) == "2", "never what it knew before it hung"
    assert leader.ask("dump") == {"a": "2"}


@pytest.mark.heavy
def test_a_leader_is_not_deposed_by_a_held_gil_or_a_slow_disk(cluster: Cluster) -> None:
    """By something that has the GIL for longer than an election takes, and by a disk that takes a second. An attempt
    may fail: then the machine itself was held up."""
    for _ in range(5):
        leader = eventually(cluster.leader)
        term = leader.ask("status")["term"]
        leader.ask("hold", 2.5)
        eventually(lambda: cluster.leader().ask("put", "a", "1") is None)
        if [node.ask("status")["term"] for node in cluster.nodes.values()] == [term] * 3:
            break
    else:
        pytest.fail("another node took over each time")
    for _ in range(5):
        leader = eventually(cluster.leader)
        term = leader.ask("status")["term"]
        leader.ask("slow", 1.0)
        for number in range(200):
            eventually(lambda key=str(number): cluster.leader().ask("put", key, "1") is None)
        is_same = leader.ask("status")["term"] == term
        leader.ask("slow", 0)
        if is_same:
            return
    pytest.fail("another node took over each time")


@pytest.mark.heavy
def test_an_old_database_becomes_the_first_node(tmp_path: Path) -> None:
    """What it had before stands in no log: the others get it as a checkpoint."""
    expected = {f"{number:05}": "x" * 300 for number in range(5000)}
    with phantomdb.open(tmp_path / "1") as database:
        database.kv.write([(key.encode(), value.encode()) for key, value in expected.items()])
    cluster = Cluster(tmp_path)
    try:
        cluster.begin()
        eventually(lambda: cluster.leader().ask("put", "new", "1") is None)
        for node in cluster.nodes.values():
            assert eventually(partial(node.ask, "get", "new")) == "1"
            assert node.ask("dump") == expected | {"new": "1"}
        old = cluster.nodes.pop(1)
        old.kill()
        eventually(lambda: cluster.leader().ask("put", "new", "2") is None)
    finally:
        for node in cluster.nodes.values():
            node.kill()


def test_what_is_committed_is_visible_here_before_others_hear_of_it() -> None:
    """Whoever has read it at another node, and reads here by the lease then, must find it."""
    steps = mock.Mock()
    steps.log.written = steps.log.synced = 0
    steps.raft.lease_until, steps.raft.leading.overdue_at, steps.raft.leading.reads_overdue_at = 1.0, 2.0, 2.0
    steps.raft.leading.first, steps.raft.vote_floor = 1, (0, 0)
    steps.raft.turn.return_value = Turn([mock.Mock()], 5, [], 0, [])
    steps.transport.send.return_value = ()
    root, node = LocalReplica.__new__(LocalReplica), Node.__new__(Node)
    root.visible, root.is_due, root.is_installing, root.failure = 0, True, False, None
    root._paused_term, root._ready, root._arrived = 0, [], None
    root.log, root.raft, root.commit_times, root.syncs = steps.log, steps.raft, mock.Mock(), mock.Mock()
    root.is_leading = True
    node.root, node.replicas, node.transport = root, {ROOT: root}, steps.transport
    node._now = root._now = time.monotonic
    node._turn()
    assert [name for name, _, _ in steps.mock_calls][-3:] == ["log.commit", "transport.send", "log.replica.lease"]


def test_hand_over_makes_another_node_the_leader(cluster: Cluster) -> None:
    leader = eventually(cluster.leader)
    eventually(lambda: leader.ask("hand_over") and cluster.leader() is not leader)
    eventually(lambda: cluster.leader().ask("put", "a", "1") is None)
    assert eventually(partial(leader.ask, "get", "a")) == "1"


class Clients:
    """Threads that read and write registers on any node, and note what they were told."""

    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.calls: dict[str, list[Call]] = {"a": [], "b": [], "c": []}
        self.unknown: dict[str, list[Call]] = {"a": [], "b": [], "c": []}  # writes without a clear answer
        self.is_active = True
        self._values = count(1)
        self.threads = [threading.Thread(target=self._work, args=(Random(seed * 100 + number),)) for number in range(6)]

    def _work(self, random: Random) -> None:
        while self.is_active:
            key, node = random.choice(list(self.calls)), random.choice(list(self.cluster.nodes.values()))
            value, start = next(self._values), time.monotonic()
            is_read = random.random() < 0.6
            try:
                found = node.ask("get", key) if is_read else node.ask("put", key, str(value))
            except RuntimeError as error:
                if "NotLeader" in str(error):
                    time.sleep(0.005)
                elif not is_read:
                    self.unknown[key].append(Call(start, float("inf"), "write", value, 0, 1))
            else:
                end = time.monotonic()
                self.calls[key].append(
                    Call(start, end, "read", 0, 0, int(found or 0))
                    if is_read
                    else Call(start, end, "write", value, 0, 1)
                )

    def history(self, key: str) -> list[Call]:
        """A write of unknown outcome had taken effect when the first read that saw it ended; if none did, it is as if
        it had never been."""
        calls = list(self.calls[key])
        for call in self.unknown[key]:
            seen = [read.end for read in calls if read.kind == "read" and read.result == call.value]
            if seen:
                calls.append(call._replace(end=max(call.start, min(seen))))
        return calls


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
def test_registers_stay_linearizable_while_nodes_are_killed_stopped_and_cut_off(cluster: Cluster, seed: int) -> None:
    random, clients = Random(seed), Clients(cluster, seed)
    for thread in clients.threads:
        thread.start()
    for _ in range(8):
        time.sleep(random.uniform(0.2, 1.5))
        node = random.choice(list(cluster.nodes.values()))
        fault = random.choice(["kill", "stop", "cut"])
        if fault == "kill":
            node.kill()
            time.sleep(random.uniform(0.0, 1.5))
            cluster.start(node.replica)
        elif fault == "cut":  # nothing of it reaches one other node, or both
            others = [other for other in cluster.nodes.values() if other is not node][random.randint(0, 1) :]
            for other in others:
                node.ask("forget", other.replica)
            time.sleep(random.uniform(0.1, 2.0))
            for other in others:
                node.ask("connect", other.replica, other.ask("address"))
        else:
            node.process.send_signal(signal.SIGSTOP)
            time.sleep(random.uniform(0.1, 2.0))
            node.process.send_signal(signal.SIGCONT)
    time.sleep(2)
    clients.is_active = False
    for thread in clients.threads:
        thread.join()
    for key, calls in clients.calls.items():
        assert len(calls) > 50 and is_linearizable(clients.history(key))
    eventually(lambda: cluster.leader().ask("put", "end", "1") is None)
    for node in cluster.nodes.values():
        assert eventually(partial(node.ask, "get", "end")) == "1"
    dumps = [node.ask("dump") for node in cluster.nodes.values()]
    assert dumps[0] == dumps[1] == dumps[2]
