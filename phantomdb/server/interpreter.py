"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc
import sys

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (docs/benchmarks.md, Subscriptions).
GARBAGE_THRESHOLDS = 10_000, 5, 5
# How long a thread that computes may keep the GIL from one that waits. A short request waits that long each time that
# it comes back from a system call, so with Python's 5 ms one slow statement makes all others ten times slower.
SWITCH_INTERVAL_S = 0.0002


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    sys.setswitchinterval(SWITCH_INTERVAL_S)
