"""A node that is too far behind takes another one's tables: in pieces, in the place of its own, whatever crashes."""

from __future__ import annotations

import random
import time

import pytest

import phantomdb
from phantomdb.cluster import store_checkpoints
from phantomdb.cluster.checkpoints import Checkpoint, Fetch, File, answer
from phantomdb.cluster.log import Section, State
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint, OutgoingCheckpoints
from phantomdb.core.storage.filesystems import MemoryFileSystem
from tests.support.storage.replicas import Node
from tests.support.waiting import until


def leader_with_rows() -> Node:
    leader = Node()
    leader.lead(4)
    for i in range(300):
        leader.write((b"%d" % (i % 90), b"%d" % i * (i % 400)))
        leader.commit()
    return leader


def old_follower() -> Node:
    node = Node()
    node.lead(2)
    node.put(b"old", b"1")
    node.commit()
    node.log.save(State(3, 2))
    node.log.sync()
    return node


def fetch(source: OutgoingCheckpoints, target: IncomingCheckpoint, pieces: int | None = None) -> Checkpoint | None:
    """Until all is there, or so many pieces have come."""
    job, now = Fetch(2, 1, target, 1.0, 5000), 0.0
    requests = job.tick(now)
    while not job.is_done:
        for request in requests or job.tick(now):
            reply = answer(request, source)
            if reply is None:  # it is still being made
                time.sleep(0.01)
                continue
            requests = job.step(reply, now)
            if pieces is not None and (pieces := pieces - 1) == 0:
                return None
        now += 2.0
        requests = job.tick(now)
    assert job.checkpoint is not None
    return job.checkpoint


def test_a_checkpoint_takes_the_place_of_a_database() -> None:
    leader, follower = leader_with_rows(), old_follower()
    departures, arrival = OutgoingCheckpoints(leader.log), IncomingCheckpoint(follower.disk_files, "/db")
    assert fetch(departures, arrival, 7) is None  # its process ends, and another one goes on
    arrival = IncomingCheckpoint(follower.disk_files, "/db")
    checkpoint = fetch(departures, arrival)
    assert checkpoint is not None and checkpoint.section.term == 4
    leader.write((b"later", b"1"))
    leader.commit()
    log, written = follower.log, follower.log.written
    follower.db.close()
    arrival.install(follower.db.store)
    follower.open()
    log.renew(follower.db.store)
    assert log.written == log.synced >= written
    assert log.state() == follower.log.state() == State(3, 2)
    assert log.start == log.last == checkpoint.section.last
    assert log.sections() == [checkpoint.section]
    assert b"old" not in follower.rows() and len(follower.rows()) == 90
    follower.follow(leader)
    follower.commit()
    assert follower.rows() == leader.rows()
    follower.close()
    leader.close()


@pytest.mark.slow
def test_a_crash_leaves_one_of_the_two_databases() -> None:
    leader, follower = leader_with_rows(), old_follower()
    arrival = IncomingCheckpoint(follower.disk_files, "/db")
    fetch(OutgoingCheckpoints(leader.log), arrival)
    old, new = follower.rows(), leader.rows()
    follower.db.close()
    images: list[tuple[int, MemoryFileSystem]] = []

    def before(number: int, _operation: str, _path: str) -> None:
        images.extend((number, follower.disk.crash_image(mode, number)) for mode in ("lost", "kept", "torn", "torn"))

    follower.disk.before_operation = before
    arrival.install(follower.db.store)
    follower.disk.before_operation = None
    images.append((0, follower.disk.crash_image("lost")))
    outcomes = set()
    for number, image in images:
        try:
            node = Node(image, create=False)
            rows = node.rows()
            assert rows in (old, new) and node.log.state() == State(3, 2)
            outcomes.add(len(rows))
            node.close()
            with_files = Node(image, create=False)  # and again: nothing is left half done
            assert with_files.rows() == rows
            with_files.close()
        except BaseException as error:
            error.add_note(f"before file operation {number}")
            raise
    assert outcomes == {len(old), len(new)} and len(images) > 40
    leader.close()


def test_an_unused_outgoing_checkpoint_is_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store_checkpoints, "LOOK_S", 0.01)
    leader = leader_with_rows()
    departures = OutgoingCheckpoints(leader.log)
    made = until(departures.checkpoint)
    assert departures.read(made.key, 0, 0, 10)
    monkeypatch.setattr(store_checkpoints, "KEPT_S", -1.0)
    until(lambda: not leader.disk.list_dir("/db/leaving"))
    assert departures.read(made.key, 0, 0, 10) is None
    monkeypatch.undo()
    again = until(departures.checkpoint)
    assert again.key != made.key
    leader.close()
    with phantomdb.open("/db", file_system=leader.disk):  # which leaves its cluster
        assert not leader.disk.list_dir("/db/leaving")


@pytest.mark.parametrize("name", ["LOCK", "000000000001.log", "notes.txt", "CURRENT.tmp"])
def test_an_incoming_checkpoint_with_a_foreign_file_name_is_refused(name: str) -> None:
    node = Node()
    with pytest.raises(ValueError, match="no file"):
        IncomingCheckpoint(node.disk_files, "/db").begin(
            Checkpoint("a", Section(1, 1, node.log.sections()[0].members, 1), (File(name, 1),))
        )
    node.close()


def test_a_checkpoint_ends_before_the_entries_that_no_majority_has() -> None:
    """Its tables lack them, so a node that took them for installed would never get their rows."""
    leader = Node()
    leader.lead(4)
    leader.write((b"committed", b"1"))
    leader.commit()
    committed = leader.log.last
    leader.write((b"pending", b"1"))
    assert until(OutgoingCheckpoints(leader.log).checkpoint).section.last == committed < leader.log.last
    leader.close()


def test_a_checkpoint_that_the_log_has_left_behind_is_made_anew() -> None:
    """Else a node would fetch it, be behind again, and keep it from expiring by asking for it, for ever."""
    leader = Node(log_kept_bytes=0)
    leader.lead(4)
    departures, arrival = OutgoingCheckpoints(leader.log), IncomingCheckpoint(old_follower().disk_files, "/db")
    leader.write((b"a", b"1"))
    leader.commit()
    first = fetch(departures, arrival)
    assert first is not None
    while leader.log.start <= first.section.last:
        leader.write(*((b"%d" % number, b"x" * 400) for number in range(100)))
        leader.commit()
        leader.db.flush()
    second = fetch(departures, arrival)
    assert second is not None and second.section.last >= leader.log.start
    leader.close()


def test_the_log_after_a_checkpoint_stays_while_that_is_fetched() -> None:
    """Else a node would be behind again when it has installed it, for as long as the writes go on."""
    leader, dice = Node(log_kept_bytes=0), random.Random(0)
    leader.lead(4)

    def write(batches: int) -> None:
        for _ in range(batches):
            leader.write(*((dice.randbytes(8), dice.randbytes(400)) for _ in range(100)))
            leader.commit()
            leader.db.flush()

    write(20)
    departures = OutgoingCheckpoints(leader.log)
    checkpoint = until(departures.checkpoint)
    write(8)
    assert leader.log.start <= checkpoint.section.last and departures.checkpoint() is checkpoint
    departures.drop_before(5, 0)
    write(1)
    assert leader.log.start > checkpoint.section.last
    leader.close()


def test_a_log_keeps_a_mark_that_no_majority_has() -> None:
    """Else a restart would take it for committed."""
    leader = Node(log_kept_bytes=0)
    leader.lead(4)
    leader.write((b"a", b"1"))
    leader.commit()
    mark = leader.lead(5)
    leader.db.store.control.begin_log_segment(64 << 10)
    leader.db.flush()
    assert leader.log.start < mark
    leader.write((b"a", b"2"))
    leader.commit()
    leader.db.flush()
    assert leader.log.start == mark
    leader.close()
