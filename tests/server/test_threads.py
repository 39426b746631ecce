"""The threads of the node port come and go with the need for them."""

from __future__ import annotations

import threading
from collections.abc import Callable

import pytest

from phantomdb.server.requests import workers
from phantomdb.server.requests.workers import Workers
from tests.support.waiting import PATIENCE_S, until


def test_all_tasks_may_wait_at_once_and_their_threads_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workers, "IDLE_S", 0.001)
    pool, barrier = Workers("test"), threading.Barrier(51)
    for _ in range(3):
        for _ in range(50):
            pool.submit(barrier.wait)
        barrier.wait(PATIENCE_S)
    until(lambda: not any(thread.name == "test" for thread in threading.enumerate()))


def test_without_a_further_thread_a_task_waits_for_one(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(thread: threading.Thread, start: Callable[[threading.Thread], None] = threading.Thread.start) -> None:
        if thread.name == "test":  # an earlier test may have left a timer
            raise RuntimeError("can't start new thread")
        start(thread)

    pool, goes_on, done = Workers("test"), threading.Event(), []
    pool.submit(goes_on.wait)
    monkeypatch.setattr(threading.Thread, "start", refuse)
    pool.submit(lambda: 1 / 0)
    pool.submit(done.append, 1)
    goes_on.set()
    until(lambda: done)
    pool.close()
