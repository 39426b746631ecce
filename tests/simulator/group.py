"""The machines of a simulation, their network, and the settings that the seed draws for them."""

from __future__ import annotations

from random import Random

from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import AnyMessage, encode
from phantomdb.cluster.raft_state import Settings
from tests.simulator.invariants import Invariants
from tests.simulator.machine import Machine, RegisterOperation
from tests.simulator.memory_log import MemoryLog
from tests.simulator.world import Network, World


class Group:
    """What faults and clients act on. It begins without machines."""

    def __init__(self, seed: int) -> None:
        self.world = World(seed)
        self.network = Network(self.world)
        self.invariants = Invariants()
        random = self.world.random
        self.doubts = Random(-1 - seed)  # a separate generator for failure detection
        self.copies = Random(f"copies {seed}")  # and one for disks that are put back
        self.fetch_retry_s = random.choice([0.1, 1.0])
        self.piece_bytes = random.choice([16, 256, 1 << 20])
        election_s = random.choice([0.1, 0.2, 0.6])  # the shorter, the more happens in a second
        self.settings = Settings(
            heartbeat_s=election_s / 6,
            election_min_s=election_s,
            election_max_s=2 * election_s,
            retry_s=election_s / 2,
            lease_reads=random.random() < 0.8,
            append_bytes=random.choice([1, 200, 1 << 20]),
            window_messages=random.choice([1, 4, 64]),
            window_bytes=random.choice([300, 8 << 20]),
            uncommitted_bytes=random.choice([2000, 64 << 20]),
            held_up_s=election_s * self.doubts.choice([0, 5]),
            is_thrifty=Random(f"thrift {seed}").random() < 0.4,
        )
        self.sync_s = election_s * random.choice([0.001, 0.02, 0.1])  # of a healthy disk
        self.tick_s = election_s * random.choice([0.03, 0.1])
        self.network.keeps_order = random.random() < 0.7
        self.network.delay_s = election_s * random.choice([0.001, 0.01, 0.05])
        self.machines: dict[int, Machine] = {}
        self.lost: set[int] = set()
        self.effects: dict[tuple[int, int], tuple[float, int]] = {}  # (client, number): time first applied, result

    def add(self, replica: int, members: Members | None = None) -> None:
        random = self.world.random
        wrong_by = random.choice([0, 0, 10_000, 10_000_000])  # no clock needs to be right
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

    # ---- the machines' Environment ---------------------------------------------------------------

    def send(self, source: int, target: int, message: bytes) -> None:
        self.world.record(b"%d>%d %b" % (source, target, message))
        self.network.send(source, target, message)

    def lost_to(self, replica: int) -> list[int]:
        """The replicas that this one believes to be lost. Now and then it is wrong."""
        if not self.settings.held_up_s:
            return []
        return [
            other
            for other, machine in self.machines.items()
            if other != replica
            and (
                not machine.is_up
                or {(replica, other), (other, replica)} & self.network.cut
                or self.doubts.random() < 0.002
            )
        ]

    def end_turn(self, machine: Machine, outgoing: list[AnyMessage]) -> None:
        """Send the messages of a machine's turn, and check the invariants."""
        for message in outgoing:
            self.invariants.check_vote(message)
            self.send(machine.replica, message.to, encode(message))
        self.invariants.check_turn(machine, self.running)

    def check_applied(self, machine: Machine, index: int, data: bytes) -> None:
        """Called before the machine applies this entry."""
        self.invariants.check_applied(machine, machine.applied, index, data)

    def took_effect(self, operation: RegisterOperation, result: int | None) -> None:
        if result is not None:
            self.effects.setdefault((operation.client, operation.number), (self.world.now, result))
