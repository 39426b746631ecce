"""The nodes of a simulation, the connections between them, and what an administrator asks of them."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from itertools import pairwise

from msgspec.structs import replace

from phantomdb.cluster import members
from phantomdb.cluster.control.membership import VOTERS_MAX
from phantomdb.cluster.control.server import Side
from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.placement import first_map
from phantomdb.cluster.identity import Identity, Location, packed
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT, LocalReplica
from phantomdb.cluster.runtime.messaging import CONSENSUS, GROUPS, REPORTS
from phantomdb.cluster.runtime.routes import DETOUR_S
from phantomdb.cluster.tasks import Coro
from phantomdb.cluster.transactions.requests import report
from phantomdb.core.errors import NotLeader, PhantomError
from phantomdb.core.storage.options import Options
from tests.simulator.transactions.node import SimulatedNode
from tests.simulator.transactions.replicas import Committed
from tests.simulator.transactions.substitutes import substituted
from tests.simulator.world import Network, World

ASK_S = 0.05  # between two attempts of the administrator
Command = Callable[[SimulatedNode], Coro[object]]


def _location(number: int) -> Location:
    return Location(number, "", str(number), str(number), "", format=members.FORMAT)


def first_places(count: int) -> dict[int, tuple[int, ...]]:
    """The places that `cluster shard` chooses among so many nodes."""
    return {
        group.number: tuple(sorted(group.nodes, key=group.leader.__ne__))
        for group in first_map(range(1, count + 1), 3).groups
    }


class Cluster:
    """`places`: the first nodes of each group, of which the first should lead; all nodes have the root. The balancer is
    paused, since it goes by the sizes of files. Close the cluster, as its nodes have threads."""

    def __init__(self, world: World, places: Mapping[int, tuple[int, ...]], settings: Settings) -> None:
        self.world, self.network, self.settings = world, Network(world), settings
        self.sync_s, self.slow_share, self.padding = 0.002, 0.0, 0
        self.detour_s = DETOUR_S
        self.log_kept_bytes = Options().log_kept_bytes
        self.noticed_share = 0.8  # of the lost frames of requests: they end their connection, as all do with TCP
        self.committed = Committed()
        self.installed: list[tuple[int, int]] = []  # (node, group) for each checkpoint that has replaced a store
        self._substitutes = ExitStack()
        self.notices_pauses = True  # as after SIGSTOP; otherwise only the interpreter is busy
        self.intercept: Callable[[int, int, bytes], bool] | None = None  # True: it has taken this frame
        self.machines: dict[int, SimulatedNode] = {}
        self.commands: list[Command] = []  # that the root's leader has not carried out yet
        self._breaks: Counter[frozenset[int]] = Counter()
        self._asked = (0, 0, 0)  # the node that works on the first command, its life, and its term
        numbers = tuple(sorted({node for nodes in places.values() for node in nodes}))
        world.events_max *= math.ceil((len(numbers) / VOTERS_MAX) ** 2)  # all nodes report to each other
        for number in numbers:
            self._add(number, numbers, numbers)
        groups = tuple(
            Group(group, end - group, places[group], places[group][0], places[group], serial=0)
            for group, end in pairwise([*sorted(places.keys() - {ROOT}), HASH_SLOT_COUNT])
        )
        self._map = first = GroupMap(0, 3, "spread", groups, is_paused=True, replace_after_s=1e6)
        self.change_map(lambda found: found if found.groups else first)

    def _add(self, number: int, known: tuple[int, ...], founders: tuple[int, ...]) -> SimulatedNode:
        identity = Identity("", number, "", {other: _location(other) for other in known})
        node = self.machines[number] = SimulatedNode(self, identity, founders)
        self.network.receivers[number] = node.receive
        return node

    def start(self) -> None:
        self._substitutes.enter_context(substituted())
        for node in self.running:
            node.start()
        self._administer()

    def close(self) -> None:
        with self._substitutes:
            for node in self.running:
                node.close()

    @property
    def running(self) -> list[SimulatedNode]:
        return list(self.machines.values())

    def restart(self, machine: SimulatedNode) -> None:
        if not machine.is_up:
            machine.start()

    @property
    def map(self) -> GroupMap:
        """The newest that a node has read."""
        known = [self._map, *(node.manager.map for node in self.running if node.is_up)]
        self._map = max(known, key=lambda one: one.version)
        return self._map

    @property
    def places(self) -> dict[int, tuple[int, ...]]:
        """The nodes of the root and of each group."""
        return {ROOT: tuple(self.machines)} | {group.number: group.nodes for group in self.map.groups}

    def leader_of(self, group: int) -> SimulatedNode | None:
        """That of the newest term, once it serves requests."""
        leading = [
            node for node in self.running if node.is_up and group in node.replicas and node.replicas[group].is_leading
        ]
        return max(leading, key=lambda node: node.replicas[group].raft.term, default=None)

    def leader(self) -> SimulatedNode | None:
        """Of any group, for a fault to hit."""
        return self.leader_of(self.world.random.choice(list(self.places)))

    # ---- the administrator -----------------------------------------------------------------------

    def _administer(self) -> None:
        """Have the root's leader carry out the first command. It is repeated until it has certainly succeeded."""

        async def run(node: SimulatedNode, command: Command) -> None:
            try:
                await command(node)
            except PhantomError:
                self._asked = 0, 0, 0
            else:
                if command in self.commands:
                    self._asked = 0, 0, 0
                    self.commands.remove(command)

        self.world.after(ASK_S, self._administer)
        node = self.leader_of(ROOT) if self.commands else None
        if node and self._asked != (asked := (node.number, node.life, node.node.raft.term)):
            self._asked = asked
            node.transactions.submit(run(node, self.commands[0]), report)

    def change_map(self, change: Callable[[GroupMap], GroupMap]) -> None:
        """`change` may be applied twice."""

        async def command(node: SimulatedNode) -> None:
            await node.transactions.write_map(change(node.manager.refresh()))
            node.manager.refresh()

        self.commands.append(command)

    def split(self, number: int) -> None:
        """Nothing happens if the group is not there yet, or is being split."""

        def change(found: GroupMap) -> GroupMap:
            group = found.by_number[number]
            is_due = before is not None and group.hash_slot_count == before.hash_slot_count and not group.is_new
            return found.with_group(replace(group, is_splitting=True)) if is_due else found

        if before := self.map.by_number.get(number):
            self.change_map(change)

    def move(self, number: int, source: int, target: int) -> None:
        """Nothing happens if a replica of the group is on its way already."""

        def change(found: GroupMap) -> GroupMap:
            group = found.by_number[number]
            if group.leaving or source not in group.nodes or target in group.nodes:
                return found
            return found.with_group(group.without(group.replicas[group.nodes.index(source)]).with_replica_on(target))

        self.change_map(change)

    def join(self) -> SimulatedNode:
        number = len(self.machines) + 1
        newcomer = self._add(number, (*self.machines, number), ())

        async def command(node: SimulatedNode) -> None:
            node.control.gossip.learn(packed([_location(number)]))
            await node.control.membership.add(number)
            if number not in node.node.raft.term_index.members_at(node.node.raft.committed).all:
                raise NotLeader  # as a server does, it asks until it is a member

        self.commands.append(command)
        newcomer.start()
        return newcomer

    # ---- the nodes' Surroundings -----------------------------------------------------------------

    def observe(self, replica: LocalReplica, has_new_store: bool) -> None:
        """A checkpoint is checked at once, since later commits may hide what it lacks."""
        self.committed.read(replica)
        if has_new_store:
            node = members.node_of(replica.raft.replica)
            self.world.tell(f"node {node} has installed a checkpoint of group {replica.group}")
            self.installed.append((node, replica.group))
            self.committed.check(replica, self.map)

    def connected(self, node: int) -> dict[int, int]:
        """For each node to which this one has a connection: a number that differs if that has broken in between."""
        return {
            number: other.life + self._breaks[frozenset((node, number))]
            for number, other in self.machines.items()
            if number != node
            and other.is_up
            and not {(node, number), (number, node)} & self.network.cut
            and not (self.notices_pauses and other.paused_until > self.world.now)
        }

    def send(self, source: int, target: int, frame: bytes) -> None:
        """Frames of consensus may be repeated, and their losses go unnoticed."""
        kind = frame[:1]
        if kind != REPORTS:  # they have the sizes of files
            self.world.record(b"%d>%d %b" % (source, target, frame))
        if self.intercept is None or not self.intercept(source, target, frame):
            is_consensus = kind in (CONSENSUS, GROUPS)
            is_sent = self.network.send(source, target, frame, may_repeat=is_consensus)
            if not (is_sent or is_consensus) and self.world.random.random() < self.noticed_share:
                self._breaks[frozenset((source, target))] += 1

    def exchange(self, source: int, target: int, own: Side) -> Side:
        """An exchange of gossip takes no time."""
        other, path = self.machines[target], self.machines[source].transport.routes.detours.get(target)
        links = pairwise(path or (source, target))
        if other.paused_until > self.world.now or not all(after in self.connected(before) for before, after in links):
            raise ConnectionError
        return other.control.gossip.answer(*own)
