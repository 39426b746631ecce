"""How the loop waits for its next events.

To sleep and be woken costs more than a read by key, several times more in a virtual machine. So while requests follow
each other closely, the loop asks again for a moment before it sleeps. Each time that this is in vain, it sleeps at once
for twice as many rounds.
"""

from __future__ import annotations

from time import perf_counter

from phantomdb.core.support.events import Poller

EAGER_S = 0.0001  # for how long it asks again
PASSED_MAX = 255  # rounds in which it does not


class EagerPoll:
    def __init__(self, poller: Poller) -> None:
        self._poll = poller.poll
        self._passed = self._to_pass = 0

    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        """As Poller.poll()."""
        if self._to_pass:
            self._to_pass -= 1
            return self._poll(timeout_s)
        if events := self._poll(0):  # which tells nothing of whether asking again pays
            return events
        until_s = perf_counter() + EAGER_S
        while perf_counter() < until_s:
            if events := self._poll(0):
                self._passed //= 2
                return events
        self._to_pass = self._passed = min(2 * self._passed + 1, PASSED_MAX)
        return self._poll(timeout_s)
