"""Five simulated nodes in known roles, for tests that script a failure of the protocol of transactions.

node 1 leads the root       node 2 leads group A (1, 2, 3)       node 4 leads group B (2, 3, 4)       5 has no group
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from math import inf

import msgspec
from msgspec.structs import replace

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.runtime.messaging import CONSENSUS, DECODERS, GROUPS, REQUESTS
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.horizon import SILENT_S
from phantomdb.cluster.transactions.sweeping import SWEEP_S
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.transactions import Isolation
from tests.simulator.transactions.history import Key, Transaction
from tests.simulator.transactions.sessions import Session
from tests.simulator.transactions.simulation import Scene, failing_on_errors
from tests.simulator.world import World

A, B = 0, 16
A1, A2, B1, B2, R1, R2 = (Key(group, number) for group in (A, B, ROOT) for number in (1, 2))
LEADERS = {ROOT: 1, A: 2, B: 4}
SWEPT_S = 3 * SWEEP_S + SILENT_S  # after which no outcome of a finished transaction is left


class Script(Scene):
    """A transaction that writes as much in A as in B has A as its primary."""

    def __init__(self) -> None:
        super().__init__(World(0), {ROOT: (1, 2, 3, 4, 5), A: (2, 1, 3), B: (4, 2, 3)}, Settings(held_up_s=5.0))
        self.held: list[tuple[int, int, bytes]] = []
        self._holds: tuple[str, int] | None = None
        self._dropped: set[tuple[int, int, int]] = set()  # (group, source, target)
        self.intercept = self._intercept
        self.detour_s = inf  # so that cut() keeps two nodes apart

    def wait(self, seconds: float) -> None:
        self.world.run(self.world.now + seconds)

    def until(self, is_done: Callable[[], object], seconds: float = 60) -> None:
        assert self.run_until(is_done, seconds, step_s=0.0005), f"liveness: it has not happened in {seconds} s"

    def lead(self, group: int, number: int) -> None:
        if group != ROOT and self.map.by_number[group].leader != number:
            self.change_map(lambda found: found.with_group(replace(found.by_number[group], leader=number)))
            self.until(lambda: not self.commands)
        while (leader := self.leader_of(group)) is not self.machines[number]:
            if leader:
                with suppress(ChangeRefused):
                    leader.replicas[group].raft.transfer(number, leader.now())
            self.wait(0.2)

    def participant(self, group: int) -> Participant | None:
        leader = self.leader_of(group)
        leadership = leader and leader.agent.leaderships.by_group.get(group)
        return leadership.ready.value if leadership and leadership.ready.is_done else None

    def is_prepared(self, group: int) -> bool:
        return bool((participant := self.participant(group)) and participant.prepared)

    # ---- faults

    def hold(self, method: str, source: int = 5) -> None:
        """Keep this node's frames with such a request on their way, until let_go()."""
        self._holds = method, source

    def _intercept(self, source: int, target: int, frame: bytes) -> bool:
        kind = frame[:1]
        if kind == REQUESTS and self._holds and self._holds[1] == source:
            if is_held := any(one[2] == self._holds[0] for one in msgspec.msgpack.decode(frame[5:])):
                self.held.append((source, target, frame))
            return is_held
        if kind == GROUPS and self._dropped:
            kept = [one for one in DECODERS[kind](frame[1:]) if (one.group, source, target) not in self._dropped]
            self.network.send(source, target, kind + msgspec.msgpack.encode(kept))
            return True
        return kind == CONSENSUS and (ROOT, source, target) in self._dropped

    def let_go(self) -> None:
        self._holds, self.intercept = None, self._intercept
        for frame in self.held:
            self.network.send(*frame)
        self.held.clear()

    def cut(self, sources: Iterable[int], targets: Iterable[int]) -> None:
        self.network.cut.update((source, target) for source in sources for target in targets)

    def drop(self, group: int, links: Iterable[tuple[int, int]]) -> None:
        """Lose one group's messages of consensus on these links, until mend(). The connections stay."""
        self._dropped.update((group, *link) for link in links)

    def mend(self) -> None:
        self._dropped.clear()
        self.network.heal()
        self.let_go()
        for node in self.running:
            node.paused_until = 0.0
            self.restart(node)

    # ---- transactions

    def start_change(
        self,
        reads: Iterable[Key],
        writes: Iterable[Key],
        node: int = 5,
        isolation: Isolation = "serializable",
        pause: Future[None] | None = None,
    ) -> Transaction:
        """`pause` lies between its reads and its commit."""

        async def steps(session: Session) -> None:
            await session.begin()
            await session.read(reads)
            if isolation == "read committed":
                assert await session.validate_and_lock(writes)
            if pause is not None:
                await pause
            await session.commit(() if isolation == "read committed" else writes)

        return self.begin(self.machines[node], steps, isolation)

    def paused(
        self, reads: Iterable[Key], writes: Iterable[Key], node: int = 5, isolation: Isolation = "serializable"
    ) -> tuple[Transaction, Callable[[], None]]:
        """A transaction that is about to commit, and what lets it."""
        pause: Future[None] = Future()
        record = self.start_change(reads, writes, node, isolation, pause)
        self.wait(0.2)
        return record, lambda: pause.set(None)

    def end_of(self, record: Transaction, seconds: float = 60) -> str:
        self.until(lambda: record.ended <= self.world.now, seconds)
        return record.outcome

    def change(self, reads: Iterable[Key], writes: Iterable[Key], node: int = 5) -> Transaction:
        record = self.start_change(reads, writes, node)
        self.end_of(record)
        return record

    def look(self, *keys: Key, node: int = 3) -> list[int | None]:
        """The numbers of the transactions that have written these last."""
        return [seen for _, _, seen in self.change(keys, [], node).reads]


@contextmanager
def script(log_kept_bytes: int | None = None) -> Iterator[Script]:
    """At the end everything is mended, and the whole history is checked."""
    with closing(Script()) as scene, failing_on_errors():
        if log_kept_bytes is not None:
            scene.log_kept_bytes = log_kept_bytes
        scene.start()
        for group, number in LEADERS.items():
            scene.lead(group, number)
        scene.until(scene.is_at_rest)
        assert scene.change([A1, B1], [A1, B1, R1]).outcome == "committed"  # transaction 1
        scene.until(scene.is_at_rest)
        try:
            yield scene
        finally:  # a checker's complaint says more than a test's
            scene.mend()
            scene.check()
