"""The loop asks again before it sleeps, but only while that pays."""

from __future__ import annotations

import itertools
from collections import deque
from types import SimpleNamespace

import pytest

from phantomdb.server import _ext as rounds
from phantomdb.server.interpreter import SwitchInterval


class Epoll:
    """An event comes after `gap` calls that do not wait, or with one that does."""

    def __init__(self, gap: int) -> None:
        self.gap, self.asked, self.slept, self._left = gap, 0, 0, gap

    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        self.asked, self.slept = self.asked + (timeout_s == 0), self.slept + (timeout_s != 0)
        self._left = self._left - 1 if timeout_s == 0 and self._left else self.gap + 1
        if self._left <= self.gap:
            return []
        self._left = self.gap
        return [(1, 1)]


def test_polling_follows_the_pace_of_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rounds, "perf_counter", itertools.count(step=rounds.EAGER_S / 10).__next__)
    epoll = Epoll(1000)
    poll = rounds.EagerPoll(epoll, lambda: True).poll
    assert all(poll(None) for _ in range(5000))
    assert epoll.slept == 5000 and epoll.asked < 500
    epoll.gap = 3
    assert all(poll(None) for _ in range(5000))
    assert epoll.slept <= 5000 + 2 * (rounds.PASSED_MAX + 1)


class Clients(rounds.Rounds):
    """A loop whose clients send a request in turns, each as soon as the loop asks. Descriptor 0 is no client's."""

    def __init__(self, count: int) -> None:
        self.turns, self.asked = itertools.cycle(range(count + 1)), 0
        self._poller, self._eager_poll = self, rounds.EagerPoll(self, lambda: True)
        self._peers, self._tasks, self._switch_interval = {}, deque(), SwitchInterval()
        self._peers |= {number: SimpleNamespace(read=lambda: True) for number in range(1, count + 1)}
        self.changes, self.brief_waits = SimpleNamespace(begun=False), SimpleNamespace(queues={})
        self._keys_may_differ, self._take_event = lambda: False, lambda number: None

    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        self.asked += timeout_s == 0
        return [(next(self.turns), 1)]


@pytest.mark.parametrize(("count", "polls"), [(1, True), (2, False)])
def test_only_a_lone_client_is_polled_for(count: int, polls: bool) -> None:
    loop = Clients(count)
    for _ in range(100):
        loop._round(None)
    assert bool(loop.asked) is polls
