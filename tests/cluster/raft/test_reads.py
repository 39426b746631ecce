"""Reads that see all that was committed before them: by a round of heartbeats, by lease, on followers."""

from __future__ import annotations

import pytest

from phantomdb.cluster.messages import Heartbeat, HeartbeatReply
from tests.support.cluster.steps import Group


def led_by_1(**settings: object) -> Group:
    group = Group(3, **settings)
    assert group.campaign(1)
    return group


def test_a_read_waits_for_a_round() -> None:
    group = led_by_1(lease_reads=False)
    group.isolate(1)
    group[1].read(1, group.now)
    group.exchange()
    assert group.reads == []
    group.cut = set()
    group.beat()
    assert group.reads == [(1, 1, group[1].committed)]


def test_reads_share_a_round() -> None:
    group = led_by_1(lease_reads=False)
    before = group[1].leading.rounds.newest
    for number in range(50):
        group[1].read(number, group.now)
    group.exchange()
    assert len(group.reads) == 50 and group[1].leading.rounds.newest == before + 1


def asked_for_a_read(group: Group) -> set[int]:
    group.passed.clear()
    group[1].read(len(group.reads), group.now)
    group.exchange()
    return {message.to for message in group.passed if isinstance(message, Heartbeat)}


@pytest.mark.parametrize("count", [3, 4, 5])
def test_a_read_asks_only_a_majority_and_all_when_that_is_overdue(count: int) -> None:
    group = Group(count, lease_reads=False)
    assert group.campaign(1)
    asked = asked_for_a_read(group)
    assert len(asked) == count // 2 and len(group.reads) == 1
    group.isolate(silent := min(asked))
    asked_for_a_read(group)
    assert len(group.reads) == 1 and group.now < group[1].leading.reads_overdue_at < group[1].leading.next_round
    group.now = group[1].leading.reads_overdue_at
    group.exchange()
    assert len(group.reads) == 2
    assert silent not in asked_for_a_read(group) and len(group.reads) == 3


def test_reads_that_come_during_a_round_share_the_next() -> None:
    group = led_by_1(lease_reads=False)
    before = group[1].leading.rounds.newest
    group[1].read(0, group.now)
    [heartbeat] = group.turn(1).messages
    for number in range(1, 10):
        group[1].read(number, group.now)
        assert group.turn(1).messages == []
    group[heartbeat.to].step(heartbeat, group.now)
    group.exchange()
    assert len(group.reads) == 10 and group[1].leading.rounds.newest == before + 2


def test_the_only_voter_answers_a_read_in_the_same_turn() -> None:
    group = Group(1, lease_reads=False)
    assert group.campaign(1)
    group[1].read(1, group.now)
    assert group.turn(1).reads == [(1, group[1].committed)]


def test_replies_to_earlier_heartbeats_do_not_confirm_a_read() -> None:
    group = led_by_1(lease_reads=False)
    group.wait(0.1)
    heartbeats = group.turn(1).messages  # sent before the read
    group[1].read(1, group.now)
    for heartbeat in heartbeats:
        group[heartbeat.to].step(heartbeat, group.now)
        for reply in group.turn(heartbeat.to).messages:
            group[1].step(reply, group.now)
    group.turn(1)
    assert group.reads == []


def test_a_leader_answers_reads_alone_until_its_lease_expires() -> None:
    group = led_by_1()
    group.beat()
    group.isolate(1)
    group.wait(0.44)
    group[1].read(1, group.now)
    group.turn(1)
    assert group.reads == [(1, 1, group[1].committed)]
    group.wait(0.02)  # three quarters of 0.6 s are over
    group[1].read(2, group.now)
    group.turn(1)
    assert len(group.reads) == 1


def test_a_lease_counts_from_when_the_heartbeat_was_sent() -> None:
    group = led_by_1()
    group.wait(0.1)
    heartbeats = group.turn(1).messages
    sent = group.now
    group.wait(0.3)
    for heartbeat in heartbeats:
        group[heartbeat.to].step(heartbeat, group.now)
        for reply in group.turn(heartbeat.to).messages:
            group[1].step(reply, group.now)
    group.turn(1)
    assert group[1].leading.rounds.lease_until == pytest.approx(sent + 0.45)


def test_a_leader_that_hands_over_gives_up_its_lease() -> None:
    group = led_by_1()
    group.beat()
    assert group[1].lease_until > group.now
    group[1].transfer(2, group.now)
    group.turn(1)  # "take over" is on its way
    assert group[1].lease_until == 0
    group.cut = {(1, 2), (2, 1)}
    group.beat()
    assert group[1].leading.rounds.lease_until < group.now


def test_a_new_leader_does_not_answer_before_its_first_entry_is_committed() -> None:
    group = Group(3)
    group.fill(1, (1, 1))
    group.fill(2, (1, 1))
    raft = group.win(1)
    group.cut = {(2, 1), (3, 1)}
    raft.read(1, group.now)
    group.exchange()
    for replica in (2, 3):  # they answer heartbeats, and entries do not arrive
        raft.step(HeartbeatReply(replica, 1, raft.term, raft.leading.rounds.newest), group.now)
    group.turn(1)
    assert group.reads == [] and raft.lease_until == 0 and raft.leading.rounds.lease_until > group.now
    group.cut = set()
    group.beat(0.31)
    assert group.reads == [(1, 1, raft.committed)] and raft.committed >= raft.leading.first


def test_a_deposed_leader_fails_its_pending_reads() -> None:
    group = led_by_1(lease_reads=False)
    group.isolate(1)
    group[1].read(1, group.now)
    group.exchange()
    group.campaign(2, [2, 3])
    group.cut = set()
    group.beat()
    assert group.reads == [(1, 1, None)]


def test_a_read_at_a_follower_gets_the_leaders_commit_index() -> None:
    group = led_by_1()
    group.commit(1, b"a")
    group.exchange()
    group[2].read(7, group.now)
    group.exchange()
    assert group.reads == [(2, 7, group[1].committed)]


def test_a_read_at_a_follower_without_a_leader_fails() -> None:
    group = Group(3)
    group[2].read(7, group.now)
    group.turn(2)
    assert group.reads == [(2, 7, None)]


def test_a_follower_that_restarts_learns_what_is_committed_without_a_new_entry() -> None:
    group = led_by_1()
    index = group.commit(1, b"a")
    group.beat()
    assert group.restart(2).committed < index
    group.beat()
    assert group[2].committed == index
