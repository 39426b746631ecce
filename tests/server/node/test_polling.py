"""The loop asks again before it sleeps, but only while that pays."""

from __future__ import annotations

import itertools

import pytest

from phantomdb.protocol._ext import rounds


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
