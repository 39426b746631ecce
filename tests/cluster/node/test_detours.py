"""Frames go around cut links, in a simulated cluster (scenes.py) and between single Routes."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import combinations, permutations
from math import inf

import pytest

from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.runtime.routes import DETOUR_S, RESEND_S, Routes
from tests.simulator.invariants import Violation
from tests.simulator.transactions.history import Key
from tests.simulator.transactions.simulation import SETTLE_S, TransactionSimulation, failing_on_errors

Link = tuple[int, int]


class Mesh:
    """Nodes that tell each other their links."""

    def __init__(self, count: int) -> None:
        self.nodes = {number: Routes(number) for number in range(1, count + 1)}
        self.links, self.now = {*combinations(self.nodes, 2)}, 0.0
        self.held: set[int] = set()  # connected, but their loops do not run
        self.deaf: set[int] = set()  # the messages for these are lost
        self.sent = 0  # states
        self.run()

    def run(self, seconds: float = 2 * DETOUR_S) -> set[Link]:
        """Returns (node, other) for each other node that was unreachable at some tick."""
        lost = set()
        for _ in range(round(seconds / 0.05)):
            self.now += 0.05
            for number, routes in self.nodes.items():
                if number in self.held:
                    continue
                direct = {other for link in self.links if number in link for other in link} - {number}
                lost |= {(number, other) for other in self.nodes.keys() - routes.update(direct, self.now) - {number}}
                for target, message in routes.take_news():
                    self.sent += len(message.states)
                    if target not in self.deaf:
                        self.nodes[target].hear(message)
        return lost


def test_both_ends_take_the_same_path_and_count_each_change_as_a_loss() -> None:
    mesh = Mesh(4)
    one, four = mesh.nodes[1], mesh.nodes[4]
    mesh.links -= {(1, 4)}
    mesh.run()
    assert (one.detours, four.detours, mesh.nodes[3].cut_links) == ({4: (1, 2, 4)}, {1: (4, 2, 1)}, [(1, 4)])
    assert not mesh.run() and not any(routes.is_due for routes in mesh.nodes.values())
    mesh.nodes[2].note_loss(4)
    assert mesh.run() == {(1, 4), (4, 1)} and one.detours == {4: (1, 2, 4)}
    mesh.links -= {(2, 4)}
    assert {(1, 4), (4, 1)} <= mesh.run()
    assert four.is_current((1, 3, 4)) and not four.is_current((1, 2, 4))
    mesh.links |= {(1, 4), (2, 4)}
    assert {(1, 4), (4, 1)} <= mesh.run()
    assert not any(routes.detours or routes.cut_links for routes in mesh.nodes.values())


def test_a_node_that_restarts_replaces_the_links_that_others_remember() -> None:
    mesh = Mesh(4)
    for links in ({(2, 3), (2, 4), (3, 4)}, {*mesh.links}) * 3:  # its versions grow
        mesh.links = links
        mesh.run(0.2)
    mesh.nodes[1], mesh.links = Routes(1), {(2, 3), (2, 4), (3, 4)}
    mesh.run()
    assert not mesh.nodes[2].detours, "a dead node is on no path"
    mesh.links |= {(1, 3)}
    mesh.run()
    assert mesh.nodes[1].detours == {2: (1, 3, 2), 4: (1, 3, 4)} and mesh.nodes[4].detours == {1: (4, 3, 1)}


def test_a_node_that_is_held_up_before_it_has_listed_a_new_link_is_not_lost() -> None:
    mesh = Mesh(3)
    mesh.links -= {(1, 3)}
    mesh.run(DETOUR_S / 2)
    mesh.links, mesh.held = mesh.links | {(1, 3)}, {1}
    assert not mesh.run() and not mesh.nodes[2].cut_links
    mesh.held = set()
    assert not mesh.run() and not any(routes.detours for routes in mesh.nodes.values())


def test_a_restart_costs_a_few_states_for_each_pair_of_nodes() -> None:
    mesh = Mesh(12)
    whole, mesh.sent = mesh.links, 0
    mesh.nodes[1], mesh.links = Routes(1), {link for link in whole if 1 not in link}
    mesh.run(0.2)
    mesh.links = whole
    mesh.run()
    assert mesh.sent < 10 * 12**2 and not mesh.run()


def test_a_node_that_has_missed_the_news_of_a_cut_learns_of_it() -> None:
    mesh = Mesh(5)
    mesh.links, mesh.deaf = mesh.links - {(1, 2)}, {1, 3}
    mesh.run()
    mesh.deaf = set()
    mesh.run(4 * RESEND_S)
    assert all(routes.cut_links == [(1, 2)] for routes in mesh.nodes.values())


@contextmanager
def five_nodes(detour_s: float = DETOUR_S) -> Iterator[TransactionSimulation]:
    scene = TransactionSimulation(0)
    scene.settings, scene.detour_s = Settings(held_up_s=5.0), detour_s
    with closing(scene), failing_on_errors():
        scene.start()
        scene.require_rest()
        assert len(scene.machines) == 5
        yield scene


def write_all_groups(scene: TransactionSimulation, cut: set[Link]) -> None:
    scene.network.cut = cut
    scene.world.run(scene.world.now + SETTLE_S)
    for group in scene.map.groups:
        scene.require_writes(Key(group.number, 0))


@pytest.mark.slow
def test_rows_are_written_while_the_links_are_only_a_chain() -> None:
    with five_nodes() as scene:
        write_all_groups(
            scene, {(one, other) for one, other in permutations(scene.machines, 2) if abs(one - other) > 1}
        )
        assert scene.machines[1].transport.routes.detours[5] == (1, 2, 3, 4, 5)
        assert all(node.node.connected == scene.machines.keys() - {node.number} for node in scene.running)
        scene.network.heal()
        scene.check()


@pytest.mark.slow
def test_without_detours_a_ready_node_cannot_write() -> None:
    with five_nodes(inf) as scene, pytest.raises(Violation, match=r"^liveness: the nodes"):
        root = scene.leader_of(-1).number
        write_all_groups(scene, {link for link in permutations(scene.machines, 2) if root not in link and 4 in link})
