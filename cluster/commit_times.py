"""Measures how long commits wait for a majority. Only one commit is timed at a time, so the cost is negligible."""

from __future__ import annotations

import time

BOUNDS_S = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0)


class CommitTimes:
    """A histogram: `counts` has a bucket for each bound in BOUNDS_S and a last one for longer waits. Only the loop's
    thread writes; others may read."""

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS_S) + 1)
        self.sum_s = 0.0
        self._watched = 0  # the entry being timed; 0: none
        self._since = 0.0

    def note(self, last: int, committed: int) -> None:
        """Begin or end the timing of a commit. The leader calls this after each turn, with its newest entry and its
        newest committed entry."""
        if self._watched:
            if committed >= self._watched:
                self._take(time.monotonic() - self._since)
                self._watched = 0
        elif last > committed:
            self._watched, self._since = last, time.monotonic()

    def forget(self) -> None:
        """Stop timing. Called when the node does not lead, since the fate of the timed entry is then unknown."""
        self._watched = 0

    def _take(self, duration_s: float) -> None:
        self.sum_s += duration_s
        self.counts[next((index for index, bound in enumerate(BOUNDS_S) if duration_s <= bound), -1)] += 1
