"""The ages of base backups, measured with a stopwatch and not with the time of day.

A clock that is set ahead, or corrected after being behind, makes every backup look old. So an age counts only the time
that a writer has seen pass on its monotonic clock, and each writer leaves its count in the claim for the next. Such an
age is never above the true one: it lacks the time in which no server ran.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import TYPE_CHECKING

from phantomdb.core.storage.timestamps import LOGICAL_BITS, clock_ts

if TYPE_CHECKING:
    from phantomdb.backups.files import File, Owner

SLACK_S = 1.0  # by which the time of day may gain on the stopwatch, and still be believed


class Ages:
    """A base that none of the `owners` has counted is new."""

    def __init__(self, owners: Iterable[Owner], bases: Iterable[File]) -> None:
        self._began_s, self._began_ts = time.monotonic(), clock_ts()
        counted = {end: age_s for owner in owners for end, age_s in owner.ages.items()}
        self._taken_s = {base.end: self._began_s - counted.get(base.end, 0.0) for base in bases}

    def add(self, base: File) -> None:
        self._taken_s[base.end] = time.monotonic()

    def of(self, base: File) -> float:
        """In seconds."""
        now_s = time.monotonic()
        return now_s - self._taken_s.setdefault(base.end, now_s)

    def date(self) -> int:
        """The timestamp for a new base: the time of day, unless that has jumped ahead. A date that is too early is
        harmless, while one in the future would hide the base from every restore to a true time."""
        passed_ms = round((time.monotonic() - self._began_s + SLACK_S) * 1000)
        return min(clock_ts(), self._began_ts + (passed_ms << LOGICAL_BITS))
