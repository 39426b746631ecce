"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc
import threading
from sys import setswitchinterval
from time import monotonic

from phantomdb.core._ext.storage.budget import wraps_allocators
from phantomdb.protocol._ext.arenas import manage_arenas

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (asv_bench/graphql/subscriptions.py).
GARBAGE_THRESHOLDS = 10_000, 5, 5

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


def tune_allocator() -> None:
    """Takes effect for new objects, so it gains most before the server's modules are loaded."""
    if not wraps_allocators():  # else budgets would not see the arenas
        manage_arenas()


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    tune_allocator()
    switch_interval.is_managed = True
    switch_interval.look()
