"""A simulated process: it has a clock of its own, may be paused, and forgets its plans when it crashes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from tests.simulator.world import World


class Process:
    """`replica` is its name in the network, and `sync_s` what its disk takes for a sync."""

    def __init__(self, world: World, replica: int, sync_s: float) -> None:
        self.world = world
        self.replica = replica
        self.sync_s = sync_s
        self.clock_rate = 1.0
        self.clock_offset = 0.0
        self.life = 0  # counts starts; calls planned before a restart are dropped
        self.is_up = False
        self.paused_until = 0.0
        self._put_off: deque[tuple[Callable[..., None], tuple[object, ...]]] = deque()

    def now(self) -> float:
        return self.world.now * self.clock_rate + self.clock_offset

    def _begin_life(self) -> None:
        self.life += 1
        self.is_up = True
        self.clock_offset = self.world.random.uniform(0, 1e6)
        self._put_off.clear()

    def crash(self) -> None:
        self.is_up = False
        self.life += 1

    def plan(self, delay_s: float, call: Callable[..., None], *arguments: object) -> None:
        """Call it later, unless the machine has crashed by then; while it is paused, it waits."""
        self.world.after(delay_s, self._run, self.life, call, arguments)

    def _run(self, life: int, call: Callable[..., None], arguments: tuple[object, ...]) -> None:
        if life != self.life:
            return
        if self.world.now < self.paused_until:
            if not self._put_off:
                self.world.after(self.paused_until - self.world.now, self._resume, life)
            self._put_off.append((call, arguments))
        else:
            call(*arguments)

    def _resume(self, life: int) -> None:
        if life == self.life:
            waiting, self._put_off = self._put_off, deque()
            for call, arguments in waiting:
                self._run(life, call, arguments)
