"""Coroutines for one thread, without a clock or a socket of their own, so that a simulation can run them.

A coroutine awaits only a Future. Completing a future never runs its waiters at once: they run in Tasks.run(), so no
code finds its state changed in the middle of a step.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Coroutine, Generator
from heapq import heappop, heappush
from itertools import count
from typing import Any, Generic, TypeVar

T = TypeVar("T")
Coro = Coroutine[Any, None, T]


class Future(Generic[T]):
    """A value or an error that comes later. Only the first call of set() or fail() counts."""

    __slots__ = ("_callbacks", "error", "is_done", "value")

    value: T

    def __init__(self) -> None:
        self.is_done = False
        self.error: Exception | None = None
        self._callbacks: list[Callable[[Future[T]], object]] = []

    def set(self, value: T) -> None:
        if not self.is_done:
            self.value = value
            self._end()

    def fail(self, error: Exception) -> None:
        if not self.is_done:
            self.error = error
            self._end()

    def _end(self) -> None:
        self.is_done = True
        callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            callback(self)

    def then(self, callback: Callable[[Future[T]], object]) -> None:
        """Have `callback` called when the future is done; at once if it is done already."""
        if self.is_done:
            callback(self)
        else:
            self._callbacks.append(callback)

    def result(self) -> T:
        if self.error is not None:
            raise self.error
        return self.value

    def __await__(self) -> Generator[Future[T], None, T]:
        if not self.is_done:
            yield self
        if self.error is not None:
            raise self.error
        return self.value


class _Task(Future[T]):
    __slots__ = ("ready", "work")

    work: Coro[T]
    ready: deque[_Task[Any]]

    def wake(self, _awaited: object) -> None:
        self.ready.append(self)


class Tasks:
    """Runs coroutines and their timers. `clock` is monotonic. Timers are only as exact as run() is frequent: it is
    called at least at each tick of the node."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self.now = clock
        self._ready: deque[_Task[Any]] = deque()
        self._timers: list[tuple[float, int, Future[None]]] = []
        self._alarms: list[float] = []  # the ends of exact sleeps; a heap
        self._numbers = count()
        self._is_closed = False

    def start(self, work: Coro[T]) -> Future[T]:
        task: _Task[T] = _Task()
        task.work, task.ready = work, self._ready
        if self._is_closed:
            work.close()
        else:
            self._ready.append(task)
        return task

    def sleep(self, seconds: float, *, is_exact: bool = False) -> Future[None]:
        """Return a future that is done after that time. With `is_exact` the host wakes for it, even between two
        ticks."""
        future: Future[None] = Future()
        until = self.now() + seconds
        heappush(self._timers, (until, next(self._numbers), future))
        if is_exact:
            heappush(self._alarms, until)
        return future

    def within(self, seconds: float, future: Future[T]) -> Future[bool]:
        """Return a future that says whether `future` was done within that time."""
        is_in_time: Future[bool] = Future()
        future.then(lambda _: is_in_time.set(True))
        self.sleep(seconds).then(lambda _: is_in_time.set(False))
        return is_in_time

    def due(self) -> float:
        """Return when the next sleep ends."""
        return self._timers[0][0] if self._timers else float("inf")

    def alarm(self) -> float:
        """Return when the next exact sleep ends."""
        return self._alarms[0] if self._alarms else float("inf")

    def run(self) -> None:
        """Run all tasks that can go on, until each of them waits."""
        timers, ready = self._timers, self._ready
        if timers:
            now = self.now()
            while timers and timers[0][0] <= now:
                heappop(timers)[2].set(None)
            while self._alarms and self._alarms[0] <= now:
                heappop(self._alarms)
        while ready:
            task = ready.popleft()
            try:
                task.work.send(None).then(task.wake)
            except StopIteration as stop:
                task.set(stop.value)
            except Exception as error:  # noqa: BLE001    passed to whoever awaits the task
                task.fail(error)

    def close(self) -> None:
        """Drop all tasks, and any that are started later."""
        self._is_closed = True
        while self._ready:
            self._ready.popleft().work.close()
        self._timers.clear()
        self._alarms.clear()
