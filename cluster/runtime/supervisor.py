"""Repeats the steps of a node's background work, and counts and logs those that fail.

A step is a coroutine of the node's loop, and returns the pause before its next run. It hands whatever may wait for a
disk or another node to blocking(). Steps fail for a moment at each election, so only a lasting failure is logged.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from typing import TypeVar

from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.runtime.host import Host
from phantomdb.cluster.tasks import Coro, Future, Tasks
from phantomdb.core.errors import PhantomError

T = TypeVar("T")
EXPECTED = ChangeRefused, LogFull, OSError, PhantomError  # any other error is a bug, and ends the node
LEAST_PAUSE_S = 0.02  # before a run that was triggered during the previous one
RETRY_S = 0.5
LASTING_S = 10.0  # a step that has failed for so long is logged, and again whenever that time has doubled
log = logging.getLogger("phantomdb.cluster")


def until_multiple(now: float, interval_s: float) -> float:
    """Return the pause up to the next multiple of an interval. An idle node then wakes once for several steps."""
    return interval_s - now % interval_s


class Trigger:
    """Ends the pause of a step. Any thread may call set()."""

    def __init__(self, host: Host) -> None:
        self._host, self._is_set = host, False
        self._pause: Future[None] = Future()

    def set(self) -> None:
        if not self._is_set:
            self._is_set = True
            self._host.post(self._end_pause)

    def _end_pause(self) -> None:
        if self._is_set:
            self._pause.set(None)

    async def pause(self, tasks: Tasks, seconds: float) -> None:
        self._pause = tasks.sleep(LEAST_PAUSE_S, is_exact=True) if self._is_set else tasks.sleep(seconds)
        await self._pause
        self._is_set = False


class Supervisor:
    """`failed` is called with an error after which the node cannot go on."""

    def __init__(self, host: Host, tasks: Tasks, failed: Callable[[BaseException], object]) -> None:
        self._host, self._tasks, self._failed = host, tasks, failed
        self.failures: dict[str, int] = {}  # by step
        self.is_stopped = False
        self._running = 0  # calls of blocking() that have a thread
        self._changed = threading.Condition()  # guards `_running`

    def repeat(self, name: str, step: Callable[[], Coro[float]], trigger: Trigger | None = None) -> None:
        """Call it before the node starts."""
        self.failures[name] = 0
        self._tasks.start(self._repeat(name, step, trigger or Trigger(self._host)))

    async def _repeat(self, name: str, step: Callable[[], Coro[float]], trigger: Trigger) -> None:
        failing_since, logged_after_s = None, LASTING_S
        while not self.is_stopped:
            try:
                pause_s = await step()
                failing_since, logged_after_s = None, LASTING_S
            except EXPECTED as error:
                self.failures[name] += 1
                pause_s, failing_since = RETRY_S, failing_since or self._host.now()
                if (lasted_s := self._host.now() - failing_since) >= logged_after_s:
                    logged_after_s = 2 * lasted_s
                    facts = {"step": name, "has_failed_for_s": round(lasted_s), "error": str(error) or repr(error)}
                    log.warning("cluster", extra={"facts": facts})
            except Exception as error:  # noqa: BLE001    nobody else would see it
                self._failed(error)
                return
            await trigger.pause(self._tasks, pause_s)

    def blocking(self, work: Callable[[], T]) -> Future[T]:
        """Run a part of a step in a thread. After stop() it is not run, and its step never goes on."""
        outcome: Future[T] = Future()  # the thread's own; `future` is the loop's
        future: Future[T] = Future()

        def run() -> None:
            try:
                outcome.set(work())
            except Exception as error:  # noqa: BLE001    passed to the step
                outcome.fail(error)
            finally:
                with self._changed:
                    self._running -= 1
                    self._changed.notify_all()

        with self._changed:
            if not self.is_stopped:
                self._running += 1
                self._host.in_thread(
                    run, lambda: future.set(outcome.value) if outcome.error is None else future.fail(outcome.error)
                )
        return future

    def stop(self) -> None:
        self.is_stopped = True

    def join(self) -> None:
        """After stop(), wait for what runs in threads. It may need the node's loop."""
        with self._changed:
            self._changed.wait_for(lambda: not self._running)
