"""Rounds of heartbeats: what a leader may conclude when a majority has answered one.

A replica that answers a heartbeat promises not to vote within the shortest election timeout. So once a majority has
answered round n,

- at the moment when n was sent this leader was the only one: reads that were waiting for n are strict (read-index);
- no other leader comes within that timeout, counted from when n was *sent*: until then reads need no round (lease).

A replica that acknowledges entries makes the same promise, so a commit may extend the lease, too.

Only clock rates matter, not what the clocks show. The lease ends at three quarters of the timeout, which leaves room
for a clock that runs a third too fast beside the leader's.
"""

from __future__ import annotations

from collections import deque

from phantomdb.cluster.peers import USUAL_WEIGHT

LEASE_SHARE = 0.75


class Rounds:
    def __init__(self, lease_s: float) -> None:
        self._lease_s = lease_s
        self.newest = 0
        self.answered = 0  # by a majority
        self.needed = 0  # by the last read that has waited for one
        self.usual_s = 0.0  # how long a majority took lately
        self.lease_until = float("-inf")
        self.leased = lease_s > 0  # False once the leader has asked another to take over
        self._sent: deque[tuple[int, float]] = deque()  # rounds after `answered`
        self.waiting: deque[tuple[int, int, int]] = deque()  # reads: (round they wait for, replica, its number)

    def begin(self, now: float) -> int:
        self.newest += 1
        self._sent.append((self.newest, now))
        return self.newest

    def answer(self, newest: int, now: float) -> bool:
        """Record that a majority has answered this round, and extend the lease. Return whether that is news."""
        if newest <= self.answered:
            return False
        while self._sent and self._sent[0][0] <= newest:
            self.answered, sent = self._sent.popleft()
            self.extend_lease(sent)
        self.usual_s += (now - sent - self.usual_s) * USUAL_WEIGHT
        return True

    def extend_lease(self, sent: float) -> None:
        """Record that a majority has answered something that was sent at this time or later."""
        if self.leased:
            self.lease_until = max(self.lease_until, sent + self._lease_s)

    def give_up_lease(self) -> None:
        self.leased = False
        self.lease_until = float("-inf")

    def read(self, replica: int, number: int, now: float) -> None:
        """Register a read. Without a lease it waits for a round that has not begun yet."""
        if is_unleased := now >= self.lease_until:
            self.needed = self.newest + 1
        self.waiting.append((self.needed if is_unleased else 0, replica, number))

    def reads(self) -> list[tuple[int, int]]:
        """Take the reads that may proceed, as (replica, number)."""
        ready = []
        while self.waiting and self.waiting[0][0] <= self.answered:
            ready.append(self.waiting.popleft()[1:])
        return ready

    def unread(self) -> list[tuple[int, int]]:
        """Return the reads that still wait. Called when the leadership ends."""
        return [read[1:] for read in self.waiting]
