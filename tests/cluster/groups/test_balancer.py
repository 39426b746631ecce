"""The balancer, and a seeded simulation in which it runs with the code that mends maps and steers groups."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from phantomdb.cluster.groups import admin_commands, balancer, reconciler
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.placement import first_map, group_count, repaired, with_splits
from phantomdb.cluster.groups.view import GroupState, View
from phantomdb.cluster.members import Members, node_of
from phantomdb.core.errors import InvalidArgument

TURN_S = 20


class World:
    """Consensus is reduced to who is a member and who has the data. Each group acts on a map that may be old, and
    the balancer on reports that may be old."""

    def __init__(self, seed: int, count: int, copies: int = 3, zones: int = 0) -> None:
        self.random, self._zone_count = Random(seed), zones
        self.silent_s: dict[int, float] = {}
        self.zones: dict[int, str] = {}
        self._newest = 0
        for _ in range(count):
            self.join()
        first = balancer.across_zones(first_map([*self.silent_s], copies), self.zones)
        self.maps = [replace(first, phase="spread")]
        self.members = {group.number: Members(group.replicas, newest_id=max(group.replicas)) for group in first.groups}
        self.has_data = {group.number: {*group.replicas} for group in first.groups}
        self.bytes = dict.fromkeys(self.members, 0)
        self._known_at = dict.fromkeys(self.members, 0)  # the newest map that each group has seen
        self._reported: dict[int, GroupState] = {}
        self._splits: dict[int, tuple[int, int]] = {}  # the last that each group has committed
        self.reasons: Counter[str] = Counter()
        self.turn(is_prompt=True)

    @property
    def map(self) -> GroupMap:
        return self.maps[-1]

    @property
    def view(self) -> View:
        return View(self.silent_s, self.zones, self._reported)

    def join(self) -> None:
        self._newest += 1
        self.silent_s[self._newest] = 0
        self.zones[self._newest] = f"zone {self._newest % self._zone_count}" if self._zone_count else ""

    def order(self, name: str, *arguments: Any) -> None:
        self.maps.append(getattr(admin_commands, name)(self.map, self.view, *arguments))

    def sound(self, group: int) -> set[int]:
        return {replica for replica in self.has_data[group] if self.silent_s.get(node_of(replica)) == 0}

    def turn(self, *, is_prompt: bool = False) -> None:
        for node, silent_s in self.silent_s.items():
            self.silent_s[node] += TURN_S * bool(silent_s)
        for number in self.members:
            if not self.members[number].has_majority(self.sound(number)):
                self._reported.pop(number, None)
                continue
            if is_prompt or self.random.random() < 0.6:
                self._known_at[number] = len(self.maps) - 1
            self._reconcile(self.maps[self._known_at[number]].by_number[number])
            if is_prompt or self.random.random() < 0.6:
                noise = self.random.uniform(0.98, 1.02)
                self._reported[number] = GroupState(
                    self.members[number],
                    (*self.sound(number),),
                    int(self.bytes[number] * noise),
                    self._splits.get(number),
                )
        after = repaired(
            self.map,
            {number: led.members for number, led in self._reported.items()},
            lambda _, replica: node_of(replica) not in self.silent_s,
            [*filter(self.view.answers, self.silent_s)],
            self.zones,
        )
        after = with_splits(after, self._reported)
        if after == self.map and (step := balancer.next_step(self.map, self.view)):
            after = step.after
            self.reasons[step.reason] += 1
        if after != self.map:
            self.maps.append(after)
        for group in after.groups:
            if group.number not in self.members:
                self._found(group)
            assert len({*map(node_of, group.replicas)}) == len(group.replicas) <= after.copies, group
            assert group.leader in map(node_of, group.replicas), group

    def _found(self, group: Group) -> None:
        """A founder that is down misses the split, and gets a copy later."""
        number, nodes = group.number, {*map(node_of, self.has_data[group.parent])}
        assert self._splits[group.parent] == (
            group.split_at,
            group.hash_slot_count,
        ) and group.first_hash_slots == range(number, number + group.hash_slot_count), "a tree has two owners, or none"
        self.members[number] = members = Members(group.founders, newest_id=max(group.founders))
        self.has_data[number] = {replica for replica in group.founders if node_of(replica) in nodes}
        assert members.has_majority(self.has_data[number]), "a new group lacks its majority"
        for replica in group.founders:
            if self.silent_s.get(node_of(replica)) and members.has_majority(self.has_data[number] - {replica}):
                self.has_data[number].discard(replica)
        self.bytes[number] = self.bytes[group.parent] = self.bytes[group.parent] // 2
        self._known_at[number] = len(self.maps) - 1

    def _reconcile(self, group: Group) -> None:
        number, before = group.number, self.members[group.number]
        if (
            group.is_splitting
            and self._splits.get(number, (0, group.hash_slot_count))[1] == group.hash_slot_count
            and (self.random.random() < 0.5)
        ):
            self._splits[number] = len(self.maps), group.hash_slot_count // 2
        self.has_data[number] |= {
            replica for replica in before.all if self.silent_s.get(node_of(replica)) == 0 and self.random.random() < 0.5
        }
        sound = self.sound(number)

        peers = {replica: SimpleNamespace(streaming=replica in sound, is_lost=False, match=1) for replica in before.all}
        raft: Any = SimpleNamespace(
            members=before,
            replica=min(sound.intersection(before.voters)),
            leading=SimpleNamespace(peers=peers, first=1, released=1, ticked=0, is_silent=lambda *_: False),
        )
        voters, learners = reconciler.next_members(group, raft) or (before.voters, before.learners)
        if not any(map(before.is_gone, voters + learners)):
            self.members[number] = Members(voters, learners, (), max(before.newest_id, *voters, *learners))
        after = self.members[number]
        self.has_data[number].intersection_update(after.all)
        assert len(sound.intersection(after.voters)) >= len(sound.intersection(before.voters)), "a copy was taken"
        assert after.has_majority(sound), "a majority was taken"

    def rest(self) -> None:
        """Until nothing has changed for longer than anybody waits."""
        quiet = 0
        for _ in range(2000):
            count = len(self.maps)
            self.turn()
            quiet = quiet + 1 if len(self.maps) == count else 0
            if quiet > 30:
                return
        raise AssertionError(f"it does not come to rest: {self.reasons}")

    def disturb(self) -> None:
        random, group_map = self.random, self.map
        node, group = random.choice([*self.silent_s]), random.choice(group_map.groups)
        with suppress(InvalidArgument):
            match random.choice(["join", "fail", "fail", "return", "drain", "cancel", "remove", "move", "grow"]):
                case "join" if len(self.silent_s) < 30:
                    self.join()
                case "fail":
                    self.silent_s[node] = self.silent_s[node] or 1
                case "return":
                    self.silent_s.update(dict.fromkeys([other for other in self.silent_s if random.random() < 0.7], 0))
                case "drain":
                    self.order("drain", node)
                case "cancel":
                    self.order("cancel_drain", random.choice(group_map.draining or [node]))
                case "remove":
                    for empty in {*group_map.draining} - {*self.held()}:
                        self.order("cancel_drain", empty)
                        del self.silent_s[empty]
                case "move":
                    self.order("move", group.number, random.choice(group.nodes), node)
                case "grow":
                    self.bytes[group.number] += int(random.expovariate(1) * (1 << 30))

    def held(self) -> Counter[int]:
        return Counter(node for group in self.map.groups for node in group.nodes)

    def zones_of(self, group: Group) -> set[str]:
        return {self.zones[node] for node in group.nodes}


def spread_of(counts: Mapping[int, int], nodes: list[int]) -> int:
    return max(counts[node] for node in nodes) - min(counts[node] for node in nodes)


def simulate(seed: int) -> Counter[str]:
    random = Random(seed)
    copies, zones = random.choice([3, 3, 5]), random.choice([0, 0, 2, 3, 6])
    world = World(seed, random.choice([copies, 5, 7, 12, 30]), copies, zones)
    for _ in range(60):
        world.disturb()
        for _ in range(random.choice([0, 1, 2, 8])):
            world.turn()
    for node in world.silent_s:  # those that no majority needs stay dead
        if any(not members.has_majority(world.sound(number)) for number, members in world.members.items()):
            world.silent_s[node] = 0
    while len(world.view.usable(world.map)) < copies:
        world.join()
    world.rest()
    usable = world.view.usable(world.map)
    assert balancer.is_calm(world.map, world.view) and {*world.held()} <= {*usable}
    assert len(world.map.groups) >= group_count(len(usable))
    for group in world.map.groups:
        assert len(world.sound(group.number)) == copies
        assert not zones or len(world.zones_of(group)) == min(copies, len({world.zones[node] for node in usable}))
    return world.reasons


@pytest.mark.slow
@pytest.mark.heavy
def test_the_balancer_converges_and_keeps_every_majority() -> None:
    reasons = sum(map(simulate, range(8)), Counter())
    assert {*reasons} == {"given_up", "dead", "drain", "split", "zones", "bytes", "leaders"}


@pytest.mark.long
@pytest.mark.seeds(20, first=8)
def test_the_balancer_converges_for_many_seeds(seed: int) -> None:
    simulate(seed)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "mutant", "failure"),
    [
        ("phantomdb.cluster.groups.reconciler.has_caught_up", lambda *_: True, "was taken"),
        ("phantomdb.cluster.groups.balancer.TOLERANCE", -0.1, "does not come to rest"),
    ],
)
def test_the_simulation_finds_faults(monkeypatch: pytest.MonkeyPatch, name: str, mutant: object, failure: str) -> None:
    world = World(0, 4)
    world.join()
    monkeypatch.setattr(name, mutant)
    with pytest.raises(AssertionError, match=failure):
        world.rest()


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("before", "after"), [(3, 4), (3, 5), (5, 9), (9, 16), (17, 30), (3, 30)])
def test_nodes_that_join_take_their_share_and_give_it_back(before: int, after: int) -> None:
    world = World(0, before)
    assert not world.reasons, "a first map is even"
    for _ in range(before, after):
        world.join()
    foretold = len([*balancer.steps_ahead(world.map, world.view)])
    world.rest()
    assert foretold == world.reasons.total()
    assert {group.hash_slot_count for group in world.map.groups} == {32 // group_count(after)}
    assert world.reasons["bytes"] <= sum(world.held()[node] for node in range(before + 1, after + 1)), "no detours"
    for nodes in ([*range(1, after + 1)], [*range(1, before + 1)]):
        for node in {*world.silent_s} - {*nodes}:
            world.order("drain", node)
        world.rest()
        assert {*world.held()} == {*nodes} and spread_of(world.held(), nodes) <= 1
        assert spread_of(Counter(group.leader for group in world.map.groups), nodes) <= 1


def test_a_split_waits_for_all_replicas_and_for_a_pause_and_no_move_meets_it() -> None:
    world = World(0, 4)
    world.order("balance", True, None)
    world.join()
    world.rest()
    assert not world.reasons
    world.order("balance", False, None)
    view = world.view
    lagging = view._replace(led={number: led._replace(current=led.current[:2]) for number, led in view.led.items()})
    assert balancer.next_step(world.map, view).reason == "split"
    assert (step := balancer.next_step(world.map, lagging)) is None or step.reason == "leaders"
    world.maps.append(balancer.next_step(world.map, view).after)
    with pytest.raises(InvalidArgument, match="shard 0 is being split"):
        world.order("move", 0, 1, 5)


def test_the_nodes_of_a_large_group_get_fewer_others() -> None:
    world = World(0, 6)
    world.bytes[0] = 10 << 30
    world.rest()
    assert [world.held()[node] for node in world.map.groups[0].nodes] == [1, 1, 1]


def test_a_restart_moves_nothing_and_a_pause_stops_only_evening_out() -> None:
    world = World(0, 5)
    world.silent_s[2] = 1
    world.join()
    for _ in range(10):
        world.turn()
    assert not world.reasons
    world.order("balance", True, None)
    world.rest()
    assert {*world.reasons} == {"dead"} and 2 not in world.held()
    world.silent_s[2] = 0
    world.rest()
    assert 2 not in world.held()
    world.order("balance", False, None)
    world.rest()
    assert world.held()[2] == 4


def test_groups_begin_in_different_zones() -> None:
    world = World(0, 8, zones=3)
    assert all(len(world.zones_of(group)) == 3 and group.founders == group.replicas for group in world.map.groups)
    assert not world.reasons


def test_impossible_drain_move_lead_and_balance_orders_are_refused() -> None:
    world = World(0, 3)

    def refused(reason: str, *order: Any) -> None:
        with pytest.raises(InvalidArgument, match=reason):
            world.order(*order)

    refused("cannot move", "drain", 1)
    refused("no node 9", "drain", 9)
    refused("no node '1'", "drain", "1")
    refused("shards are 0, 8, 16, 24", "move", 1, 1, 2)
    refused("holds shard 0 already", "move", 0, 1, 2)
    for seconds in (0, float("nan"), float("inf"), "60"):
        refused("replaced after 10 to", "balance", None, seconds)
    world.join()
    world.join()
    refused("node 5 does not hold", "move", 0, 5, 4)
    refused("node 5 does not hold", "lead", 0, 5)
    world.order("move", 0, 1, 4)
    world.order("move", 0, 1, 4)  # again, after a lost answer
    refused("being moved already", "move", 0, 2, 5)
    world.order("drain", 5)
    refused("being drained", "move", 8, 1, 5)
    world.order("drain", 1)
    refused("cannot move", "drain", 2)
    world.order("cancel_drain", 5)
    world.silent_s.update({2: 1, 3: 1})
    world.turn(is_prompt=True)
    refused("does not answer", "lead", 8, 2)
    refused("has no leader", "move", 8, 1, 4)
    refused("has no leader", "drain", 2)


def test_a_node_with_a_fault_gets_no_replica_and_gives_up_its_leaders() -> None:
    world = World(0, 3)
    world.join()
    view = world.view._replace(faulty=frozenset({1, 4}))
    *_, last = balancer.steps_ahead(world.map, view)
    assert all(group.leader in (2, 3) and 4 not in group.nodes for group in last.after.groups)
