"""Finds out whether a node is cut off from the root's leader, and so gets no timestamp grants while other nodes do.

Such a node may still have the majority of its groups, so no election replaces it, though it can commit nothing. Having
no leader is not enough for the fault: during an election no node has one, and a hand-over would help nobody.
"""

from __future__ import annotations

from collections.abc import Iterable

CUT_OFF_S = 2.0  # longer than the time by which nodes differ in noticing that a leader has gone or come
HEALED_S = 5.0  # of unbroken contact, or groups would follow each change of a link that comes and goes


class RootContact:
    """A node's contact with the root's leader over time. All times are monotonic."""

    def __init__(self) -> None:
        self.is_cut_off = False
        self.lasted_s = 0.0  # how long the contact had lasted at the last update; 0: there was none
        self._has_contact: bool | None = None
        self._since = 0.0

    def update(self, now: float, has_contact: bool, others: Iterable[tuple[float, float]]) -> None:
        """Record the present state. `others` are the periods (from, until) in which other nodes have had contact."""
        if has_contact != self._has_contact:
            self._has_contact, self._since = has_contact, now
        self.lasted_s = now - self._since if has_contact else 0.0
        if has_contact:
            self.is_cut_off &= self.lasted_s < HEALED_S
        else:
            self.is_cut_off |= any(until - max(since, self._since) >= CUT_OFF_S for since, until in others)
