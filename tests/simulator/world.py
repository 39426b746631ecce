"""Simulated time, randomness and an unreliable network, all from one seed.

A heap of (time, number, call) is the whole scheduler. Nothing runs concurrently and nothing else draws a random number,
so a seed always gives the same run.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Hashable
from hashlib import blake2b
from random import Random

EVENTS_MAX = 300_000  # of a run; some ten thousand are usual


class World:
    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.now = 0.0
        self.events, self.events_max = 0, EVENTS_MAX
        self.trace: Callable[[str], None] | None = None
        self._queue: list[tuple[float, int, Callable[..., None], tuple[object, ...]]] = []
        self._number = 0
        self._hash = blake2b(digest_size=16)

    def after(self, delay_s: float, call: Callable[..., None], *arguments: object) -> None:
        self._number += 1
        heapq.heappush(self._queue, (self.now + delay_s, self._number, call, arguments))

    def run(self, until: float) -> None:
        queue = self._queue
        while queue and queue[0][0] <= until:
            self.now, _, call, arguments = heapq.heappop(queue)
            self.events += 1
            call(*arguments)
            if self.events > self.events_max:
                raise AssertionError("replicas talk without end")
        self.now = until

    def record(self, what: bytes) -> None:
        """Add an event to the run's fingerprint."""
        self._hash.update(b"%r %b\n" % (self.now, what))

    @property
    def fingerprint(self) -> str:
        """Equal for two runs that were the same in every message."""
        return self._hash.hexdigest()

    def tell(self, what: str) -> None:
        if self.trace:
            self.trace(f"{self.now:9.4f}  {what}")


class Network:
    """Links between machines; each direction is a separate link."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.receivers: dict[Hashable, Callable[[bytes], None]] = {}
        self.delay_s = 0.001  # usually; one message in fifty takes up to 30 times that
        self.loss = self.repetition = 0.0
        self.cut: set[tuple[Hashable, Hashable]] = set()
        self.slow: dict[tuple[Hashable, Hashable], float] = {}  # extra seconds on a clogged link
        self._busy_until: dict[tuple[Hashable, Hashable], float] = {}
        self.keeps_order = True
        self.sent = self.lost = 0

    def send(self, source: Hashable, target: Hashable, message: bytes, *, may_repeat: bool = True) -> bool:
        """Return whether it is on its way, which no real sender would know."""
        random, link = self.world.random, (source, target)
        self.sent += 1
        if link in self.cut or random.random() < self.loss:
            self.lost += 1
            return False
        for _ in range(2 if may_repeat and random.random() < self.repetition else 1):
            delay = self.delay_s * (0.5 + random.random())
            if random.random() < 0.02:
                delay *= 1 + 30 * random.random()
            delay += self.slow.get(link, 0.0)
            if self.keeps_order:
                arrival = max(self.world.now + delay, self._busy_until.get(link, 0.0))
                self._busy_until[link] = arrival
                delay = arrival - self.world.now
            self.world.after(delay, self._deliver, target, message)
        return True

    def _deliver(self, target: Hashable, message: bytes) -> None:
        receiver = self.receivers.get(target)
        if receiver:
            receiver(message)

    def heal(self) -> None:
        self.cut.clear()
        self.slow.clear()
        self.loss = self.repetition = 0.0
