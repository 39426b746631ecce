"""Reads that a group's leader serves by its fencing token, in simulated time. script() checks every snapshot."""

from __future__ import annotations

from collections.abc import Iterator
from unittest import mock

import pytest

from phantomdb.cluster.transactions.fencing import Fencing, FencingToken
from phantomdb.cluster.transactions.leadership import Leadership
from tests.simulator.invariants import Violation
from tests.support.cluster.mutants import Mutant
from tests.support.cluster.scenes import A1, A, Script, script

pytestmark = pytest.mark.slow
LEASE_ENDS_S = 0.7


@pytest.fixture
def scene() -> Iterator[Script]:
    with script() as made:
        yield made


def leadership_at(scene: Script, node: int) -> Leadership:
    return scene.machines[node].agent.leaderships.by_group[A]


def silence(scene: Script) -> None:
    """Node 2 hears nothing from the other replicas of A, and goes on leading."""
    scene.drop(A, [link for other in (1, 3) for link in ((2, other), (other, 2))])
    scene.wait(LEASE_ENDS_S)
    assert scene.machines[2].replicas[A].raft.lease_until < scene.machines[2].now()


def depose(scene: Script) -> int:
    """Node 3 takes A over behind the back of node 2. Returns the number of the transaction that then writes there."""
    silence(scene)
    scene.machines[3].replicas[A].raft.campaign("a test")
    scene.machines[3].replicas[A].is_due = True
    scene.until(lambda: scene.machines[3].replicas[A].is_leading)
    scene.machines[3].agent.leaders.forget(A, 2)
    written = scene.change([], [A1], node=3)
    assert written.outcome == "committed" and not leadership_at(scene, 2).is_over
    return written.number


def test_a_leader_with_its_token_reads_without_its_followers(scene: Script) -> None:
    silence(scene)
    began = scene.world.now
    assert scene.look(A1, node=2) == [1]
    assert scene.world.now < began + 0.1


def test_a_deposed_leader_that_knows_of_nothing_serves_no_read(scene: Script) -> None:
    written = depose(scene)
    assert scene.look(A1, node=2) == [written]


def test_the_checker_notices_a_token_that_outlives_its_successors() -> None:
    with pytest.raises(Violation), mock.patch.object(FencingToken, "holds", return_value=True), script() as scene:
        depose(scene)
        scene.look(A1, node=2)


def late_token(scene: Script) -> int:
    """The deposed leader asks for a token after its successor has."""
    written = depose(scene)
    agent = scene.machines[2].agent
    asking = agent.tasks.start(agent.serving._fencing._take(leadership_at(scene, 2)))
    scene.until(lambda: asking.is_done)
    return written


def test_a_token_that_comes_late_serves_nobody_and_is_replaced(scene: Script) -> None:
    written = late_token(scene)
    assert not leadership_at(scene, 2).has_token()
    assert scene.look(A1, node=2) == [written]
    scene.wait(0.2)
    assert leadership_at(scene, 3).has_token()


def test_the_checker_notices_a_token_that_no_majority_has_confirmed() -> None:
    mutant = Mutant(Fencing, "_take", "await leadership.confirm()", "pass", "")
    with pytest.raises(Violation), mutant.patch(), script() as scene:
        late_token(scene)
        scene.look(A1, node=2)


def test_a_leader_takes_its_token_only_once_the_cluster_is_finalized() -> None:
    with mock.patch.object(Fencing, "_is_in_force", False), script() as scene:
        assert not leadership_at(scene, 2).has_token()
        written = depose(scene)
        assert scene.look(A1, node=2) == [written]
        with mock.patch.object(Fencing, "_is_in_force", True):
            assert scene.look(A1, node=2) == [written]
            scene.wait(0.2)
            assert leadership_at(scene, 3).has_token()
