"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc
import sys
import threading

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (docs/reference/benchmarks.md, Subscriptions).
GARBAGE_THRESHOLDS = 10_000, 5, 5
SWITCH_INTERVAL_STEP_S = 0.0001  # for each statement that runs
SWITCH_INTERVAL_MAX_S = 0.005  # Python's own
SWITCH_INTERVAL_IDLE_S = 0.001  # among the server's own threads, while no statement runs


class SwitchInterval:
    """Sets how long a thread that computes may keep the GIL from a thread that waits for it. Thread-safe.

    A short request waits that long each time that it returns from a system call, so with Python's 5 ms one slow
    statement makes all others ten times slower. But each waiting thread also wakes once an interval: at a fixed 0.2 ms,
    eight busy threads lose a quarter of their speed. So the interval grows with the number of running statements, which
    keeps the rate of those wake-ups constant.
    """

    def __init__(self) -> None:
        self.is_managed = False
        self._mutex = threading.Lock()
        self._running = 0

    def note_running(self, change: int) -> None:
        """Count statements that begin (1) or cease (-1) to run in a thread."""
        if self.is_managed:
            with self._mutex:
                self._running += change
                interval_s = min(self._running * SWITCH_INTERVAL_STEP_S, SWITCH_INTERVAL_MAX_S)
                sys.setswitchinterval(interval_s if self._running > 0 else SWITCH_INTERVAL_IDLE_S)


switch_interval = SwitchInterval()


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    switch_interval.is_managed = True
    switch_interval.note_running(0)
