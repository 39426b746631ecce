"""Gives out the reserved values of sequences and row ids. core/catalog/sequences.py reserves them."""

import threading
from collections.abc import Callable, Mapping

from phantomdb.core.catalog.objects import Sequence
from phantomdb.core.catalog.sequences import Skipping
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.term import Term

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
    def recall(self) -> None:
        """Takes back what is left of the loan."""

class SequenceFields:
    """The base of SequenceStore, which has `_next_reserving()` and `_next_row_ids_reserving()` for a counter that is
    empty or in use."""

    _store: LocalStore
    _latest: tuple[Term | None, Mapping[int, Counter]]  # the term that was last asked for a counter, and all of its own
    def next(self, sequence: Sequence, skipping: Skipping | None = None) -> int:
        """The next value (nextval), or the next that passes the test of `skipping`. May raise SequenceLimit. Raises
        UndefinedTable if the sequence was dropped."""
    def next_row_ids(self, table: int, count: int = 1) -> range:
        """Returns `count` consecutive ids for rows of a table without a primary key."""
    def note(self, sequence: Sequence, value: int) -> None:
        """Records the value that a row got in the statement running on this thread, for currval() in its session."""
    def journal(self) -> list[tuple[Sequence, int]] | None:
        """The list of keep_journal() in this thread."""
    def keep_journal(self, journal: list[tuple[Sequence, int]] | None) -> None:
        """Names the list to which this thread's inline run adds the values that it takes, for take_back()."""
    def noted(self) -> dict[int, int]:
        """The last value of each sequence since the previous call in this thread; key 0 has the last value of any
        sequence."""
