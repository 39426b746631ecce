"""Three, five and three processes under a bank, list-append and a subscriber, with kill -9 at each step of a split
and of a move."""

from __future__ import annotations

import signal
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import GroupUnavailable
from phantomdb.protocol.questions import ask, nodes_at
from phantomdb.server.listening import reserve
from tests.support.cluster import dying_in_splits
from tests.support.cluster.bank import ACCOUNTS, OPENING, Bank
from tests.support.cluster.isolation_checker import Workload
from tests.support.cluster.servers import Server, are_equal, eventually, is_whole, spread

pytestmark = pytest.mark.long(split=True)

STEPS = ("joins", "leaves")  # the new replica does not vote yet; it does, and the old one is still there
VICTIMS = ("target", "source", "leader of the group", "leader of the root")


class Processes:
    """Each keeps its address when it is started again."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self._folder, self._stack = folder, stack
        self.servers: dict[int, Server] = {}
        self._ports = {
            number: [stack.enter_context(reserve("127.0.0.1")).getsockname()[1] for _ in range(2)]
            for number in range(1, 6)
        }
        self.url = "phantomdb://" + ",".join(f"127.0.0.1:{ports[0]}" for ports in self._ports.values())

    def start(self, number: int) -> None:
        node_port, peer_port = self._ports[number]
        join = ["--join", self.url] if self.servers else []
        self.servers[number] = server = Server(
            self._folder / str(number),
            f"--node-port={node_port}",
            f"--peer-port={peer_port}",
            f"--zone={'abc'[(number - 1) % 3]}",
            *join,
            "--retention-s=3600",  # on a slow machine the subscriber resumes from far behind
            python=(sys.executable, dying_in_splits.__file__, str(self._folder)),
        )
        self._stack.callback(lambda: server.process.returncode is None and server.kill())

    def ask(self, *words: object) -> Any:
        return ask(nodes_at(self.url), *words, timeout_s=120)

    def status(self) -> Any:
        """A node that has just been started again shows no groups until it knows the root's commits."""
        return eventually(lambda: (found := self.ask("status"))["spread"] and found)

    def command(self, name: str, *words: object) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([sys.executable, "-m", "phantomdb.cli", "cluster", name, self.url, *map(str, words)])
        self._stack.callback(process.kill)
        return process

    def settle(self) -> dict[str, Any]:
        def at_rest() -> Any:
            found = self.status()["spread"]
            return found["balance"]["is_at_rest"] and not found["balance"]["waits"] and is_whole(found) and found

        return eventually(at_rest, 300)

    def limit_groups(self, count: int | None) -> None:
        limit = self._folder / dying_in_splits.LIMIT
        limit.unlink() if count is None else limit.write_text(str(count))

    def kill_in_a_split(self, step: str) -> None:
        count = len(self.settle()["groups"]) + 1
        (self._folder / step).touch()
        self.limit_groups(count)
        number = eventually(
            lambda: next(
                (number for number, server in self.servers.items() if server.process.poll() is not None), None
            ),
            300,
        )
        assert self.servers[number].process.returncode == -signal.SIGKILL
        print(f"kill -9 of node {number} when {step}")
        self.servers[number].process.communicate()
        self.start(number)
        eventually(lambda: len(self.settle()["groups"]) == count)

    def kill_in_a_move(self, step: str, victim: str) -> bool:
        """False: all came to rest before any move was seen at that step."""

        def find() -> Any:
            status = self.status()
            groups, balance = status["spread"]["groups"], status["spread"]["balance"]
            for move in balance["moves"]:
                if (move["target"] is None) == (step == "leaves"):
                    group = next(group for group in groups if group["group"] == move["group"])
                    newest = move["target"] or max(replica["node"] for replica in group["replicas"])
                    return dict(zip(VICTIMS, (newest, move["source"], group["leader"], status["leader"]), strict=True))[
                        victim
                    ]
            return balance["is_at_rest"]

        if (number := eventually(find)) is True:
            return False
        print(f"kill -9 of node {number}, the {victim}, while a replica {step}")
        self.servers[number].kill()
        self.start(number)
        return True


class Subscriber:
    """Follows the balances; each change must begin where the last one ended. A feed ends if an election takes long,
    and is then resumed from its token."""

    def __init__(self, url: str, since: int) -> None:
        self.balances, self.failure = dict.fromkeys(range(ACCOUNTS), OPENING), None
        self._db, self._since = phantomdb.connect(url), since
        threading.Thread(target=self._follow, daemon=True).start()

    def _follow(self) -> None:
        try:
            while True:
                try:
                    self._read()
                    return
                except GroupUnavailable as error:
                    print("the subscriber resumes:", error)
        except BaseException as error:
            self.failure = error

    def _read(self) -> None:
        with self._db.changes(["account"], self._since) as self._stream:
            for batch in self._stream:
                for change in batch.changes:
                    if change.old is not None:
                        assert self.balances[change.key[0]] == change.old[1], batch
                        self.balances[change.key[0]] = change.new[1]
                assert sum(self.balances.values()) == ACCOUNTS * OPENING, batch
                self._since = batch.timestamp

    def check(self) -> None:
        final = dict(self._db.sql("SELECT id, balance FROM account WHERE id >= 0").fetchall())
        eventually(lambda: self.failure or self.balances == final)
        assert self.failure is None

    def close(self) -> None:
        self._stream.close()
        self._db.close()


@pytest.fixture
def processes(tmp_path: Path) -> Iterator[Processes]:
    with ExitStack() as stack:
        found = Processes(tmp_path, stack)
        for number in (1, 2, 3):
            found.start(number)
        eventually(lambda: are_equal(found.servers[1], 3))
        spread(found.servers[1])
        yield found


@pytest.mark.parametrize(("seed", "is_thorough"), [(0, False), (1, True)])
def test_a_cluster_grows_to_five_and_shrinks_to_three_under_kills(
    processes: Processes, tmp_path: Path, seed: int, is_thorough: bool
) -> None:
    with phantomdb.connect(processes.url) as db:
        db.sql("CREATE TABLE first (id int PRIMARY KEY)")
        since = db.timestamp
    bank = Bank([f"{processes.url}?read=nearest", processes.url])
    with (
        closing(Subscriber(processes.url, since)) as subscriber,
        closing(Workload(processes.url, tmp_path / "history", is_sharded=True)) as lists,
        closing(Workload(processes.url, tmp_path / "tenants", program="tenant_workload")) as tenants,
    ):
        processes.limit_groups(4)
        for number in (4, 5):
            processes.start(number)
        for step in [*dying_in_splits.STEPS][4 * seed : 4 * seed + 4]:  # five nodes take four splits
            processes.kill_in_a_split(step)
            bank.goes_on()
        processes.limit_groups(None)
        assert processes.kill_in_a_move("joins", "leader of the root")
        found = processes.settle()
        assert Counter(replica["node"] for group in found["groups"] for replica in group["replicas"]) == {
            1: 4,
            4: 4,
            2: 4,
            5: 4,
            3: 8,
        }, "each group has one replica in each zone"
        if is_thorough:
            kill_at_each_step(processes, bank, Random(seed))
        for number, victim in ((1, "target"), (2, "source")):
            processes.ask("drain", number)
            drain = processes.command("drain", number)
            assert processes.kill_in_a_move("joins", victim)
            assert drain.wait(300) == 0
            processes.settle()
            processes.ask("remove", number)
            processes.servers.pop(number).process.communicate(timeout=120)
            bank.goes_on()
            lists.goes_on(3)
            tenants.goes_on(3)
        bank.check()
        lists.check()
        tenants.check()
        subscriber.check()
    assert processes.command("verify").wait(120) == 0


def kill_at_each_step(processes: Processes, bank: Bank, random: Random) -> None:
    processes.ask("balance", True, None)
    for step in STEPS:
        for victim in VICTIMS:
            for _ in range(20):  # the second step is over in a moment
                group = random.choice(processes.settle()["groups"])
                nodes = {replica["node"] for replica in group["replicas"]}
                processes.ask("move", group["group"], random.choice(sorted(nodes)), max({*processes.servers} - nodes))
                if processes.kill_in_a_move(step, victim):
                    break
            else:
                raise AssertionError(f"no move was seen while a replica {step}")
            bank.goes_on()
    processes.ask("balance", False, None)
    processes.settle()
