"""A follower's worker asks its owner once for several requests."""

from __future__ import annotations

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from phantomdb.server.workers import node


def test_threads_that_arrive_during_a_call_share_the_next_and_not_that_one(monkeypatch: pytest.MonkeyPatch) -> None:
    calls, numbers, arrivals = node.SharedCalls(), itertools.count(1), threading.Semaphore(0)
    turn = threading.Lock()

    class Turn:
        release = turn.release

        def acquire(self, timeout: float) -> bool:
            arrivals.release()
            return turn.acquire()

    monkeypatch.setattr(calls, "_turn", Turn())
    later = []

    def first() -> int:
        later.extend(pool.submit(calls.result_of, lambda: next(numbers)) for _ in range(3))
        for _ in range(4):
            arrivals.acquire()
        return next(numbers)

    with ThreadPoolExecutor(3) as pool:
        assert calls.result_of(first) == 1
    assert [one.result() for one in later] == [2, 2, 2]


def test_a_call_that_takes_long_holds_up_no_other() -> None:
    calls = node.SharedCalls()
    assert calls.result_of(lambda: calls.result_of(lambda: 1) + 1) == 2
