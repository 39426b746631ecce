"""How entries get everywhere and are committed: appending, cutting, flow control, disks that are slow or full."""

from __future__ import annotations

from random import Random

import pytest

from phantomdb.cluster.log import LogFull, Section, State
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import Append, AppendReply, Behind, Heartbeat, Refusal
from phantomdb.cluster.raft_state import Impossible
from tests.simulator.memory_log import MemoryLog
from tests.support.cluster.steps import Group

MEMBERS = Members((1, 2, 3), newest_id=3)


def led_by_1(count: int = 3, **settings: object) -> Group:
    group = Group(count, **settings)
    assert group.campaign(1)
    group.passed.clear()
    return group


def appends(group: Group) -> list[Append]:
    return [message for message in group.passed if isinstance(message, Append)]


def test_entries_are_replicated_and_committed_on_all_nodes() -> None:
    group = led_by_1()
    group.commit(1, b"a", b"b")
    group.exchange()
    assert group.data(1, committed=True) == [b"a", b"b"] and group.data(2) == group.data(3) == [b"a", b"b"]
    group.beat()
    assert group.data(2, committed=True) == [b"a", b"b"], "followers learn it with the next message"


def test_commits_of_a_turn_share_a_message() -> None:
    group = led_by_1()
    group.commit(1, *(b"%d" % number for number in range(100)))
    group.exchange()
    assert len(appends(group)) == 2


@pytest.mark.parametrize(
    ("count", "reached", "is_committed"),
    [(1, [1], True), (3, [1], False), (3, [1, 3], True), (4, [1, 3], False), (5, [1, 2, 5], True)],
)
def test_an_entry_is_committed_once_a_majority_has_it(count: int, reached: list[int], is_committed: bool) -> None:
    group = led_by_1(count)
    group.commit(1, b"a")
    group.exchange(reached)
    assert (group.data(1, committed=True) == [b"a"]) is is_committed


def test_entries_of_an_earlier_term_are_committed_only_by_one_of_this_term() -> None:
    """Figure 8 of the paper: an entry of an older term on a majority may still be overwritten."""
    group = Group()
    group.fill(1, (2, 1))
    old = group.logs[1].last
    raft = group.win(1)
    raft.step(AppendReply(2, 1, raft.term, old), group.now)
    group.turn(1)
    assert raft.committed == 0
    raft.step(AppendReply(2, 1, raft.term, group.logs[1].last), group.now)
    group.turn(1)
    assert raft.committed == group.logs[1].last > old


@pytest.mark.parametrize(
    "follower",
    [
        [(1, 3), (4, 2), (5, 2), (6, 2)],  # lacks the last one
        [(1, 3), (4, 1)],  # lacks more
        [(1, 3), (4, 2), (5, 2), (6, 4)],  # has too many
        [(1, 3), (4, 2), (5, 2), (6, 3), (7, 2)],  # and of another term
        [(1, 3), (4, 4)],
        [(1, 3), (2, 3), (3, 5)],
        [],
    ],
)
def test_a_leader_overwrites_the_diverging_log_of_a_follower(follower: list[tuple[int, int]]) -> None:
    """Figure 7 of the paper."""
    group = Group()
    group.fill(1, (1, 3), (4, 2), (5, 2), (6, 3))
    group.fill(2, *follower)
    group.fill(3, (1, 3), (4, 2))
    group.logs[1].save(State(8))
    group.restart(1)
    assert group.campaign(1, [1, 3])
    group.passed.clear()
    group.wait(0.3)
    group.exchange()
    assert group.data(2) == group.data(1) == [b"1"] * 3 + [b"4"] * 2 + [b"5"] * 2 + [b"6"] * 3
    assert group.logs[2].sections() == group.logs[1].sections()
    refusals = [message for message in group.passed if isinstance(message, Refusal) and message.sender == 2]
    assert len(refusals) <= 1, "one answer tells where the logs part"


def test_logs_that_diverge_over_many_terms_are_reconciled() -> None:
    group = Group()
    shared = [(term, 1) for term in range(1, 100)]
    group.fill(1, *shared, *((term, 1) for term in range(1000, 1100)))
    group.fill(2, *shared, *((term, 1) for term in range(500, 700)))
    group.campaign(1, [1, 3])
    group.wait(0.3)
    group.exchange()
    assert group.logs[2].sections() == group.logs[1].sections()


def test_an_old_or_repeated_message_cuts_nothing() -> None:
    group = led_by_1()
    group.commit(1, b"a")
    group.exchange()
    group.commit(1, b"b", b"c")
    group.exchange()
    before = group.logs[2].last
    for message in appends(group):
        group[2].step(message, group.now)
    assert group.logs[2].last == before and group.data(2) == [b"a", b"b", b"c"]


def test_entries_behind_a_gap_are_refused() -> None:
    group = led_by_1()
    group[2].step(Append(1, 2, 1, 50, 1, 60, 0, None, b"?"), group.now)
    reply = group.turn(2).messages[0]
    assert reply == Refusal(2, 1, 1, 50, ((1, group.logs[2].last), (0, 0)))


def test_a_committed_entry_is_never_cut() -> None:
    group = led_by_1()
    group.commit(1, b"a")
    group.exchange()
    group.beat()
    mark = Section(1, 7, MEMBERS, 1)
    with pytest.raises(Impossible):
        group[2].step(Append(3, 2, 7, 0, 0, 1 << 40, 0, mark, b""), group.now)


def test_a_leader_that_comes_back_loses_what_was_not_committed() -> None:
    group = led_by_1()
    group.isolate(1)
    group.commit(1, b"lost")
    group.exchange()
    assert group.campaign(2, [2, 3])
    group.commit(2, b"kept")
    group.exchange([2, 3])
    group.cut = set()
    group.beat(0.31)
    assert group.data(1) == [b"kept"] and group[1].leader == 2


# ---- messages that get lost, and followers that are slow -----------------------------------------


def test_a_lost_entry_is_sent_again_after_a_heartbeat() -> None:
    group = led_by_1()
    group.cut = {(1, 2)}
    group.commit(1, b"a")
    group.exchange()
    group.cut = set()
    group.exchange()
    assert group.data(2) == [], "nobody has noticed yet"
    group.beat(0.31)
    assert group.data(2) == [b"a"]


def test_a_gap_is_filled_without_waiting_for_a_heartbeat() -> None:
    group = led_by_1()
    group.cut = {(1, 2)}
    group.commit(1, b"a")
    group.exchange()
    group.cut = set()
    group[1].leading.peers[2]._window = 9  # as after much traffic
    for data in (b"b", b"c", b"d"):
        group.commit(1, data)
        group.exchange()
    assert group.data(2) == [b"a", b"b", b"c", b"d"]


def test_the_window_is_limited_in_messages() -> None:
    group = led_by_1(append_bytes=1, window_messages=4)
    group.commit(1, *(b"x" for _ in range(100)))  # opens the window
    group.exchange()
    group.hanging = {2}
    group.commit(1, *(b"x" for _ in range(100)))
    group.passed.clear()
    group.exchange()
    assert len([message for message in appends(group) if message.to == 2]) == 4
    assert len(group.data(3)) == 200, "others do not wait"
    group.hanging = set()
    group.exchange()
    assert len(group.data(2)) == 200


def test_the_window_is_limited_in_bytes() -> None:
    group = led_by_1(append_bytes=1000, window_bytes=3000)
    group.commit(1, *(b"x" * 900 for _ in range(50)))
    group.exchange()
    group.hanging = {2}
    group.commit(1, *(b"x" * 900 for _ in range(50)))
    group.passed.clear()
    group.exchange()
    assert 3 <= len([message for message in appends(group) if message.to == 2]) <= 4


def test_replies_open_the_window_for_further_entries() -> None:
    group = led_by_1(append_bytes=1)
    group.commit(1, *(b"x" for _ in range(10)))
    group.exchange([1, 2])
    assert group.data(2) == [b"x"] * 10
    group[1].unreachable(2)
    peer = group[1].leading.peers[2]
    assert not peer.streaming and peer.sent == peer.match


def test_an_entry_larger_than_a_message_travels_alone() -> None:
    group = led_by_1(append_bytes=100, window_bytes=100)
    group.commit(1, b"a", b"b" * 5000, b"c")
    group.exchange()
    assert group.data(2) == [b"a", b"b" * 5000, b"c"]


def test_a_leader_stops_accepting_commits_at_its_limit_of_uncommitted_bytes() -> None:
    group = led_by_1(uncommitted_bytes=1000)
    group.isolate(1)
    accepted = 0
    while group[1].accepts:
        group.commit(1, b"x" * 100)
        accepted += 1
    assert 5 < accepted < 12
    group.cut = set()
    group.beat(0.31)
    assert group[1].accepts


# ---- disks ---------------------------------------------------------------------------------------


def test_an_answer_waits_for_the_sync() -> None:
    group = led_by_1()
    group.hanging = {2, 3}
    group.commit(1, b"a")
    group.exchange()
    assert group.data(2) == [b"a"] and group.data(1, committed=True) == []
    group.hanging = {3}
    group.exchange()
    assert group.data(1, committed=True) == [b"a"]


def test_two_followers_commit_an_entry_while_the_leaders_disk_hangs() -> None:
    group = led_by_1()
    group.hanging = {1}
    group.commit(1, b"a")
    group.exchange([1, 2])
    assert group.data(1, committed=True) == []
    group.beat(0.31)
    assert group.data(1, committed=True) == [b"a"], "two others have it"


def test_a_sync_does_not_acknowledge_entries_that_were_replaced_meanwhile() -> None:
    """The race for which etcd keeps a test: entry 5 is written, cut, and written anew by another leader; the end of the
    first sync must not make the new one safe."""
    group = Group()
    log = group.logs[2]
    group[2].step(Append(1, 2, 1, 0, 0, 5, 0, Section(5, 1, MEMBERS, 5), b""), group.now)
    begun = log.begin_sync()
    group[2].step(Append(3, 2, 2, 0, 0, 5, 0, Section(5, 2, MEMBERS, 5), b""), group.now)
    log.end_sync(begun)
    assert group[2].turn(group.now).messages == []
    log.end_sync(log.begin_sync())
    assert group[2].turn(group.now).messages == [AppendReply(2, 3, 2, 5)]


def test_a_full_follower_is_silent_and_goes_on_when_there_is_room() -> None:
    group = led_by_1()
    group.logs[2].is_full = True
    group.commit(1, b"a")
    group.exchange()
    assert group.data(2) == [] and group.data(1, committed=True) == [b"a"]
    group.passed.clear()
    for _ in range(30):
        group.commit(1, b"x")
        group.beat()
    assert len([message for message in group.passed if message.to == 2 and isinstance(message, Append)]) < 40
    group.logs[2].is_full = False
    for _ in range(10):
        group.beat()
    assert group.data(2) == group.data(1)


def test_a_full_leader_refuses_commits_and_stays_whole() -> None:
    group = led_by_1()
    group.logs[1].is_full = True
    with pytest.raises(LogFull):
        group.logs[1].commit(b"a")
    group[1].transfer(2, group.now)
    group.exchange()
    assert group.leaders() == [2]


# ---- followers that lag behind the log's beginning -----------------------------------------------


def test_a_follower_behind_the_log_fetches_a_checkpoint() -> None:
    group = led_by_1()
    group.isolate(3)
    group.commit(1, b"a", b"b")
    group.exchange()
    group.logs[1].drop(group[1].committed, b"state")
    group.commit(1, b"c")
    group.exchange()
    group.cut = set()
    group.beat(0.31)
    assert group.behind == {3: 1} and group.data(3) == []
    group.logs[3].restore(*group.logs[1].checkpoint)
    group[3].restored(group.now)
    group.beat(0.31)
    assert group.data(3) == [b"c"] and group[3].committed >= group.logs[1].start
    group.commit(1, b"d")
    group.exchange()
    assert group.data(3) == [b"c", b"d"], "entries stream again"


def test_a_current_follower_that_is_told_it_is_behind_replies_with_its_index() -> None:
    group = led_by_1()
    group.commit(1, b"a")
    group.exchange()
    group.beat()
    group[2].step(Behind(1, 2, 1, group[2].committed), group.now)
    turn = group.turn(2)
    assert not turn.behind and turn.messages == [AppendReply(2, 1, 1, group[2].committed)]


def test_a_log_in_memory_forgets_what_was_not_synced() -> None:
    kept = set()
    for seed in range(50):
        log = MemoryLog(MEMBERS)
        log.lead(1, MEMBERS)
        log.commit(b"safe")
        log.end_sync(log.begin_sync())
        for data in (b"a", b"b", b"c"):
            log.commit(data)
        log.crash(Random(seed))
        kept.add(tuple(data for _, data in log.entries(0, log.last)))
    assert kept == {(b"", b"safe", b"a", b"b", b"c")[:count] for count in (2, 3, 4, 5)}


def test_a_checkpoint_that_comes_late_replaces_nothing() -> None:
    """The log has caught up meanwhile, and promised entries behind the checkpoint: they would be lost."""
    group = led_by_1()
    index = group.commit(1, b"a")
    group.commit(1, b"b")
    group.exchange()
    assert group[2].committed < index < group.logs[2].last
    term = group[2].term
    assert not group[2].needs(Section(index, term, MEMBERS, index)) and group[2].committed == index
    assert group[2].needs(Section(1 << 40, term, MEMBERS, 1 << 40))


def test_a_heartbeat_does_not_commit_entries_that_the_leader_has_not_matched() -> None:
    """A heartbeat tells what is committed; a follower whose log ends otherwise must not believe it has that."""
    group = Group()
    group.fill(2, (1, 5))
    group.logs[2].save(State(2))
    raft = group.restart(2)
    raft.step(Heartbeat(1, 2, 2, 1, group.logs[2].last), group.now)
    assert raft.committed == 0


def test_commits_make_progress_while_new_bytes_reach_a_majority() -> None:
    group = Group(5)
    group.campaign(1)
    began = group.now
    group.commit(1, b"large")
    group.turn(1)

    def progressed(*arrivals: tuple[int, int]) -> float:
        group.wait(1)
        for replica, size in arrivals:
            group[1].arriving(replica, size, group.now)
        return round(group[1].leading.progressed(group.now) - began)

    assert progressed((2, 100)) == 0, "one follower and the leader are no majority"
    assert progressed((2, 200), (3, 100)) == 2
    assert progressed((2, 50), (3, 50)) == 2, "it is sent again, as to full disks"
