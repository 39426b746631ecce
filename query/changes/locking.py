"""The locks of SELECT ... FOR UPDATE, which a Lock of the plan takes row by row.

A row may have changed between the snapshot and its lock. The statement then runs again on a newer snapshot, if it is at
"read committed" or the first of its transaction to read (repetition.py); otherwise it fails.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks import Mode, RowMode, Target
from phantomdb.core.storage.locks.holder import RowLock
from phantomdb.core.storage.transactions import CONCURRENT_UPDATE
from phantomdb.query import context
from phantomdb.query.errors import LockNotAvailable, QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.state.repetition import Repeating, Repetition, StaleRows
from phantomdb.query.tables.rows import RowTransaction, row_locks

if TYPE_CHECKING:
    from phantomdb.query.state.identity import Identity
    from phantomdb.query.state.transaction_state import TransactionState
    from phantomdb.query.tables.layout import TableLayout

T = TypeVar("T")
HASTY_ATTEMPTS = 2  # that end at their first changed row; later ones go on, so that each locks all rows that it finds
MAX_RENEWALS = 20  # of a snapshot only because others have committed while rows were locked
PAUSE_S = 0.0005  # until the commit that has changed a row is visible


class LockingSession(Repeating, Protocol):
    """What a statement that locks rows needs of its session."""

    identity: Identity
    transaction_state: TransactionState
    notices: list[str]


def locked_tables(root: plan.Node) -> tuple[int, ...]:
    """The tables whose rows a plan may lock."""
    return tuple(dict.fromkeys(row.table for part in walk(root) if isinstance(part, plan.Lock) for row in part.rows))


def begin(session: LockingSession, rows: RowTransaction, tables: Sequence[int]) -> None:
    """Locks the locked_tables() of a statement, whether or not it will find rows. Raises InsufficientPrivilege for a
    reader, ReadOnlyTransaction, and as RowTransaction.use_for_locking() does."""
    session.identity.require_writing("lock rows")
    for table in tables:
        session.transaction_state.require_writable("SELECT FOR UPDATE or FOR SHARE", table, rows.catalog)
    rows.transaction.term.require()  # or nothing would keep the rows from changing
    for table in tables:
        if not _passes_table(rows, table):
            rows.use_for_locking(table)


def run(session: LockingSession, rows: RowTransaction, attempt: Callable[[], T], *, has_effects: bool) -> T:
    """Runs a statement that locks rows. If its transaction has read nothing yet, the snapshot then includes what the
    previous holders have written. A statement that `has_effects` is repeated only after a wait or a changed row. Raises
    LockNotAvailable if NOWAIT meets a locked row; RetryableConflict after a wait that is too long, a deadlock, or if a
    row has changed since the transaction began."""
    transaction = rows.transaction
    if not session.transaction_state.refresh(rows):
        return attempt()
    mark, notice_count = transaction.core.mark(), len(session.notices)
    with Repetition(session, transaction) as repetition:
        while True:
            try:
                result = attempt()
                may_renew = repetition.has_new_locks and not has_effects and repetition.count < MAX_RENEWALS
                if not repetition.is_stale and not (may_renew and session.transaction_state.may_be_behind(rows)):
                    return result
            except StaleRows:
                pass
            except QueryError:
                if not repetition.is_stale:
                    raise
            rows.undo(mark)
            del session.notices[notice_count:]
            repetition.drop()
            _renew(session, rows)


def run_once(session: LockingSession, rows: RowTransaction, attempt: Callable[[], T]) -> T:
    """run(), except that a changed row fails the statement unless it is at "read committed"."""
    session.transaction_state.refresh(rows)
    return attempt()


def _renew(session: LockingSession, rows: RowTransaction) -> None:
    """Moves the snapshot to now, and forgets what the dropped attempt has read."""
    context.current().check()
    rows.transaction.term.catch_up()
    if not rows.transaction.core.renew():
        time.sleep(PAUSE_S)
    rows.fenced.clear()
    session.transaction_state.require_same_catalog(rows)


class RowLocker:
    """Locks the rows that pass a Lock. `tables`: each lock, with its table's layout and the slot of its key."""

    def __init__(self, tables: Sequence[tuple[plan.RowLock, TableLayout, int]]) -> None:
        self._tables = [(lock, _mode_of(lock), layout, slot) for lock, layout, slot in tables]

    def lock(self, frame: Sequence[Any]) -> bool:
        """Locks the rows in the frame. Returns False if SKIP LOCKED leaves them out. Raises as run() does, and
        StaleRows."""
        for lock, mode, layout, slot in self._tables:
            if (row_key := frame[slot]) is None:  # an outer join may have no row of a table
                continue
            if not _take(lock, layout, layout.key_of(row_key), mode):
                return False
        return True


def _mode_of(lock: plan.RowLock) -> RowMode:
    if lock.is_shared:
        return RowMode.KEY_SHARE if lock.is_weak else RowMode.SHARE
    return RowMode.NO_KEY_UPDATE if lock.is_weak else RowMode.UPDATE


def _take(lock: plan.RowLock, layout: TableLayout, key: bytes, mode: RowMode) -> bool:
    caller = context.caller()
    assert caller is not None
    session, rows = caller
    transaction, parts = rows.transaction, row_locks(rows.unguarded.space, layout, key, mode)
    if _passes_table(rows, lock.table):
        return _take_unlocked(rows, lock, parts)
    are_new = [not transaction.holder.holds_row(*part) for part in parts]
    if has_waited := not rows.lock_row(lock.table, parts, waits=False):
        if lock.wait is not plan.LockWait.WAIT:
            return _leave_out(rows, lock)
        if lock.is_shared and (transaction.is_programs or transaction.holder.was_refused_by_neighbour()):
            if not transaction.is_programs:
                transaction.pass_table_lock()  # the holder must stay free to change the row
            rows.validate_row(parts)
            return True
        shared = [(parts[0][0], RowMode.SHARE)]
        is_new = not transaction.holder.holds_row(*shared[0])
        if _shares_with_neighbour(rows, lock.table, shared[0], is_new=is_new):
            parts, are_new, has_waited = shared, [is_new], False
        else:
            rows.lock_row(lock.table, parts, waits=True)
    if session.repetition is not None:
        for part, is_new in zip(parts, are_new, strict=True):
            session.repetition.note_lock(part, is_new=is_new)
    session.transaction_state.note_lock(rows, parts[0], guards_calls=has_waited)
    _require_current(session, rows, lock, parts, has_waited=has_waited)
    return True


def _leave_out(rows: RowTransaction, lock: plan.RowLock) -> bool:
    """Handles a row that is locked by another: returns False for SKIP LOCKED, and raises LockNotAvailable for
    NOWAIT."""
    if lock.wait is plan.LockWait.NOWAIT:
        name = rows.catalog.table(lock.table).name
        raise LockNotAvailable(f'could not obtain lock on row in relation "{name}"')
    return False


def _passes_table(rows: RowTransaction, table: int) -> bool:
    """Whether a neighbour has locked the whole table."""
    holder = rows.transaction.holder
    return (
        (holder.is_programs or table in holder.table.strong)
        and (("relation", table), Mode.ROW_SHARE) not in holder.held
        and not holder.table.try_acquire(holder, ("relation", table), Mode.ROW_SHARE)
        and bool(holder.modes_of_neighbours(("relation", table), Mode.ROW_SHARE))
    )


def _take_unlocked(rows: RowTransaction, lock: plan.RowLock, parts: Sequence[RowLock]) -> bool:
    """_take() in a table that a neighbour has locked. An entry of the lock table stops others who pass that neighbour,
    and leaves the neighbour free to change the row."""
    holder = rows.transaction.holder
    entry: Target = ("row", parts[0][0])
    if not lock.is_shared and not holder.table.try_acquire(holder, entry, Mode.EXCLUSIVE):
        if lock.wait is not plan.LockWait.WAIT:
            return _leave_out(rows, lock)
        holder.lock(entry, Mode.EXCLUSIVE)
    rows.transaction.pass_table_lock()
    rows.validate_row(parts)
    return True


def _shares_with_neighbour(rows: RowTransaction, table: int, shared: RowLock, *, is_new: bool) -> bool:
    """Called when an exclusive lock on a row was refused. If a neighbour only shares the row, this takes it FOR SHARE
    instead, and an entry of the lock table against others who do the same. False: the transaction has to wait."""
    holder = rows.transaction.holder
    if not holder.was_refused_by_neighbour() or not rows.lock_row(table, [shared], waits=False):
        return False
    if holder.table.try_acquire(holder, ("row", shared[0]), Mode.EXCLUSIVE):
        return True
    if is_new:
        holder.unlock([shared])
    return False


def _require_current(
    session: LockingSession, rows: RowTransaction, lock: plan.RowLock, parts: Sequence[RowLock], *, has_waited: bool
) -> None:
    """Ends or marks the attempt if the snapshot lacks what the row's previous holder has written."""
    transaction, repetition = rows.transaction, session.repetition
    has_changed = rows.has_changed(parts)
    if repetition is None or repetition.depth != session.call_stack.depth:
        if has_changed and not transaction.renews:
            raise RetryableConflict(CONCURRENT_UPDATE)
        if has_changed:  # the statement around the routine then fails its validation
            rows.validate_row(parts)
    elif has_changed or (has_waited and not transaction.renews and session.transaction_state.may_be_behind(rows)):
        if repetition.count < HASTY_ATTEMPTS or lock.wait is plan.LockWait.SKIP:
            raise StaleRows
        repetition.is_stale = True
