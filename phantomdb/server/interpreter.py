"""Settings of the Python interpreter for a process that does nothing but serve.

`application()` leaves them alone, since its process belongs to the program that mounts it.
"""

from __future__ import annotations

import gc

from phantomdb.core._ext.storage.budget import wraps_allocators
from phantomdb.protocol._ext.arenas import manage_arenas
from phantomdb.protocol._ext.turn_taking import SwitchInterval

# With a thousand clients a full garbage collection stops everything for 0.1 s and finds next to nothing. Python's own
# thresholds cause 7 of them while the clients connect, these cause 1 (asv_bench/graphql/subscriptions.py).
GARBAGE_THRESHOLDS = 10_000, 5, 5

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
