"""A group of replicas under all faults at once: one seed is one run.

    python -m phantomdb.testing --seed 42          what happens in it
    python -m phantomdb.testing --count 1000       which of many fail

For some seconds of simulated time everything fails while clients work on registers. Then all faults end, and the group
has to elect a leader, take writes and converge. Invariants are checked at every step (invariants.py), and
linearizability at the end.
"""
from __future__ import annotations

from random import Random
from typing import NamedTuple

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.members import Members
from phantomdb.cluster.raft import Impossible, Settings
from phantomdb.testing.clients import Clients
from phantomdb.testing.faults import Faults
from phantomdb.testing.invariants import Invariants, Violation
from phantomdb.testing.machine import Machine, RegisterOperation
from phantomdb.testing.memory_log import MemoryLog
from phantomdb.testing.world import Network, World

MEMBERS_WANTED_MAX = 5
PATIENCE_S = 60                      # simulated time in which the group must recover once the faults end


class Report(NamedTuple):
    seed: int
    fingerprint: str
    seconds: float                   # simulated
    events: int
    messages: int
    elections: int
    answered: int                    # operations of clients
    members: int                     # machines that ever belonged to the group


class Simulation:
    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.world = World(seed)
        self.network = Network(self.world)
        self.invariants = Invariants()
        random = self.world.random
        self.doubts = Random(-1 - seed)                      # a separate generator for failure detection
        self.fetch_retry_s = random.choice([0.1, 1.0])
        self.piece_bytes = random.choice([16, 256, 1 << 20])
        election_s = random.choice([0.1, 0.2, 0.6])          # the shorter, the more happens in a second
        self.settings = Settings(
            heartbeat_s=election_s / 6, election_min_s=election_s, election_max_s=2 * election_s,
            retry_s=election_s / 2, lease_reads=random.random() < 0.8, append_bytes=random.choice([1, 200, 1 << 20]),
            window_messages=random.choice([1, 4, 64]), window_bytes=random.choice([300, 8 << 20]),
            uncommitted_bytes=random.choice([2000, 64 << 20]), held_up_s=election_s * self.doubts.choice([0, 5]))
        self.sync_s = election_s * random.choice([0.001, 0.02, 0.1])         # of a healthy disk
        self.tick_s = election_s * random.choice([0.03, 0.1])
        self.network.keeps_order = random.random() < 0.7
        self.network.delay_s = election_s * random.choice([0.001, 0.01, 0.05])
        self.changes_members = random.random() < 0.5
        self.wanted = random.choice([1, 2, 3, 3, 3, 4, 5])
        self.machines: dict[int, Machine] = {}
        self.lost: set[int] = set()
        first = tuple(range(1, self.wanted + 1))
        for replica in first:
            self.add(replica, Members(first, newest_id=first[-1]))
        self.faults = Faults(self)
        self.clients = Clients(self)

    # ---- machines --------------------------------------------------------------------------------

    def add(self, replica: int, members: Members | None = None) -> None:
        random = self.world.random
        wrong_by = random.choice([0, 0, 10_000, 10_000_000])         # no clock needs to be right
        log = MemoryLog(members, lambda: int(self.world.now * 1000) + wrong_by)
        log.observe = self.invariants.check_entry
        machine = self.machines[replica] = Machine(self, replica, log)
        # Leases tolerate one clock running up to a third faster than another; without leases any rate will do.
        machine.clock_rate = random.uniform(0.88, 1.15) if self.settings.lease_reads else random.uniform(0.6, 1.6)
        self.network.receivers[replica] = machine.receive
        machine.start(self.settings)

    def restart(self, machine: Machine) -> None:
        if not machine.is_up and machine.replica not in self.lost:
            machine.start(self.settings)

    def lose(self, machine: Machine) -> None:
        self.lost.add(machine.replica)
        del self.network.receivers[machine.replica]

    @property
    def running(self) -> list[Machine]:
        return [machine for machine in self.machines.values() if machine.replica not in self.lost]

    def leader(self) -> Machine | None:
        """The leader of the newest term."""
        leading = [machine for machine in self.running if machine.is_up and machine.raft.leading]
        return max(leading, key=lambda machine: machine.raft.term, default=None)

    def send(self, source: int, target: int, message: bytes) -> None:
        self.world.record(b"%d>%d %b" % (source, target, message))
        self.network.send(source, target, message)

    def lost_to(self, replica: int) -> list[int]:
        """The replicas that this one believes to be lost. Now and then it is wrong."""
        if not self.settings.held_up_s:
            return []
        return [other for other, machine in self.machines.items() if other != replica and (
            not machine.is_up or {(replica, other), (other, replica)} & self.network.cut
            or self.doubts.random() < 0.002)]

    def took_effect(self, operation: RegisterOperation, result: int | None) -> None:
        self.clients.took_effect(operation, result)

    # ---- members ---------------------------------------------------------------------------------

    def _keep_members(self) -> None:
        """What an operator does: replace what is lost, grow, shrink."""
        if not self.faults.active:
            return
        random = self.world.random
        self.world.after(self.settings.election_min_s * random.choice([0.01, 0.5, 2.0]), self._keep_members)
        if random.random() < 0.1:
            self.wanted = random.randint(1, MEMBERS_WANTED_MAX)
        leader = self.leader()
        if leader is None:
            return
        members = leader.raft.members
        voters, learners = {*members.voters}, {*members.learners}
        if learners & self.lost:
            learners -= self.lost
        elif learners:
            voters |= learners
            learners.clear()
            if len(voters) > self.wanted:
                voters.remove(random.choice(sorted(voters & self.lost) or sorted(voters)))
        elif len(voters - self.lost) < self.wanted:
            learners.add(members.newest_id + random.randint(1, 3))
        elif len(voters) > self.wanted:
            voters.remove(random.choice(sorted(voters & self.lost) or sorted(voters)))
        else:
            return
        try:
            leader.raft.change(tuple(sorted(voters)), tuple(sorted(learners)), leader.now())
        except (ChangeRefused, LogFull):
            return
        self.world.tell(f"members: voters {sorted(voters)}, learners {sorted(learners)}")
        for replica in learners - {*self.machines}:
            self.add(replica)
        leader.turn()

    # ---- the run ---------------------------------------------------------------------------------

    def run(self, seconds: float = 5.0) -> Report:
        try:
            if self.changes_members:
                self.world.after(1.0, self._keep_members)
            self.clients.begin()
            self.faults.begin()
            self.world.run(seconds)
            self._mend()
            self._recover()
            self.clients.check()
        except (AssertionError, Impossible) as error:
            raise Violation(f"seed {self.seed}, at {self.world.now:.4f} s: {error}") from error
        return Report(self.seed, self.world.fingerprint, self.world.now, self.world.events, self.network.sent,
                      len(self.invariants.leaders), self.clients.answered, len(self.machines))

    def _mend(self) -> None:
        self.world.tell("everything is mended")
        self.faults.active = False
        self.network.heal()
        for machine in self.running:
            machine.paused_until = 0.0
            machine.sync_s = self.sync_s
            machine.log.is_full = False
            self.restart(machine)

    def _recover(self) -> None:
        """Check that all members converge and accept new writes."""
        deadline = self.world.now + PATIENCE_S
        answered = self.clients.answered
        while self.world.now < deadline:
            self.world.run(self.world.now + 0.5)
            if self.clients.answered > answered + 5:
                self.clients.active = False
                leader = self.leader()
                if leader and not self.clients.waiting and self._are_equal(leader):
                    return
        raise Violation(f"liveness: {PATIENCE_S} s after everything was mended the group has not recovered")

    def _are_equal(self, leader: Machine) -> bool:
        members = leader.raft.members
        machines = [self.machines[replica] for replica in members.all if replica not in self.lost]
        if members.outgoing or leader.replica not in members.voters:
            return False
        if any(machine.applied != leader.log.last for machine in machines):
            return False
        for machine in machines:
            if machine.store != leader.store:
                raise Violation(f"replicas {machine.replica} and {leader.replica} differ at entry {leader.applied}")
        return True
