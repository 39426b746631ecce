"""Who leads: terms, votes, pre-votes, the leader lease, stepping down, handing over."""

from __future__ import annotations

from random import Random

import pytest

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import State
from phantomdb.cluster.messages import Append, AppendReply, Heartbeat, HeartbeatReply, TakeOver, VoteReply, VoteRequest
from phantomdb.cluster.raft import Role
from phantomdb.cluster.raft_state import Impossible, Settings
from tests.support.cluster.steps import Group


def test_a_replica_starts_as_a_follower() -> None:
    group = Group()
    assert not group.leaders() and group[1].leader == 0 and group[1].term == 0


@pytest.mark.parametrize("count", [1, 2, 3, 4, 5, 7])
def test_a_leader_is_elected_in_one_round(count: int) -> None:
    group = Group(count)
    assert group.campaign(1)
    assert group.leaders() == [1] and {raft.term for raft in group.rafts.values()} == {1}
    assert {raft.leader for raft in group.rafts.values()} == {1}


@pytest.mark.parametrize(
    ("count", "reached", "leads"),
    [
        (3, [1, 2], True),
        (3, [1], False),
        (4, [1, 2], False),
        (4, [1, 2, 3], True),
        (5, [1, 2], False),
        (5, [1, 4, 5], True),
    ],
)
def test_a_candidate_wins_only_with_a_majority(count: int, reached: list[int], leads: bool) -> None:
    group = Group(count)
    assert group.campaign(1, reached) is leads
    assert group[1].term == int(leads), "a pre-vote that fails begins no term"


def test_a_single_voter_becomes_leader_at_its_first_tick() -> None:
    group = Group(1)
    raft = group.restart(1)
    raft.tick(group.now)
    group.exchange()
    assert group.leaders() == [1]


def test_each_replica_can_be_elected_and_is_then_the_only_leader() -> None:
    group = Group(3)
    for replica in (1, 2, 3, 1):
        assert group.campaign(replica) and group.leaders() == [replica]


@pytest.mark.parametrize("role", ["follower", "candidate", "leader"])
def test_a_newer_term_makes_everyone_a_follower(role: str) -> None:
    group = Group()
    if role == "leader":
        group.campaign(1)
    elif role == "candidate":
        group[1].tick(group.now)
    group[1].step(Heartbeat(2, 1, 9, 1, 0), group.now)
    assert (group[1].term, group[1].leader, group[1].leading) == (9, 2, None)
    assert group.logs[1].state() == State(9, 0)


def test_messages_of_an_old_term_change_nothing() -> None:
    group = Group()
    group.campaign(1)
    group.campaign(2)
    before = group.logs[3].last
    group[3].step(Append(1, 3, 1, before, 2, before + 7, 0, None, b"?"), group.now)
    assert group.logs[3].last == before and group[3].leader == 2
    reply = group.turn(3).messages[0]
    assert isinstance(reply, HeartbeatReply) and reply.term == 2, "the old leader learns of the new term"


def test_a_message_for_another_replica_number_is_dropped() -> None:
    group = Group()
    group[1].step(Heartbeat(2, 7, 5, 1, 0), group.now)
    assert group[1].term == 0


def test_timeouts_differ_between_replicas_and_attempts() -> None:
    group = Group(5)
    timeouts = {raft._deadline for raft in group.rafts.values()}
    raft = group[1]
    for _ in range(20):
        group.wait()
        raft.tick(group.now)
        timeouts.add(round(raft._deadline - group.now, 9))
        assert group.settings.election_min_s <= raft._deadline - group.now < group.settings.election_max_s
    assert len(timeouts) == 25


@pytest.mark.parametrize("times", [(0.1, 0.1, 0.2), (0.1, 0.6, 0.6), (0, 0.6, 1.2), (0.1, 1.2, 0.6)])
def test_impossible_timeouts_are_refused(times: tuple[float, float, float]) -> None:
    with pytest.raises(ValueError):
        Settings(*times)


@pytest.mark.parametrize(
    ("last_term", "last", "granted"), [(2, 100, True), (1, 1000, False), (2, 2, False), (3, 2, True)]
)
def test_a_vote_is_granted_only_to_an_up_to_date_log(last_term: int, last: int, granted: bool) -> None:
    group = Group()
    group.campaign(1)
    group.campaign(1)  # the newest entry is of term 2
    group.wait()
    mine = group.logs[3].last
    group[3].step(VoteRequest(2, 3, 9, mine if last == 100 else last, last_term), group.now)
    reply = group.turn(3).messages[-1]
    assert isinstance(reply, VoteReply) and reply.granted is granted and reply.term == 9


def test_a_replica_votes_for_one_candidate_per_term_even_after_a_restart() -> None:
    group = Group()
    group[3].step(VoteRequest(1, 3, 1, 0, 0), group.now)
    assert [message.granted for message in group.turn(3).messages] == [True]
    group.logs[3].crash(Random(1))
    group.restart(3)
    group.wait()
    group[3].step(VoteRequest(2, 3, 1, 0, 0), group.now)
    group[3].step(VoteRequest(1, 3, 1, 0, 0), group.now)
    assert [message.granted for message in group.turn(3).messages] == [False, True], "the same one may ask again"


def test_a_vote_is_sent_only_after_it_is_synced() -> None:
    group = Group()
    group.hanging = {3}
    group[3].step(VoteRequest(1, 3, 1, 0, 0), group.now)
    assert group.turn(3).messages == []
    group.hanging = set()
    assert group.turn(3).messages == [VoteReply(3, 1, 1, True)]


def test_a_candidate_asks_when_its_own_vote_is_on_disk() -> None:
    group = Group()
    group.hanging = {1}
    assert not group.campaign(1)
    assert group[1].term == 1 and not any(
        isinstance(message, VoteRequest) and not message.pre_vote for message in group.passed
    )


def test_a_candidate_that_missed_entries_loses() -> None:
    group = Group()
    group.campaign(1, [1, 2])
    group.wait()
    group[3].tick(group.now)
    group.exchange()
    assert group.leaders() == [1] and group[3].leader == 1 and group[3].term == 1


def test_of_two_candidates_in_a_term_one_wins() -> None:
    group = Group(4)
    for replica in (1, 2):
        group[replica].tick(group.now)
        group[replica].step(VoteReply(3, replica, 1, True, True), group.now)
        group[replica].step(VoteReply(4, replica, 1, True, True), group.now)
    assert [group[replica].term for replica in (1, 2)] == [1, 1]
    group.exchange()
    assert len(group.leaders()) == 1


def test_a_split_vote_is_followed_by_another_attempt() -> None:
    group = Group(4)
    group.cut = {(1, 4), (2, 3)}
    for replica in (1, 2):
        group[replica].tick(group.now)
        group[replica].step(VoteReply(3, replica, 1, True, True), group.now)
        group[replica].step(VoteReply(4, replica, 1, True, True), group.now)
    group.exchange()
    assert group.leaders() == []
    group.cut = set()
    assert group.campaign(2) and group[2].term == 2


def test_a_returning_replica_disturbs_nobody() -> None:
    group = Group()
    group.campaign(1)
    group.isolate(3)
    for _ in range(10):
        group.beat()
        group.wait(0.5)
        group[3].tick(group.now)
        group.beat(0.0)
    assert group[3].term == 1, "pre-votes begin no term"
    group.cut = set()
    group[3].tick(group.now + 2)
    group.beat()
    assert group.leaders() == [1] and group[1].term == 1


def test_followers_that_hear_a_leader_do_not_vote() -> None:
    group = Group()
    group.campaign(1)
    group.beat()
    for is_pre_vote in (True, False):
        group[2].step(VoteRequest(3, 2, 9, 1 << 40, 8, is_pre_vote), group.now + 0.59)
        assert group.turn(2).messages == [] and group[2].term == 1
    group[2].step(VoteRequest(3, 2, 9, 1 << 40, 8, True), group.now + 0.61)
    assert group.turn(2).messages == [VoteReply(2, 3, 9, True, True)]


def test_a_restarted_replica_keeps_the_lease_of_a_leader_it_forgot() -> None:
    group = Group()
    group.campaign(1)
    group.beat()
    raft = group.restart(2)
    raft.step(VoteRequest(3, 2, 2, 1 << 40, 2), group.now + 0.5)
    assert raft.term == 1 and not group.turn(2).messages


def test_a_stuck_candidate_of_a_newer_term_is_freed() -> None:
    group = Group()
    group.campaign(1)
    group.logs[3].save(State(5, 3))  # it had campaigned when nobody heard it
    group.restart(3)
    group.beat()
    assert not group.leaders() and group[1].term == 5
    assert group.campaign(1) and group[3].leader == 1


def test_a_leader_without_a_majority_stops() -> None:
    group = Group(5)
    group.campaign(1)
    group.isolate(1, 2)
    for _ in range(11):
        group.beat()
    assert group.leaders() == [1]
    for _ in range(3):
        group.beat()
    assert group.leaders() == []


def test_a_leader_whose_disk_hangs_gives_way() -> None:
    group = Group()
    group.campaign(1)
    group.hanging = {1}
    group.commit(1, b"a")
    for _ in range(11):
        group.beat()
    assert group.leaders() == [1] and group.data(2, committed=True) == [b"a"], "the others have it on disk"
    for _ in range(3):
        group.beat()
    assert group.leaders() == [2]


def test_followers_wait_for_a_connected_but_silent_leader_up_to_a_limit() -> None:
    """The leader's process is there, but says nothing: a long query has the GIL."""
    group = Group(held_up_s=5.0)
    group.campaign(1)
    group.beat()
    for _ in range(40):
        group.wait(0.1)
        for replica in (2, 3):
            group[replica].tick(group.now)
            assert group.turn(replica).messages == []
    group[1].tick(group.now)  # it was busy itself, and has heard nothing either
    group.exchange()
    assert group.leaders() == [1] and group[1].term == group[2].term == 1
    for _ in range(60):
        group.wait(0.1)
        group[2].tick(group.now)
    assert group.turn(2).messages, "after five seconds nobody waits any more"


def test_followers_of_a_dead_leader_campaign_one_after_the_other() -> None:
    group = Group(held_up_s=5.0)
    group.campaign(1)
    group.beat()
    began = group.now
    while not group.leaders()[1:]:
        group.wait(0.03)
        for replica in (2, 3):
            group[replica].lost(1, group.now)
            group[replica].tick(group.now)
        group.exchange((2, 3))
    assert group.leaders() == [1, 2] and group[2].term == 2
    group[2].lost(2, group.now)  # nobody is connected to himself
    assert group[2].leader == 2
    assert group.now - began < group.settings.election_min_s + group.settings.heartbeat_s


def test_nobody_waits_for_a_resigned_leader_whose_successor_has_the_shorter_log() -> None:
    """The leader chooses by what is acknowledged, and so does not know of an entry that has just arrived."""
    group = Group(held_up_s=5.0)
    group.campaign(1)
    group.beat()
    group.commit(1, b"a")
    appends = group.turn(1).messages
    (take_over,) = group[1].resign(group.now)
    other = 5 - take_over.to
    for message in [*(append for append in appends if append.to == other), take_over]:
        group[message.to].step(message, group.now)
    began = group.now
    while not group.leaders():
        group.wait(0.03)
        for replica in (2, 3):
            group[replica].tick(group.now)
        group.exchange((2, 3))
    assert group.leaders() == [other] and group.data(take_over.to) == [b"a"]
    assert group.now - began < 2 * group.settings.election_max_s


def test_a_late_heartbeat_from_a_lost_leader_does_not_prevent_a_campaign() -> None:
    group = Group(held_up_s=5.0)
    group.campaign(1)
    group.beat()
    late = Heartbeat(1, 2, 1, 99, 0)
    group[2].lost(1, group.now)
    group[2].step(late, group.now)
    group.wait()
    group[2].lost(1, group.now)
    group.wait(0.1)
    group[2].tick(group.now)
    assert group.turn(2).messages


def test_heartbeats_are_answered_while_a_disk_hangs() -> None:
    group = Group()
    group.campaign(1)
    group.hanging = {2, 3}
    group.commit(1, b"a")
    for _ in range(30):
        group.beat()
    assert group.leaders() == [1] and group.data(1, committed=True) == []


def test_a_full_replica_does_not_lead() -> None:
    group = Group()
    group.logs[1].is_full = True
    assert not group.campaign(1)
    assert group.campaign(2)


def test_two_leaders_of_a_term_are_impossible() -> None:
    group = Group()
    group.campaign(1)
    with pytest.raises(Impossible):
        group[1].step(Heartbeat(2, 1, 1, 1, 0), group.now)
    with pytest.raises(Impossible):
        group[3].step(Heartbeat(2, 3, 1, 1, 0), group.now)


# ---- handing over --------------------------------------------------------------------------------


def test_a_transfer_makes_the_target_leader_and_keeps_the_log() -> None:
    group = Group()
    group.campaign(1)
    group.commit(1, b"a")
    group[1].transfer(2, group.now)
    assert not group[1].accepts
    group.exchange()
    assert group.leaders() == [2] and group.data(2, committed=True) == [b"a"]


def test_a_transfer_chooses_the_follower_with_the_longest_log() -> None:
    group = Group(5)
    group.campaign(1)
    group.isolate(4)
    group.commit(1, b"a")
    group.exchange([1, 3])
    group.cut = set()
    group[1].transfer(0, group.now)
    assert group[1].leading.transferee == 3


def test_a_leader_that_is_alone_cannot_hand_over() -> None:
    group = Group(1)
    group.campaign(1)
    with pytest.raises(ChangeRefused):
        group[1].transfer(0, group.now)


def test_transfer_waits_for_a_slow_follower() -> None:
    group = Group()
    group.campaign(1)
    group.isolate(3)
    group.commit(1, b"a")
    group.exchange()
    group[1].transfer(3, group.now)
    group.exchange()
    assert group.leaders() == [1]
    group.cut = set()
    group.wait(0.31)
    group.exchange()
    assert group.leaders() == [3] and group.data(3) == [b"a"]


def test_a_transfer_that_takes_too_long_is_given_up() -> None:
    group = Group()
    group.campaign(1)
    group.isolate(3)
    group[1].transfer(3, group.now)
    group.beat(0.5)
    assert not group[1].accepts
    group.beat(0.7)
    assert group[1].accepts and group.leaders() == [1]
    group[1].transfer(2, group.now)  # and to another, after that
    group.exchange()
    assert group.leaders() == [2]


def test_a_transfer_to_a_dead_follower_is_refused() -> None:
    group = Group()
    group.campaign(1)
    group.isolate(3)
    for _ in range(13):
        group.beat()
    with pytest.raises(ChangeRefused, match="does not answer"):
        group[1].transfer(3, group.now)
    assert group[1].accepts


@pytest.mark.parametrize("transferee", [1, 9])
def test_a_transfer_to_anyone_but_another_voter_is_refused(transferee: int) -> None:
    group = Group()
    group.campaign(1)
    with pytest.raises(ChangeRefused):
        group[1].transfer(transferee, group.now)
    with pytest.raises(ChangeRefused, match="does not lead; 1 does"):
        group[2].transfer(3, group.now)


def test_a_take_over_message_of_an_old_term_is_ignored() -> None:
    group = Group()
    group.campaign(1)
    group.campaign(2)
    group[3].step(TakeOver(1, 3, 1), group.now)
    group.exchange()
    assert group.leaders() == [2] and group[3].term == 2


def test_answers_of_an_old_term_do_not_count() -> None:
    group = Group()
    group.campaign(1)
    group.campaign(1)
    index = group.commit(1, b"a")
    group.turn(1)
    for replica in (2, 3):
        group[1].step(AppendReply(replica, 1, 1, index), group.now)
    group.turn(1)
    assert group.data(1, committed=True) == []


def test_everyone_gets_a_heartbeat_in_time() -> None:
    group = Group(3)
    group.campaign(1)
    group.add(4)
    group[1].change((1, 2, 3), (4,), group.now)
    group.exchange()
    group.passed.clear()
    group.beat()
    assert sorted(message.to for message in group.passed if isinstance(message, Heartbeat)) == [2, 3, 4]
    group.passed.clear()
    group.beat(0.05)
    assert group.passed == [], "not before"


def test_a_replica_of_an_older_term_learns_the_term_and_wins_its_second_campaign() -> None:
    """It was away while others failed to elect anyone. Its first question tells it the term, its second one wins."""
    group = Group()
    group.campaign(1)
    for replica in (1, 2):
        group.logs[replica].save(State(7))
        group.restart(replica)
    assert group[3].term == 1
    assert not group.campaign(3, [2, 3]) and group[3].term == 7
    assert group.campaign(3, [2, 3]) and group[3].term == 8


def test_removing_the_transferee_ends_the_transfer() -> None:
    group = Group()
    group.campaign(1)
    group.isolate(3)
    group[1].transfer(3, group.now)
    group[1].change((1, 2), (), group.now)
    group.exchange()
    assert group.leaders() == [1] and group[1].accepts and group[1].members.voters == (1, 2)


def test_each_change_of_role_is_reported_with_its_reason() -> None:
    group = Group()
    group.campaign(1)
    assert group.role_changes[1] == [
        (Role.PRE_CANDIDATE, 0, "it has heard from no leader for 3.6 s"),
        (Role.CANDIDATE, 1, "a majority would vote for it"),
        (Role.LEADER, 1, "it has the votes of 1, 2"),
    ]
    group[1].transfer(2, group.now)
    group.beat()
    group.beat()
    assert group.role_changes[1][3:] == [
        (Role.FOLLOWER, 2, "it has handed over to node 2"),
        (Role.FOLLOWER, 2, "node 2 leads"),
    ]
    assert group.role_changes[3] == [(Role.FOLLOWER, 1, "node 1 leads"), (Role.FOLLOWER, 2, "node 2 leads")]
    assert group.role_changes[2][1] == (Role.CANDIDATE, 2, "node 1 has asked it to take over")
    group.isolate(2)
    group.beat(2)
    assert group.role_changes[2][-1] == (Role.FOLLOWER, 2, "no majority has answered for 2.0 s")


def test_a_replica_that_campaigns_in_vain_reports_it_once() -> None:
    group = Group()
    for _ in range(5):
        group.campaign(1, [1])
    assert [change.role for change in group.role_changes[1]] == [Role.PRE_CANDIDATE]


@pytest.mark.slow
def test_a_leader_waits_longer_for_followers_and_a_disk_that_write_a_large_entry() -> None:
    group = Group(held_up_s=5.0)
    group.campaign(1)
    group.hanging.add(1)
    group.commit(1, bytes(60 << 20))
    assert [
        [message.to for message in group.turn(1).messages if isinstance(message, Append) and message.data]
        for _ in range(2)
    ] == [[2], [3]], "a turn reads it only once"
    for _ in range(65):
        group.wait(0.1)
        group[1].tick(group.now)
    assert group[1].leading
    for _ in range(10):
        group.wait(0.1)
        group[1].tick(group.now)
    assert not group[1].leading


def with_unfit(*nodes: int) -> Group:
    """Replica 1 leads."""
    group = Group()
    group.campaign(1)
    for raft in group.rafts.values():
        raft.unfit = frozenset(nodes)
    return group


def test_an_unfit_replica_does_not_take_over_unless_all_are_unfit() -> None:
    for unfit, leader in (((2,), 1), ((1, 2, 3), 2)):
        group = with_unfit(*unfit)
        group[1].transfer(2, group.now)
        group.exchange()
        assert group.leaders() == [leader]


@pytest.mark.parametrize(("unfit", "fit"), [(2, 3), (3, 2)])
def test_a_fit_replica_is_chosen_for_a_transfer(unfit: int, fit: int) -> None:
    group = with_unfit(unfit)
    group[1].transfer(0, group.now)
    group.exchange()
    assert group.leaders() == [fit]


@pytest.mark.parametrize(("unfit", "fit"), [(2, 3), (3, 2)])
def test_an_unfit_replica_wins_an_election_only_if_no_other_can(unfit: int, fit: int) -> None:
    for has_more, leader in ((False, fit), (True, unfit)):
        group = with_unfit(unfit)
        if has_more:
            group.commit(1, b"a")
            group.exchange([1, unfit])
        group.isolate(1)
        for _ in range(60):
            group.wait(0.1)
            for raft in group.rafts.values():
                raft.tick(group.now)
            group.exchange()
        assert group.leaders() == [leader]
