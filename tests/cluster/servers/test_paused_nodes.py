"""A node whose machine was paused, with its clock, believes that no time has passed."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from unittest import mock

import pytest

import phantomdb
from phantomdb.cluster.locks.sessions import Sessions
from phantomdb.server.node.calls import Calls
from tests.support.cluster.servers import Nearby, are_equal, eventually

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
READ = "SELECT value FROM item WHERE id = ?"
HOUR_S = 3600


@contextmanager
def cluster(folder: Path, *, lease_reads: bool = False) -> Iterator[list[Nearby]]:
    with ExitStack() as stack:
        nodes: list[Nearby] = []
        for name in "123":
            join = nodes[0].address if nodes else None
            nodes.append(stack.enter_context(closing(Nearby(folder / name, join, lease_reads=lease_reads))))
        eventually(lambda: are_equal(nodes[0], 3))
        with at(nodes[0]) as db:
            db.sql("CREATE TABLE item (id int PRIMARY KEY, value text); INSERT INTO item VALUES (1, 'old')")
        yield sorted(nodes, key=lambda node: not node.host.member.leads)


def at(node: Nearby) -> phantomdb.Database:
    return phantomdb.connect(f"phantomdb://{node.address}?read=nearest")


@contextmanager
def paused(leader: Nearby) -> Iterator[None]:
    """The leader's consensus stands still, and a lease that it has does not run out."""
    root, is_paused, goes_on = leader.host.member.node.root, threading.Event(), threading.Event()

    def stand_still() -> None:
        if root.raft.settings.lease_reads:
            root.log.replica.lease(time.monotonic() + HOUR_S)
        is_paused.set()
        goes_on.wait()

    root.post(stand_still)
    is_paused.wait()
    try:
        yield
    finally:
        goes_on.set()


@pytest.mark.parametrize(("lease_reads", "is_stale"), [(False, False), (True, True)])
def test_a_paused_leader_answers_with_old_rows_only_under_a_lease(tmp_path: Path, lease_reads, is_stale) -> None:
    with cluster(tmp_path, lease_reads=lease_reads) as (leader, *others), at(leader) as reader:
        with ThreadPoolExecutor(1) as thread:
            for _ in range(3):  # the thread has its connection, and the statement its fast path
                assert thread.submit(lambda: reader.sql(READ, [1]).fetchall()).result() == [("old",)]
            with paused(leader):
                successor = eventually(lambda: next((node for node in others if node.host.member.leads), None))
                with at(successor) as db:
                    db.sql("UPDATE item SET value = 'new'")
                reading = thread.submit(lambda: reader.sql(READ, [1]).fetchall())
                wait([reading], None if is_stale else 0.5)
        assert reading.result() == [("old" if is_stale else "new",)]


def test_a_follower_does_not_trust_its_clock_that_it_still_has_a_lock(tmp_path: Path) -> None:
    with cluster(tmp_path) as (_, follower, _), at(follower) as db:
        db.sql("SELECT pg_advisory_lock(1)")
        member = follower.host.member
        member.term.lease.extend(time.monotonic() + HOUR_S)
        with mock.patch.object(Sessions, "of", autospec=True, side_effect=Sessions.of) as asked:
            db.sql(READ, [1])
        asked.assert_any_call(mock.ANY, member.replica, member.term.link.session)


def test_a_confirmed_read_takes_no_thread(tmp_path: Path) -> None:
    with (
        cluster(tmp_path) as (leader, *_),
        phantomdb.connect(f"phantomdb://{leader.address}") as db,
        mock.patch.object(Calls, "run", autospec=True, side_effect=Calls.run) as general_path,
    ):
        for _ in range(100):
            assert db.sql(READ, [1]).fetchall() == [("old",)]
        assert general_path.call_count < 10
