"""A planned change of a group's leader meets transactions at "read committed", one scripted case each (scenes.py)."""

from __future__ import annotations

from functools import partial

import pytest

from phantomdb.cluster.raft import Raft
from phantomdb.cluster.tasks import Future
from phantomdb.cluster.transactions.draining import DRAIN_S, PATIENCE_S
from tests.support.cluster.scenes import A1, A2, B1, A, B, Script, script

pytestmark = pytest.mark.slow


def leave(scene: Script, group: int) -> None:
    """Node 3 is to lead."""

    def begin(raft: Raft, now: float) -> bool:
        raft.transfer(3, now)
        return True

    node = scene.leader_of(group)
    node.agent.tasks.start(node.agent.draining.leave(group, begin))


def has_left(scene: Script, group: int) -> bool:
    return scene.leader_of(group) is scene.machines[3]


def test_draining_waits_for_intents_and_lets_others_pass() -> None:
    with script() as scene:
        record, go_on = scene.paused([A1], [A1], isolation="read committed")
        leave(scene, A)
        scene.wait(3)
        other = scene.start_change([A2], [A2], isolation="read committed")
        assert scene.end_of(other) == "committed" and other.ended - other.began < DRAIN_S / 2
        go_on()
        assert scene.end_of(record) == "committed"
        scene.until(lambda: has_left(scene, A), 2)


def test_draining_aborts_a_transaction_that_takes_too_long() -> None:
    with script() as scene:
        record, go_on = scene.paused([A1], [A1], isolation="read committed")
        leave(scene, A)
        scene.until(lambda: has_left(scene, A), PATIENCE_S + 2)
        go_on()
        assert scene.end_of(record) == "aborted"


def test_a_leader_leaves_though_it_cannot_get_its_first_grant() -> None:
    with script() as scene:
        scene.cut([1, 2], [1, 2])
        scene.lead(B, 2)
        assert scene.participant(B) is None
        leave(scene, B)
        scene.until(lambda: has_left(scene, B), 3)


def test_overlapping_transactions_all_commit_and_draining_ends() -> None:
    with script() as scene:
        scene.lead(B, 2)
        open_ones = [scene.paused([A1], [A1], isolation="read committed")]
        leave(scene, A)
        leave(scene, B)
        for turn in range(30):
            pause: Future[None] = Future()
            keys = [[A2, B1], [A1]][turn % 2]
            record = scene.start_change([], keys, isolation="read committed", pause=pause)
            scene.wait(0.05)
            earlier, go_on = open_ones.pop()
            go_on()
            assert scene.end_of(earlier) == "committed"
            open_ones.append((record, partial(pause.set, None)))
        assert has_left(scene, A) and has_left(scene, B)
        open_ones[0][1]()
        assert scene.end_of(record) == "committed"
