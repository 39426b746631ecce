"""Rows that move between the root and the groups: for ALTER TABLE, and for `cluster shard`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.catalog.catalog import MAIN_ID
from phantomdb.core.catalog.codec import encode
from phantomdb.core.catalog.keys import CATALOG_PREFIX, id_prefix, id_range
from phantomdb.core.catalog.objects import Table
from phantomdb.core.catalog.storage import fence_key
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding import rules
from phantomdb.core.storage.sharding.moved_rows import start_of_move
from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.core.support.stopping import check
from phantomdb.core.tables.rows import RowTransaction, TableStore, cover_validated
from phantomdb.core.tables.sharding_rules import has_groups, ids_of, rules_of, shard_columns, write_rules

MOVE_TIMEOUT_S = 600.0  # for conflicts; the move itself may take longer
CHECKED_ROWS = 4096


def move_rows(rows: RowTransaction, table: int) -> None:
    """Writes the rows and index entries of a table anew, so that they go where the transaction's rules say. It does
    nothing if it has changed none of them. Feeds know the move by its range delete, and do not show it."""
    keys = TransactionKeySpace(rows.transaction.core, rules.PREFIX)
    if not keys.own_writes(id_prefix(table), id_prefix(table) + b"\0"):
        return
    for number in ids_of(rows.catalog.table(table)):
        start, stop = id_range(number)
        cover_validated(rows.space, start, stop)
        pairs = rows.space.scan(start, stop)  # it does not see the writes that follow
        rows.space.delete_range(start_of_move(start), stop)
        rows.space.write(_stoppable(pairs))


def _stoppable(pairs: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
    for count, pair in enumerate(pairs):
        if count % CHECKED_ROWS == 0:
            check()
        yield pair


# -------------------------------------------------------------------- cluster shard


def shard_tables(tables: TableStore, note: Callable[[str, int, int], object] = lambda *_: None) -> None:
    """Records that there are groups, and moves the declared tables there, each in one transaction. Its writers wait
    meanwhile. It may be called again after any interruption. note(name, tables done, all): before each table."""
    begin = partial(KeyTransaction, tables.store, CATALOG_PREFIX)
    waiting = run(partial(begin, "serializable"), partial(_note_groups, tables), timeout_s=MOVE_TIMEOUT_S)
    for done, table in enumerate(waiting):
        note(table.name, done, len(waiting))
        run(partial(begin, "read committed"), partial(_shard_table, tables, table.id), timeout_s=MOVE_TIMEOUT_S)


def _renew_catalog(tables: TableStore, rows: RowTransaction) -> None:
    """A new version makes all nodes plan again, and puts this transaction in line with other definitions."""
    tables.catalogs.change(rows.transaction, rows.catalog.with_object(rows.catalog.objects[MAIN_ID]))


def _note_groups(tables: TableStore, transaction: KeyTransaction) -> list[Table]:
    rows, keys = tables.rows(transaction), TransactionKeySpace(transaction.core, rules.PREFIX)
    if not has_groups(keys):
        keys.put(rules.HAS_GROUPS, b"")
        _renew_catalog(tables, rows)
    return sorted(
        (
            table
            for table in rows.catalog.objects.values()
            if isinstance(table, Table) and shard_columns(table) and not keys.get(id_prefix(table.id))
        ),
        key=lambda table: table.id,
    )


def _shard_table(tables: TableStore, number: int, transaction: KeyTransaction) -> None:
    keys, fence = TransactionKeySpace(transaction.core, rules.PREFIX), fence_key(number)
    while True:  # until it holds the table's definition, and so its writers
        mark, rows = transaction.core.mark(), tables.rows(transaction)
        table = rows.catalog.get(number)
        if not isinstance(table, Table) or not shard_columns(table) or keys.get(id_prefix(number)):
            return
        rows.catalog_space.put(fence, encode(table))
        cover_validated(rows.space, *id_range(number))
        if transaction.validate_and_lock():
            break
        transaction.core.rollback_to(mark)
    transaction.core.renew()
    rows = tables.rows(transaction)
    write_rules(keys, rules_of(rows.layout(number), tables.store.allowed_format()))
    move_rows(rows, number)
    if not transaction.validate_and_lock():
        raise RetryableConflict(f'table "{table.name}" was changed while it was sharded')
    transaction.core.renew()
    _renew_catalog(tables, tables.rows(transaction))
