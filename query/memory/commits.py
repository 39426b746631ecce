"""Commits that are larger than memory, on their way from a feed to its reader.

A program that uses only keys and values loads this too, so it imports nothing of the tables.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import starmap
from operator import eq
from typing import TYPE_CHECKING, Any, TypeVar, overload

from phantomdb.core.storage.feed import Batch, Change, NewBatch, batches_of, open_feed
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.query._ext.rows.spilling import Spool
from phantomdb.query.memory_account import assume

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

T = TypeVar("T")
Item = TypeVar("Item")
PURPOSE = "commit"  # its holder in pg_stat_memory
# Makes a collection for the writes of a commit, which draws on the account of memory.
spilling_batch: Callable[[], Spool[object]] = partial(Spool, PURPOSE)


def spilling_batches(store: Store) -> NewBatch:
    """spilling_batch() for a store that may have run no statement, so that the account does not know its budget yet."""
    assume(store)
    return spilling_batch


class SpooledChanges(Sequence[T]):
    """The changes of a large commit, which may be in a temporary file. It can be read like their tuple, by any
    thread. `make` gives the change for an item of the spool."""

    def __init__(self, spool: Sequence[Item], make: Callable[[Item], T]) -> None:
        self._spool, self._make = spool, make

    def __len__(self) -> int:
        return len(self._spool)

    def __iter__(self) -> Iterator[T]:
        return map(self._make, self._spool)

    @overload
    def __getitem__(self, index: int) -> T: ...
    @overload
    def __getitem__(self, index: slice) -> tuple[T, ...]: ...
    def __getitem__(self, index: int | slice) -> T | tuple[T, ...]:
        if isinstance(index, slice):
            return tuple([self[at] for at in range(len(self))[index]])
        return self._make(self._spool[index])

    def __eq__(self, other: object) -> bool:
        return isinstance(other, tuple | SpooledChanges) and len(self) == len(other) and all(map(eq, self, other))

    def __hash__(self) -> int:
        return hash(tuple(self))

    def __reduce__(self) -> tuple[object, ...]:
        return tuple, (list(self),)

    def __repr__(self) -> str:
        return f"<{len(self):,} changes>"


def watch_keys(store: Store, since: int | None, timeout_s: float | None) -> Iterator[Batch]:
    """Store.watch() within the budget of memory."""
    return batches_of(open_feed(store, KV_PREFIX, since, new_batch=spilling_batches(store)), timeout_s, _key_changes)


def _key_changes(writes: Any) -> Sequence[Change]:
    writes = writes.contents() if type(writes) is Spool else writes
    return tuple(starmap(Change, writes)) if type(writes) is list else SpooledChanges(writes, Change._make)
