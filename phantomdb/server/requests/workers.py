"""Threads for calls: as many as are needed, since each connection may have a call that waits.

ThreadPoolExecutor would keep every thread that a thousand waiting clients once needed, and makes a future for each
call, which costs about as much as a short one.
"""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TypeVar

T = TypeVar("T")
IDLE_S = 30.0  # after which a thread ends
Task = tuple[Callable[..., object], tuple[object, ...]]
log = logging.getLogger("phantomdb.server")


class Workers:
    """Thread-safe without a lock: whoever takes an inbox out of `_idle` decides what its thread does next."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._idle: deque[SimpleQueue[Task | None]] = deque()  # the last one has the warmest caches
        self._backlog: deque[Task] = deque()  # for which the system had no further thread
        self._threads: set[threading.Thread] = set()
        self._is_closed = False

    @property
    def is_idle(self) -> bool:
        return len(self._idle) == len(self._threads)

    def submit(self, work: Callable[..., object], *arguments: object) -> None:
        try:
            self._idle.pop().put((work, arguments))
        except IndexError:
            self._backlog.append((work, arguments))
            with suppress(RuntimeError):  # one of the others takes it when it is done
                threading.Thread(target=self._run, name=self._name, daemon=True).start()

    def start(self, work: Callable[[], T]) -> Future[T]:
        """submit(), for a caller that waits for the result."""
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()

        def run() -> None:
            try:
                future.set_result(work())
            except BaseException as error:  # noqa: BLE001 - the caller gets it
                future.set_exception(error)

        self.submit(run)
        return future

    def _run(self) -> None:
        inbox: SimpleQueue[Task | None] = SimpleQueue()
        self._threads.add(threading.current_thread())
        while (task := self._next(inbox)) is not None:
            try:
                task[0](*task[1])
            except Exception:
                log.exception("worker")
            del task  # or an idle thread would keep a connection's memory
        self._threads.discard(threading.current_thread())

    def _next(self, inbox: SimpleQueue[Task | None]) -> Task | None:
        """Waits for the thread's next task; None if the thread is to end."""
        if self._backlog:
            with suppress(IndexError):
                return self._backlog.popleft()
        self._idle.append(inbox)
        try:
            return inbox.get(timeout=0 if self._is_closed else IDLE_S)
        except Empty:
            try:
                self._idle.remove(inbox)
            except ValueError:  # a task is on its way
                return inbox.get()
            return None

    def close(self) -> None:
        """Returns when all tasks are done."""
        self._is_closed = True
        with suppress(IndexError):
            while True:
                self._idle.pop().put(None)
        while self._threads or self._backlog:
            for thread in list(self._threads):
                thread.join()
            with suppress(IndexError):
                work, arguments = self._backlog.popleft()
                work(*arguments)
