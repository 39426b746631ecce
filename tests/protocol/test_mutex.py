"""The mutex of a connection does what a threading.Lock does."""

from __future__ import annotations

import threading
import time

import pytest

from phantomdb.protocol._ext import Mutex
from tests.support.waiting import PATIENCE_S


def test_it_is_held_by_one_at_a_time() -> None:
    mutex, total = Mutex(), [0]

    def add() -> None:
        for _ in range(200):
            with mutex:
                before = total[0]
                time.sleep(0)
                total[0] = before + 1

    threads = [threading.Thread(target=add) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert total == [800]


def test_it_can_be_tried_and_is_released_only_once() -> None:
    mutex = Mutex()
    assert mutex.acquire(False) and not mutex.acquire(False)
    mutex.release()
    with pytest.raises(RuntimeError):
        mutex.release()


def test_a_condition_can_wait_on_it() -> None:
    changed, news = threading.Condition(Mutex()), []

    def tell() -> None:
        with changed:
            news.append(1)
            changed.notify()

    with changed:
        threading.Thread(target=tell).start()
        assert changed.wait_for(lambda: news, PATIENCE_S)


def test_it_tells_whether_it_is_held_as_a_condition_expects() -> None:
    mutex = Mutex()
    changed = threading.Condition(mutex)
    with changed:
        assert mutex.locked()
    assert not mutex.locked()
