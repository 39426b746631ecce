"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc

from phantomdb.protocol._ext.stack_chunks import keep_stack_chunks
from phantomdb.protocol._ext.turn_taking import SwitchInterval

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (docs/reference/benchmarks.md, Subscriptions).
GARBAGE_THRESHOLDS = 10_000, 5, 5

switch_interval = SwitchInterval()


def tune_for_serving() -> None:
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    keep_stack_chunks()
    switch_interval.is_managed = True
    switch_interval.look()
