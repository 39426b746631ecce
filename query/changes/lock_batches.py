"""The locks of many rows in few trips, where other nodes keep them.

    one trip asks which rows are locked or have changed  -->  each run of free rows is locked at once
                                                              a locked row is left out for SKIP LOCKED
                                                              any other row takes the way of locking.py, and may wait

A run is locked only after the rows before it, and without waiting. So a statement holds the same rows while it waits as
it would row by row, and ORDER BY still prevents deadlocks.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core.storage.locks import Mode, RowMode
from phantomdb.core.storage.sharding.messages import KeyState
from phantomdb.query import context
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.changes.locking import LockingSession, RowLocker
from phantomdb.query.plans import plan
from phantomdb.query.tables.rows import RowTransaction, locks_entries, row_locks

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.holder import RowLock
    from phantomdb.core.storage.sharding.routing import Routing

Batch = Sequence[Sequence[Any]]
FEWEST_ROWS = 3  # for fewer, the question costs more than it saves
ATTEMPTS = 3  # for one batch, if others lock its rows between the question and the request
_ROWS = bytes([ROWS_PREFIX])


class BatchLocker(RowLocker):
    """Locks the rows of a Lock whose statement will ask for all of them."""

    def lock_all(self, batch: Batch) -> Iterator[bool]:
        """Yields what lock() returns for each row."""
        done = 0
        if len(batch) >= FEWEST_ROWS:
            caller = context.caller()
            assert caller is not None
            for _ in range(ATTEMPTS if self._is_elsewhere(caller[1]) else 0):
                for passes in self._until_refused(*caller, batch[done:]):
                    done += 1
                    yield passes
        yield from map(self.lock, batch[done:])

    def _is_elsewhere(self, rows: RowTransaction) -> bool:
        """Whether the locks go through the router, and nothing else has to come before them."""
        holder, tables = rows.transaction.holder, [lock.table for lock, *_ in self._tables]
        return (
            rows.transaction.term.is_remote or any(map(rows.is_sharded, tables)) or self._is_for_all_groups(rows)
        ) and all((("relation", table), Mode.ROW_SHARE) in holder.held for table in tables)

    def _is_for_all_groups(self, rows: RowTransaction) -> bool:
        return any(mode is RowMode.UPDATE and rows.has_sharded_children(lock.table) for lock, mode, *_ in self._tables)

    def _until_refused(self, session: LockingSession, rows: RowTransaction, batch: Batch) -> Iterator[bool]:
        """Yields what lock() returns for the first rows, up to a run that is no longer free."""
        transaction, routing = rows.transaction, rows.transaction.core.engine.routing
        assert routing is not None
        missing = self._missing_locks(rows, routing, batch)
        found = routing.key_states(transaction.core, transaction.holder.number, [one for its in missing for one in its])
        states = [max([found.get(key, KeyState.FREE) for key, _ in its], default=KeyState.FREE) for its in missing]
        skips = all(lock.wait is plan.LockWait.SKIP for lock, *_ in self._tables)
        left_out = KeyState.LOCKED if skips else None
        stops = [at for at, state in enumerate(states) if state not in (KeyState.FREE, left_out)]
        start = 0
        for stop in (*stops, len(batch)):
            run = [one for at in range(start, stop) if states[at] is KeyState.FREE for one in missing[at]]
            if not self._take_run(session, rows, run):
                return
            for at in range(start, min(stop + 1, len(batch))):
                yield states[at] is not left_out and self.lock(batch[at])
            start = stop + 1

    def _missing_locks(self, rows: RowTransaction, routing: Routing, batch: Batch) -> list[list[RowLock]]:
        """Returns for each row those of its locks that the transaction does not hold."""
        holder, missing = rows.transaction.holder, [list["RowLock"]() for _ in batch]
        for _, mode, layout, slot in self._tables:
            keys = {at: layout.key_of(row[slot]) for at, row in enumerate(batch) if row[slot] is not None}
            if locks_entries(layout, mode):
                routing.prefetch([_ROWS + key for key in keys.values()], rows.transaction.snapshot_timestamp)
            for at, key in keys.items():
                locks = row_locks(rows.unguarded.space, layout, key, mode)
                missing[at] += [one for one in locks if not holder.holds_row(*one)]
        return missing

    def _take_run(self, session: LockingSession, rows: RowTransaction, locks: Sequence[RowLock]) -> bool:
        holder = rows.transaction.holder
        new = [one for one in dict.fromkeys(locks) if not holder.holds_row(*one)]  # a join may give a row again
        if new and not holder.try_rows(new, in_all_groups=self._is_for_all_groups(rows)):
            return False
        if session.repetition is not None:
            for one in new:
                session.repetition.note_lock(one, is_new=True)
        return True
