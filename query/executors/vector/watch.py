"""Stops DuckDB when a statement is cancelled, times out, or makes the process grow beyond its bounds (bounds.py).

    Cancellation --callback--> Watchdog: one thread, which interrupts the connection
    deadline ----------------^           of a Watch until its statement has ended

An interrupt that comes before DuckDB has begun is lost, so it is repeated.
"""

from __future__ import annotations

import heapq
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.core.errors import ForkedProcess
from phantomdb.core.support.system import resident_bytes
from phantomdb.query.support.cancellation import Cancellation

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.executors.vector.connections import DuckConnection
    from phantomdb.query.executors.vector.functions import StatementFunctions

INTERRUPT_INTERVAL_S = 0.05
GROWTH_INTERVAL_S = 0.004  # between two looks at the size of the process


class Watch:
    """A running statement, and what is to be closed when it ends."""

    def __init__(self, connection: DuckConnection, cancellation: Cancellation) -> None:
        self.connection, self.cancellation = connection, cancellation
        self.is_running = True
        self.is_closing = False  # the database is closing
        self.growth_bytes_max: int | None = None  # of the process; None: its size is not watched
        self.first_resident_bytes = 0
        self.has_outgrown = False
        self.reader: pa.RecordBatchReader | None = None
        self.functions: StatementFunctions | None = None
        self._lock = threading.Lock()  # interrupt() only while the statement is running
        self._on_cancel: Callable[[], None] | None = None

    def on_cancel(self, callback: Callable[[], None]) -> None:
        self._on_cancel = callback
        self.cancellation.add(callback)

    @property
    def grown_bytes(self) -> int:
        return max(0, resident_bytes() - self.first_resident_bytes)

    def must_stop(self) -> bool:
        if (most := self.growth_bytes_max) is not None and self.grown_bytes > most:
            self.has_outgrown = True
        return self.has_outgrown or self.cancellation.reason() is not None

    def interrupt(self) -> None:
        with self._lock:
            if self.is_running:
                self.connection.cursor.interrupt()

    def end(self) -> None:
        with self._lock:
            self.is_running = False
        if self._on_cancel is not None:
            self.cancellation.remove(self._on_cancel)
            self._on_cancel = None
        if self.reader is not None:
            self.reader.close()
            self.reader = None
        if self.functions is not None:
            self.functions.close()


class Calls:
    """The calls that may be inside DuckDB, or importing it. Python must not exit before they end: a thread that is
    stopped inside C++ takes the process down. `is_forked`: this process is a child of the one that owns DuckDB."""

    def __init__(self) -> None:
        self._running: set[object] = set()
        self.is_forked = False

    @contextmanager
    def one(self) -> Iterator[None]:
        """Counts one call. Raises ForkedProcess in a child of the process that owns DuckDB."""
        if self.is_forked:
            raise ForkedProcess
        call = object()
        self._running.add(call)
        try:
            yield
        finally:
            self._running.discard(call)

    def wait(self, timeout_s: float) -> None:
        deadline = time.monotonic() + timeout_s
        while self._running and time.monotonic() < deadline:
            time.sleep(0.001)


class Watchdog:
    """Interrupts the statements that must stop. Its thread is started by the first statement that has a limit or is
    cancelled."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._queue: list[tuple[float, int, Watch]] = []  # (due time, tiebreaker, watch)
        self._numbers = 0
        self._thread: threading.Thread | None = None
        self._is_closed = False

    def add(self, watch: Watch) -> None:
        watch.on_cancel(lambda: self._wake(watch, time.monotonic()))
        if watch.cancellation.deadline is not None:
            self._wake(watch, watch.cancellation.deadline)

    def limit_growth(self, watch: Watch, growth_bytes: int) -> None:
        watch.first_resident_bytes, watch.growth_bytes_max = resident_bytes(), growth_bytes
        self._wake(watch, time.monotonic() + GROWTH_INTERVAL_S)

    def remove(self, watch: Watch) -> None:
        """Forgets an ended statement lazily: it stays in the queue until it is due, and the queue is purged when it
        gets long."""
        if len(self._queue) > 1000:
            with self._condition:
                self._queue = [entry for entry in self._queue if entry[2].is_running]
                heapq.heapify(self._queue)

    def _wake(self, watch: Watch, at: float) -> None:
        with self._condition:
            if self._is_closed:
                return
            self._numbers += 1
            heapq.heappush(self._queue, (at, self._numbers, watch))
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="phantomdb-statement-watchdog", daemon=True)
                self._thread.start()
            elif self._queue[0][2] is watch:
                self._condition.notify()

    def _run(self) -> None:
        while True:
            with self._condition:
                while not self._is_closed and (not self._queue or self._queue[0][0] > time.monotonic()):
                    self._condition.wait(self._queue[0][0] - time.monotonic() if self._queue else None)
                if self._is_closed:
                    return
                _, _, watch = heapq.heappop(self._queue)
            if not watch.is_running:
                continue
            if watch.must_stop():
                watch.interrupt()
                self._wake(watch, time.monotonic() + INTERRUPT_INTERVAL_S)
            elif watch.growth_bytes_max is not None:
                self._wake(watch, time.monotonic() + GROWTH_INTERVAL_S)

    def close(self) -> None:
        with self._condition:
            self._is_closed = True
            self._queue.clear()
            self._condition.notify()
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join()
