"""The number and duration of a server's requests, for /metrics.

These are plain numbers because Prometheus' own counters take several microseconds for each request, and a folder's
server would have to load them for nothing.
"""

from __future__ import annotations

import threading
from bisect import bisect_left
from collections import Counter

BOUNDS_S = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
Series = tuple[str, str, str, str]  # protocol, route, HTTP's method or "", status


class Times:
    """A histogram of durations. `counts` has the requests between each bound and the one before it, and then those
    beyond the last."""

    def __init__(self) -> None:
        self.counts, self.total_s = [0] * (len(BOUNDS_S) + 1), 0.0


class Counters:
    """Thread-safe."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._counts: Counter[Series] = Counter()
        self._times: dict[tuple[str, str], Times] = {}  # by protocol and route

    def note(self, series: Series, duration_s: float) -> None:
        with self._mutex:
            self._counts[series] += 1
            times = self._times.get(series[:2])
            if times is None:
                times = self._times[series[:2]] = Times()
            times.counts[bisect_left(BOUNDS_S, duration_s)] += 1
            times.total_s += duration_s

    def add(self, series: Series, count: int) -> None:
        """Counts requests whose time was not measured."""
        with self._mutex:
            self._counts[series] += count

    def read(self) -> tuple[dict[Series, int], dict[tuple[str, str], tuple[list[int], float]]]:
        with self._mutex:
            return dict(self._counts), {key: (list(times.counts), times.total_s) for key, times in self._times.items()}
