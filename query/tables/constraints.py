"""Foreign keys, and constraints that are checked later.

    child written    the row writer looks for its parent     if there is none, it records an orphan
    parent written   the row writer looks for children       if there may be some, it records a Departure
    key taken        TableRules.share_key                    records a SharedKey, if the unique constraint is deferred
    statement ends   statement_end.pyx, actions.py           RESTRICT, CASCADE, SET NULL, SET DEFAULT; then verifies
    commit           PendingChecks (rows.py)                 verifies the deferred constraints

A record is only a suspicion: `verify` looks at the rows as they are by then. So a rollback to a savepoint need not
remove any record, and checking twice does no harm.

A parent is found by its key, with a read that stands for FOR KEY SHARE. Children are found by an index that begins with
the columns of the foreign key, or else by scanning the table. tenants/references.py narrows both to one tenant.

Methods that take `core` and `rows` need the latter only for tables whose rows expire.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import filterfalse, islice
from operator import attrgetter
from typing import TYPE_CHECKING

from msgspec.structs import astuple, replace

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.storage.locks import RowMode
from phantomdb.query._ext.rows import ColumnIndex
from phantomdb.query._ext.rows.spilling import KeyCounts, KeyedSpool, spooled
from phantomdb.query._ext.rows.writing import ReferenceRule, refer_to
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Action, ForeignKey, Index, Table
from phantomdb.query.errors import QueryError
from phantomdb.query.indexes.keys import after, picker
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.terms import have_same_keys
from phantomdb.query.memory_account import FREE_BYTES, claim_for
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.tables import violations
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.rows import DeferrableCheck, RowTransaction, cover_validated
from phantomdb.query.tables.rules import rules_of
from phantomdb.query.tables.unique_keys import beginning_with, holder, in_one_spelling
from phantomdb.query.values import Type, Value
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import without_parameters

if TYPE_CHECKING:
    from phantomdb.query.tables.layout import TableLayout

LOCKS_MAX = 50_000  # on departed parents, which stay in memory; more of them lock the table of children
REQUESTED_LOCKS_MAX = 64  # the same, where each is a request
LOCK_BYTES = 300  # of a lock, besides the two copies of its key
_LINK = attrgetter("columns", "target", "target_columns", "partition")  # what a foreign key demands


class Reference(ReferenceRule):
    """One foreign key between two layouts; all threads share it. It points to the primary key or a unique index, which
    the catalog keeps from being deferrable, so all entries there have the unique format."""

    maker: ReferenceMaker  # what chose its class, which a deferred check asks again for the definitions of its time

    def __init__(self, child: TableLayout, key: ForeignKey, parent: TableLayout) -> None:
        self.child, self.key, self.parent = child, key, parent
        # its actions fire triggers FOR EACH STATEMENT, even for a parent without children
        self.always_fires = any(item.trigger.for_statement for item in child.triggers) and not (
            {key.on_delete, key.on_update} <= {Action.NO_ACTION, Action.RESTRICT}
        )
        children = [child.positions[number] for number in key.columns]
        parents = [parent.positions[number] for number in key.target_columns]
        self._pick_child, self._pick_parent = picker(children), picker(parents)
        self._convert = _conversion(
            [child.table.columns[at].type for at in children], [parent.table.columns[at].type for at in parents]
        )

        self._condition = (
            None
            if key.condition is None
            else compile_expression(key.condition.bound, child.positions, EvaluationContext())
        )
        if key.condition is not None:  # the writer decodes these columns, and watches them
            children = sorted({*children, *(child.positions[number] for number in columns_of(key.condition))})
        # The key of a partition finds children as if it held for the whole table, which needs no Python for each row.
        self._for_all_rows = None if key.condition is None else Reference(child, replace(key, condition=None), parent)
        is_on_bytes = self._convert is None and key.condition is None

        self._parent_index = (
            None
            if sorted(key.target_columns) == sorted(parent.table.key_columns)
            else next(
                index
                for index in parent.plain_indexes
                if index.index.is_unique
                and not index.index.is_deferrable
                and sorted(_columns(index.index)) == sorted(key.target_columns)
            )
        )
        self._parent_keys = keys = (self._parent_index or parent).keys
        order = [
            key.target_columns.index(number)
            for number in (
                parent.table.key_columns if self._parent_index is None else _columns(self._parent_index.index)
            )
        ]
        self._in_parent_order = picker(order)
        # equal intervals may have different keys, so they are compared in one spelling
        self._has_intervals = keys.first_interval is not None
        of_child = (
            None
            if not is_on_bytes or not keys.is_plain or self._has_intervals or key.is_match_full
            else ColumnIndex(keys.prefix, keys.codec, [children[at] for at in order], len(child.positions), True, False)
        )

        formats = {number: keys.formats[order.index(at)] for at, number in enumerate(key.columns)}
        access = _child_access(child, key, formats) if is_on_bytes else None
        self._child_index, order = access or (None, [])
        self._in_child_order = None if access is None else picker(order)
        keys = (self._child_index or child).keys
        of_parent = (
            None
            if access is None or not keys.is_plain or self._has_intervals
            else ColumnIndex(
                keys.prefix,
                KeyCodec(keys.codec.columns[: len(order)]),
                [parents[at] for at in order],
                len(parent.positions),
                True,
                False,
            )
        )
        super().__init__(
            child,
            children,
            parents,
            of_child,
            of_parent,
            keys.codec if self._child_index else None,
            on_delete=key.on_delete if child.expiry is None and not key.set_on_delete else "",
            is_deferrable=key.is_deferrable,
            asks_python=parent.expiry is not None or self._has_intervals,
        )

    def _key_of(self, values: tuple[Value, ...]) -> bytes:
        """The whole key that a parent with these values (in the order of the foreign key) would have; never empty."""
        ordered = self._in_parent_order(in_one_spelling(values) if self._has_intervals else values)
        return self._parent_keys.prefix + self._parent_keys.encode(ordered)

    # ---------------------------------------------------------------- the side of the child

    def parent_key(self, row: Sequence[Value]) -> bytes | None:
        """The key of the row's parent: empty if no parent can have its values, None if it needs no parent because a
        value is NULL; with MATCH FULL, because all are."""
        values = self._pick_child(row)
        if self._condition is not None and not self._condition(row):
            return None
        if None in values:
            return b"" if self.key.is_match_full and any(value is not None for value in values) else None
        if self._convert is not None:
            try:
                values = self._convert(values)
            except QueryError:  # a value outside the parent's type
                return b""
        return self._key_of(values)

    def parent_exists(self, core: TransactionCore, rows: RowTransaction | None, key: bytes) -> bool:
        """Whether there is a row with this key that has not expired. The commit validates the answer."""
        if refer_to(core, bytes([ROWS_PREFIX]) + key) and self.parent.expiry is None:
            return True
        owner = holder(TransactionKeySpace(core, ROWS_PREFIX), self._parent_keys, key)
        if owner is None or self.parent.expiry is None:
            return owner is not None
        assert rows is not None
        row_key = owner[0][len(self._parent_keys.prefix) :] if self._parent_index is None else owner[1]
        return rows.get(self.parent, row_key) is not None

    def fetch_further(self, core: TransactionCore, keys: Iterable[bytes]) -> None:
        """Fetches ahead what else parent_exists() needs for those of these internal keys that parent_key() has given.
        They have been fetched themselves."""

    def require_parent(self, core: TransactionCore, rows: RowTransaction | None, row: Sequence[Value]) -> None:
        """Raises ForeignKeyViolation if the row has no parent."""
        parent_key = self.parent_key(row)
        if parent_key is not None and not (parent_key and self.parent_exists(core, rows, parent_key)):
            raise violations.missing_parent(self.child.table, self.key, self.parent.table, self._pick_child(row))

    def verify_orphan(self, core: TransactionCore, rows: RowTransaction | None, row_key: bytes) -> None:
        """Raises ForeignKeyViolation if the row still exists, and still has no parent."""
        reader = StoredRows(TransactionKeySpace(core, ROWS_PREFIX)) if rows is None else rows
        if (row := reader.get(self.child, row_key)) is not None:
            self.require_parent(core, rows, row)

    def check_orphan(self, core: TransactionCore, rows: RowTransaction | None, row_key: bytes) -> None:
        """Verifies it now, or at the commit if the constraint is deferred."""
        if not (
            self.is_deferrable
            and rows is not None
            and rows.pending.defer(Orphan(self.child_table, self.key, row_key, self.maker))
        ):
            self.verify_orphan(core, rows, row_key)

    # ---------------------------------------------------------------- the side of the parent

    def departure(self, old: Sequence[Value], new: Sequence[Value] | None) -> Departure | None:
        """What leaves when the row `old` is deleted (`new` is None) or replaced by `new`; None: nothing."""
        values = self._pick_parent(old)
        if None in values:
            return None
        parent_key = self._key_of(values)
        became = None if new is None else self._pick_parent(new)
        if became is not None and None not in became and self._key_of(became) == parent_key:
            is_respelled = repr(tuple(became)) != repr(tuple(values))  # such as -0 and 0, which a cascade passes on
            if self.key.on_update is not Action.CASCADE or not is_respelled:
                return None
        return Departure(self.child_table, self.key, parent_key, values, became, self.maker)

    def note_abandoned(self, core: TransactionCore, old: Sequence[Value], new: Sequence[Value] | None) -> None:
        """Called if the reference asks Python, when the row `old` gets other values at `parent_positions`, or is
        deleted without any action on its children."""

    def note_unchecked(self, core: TransactionCore, key: bytes) -> None:
        """Called when a child may stay without a parent. `key` is that of either."""

    def note_actions(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """Called if the reference asks Python, after a statement's actions on the children of these parents."""

    def children(
        self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]
    ) -> Iterator[tuple[Departure, bytes]]:
        """(departure, row key) of all children of the departed parents. Once they have been read, the commit validates
        that there are no others."""
        space = TransactionKeySpace(core, ROWS_PREFIX)
        if self._for_all_rows is not None and (condition := self._condition) is not None:
            return (
                (departure, row_key)
                for departure, row_key in self._for_all_rows.children(core, rows, gone)
                if (row := StoredRows(space).get(self.child, row_key)) is not None and condition(row)
            )
        children = self._scanned(core, rows, gone) if self._in_child_order is None else self._looked_up(space, gone)
        if self.child.expiry is None:
            return children
        assert rows is not None
        return (child for child in children if rows.get(self.child, child[1]) is not None)

    def _looked_up(self, space: TransactionKeySpace, gone: Sequence[Departure]) -> Iterator[tuple[Departure, bytes]]:
        assert self._in_child_order is not None
        index = self._child_index
        keys = (index or self.child).keys
        for departure in gone:
            for key, value in beginning_with(space, keys, self._in_child_order(departure.values)):
                yield departure, key[len(keys.prefix) :] if index is None else index.row_key(key, value)

    def _scanned(
        self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]
    ) -> Iterator[tuple[Departure, bytes]]:
        parents = by_parent_key(gone)
        found = self.scan_children(core, *self.child.range(), parents)
        if rows is None:
            cover_validated(TransactionKeySpace(core, ROWS_PREFIX), *self.child.range())
        elif not self._keeps_children_out(rows, parents, found):
            rows.cover_children(*self.child.range())
        return ((departure, row_key) for parent_key, row_key in found for departure in parents[parent_key])

    def _keeps_children_out(
        self, rows: RowTransaction, parents: KeyedSpool[bytes, Departure], found: Sequence[tuple[bytes, bytes]]
    ) -> bool:
        """Locks the departed parents, which stops their new children and no others. False: the whole table of children
        must be locked instead, because the transaction is optimistic, the parents are too many or the budget has no
        room for their locks, or a child has come since its snapshot, which the statement's end then notices."""
        transaction = rows.transaction
        holder, engine = transaction.holder, transaction.core.engine
        if not transaction.is_pessimistic or transaction.is_holding or self._has_intervals:
            return False
        if self.parent.table.shard_prefix is not None:  # a child may lock the parent's row, and not its entry
            return False
        most = REQUESTED_LOCKS_MAX if engine.has_rules or transaction.term.is_remote else LOCKS_MAX
        sizes = [LOCK_BYTES + 2 * len(key) for key, _ in islice(parents.items(), most + 1)]
        if len(sizes) > most:
            return False
        if (size := sum(sizes)) > FREE_BYTES:
            if not (claim := claim_for("locks")).has_room(size):
                return False
            weakref.finalize(rows.unguarded, claim.release)
        in_all_groups = rows.has_sharded_children(self.parent.table.id)
        keys = (bytes([ROWS_PREFIX]) + key for key, _ in parents.items())
        if not all(holder.lock_row(key, RowMode.UPDATE, 0.0, in_all_groups=in_all_groups) for key in keys):
            return False
        transaction.term.catch_up()
        start, stop = self.child.range()
        committed = KeySpace(engine, ROWS_PREFIX)
        if not committed.changed_since(transaction.snapshot_timestamp, start, stop):
            return True
        latest = TransactionCore(engine, False, 0, 0)
        try:
            has_all_commits = transaction.term.is_remote or rows.is_sharded(self.child.table.id)  # its reads wait
            if not has_all_commits and committed.changed_since(latest.snapshot_timestamp, start, stop):
                return False
            known: KeyCounts[tuple[bytes, bytes]] = KeyCounts("cascade")
            for child in found:
                known.add(child)
            return all(child in known for child in self.scan_children(latest, start, stop, parents))
        finally:
            latest.rollback()

    def refuse_children(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """Raises ForeignKeyViolation if one of the departed parents has children."""
        referenced: KeyedSpool[bytes, bytes] = KeyedSpool("constraints")
        for departure, row_key in self.children(core, rows, gone) if gone else ():
            referenced.append(departure.parent_key, row_key)
        if any(referenced.items()):
            first = next(departure for departure in gone if departure.parent_key in referenced)
            if rows is not None and rows.waits_before_failing:  # for a transaction that is taking this child away
                key = self.child.key_of(max(referenced[first.parent_key]))
                cover_validated(TransactionKeySpace(core, ROWS_PREFIX), key, key + b"\0")
            raise violations.still_referenced(self.child.table, self.key, self.parent.table, first.values)

    def verify_departures(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """Raises ForeignKeyViolation if one has children, and no other parent has its values."""
        missing = (departure for departure in gone if not self.parent_exists(core, rows, departure.parent_key))
        self.refuse_children(core, rows, spooled(missing, "constraints"))

    def check_departures(self, core: TransactionCore, rows: RowTransaction | None, gone: Sequence[Departure]) -> None:
        """Verifies them now, or at the commit if the constraint is deferred."""
        if self.is_deferrable and rows is not None:
            gone = spooled(filterfalse(rows.pending.defer, gone), "constraints")
        self.verify_departures(core, rows, gone)


ReferenceMaker = Callable[["TableLayout", ForeignKey, "TableLayout"], Reference]


def reference_of(rows: RowTransaction, table: Table, key: ForeignKey, maker: ReferenceMaker) -> Reference:
    """A foreign key of the table, whose target must keep its definition until the commit."""
    rows.fence(key.target)
    child, parent = rows.layouts.of(table), rows.layouts.of(rows.catalog.table(key.target))
    reference: Reference | None = rows.layouts.references.get((table.id, key.name))
    if reference is None or reference.child is not child or reference.parent is not parent:
        reference = rows.layouts.references[table.id, key.name] = maker(child, key, parent)
    return reference


class Orphan(DeferrableCheck, frozen=True):
    """A row that had no parent when it was written."""

    table: int
    key: ForeignKey
    row_key: bytes
    maker: ReferenceMaker

    def __hash__(self) -> int:
        return hash(self.row_key)

    def constraint(self, rows: RowTransaction) -> tuple[Table, ForeignKey] | None:
        return _find_key(rows, self.table, self.key)

    def verify(self, rows: RowTransaction) -> None:
        if (foreign_key := self.constraint(rows)) is not None:
            reference_of(rows, *foreign_key, self.maker).verify_orphan(rows.transaction.core, rows, self.row_key)


class Departure(DeferrableCheck, frozen=True):
    """Values that no longer belong to a parent; `became`: the values that replaced them in that row."""

    table: int  # of the children
    key: ForeignKey
    parent_key: bytes
    values: tuple[Value, ...]
    became: tuple[Value, ...] | None
    maker: ReferenceMaker
    tenant: tuple[Value, ...] = ()  # the parent's values of tenant_columns()

    def __eq__(self, other: object) -> bool:
        """By the parent's key: the values need not be hashable."""
        return isinstance(other, Departure) and astuple(self)[:3] == astuple(other)[:3]

    __ne__ = object.__ne__

    def __hash__(self) -> int:
        return hash(self.parent_key)

    def constraint(self, rows: RowTransaction) -> tuple[Table, ForeignKey] | None:
        return _find_key(rows, self.table, self.key)

    def verify(self, rows: RowTransaction) -> None:
        if (foreign_key := self.constraint(rows)) is not None:
            anywhere = replace(self, tenant=())  # the tables may be sharded by other columns by now
            reference_of(rows, *foreign_key, self.maker).verify_departures(rows.transaction.core, rows, [anywhere])


# -------------------------------------------------------------------- unique keys


class SharedKey(DeferrableCheck, frozen=True):
    """A key of a deferrable unique index that another row had, too, when it was written."""

    table: int
    index: int
    key: bytes

    def constraint(self, rows: RowTransaction) -> tuple[Table, Index] | None:
        table = rows.catalog.get(self.table)
        index = (
            next((index for index in table.indexes if index.id == self.index), None)
            if isinstance(table, Table)
            else None
        )
        return None if index is None else (table, index)  # type: ignore[return-value]

    def verify(self, rows: RowTransaction) -> None:
        """Checks a deferred key, and gives the entry of a single row the unique format. Raises UniqueViolation if
        several rows have the key, after those that have expired are removed."""
        if self.constraint(rows) is None:
            return
        layout = rows.layout(self.table)
        index = layout.index(self.index)
        entries = list(rows.space.scan(self.key, after(self.key), False, 2))
        if layout.expiry is not None and len(entries) > 1:
            rules = rules_of(rows.layouts, rows.catalog, self.table)
            for entry in list(rows.space.scan(self.key, after(self.key))):
                rules.remove_if_expired(rows, index.row_key(*entry))
            entries = list(rows.space.scan(self.key, after(self.key), False, 2))
        if len(entries) > 1:
            values = index.keys.decode(self.key)
            if index.index.key_formats and (row := rows.get(layout, index.row_key(*entries[0]))) is not None:
                values = next(iter(index.values(row)))
            raise violations.duplicate_entry(layout.table, index.index, index.keys.types, values)
        if entries and not entries[0][1]:
            rows.space.put(self.key, index.row_key(*entries[0]))
            rows.space.delete(entries[0][0])


# -------------------------------------------------------------------- helpers


def by_parent_key(gone: Iterable[Departure]) -> KeyedSpool[bytes, Departure]:
    parents: KeyedSpool[bytes, Departure] = KeyedSpool("cascade")
    for departure in gone:
        parents.append(departure.parent_key, departure)
    return parents


def _find_key(rows: RowTransaction, table: int, old: ForeignKey) -> tuple[Table, ForeignKey] | None:
    """Returns a foreign key as it is now, with its table. It may have been renamed. None: it was dropped."""
    if not isinstance(child := rows.catalog.get(table), Table):
        return None
    alike = [key for key in child.foreign_keys if _LINK(key) == _LINK(old)]
    return (child, min(alike, key=lambda key: key.name != old.name)) if alike else None


def _child_access(
    layout: TableLayout, key: ForeignKey, formats: Mapping[int, str]
) -> tuple[IndexLayout | None, list[int]] | None:
    """An index of the child (None: its primary key) that begins with the columns of the foreign key, and the place of
    each of these in the foreign key. `formats`: of the parent's keys, by the child's columns; the index needs the same,
    or it would have another equality."""
    count, wanted = len(key.columns), sorted(key.columns)
    for index in (None, *layout.plain_indexes):
        first = (layout.table.key_columns if index is None else _columns(index.index))[:count]
        if index is None and layout.table.spread_paths:  # its key begins with a field, not with the column
            continue
        if sorted(first) == wanted and (index or layout).keys.formats[:count] == tuple(map(formats.get, first)):
            return index, [key.columns.index(number) for number in first]
    return None


def _columns(index: Index) -> list[int]:
    return [part.column for part in index.columns if part.column is not None]


def same_keys(a: Type, b: Type) -> bool:
    """Whether equal values of the two types have equal keys."""
    return a.kind is b.kind and a.is_padded == b.is_padded and have_same_keys(a, b)


def _conversion(
    sources: Sequence[Type], targets: Sequence[Type]
) -> Callable[[tuple[Value, ...]], tuple[Value, ...]] | None:
    """A function that converts the values of a child to the types of its parent; None if their keys are equal
    anyway."""
    if all(same_keys(source, target) for source, target in zip(sources, targets, strict=True)):
        return None
    casters = [
        caster(source, without_parameters(target), False) if not same_keys(source, target) else _same
        for source, target in zip(sources, targets, strict=True)
    ]
    return lambda values: tuple([cast(value) for cast, value in zip(casters, values, strict=True)])


def _same(value: Value) -> Value:
    return value
