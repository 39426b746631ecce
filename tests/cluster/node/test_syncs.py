"""The threads that sync a replica's log: when they wake the loop, and how they end."""

from __future__ import annotations

import select
from collections.abc import Iterator
from math import inf

import pytest

import phantomdb
from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.syncs import LogSyncs
from phantomdb.cluster.work import WorkQueue
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.core.support.events import Waker
from tests.support.waiting import PATIENCE_S, until


class Loop:
    """Stands for a node's loop with one replica."""

    def __init__(self) -> None:
        self.disk = FaultyFileSystem(MemoryFileSystem())
        self.db = phantomdb.open("/db", file_system=self.disk, replicated=True)
        self.log, self.waker = StoreLog(self.db.store), Waker()
        self.ends: list[BaseException | PhantomError | None] = []
        self.work = WorkQueue(self.ends.append)
        self.syncs = LogSyncs(self.log, self.work, self.waker.write_fd, self.ends.append)

    def write(self) -> None:
        self.log.lead(1, Members((1,), newest_id=1))
        assert not self.is_synced()

    def is_synced(self) -> bool:
        return self.log.synced == self.log.written

    def is_woken(self, within_s: float) -> bool:
        return bool(select.select([self.waker.read_fd], [], [], within_s)[0])

    def await_end(self) -> None:
        until(lambda: self.work.calls).popleft()()


@pytest.fixture
def loop() -> Iterator[Loop]:
    made = Loop()
    yield made
    made.syncs.stop()
    made.work.join()
    made.waker.close()
    made.db.store.abandon()


def test_a_sync_wakes_the_loop_only_on_request(loop: Loop) -> None:
    loop.write()
    loop.syncs.request(False)
    loop.syncs.stop()
    loop.await_end()
    assert loop.is_synced() and not loop.is_woken(0) and loop.ends == [None]
    assert not loop.syncs.is_active and loop.syncs.began == inf
    loop.write()
    loop.syncs.request(True)
    assert loop.is_woken(PATIENCE_S) and loop.is_synced()


def test_a_request_that_comes_after_its_sync_still_wakes_the_loop(loop: Loop) -> None:
    loop.write()
    loop.syncs.request(False)
    until(loop.is_synced)
    loop.syncs.request(True)
    assert loop.is_woken(PATIENCE_S)


def test_term_and_vote_are_saved_with_the_entries(loop: Loop) -> None:
    loop.log.save(State(1, 1))
    loop.write()
    loop.syncs.request(True)
    loop.await_end()
    assert loop.is_synced() and loop.ends == [None] and StoreLog(loop.db.store).state() == State(1, 1)


def test_a_failed_sync_is_reported_and_counts_for_nothing(loop: Loop) -> None:
    loop.write()
    loop.disk.fail(operation="sync", path_contains="log")
    loop.syncs.request(False)
    loop.await_end()
    [error] = loop.ends
    assert isinstance(error, STORE_ERRORS) and not loop.is_synced() and not loop.syncs.is_active
