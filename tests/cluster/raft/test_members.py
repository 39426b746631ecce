"""Who belongs to the group: learners, joint changes, removal, numbers that are never used again."""

from __future__ import annotations

import msgspec
import pytest

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.members import MEMBERS_MAX, Members
from phantomdb.cluster.messages import Gone, VoteRequest
from tests.support.cluster.steps import Group


def led_by_1(count: int = 3) -> Group:
    group = Group(count)
    assert group.campaign(1)
    return group


def join(group: Group, replica: int) -> None:
    """As a learner that has caught up."""
    members = group[1].members
    group.add(replica)
    group[1].change(members.voters, (*members.learners, replica), group.now)
    group.exchange()


# ---- what a majority is --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("voters", "outgoing", "values", "agreed"),
    [
        ((1,), (), {1: 7}, 7),
        ((1, 2), (), {1: 7, 2: 3}, 3),
        ((1, 2, 3), (), {1: 7, 2: 3, 3: 5}, 5),
        ((1, 2, 3, 4), (), {1: 1, 2: 2, 3: 3, 4: 4}, 2),
        ((1, 2, 3, 4, 5), (), {1: 1, 2: 2, 3: 3, 4: 4, 5: 5}, 3),
        ((1, 2, 3), (3, 4, 5), {1: 9, 2: 9, 3: 1, 4: 2, 5: 3}, 2),
        ((3, 4, 5), (1, 2, 3), {1: 9, 2: 9, 3: 1, 4: 2, 5: 3}, 2),
        ((1,), (1, 2, 3), {1: 9, 2: 0, 3: 0}, 0),
    ],
)
def test_the_agreed_index_is_held_by_a_majority(
    voters: tuple[int, ...], outgoing: tuple[int, ...], values: dict[int, int], agreed: int
) -> None:
    members = Members(voters, (), outgoing, 5)
    assert members.agreed(values.__getitem__) == agreed
    assert members.has_majority({replica for replica, value in values.items() if value >= agreed})


def test_an_empty_group_has_no_majority() -> None:
    assert not Members().has_majority({1, 2, 3})


@pytest.mark.parametrize(
    "wrong",
    [
        [[1, 1], [], [], 3],
        [[1], [1], [], 3],
        [[1], [2, 2], [], 3],
        [[1], [2], [2], 3],
        [[0], [], [], 3],
        [[4], [], [], 3],
        [[], [1], [], 3],
        [list(range(1, MEMBERS_MAX + 2)), [], [], 99],
        [[-1], [], [], 3],
        [["1"], [], [], 3],
    ],
)
def test_members_from_outside_are_checked(wrong: list[object]) -> None:
    with pytest.raises(msgspec.ValidationError):
        msgspec.convert(wrong, Members)


# ---- changes -------------------------------------------------------------------------------------


def test_a_learner_takes_entries_and_does_not_count() -> None:
    group = led_by_1(1)
    group.commit(1, b"a")
    join(group, 2)
    assert group.data(2) == [b"a"] and group[1].members == Members((1,), (2,), (), 2)
    group.isolate(2)
    group.commit(1, b"b")
    group.exchange()
    assert group.data(1, committed=True) == [b"a", b"b"]
    group.wait()
    group[2].tick(group.now)
    assert group[2].term == 1 and not group.turn(2).messages, "a learner does not campaign"


def test_an_entry_that_only_a_learner_has_survives_the_loss_of_the_leader() -> None:
    group = led_by_1(3)
    join(group, 4)
    group.commit(1, b"a")
    group.exchange([1, 4])  # then replica 1 is lost, and nobody else has the entry
    del group.rafts[1], group.logs[1]
    group.wait(13)
    group[4].tick(group.now)
    group.exchange()
    assert len(group.leaders()) == 1 and group.leaders()[0] in (2, 3)
    assert group.data(2) == group.data(3) == [b"a"]


def test_a_learner_becomes_a_voter() -> None:
    group = led_by_1(1)
    join(group, 2)
    group[1].change((1, 2), (), group.now)
    assert group[1].members.outgoing == (1,)
    group.exchange()
    assert group[1].members == group[2].members == Members((1, 2), (), (), 2)
    group.isolate(2)
    group.commit(1, b"b")
    group.exchange()
    assert group.data(1, committed=True) == []


def test_replacing_a_replica_is_one_step() -> None:
    group = led_by_1(3)
    join(group, 4)
    group[1].change((1, 2, 4), (), group.now)
    group.exchange()
    assert group[2].members == group[4].members == Members((1, 2, 4), (), (), 4)


def test_a_commit_during_a_change_needs_the_old_and_the_new_majority() -> None:
    group = led_by_1(3)
    join(group, 4)
    join(group, 5)
    group.cut = {(a, b) for a in (2, 3) for b in (1, 4, 5)}
    group[1].change((1, 4, 5), (), group.now)
    group.commit(1, b"a")
    group.exchange()
    assert group[1].members.outgoing and group.data(1, committed=True) == [], "1, 4 and 5 are not a majority of 1, 2, 3"
    group.cut = set()
    group.beat(0.31)
    assert not group[1].members.outgoing and group.data(1, committed=True) == [b"a"]


def test_a_change_is_finished_by_the_next_leader() -> None:
    group = led_by_1(3)
    join(group, 4)
    group[1].change((2, 3, 4), (), group.now)
    for message in group.turn(1).messages:
        group[message.to].step(message, group.now)
    assert group[2].members.outgoing == (1, 2, 3)
    assert group.campaign(2, [2, 3, 4])
    assert group[2].members == Members((2, 3, 4), (), (), 4)


def test_a_change_that_was_not_committed_is_taken_back() -> None:
    group = led_by_1(3)
    join(group, 4)
    before = group[1].members
    group.isolate(1)
    group[1].change((1, 2, 4), (), group.now)
    group.exchange()
    assert group[1].members.outgoing
    assert group.campaign(2, [2, 3])
    group.cut = set()
    group.beat(0.31)
    assert group[1].members == group[2].members == before


def test_a_second_change_of_members_is_refused_during_the_first() -> None:
    group = led_by_1(3)
    group.isolate(1)
    group[1].change((1, 2, 3), (4,), group.now)
    with pytest.raises(ChangeRefused, match="under way"):
        group[1].change((1, 2), (), group.now)


def test_a_new_leader_commits_before_it_changes_members() -> None:
    """Without that two majorities may decide apart from each other, even if each change is small."""
    group = Group(3)
    raft = group.win(1)
    with pytest.raises(ChangeRefused, match="new"):
        raft.change((1, 2), (), group.now)


@pytest.mark.parametrize(
    ("voters", "learners", "why"),
    [
        ((), (), "last voter"),
        ((1, 2, 3, 4), (), "as a learner"),
        ((1, 2, 3), (3,), "does not vote"),
    ],
)
def test_impossible_changes_of_members_are_refused(
    voters: tuple[int, ...], learners: tuple[int, ...], why: str
) -> None:
    group = led_by_1(3)
    with pytest.raises(ChangeRefused, match=why):
        group[1].change(voters, learners, group.now)
    assert group[1].members == Members((1, 2, 3), (), (), 3)


def test_a_learner_that_has_not_caught_up_does_not_vote_yet() -> None:
    group = led_by_1(3)
    group[1].change((1, 2, 3), (4,), group.now)  # nobody answers there
    group.exchange()
    with pytest.raises(ChangeRefused, match="caught up"):
        group[1].change((1, 2, 3, 4), (), group.now)


def test_a_change_that_would_stop_the_group_is_refused() -> None:
    group = led_by_1(3)
    group.isolate(3)
    for _ in range(13):
        group.beat()
    with pytest.raises(ChangeRefused, match=r"\[3\] do not answer"):
        group[1].change((1, 3), (), group.now)
    group[1].change((1, 2), (), group.now)
    group.exchange()
    assert group[1].members.voters == (1, 2)


# ---- removal -------------------------------------------------------------------------------------


def test_the_number_of_a_removed_replica_cannot_be_added_again() -> None:
    group = led_by_1(3)
    group[1].change((1, 2), (), group.now)
    group.exchange()
    with pytest.raises(ChangeRefused, match="above 3"):
        group[1].change((1, 2), (3,), group.now)


def test_a_removed_replica_learns_it_and_is_quiet() -> None:
    group = led_by_1(3)
    group[1].change((1, 2), (), group.now)
    group.exchange()
    group.wait()
    group[3].tick(group.now)
    group.exchange()
    assert group[3].is_gone and group.leaders() == [1]
    group.wait()
    group[3].tick(group.now)
    assert group.turn(3).messages == []


def test_nobody_is_told_of_a_removal_that_may_be_taken_back() -> None:
    group = led_by_1(3)
    join(group, 4)
    group.isolate(1)
    group[1].change((1, 2, 3), (), group.now)
    group.exchange()
    assert group[1].members.is_gone(4) and not group[1].has_removed(4)
    assert group.campaign(2, [2, 3, 4])
    group.cut = set()
    group.beat(0.31)
    assert not group[1].members.is_gone(4)


def test_a_replica_that_joins_is_not_taken_for_a_removed_one() -> None:
    group = led_by_1(3)
    group.isolate(3)
    join(group, 9)
    group[3].step(VoteRequest(9, 3, 1, 0, 0, True), group.now)
    assert not any(isinstance(message, Gone) for message in group.turn(3).messages)


def test_a_removed_leader_ends_its_work_and_hands_over() -> None:
    group = led_by_1(3)
    group.commit(1, b"a")
    group[1].change((2, 3), (), group.now)
    group.exchange()
    assert len(group.leaders()) == 1 and group.leaders() != [1] and group[1].is_gone
    assert group[group.leaders()[0]].members == Members((2, 3), (), (), 3)


def test_a_removed_leader_completes_the_change_whose_last_entry_only_it_has() -> None:
    """It has the last entry of the change, and nobody else: without its log no one can win."""
    group = led_by_1(2)
    group[1].change((2,), (), group.now)
    messages = group.turn(1).messages
    while group[1].members.outgoing:  # the change begins, and its end reaches nobody
        for message in messages:
            group[message.to].step(message, group.now)
        for message in group.turn(2).messages:
            group[message.to].step(message, group.now)
        messages = group.turn(1).messages
    assert group[1].members == Members((2,), (), (), 2) and group[2].members.outgoing
    group.restart(1)
    assert not group.campaign(2)
    assert group.campaign(1) or group.leaders() == [2]
    group.beat(0.31)
    assert group.leaders() == [2] and group[2].members == Members((2,), (), (), 2)
