"""The rows of the database as one transaction sees them: the state that its statements share.

RowTransaction      keyspaces, layouts, fences read, deferred checks; a TableReader (reader.py)
  RowStatement      one statement: its writers, what is checked when it ends         (statement.py)
    TableWriter     inserts, updates, deletes of one table                           (writer.py)
"""

from __future__ import annotations

import datetime
import threading
import time
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from msgspec import Struct
from msgspec.structs import astuple

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import GiveUp, require_thread
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.locks import Mode, RowMode
from phantomdb.core.storage.locks.holder import LockAwaited, RowLock
from phantomdb.core.storage.transactions import FIRST_PAUSE_S
from phantomdb.core.support.clock import utc_now
from phantomdb.core.support.stopping import check
from phantomdb.query import context
from phantomdb.query._ext.rows import RowsFields
from phantomdb.query._ext.rows.spilling import KeyCounts, size_of, spooled
from phantomdb.query.catalog.keys import ROWS_PREFIX, VERSION_KEY, id_range
from phantomdb.query.catalog.sequences import SequenceStore
from phantomdb.query.catalog.storage import CatalogCache, Upgrade, fence_key
from phantomdb.query.errors import FeatureNotSupported, ObjectInUse, StatementTooComplex
from phantomdb.query.indexes.keys import ID_BYTES, Row
from phantomdb.query.tables.deferred_triggers import DeferredTriggers, Fired
from phantomdb.query.tables.layout_cache import LayoutCache
from phantomdb.query.tables.reader import StoredRows, TableReader

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import ForeignKey, Index, Table, Trigger
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.row_triggers import BlockTrigger

MAX_ROUNDS = 1024  # of deferred triggers that defer others
_ROWS = bytes([ROWS_PREFIX])
_ABOUT_KEYS = (RowMode.KEY_SHARE, RowMode.UPDATE)


class _Mark:
    __slots__ = ("_name",)

    def __init__(self, name: str) -> None:
        self._name = name

    def __repr__(self) -> str:
        return self._name


DEFAULT: Final = _Mark("DEFAULT")  # among the values of an insert or update: the column's default
HIDDEN: Final = _Mark("HIDDEN")  # in a row, for the value of a column that the session's role may not read


class ConstraintModes(NamedTuple):
    """Which constraints SET CONSTRAINTS has deferred (true) or made immediate."""

    of_all: bool | None = None
    of_named: Mapping[tuple[int, str], bool] = MappingProxyType({})  # by (table, name)
    fired: Fired = Fired()


_AS_DECLARED = ConstraintModes()


def get_validated(keys: TransactionKeySpace, key: bytes) -> bytes | None:
    """The value of `key`, which must be the same at commit under any isolation level: a fence, or the holder of a
    unique key. At "read committed", it is enough that the key still exists."""
    return keys.get_validated(key)


def cover_validated(keys: TransactionKeySpace, start: bytes, stop: bytes) -> None:
    """Ensures that no key between `start` and `stop` is added, removed or changed before the commit, under any
    isolation level. Used for the children that a deleted parent must not have."""
    keys.cover(start, stop, True)


def require_uncapped(table: Table) -> None:
    """Refuses a writer that would not keep the log of a capped collection: capped.py."""
    if table.cap is not None:
        raise FeatureNotSupported(
            f'the capped collection "{table.name}" is changed only by calls of documents, such as insert_one()',
            table=table.name,
        )


def await_visible(core: TransactionCore, start: bytes, stop: bytes) -> None:
    """Waits for the commits between two whole keys that were validated before a lock, but are not on disk yet.
    A leader that grants a lock by request has waited for them itself."""
    committed = KeySpace(core.engine, ROWS_PREFIX)
    while core.routed is None and committed.changed_since(core.engine.visible_timestamp, start, stop):
        core.check_open()
        require_thread()
        check()
        time.sleep(FIRST_PAUSE_S)


class _Catalogs(CatalogCache):
    """Where there may be groups, the rules of sharded tables change with the catalog."""

    def __init__(self, store: Store, sequences: SequenceStore, upgrade: Upgrade, layouts: LayoutCache) -> None:
        super().__init__(store, sequences.new_id, upgrade)
        self._engine, self._sequences, self._layouts = store.engine, sequences, layouts

    def _forget(self, dropped: list[int], timestamp: int) -> None:
        self._sequences.note_dropped(dropped, timestamp)
        self._layouts.remove(dropped)

    def change(self, transaction: KeyTransaction, catalog: Catalog, private: Container[int] = ()) -> None:
        before = self.at(transaction)
        super().change(transaction, catalog, private)
        if self._engine.has_rules:
            from phantomdb.query.tables.sharding_rules import follow_catalog

            follow_catalog(self._layouts, transaction.core, before, catalog, self._store.allowed_format())


def _use_large_values(store: Store) -> bool:
    if store.allowed_format() < FORMAT_OF_LARGE_VALUES:
        return False
    if store.format < FORMAT_OF_LARGE_VALUES:
        require_thread()
        store.raise_format(FORMAT_OF_LARGE_VALUES)
    return store.format >= FORMAT_OF_LARGE_VALUES  # the owner of an attached store may refuse


CountedSample = tuple[float, list[tuple[Any, ...]]]  # about how many rows a table has, and some of them


class Sampler(Protocol):
    def __call__(
        self, table: Table, numbers: Sequence[int], core: TransactionCore | None, /
    ) -> CountedSample | None: ...


class TableStore:
    """The state that all transactions of a database share about its tables. All threads may use it."""

    def __init__(self, store: Store, upgrade: Upgrade, clock: Callable[[], datetime.datetime] = utc_now) -> None:
        self.store = store
        self.clock = clock  # time with a zone, for the expiry of rows
        self.sequences = SequenceStore(store)
        self.layouts = LayoutCache(partial(_use_large_values, store))
        self.catalogs: CatalogCache = _Catalogs(store, self.sequences, upgrade, self.layouts)
        self.sample_in_groups: Sampler = lambda _table, _numbers, _core: None  # the engine sets its Placement's
        self.moving = threading.Lock()  # of the thread that copies a table into the groups

    def rows(self, transaction: KeyTransaction) -> RowTransaction:
        """The rows and the catalog as the transaction sees them."""
        return RowTransaction(transaction, self.catalogs.at(transaction), self.layouts, self.sequences, self.clock)

    def committed_keys(self) -> KeySpace:
        """The keys of rows and index entries outside any transaction, for estimates."""
        return KeySpace(self.store.engine, ROWS_PREFIX)


def locks_entries(layout: TableLayout, mode: RowMode) -> bool:
    """Whether row_locks() has more than the row's key, and so reads the row."""
    return mode in _ABOUT_KEYS and bool(layout.referable_indexes)


def row_locks(space: TransactionKeySpace, layout: TableLayout, key: bytes, mode: RowMode) -> list[RowLock]:
    """The locks that stand for one on the row at a whole key. The two modes that are about keys also take the row's
    entries in the unique indexes that a foreign key can use: there a child looks for its parent, and a change of
    these columns is a delete."""
    locks, indexes = [(_ROWS + key, mode)], layout.referable_indexes
    if locks_entries(layout, mode) and (row := StoredRows(space).get(layout, row_key := key[ID_BYTES:])) is not None:
        locks += [(_ROWS + entry, mode) for index in indexes for entry in index.entries(row, row_key)]
    return locks


class RowTransaction(RowsFields, TableReader):
    """One for each transaction that touches rows. Like the transaction, it must be used by one thread at a time.

    `catalog`: what the transaction sees; assign it again after the transaction changes it.
    """

    __slots__ = ("__weakref__",)

    @property
    def unguarded(self) -> RowTransaction:
        """All rows, for code that applies the rights of roles itself: query/enforcement/rows.py has the subclass that
        hides some."""
        return self

    def sees_all(self, table: Table) -> bool:
        """Whether no row or column of the table is hidden."""
        return True

    def writer_class(self) -> Callable[..., Any] | None:
        """What RowStatement makes its writers of; None: TableWriter."""
        return None

    @property
    def pending(self) -> PendingChecks:
        """The checks of deferred constraints."""
        if self._pending is None:
            self._pending = PendingChecks(self)
        return self._pending

    def check_deferred(self) -> None:
        """Called before the commit: runs the deferred triggers, and verifies every deferred constraint. May raise
        IntegrityViolation, and the errors of triggers."""
        if self._pending is not None:
            self._pending.fire_triggers()
            self._pending.check_now()
            for start, stop in self._pending.ranges:
                cover_validated(self.unguarded.space, start, stop)

    @property
    def waits_before_failing(self) -> bool:
        """Whether this is the transaction of a single statement that, before it reports a broken constraint, waits for
        the writers of all that it has covered: see KeyTransaction.has_read_for_good()."""
        transaction = self.transaction
        return transaction.holder.locks_tables and not (transaction.is_pessimistic or transaction.is_passing)

    def cover_children(self, start: bytes, stop: bytes) -> None:
        """cover_validated() for a range that has the children of other parents, too. Only the commit relies on it, so
        a statement that fails need not wait for their writers."""
        if self.waits_before_failing:
            self.pending.ranges.add((start, stop))
        else:
            cover_validated(self.unguarded.space, start, stop)

    @property
    def has_deferred_triggers(self) -> bool:
        return self._pending is not None and any(self._pending.waiting_triggers())

    def undo(self, mark: int) -> None:
        """Discards the writes since a mark of the transaction, and the triggers that these have deferred."""
        self.transaction.core.rollback_to(mark)
        if self._pending is not None:
            self._pending.triggers.forget_since(mark)

    def require_no_deferred_triggers(self, is_concerned: Callable[[int], bool]) -> None:
        """Raises ObjectInUse if a deferred trigger waits with a row of a table whose id `is_concerned`."""
        for trigger, _, _ in () if self._pending is None else self._pending.waiting_triggers():
            if is_concerned((table := trigger.table).id):
                raise ObjectInUse(
                    f'cannot alter, truncate or drop "{table.name}" because it has pending trigger events; '
                    "run SET CONSTRAINTS ALL IMMEDIATE first",
                    table=table.name,
                )

    def layout(self, table: int) -> TableLayout:
        """Raises UndefinedTable if there is no such table."""
        return self.layouts.of(self.catalog.table(table))

    # ---- locks on tables, and fences

    def _lock_for_reading(self, relations: Iterable[int]) -> None:
        holder, has_waited = self.transaction.holder, False
        for relation in self.catalog.with_tables_below(relations):
            has_waited |= relation not in holder.reads and holder.use_table(relation, Mode.ACCESS_SHARE)
        self.after_lock(has_waited)

    def _lock_for_writing(self, relation: int) -> None:
        self.after_lock(self.transaction.holder.use_table(relation, Mode.ROW_EXCLUSIVE))

    def use_for_locking(self, table: int) -> None:
        """Takes the lock of a statement that locks rows of a table. Raises as after_lock()."""
        holder = self.transaction.holder
        if (("relation", table), Mode.ROW_SHARE) not in holder.held:
            self.after_lock(holder.lock(("relation", table), Mode.ROW_SHARE))

    def after_lock(self, has_waited: bool) -> None:
        """Raises LockAwaited if the statement has waited for a lock and can run again on a newer snapshot."""
        if has_waited and self.transaction.holder.can_repeat:
            raise LockAwaited("the statement has waited for a lock on a table; run it again")

    def fence(self, table: int) -> None:
        """Makes the commit fail if the table's definition has changed by then. A pessimistic transaction prevents such
        a change instead, by its lock on the table or else by an intent."""
        if table not in self.fenced:
            if table not in self.transaction.holder.reads:
                self.use_tables((table,))
            if self.trusts_locks or not self.transaction.is_pessimistic or self.transaction.is_holding:
                self.catalog_space.validate(fence_key(table))
            else:
                self._keep_same(self.catalog_space, fence_key(table))
            self.fenced.add(table)

    def _keep_same(self, keys: TransactionKeySpace, key: bytes) -> None:
        """Ensures that the value of `key` is still the same at commit, under any isolation level."""
        if self.transaction.is_pessimistic and not self.transaction.is_holding:
            cover_validated(keys, key, key + b"\0")
        else:
            get_validated(keys, key)

    def read_catalog_version(self) -> None:
        """Counts the catalog as read, for a result that depends on the absence of a relation, which has no fence."""
        self.catalog_space.get(VERSION_KEY)

    # ---- locks on rows

    def lock_row(self, table: int, locks: Sequence[RowLock], *, waits: bool) -> bool:
        """Takes the row_locks() of a row until the transaction ends. False: another transaction holds the row, and
        `waits` is false. Raises RetryableConflict after a wait that was too long, or a deadlock. The row may have
        changed since the snapshot: see has_changed()."""
        holder = self.transaction.holder
        self.use_for_locking(table)
        new = [lock for lock in locks if not holder.holds_row(*lock)]
        timeout_s = holder.patience_s if waits else 0.0
        in_all_groups = locks[0][1] is RowMode.UPDATE and self.has_sharded_children(table)
        for key, mode in new:
            if not holder.lock_row(key, mode, timeout_s, in_all_groups=in_all_groups):
                holder.unlock(new)
                return False
        return True

    def lock_unchanged(self, layout: TableLayout, row_key: bytes) -> None:
        """Locks a row that the condition of ON CONFLICT DO UPDATE has left as it is, in a transaction that waits for
        others. If the row has changed by then, the statement fails its validation. Raises as lock_row()."""
        if not self.transaction.holder.locks_tables:
            return
        if not isinstance(context.running(), context.StatementContext):
            raise GiveUp("a row must be locked")
        locks = row_locks(self.unguarded.space, layout, layout.key_of(row_key), RowMode.NO_KEY_UPDATE)
        self.lock_row(layout.table.id, locks, waits=True)
        if self.has_changed(locks):
            self.validate_row(locks)

    def has_sharded_children(self, table: int) -> bool:
        """Whether a group may commit a row that refers to the table. It looks for a parent of the root in its node's
        replica, which has no locks."""
        return self.transaction.core.engine.has_rules and any(
            self.is_sharded(child.id) for child, _ in self.catalog.referencing(table)
        )

    def is_sharded(self, table: int) -> bool:
        """Whether the table's rows lie in groups."""
        core = self.transaction.core
        routing = core.engine.routing
        return routing is not None and routing.rules.of(table, core.snapshot_timestamp) is not None

    def validate_row(self, locks: Sequence[RowLock]) -> None:
        """Makes the statement's end or the commit check what the row_locks() of a row would have ensured."""
        from phantomdb.query._ext.rows.writing import refer_to  # a program that only reads never loads it

        key, mode = locks[0]
        if mode is RowMode.KEY_SHARE:
            refer_to(self.transaction.core, key)
        else:
            self._keep_same(self.unguarded.space, key[len(_ROWS) :])

    def has_changed(self, locks: Iterable[RowLock]) -> bool:
        """Whether a commit since the snapshot has done what the locks of a row now prevent."""
        core = self.transaction.core
        committed = KeySpace(core.engine, ROWS_PREFIX)
        for internal_key, mode in locks:
            if core.routed is not None and (internal_key, mode) in core.routed.unchanged:
                continue
            key = internal_key[len(_ROWS) :]
            if committed.changed_since(core.snapshot_timestamp, key, key + b"\0"):
                if mode is not RowMode.KEY_SHARE:
                    return True
                await_visible(core, key, key + b"\0")
                if committed.get(key) is None and not self.unguarded.space.own_writes(key, key + b"\0"):
                    return True
        return False

    # ---- rows

    def clear(self, layout: TableLayout) -> None:
        """Removes all rows and index entries (TRUNCATE). The caller handles foreign keys that reference the table."""
        require_uncapped(layout.table)
        self.require_no_deferred_triggers(layout.table.id.__eq__)
        self.fence(layout.table.id)
        self.delete_ranges(map(id_range, layout.table.stored_ids))

    def delete_ranges(self, ranges: Iterable[tuple[bytes, bytes]]) -> None:
        for start, stop in ranges:
            self.space.delete_range(start, stop)


class DeferrableCheck(Struct, frozen=True):
    """One that constraints.py records; equal ones are the same check."""

    def spilled_as(self) -> tuple[object, tuple[object, ...]]:
        """For temporary files: query/_ext/rows/spilling/codec.pyx."""
        return type(self), astuple(self)

    def __sizeof__(self) -> int:
        return size_of(astuple(self))

    def constraint(self, rows: RowTransaction) -> tuple[Table, ForeignKey | Index] | None:
        """Returns the constraint with its table, or None if the constraint was dropped in the meantime."""
        raise NotImplementedError

    def verify(self, rows: RowTransaction) -> None:
        """Raises IntegrityViolation if the constraint does not hold."""
        raise NotImplementedError


class PendingChecks:
    """The checks that one transaction has deferred until it commits.

    Checks are never removed: a savepoint that is rolled back may contain SET CONSTRAINTS ... IMMEDIATE, and then the
    state before it has to be checked again.
    """

    __slots__ = ("_checks", "_rows", "ranges", "triggers")

    def __init__(self, rows: RowTransaction) -> None:
        self._rows = rows
        self._checks: KeyCounts[DeferrableCheck] = KeyCounts("constraints")
        self.triggers = DeferredTriggers()
        self.ranges: set[tuple[bytes, bytes]] = set()  # of RowTransaction.cover_children()

    def set_mode(self, names: Collection[tuple[int, str]] | None, is_deferred: bool) -> None:
        """SET CONSTRAINTS for the given (table, constraint name) pairs, or for all deferrable constraints. Constraints
        that become immediate are checked at once. May raise IntegrityViolation."""
        of_all, of_named, fired = self._rows.constraint_modes or _AS_DECLARED
        self._rows.constraint_modes = (
            ConstraintModes(is_deferred, fired=fired)
            if names is None
            else ConstraintModes(of_all, {**of_named, **dict.fromkeys(names, is_deferred)}, fired)
        )
        if not is_deferred:
            self.fire_triggers(names)
            self.check_now(names)

    def defer(self, check: DeferrableCheck) -> bool:
        """Defers the check if its constraint is deferred, under the current modes."""
        if (constraint := check.constraint(self._rows)) is None or not constraint[1].is_deferrable:
            return False
        if not self._is_deferred(*constraint):
            return False
        self._checks.add(check)
        return True

    def _is_deferred(self, table: Table, definition: ForeignKey | Index | Trigger) -> bool:
        of_all, of_named, _ = self._rows.constraint_modes or _AS_DECLARED
        return of_named.get((table.id, definition.name), definition.is_deferred if of_all is None else of_all)

    def defer_trigger(self, trigger: BlockTrigger, new: Row | None, old: Row | None) -> bool:
        """Defers the call of a deferrable trigger for a row if the trigger is deferred, under the current modes."""
        if not self._is_deferred(trigger.table, trigger.trigger):
            return False
        self.triggers.add(trigger, new, old, self._rows.transaction.core.mark())
        return True

    def waiting_triggers(
        self, names: Collection[tuple[int, str]] | None = None
    ) -> Iterator[tuple[BlockTrigger, Row | None, Row | None]]:
        return self.triggers.due((self._rows.constraint_modes or _AS_DECLARED).fired, names)

    def fire_triggers(self, names: Collection[tuple[int, str]] | None = None) -> None:
        """Runs the deferred triggers in the order of their rows, and then those that they defer: all, or those with
        the given (table, name) pairs. One that has been dropped in the meantime does not run."""
        rows = self._rows
        for _ in range(MAX_ROUNDS):
            due = self.waiting_triggers(names)
            if (first := next(due, None)) is None:
                return
            modes = rows.constraint_modes or _AS_DECLARED
            rows.constraint_modes = modes._replace(fired=modes.fired.until(len(self.triggers), names))
            for trigger, new, old in chain([first], due):
                present = rows.catalog.table(trigger.table.id).triggers
                if rows.routines is not None and any(other.name == trigger.trigger.name for other in present):
                    trigger.call(rows.routines, new, old)
        raise StatementTooComplex(f"deferred triggers have deferred further ones {MAX_ROUNDS} times over")

    def check_now(self, names: Collection[tuple[int, str]] | None = None) -> None:
        """Runs the deferred checks: all, or those of the given (table, constraint name) pairs. May raise
        IntegrityViolation."""
        for pending in spooled(self._checks, "constraints"):
            if names is None or (
                (constraint := pending.constraint(self._rows)) is not None
                and (constraint[0].id, constraint[1].name) in names
            ):
                pending.verify(self._rows)
