"""A store's background work, in events of its node: the seed decides when tables are written and logs truncated."""

from __future__ import annotations

from phantomdb.core._ext.storage.engine import COMPACT, FLUSH, LOG, EngineControl
from phantomdb.core._ext.storage.tree import RateLimiter
from phantomdb.core.storage.background import Background
from phantomdb.core.storage.shared_threads import CHECK_S, SharedThreads
from phantomdb.core.storage.store import Store
from tests.simulator import threads

LOOK_S = 0.5  # at most, between two looks for work


class _NoThreads(SharedThreads):
    def __init__(self) -> None:
        self.limiter = RateLimiter(0)

    def add(self, member: object) -> None:
        pass

    remove = add


class _Control:
    """An EngineControl that waits for a majority in simulated time, as the thread that makes a checkpoint has to."""

    def __init__(self, store: Store) -> None:
        self._store, self.waiter = store, None

    def __getattr__(self, name: str) -> object:
        return getattr(self._store.control, name)

    def wait_until_decided(self, until_ts: int, timeout_ms: int) -> bool:
        store, self.waiter = self._store, threads.running.thread
        try:
            is_decided = threads.wait(
                lambda: store.engine.visible_timestamp >= min(until_ts, store.replica.last), timeout_ms / 1000
            )
        finally:
            self.waiter = None
        store.check_usable()
        return is_decided and store.control.wait_until_decided(until_ts, 0)


class SimulatedBackground(Background):
    control: EngineControl

    def __init__(self, store: Store, _shared: SharedThreads | None) -> None:
        super().__init__(store, _NoThreads())
        self.control = _Control(store)
        self._process, self._next_check = threads.current_process(), 0.0
        self._plan_look()

    @property
    def is_cutting(self) -> bool:
        """Whether a thread waits within cut(). A flush would wait for it, which the loop cannot do."""
        return self.control.waiter is not None

    def cancel(self) -> None:
        """The store closes, and waits for that thread."""
        super().cancel()
        if self.is_cutting:
            self.control.waiter.time_out()

    def _plan_look(self) -> None:
        self._process.plan(self._process.world.random.uniform(0, LOOK_S), self._look)

    def _look(self) -> None:
        if self.store.is_closed:
            return
        self._plan_look()
        if self.is_cutting:
            return
        due = self.control.wait_for_work(FLUSH | COMPACT | LOG, 0)
        if (now := self._process.now()) >= self._next_check:
            due, self._next_check = due | COMPACT | LOG, now + CHECK_S
        for kind in (LOG, FLUSH, COMPACT):
            while due & kind and self.step(kind):
                pass
