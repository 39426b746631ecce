"""Locks of simulated nodes while the root's leader changes. tests/simulator/transactions/locks.py checks at each of a
client's statements that nobody else has had its lock."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

import pytest

from phantomdb.cluster.replica import ROOT
from phantomdb.core.storage.locks import Mode, Target
from tests.simulator.transactions.locks import ADVISORY, TABLE, Hold
from tests.support.cluster.scenes import Script, script

pytestmark = pytest.mark.slow
LOCK = ADVISORY[0]


@pytest.fixture
def scene() -> Iterator[Script]:
    with script() as made:
        yield made


def held(scene: Script, node: int, target: Target = LOCK, mode: Mode = Mode.EXCLUSIVE) -> Hold:
    hold = scene.locks.take(scene.machines[node], target, mode, 0, until=inf)
    scene.until(lambda: hold.granted < inf)
    return hold


def elect_another(scene: Script) -> None:
    scene.machines[1].crash()
    scene.until(lambda: scene.leader_of(ROOT))


def rival_of(scene: Script, target: Target = LOCK, mode: Mode = Mode.EXCLUSIVE) -> Hold:
    return scene.locks.take(scene.leader_of(ROOT), target, mode, inf, until=inf)


def test_a_lock_outlasts_an_election_that_its_node_has_missed(scene: Script) -> None:
    hold = held(scene, 5)
    scene.machines[5].paused_until = scene.world.now + 3
    elect_another(scene)
    rival = rival_of(scene)
    scene.wait(10)
    assert hold.last_term > hold.first_term and scene.locks.open == [hold, rival] and rival.granted == inf
    hold.until = scene.world.now
    scene.until(lambda: rival.granted < inf)


def test_a_node_that_is_elected_keeps_its_lock(scene: Script) -> None:
    hold = held(scene, 5)
    scene.lead(ROOT, 5)
    rival = rival_of(scene)
    scene.wait(10)
    assert hold.last_term > hold.first_term and scene.locks.open == [hold, rival] and rival.granted == inf


def test_a_node_that_returns_too_late_has_lost_its_lock(scene: Script) -> None:
    hold = held(scene, 5)
    scene.machines[5].paused_until = scene.world.now + 10
    elect_another(scene)
    rival = rival_of(scene)
    scene.wait(20)
    assert scene.locks.open == [rival] and hold.confirmed < rival.granted < inf


def test_a_leader_that_is_cut_off_loses_its_own_lock(scene: Script) -> None:
    hold = held(scene, 1)
    scene.cut([1], [2, 3, 4, 5])
    scene.cut([2, 3, 4, 5], [1])
    scene.until(lambda: scene.leader_of(ROOT) not in (None, scene.machines[1]))
    rival = rival_of(scene)
    scene.wait(10)
    assert scene.locks.open == [rival] and hold.confirmed < rival.granted < inf


def test_a_weak_lock_holds_off_a_strong_one_until_its_term_ends(scene: Script) -> None:
    weak = held(scene, 5, TABLE, Mode.ROW_EXCLUSIVE)
    strong = rival_of(scene, TABLE, Mode.ACCESS_EXCLUSIVE)
    scene.wait(3)
    assert strong.granted == inf
    elect_another(scene)
    strong = rival_of(scene, TABLE, Mode.ACCESS_EXCLUSIVE)
    scene.wait(3)
    assert scene.locks.open == [strong] and weak.confirmed < strong.granted < inf
