"""A unique key that is taken may be about to be freed. The statement that wants it waits for the row's deleter.

    the deleter rolls back    the key is taken
    it commits                the statement runs again; if its snapshot must stay, RetryableConflict

The wait comes before the error is raised, since a routine or a bulk write may handle the error and go on. Only a
statement that has found a duplicate gets here. At "read committed" the end of each statement does the same, and an
optimistic transaction that the program has begun never waits.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core import context
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.values.giving_up import GiveUp
from phantomdb.core.catalog.keys import ROWS_PREFIX
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.transactions import CONCURRENT_UPDATE, KeyTransaction
from phantomdb.core.tables.rows import RowTransaction, await_visible

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore


def await_deleter(core: TransactionCore, table: int, key: bytes, *, is_error: bool = True) -> None:
    """Returns if a key that the running statement has found stays taken. Raises RetryableConflict otherwise.

    A fast statement cannot wait. It goes to the general path by its error, or by GiveUp if the duplicate is none."""
    running = context.running()
    caller = running.caller if isinstance(running, context.StatementContext) else None
    if caller is None or caller[1].transaction.core is not core:
        if not is_error:
            raise GiveUp("another transaction holds the key")
        return
    session, rows = caller
    transaction: KeyTransaction = rows.transaction
    holder, internal_key = transaction.holder, bytes((ROWS_PREFIX,)) + key
    is_alone = session.transaction_state.is_autocommit or holder.is_implicit
    if transaction.renews or not (transaction.is_pessimistic or is_alone):
        return
    while core.engine.holder(internal_key, holder.number):
        transaction.term.catch_up()  # a probe that lacks the key's last commit finds no deleter
        if (number := _deleter(session.engine.store, key)) in (0, holder.number):
            break
        holder.wait_for_end(number, holder.patience_s)
        transaction.term.catch_up()
    if _is_freed(rows, table, key):
        raise (LockAwaited if holder.can_repeat else RetryableConflict)(CONCURRENT_UPDATE)


def _is_freed(rows: RowTransaction, table: int, key: bytes) -> bool:
    """Whether a commit since the snapshot has deleted a key that the transaction has not written itself."""
    core, stop = rows.transaction.core, key + b"\0"
    committed = KeySpace(core.engine, ROWS_PREFIX)
    if rows.unguarded.space.own_writes(key, stop) or not committed.changed_since(core.snapshot_timestamp, key, stop):
        return False
    if not rows.is_sharded(table):  # the commits of groups never become visible in the root
        await_visible(core, key, stop)
    return committed.get(key) is None


def _deleter(store: LocalStore, key: bytes) -> int:
    """The number of the open transaction that has deleted a key, or 0. One that only locks it does not count."""
    probe = KeyTransaction(store, None, "read committed")
    try:
        TransactionKeySpace(probe.core, ROWS_PREFIX).validate(key)
        return max(0, probe.core.validate_and_lock())
    finally:
        probe.rollback()
