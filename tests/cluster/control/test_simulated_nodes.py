"""Members, elections and hand-overs of simulated nodes."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from contextlib import closing, contextmanager
from unittest import mock

import pytest
from msgspec.structs import replace

from phantomdb.cluster import members
from phantomdb.cluster.control.membership import REPLACED_S
from phantomdb.cluster.node import ELECTION_TIMEOUT_S, settings_of
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.runtime.supervisor import LASTING_S
from phantomdb.core.errors import DiskFull
from tests.simulator.invariants import Violation
from tests.simulator.transactions.node import SimulatedNode
from tests.simulator.transactions.simulation import Scene, failing_on_errors
from tests.simulator.world import World
from tests.support.cluster.scenes import A1, B1, B, script

pytestmark = pytest.mark.slow


@contextmanager
def three_nodes(settings: Settings | None = None) -> Iterator[Scene]:
    with closing(Scene(World(0), {0: (1, 2, 3)}, settings or settings_of())) as scene, failing_on_errors():
        scene.start()
        scene.require_rest()
        yield scene


def restart_with(node: SimulatedNode, **changes: object) -> None:
    """Changes the node's own location."""
    node.crash()
    own = node.identity.locations[node.number]
    node.identity.locations[node.number] = replace(own, version=own.version + 1, **changes)
    node.save(node.identity)
    node.start()


def test_a_planned_stop_waits_for_a_transaction_and_hands_all_over() -> None:
    with script() as scene:
        scene.lead(ROOT, 4)
        node, left = scene.machines[4], []
        record, go_on = scene.paused([B1], [A1, B1], isolation="read committed")
        node.transactions.submit(node.control.health.leave(node.now() + 60), left.append)
        scene.wait(5)
        assert not left and scene.leader_of(B) is scene.leader_of(ROOT) is node
        go_on()
        scene.until(lambda: left)
        assert record.outcome == "committed" and not any(one.raft.leading for one in node.replicas.values())
        node.crash()


def test_a_step_that_keeps_failing_is_counted_and_logged(caplog: pytest.LogCaptureFixture) -> None:
    with three_nodes() as scene, caplog.at_level(logging.WARNING, "phantomdb.cluster"):
        control = scene.machines[2].control
        with mock.patch.object(control.membership, "tend", side_effect=DiskFull):
            scene.world.run(scene.world.now + 1.5 * LASTING_S)
        assert control.supervisor.failures["members"] > 10
        assert [record.facts["step"] for record in caplog.records] == ["members"]
        with mock.patch.object(control.membership, "tend", side_effect=KeyError), pytest.raises(Violation):
            scene.world.run(scene.world.now + 2)


def test_nodes_of_a_release_that_is_too_old_are_left_out_until_they_are_upgraded() -> None:
    with three_nodes() as scene:
        first, second, third = scene.running
        restart_with(third, format=members.OLDEST_PEER_FORMAT - 1)
        assert scene.run_until(lambda: first.identity.locations[3].is_too_old)
        scene.world.run(scene.world.now + 3)
        assert first.node.connected == {2}
        restart_with(third, format=members.FORMAT)
        assert scene.run_until(lambda: first.node.connected == {2, 3})
        for node in (second, third):
            restart_with(node, format=members.OLDEST_PEER_FORMAT - 1)
        with pytest.raises(Violation, match=r"node 1 has failed .* Upgrade all nodes to 0\.4\.0 first"):
            scene.world.run(scene.world.now + 5)


@pytest.mark.parametrize(("backoff", "finds_leader"), [(8, True), (1, False)])
def test_elections_wait_longer_while_votes_take_longer_than_their_timeout(
    backoff: int, finds_leader: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.cluster.raft_state.BACKOFF_MAX", backoff)
    with three_nodes() as scene:
        for node in scene.running:
            node.crash()
            node.sync_s = 3.0
            node.start()
        scene.world.run(scene.world.now + 60)
        leader, term = scene.leader_of(ROOT), scene.machines[1].node.raft.term
        scene.world.run(scene.world.now + 20)
        assert (leader is not None and scene.machines[1].node.raft.term == term) == finds_leader


def test_a_longer_election_timeout_delays_elections_and_lengthens_no_lease() -> None:
    """The other nodes may still have the default, and promise no more than that."""
    with three_nodes(settings_of(5.0, lease_reads=True)) as scene:
        leader = scene.leader_of(ROOT)
        leader.node.raft.leading.stay_awake(leader.now())
        scene.world.run(scene.world.now + 1)
        assert 0 < leader.node.raft.lease_until - leader.now() < ELECTION_TIMEOUT_S
        leader.crash()
        assert not scene.run_until(lambda: scene.leader_of(ROOT), 4)
        assert scene.run_until(lambda: scene.leader_of(ROOT), 10)


def test_the_root_has_five_voters_in_as_many_zones_as_there_are() -> None:
    def voters() -> set[int] | None:
        root = scene.leader_of(ROOT)
        return None if root is None or root.node.raft.members.outgoing else {*root.node.raft.members.voters}

    with three_nodes() as scene:
        for _ in range(4):
            scene.join()
        scene.require_rest()
        assert scene.run_until(lambda: len(voters() or ()) == 5)
        zones = {number: "a" if number in voters() else str(number) for number in scene.machines}
        for node in scene.running:
            restart_with(node, zone=zones[node.number])
        assert scene.run_until(lambda: [zones[number] == "a" for number in voters() or ()].count(True) == 3)
        before = voters()
        assert len(before) == 5
        dead = next(node for node in scene.running if node.number in before and zones[node.number] != "a")
        dead.crash()
        assert not scene.run_until(lambda: voters() not in (None, before), REPLACED_S - 2)
        assert scene.run_until(lambda: voters() not in (None, before), 10)
        assert len(voters()) == 5 and dead.number not in voters()
        dead.start()
        assert scene.run_until(lambda: dead.number in (voters() or ()))
        scene.check()
