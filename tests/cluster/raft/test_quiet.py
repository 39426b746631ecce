"""An idle leader sends few heartbeats, and nobody takes it for gone."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from phantomdb.cluster.messages import Heartbeat
from tests.support.cluster.steps import Group


def idle(group: Group, seconds: float) -> int:
    """Return how many heartbeats replica 2 has got meanwhile."""
    group.passed.clear()
    for _ in range(round(seconds / 0.05)):
        group.wait(0.05)
        for raft in group.rafts.values():
            if group.now >= raft.idle_until:
                raft.tick(group.now)
        group.exchange()
    return sum(isinstance(message, Heartbeat) and message.to == 2 for message in group.passed)


@pytest.fixture
def group() -> Group:
    made = Group(held_up_s=5, quiet_s=2)
    assert made.campaign(1)
    idle(made, 4)
    assert made[1].leading.is_quiet
    return made


def test_an_idle_leader_stays_with_a_heartbeat_every_two_seconds(group: Group) -> None:
    assert idle(group, 60) == 30
    assert group.leaders() == [1] and group[1].term == 1


def test_an_idle_leaders_lease_lapses_and_a_read_waits_for_a_round(group: Group) -> None:
    while group[1].lease_until > group.now:
        idle(group, 0.05)
    group.isolate(1)
    group[1].read(7, group.now)
    idle(group, 0.2)
    assert not group.reads
    group.cut.clear()
    idle(group, 0.2)
    assert group.reads == [(1, 7, group[1].committed)] and group[1].lease_until > group.now


@pytest.mark.parametrize(
    "event",
    [
        lambda group: group.commit(1, b"entry") and group.exchange(),
        lambda group: group[1].lost(3, group.now),
        lambda group: group[2].read(1, group.now) or group.exchange(),
    ],
    ids=["a commit", "a lost follower", "a read"],
)
def test_work_makes_an_idle_leader_send_heartbeats_again(group: Group, event: Callable[[Group], object]) -> None:
    event(group)
    assert idle(group, 1.5) >= 10
    idle(group, 3)
    assert idle(group, 10) == 5


def test_one_follower_that_has_lost_an_idle_leader_disturbs_nobody(group: Group) -> None:
    while group.now % 2 < 1:
        idle(group, 0.05)
    group.cut = {(1, 3), (3, 1)}
    for _ in range(100):
        group[3].lost(1, group.now)
        idle(group, 0.2)
    assert group.leaders() == [1] and group[2].term == 1


def test_followers_that_have_both_lost_an_idle_leader_elect_one_within_a_second(group: Group) -> None:
    del group.rafts[1]
    for replica in (2, 3):
        group[replica].lost(1, group.now)
    idle(group, 0.9)
    assert group.leaders() == [2]


def test_an_idle_leader_that_hangs_while_connected_is_replaced(group: Group) -> None:
    del group.rafts[1]
    idle(group, 7)
    assert len(group.leaders()) == 1
