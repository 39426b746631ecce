"""Versions that are older than their log entry, on the real engine: flushes, compactions, cuts, crashes, followers.

A test plays consensus and the primary. After each step every node must show, at every timestamp, what its log says.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import TIMESTAMP_RANGE, decode, encode, encode_range
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage import background
from phantomdb.core.storage.sharding.messages import IS_SORTED, Part, Read, decode_page, encode_request
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import MustWait, NeedsGrant
from phantomdb.core.storage.store import commit_clock_ts
from tests.support.storage.replicas import Node

ALL = encode_range(b"t", b"u")
Write = tuple[bytes, bytes | None, bytes | None]  # as decode() gives them


def batch(writes: list[Write]) -> bytes:
    return b"".join([encode_range(key, stop) if stop else encode([(key, value)]) for key, value, stop in writes])


class Group:
    """Nodes of one group, with the history that the leader's log stands for."""

    def __init__(self, stack: ExitStack, count: int = 1, **options: object) -> None:
        self._stack = stack
        self.nodes = [self.keep(Node(**{"retention_s": 3600, "partitions": 2, **options})) for _ in range(count)]
        self.history: list[tuple[int, int, list[Write]]] = []  # (index, timestamp, writes)
        self.pieces: dict[bytes, list[list[Write]]] = {}
        self.term, self.grant_ts = 0, commit_clock_ts()
        self.elect(self.nodes[0])

    def keep(self, node: Node) -> Node:
        self._stack.callback(node.close)
        return node

    def elect(self, node: Node) -> None:
        """The others lose what the new leader lacks."""
        shared = node.log.last
        self.history = [entry for entry in self.history if entry[0] <= shared]
        for other in self.nodes:
            other.log.follow()
            if other.log.last > shared:
                other.log.cut(shared)
        self.term += 1
        self.leader = node
        node.lead(self.term)
        self.replicate()
        self.participant = Participant(node.db.store, 0, self.next_grant())

    def next_grant(self) -> int:
        self.grant_ts += 2 * TIMESTAMP_RANGE
        return self.grant_ts

    def replicate(self) -> None:
        for node in self.nodes:
            if node is not self.leader:
                node.follow(self.leader)
            node.log.sync()
        for node in self.nodes:
            node.commit()

    def part(self, writes: list[Write], flags: int = 0) -> bytes:
        self.participant.adopt(self.next_grant())
        return Part(self.grant_ts, 0, 0, flags, b"", batch(writes)).encode()

    def commit(self, *writes: Write) -> int:
        stamp = self.participant.commit(self.part(list(writes)), may_block=True)
        self.history.append((stamp, stamp, list(writes)))
        return stamp

    def prepare(self, name: bytes, *writes: Write) -> int:
        """Returns the timestamp at which the primary commits."""
        self.participant.prepare(name, 16, self.part(list(writes)), True)
        self.pieces[name] = [list(writes)]
        return self.next_grant()

    def prepare_in_pieces(self, name: bytes, *pieces: list[Write]) -> int:
        self.pieces[name] = [*pieces, []]
        for piece in pieces:
            self.participant.stage(name, 16, self.part(piece, IS_SORTED if piece[0][2] is None else 0), True)
        self.participant.prepare(name, 16, self.part([]), True)
        return self.next_grant()

    def finish_piece(self, name: bytes, commit_ts: int) -> None:
        self.participant.adopt(self.next_grant())
        number = self.participant.prepared[name].pieces[0]
        stamp = self.participant.resolve_intents(name, commit_ts, True)
        assert stamp > commit_ts
        if commit_ts:
            self.history.append((stamp, commit_ts, self.pieces[name][number]))

    def expected(self, node: Node, moment: int) -> dict[bytes, bytes]:
        rows: dict[bytes, bytes] = {}
        for index, timestamp, writes in sorted(self.history, key=lambda entry: entry[1]):
            for key, value, stop in writes if index <= node.log.last and timestamp <= moment else ():
                for doomed in [other for other in rows if key <= other < stop] if stop else [key]:
                    rows.pop(doomed, None)
                if value is not None:
                    rows[key] = value
        return {key[1:]: value for key, value in rows.items()}

    def check(self, node: Node, moments: list[int] | None = None) -> None:
        keys = KeySpace(node.db.store.engine, ord("t"))
        written = sorted({key[1:] for _, _, writes in self.history for key, _, _ in writes})
        for moment in moments or [0, *(timestamp - step for _, timestamp, _ in self.history for step in (0, 2))]:
            with keys.snapshot_at(moment) as snapshot:
                expected = self.expected(node, snapshot.timestamp)
                assert dict(snapshot.scan()) == dict(snapshot.scan(reverse=True)) == expected
                assert snapshot.multi_get(written) == [expected.get(key) for key in written]

    def copy(self, node: Node) -> Node:
        """A new node, from a checkpoint of `node`."""
        node.db.checkpoint(path := f"/copy{len(node.disk_files.list_dir('/'))}")
        disk = node.disk.crash_image("kept")
        disk.rename("/db", "/old")
        disk.rename(path, "/db")
        return self.keep(Node(disk, **node.options))

    def read(self, moment: int) -> dict[bytes, bytes | None]:
        rows, _ = decode_page(self.participant.read(encode_request(Read.PAGE, 0, moment, 10**6, ALL), True))
        return {key[1:]: value for key, value, _ in decode(rows)}


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as made:
        yield made


@pytest.fixture(autouse=True)
def _no_wait_for_a_majority(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(background, "MAJORITY_WAIT_MS", 0)


def put(key: str, value: str) -> Write:
    return b"t" + key.encode(), value.encode(), None


@pytest.mark.parametrize("retention_s", [0, 3600])
def test_a_table_of_late_versions_stays_newer_than_one_with_larger_timestamps(
    stack: ExitStack, retention_s: int
) -> None:
    group = Group(stack, retention_s=retention_s, partitions=1)
    group.commit(put("a", "old"))
    group.replicate()
    with KeySpace(group.leader.db.store.engine, ord("t")).snapshot_at(0):
        decided = group.prepare(b"1", put("a", "new"))
        group.commit(put("b", "later"))
        group.replicate()
        group.leader.db.flush()
    group.finish_piece(b"1", decided)
    group.replicate()
    group.leader.db.flush()
    group.check(group.leader, [0])


def test_a_cut_takes_late_versions_back_and_the_next_leader_writes_them_again(stack: ExitStack) -> None:
    group = Group(stack, 2)
    group.commit(put("a", "old"), put("m", "gone"), put("z", "old"))
    decided = group.prepare_in_pieces(b"1", [(b"tm", None, b"tn")], [put("a", "new")], [put("z", "new")])
    group.commit(put("other", "later"))
    for _ in range(2):
        group.finish_piece(b"1", decided)
    group.replicate()
    old = group.leader
    group.finish_piece(b"1", decided)
    old.db.store.control.rotate_memtable(0), old.db.store.control.rotate_memtable(1)
    old.db.store.background.flush_all()  # what lacks a majority must stay in memory
    group.elect(group.nodes[1])
    assert group.expected(old, decided)[b"z"] == b"old"
    group.check(old)
    with pytest.raises(MustWait):
        group.read(decided)
    with pytest.raises(RetryableConflict):
        group.commit(put("z", "in between"))
    while group.participant.prepared:
        group.finish_piece(b"1", decided)
    group.replicate()
    assert group.read(decided) == {b"a": b"new", b"z": b"new"}
    for node in group.nodes:
        group.check(node)


def test_gaps_and_watermarks_hide_no_late_version(stack: ExitStack) -> None:
    group = Group(stack, partitions=1, memtable_bytes=16 << 20)
    for value in ("old", "new"):
        group.commit(*(put(f"{i:04}", value) for i in range(1500)))
        group.replicate()
        group.leader.db.flush()
    before = group.commit(*((b"t%04d" % i, None, None) for i in range(200)))
    decided = group.prepare(b"1", put("0100", "late"))
    group.commit(put("0900", "later"))
    group.replicate()
    assert len(group.read(before)) == 1300  # it learns a gap and a watermark
    with pytest.raises(MustWait):
        group.read(group.grant_ts)
    group.finish_piece(b"1", decided)
    group.replicate()
    for moment in (decided, group.grant_ts + TIMESTAMP_RANGE, before):
        assert group.read(moment) == group.expected(group.leader, moment)


def test_a_commit_after_a_read_is_stamped_later_than_that_read(stack: ExitStack) -> None:
    group = Group(stack)
    part, moment = group.part([put("a", "1")]), group.grant_ts + TIMESTAMP_RANGE + 100
    assert group.read(moment) == {}
    with pytest.raises(NeedsGrant):
        group.participant.commit(part)
    stamp = group.commit(put("a", "1"))
    assert stamp > moment and stamp // 2 % 32 == 0
    with pytest.raises(MustWait):  # it lacks its majority
        group.read(stamp)
    group.replicate()
    assert group.read(stamp) == {b"a": b"1"} and group.read(moment) == {}


def test_a_checkpoint_has_late_versions_and_what_is_prepared(stack: ExitStack) -> None:
    group = Group(stack)
    first, second = group.prepare(b"1", put("a", "1")), group.prepare(b"2", put("b", "2" * 2000))
    group.commit(put("c", "3"))
    group.finish_piece(b"1", first)
    group.replicate()
    group.nodes = [group.copy(group.leader)]
    group.elect(group.nodes[0])
    assert list(group.participant.prepared) == [b"2"]
    group.finish_piece(b"2", second)
    group.replicate()
    group.check(group.leader)


def test_a_checkpoint_without_a_majority_ends_at_the_last_committed_entry(stack: ExitStack) -> None:
    group = Group(stack)
    group.commit(put("a", "old"), put("m", "gone"), put("z", "old"))
    decided = group.prepare_in_pieces(b"1", [(b"tm", None, b"tn")], [put("a", "new")], [put("z", "new" * 900)])
    group.commit(put("other", "later"))
    for _ in range(2):
        group.finish_piece(b"1", decided)
    group.replicate()
    committed = group.leader.log.last
    group.finish_piece(b"1", decided)
    group.commit(put("other", "uncommitted"), (b"tb", None, b"tc"))
    copy = group.copy(group.leader)
    assert copy.log.last == committed
    assert group.expected(copy, committed) == {b"a": b"new", b"z": b"old", b"other": b"later"}
    group.check(copy)
    group.nodes.append(copy)
    group.replicate()
    for node in group.nodes:
        group.check(node)
        node.db.verify()


def walk(stack: ExitStack, seed: int, steps: int) -> None:
    choose = random.Random(seed)
    keeps_all = seed % 2 == 0
    group = Group(stack, 2, retention_s=3600 * keeps_all, partitions=choose.choice([1, 4]), level0_compaction_count=3)
    decided: dict[bytes, int] = {}

    def writes(most: int) -> list[Write]:
        keys = sorted({b"t%02d" % choose.randrange(40) for _ in range(choose.randint(1, most))})
        return [(key, choose.choice([None, b"%d" % step, b"%d" % step, b"%d" % step * 400]), None) for key in keys]

    def some_range() -> list[Write]:
        return [(b"t%02d" % (start := choose.randrange(40)), None, b"t%02d" % (start + 4))]

    for step in range(steps):
        action, node, name = choose.random(), choose.choice(group.nodes), b"%d" % step
        try:
            if action < 0.2:
                group.commit(*writes(3))
            elif action < 0.4:
                if action < 0.34:
                    commit_ts = group.prepare(name, *(some_range() if action < 0.24 else []), *writes(4))
                else:
                    many = writes(4)
                    commit_ts = group.prepare_in_pieces(name, some_range(), *([write] for write in many))
                group.replicate()
                decided[name] = commit_ts * (choose.random() < 0.85)
            elif action < 0.7 and group.participant.prepared:
                name = choose.choice(sorted(group.participant.prepared))
                group.finish_piece(name, decided.get(name, 0))
            elif action < 0.78:
                group.replicate()
            elif action < 0.82:
                copy = group.copy(node)
                assert copy.log.last <= node.log.replica.committed
                assert not [
                    index for index, _, _ in group.history if copy.log.last < index <= node.log.replica.committed
                ]
                group.check(copy, [0])
                copy.db.verify()
            elif action < 0.87:
                node.db.store.background.flush()
            elif action < 0.9:
                group.replicate()
                node.db.compact()
            elif action < 0.95:
                group.elect(node)
            else:
                image = group.keep(node.crash(choose.choice(["lost", "torn", "kept"]), step))
                assert image.log.last >= node.log.replica.committed
                group.nodes[group.nodes.index(node)] = image
                group.elect(choose.choice(group.nodes))
        except RetryableConflict:
            continue
        for node in group.nodes:
            moments = [timestamp for _, timestamp, _ in group.history] if keeps_all else []
            group.check(node, [0, *choose.sample(moments, min(2, len(moments)))])
    group.replicate()
    for node in group.nodes:
        node.db.verify()


@pytest.mark.slow
@pytest.mark.seeds(4)
def test_any_order_of_events_keeps_late_versions_right(stack: ExitStack, seed: int) -> None:
    walk(stack, seed, 120)
