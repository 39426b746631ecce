"""Rows that move between the root and the groups: for ALTER TABLE, and for `cluster shard`.

A large table of the root is copied into the groups while it is written (core/storage/sharding/copier.py). Its writers
wait only for the last changes, and for the commit of its rules. All other moves happen inside their transaction.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from functools import partial
from itertools import accumulate, count
from typing import TypeGuard, TypeVar

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import FeedLost, NotLeader, RetryableConflict
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.sharding import moves, rules
from phantomdb.core.storage.sharding.copier import PAIR_BYTES, Copier, Outdated
from phantomdb.core.storage.sharding.moved_rows import start_of_move
from phantomdb.core.storage.transactions import Isolation, KeyTransaction, run
from phantomdb.core.support.stopping import check, waiting
from phantomdb.query.catalog.catalog import MAIN_ID
from phantomdb.query.catalog.codec import encode
from phantomdb.query.catalog.keys import CATALOG_PREFIX, id_prefix, id_range
from phantomdb.query.catalog.objects import Table
from phantomdb.query.catalog.storage import fence_key
from phantomdb.query.tables.rows import RowTransaction, TableStore, cover_validated
from phantomdb.query.tables.sharding_rules import has_groups, ids_of, rules_of, shard_columns, write_rules

T = TypeVar("T")
MOVE_TIMEOUT_S = 600.0  # for conflicts; the move itself may take longer
CHECKED_ROWS = 4096
SMALL_TABLE_BYTES = 1 << 20  # with its indexes; up to this size ALTER TABLE moves it inside its transaction
LAST_ROUND_S = 0.2  # once the copies have caught up within this time, the writers are stopped
MOST_ROUNDS = 20  # ... and after so many rounds anyway
ATTEMPTS = 3
POLL_S = 0.05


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
    for number, pair in enumerate(pairs):
        if number % CHECKED_ROWS == 0:
            check()
        yield pair


# -------------------------------------------------------------------- while the table is written


def put_off_move(tables: TableStore, rows: RowTransaction, table: Table) -> bool:
    """Keeps a large table of the root there, although the transaction is about to save this definition with a clause.
    Returns whether it does; then await_move() is due after the commit."""
    core = rows.transaction.core
    keys = TransactionKeySpace(core, rules.PREFIX)
    if not (_may_copy(tables) and has_groups(keys) and _is_waiting(keys, table)):
        return False
    pairs = (pair for number in table.stored_ids for pair in rows.space.scan(*id_range(number)))
    sizes = accumulate(PAIR_BYTES + len(key) + len(value) for key, value in pairs)
    if is_large := any(size > SMALL_TABLE_BYTES for size in sizes):
        moves.begin(core, table.id)
    return is_large


def await_move(tables: TableStore, table: int) -> None:
    """Returns when a move that was put off is over. The root's leader does it, also if this call is stopped."""
    while table in moves.pending(tables.store.engine):
        check()
        if tables.store.term.leads and not tables.store.is_attached and tables.moving.acquire(blocking=False):
            try:
                _move(tables, table)
            finally:
                tables.moving.release()
        else:
            with waiting():
                time.sleep(POLL_S)


def shard_tables(tables: TableStore, note: Callable[[str, int, int], object] = lambda *_: None) -> None:
    """Records that there are groups, moves the declared tables there, and ends the moves that were interrupted. It may
    be called again after any interruption. note(name, tables done, all): before each table."""
    names = _run(tables, "serializable", partial(_note_groups, tables))
    for done, (number, name) in enumerate(sorted(names.items())):
        note(name, done, len(names))
        if _may_copy(tables):
            with tables.moving:
                _move(tables, number)
        else:
            _run(tables, "read committed", partial(_give_rules, tables, number, None))


def _run(tables: TableStore, isolation: Isolation, function: Callable[[KeyTransaction], T]) -> T:
    return run(partial(KeyTransaction, tables.store, CATALOG_PREFIX, isolation), function, timeout_s=MOVE_TIMEOUT_S)


def _may_copy(tables: TableStore) -> bool:
    """The feeds and backups of older nodes would take the copies for rows."""
    return tables.store.allowed_format() >= FORMAT_OF_LARGE_VALUES


def _is_waiting(keys: TransactionKeySpace, table: object) -> TypeGuard[Table]:
    """Whether it is a table that has the clause, and lies in the root."""
    return isinstance(table, Table) and bool(shard_columns(table)) and not keys.get(id_prefix(table.id))


def _due_rules(tables: TableStore, rows: RowTransaction, number: int) -> dict[int, bytes]:
    if not _is_waiting(TransactionKeySpace(rows.transaction.core, rules.PREFIX), rows.catalog.get(number)):
        return {}
    return rules_of(rows.layout(number), tables.store.allowed_format())


def _renew_catalog(tables: TableStore, rows: RowTransaction) -> None:
    """A new version makes all nodes plan again, and puts this transaction in line with other definitions."""
    tables.catalogs.change(rows.transaction, rows.catalog.with_object(rows.catalog.objects[MAIN_ID]))


def _note_groups(tables: TableStore, transaction: KeyTransaction) -> dict[int, str]:
    """Returns the names of the tables that are to move, by their ids. One that was dropped on its way has none."""
    rows, keys = tables.rows(transaction), TransactionKeySpace(transaction.core, rules.PREFIX)
    if not has_groups(keys):
        keys.put(rules.HAS_GROUPS, b"")
        _renew_catalog(tables, rows)
    names = {table.id: table.name for table in rows.catalog.objects.values() if _is_waiting(keys, table)}
    return dict.fromkeys(moves.pending(tables.store.engine), "") | names


def _move(tables: TableStore, number: int) -> None:
    """Copies a table into the groups and gives it its rules, or removes the copies of one that no longer needs them.
    A table that is redefined during each attempt is at last copied while its writers wait."""
    for attempt in count():
        if not tables.store.term.leads:  # it would take the move from the next leader
            raise NotLeader
        if (begun := _run(tables, "serializable", partial(_begin, tables, number))) is None:
            return
        with suppress(Outdated, FeedLost), closing(Copier(tables.store, number, *begun)) as copier:
            copier.clear()
            for _ in range(MOST_ROUNDS if copier.stored_rules and attempt < ATTEMPTS else 0):
                began = time.monotonic()
                copier.follow()
                if time.monotonic() - began < LAST_ROUND_S:
                    break
            _run(tables, "read committed", partial(_give_rules, tables, number, copier))
            return


def _begin(tables: TableStore, number: int, transaction: KeyTransaction) -> tuple[bytes, dict[int, bytes]] | None:
    """Returns the new row of the move and the rules that the table is to get, or None if there is nothing to do."""
    due = _due_rules(tables, tables.rows(transaction), number)
    return (moves.begin(transaction.core, number, due), due) if due or moves.row_of(transaction.core, number) else None


def _give_rules(tables: TableStore, number: int, copier: Copier | None, transaction: KeyTransaction) -> None:
    """Ends a move while the table's writers wait. Without a `copier` the transaction itself has all rows."""
    core = transaction.core
    keys = TransactionKeySpace(core, rules.PREFIX)
    while True:  # until it holds the table's definition, and so its writers
        mark, rows = core.mark(), tables.rows(transaction)
        if not _is_waiting(keys, table := rows.catalog.get(number)):
            break
        rows.catalog_space.put(fence_key(number), encode(table))
        cover_validated(rows.space, *id_range(number))
        if transaction.validate_and_lock():
            core.renew()
            break
        core.rollback_to(mark)
    rows = tables.rows(transaction)
    due = _due_rules(tables, rows, number)
    if copier is not None:
        if due != copier.stored_rules or moves.row_of(core, number) != copier.row:
            raise Outdated
        copier.follow(core.snapshot_timestamp)
        moves.end(core, number)
        write_rules(keys, due)
        for start, stop in map(id_range, due):
            cover_validated(rows.space, start, stop)
            rows.space.delete_range(start_of_move(start), stop)
    elif due:
        write_rules(keys, due)
        move_rows(rows, number)
    if not transaction.validate_and_lock():
        raise RetryableConflict("a table was changed while it was sharded")
    if due:
        core.renew()
        _renew_catalog(tables, tables.rows(transaction))
