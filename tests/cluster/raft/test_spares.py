"""A thrifty leader sends entries at once only to a majority, and to its other followers in batches."""

from __future__ import annotations

from collections import Counter
from math import inf

import pytest

from phantomdb.cluster.leader import SPARE_BYTES
from phantomdb.cluster.messages import Append, Heartbeat
from tests.support.cluster.steps import Group


def thrifty(count: int, prompt: tuple[int, ...]) -> Group:
    """Return a group whose last commit was made by replica 1, the leader, and the `prompt` followers."""
    group = Group(count, is_thrifty=True)
    assert group.campaign(1)
    group.hanging = {*group.rafts} - {1, *prompt}
    group.commit(1, b"first")
    group.exchange()
    group.hanging = set()
    group.exchange()
    group.passed.clear()
    return group


def appends(group: Group) -> Counter[int]:
    return Counter(message.to for message in group.passed if isinstance(message, Append))


@pytest.mark.parametrize(("count", "prompt"), [(3, (2,)), (3, (3,)), (5, (2, 5))])
def test_commits_take_only_a_majority_and_the_next_heartbeat_brings_the_rest(
    count: int, prompt: tuple[int, ...]
) -> None:
    group = thrifty(count, prompt)
    for number in range(10):
        index = group.commit(1, b"%d" % number)
        group.exchange()
        assert group[1].committed == index and group[1].leading.overdue_at == inf
    assert appends(group) == dict.fromkeys(prompt, 10)
    group.beat()
    assert appends(group) == {replica: 10 if replica in prompt else 1 for replica in range(2, count + 1)}
    assert all(group.data(replica, committed=True) == group.data(1) for replica in group.rafts)


@pytest.mark.parametrize("stalled", [1, 2], ids=["the leader's disk", "the follower's disk"])
def test_an_overdue_commit_goes_to_the_spare_which_gets_later_ones_at_once(stalled: int) -> None:
    group = thrifty(3, (2,))
    group.hanging = {stalled}
    index = group.commit(1, b"overdue")
    group.exchange()
    leading = group[1].leading
    assert group[1].committed < index and group.now < leading.overdue_at < leading.next_round
    group.now = leading.overdue_at
    group.exchange()
    assert group[1].committed == index and leading.overdue_at == inf
    index = group.commit(1, b"next")
    group.exchange()
    assert group[1].committed == index


def relied_on(group: Group, sync_s: dict[int, float], rounds: int) -> list[set[int]]:
    """Return for each round the followers that got its last commit at once. Their disks take `sync_s`."""
    found = []
    for _ in range(rounds):
        group.beat()
        for _ in range(3):
            group.passed.clear()
            group.hanging, began = {*sync_s}, group.now
            group.commit(1, b"entry")
            group.exchange()
            prompt = {*appends(group)}
            for replica in sorted(sync_s, key=sync_s.__getitem__):
                group.now = began + sync_s[replica]
                group.hanging.remove(replica)
                group.exchange()
        found.append(prompt)
    return found


@pytest.mark.parametrize("count", [3, 5])
def test_followers_that_always_answer_together_are_not_all_relied_on(count: int) -> None:
    group = thrifty(count, tuple(range(2, count + 1)))
    for prompt in relied_on(group, dict.fromkeys(range(2, count + 1), 0.001), 10):
        assert len(prompt) == count // 2


@pytest.mark.parametrize(("its_s", "chosen"), [(0.0010, 3), (0.0014, 3), (0.0025, 2)])
def test_a_preferred_follower_is_relied_on_unless_it_is_much_slower(its_s: float, chosen: int) -> None:
    group = thrifty(3, (2,))
    group[1].preferred = frozenset({3})
    assert relied_on(group, {2: 0.001, 3: its_s}, 100).count({chosen}) >= 85


def test_a_preferred_follower_that_was_slow_is_tried_again() -> None:
    group = thrifty(3, (2,))
    group[1].preferred = frozenset({3})
    assert relied_on(group, {2: 0.001, 3: 0.01}, 20)[-1] == {2}
    assert relied_on(group, {2: 0.001, 3: 0.001}, 250)[-1] == {3}


def test_a_preferred_follower_whose_disk_hangs_is_not_waited_for() -> None:
    group = thrifty(3, (2,))
    group[1].preferred = frozenset({3})
    assert relied_on(group, {2: 0.001, 3: 0.001}, 5)[-1] == {3}
    group.hanging, waited = {3}, 0
    for _ in range(10):
        index = group.commit(1, b"entry")
        group.exchange()
        waited += group[1].committed < index
        group.beat()
    assert waited <= 2


def heartbeats_under_load(group: Group, rounds: int) -> int:
    """Commit four entries in each round, and return how many heartbeats arrived."""
    group.passed.clear()
    for _ in range(4 * rounds):
        group.wait(group.settings.heartbeat_s / 4)
        group.commit(1, b"entry")
        group.exchange()
    return sum(isinstance(message, Heartbeat) for message in group.passed)


@pytest.mark.parametrize(("count", "prompt"), [(3, (2,)), (5, (2, 5))])
def test_frequent_commits_keep_the_lease_and_the_followers_without_heartbeats(
    count: int, prompt: tuple[int, ...]
) -> None:
    group = thrifty(count, prompt)
    assert heartbeats_under_load(group, 30) == 0
    for raft in group.rafts.values():
        raft.tick(group.now)
    assert [raft.leader for raft in group.rafts.values()] == [1] * count and group[1].lease_until > group.now
    group.beat()
    assert all(group.data(replica, committed=True) == group.data(1) for replica in group.rafts)


def test_the_lease_of_a_commit_counts_from_before_its_entries_were_sent() -> None:
    group = thrifty(3, (2,))
    group.wait(0.01)
    group.hanging, sent = {2, 3}, group.now
    group.commit(1, b"slow")
    group.exchange()
    assert group[1].lease_until < sent + 0.445
    group.wait(0.05)
    group.hanging = set()
    group.exchange()
    assert group[1].lease_until == pytest.approx(sent + 0.45)


def test_a_spare_that_takes_no_entries_gets_heartbeats_under_load() -> None:
    group = thrifty(3, (2,))
    group.hanging = {3}
    assert heartbeats_under_load(group, 10) >= 10


def test_a_read_without_a_lease_gets_its_heartbeats_under_load() -> None:
    group = Group(is_thrifty=True, lease_reads=False)
    assert group.campaign(1)
    heartbeats_under_load(group, 3)
    group[1].read(7, group.now)
    group.exchange()
    assert len(group.reads) == 1


@pytest.mark.parametrize("announce_s", [0, 0.02])
def test_followers_hear_of_a_commit_before_the_usual_heartbeat_only_if_it_is_announced(announce_s: float) -> None:
    group = Group(announce_s=announce_s)
    assert group.campaign(1)
    group.beat()
    index = group.commit(1, b"entry")
    group.exchange()
    group.wait(0.021)
    group.exchange()
    assert (group[2].committed == index) == (announce_s > 0)


def test_little_is_held_back_from_a_spare() -> None:
    group = thrifty(3, (2,))
    for _ in range(3):
        group.commit(1, b"x" * (SPARE_BYTES // 3 + 1))
        group.exchange()
    assert appends(group) == {2: 3, 3: 1} and group.data(3) == group.data(1)


def test_a_spare_takes_over_without_delay() -> None:
    group = thrifty(3, (2,))
    group.commit(1, b"held back")
    group.exchange()
    group[1].transfer(3, group.now)
    group.exchange()
    assert group.leaders() == [3] and group.data(3) == [b"first", b"held back"]


@pytest.mark.parametrize("prompt", [2, 3])
def test_a_commit_that_the_spare_lacks_survives_the_leader(prompt: int) -> None:
    group = thrifty(3, (prompt,))
    group.commit(1, b"held back")
    group.exchange()
    del group.rafts[1]
    for raft in group.rafts.values():
        raft.lost(1, group.now)
    for _ in range(16):
        group.wait(0.05)
        for raft in group.rafts.values():
            raft.tick(group.now)
        group.exchange()
    assert group.leaders() == [prompt] and group.data(prompt, committed=True) == [b"first", b"held back"]


def test_a_thrifty_leader_that_ticks_only_when_due_notices_the_loss_of_its_majority() -> None:
    group = thrifty(3, (2,))
    group.isolate(1)
    began, ticks = group.now, 0
    while group[1].leading and group.now < began + 2 * group.settings.election_max_s:
        group.wait(0.01)
        group.exchange()  # turns begin the rounds before a tick sees that they are due
        if group.now >= group[1].idle_until:
            group[1].tick(group.now)
            ticks += 1
    assert not group[1].leading and ticks <= 2 * (group.now - began) / group.settings.heartbeat_s


def test_a_sync_is_awaited_only_when_a_message_or_a_commit_depends_on_it() -> None:
    group = Group()
    assert group.campaign(1)
    group.hanging = {1, 2, 3}
    group.commit(1, b"entry")
    group.exchange()
    assert [raft.awaits_disk for raft in group.rafts.values()] == [False, True, True]
    group.hanging = {1, 3}
    group.exchange()
    assert [raft.awaits_disk for raft in group.rafts.values()] == [True, False, True]
    alone = Group(1)
    assert alone.campaign(1)
    alone.hanging = {1}
    alone.commit(1, b"entry")
    alone.exchange()
    assert alone[1].awaits_disk
