"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import os
import sys
import threading
from collections.abc import Callable
from contextvars import Context
from functools import cache
from sys import getallocatedblocks, setswitchinterval
from time import monotonic, sleep, thread_time

from phantomdb.core._ext.support import wraps_allocators
from phantomdb.core.support.system import return_free_memory
from phantomdb.server._ext import manage_arenas

# Python's own thresholds cause several times as many full garbage collections while clients connect.
GARBAGE_THRESHOLDS = 10_000, 5, 5
# While full collections are put off, frequent young ones cause none. Each then takes 4 ms, not 15.
SUBSCRIBED_THRESHOLDS = 2_500, 5, 2**31 - 1
SUBSCRIPTION_BLOCKS = 1000  # of Python's allocator; a subscription with its WebSocket and ten rows has about 600
HEAP_LOOK_S = 1.0  # between two counts of the blocks
SMALL_BUDGET_BYTES, MAPPED_BYTES = 1 << 30, 1 << 20
M_MMAP_THRESHOLD = -3  # of glibc's mallopt()
TRIM_S = 10.0  # between two returns of free memory, at least
TRIM_SHARE = 0.001  # of a processor, at most

# Switch intervals
STEP_S = 0.0001  # for each statement that runs
LONGEST_S = 0.005  # Python's own
IDLE_S = 0.001  # among the server's own threads, while no statement runs
BRIEF_S = 0.002  # at least, while no statement is slow
SLOW_S = 0.01  # a statement that has run for so long is slow


class SwitchInterval:
    """Sets how long a thread that computes may keep the GIL from a thread that waits for it. Thread-safe.

    A short request waits that long each time that it returns from a system call, so with Python's 5 ms one slow
    statement makes all others ten times slower. But each switch costs wake-ups and the processor's caches: statements
    of a millisecond take a third longer if they are interrupted five times. So the interval is short only while a
    statement is slow. It grows with the number of running statements, which keeps the rate of wake-ups constant.
    """

    def __init__(self) -> None:
        self.is_managed = False
        self.has_consensus = False  # whose loop holds up other nodes, and so always gets the short interval
        self.is_long = False  # while statements run; then whoever takes a request calls look()
        self._began_s: dict[object, float] = {}  # of the running statements, the oldest first
        self._mutex = threading.Lock()

    def note_running(self, statement: object, is_running: bool) -> None:
        """Notes that a statement begins or ceases to run in a thread."""
        if self.is_managed:
            with self._mutex:
                if is_running:
                    self._began_s[statement] = monotonic()
                else:
                    self._began_s.pop(statement, None)
                self._adjust()

    def look(self) -> None:
        """Shortens the interval if a statement has become slow."""
        with self._mutex:
            self._adjust()

    def _adjust(self) -> None:
        if began_s := self._began_s:
            self.is_long = not self.has_consensus and monotonic() - next(iter(began_s.values())) < SLOW_S
            interval_s = min(len(began_s) * STEP_S, LONGEST_S)
            setswitchinterval(max(interval_s, BRIEF_S) if self.is_long else interval_s)
        else:
            self.is_long = False
            setswitchinterval(IDLE_S)


switch_interval = SwitchInterval()


class FullCollections:
    """Puts off full garbage collections while the open subscriptions account for the growth of the heap.

    Python takes any growth by a quarter for garbage. If it came from a thousand new subscribers, the collection stops
    them all for 0.2 s and finds nothing. Garbage, such as that of subscribers who have left, is collected once the heap
    has grown by more than the open subscriptions can take. Young objects are still collected.

    The event loop decides, and no function in gc.callbacks: that would swallow the exception which stops a statement.
    """

    def __init__(self) -> None:
        self.is_managed = False
        self._watching: asyncio.Task[None] | None = None
        self._collections = -1  # full ones, at the last look
        self._least_blocks = 0  # in the heap, since the last full collection

    def watch(self, subscriptions: Callable[[], int]) -> None:
        """Looks at the heap until no subscription is open. The event loop calls it for each new one."""
        if self.is_managed and (self._watching is None or self._watching.done()):
            self._watching = asyncio.create_task(self._watch(subscriptions), context=Context())

    async def _watch(self, subscriptions: Callable[[], int]) -> None:
        try:
            while count := subscriptions():
                self.look(count)
                await asyncio.sleep(HEAP_LOOK_S)
        finally:
            gc.set_threshold(*GARBAGE_THRESHOLDS)

    def look(self, subscriptions: int) -> None:
        """Decides whether there may be a full collection before the next look."""
        blocks, collections = getallocatedblocks(), gc.get_stats()[-1]["collections"]
        self._least_blocks = min(blocks, self._least_blocks) if collections == self._collections else blocks
        self._collections = collections
        # Another allocator than Python's counts no blocks.
        is_accounted_for = 0 < blocks < self._least_blocks + subscriptions * SUBSCRIPTION_BLOCKS
        gc.set_threshold(*(SUBSCRIBED_THRESHOLDS if is_accounted_for else GARBAGE_THRESHOLDS))


full_collections = FullCollections()


def tune_allocator() -> None:
    """Takes effect for new objects, so it gains most before the server's modules are loaded."""
    # Arrow's own allocator keeps megabytes for each thread that has used it, and a server has a thread for each client.
    os.environ.setdefault("ARROW_DEFAULT_MEMORY_POOL", "system")
    if not wraps_allocators():  # else budgets would not see the arenas
        manage_arenas()


def tune_for_budget(memory_bytes: int) -> None:
    """Under a small budget, large blocks go back to the system when they are freed, at the cost of page faults. glibc
    would keep them in the arena of each thread, which a crowd of clients turns into hundreds of megabytes."""
    if memory_bytes <= SMALL_BUDGET_BYTES and sys.platform == "linux" and hasattr(libc := ctypes.CDLL(None), "mallopt"):
        libc.mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES)


@cache
def _start_trimming() -> None:
    threading.Thread(target=_trim, name="phantomdb-trim", daemon=True).start()


def _trim() -> None:
    """Returns free memory now and then. Each of glibc's heaps would stay as large as it has ever been, and as threads
    take turns with the work, the sum of those peaks rises for hours."""
    spent_s = 0.0
    while True:
        sleep(max(TRIM_S, spent_s / TRIM_SHARE))
        began_s = thread_time()
        return_free_memory()
        spent_s = thread_time() - began_s


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    full_collections.is_managed = True
    tune_allocator()
    _start_trimming()
    switch_interval.is_managed = True
    switch_interval.look()
