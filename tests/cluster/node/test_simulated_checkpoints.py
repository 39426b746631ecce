"""Simulated nodes that need what their leaders' logs no longer have. The simulator compares each checkpoint that they
install with what was committed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.cluster.replica import ROOT
from tests.simulator.transactions.history import Transaction
from tests.simulator.transactions.simulation import RESTED_S, truncate_log
from tests.support.cluster.scenes import A1, A2, LEADERS, R1, R2, A, Script, script

pytestmark = pytest.mark.slow
KEYS = A1, A2, R1, R2


@pytest.fixture
def scene() -> Iterator[Script]:
    with script(log_kept_bytes=0) as made:
        yield made


def leave_behind(scene: Script, group: int) -> Transaction:
    """Node 3 misses a commit, which all others then have in tables only."""
    last = scene.machines[3].replicas[group].log.last
    scene.machines[3].crash()
    missed = scene.change([], KEYS)
    scene.wait(1)
    for node in {*scene.places[group]} - {3}:
        truncate_log(scene.machines[node], group)
        assert scene.machines[node].replicas[group].log.start > last
    return missed


@pytest.mark.parametrize("group", [ROOT, A])
def test_a_node_behind_its_leaders_log_gets_a_checkpoint(scene: Script, group: int) -> None:
    missed = leave_behind(scene, group)
    scene.mend()
    scene.until(scene.is_at_rest)
    assert scene.installed == [(3, group)]
    scene.lead(group, 3)
    assert scene.look(*KEYS) == [missed.number] * len(KEYS)


@pytest.mark.parametrize("group", [ROOT, A])
@pytest.mark.parametrize("is_sender", [True, False])
def test_a_transfer_survives_a_crash(scene: Script, group: int, is_sender: bool) -> None:
    leave_behind(scene, group)
    scene.mend()
    copying = scene.machines[3].replicas[group].copying
    scene.until(lambda: copying.progress is not None)
    scene.machines[LEADERS[group] if is_sender else 3].crash()
    assert not scene.installed
    scene.wait(3)
    scene.mend()
    scene.until(scene.is_at_rest)
    assert scene.installed == [(3, group)]


@pytest.mark.parametrize(("group", "lost"), [(ROOT, (4, 5)), (A, (1,))])
def test_a_node_that_the_majority_needs_gets_a_checkpoint(scene: Script, group: int, lost: tuple[int, ...]) -> None:
    leave_behind(scene, group)
    scene.lead(ROOT, 2)
    scene.change([], KEYS, node=2)
    for node in lost:
        scene.machines[node].crash()
    scene.start_change([], [R1 if group == ROOT else A1], node=2)
    scene.wait(0.1)
    scene.machines[3].start()
    scene.until(lambda: (3, group) in scene.installed, 10)
    scene.change([], [R2 if group == ROOT else A2], node=2)


def test_idle_replicas_drop_their_logs_so_that_a_new_one_gets_a_checkpoint() -> None:
    with script() as scene:
        replicas = [scene.machines[node].replicas[A] for node in scene.places[A]]
        assert all(replica.log.start < replica.log.last for replica in replicas)
        scene.wait(RESTED_S)
        assert all(replica.log.start == replica.log.last for replica in replicas)
        scene.move(A, 3, 5)
        scene.until(scene.is_at_rest)
        assert scene.installed == [(5, A)]
