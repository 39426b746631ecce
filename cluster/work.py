"""Work that other threads hand to a node's loop, and work that the loop hands to threads, as it waits for a disk."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from queue import SimpleQueue

from phantomdb.core.support.events import Waker

Call = Callable[[], object]


class WorkQueue:
    """The calls that wait for the loop, and the threads that work for it. The loop polls `waker` and runs `calls`.
    `failed` is called with whatever a thread's work raises."""

    def __init__(self, failed: Callable[[BaseException], object]) -> None:
        self.waker = Waker()
        self.calls: deque[Call] = deque()
        self._failed = failed
        self._jobs: SimpleQueue[tuple[Call, Call] | None] = SimpleQueue()
        self._threads: list[threading.Thread] = []
        self._idle: list[None] = []  # an item for each thread that no job is meant for

    def __del__(self) -> None:
        self.waker.close()  # not earlier: a late thread could write to a reused number

    def wake(self) -> None:
        self.waker.wake()

    def post(self, call: Call) -> None:
        """Have the loop run `call` in its next pass. Thread-safe."""
        self.calls.append(call)
        self.waker.wake()

    def in_thread(self, work: Call, then: Call) -> None:
        """Run `work` in a thread, and afterwards `then` in the loop. Only for the loop.

        No job waits for another, so a slow sync of one log holds up no other log. There are as many threads as there
        have been jobs at one time."""
        if self._idle:
            self._idle.pop()
        else:
            self._threads.append(threading.Thread(target=self._serve, name="phantomdb-raft-disk", daemon=True))
            self._threads[-1].start()
        self._jobs.put((work, then))

    def _serve(self) -> None:
        while job := self._jobs.get():
            try:
                job[0]()
            except BaseException as error:  # noqa: BLE001    nobody else would see it
                self._failed(error)
                return
            self._idle.append(None)
            self.post(job[1])

    def join(self) -> None:
        """Wait for the jobs that the loop has begun. Called after the loop has ended."""
        for _ in self._threads:
            self._jobs.put(None)
        for thread in self._threads:
            thread.join()
