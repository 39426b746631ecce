"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc
import sys
import threading
from time import monotonic

from phantomdb.protocol._ext.stack_chunks import keep_stack_chunks

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (docs/reference/benchmarks.md, Subscriptions).
GARBAGE_THRESHOLDS = 10_000, 5, 5
SWITCH_INTERVAL_STEP_S = 0.0001  # for each statement that runs
SWITCH_INTERVAL_MAX_S = 0.005  # Python's own
SWITCH_INTERVAL_IDLE_S = 0.001  # among the server's own threads, while no statement runs
SWITCH_INTERVAL_BRIEF_S = 0.002  # at least, while no statement is slow
SLOW_S = 0.01  # a statement that has run for so long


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
        self._mutex = threading.Lock()
        self._began_s: dict[object, float] = {}  # of the running statements, the oldest first

    def note_running(self, statement: object, is_running: bool) -> None:
        """Notes that a statement begins or ceases to run in a thread."""
        if self.is_managed:
            with self._mutex:
                if is_running:
                    self._began_s[statement] = monotonic()
                else:
                    self._began_s.pop(statement, None)
                self._set()

    def look(self) -> None:
        """Shortens the interval if a statement has become slow."""
        with self._mutex:
            self._set()

    def _set(self) -> None:
        began_s = self._began_s
        self.is_long = bool(began_s) and not self.has_consensus and monotonic() - next(iter(began_s.values())) < SLOW_S
        interval_s = min(len(began_s) * SWITCH_INTERVAL_STEP_S, SWITCH_INTERVAL_MAX_S) or SWITCH_INTERVAL_IDLE_S
        sys.setswitchinterval(max(interval_s, SWITCH_INTERVAL_BRIEF_S) if self.is_long else interval_s)


switch_interval = SwitchInterval()


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    keep_stack_chunks()
    switch_interval.is_managed = True
    switch_interval.look()
