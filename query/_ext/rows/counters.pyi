"""Gives out the reserved values of sequences and row ids. query/catalog/sequences.py reserves them."""

import threading
from collections.abc import Callable

from phantomdb.query.catalog.objects import Sequence

class Counter:
    """The values that are reserved but not yet given out: `left` of them, beginning with `next`. Guarded by `lock`."""

    sequence: Sequence
    next: int
    left: int
    last: int | None  # the last value given out
    restart: bytes | None  # the restart row when they were reserved
    block: int  # the size of the last reservation
    reserved_s: float  # and its time
    loan: Callable[[], int] | None  # ends the loan of the values before `next`; see SequenceStore.lend()
    @property
    def lock(self) -> threading.Lock: ...
    def __init__(self, sequence: Sequence, block: int) -> None: ...
    def give(self, count: int) -> int:
        """Takes `count` of its values, and returns the first."""
    def give_if_ready(self, count: int, sequence: Sequence | None = None) -> int | None:
        """give(), for a caller without the lock. None: the counter is in use, has too few values, or those of another
        object than `sequence`."""
    def recall(self) -> None:
        """Takes back what is left of the loan."""
