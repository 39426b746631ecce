"""What goes wrong in a simulation. Each seed draws which kinds, how often and for how long."""

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from phantomdb.cluster.raft_state import Settings
from tests.simulator.group import Group
from tests.simulator.machine import Machine
from tests.simulator.memory_log import Image
from tests.simulator.process import Process
from tests.simulator.world import Network, World

P = TypeVar("P", bound=Process)


class Site(Protocol[P]):
    """What faults act on."""

    world: World
    network: Network
    settings: Settings
    sync_s: float
    machines: dict[int, P]

    @property
    def running(self) -> list[P]: ...
    def leader(self) -> P | None: ...
    def restart(self, machine: P) -> None: ...


class ProcessFaults(Generic[P]):
    """The faults of networks, processes and disks. `more` are the kinds that depend on what the processes run."""

    def __init__(self, group: Site[P], more: list[Callable[[], None]]) -> None:
        self.group = group
        self.world = group.world
        self.network = group.network
        random = self.world.random
        kinds = [
            self.partition,
            self.isolate_leader,
            self.cut_one_way,
            self.clog,
            self.noise,
            self.crash,
            self.power_loss,
            self.pause,
            self.slow_disk,
            *more,
        ]
        share = random.choice([0.2, 0.6])  # few kinds at a time reveal bugs that many would hide
        self.kinds = [kind for kind in kinds if random.random() < share] or kinds
        self.pause_s = group.settings.election_min_s * random.choice([0.3, 1.0, 5.0])  # between two, on average
        self.active = True

    def begin(self) -> None:
        self.world.after(self.world.random.expovariate(1 / self.pause_s), self._next)

    def _next(self) -> None:
        if self.active:
            kind = self.world.random.choice(self.kinds)
            self.world.tell(f"fault: {kind.__name__}")
            self._strike(kind)
            self.begin()

    def _strike(self, kind: Callable[[], None]) -> None:
        kind()

    def end(self) -> None:
        """Mend everything."""
        self.world.tell("everything is mended")
        self.active = False
        self.network.heal()
        for machine in self.group.running:
            machine.paused_until = 0.0
            machine.sync_s = self.group.sync_s
            self._mend(machine)

    def _mend(self, machine: P) -> None:
        self.group.restart(machine)

    def _some_machine(self) -> P:
        """Often picks the leader, because most bugs begin with its failure."""
        leader = self.group.leader() if self.world.random.random() < 0.4 else None
        return leader or self.world.random.choice(self.group.running)

    def _duration(self) -> float:
        """From less than a heartbeat to longer than an election."""
        return (
            self.group.settings.election_min_s
            * self.world.random.choice([0.1, 1.0, 4.0])
            * (0.5 + self.world.random.random())
        )

    # ---- network ---------------------------------------------------------------------------------

    def _cut(self, links: set[tuple[int, int]], duration_s: float | None = None) -> None:
        self.network.cut.update(links)
        self.world.after(duration_s or self._duration(), self.network.cut.difference_update, links)

    def partition(self) -> None:
        replicas = list(self.group.machines)
        share = self.world.random.choice([0.0, 0.5])  # one alone, or about half
        side = {self._some_machine().replica, *(replica for replica in replicas if self.world.random.random() < share)}
        self._cut({(a, b) for a in replicas for b in replicas if (a in side) != (b in side)})

    def isolate_leader(self) -> None:
        """Isolate it until the others have elected a new leader. Clients still reach it."""
        leader = self.group.leader()
        if leader:
            others = [replica for replica in self.group.machines if replica != leader.replica]
            links = {(leader.replica, other) for other in others} | {(other, leader.replica) for other in others}
            self._cut(links, 5 * self.group.settings.election_min_s)

    def cut_one_way(self) -> None:
        deaf = self._some_machine().replica
        self._cut({(other, deaf) for other in self.group.machines if self.world.random.random() < 0.7})

    def clog(self) -> None:
        link = (self._some_machine().replica, self._some_machine().replica)
        self.network.slow[link] = self._duration()
        self.world.after(self._duration(), self._unclog, link)

    def _unclog(self, link: tuple[int, int]) -> None:
        self.network.slow.pop(link, None)

    def noise(self) -> None:
        random = self.world.random
        self.network.loss, self.network.repetition = random.choice([0, 0.02, 0.2]), random.choice([0, 0.02, 0.2])

    # ---- machines --------------------------------------------------------------------------------

    def crash(self) -> None:
        self._crash(self._some_machine())

    def _crash(self, machine: P) -> None:
        if machine.is_up:
            machine.crash()
            self.world.after(self._duration(), self.group.restart, machine)

    def power_loss(self) -> None:
        for machine in self.group.running:
            self._crash(machine)

    def pause(self) -> None:
        self._some_machine().paused_until = self.world.now + self._duration()

    # ---- disks -----------------------------------------------------------------------------------

    def slow_disk(self) -> None:
        machine = self._some_machine()
        machine.sync_s = self.group.sync_s * self.world.random.choice([1, 1, 10, 100])


class Faults(ProcessFaults[Machine]):
    """For the replicas of one group."""

    group: Group

    def __init__(self, group: Group) -> None:
        super().__init__(group, [self.full_disk, self.lose_disk, self.compact, self.transfer])
        self.puts_back = group.copies.random() < 0.25

    def _strike(self, kind: Callable[[], None]) -> None:
        kind()
        if self.puts_back:
            self.put_back()

    def _mend(self, machine: Machine) -> None:
        machine.log.is_full = False
        self.group.restart(machine)

    def full_disk(self) -> None:
        log = self._some_machine().log
        log.is_full = True
        self.world.after(self._duration(), setattr, log, "is_full", False)

    def lose_disk(self) -> None:
        """Lose a disk for good. A group of three or more survives one such loss at a time."""
        if self._survives_a_loss():
            machine = self._some_machine()
            if machine.is_up:
                machine.crash()
            self.group.lose(machine)

    def _survives_a_loss(self) -> bool:
        for machine in self.group.running:
            members = machine.raft.members
            sides = [members.voters, members.outgoing] if members.outgoing else [members.voters]
            if (
                (members.voters and min(map(len, sides)) < 3)
                or not self.group.lost.isdisjoint(members.all)
                or machine.log.lacks_what_it_had()
            ):
                return False
        return True

    def put_back(self) -> None:
        """Copy a disk now, and put the copy back later."""
        machine = self.group.copies.choice(self.group.running)
        self.world.after(self._duration(), self._put_back, machine, machine.log.copy())

    def _put_back(self, machine: Machine, copy: Image) -> None:
        """A replica cannot know what it has forgotten until it is told. So this happens only where the group promises
        to survive it: the leader that has the replica's acknowledgements is the first to reach it."""
        group, leader = self.group, self.group.leader()
        if not (self.active and machine.is_up and leader and leader.raft.leading and self._survives_a_loss()):
            return
        leading = leader.raft.leading
        peer = leading.peers.get(machine.replica)
        if peer is None or machine.raft.term != leader.raft.term:
            return
        heartbeat = leading.heartbeat(peer, leading.rounds.newest)
        if heartbeat.match <= copy.sections[-1].last:
            return
        self.world.tell(f"replica {machine.replica} is put back to entry {copy.sections[-1].last}")
        machine.crash()
        machine.log.put_back(copy)
        machine.start(group.settings)
        machine.raft.step(heartbeat, machine.now())
        machine.log.end_sync(machine.log.begin_sync())

    # ---- maintenance that may come at any time --------------------------------------------------------

    def compact(self) -> None:
        self._some_machine().compact()

    def transfer(self) -> None:
        leader = self.group.leader()
        if leader and len(leader.raft.members.voters) > 1:
            leader.hand_over()
