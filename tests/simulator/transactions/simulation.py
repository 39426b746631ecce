"""Transactions across groups under all faults at once: one seed is one run.

    python -m tests.simulator --transactions --seed 42

For some seconds everything fails while clients work at all isolation levels, and take locks. Meanwhile logs are
truncated, nodes join and stop as planned, and replicas move; with --splits, groups are split instead. Then the faults
end, commits have to go on, and nothing may stay prepared or locked. In some runs the cluster then rests, and grows
again. Last come faults that stay: as long as they leave a connected majority of the root and of a group, each node that
says it is ready must write that group's rows.
history.py checks what the clients were told, constraints.py the keys that span groups, replicas.py each node's data,
and locks.py who has held a lock.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import permutations
from typing import NamedTuple

from phantomdb.cluster.groups.log_truncation import REST_S
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.locks.messages import CLAIM_TIMEOUTS
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.raft_state import Impossible, Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Coro
from phantomdb.cluster.transactions.messages import Moved
from phantomdb.cluster.transactions.requests import logger
from phantomdb.core._ext.storage.sharding import TIMESTAMP_RANGE
from phantomdb.core.errors import (
    CommitUnknown,
    DatabaseClosed,
    GroupUnavailable,
    NotLeader,
    PhantomError,
    RetryableConflict,
    SnapshotTooOld,
)
from phantomdb.core.storage.locks import Mode, Target
from phantomdb.core.storage.transactions import ISOLATIONS, Isolation
from tests.simulator.faults import ProcessFaults
from tests.simulator.invariants import Violation
from tests.simulator.transactions.cluster import Cluster, first_places
from tests.simulator.transactions.constraints import Constraints
from tests.simulator.transactions.history import History, Key, Transaction
from tests.simulator.transactions.locks import ADVISORY, TABLE, LockClients
from tests.simulator.transactions.node import LARGE_BYTES, SEGMENT_BYTES, SimulatedNode
from tests.simulator.transactions.sessions import KEYS, Session
from tests.simulator.world import World

PLACES: tuple[dict[int, tuple[int, ...]], ...] = (
    {0: (1, 2, 3), 16: (1, 2, 3)},
    {0: (1, 2, 3), 16: (3, 4, 5)},
    {0: (1, 2, 3), 8: (2, 3, 4), 16: (1, 3, 4)},
)
HALVES = (0, 4, 8, 16, 24)  # the groups that there are after all splits
PATIENCE_S = 90  # simulated time in which the cluster must recover once the faults end
SETTLE_S = 10  # after lasting faults have begun
RETRIES_S = 20  # from then on, for a round in which no write fails, as leaders may still move
RESTED_S = 1.5 * REST_S  # after which idle replicas have truncated their logs
EXPECTED = RetryableConflict, GroupUnavailable, NotLeader, CommitUnknown, SnapshotTooOld, Moved


class Report(NamedTuple):
    seed: int
    fingerprint: str
    seconds: float  # simulated
    events: int
    outcomes: dict[str, int]  # of transactions
    checkpoints: int  # that were installed
    locks: int  # that were granted
    kept_locks: int  # those of them that have outlasted an election


class Scene(Cluster):
    """A cluster with a history that can be checked; tests script what happens in it."""

    def __init__(self, world: World, places: Mapping[int, tuple[int, ...]], settings: Settings) -> None:
        super().__init__(world, places, settings)
        self.transactions: list[Transaction] = []
        self.keys = [Key(group, number) for group in self.places for number in range(KEYS)]
        self.constraints = Constraints(world.random, list(self.places))
        self.locks = LockClients(world)

    def allow_splits(self) -> None:
        self.keys = [Key(group, number) for group in (ROOT, *HALVES) for number in range(KEYS)]
        self.constraints = Constraints(self.world.random, [ROOT, *HALVES])

    def begin(
        self, node: SimulatedNode, steps: Callable[[Session], Coro[object]], isolation: Isolation = "serializable"
    ) -> Transaction:
        """Begin a transaction, which `steps` takes up to its commit."""
        record = Transaction(len(self.transactions) + 1, self.world.now)
        self.transactions.append(record)

        async def run() -> None:
            session = Session(node, record, isolation)
            node.clients += 1
            try:
                await steps(session)
            except PhantomError as error:
                record.error = NotLeader() if isinstance(error, DatabaseClosed) and session.has_lost_store else error
                await session.end(error)
            node.clients -= 1
            self.world.tell(f"transaction {record.number} at node {node.number}: {record.outcome}")

        node.transactions.submit(run())
        return record

    def run_until(self, is_done: Callable[[], object], seconds: float = PATIENCE_S, step_s: float = 0.01) -> bool:
        deadline = self.world.now + seconds
        while not is_done():
            if self.world.now >= deadline:
                return False
            self.world.run(self.world.now + step_s)
        return True

    def is_at_rest(self) -> bool:
        """Whether all groups have leaders that hold nothing, and all replicas have all entries."""
        if self.commands or any(group.is_splitting or group.is_new or group.leaving for group in self.map.groups):
            return False
        if not all(node.is_up and node.control.health.fault != "stopping" for node in self.running):
            return False
        for group, nodes in self.places.items():
            leader = self.leader_of(group)
            leadership = leader and leader.agent.leaderships.by_group.get(group)
            if not leadership or not leadership.ready.is_done or leadership.is_over:
                return False
            participant, last = leadership.ready.value, leadership.replica.raft.log.last
            if (
                participant.prepared
                or participant.holders()
                or participant.is_handing_over
                or any(_visible(self.machines[node], group) != last for node in nodes)
            ):
                return False
        return True

    def require_rest(self) -> None:
        if not self.run_until(self.is_at_rest, step_s=0.1):
            raise Violation(f"liveness: after {PATIENCE_S} s without faults something is still prepared or claimed")

    def check(self) -> History:
        """After all faults have ended."""
        self.require_rest()
        for transaction in self.transactions:
            if not isinstance(transaction.error, (*EXPECTED, type(None))):
                raise Violation(f"errors: transaction {transaction.number} got {transaction.error!r}")
        history = History(self.transactions, [(one.key, one.ts, one.writer) for one in self.committed.versions])
        history.check()
        self.constraints.check(history)
        for group, nodes in self.places.items():
            for node in nodes:
                self.committed.check(self.machines[node].replicas[group], self.map)
        return history


def _visible(node: SimulatedNode, group: int) -> int:
    return node.replicas[group].visible if group in node.replicas else 0


def truncate_log(node: SimulatedNode, group: int, *, compacts: bool = False) -> None:
    """Do what follows when a replica has filled its log's segment and its memtables. The store then drops the log but
    for `log_kept_bytes`."""
    store = node.replicas[group].store
    if not store.background.is_cutting:
        with node.entered():
            store.control.begin_log_segment(SEGMENT_BYTES)
            (store.compact if compacts else store.flush)()


@contextmanager
def failing_on_errors() -> Iterator[None]:
    """A node only logs the errors of its tasks; here they are violations."""
    records: list[logging.LogRecord] = []

    def note(record: logging.LogRecord) -> bool:
        records.append(record)
        return record.exc_info is None

    logger.addFilter(note)
    try:
        yield
    finally:
        logger.removeFilter(note)
        for record in records:
            if record.exc_info:
                raise Violation(f"errors: {record.exc_info[1]!r}") from record.exc_info[1]


class _Faults(ProcessFaults[SimulatedNode]):
    group: Cluster

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(
            cluster,
            [
                self.compact,
                self.leave_behind,
                self.depose,
                self.transfer,
                self.hand_over,
                self.set_clock,
                self.fill_disk,
                self.stop,
            ],
        )

    def _mend(self, machine: SimulatedNode) -> None:
        machine.free_bytes = SimulatedNode.free_bytes
        super()._mend(machine)

    def compact(self) -> None:
        node = self._some_machine()
        for replica in node.replicas.values() if node.is_up else ():
            truncate_log(node, replica.group, compacts=self.world.random.random() < 0.5)

    def leave_behind(self) -> None:
        """A node is down or cut off, and just before it returns the others truncate their logs."""
        away, duration_s = self._some_machine(), self._duration()

        def truncate() -> None:
            for node in self.group.running:
                for group in node.replicas if node.is_up and node is not away else ():
                    truncate_log(node, group)

        self.world.after(0.9 * duration_s, truncate)
        if away.is_up and self.world.random.random() < 0.5:
            away.crash()
            self.world.after(duration_s, self.group.restart, away)
        else:
            self._cut({link for link in permutations(self.group.machines, 2) if away.number in link}, duration_s)

    def depose(self) -> None:
        """The root's leader crashes, and a node misses the election. It may return too late to claim its locks."""
        if leader := self.group.leader_of(ROOT):
            self._crash(leader)
            absent_s = self.group.settings.election_min_s * self.world.random.uniform(0, 2 * CLAIM_TIMEOUTS)
            self.world.random.choice(self.group.running).paused_until = self.world.now + absent_s

    def transfer(self) -> None:
        group = self.world.random.choice(list(self.group.places))
        if node := self.group.leader_of(group):
            with suppress(ChangeRefused):
                raft = node.replicas[group].raft
                raft.transfer(self.world.random.choice(raft.members.voters), node.now())

    def hand_over(self) -> None:
        """As the balancer does it."""

        def begin(raft: Raft, now: float) -> bool:
            raft.transfer(0, now)
            return True

        group = self.world.random.choice([group for group in self.group.places if group != ROOT])
        if node := self.group.leader_of(group):
            node.transactions.submit(node.agent.draining.leave(group, begin))

    def set_clock(self) -> None:
        self._some_machine().clock_error_s = self.world.random.choice([-100, -0.3, 0, 0.3, 100])

    def fill_disk(self) -> None:
        """Nearly, so that its node has a fault, and writes still succeed."""
        node = self._some_machine()
        node.free_bytes = 0
        self.world.after(self._duration(), setattr, node, "free_bytes", SimulatedNode.free_bytes)

    def stop(self) -> None:
        """A planned stop."""
        if (node := self._some_machine()).is_up:
            leaving = node.control.health.leave(node.now() + self._duration())
            node.transactions.submit(leaving, lambda _: node.plan(0, self._crash, node))


class TransactionSimulation(Scene):
    def __init__(self, seed: int, has_splits: bool = False, nodes: int = 0) -> None:
        """Without `nodes`, the seed chooses among a few small clusters."""
        world = World(seed)
        random = world.random
        election_s = random.choice([0.2, 0.6])
        super().__init__(
            world,
            first_places(nodes) if nodes else random.choice(PLACES),
            Settings(
                heartbeat_s=election_s / 4,
                election_min_s=election_s,
                election_max_s=2 * election_s,
                retry_s=election_s / 2,
                lease_reads=random.random() < 0.8,
                held_up_s=election_s * random.choice([2, 5]),
            ),
        )
        self.seed, self._has_splits = seed, has_splits
        self.sync_s, self.slow_share = random.choice([0.001, 0.01, 0.03]), random.choice([0, 0.02, 0.2])
        self.notices_pauses = random.random() < 0.5
        self.network.keeps_order, self.network.delay_s = random.random() < 0.7, random.choice([0.0005, 0.005, 0.02])
        for node in self.running:
            node.sync_s, node.clock_rate = self.sync_s, random.uniform(0.88, 1.15)
            node.clock_error_s = random.choice([-100, -0.3, 0, 0, 0, 0.3])
        self._pause_s = random.choice([0.02, 0.05])  # between the beginnings of two transactions
        self.constrained_share = random.choice([0.2, 0.5, 0.9])  # of the transactions
        self.log_kept_bytes = random.choice([0, 0, self.log_kept_bytes])
        self._rests = random.random() < 0.2
        self._has_locks = False
        if self.network.keeps_order and random.random() < 0.8:
            self.add_lock_clients()
        self._is_busy = True
        self.faults = _Faults(self)
        if has_splits:
            self.allow_splits()
        else:
            self.padding = random.choice([0, LARGE_BYTES])

    def add_lock_clients(self) -> None:
        """A session with the lock table relies on what TCP gives: frames keep their order, and a loss is noticed."""
        self._has_locks, self.network.keeps_order, self.noticed_share = True, True, 1.0

    def run(self, seconds: float = 5.0) -> Report:
        try:
            with closing(self), failing_on_errors():
                self.start()
                self.run_until(self.is_at_rest)
                self._next()
                self._next_lock()
                self.faults.begin()
                splits = [partial(self._split, group) for group in (0, 16, 0)]
                for change in splits if self._has_splits else (self._join, self._move, self._move):
                    self.world.after(self.world.random.uniform(0, seconds), change)
                self.world.run(self.world.now + seconds)
                self.faults.end()
                self._recover()
                self._require_free_locks()
                if self._rests:
                    self._rest()
                self._outlast()
                self.check()
        except (AssertionError, Impossible) as error:
            raise Violation(f"seed {self.seed}, at {self.world.now:.4f} s: {error}") from error
        return Report(
            self.seed,
            self.world.fingerprint,
            self.world.now,
            self.world.events,
            dict(Counter(one.outcome for one in self.transactions)),
            len(self.installed),
            sum(hold.first_term > 0 for hold in self.locks.holds),
            sum(hold.first_term < hold.last_term for hold in self.locks.holds),
        )

    def _split(self, group: int) -> None:
        if group or 4 not in self.places:
            self.split(group)

    def _join(self) -> None:
        if self.world.random.random() < 0.5:
            self.join()

    def _move(self) -> None:
        random = self.world.random
        group = random.choice(self.map.groups)
        self.move(group.number, random.choice(group.nodes), random.choice(list(self.machines)))

    def _recover(self) -> None:
        """Each group must take a commit again."""
        self._is_busy = False

        async def write_everywhere(session: Session) -> None:
            await session.begin()
            await session.commit(key for key in self.keys if key.number == 0)

        deadline = self.world.now + PATIENCE_S
        while self.world.now < deadline:
            if self._outcome(self.world.random.choice(self.running), write_everywhere) == "committed":
                break
        else:
            raise Violation(f"liveness: no commit in {PATIENCE_S} s without faults")
        if not self.run_until(lambda: not any(node.is_up and node.clients for node in self.running), step_s=0.2):
            raise Violation(f"liveness: after {PATIENCE_S} s without faults a transaction still waits")

    def _require_free_locks(self) -> None:
        """No client waits for ever, and no lock stays with one that has ended."""
        if not self.run_until(lambda: not self.locks.open, step_s=0.2):
            raise Violation(f"liveness: after {PATIENCE_S} s without faults a client still waits: {self.locks.open}")
        deadline = self.world.now + PATIENCE_S
        for target in (*ADVISORY, TABLE) if self._has_locks else ():
            while not self._can_lock(self.world.random.choice(self.running), target):
                if self.world.now > deadline:
                    raise Violation(f"liveness: after {PATIENCE_S} s without faults nobody gets the lock {target}")

    def _can_lock(self, node: SimulatedNode, target: Target) -> bool:
        mode = Mode.ACCESS_EXCLUSIVE if target == TABLE else Mode.EXCLUSIVE
        hold = self.locks.take(node, target, mode, 1.0) if node.is_up else None
        self.world.run(self.world.now + 0.1)
        self.run_until(lambda: not self.locks.open, step_s=0.1)
        return hold is not None and hold.first_term > 0

    def _rest(self) -> None:
        """Let the idle replicas truncate their logs. Those that come afterwards can only begin with a checkpoint."""
        self.require_rest()
        self.world.run(self.world.now + RESTED_S)
        self._join()
        self._move()

    def _outlast(self) -> None:
        """Check liveness under faults that do not end, and then mend them."""
        self.require_rest()
        # Raft is live only while messages are much quicker than an election, and a detour adds up its links' stalls.
        self.network.delay_s = min(self.network.delay_s, self.settings.election_min_s / 30)
        random, nodes = self.world.random, sorted(self.machines)
        group, root = random.choice(self.map.groups), self.leader_of(ROOT)
        assert root is not None
        voters = root.node.raft.members.voters
        kept = sorted({node for some in (voters, group.nodes) for node in random.sample(some, len(some) // 2 + 1)})
        random.shuffle(kept)
        tree = {frozenset((node, random.choice(kept[:at]))) for at, node in enumerate(kept) if at}
        share = random.choice([0.1, 0.3, 1.0])
        self.network.cut = {link for link in permutations(nodes, 2) if {*link} not in tree and random.random() < share}
        for node in self.running:
            if node.number not in kept and random.random() < 0.3:
                node.crash()
        random.choice(self.running).free_bytes = random.choice([0, SimulatedNode.free_bytes])
        self.world.tell(f"lasting faults leave the nodes {kept} for group {group.number}: {sorted(self.network.cut)}")
        self.world.run(self.world.now + SETTLE_S)
        self.require_writes(Key(group.number, 0))
        self.faults.end()

    def require_writes(self, key: Key) -> None:
        """Some node is ready, and each one that is writes the key."""

        async def write(session: Session) -> None:
            if await session.node.is_ready():
                ready.add(session.node.number)
                await session.begin()
                await session.commit([key])
            else:
                await session.end(NotLeader())

        deadline = self.world.now + RETRIES_S
        while True:
            ready: set[int] = set()
            written = {node.number for node in self.running if self._outcome(node, write) == "committed"}
            if ready and ready == written:
                return
            if self.world.now > deadline:
                raise Violation(f"liveness: the nodes {sorted(ready)} are ready, and {sorted(written)} write {key}")

    def _outcome(self, node: SimulatedNode, steps: Callable[[Session], Coro[object]]) -> str:
        """Run a transaction to its end, or to that of its node."""
        life, record = node.life, self.begin(node, steps) if node.is_up else None
        self.world.run(self.world.now + 0.1)
        self.run_until(lambda: not record or record.ended <= self.world.now or node.life != life, step_s=0.1)
        return record.outcome if record else "aborted"

    # ---- clients ---------------------------------------------------------------------------------

    def _next(self) -> None:
        if not self._is_busy:
            return
        random = self.world.random
        self.world.after(random.expovariate(1 / self._pause_s), self._next)
        node = (self.leader_of(ROOT) if random.random() < 0.3 else None) or random.choice(self.running)
        if not node.is_up or node.clients >= 4:
            return
        if random.random() < self.constrained_share:
            self.begin(node, self.constraints.transaction, random.choice([*ISOLATIONS, "read committed"]))
        else:
            kinds: list[tuple[Callable[[Session], Coro[None]], Isolation]] = [
                (self._change, "serializable"),
                (self._change, "serializable"),
                (self._change, "snapshot"),
                (self._look, "serializable"),
                (self._look, "snapshot"),
                (self._statements, "read committed"),
                (self._at_home, "read committed"),
                (self._at_home, "read committed"),
                (self._lock, random.choice(ISOLATIONS)),
                (self._lock, random.choice(ISOLATIONS)),
            ]
            self.begin(node, *random.choice(kinds))

    def _next_lock(self) -> None:
        if not (self._is_busy and self._has_locks):
            return
        random = self.world.random
        self.world.after(random.expovariate(1 / 0.1), self._next_lock)
        node, target = random.choice(self.running), random.choice([*ADVISORY, TABLE])
        if node.is_up and sum(hold.node == node.number for hold in self.locks.open) < 3:
            mode = random.choice(list(Mode) if target == TABLE else [Mode.EXCLUSIVE, Mode.EXCLUSIVE, Mode.SHARE])
            until = self.world.now + random.choice([0, 0.3, 1.0, 5.0])
            self.locks.take(node, target, mode, random.choice([0, 0.3, 3.0]), until)

    def _some(self, most: int) -> list[Key]:
        random = self.world.random
        return random.sample(self.keys, random.randint(1, most))

    async def _think(self, session: Session) -> None:
        if self.world.random.random() < 0.1:
            await session.node.agent.tasks.sleep(self.world.random.choice([0.01, 0.3, 1.5]))

    async def _change(self, session: Session) -> None:
        random, writes = self.world.random, self._some(3)
        await session.begin()
        await session.read(random.choice([writes, self._some(2), []]))
        await self._think(session)
        await session.commit(writes, in_pieces=random.random() < 0.1)

    async def _look(self, session: Session) -> None:
        random = self.world.random
        await session.begin(random.choice([0] * 5 + [2, 2 * TIMESTAMP_RANGE, 4000 * TIMESTAMP_RANGE]))
        for _ in range(2):
            await (
                session.scan(random.choice(session.node.groups()))
                if random.random() < 0.3
                else session.read(self._some(len(self.keys)))
            )
            await self._think(session)
        await session.commit()

    async def _lock(self, session: Session) -> None:
        """It locks one of a few keys, and then writes any keys, or none."""
        random = self.world.random
        writes = random.choice([[], self._some(2)])
        await session.begin()
        if await session.lock(random.choice(self.keys[::KEYS])):
            await session.node.agent.tasks.sleep(random.choice([0.01, 0.1, 1.0]))
            if session.is_pessimistic:
                await session.begin()
                await session.validate_and_lock(writes)
                await session.commit()
            else:
                await session.commit(writes, in_pieces=random.random() < 0.2)
        else:
            await session.commit()

    async def _statements(self, session: Session) -> None:
        for _ in range(self.world.random.randint(1, 3)):
            await session.begin()
            await session.read(self._some(1))
            await session.validate_and_lock(self._some(1))
            await self._think(session)
        await session.commit()

    async def _at_home(self, session: Session) -> None:
        """Its statements use the root and the groups that its node leads, and so may need no timestamp grant."""
        random, node = self.world.random, session.node
        near = [key for key in self.keys if node.owner(key.group) in (ROOT, *node.agent.leaderships.by_group)]
        session.locks_reads = False
        for _ in range(random.randint(1, 6)):
            keys = random.sample(near, random.randint(1, len(near)))
            if not await session.read_leased(keys, random.choice([0, 0, 0.005, 0.05])):
                await session.begin()
                await session.read(keys)
            if random.random() < 0.2:
                await session.validate_and_lock(keys[:1])
            await node.agent.tasks.sleep(random.choice([0.002, 0.02, 0.1]), is_exact=True)
        await session.commit()
