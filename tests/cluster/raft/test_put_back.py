"""A follower whose folder was put back from a copy: it has forgotten entries that it acknowledged, and its vote."""

from __future__ import annotations

from random import Random

import pytest

from phantomdb.cluster.messages import HeartbeatReply, VoteReply, VoteRequest
from tests.support.cluster.steps import Group


def put_back() -> Group:
    """Replica 1 leads. Only it and replica 2 had the committed entry b"b", and 2 has just forgotten it."""
    group = Group()
    copy = group.logs[2].copy()
    group.campaign(1)
    group.commit(1, b"a")
    group.beat()
    group.isolate(3)
    group.commit(1, b"b")
    group.beat()
    assert group.data(1, committed=True) == [b"a", b"b"]
    group.logs[2].put_back(copy)
    group.restart(2)
    return group


def tell(group: Group) -> None:
    """One heartbeat reaches replica 2, and then the leader is heard no more."""
    leading = group[1].leading
    group[2].step(leading.heartbeat(leading.peers[2], leading.rounds.newest), group.now)
    group.turn(2)
    group.isolate(1)


def test_a_restored_follower_catches_up_without_new_writes() -> None:
    group = put_back()
    group.beat()
    group.beat()
    assert group.data(2, committed=True) == [b"a", b"b"]
    assert not group[2].is_recovering and not group[1].leading.peers[2].is_recovering


def test_the_leader_does_not_count_a_recovering_follower() -> None:
    group = put_back()
    group.logs[2].is_full = True
    group.beat()
    peer = group[1].leading.peers[2]
    assert group[2].is_recovering and peer.is_recovering and peer.match == 0
    group.logs[2].is_full = False
    group.beat(group.settings.retry_s * 1.01)
    assert not peer.is_recovering and peer.match == group.logs[1].last


def test_a_restored_follower_gets_a_checkpoint_if_the_log_is_gone() -> None:
    group = put_back()
    group.logs[1].drop(group[1].committed, b"")
    group.beat()
    assert group.behind == {2: 1}


@pytest.mark.parametrize("crashes", [False, True])
def test_a_restored_follower_elects_nobody_who_lacks_its_acknowledged_entries(crashes: bool) -> None:
    group = put_back()
    tell(group)
    if crashes:
        group.logs[2].crash(Random(1))
        group.restart(2)
    assert not group.campaign(3) and not group.campaign(2)
    group.cut.clear()
    assert group.campaign(1, [1, 2])
    assert group.data(2) == [b"a", b"b"] and not group[2].is_recovering


def test_a_restored_follower_does_not_vote_twice_in_a_term() -> None:
    group = put_back()
    tell(group)
    group.restart(2)
    group.wait()
    group[2].step(VoteRequest(3, 2, 1, 1 << 40, 1), group.now)
    assert group.turn(2).messages == [VoteReply(2, 3, 1, False)]


def test_a_late_report_of_recovery_changes_nothing() -> None:
    group = put_back()
    group.beat()
    news = next(message for message in group.passed if isinstance(message, HeartbeatReply) and message.went_back)
    group[1].step(news, group.now)
    assert group[1].leading.peers[2].match == group.logs[1].last


def test_an_ordinary_restart_is_not_taken_for_a_restore() -> None:
    group = Group()
    group.campaign(1)
    group.commit(1, b"a")
    group.beat()
    group.logs[2].crash(Random(1))
    group.restart(2)
    group.beat()
    assert group[2].vote_floor == (0, 0)
