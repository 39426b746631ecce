"""A database as one of several: commits that wait for a majority, entries of others, and what is taken back."""

from __future__ import annotations

import errno
import os
import random
import select
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.cluster.log import LogFull, Section, State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import CommitUnknown, InvalidArgument, LimitExceeded, NotLeader
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from tests.support.storage.replicas import ONE, SMALL, Node
from tests.support.waiting import until


def test_a_commit_is_visible_and_answered_once_a_majority_has_it() -> None:
    node = Node()
    with pytest.raises(NotLeader):
        node.db.kv.put(b"a", b"1")
    node.lead(1)
    first = node.put(b"a", b"1")
    index = node.log.last
    second = node.put(b"b", b"2")
    assert node.rows() == {} and not first.done()
    node.log.commit(index)
    first.result(120)
    assert node.rows() == {b"a": b"1"} and not second.done()
    node.commit()
    second.result(120)
    assert node.rows() == {b"a": b"1", b"b": b"2"}
    node.close()


def test_commits_wake_the_sender() -> None:
    node = Node()
    node.lead(1)
    fd = os.eventfd(0, os.EFD_NONBLOCK)
    try:
        node.log.replica.set_wake_fd(fd)
        for _ in range(2):
            writes = [node.put(b"a", b"1"), node.put(b"b", b"1")]
            assert select.select([fd], [], [], 5)[0]
            assert os.eventfd_read(fd)
            node.log.replica.rearm_wake_fd()
            node.commit()
            assert [write.result(120) for write in writes] == [None, None]
    finally:
        node.close()
        os.close(fd)


def test_clients_may_wait_without_a_thread() -> None:
    """What becomes of a commit is told once: a majority has it, it was taken back, or nobody knows."""
    node = Node()
    node.lead(1)
    told = os.eventfd(0, os.EFD_NONBLOCK)
    node.log.replica.set_outcome_fd(told)
    first, second = node.ask(b"a", b"1"), node.ask(b"b", b"2")
    with pytest.raises(BlockingIOError):
        os.eventfd_read(told)
    index = node.log.last
    third = node.ask(b"c", b"3")
    node.log.commit(index)
    assert os.eventfd_read(told) == 1
    node.settle()
    assert first.done() and second.result() is None and not third.done()
    node.log.follow()
    node.log.cut(index)
    node.settle()
    with pytest.raises(NotLeader):
        third.result(0)
    node.lead(2)
    fourth = node.ask(b"c", b"4")
    node.close()
    with pytest.raises(CommitUnknown):
        fourth.result(0)
    os.close(told)


def test_nobody_waits_for_ever_for_a_majority(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.core.storage.replication.COMMIT_WAIT_MS", 0)
    node = Node()
    node.lead(1)
    write = node.ask(b"a", b"1")
    node.log.replica.expire()
    node.settle()
    with pytest.raises(CommitUnknown):
        write.result(0)
    node.close()


def test_a_commit_that_makes_progress_does_not_time_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """With a thread and without. An attempt may fail: then the machine itself was held up for the whole timeout."""
    monkeypatch.setattr("phantomdb.core.storage.replication.COMMIT_WAIT_MS", 300)
    for _ in range(5):
        node = Node()
        node.lead(1)
        writes = [node.put(b"a", b"1"), node.ask(b"b", b"2")]
        for _ in range(70):
            time.sleep(0.01)
            node.log.replica.prolong()
            node.log.replica.expire()
        node.commit()
        node.settle()
        errors = [write.exception(60) for write in writes]
        node.close()
        if errors == [None, None]:
            return
    pytest.fail(f"they ended with {errors}")


@pytest.mark.slow
@pytest.mark.heavy
def test_large_values_count_for_the_limit_of_a_commit() -> None:
    node = Node()
    node.lead(1)
    last, value = node.log.last, bytes(65 << 20)
    with pytest.raises(LimitExceeded, match="256 MiB"):
        node.db.kv.write([(b"%d" % number, value) for number in range(4)])
    assert node.log.last == last
    node.close()


def test_a_follower_has_the_same_rows() -> None:
    leader, follower = Node(), Node(partitions=3, value_threshold_bytes=4096)
    leader.lead(1)
    writes = [leader.put(b"%d" % i, b"x" * (i * 100)) for i in range(20)]
    writes.append(leader.begin(leader.db.kv.delete, b"3"))
    follower.follow(leader, 1000)
    assert follower.rows() == {}
    leader.commit()
    follower.commit()
    for write in writes:
        write.result(120)
    assert follower.rows() == leader.rows() and len(leader.rows()) == 19
    assert follower.log.sections() == leader.log.sections()
    with pytest.raises(NotLeader):
        follower.db.kv.put(b"a", b"1")
    follower.db.flush()
    assert follower.rows() == leader.rows()
    leader.close()
    follower.close()


def test_what_is_taken_back_is_gone_from_log_and_memory() -> None:
    node = Node(partitions=2)
    node.lead(1)
    kept = [node.put(b"k%d" % i, b"old") for i in range(10)]
    node.commit()
    after = node.log.last
    lost = [node.put(b"k%d" % i, b"new") for i in range(20)]
    lost.append(node.begin(lambda: node.db.kv.delete_range(b"k0", b"k5")))
    node.log.follow()
    node.log.cut(after)
    for write in lost:
        with pytest.raises(NotLeader):
            write.result(120)
    assert node.log.last == after and all(write.exception(120) is None for write in kept)
    node.log.append_mark(Section(after + 3, 2, ONE, 0))
    node.commit()
    assert node.rows() == {b"k%d" % i: b"old" for i in range(10)}
    node.lead(3)
    write = node.put(b"k0", b"newest")
    node.commit()
    write.result(120)
    expected = {**{b"k%d" % i: b"old" for i in range(10)}, b"k0": b"newest"}
    assert node.rows() == expected
    node.db.flush()
    assert node.rows() == expected
    node.close()
    node.open()
    assert node.rows() == expected


def test_a_restart_shows_only_what_was_committed() -> None:
    node = Node()
    node.lead(1)
    node.put(b"a", b"1")
    node.commit()
    node.db.flush()  # the manifest tells how far readers got
    node.put(b"b", b"2")
    node.log.sync()
    sections = node.log.sections()
    again = node.crash()
    assert again.rows() == {b"a": b"1"}
    assert again.log.sections() == sections
    with pytest.raises(InvalidArgument, match="committed"):
        again.log.cut(again.log.start)
    again.commit()
    assert again.rows() == {b"a": b"1", b"b": b"2"}
    again.close()
    node.close()


def test_uncommitted_writes_are_in_no_table() -> None:
    node = Node(memtable_bytes=1 << 20)
    node.lead(1)
    node.put(b"a", b"1")
    node.commit()
    after = node.log.last
    write = node.put(b"b", b"2")
    node.db.flush()
    assert sum(table.entry_count for table in node.db.store.tree.tables()) == 0  # "a" shares a memtable with "b"
    node.log.commit(node.log.last)
    write.result(120)
    until(lambda: sum(table.entry_count for table in node.db.store.tree.tables()) == 2)  # the commit wakes the flush
    assert after < node.log.last
    node.close()


def test_a_leader_that_is_closed_leaves_nobody_waiting() -> None:
    node = Node()
    node.lead(1)
    write = node.put(b"a", b"1")
    node.close()
    with pytest.raises(CommitUnknown):
        write.result(120)
    node.open()
    assert node.rows() == {}
    node.commit()
    assert node.rows() == {b"a": b"1"}
    node.db.close()


def test_a_database_that_stood_alone_becomes_a_node_and_leaves_again() -> None:
    disk = MemoryFileSystem()
    with phantomdb.open("/db", file_system=disk) as db:
        db.kv.put(b"a", b"1")
    assert disk.open("/db/FORMAT", 0).pread(1, 0) == b"1"
    node = Node(disk)
    start = node.log.start
    assert node.rows() == {b"a": b"1"} and node.log.sections() == [Section(0, 0, Members(), start)]
    assert disk.open("/db/FORMAT", 0).pread(1, 0) == b"2"
    node.log.save(State(7, 2))
    node.lead(7)
    node.put(b"b", b"2")
    node.log.sync()
    node.close()
    node.open()
    assert node.log.state() == State(7, 2)
    assert [(section.term, section.members) for section in node.log.sections()] == [(0, Members()), (7, ONE)]
    node.db.close()
    with phantomdb.open("/db", file_system=disk) as db:
        assert dict(db.kv.scan()) == {b"a": b"1", b"b": b"2"}
        db.kv.put(b"c", b"3")
    node.open()
    assert node.log.state() == State() and len(node.log.sections()) == 1
    assert node.rows() == {b"a": b"1", b"b": b"2", b"c": b"3"}
    node.db.close()


def test_opening_a_node_standalone_clears_its_raft_history_and_keeps_its_rows() -> None:
    """Though its marks are still in the log: neither the node nor the database after it was closed."""
    node = Node()
    node.lead(5)
    node.put(b"a", b"1")
    node.commit()
    node.lead(6)
    node.log.sync()
    image = node.disk.crash_image("kept")
    node.close()
    with_old = phantomdb.open("/db", file_system=image)
    with_old.kv.put(b"b", b"2")
    image = image.crash_image("kept")
    with_old.store.abandon()
    for _ in range(2):
        again = Node(image)
        start = again.log.start
        assert again.log.sections() == [Section(0, 0, Members(), start)] and again.log.last == start
        assert again.rows() == {b"a": b"1", b"b": b"2"}
        image = image.crash_image("kept")
        again.close()


def test_synced_catches_up_with_written_after_a_sync_or_a_cut() -> None:
    node = Node()
    node.log.sync()
    for step in (
        lambda: node.lead(1),
        lambda: node.log.save(State(1, 1)),
        lambda: node.log.append_mark(Section(node.log.last + 3 | 1, 2, ONE, 0)),
    ):
        before = node.log.written
        step()
        assert node.log.written > before >= node.log.synced
        node.log.sync()
        assert node.log.synced == node.log.written
    node.log.follow()
    before = node.log.written
    node.log.cut(node.log.start)
    assert node.log.synced == node.log.written > before  # a cut is on disk when it returns
    node.close()


def test_flush_trims_the_log_and_its_new_start_survives_reopening() -> None:
    node = Node(log_kept_bytes=256 << 10)
    node.lead(1)
    start = node.log.start
    for i in range(4000):
        node.write((b"%d" % (i % 7), bytes(200)))
        if i % 20 == 0:
            node.commit()
    node.commit()
    node.db.flush()
    assert node.log.start > start and node.log.read(start, node.log.last, 1000) is None
    follower_needs = node.log.read(node.log.start, node.log.last, 1 << 20)
    assert follower_needs is not None
    sections = node.log.sections()
    assert sections[0].index <= node.log.start <= sections[0].last and sections[0].term == 1
    node.close()
    node.open()
    assert node.log.sections() == sections
    node.db.close()


def test_a_feed_tells_what_is_committed_and_forgets_what_was_cut_off() -> None:
    node = Node(partitions=2)
    node.lead(1)
    node.put(b"a", b"1")
    node.commit()
    feed = node.db.watch(timeout_s=0.0)
    assert next(feed, None) is None
    for round_ in range(4):  # it has read ahead, into this segment or a later one
        after = node.log.last
        for i in range(3 * 10 ** (round_ % 3)):
            node.write((b"lost", b"%d" % i * 200))
        assert next(node.db.watch(after, timeout_s=0.0), None) is None
        assert next(feed, None) is None
        node.log.follow()
        node.log.cut(after)
        node.lead(round_ + 2)
        index = node.write((b"kept", b"%d" % round_))
        node.commit()
        feed = node.db.watch(after, timeout_s=0.0)
        batch = next(feed)
        assert (batch.timestamp, [(change.key, change.value) for change in batch.changes]) == (
            index,
            [(b"kept", b"%d" % round_)],
        )
        assert next(feed, None) is None
    node.close()


def test_reads_are_strict_as_long_as_the_lease_lasts() -> None:
    node = Node()
    node.lead(1)
    node.put(b"a", b"1")
    node.commit()
    assert node.log.replica.strict_ts() == 0
    node.log.replica.lease(time.monotonic() + 60)
    assert node.log.replica.strict_ts() == node.log.last
    node.log.replica.lease(time.monotonic() + 0.01)
    time.sleep(0.02)
    assert node.log.replica.strict_ts() == 0
    node.log.replica.lease(time.monotonic() + 60)
    node.log.follow()
    assert node.log.replica.strict_ts() == 0
    node.close()


def test_a_full_disk_takes_all_entries_or_none() -> None:
    leader, follower = Node(), Node(FaultyFileSystem(MemoryFileSystem()))
    leader.lead(1)
    for i in range(400):  # more than a segment of the log
        leader.write((b"%d" % i, b"x" * 400))
    section = leader.log.sections()[-1]
    follower.log.append_mark(section)
    follower.log.sync()
    data, last = leader.log.read(section.index, leader.log.last, 1 << 30)
    follower.disk.fail("allocate", errno=errno.ENOSPC, count=None)
    with pytest.raises(LogFull):
        follower.log.append(data, section.index)
    assert follower.log.last == section.index
    follower.disk.heal()
    follower.log.append(data, section.index)
    assert follower.log.last == last == leader.log.last
    follower.commit()
    assert len(follower.rows()) == 400
    leader.close()
    follower.close()


def test_a_cut_on_a_full_disk_fails_and_leaves_the_log_unchanged() -> None:
    node = Node(FaultyFileSystem(MemoryFileSystem()))
    node.lead(1)
    start = node.log.start
    node.write((b"a", b"1"))
    last = node.log.last
    node.log.follow()
    while True:  # the next segment may have been made ahead of need
        node.disk.fail("open", ".log", errno=errno.ENOSPC, count=None)
        try:
            node.log.cut(start)
        except LogFull:
            break
        node.disk.heal()
        node.lead(2)
        node.write((b"a", b"1"))
        last = node.log.last
        node.log.follow()
    assert node.log.last == last
    node.disk.heal()
    node.log.cut(start)
    assert node.log.last == start
    node.close()


def test_a_writer_can_wait_for_its_commit_on_another_node() -> None:
    leader, follower = Node(), Node()
    leader.lead(1)
    leader.put(b"a", b"1")
    leader.commit()
    assert not follower.log.replica.wait(leader.log.last, 30)
    follower.follow(leader)
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(follower.log.replica.wait, leader.log.last, 120_000)
        time.sleep(0.02)
        follower.commit()
        assert waiting.result(120)
    assert follower.log.replica.wait(leader.log.last, 0)
    leader.close()
    follower.close()


def test_a_load_on_a_leader_is_replicated_and_ingest_is_refused(tmp_path: Path) -> None:
    """Elsewhere an empty table takes finished tables, past the log that others need."""
    file = tmp_path / "item.csv"
    file.write_text("id,name\n" + "".join(f"{i},x\n" for i in range(3000)))
    node = Node(memtable_bytes=64 << 20)
    node.lead(1)
    stop = threading.Event()

    def agree() -> None:
        while not stop.wait(0.0005):
            node.commit()

    thread = threading.Thread(target=agree)
    thread.start()
    try:
        node.db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
        assert node.db.load("item", file) == 3000
        with pytest.raises(InvalidArgument, match="transactions"):
            node.db.ingest([(b"a", b"1")])
        follower = Node(memtable_bytes=64 << 20)
        follower.follow(node)
        follower.commit()
        assert follower.db.sql("SELECT count(*) FROM item").scalar() == 3000
        follower.close()
    finally:
        stop.set()
        thread.join()
        node.close()


def test_a_checkpoint_of_a_leader_opens_as_a_follower_and_catches_up() -> None:
    leader = Node()
    leader.lead(1)
    for i in range(50):
        leader.write((b"%d" % (i % 20), b"x" * i * 20))
    leader.commit()
    leader.write((b"late", b"1"))
    with ThreadPoolExecutor() as threads:  # it waits for what was written before it
        copying = threads.submit(leader.db.checkpoint, "/copy")
        time.sleep(0.05)
        assert not copying.done()
        leader.commit()
        copying.result(120)
    leader.write((b"later", b"2"))
    copy = phantomdb.open("/copy", file_system=leader.disk, replicated=True, **SMALL)
    follower = Node()
    follower.db, follower.log = copy, StoreLog(copy.store)
    assert follower.rows() == leader.rows() and b"late" in follower.rows()
    assert follower.log.start == follower.log.last < leader.log.last
    assert follower.log.sections()[0].term == 1 and follower.log.state() == State()
    follower.follow(leader)
    leader.commit()
    follower.commit()
    assert follower.rows() == leader.rows() and b"later" in follower.rows()
    leader.close()
    follower.close()


class Cluster:
    """Three nodes of which one leads at a time; what the disks of two have is committed. Nodes fall behind, are led by
    others and lose power. Each write has a key of its own, so that the end tells what became of it."""

    def __init__(self, seed: int) -> None:
        self.choose = random.Random(seed)
        self.nodes = [
            Node(partitions=partitions, value_threshold_bytes=threshold)
            for partitions, threshold in ((1, 64), (2, 600), (3, 300))
        ]
        self.term, self.leader = 0, 0
        self.safe = [0, 0, 0]  # entries shared with the leader and on disk
        self.writes: dict[bytes, tuple[bytes, Future[Any]]] = {}
        self.elect()

    def elect(self) -> None:
        """One that has all that a majority has: the best log of two nodes."""
        self.nodes[self.leader].log.follow()
        voters = self.choose.sample(range(3), 2)
        self.leader = max(voters, key=lambda i: (self.nodes[i].log.sections()[-1].term, self.nodes[i].log.last))
        self.term += 1
        self.began = self.nodes[self.leader].lead(self.term)
        self.safe = [0, 0, 0]

    def write(self) -> None:
        key = b"%05d" % len(self.writes)
        value = self.choose.randbytes(self.choose.choice([1, 50, 200, 400, 2000]))
        leader = self.nodes[self.leader]
        self.writes[key] = value, self.choose.choice((leader.put, leader.ask))(key, value)

    def send(self, i: int) -> None:
        leader, follower = self.nodes[self.leader].log, self.nodes[i].log
        if i != self.leader:
            ends = {section.term: section.last for section in follower.sections()}
            shared = next(
                min(section.last, ends[section.term]) for section in reversed(leader.sections()) if section.term in ends
            )
            if shared < follower.last:
                follower.cut(shared)
            self.nodes[i].follow(self.nodes[self.leader], self.choose.choice([100, 1000, 100_000]))
        last = follower.last
        follower.sync()
        assert follower.synced == follower.written
        self.safe[i] = last
        agreed = sorted(self.safe)[1]
        if agreed >= self.began:  # of its own term: only then all before is, too
            leader.commit(agreed)
            if i != self.leader:
                follower.commit(min(agreed, last))

    def crash(self, i: int) -> None:
        """A node that led has lost its sessions, too: what they waited for is unknown."""
        old = self.nodes[i]
        self.nodes[i] = old.crash(self.choose.choice(["lost", "kept", "torn"]), self.choose.randrange(1 << 30))
        old.close()
        if i == self.leader:
            self.elect()
        else:
            self.safe[i] = 0

    def run(self, steps: int) -> None:
        for _ in range(steps):
            step = self.choose.random()
            if step < 0.6:
                self.write()
            elif step < 0.9:
                self.send(self.choose.randrange(3))
            elif step < 0.94:
                self.nodes[self.choose.randrange(3)].db.flush()
            elif step < 0.97:
                self.crash(self.choose.randrange(3))
            else:
                self.elect()
        for i in (0, 1, 2, 0, 1, 2):
            self.send(i)
        rows = self.nodes[self.leader].rows()
        for node in self.nodes:
            assert node.rows() == rows
            assert node.db.verify()
            node.settle()
        for key, (value, write) in self.writes.items():
            error = write.exception(120)
            if error is None:
                assert rows[key] == value, f"{key!r} was answered and is lost"
            else:
                assert isinstance(error, CommitUnknown | NotLeader)
                assert rows.get(key) in ((None, value) if isinstance(error, CommitUnknown) else (None,))
        for node in self.nodes:
            node.close()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
def test_nodes_agree_and_lose_no_commit_under_random_crashes_and_elections(seed: int) -> None:
    Cluster(seed).run(150)
