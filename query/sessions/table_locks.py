"""The locks on tables that a statement asks for: LOCK TABLE, and definitions.

A transaction that waits for others takes the locks of a definition at once. An optimistic one takes them at its commit,
so that nobody waits for it meanwhile.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.core.storage.locks import Mode, Target
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Table, View
from phantomdb.query.catalog.rights import Rights, denied, owner_rights
from phantomdb.query.errors import LockNotAvailable
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.tables.rows import RowTransaction, await_visible, cover_validated

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog, Relation
    from phantomdb.query.execution.session_state import SessionState

_WRITING = ("update", "delete", "truncate")
_PRIVILEGES = {Mode.ACCESS_SHARE: ("select", *_WRITING), Mode.ROW_EXCLUSIVE: ("insert", *_WRITING)}


def lock_table(
    session: SessionState, rows: RowTransaction, table: int, *, waits: bool, mode: int = Mode.ACCESS_EXCLUSIVE
) -> None:
    """LOCK TABLE, of a table or of a view with all that it reads. `mode` is from 1, ACCESS SHARE, to 8. A transaction
    that has run no query yet sees what the previous holders have committed. May raise LockNotAvailable,
    RetryableConflict or InsufficientPrivilege."""
    mode, rows = Mode(mode), rows.unguarded
    if mode is not Mode.ACCESS_SHARE:
        session.identity.require_writing("lock tables")
    relation = rows.catalog.relation(table)
    if (rights := session.identity.limited_rights(rows.catalog)) is not None:
        rights.require_use(relation)
    for user, checked in _with_users(rows.catalog, rights, relation):
        if user is not None:
            _require_right(user, checked, mode)
    if not session.identity.may_write:  # a reader holds up nobody
        rows.fence(table)
        return
    holder = rows.transaction.holder
    holder.enter()
    locked = rows.catalog.with_tables_below([table])
    passed = [number for number in locked if waits and _passes(rows, number, mode)]
    has_waited = False
    for number in locked:
        if number in passed:
            continue
        if waits:
            has_waited |= holder.lock(("relation", number), mode)
        elif not holder.table.try_acquire(holder, ("relation", number), mode):
            raise LockNotAvailable(f'could not obtain lock on relation "{rows.catalog.relation(number).name}"')
    rows.after_lock(has_waited)
    stopped = [number for number in locked if isinstance(rows.catalog.get(number), Table)]
    for number in stopped if mode >= Mode.SHARE else ():
        if number not in passed:
            _stop_writers(session, rows, number)
    for number in passed:
        rows.transaction.pass_table_lock()
        rows.fence(number)
        if number in stopped and mode >= Mode.SHARE:
            cover_validated(rows.space, *id_range(number))
    session.transaction_state.note_lock(rows, table)
    if not session.call_stack.depth and not rows.transaction.renews and rows.transaction.refresh():
        rows.catalog = session.transaction_state.caught_up(rows, rows.catalog)


def _require_right(user: Rights, relation: Relation, mode: Mode) -> None:
    user.require_one(_PRIVILEGES.get(mode, _WRITING), relation)
    takes_grant = mode > Mode.ROW_EXCLUSIVE and user.is_shut_out(relation)  # any change takes the weaker modes
    if takes_grant and not any(user.is_granted(privilege, relation) for privilege in _WRITING):
        raise denied(relation, "No policy lets the role change its rows, so this lock takes a grant.")


def _passes(rows: RowTransaction, relation: int, mode: Mode) -> bool:
    """Whether the transaction goes on without the lock, because a neighbour is in its way. Two locks that both stop
    writers do wait for each other."""
    held = rows.transaction.holder.modes_of_neighbours(("relation", relation), mode)
    return bool(held) and min(mode, max(held)) < Mode.SHARE


def _with_users(catalog: Catalog, user: Rights | None, relation: Relation) -> Iterator[tuple[Rights | None, Relation]]:
    """The relation and those that it reads, each with the rights that it is used with; None: no rule applies."""
    yield user, relation
    if not isinstance(relation, View) or relation.partition is not None:
        return
    named = relation.depends_on
    is_writers = not relation.owned_by and catalog.schema_by_id(relation.schema).name == TEMPORARY_SCHEMA
    if not (relation.is_invoker or is_writers):  # a writer's view has no owner, and must not pass for the admin's
        user = owner_rights(catalog, relation)
        scans = [part for part in walk(relation.query) if isinstance(part, plan.Scan) and not part.through]
        named = (*(number for number, _ in relation.reads), *(scan.table for scan in scans)) if user else named
    for number in named:
        yield from _with_users(catalog, user, catalog.relation(number))


def _stop_writers(session: SessionState, rows: RowTransaction, table: int) -> None:
    """Locks the table's range of keys against the commits of optimistic transactions, which take no lock on a table."""
    start, stop = id_range(table)
    rows.transaction.holder.lock_range(bytes([ROWS_PREFIX]) + start, bytes([ROWS_PREFIX]) + stop)
    await_visible(rows.transaction.core, start, stop)


def lock_for_definition(session: SessionState, rows: RowTransaction, locks: Sequence[tuple[Target, Mode]]) -> None:
    """Takes the locks of a definition, or leaves them to the commit. Raises RetryableConflict after a deadlock or a
    wait that was too long, and as RowTransaction.after_lock() does."""
    holder = rows.transaction.holder
    # Only a serializable commit notices the rows that a backfill has missed because optimistic writers added them.
    misses_rows = rows.transaction.isolation != "serializable" and not session.defines_concurrently
    closed = _closed_to_writers(rows.catalog, locks) if misses_rows or session.defines_exclusively else []
    if (
        holder.locks_tables
        or session.transaction_state.is_autocommit
        or (rows.transaction.is_holding and session.transaction_state.is_owned)
    ):
        has_waited = [holder.outwait(*lock) for lock in locks if session.defines_concurrently]
        has_waited += [holder.lock(*lock) for lock in locks]
        range_count = len(holder.ranges or ())
        for table in closed:
            _stop_writers(session, rows, table)
        if session.defines_exclusively:
            has_waited.append(len(holder.ranges or ()) > range_count)  # a writer may have come since the snapshot
        rows.after_lock(any(has_waited))
    else:
        holder.lock_at_commit(locks)
        for table in closed:
            cover_validated(rows.space, *id_range(table))


def _closed_to_writers(catalog: Catalog, locks: Sequence[tuple[Target, Mode]]) -> list[int]:
    """The tables whose locks among these conflict with any change of rows."""
    numbers = [number for (kind, number), mode in locks if kind == "relation" and mode >= Mode.SHARE]
    return [number for number in numbers if isinstance(number, int) and isinstance(catalog.get(number), Table)]
