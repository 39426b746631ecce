"""When a group's next batch waits for its last one, by a clock and majorities that the test gives."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from phantomdb.cluster._ext import Batch
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions.local_commits import FEW, LocalCommits
from phantomdb.core._ext.storage.sharding import SmallCommit


class Batches(LocalCommits):
    """Group 0 has had one round, of 10 ms."""

    def __init__(self) -> None:
        self.now, self.majorities, self.sizes = 0.0, list[Future[None]](), list[int]()
        root = SimpleNamespace(raft=SimpleNamespace(term=1))
        agent: Any = SimpleNamespace(
            grants=None,
            leaderships=SimpleNamespace(by_group={0: None, 1: None}),
            host=SimpleNamespace(replicas={ROOT: root}),
            tasks=Tasks(lambda: self.now),
        )
        super().__init__(agent, agent.tasks.start)
        self.commit(0)
        self.answer_after(0.01)

    async def _begin(self, group: int, batch: Batch) -> Future[None]:
        self.sizes.append(len(batch))
        self.majorities.append(Future())
        return self.majorities[-1]

    def commit(self, group: int, count: int = 1) -> None:
        commit = SmallCommit()
        commit.group = group
        for _ in range(count):
            self.add(commit, bool, False)
            self.hand_over()
            self._tasks.run()

    def answer_after(self, seconds: float) -> None:
        self.now += seconds
        self.sizes.clear()
        while self.majorities:
            self.majorities.pop().set(None)
        self._tasks.run()


@pytest.fixture
def batches() -> Iterator[Batches]:
    yield (batches := Batches())
    batches._tasks.close()


def test_single_commits_do_not_wait_for_a_link_that_is_always_slow(batches: Batches) -> None:
    batches.commit(0, 10)
    assert batches.sizes == [1] * 10


def test_single_commits_gather_while_the_rounds_of_a_loaded_node_queue(batches: Batches) -> None:
    batches.commit(0)
    batches.answer_after(0.02)
    batches.commit(1, FEW)
    batches.commit(0, 10)
    assert batches.sizes == [1] * (FEW + 1)
    batches.answer_after(0.01)
    assert batches.sizes == [9]


def test_a_few_commits_never_wait(batches: Batches) -> None:
    for _ in range(3):
        batches.commit(0, FEW)
        assert batches.sizes == [1] * FEW
        batches.answer_after(0.02)
