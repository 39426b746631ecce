"""A group of replicas under all faults at once: one seed is one run.

    python -m tests.simulator --seed 42          what happens in it
    python -m tests.simulator --count 1000       which of many fail

For some seconds of simulated time everything fails while clients work on registers. Then all faults end, and the group
has to elect a leader, take writes and converge. Invariants are checked at every step (invariants.py), and
linearizability at the end.
"""

from __future__ import annotations

import math
from typing import NamedTuple

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.members import FORMAT, Members
from phantomdb.cluster.raft_state import Impossible
from tests.simulator.clients import Clients
from tests.simulator.faults import Faults
from tests.simulator.group import Group
from tests.simulator.invariants import Violation
from tests.simulator.machine import Machine

MEMBERS_WANTED_MAX = 5
PATIENCE_S = 60  # simulated time in which the group must recover, or come closer to it, once the faults end


class Report(NamedTuple):
    seed: int
    fingerprint: str
    seconds: float  # simulated
    events: int
    messages: int
    elections: int
    answered: int  # operations of clients
    members: int  # machines that ever belonged to the group


class Simulation(Group):
    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.seed = seed
        random = self.world.random
        self.demotes = seed % 3 == 2  # a voter that makes way becomes a learner, and soon votes again
        self.changes_members = random.random() < 0.5
        self.wanted = random.choice([1, 2, 3, 3, 3, 4, 5])
        first = tuple(range(1, self.wanted + 1))
        for replica in first:
            self.add(replica, Members(first, newest_id=first[-1], format=FORMAT))
        self.faults = Faults(self)
        self.clients = Clients(self)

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
        if self.demotes:
            learners |= {*members.voters} - voters - self.lost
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
            self.faults.end()
            self._recover()
            self.clients.check()
        except (AssertionError, Impossible) as error:
            raise Violation(f"seed {self.seed}, at {self.world.now:.4f} s: {error}") from error
        return Report(
            self.seed,
            self.world.fingerprint,
            self.world.now,
            self.world.events,
            self.network.sent,
            len(self.invariants.leaders),
            self.clients.answered,
            len(self.machines),
        )

    def _recover(self) -> None:
        """Check that all members converge and accept new writes.

        Some seeds send one entry for each round trip, and a member may lack thousands. So the patience begins anew
        whenever the backlog is smaller than ever before, which cannot go on for ever."""
        deadline = self.world.now + PATIENCE_S
        answered = self.clients.answered
        smallest_backlog = math.inf
        while self.world.now < deadline:
            self.world.run(self.world.now + 0.5)
            if (backlog := self._backlog()) < smallest_backlog:
                smallest_backlog, deadline = backlog, self.world.now + PATIENCE_S
            if self.clients.answered > answered + 5:
                self.clients.active = False
                leader = self.leader()
                if leader and not self.clients.waiting and self._are_equal(leader):
                    return
        raise Violation(f"liveness: the group has not recovered, nor come closer to it in {PATIENCE_S} s")

    def _backlog(self) -> float:
        """How many of the leader's entries the slowest member lacks; infinite without a leader."""
        leader = self.leader()
        if leader is None:
            return math.inf
        return max(leader.log.count_after(machine.log.last) for machine in self._members_of(leader))

    def _members_of(self, leader: Machine) -> list[Machine]:
        return [self.machines[replica] for replica in leader.raft.members.all if replica not in self.lost]

    def _are_equal(self, leader: Machine) -> bool:
        members = leader.raft.members
        machines = self._members_of(leader)
        if members.outgoing or leader.replica not in members.voters:
            return False
        if any(machine.applied != leader.log.last for machine in machines):
            return False
        for machine in machines:
            if machine.store != leader.store:
                raise Violation(f"replicas {machine.replica} and {leader.replica} differ at entry {leader.applied}")
        return True
