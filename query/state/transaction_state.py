"""The open transaction of a session: its rows, its modes and savepoints, and when its snapshot moves."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, NoReturn, Protocol

from msgspec import Struct

from phantomdb.core.errors import RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.locks.holder import LockAwaited
from phantomdb.core.storage.term import LOST
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query._ext.state import TransactionFields
from phantomdb.query.catalog.objects import Sequence
from phantomdb.query.errors import (
    InvalidSavepoint,
    InvalidTransactionState,
    ReadOnlyTransaction,
    TransactionAborted,
)
from phantomdb.query.state.settings import Settings, SettingsMark

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.holder import LockMark
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.work import PutOff
    from phantomdb.query.state.call_stack import CallStack
    from phantomdb.query.tables.rows import ConstraintModes, RowTransaction, TableStore
    from phantomdb.query.tables.temporary import TemporaryObjects


class Cursor(Protocol):
    """Rows of a query that a frontend returns in batches."""

    position: int

    def outlives(self, is_committed: bool) -> bool:
        """Whether the cursor survives the end of the transaction."""


class Savepoint(Struct, frozen=True):
    """A state that a transaction can return to."""

    name: str
    depth: int  # how many named ones there are, with this one
    mark: int  # in the transaction's writes
    locks: LockMark
    catalog: Catalog
    settings: SettingsMark
    cursors: dict[str, Cursor]
    constraint_modes: ConstraintModes | None
    is_read_only: bool
    after_commit: int = 0  # how many such calls there are


def run_after_commit(calls: Iterable[Callable[[], object]]) -> None:
    """Makes the calls of Context.after_commit(). An error is only logged, since the commit stands."""
    for call in calls:
        try:
            call()
        except (Exception, SystemExit):
            import logging

            logging.getLogger("phantomdb.app").exception("a function of after_commit() has failed")


class TransactionState(TransactionFields):
    """A session has the same object for all its transactions. `transaction` and `rows` are None between them, and also
    during a statement in autocommit, except while one of its routines runs."""

    __slots__ = (
        "_call_stack",
        "_followed",
        "_lost",
        "_settings",
        "_tables",
        "_temporary",
        "after_commit",
        "is_autocommit",
        "is_owned",
        "open_reads",
        "pending_builds",
        "savepoints",
        "store",
        "transaction",
    )

    def __init__(
        self, tables: TableStore, temporary: TemporaryObjects, settings: Settings, call_stack: CallStack
    ) -> None:
        self._tables, self._temporary, self._settings, self._call_stack = tables, temporary, settings, call_stack
        self.store = tables.store
        self.transaction: KeyTransaction | None = None
        self.rows = None  # all rows, whatever the role may see
        self.stored_version = 0  # of the catalog in the store that the transaction sees
        self.savepoints: list[Savepoint] = []
        self.pending_builds: list[PutOff] = []  # the indexes to build and the tables to move after the commit
        self.after_commit: list[Callable[[], object]] = []  # side effects that wait for it
        self.is_owned = True  # False: a program, or the statement around a routine, ends the transaction
        self.is_autocommit = False  # a statement is running in a transaction of its own
        self.is_read_only = False
        self.is_failed = False  # a statement has failed: only a rollback is possible
        self.has_queried = False  # since BEGIN, even if no table was read
        self.is_admins = True  # the session has the admin's role, which need not follow changes of rights
        self.open_reads: list[RowTransaction] = []  # an entry for each read that goes on between statements
        self._lost: KeyTransaction | None = None  # the last one that lose() has ended
        self._followed = 0, 0  # the versions of a catalog, and of the newest one whose rights it has

    def current(self) -> tuple[KeyTransaction, RowTransaction]:
        """Returns the open transaction and its rows. Raises InvalidTransactionState if none is open."""
        transaction, rows = self.transaction, self.rows
        if transaction is None or rows is None:
            raise InvalidTransactionState("there is no transaction in progress")
        return transaction, rows

    @property
    def has_begun(self) -> bool:
        """Whether the open transaction is one of SQL's BEGIN, and the running statement is not part of another."""
        return self.transaction is not None and self.is_owned and not self.transaction.is_programs

    @property
    def takes_lasting_snapshot(self) -> bool:
        """Whether the next statement takes the snapshot that the rest of the transaction keeps."""
        return (rows := self.rows) is not None and rows.awaits_snapshot and rows.transaction.core.may_refresh

    def is_untouched(self) -> bool:
        """Whether the session's own transaction has neither read, written nor set a savepoint yet."""
        core = self.current()[0].core
        return self.is_owned and not self.savepoints and not core.write_count and core.refresh()

    def require_choice_of_level(self) -> None:
        """Raises InvalidTransactionState if it is too late to give the transaction another level of isolation."""
        if not self.is_untouched():
            error = InvalidTransactionState("the isolation level must be set before the first query of the transaction")
            error.sqlstate = "25001"  # type: ignore[misc]  # as in PostgreSQL; its code is that of earlier releases
            raise error

    @property
    def is_declared_read_only(self) -> bool:
        """Whether the transaction, or else the next one, is READ ONLY. Unlike `is_read_only`, this is not made true by
        a STABLE function, which may call nextval()."""
        if self.transaction is None:
            return self._settings.values.get("default_transaction_read_only") == "on"
        return self.is_read_only and not self._call_stack.is_call_read_only

    def require_writable(self, what: str, relation: int, catalog: Catalog) -> None:
        """Raises ReadOnlyTransaction if the transaction is read-only and the table or sequence is not temporary."""
        if self.is_declared_read_only and all(item.id != relation for item in self._temporary.inside(catalog)):
            raise ReadOnlyTransaction(f"cannot execute {what} in a read-only transaction")

    def find_savepoint(self, name: str) -> int:
        """Returns the position of the newest savepoint of that name. Raises InvalidSavepoint if there is none."""
        self.current()
        for position in range(len(self.savepoints) - 1, -1, -1):
            if self.savepoints[position].name == name:
                return position
        if self.is_lost:
            self.refuse()
        raise InvalidSavepoint(f'savepoint "{name}" does not exist')

    # ---------------------------------------------------------------- failure

    def release_failed(self) -> None:
        """Undoes what no savepoint can bring back of a transaction that `is_failed`, so that others need not wait for
        its ROLLBACK, and its settings no longer hold."""
        transaction, rows = self.current()
        self._settings.return_to(self.savepoints[-1].settings if self.savepoints else None)
        if not transaction.is_open:
            return
        if self.savepoints:
            rows.undo(self.savepoints[-1].mark)
            transaction.release_since(self.savepoints[-1].locks)
        else:
            transaction.rollback()

    def lose(self, *, in_any_term: bool = False) -> None:
        """Fails the open transaction beyond all savepoints if its term is over, and with it its locks. Each further
        statement of it raises RetryableConflict, and so does its commit."""
        if self.transaction is not None and (in_any_term or self.transaction.term.is_over) and not self.is_lost:
            self._lost, self.is_failed = self.transaction, True
            self.savepoints.clear()
            self.release_failed()

    @property
    def is_lost(self) -> bool:
        return self._lost is not None and self._lost is self.transaction

    def refuse(self) -> NoReturn:
        """Raises the error for a statement in a transaction that `is_failed`."""
        raise RetryableConflict(LOST) if self.is_lost else TransactionAborted

    # ---------------------------------------------------------------- the snapshot

    def renew(self, rows: RowTransaction) -> None:
        """Moves the snapshot to the newest commit before a statement: always at "read committed", and at the other
        levels until the first query after BEGIN. After that only the rights move."""
        transaction = rows.transaction
        if self._call_stack.is_enclosed:
            return
        if transaction.is_passing:
            transaction.end_passing()
        if transaction.renews:
            if transaction.is_holding and transaction.core.validate_and_lock():  # what was read without a statement
                raise RetryableConflict
            transaction.core.renew()
        elif rows.awaits_snapshot:
            rows.awaits_snapshot = transaction.core.refresh()
        if rows.keeps_snapshot and not transaction.is_passing:
            transaction.holder.forget_reads()
        if transaction.is_pessimistic:
            rows.fenced.clear()  # each statement validates its own definitions
        if transaction.renews or rows.awaits_snapshot:
            rows.catalog = self.caught_up(rows, rows.catalog)
        elif not self.is_admins:
            self.follow_rights(rows)

    def renew_for_read(self, rows: RowTransaction) -> None:
        """Gives a read that does not run as a statement the newest rights, and at "read committed" the newest rows,
        unless one of the `open_reads` still needs the snapshot."""
        transaction = rows.transaction
        if not (transaction.renews and transaction.is_open) or self._call_stack.depth or rows in self.open_reads:
            if not self.is_admins:
                self.follow_rights(rows)
        elif self.may_be_behind(rows):
            self.renew(rows)

    def follow_rights(self, rows: RowTransaction) -> None:
        """Gives the next statement the newest roles, grants and policies, although the snapshot stays."""
        if self._call_stack.depth or self._call_stack.is_enclosed or not rows.transaction.is_open:
            return
        rows.catalog = self._with_newest_rights(rows, rows.catalog)

    def _with_newest_rights(self, rows: RowTransaction, catalog: Catalog) -> Catalog:
        catalogs, transaction = self._tables.catalogs, rows.transaction
        # This asks no other node: a follower has caught up before the statement.
        newest = catalogs.unchanged() or catalogs.local()
        if newest.version == catalog.stored_version or self._followed == (catalog.version, newest.version):
            return catalog
        from phantomdb.query.access.newer_rights import with_newer_rights

        if catalog.newer_rights is not None:
            start = catalog.newer_rights.source
        elif not transaction._changes_catalog:
            start = catalogs.at(transaction)
        else:
            try:
                start = catalogs.as_of(transaction.snapshot_timestamp)
            except SnapshotTooOld:
                raise RetryableConflict("the rights of the snapshot are unknown; run the transaction again") from None
        catalog = with_newer_rights(catalog, start, newest)
        self._followed = catalog.version, newest.version
        return catalog

    def refresh(self, rows: RowTransaction) -> bool:
        """Moves the snapshot to now if nothing has been read yet, and returns whether it did. At "read committed" the
        snapshot stays, and the statement is run again instead. Raises as require_same_catalog()."""
        if rows.transaction.renews:
            return False
        moved = rows.transaction.refresh()
        if moved:
            self.require_same_catalog(rows)
        return moved

    def require_same_catalog(self, rows: RowTransaction) -> None:
        """Called when the snapshot has moved under a running statement. If the catalog has changed with it, this raises
        LockAwaited, so that the statement starts again; or RetryableConflict, if a query has shown the old catalog."""
        if self.unsaved(rows, rows.catalog) is None:
            return
        if rows.transaction._has_shown_catalog and not rows.transaction.holder.can_repeat:
            raise RetryableConflict("DDL has changed the catalog; run the transaction again")
        raise LockAwaited("DDL has changed the catalog; run the statement again")

    def require_no_restart(self, rows: RowTransaction, sequences: Collection[int]) -> None:
        """Called when a key is taken. Raises RetryableConflict if another transaction has restarted one of the
        sequences since the snapshot, whose rows may then have the numbers that the sequence gives out again."""
        if not sequences or rows.transaction.renews:
            return
        probe = KeyTransaction(self.store, None, "snapshot")
        try:
            newest = self._tables.catalogs.at(probe)
        finally:
            probe.rollback()
        if newest.version == self.stored_version:
            return
        seen = rows.catalog
        if rows.transaction._changes_catalog:  # its own restart is none of another
            with suppress(SnapshotTooOld):
                seen = self._tables.catalogs.as_of(rows.transaction.snapshot_timestamp)
        for number in sequences:
            old, new = seen.get(number), newest.get(number)
            if isinstance(old, Sequence) and isinstance(new, Sequence) and old.restart_counter != new.restart_counter:
                raise RetryableConflict(f'sequence "{old.name}" was restarted; run the transaction again') from None

    def note_lock(self, rows: RowTransaction, key: Hashable, *, guards_calls: bool = False) -> None:
        """Records that a statement has taken a lock, of any duration. At "read committed" an enclosed routine must
        then see what the previous holder has committed, which its snapshot may lack. `guards_calls`: that also
        holds for the VOLATILE functions of a statement that takes the lock itself."""
        call_stack, transaction = self._call_stack, rows.transaction
        has_routines = call_stack.depth or (guards_calls and call_stack.statement_start is not None)
        if not (has_routines and call_stack.is_enclosed):
            return
        if not transaction.renews:
            if not (self.is_autocommit and self._settings.default_isolation == "read committed"):
                return
            transaction.core.track_reads(True)  # a statement that writes runs again only if they have changed
        call_stack.note_lock(key, has_old_snapshot=self.may_be_behind(rows))

    def may_be_behind(self, rows: RowTransaction) -> bool:
        """Whether the snapshot may lack a commit. A follower cannot rule that out, nor can a node with groups."""
        transaction, store = rows.transaction, self.store
        return transaction.term.is_remote or store.engine.has_rules or transaction.snapshot_timestamp < store.now()

    # ---------------------------------------------------------------- the catalog

    def caught_up(self, rows: RowTransaction, catalog: Catalog) -> Catalog:
        """Returns this transaction's `catalog` with the changes that others have committed up to its snapshot."""
        stored = self._tables.catalogs.at(rows.transaction)
        if stored.version == self.stored_version == catalog.stored_version:
            return catalog
        self.stored_version = stored.version
        moved = self._temporary.moved(catalog, stored)
        return moved if catalog.newer_rights is None else self._with_newest_rights(rows, moved)

    def catalog_after_undo(self, rows: RowTransaction, earlier: Catalog) -> Catalog:
        """Returns the catalog to go on with after a rollback to the catalog `earlier`. The snapshot may have moved
        since, and then the changes of others stay."""
        # A definition may call routines while its catalog is not saved yet.
        is_callers = self._call_stack.depth and earlier is rows.catalog and not rows.transaction.is_pessimistic
        return earlier if is_callers or self._call_stack.is_enclosed else self.caught_up(rows, earlier)

    def follow_snapshot(self) -> None:
        """Called when the program has moved the snapshot of its transaction between two statements."""
        if (rows := self.rows) is not None:
            rows.catalog = self.caught_up(rows, rows.catalog)

    def unsaved(self, rows: RowTransaction, catalog: Catalog) -> Catalog | None:
        """Returns the part of `catalog` that must be saved, or None if the store, as the transaction sees it, has it
        all."""
        if (stored := self._tables.catalogs.at(rows.transaction)) is catalog:
            return None
        permanent = self._temporary.without(catalog)
        if permanent.newer_rights is not None:
            from phantomdb.query.access.newer_rights import without_newer_rights

            permanent = without_newer_rights(permanent)
        is_saved = permanent.version == stored.version or (
            permanent is not catalog and not any(permanent.objects.differences(stored.objects))
        )
        return None if is_saved else permanent
