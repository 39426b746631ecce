"""Cooperative threads, so that a seed can replay code that blocks.

Each is a real thread, but runs only within an event of the world, which waits until the thread blocks or ends. So
nothing runs concurrently, and the seed decides who goes on next. The classes have the names and, as far as nodes use
them, the methods of those in the standard library. All wait by wait(), in the time of their process.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from math import inf
from queue import Empty
from typing import Generic, TypeVar

from tests.simulator.process import Process

T = TypeVar("T")
WAKING_S = (0.0001,) * 8 + (0.002, 0.03)  # until a thread that can go on gets a processor


class _Running(threading.local):
    """What the calling real thread runs. Both are None outside of a simulation."""

    process: ThreadedProcess | None = None
    thread: Thread | None = None  # None in the process's loop


running = _Running()


class _Killed(BaseException):
    """Unwinds a thread whose process has crashed."""


class ThreadedProcess(Process):
    """A process with threads beside its loop. They pause and crash with it."""

    def _begin_life(self) -> None:
        super()._begin_life()
        self.threads: list[Thread] = []

    @contextmanager
    def entered(self) -> Iterator[None]:
        """For code of the process that runs outside of its events."""
        before, running.process = running.process, self
        try:
            yield
        finally:
            running.process = before

    def crash(self) -> None:
        super().crash()
        while self.threads:
            self.threads[0].time_out()

    def _run(self, life: int, call: Callable[..., None], arguments: tuple[object, ...]) -> None:
        with self.entered():
            super()._run(life, call, arguments)
        for thread in self.threads:
            thread.wake_if_ready()


def current_process() -> ThreadedProcess:
    assert running.process is not None, "this is for code that a simulated process runs"
    return running.process


class Thread:
    """An error of `target` ends the whole run."""

    def __init__(self, target: Callable[[], object], name: str = "", daemon: bool = True) -> None:
        self._process, self._target = current_process(), target
        self._real = threading.Thread(target=self._main, name=name, daemon=daemon)
        self._resumed, self._suspended = threading.Lock(), threading.Lock()  # each side releases the other's
        self._resumed.acquire()
        self._suspended.acquire()
        self._is_ready: Callable[[], object] = lambda: True
        self._waits = 0  # that have ended, so that a timer can tell whether it is outdated
        self._is_woken = False
        self._error: BaseException | None = None

    def start(self) -> None:
        self._process.threads.append(self)
        self._real.start()
        self.wake_if_ready()

    def is_alive(self) -> bool:
        return self in self._process.threads

    def join(self) -> None:
        """For the loop, which cannot wait: the thread's timeouts pass at once."""
        while self.is_alive():
            self.time_out()

    # ---- in the loop -----------------------------------------------------------------------------

    def wake_if_ready(self) -> None:
        if not self._is_woken and self._is_ready():
            self._is_woken = True
            self._process.plan(self._process.world.random.choice(WAKING_S), self._wake)

    def _wake(self) -> None:
        self._is_woken = False
        if self.is_alive() and self._is_ready():
            self.time_out()

    def _ring(self, waits: int) -> None:
        if waits == self._waits:
            self.time_out()

    def time_out(self) -> None:
        """End the thread's wait, and run it up to its next."""
        self._waits += 1
        self._resumed.release()
        self._suspended.acquire()
        if not self.is_alive():
            self._real.join()
            if self._error is not None:
                raise self._error

    # ---- in the thread ---------------------------------------------------------------------------

    def _main(self) -> None:
        running.process, running.thread = self._process, self
        self._resumed.acquire()
        try:
            with suppress(_Killed):
                self._require_process()
                self._target()
        except BaseException as error:
            self._error = error
        self._process.threads.remove(self)
        self._suspended.release()

    def suspend(self, is_ready: Callable[[], object], timeout_s: float) -> None:
        self._require_process()
        self._is_ready = is_ready
        if timeout_s < inf:  # a little late, or a deadline could round to the time at which it is not over yet
            self._process.plan(timeout_s / self._process.clock_rate + WAKING_S[0], self._ring, self._waits)
        self._suspended.release()
        self._resumed.acquire()
        self._require_process()

    def _require_process(self) -> None:
        if not self._process.is_up:
            raise _Killed


def wait(is_ready: Callable[[], object], timeout_s: float | None = None) -> bool:
    """Block until the condition holds or the time is up, and return whether it holds. The process's loop tests the
    condition after each of its events."""
    if not is_ready() and timeout_s != 0:
        assert running.thread is not None, "errors: a node's loop has blocked"
        running.thread.suspend(is_ready, inf if timeout_s is None else timeout_s)
    return bool(is_ready())


def sleep(seconds: float) -> None:
    wait(lambda: False, seconds)


def monotonic() -> float:
    return current_process().now()


class Event:
    def __init__(self) -> None:
        self._is_set = False

    def set(self) -> None:
        self._is_set = True

    def is_set(self) -> bool:
        return self._is_set

    def wait(self, timeout: float | None = None) -> bool:
        return wait(self.is_set, timeout)


class Lock:
    def __init__(self) -> None:
        self._is_locked = False

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        if is_free := wait(lambda: not self._is_locked, timeout if blocking else 0):
            self._is_locked = True
        return is_free

    def release(self) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        self._is_locked = False

    def __enter__(self) -> None:
        self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()


class SimpleQueue(Generic[T]):
    def __init__(self) -> None:
        self._items: deque[T] = deque()

    def put(self, item: T) -> None:
        self._items.append(item)

    def empty(self) -> bool:
        return not self._items

    def get(self, timeout: float | None = None) -> T:
        if not wait(lambda: self._items, timeout):
            raise Empty
        return self._items.popleft()
