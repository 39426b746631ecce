"""Finds keys by equal values. One read or one prefix is enough, except for intervals: 24 hours and 1 day are equal but
have two keys, since a key also preserves how its value is written. The keys of equal intervals are adjacent, whatever
follows them in the key.

A unique key that is taken may be about to be freed. The statement that wants it waits for the row's deleter.

    the deleter rolls back    the key is taken
    it commits                the statement runs again; if its snapshot must stay, RetryableConflict

The wait comes before the error is raised, since a routine or a bulk write may handle the error and go on. Only a
statement that has found a duplicate gets here. At "read committed" the end of each statement does the same, and an
optimistic transaction that the program has begun never waits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, cast

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.transactions import CONCURRENT_UPDATE, KeyTransaction
from phantomdb.query import context
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.indexes.keys import after
from phantomdb.query.tables.rows import RowTransaction, await_visible, cover_validated, get_validated
from phantomdb.query.values import Interval, Value
from phantomdb.query.values.ordering import equal_intervals

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.indexes.keys import OrderedKeys


def holder(space: TransactionKeySpace, keys: OrderedKeys, key: bytes) -> tuple[bytes, bytes] | None:
    """The owner's own key, and the value stored there. None: the key is free, and must still be free at commit."""
    row_key = get_validated(space, key)
    if row_key is not None:
        return key, row_key
    if keys.first_interval is None or (values := keys.decode(key))[keys.first_interval] is None:
        return None
    # a non-unique entry has no value
    return next((pair for pair in beginning_with(space, keys, values) if pair[1]), None)


def beginning_with(
    space: TransactionKeySpace, keys: OrderedKeys, values: Sequence[Value]
) -> Iterator[tuple[bytes, bytes]]:
    """(key, value) of the keys whose first values equal `values`. The commit validates that there are no others."""
    at = keys.first_interval
    if at is None or at >= len(values):
        start = keys.prefix_of(values)
        cover_validated(space, start, stop := after(start))
        return space.scan(start, stop)
    start, stop = keys.range(values[:at], *equal_intervals(cast("Interval", values[at])))
    cover_validated(space, start, stop)
    wanted = keys.prefix_of(in_one_spelling(values))
    return (
        (key, value)
        for key, value in space.scan(start, stop)
        if keys.prefix_of(in_one_spelling(keys.decode(key)[: len(values)])) == wanted
    )


def in_one_spelling(values: Sequence[Value]) -> tuple[Value, ...]:
    """The values, with the same interval for all that are equal."""
    return tuple([equal_intervals(value)[0] if isinstance(value, Interval) else value for value in values])


def await_deleter(core: TransactionCore, table: int, key: bytes, *, is_error: bool = True) -> None:
    """Returns if a key that the running statement has found stays taken. Raises RetryableConflict otherwise.

    A direct run cannot wait. It goes to the session by its error, or by GiveUp if the duplicate is none."""
    running = context.running()
    caller = None if running is None else running.caller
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


def _deleter(store: Store, key: bytes) -> int:
    """The number of the open transaction that has deleted a key, or 0. One that only locks it does not count."""
    probe = KeyTransaction(store, None, "read committed")
    try:
        TransactionKeySpace(probe.core, ROWS_PREFIX).validate(key)
        return max(0, probe.core.validate_and_lock())
    finally:
        probe.rollback()
