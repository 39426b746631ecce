"""Foreign keys, and constraints that are checked later.

    child written    Outgoing.require             checks that the parent exists; if not, records an Orphan
    parent written   Incoming.note                records a Departure: some values no longer belong to a parent
    key taken        TableWriter                  records a SharedKey, if the unique constraint is deferred
    statement ends   RowStatement (statement.py)  RESTRICT, CASCADE, SET NULL, SET DEFAULT; then verifies what remains
    commit           PendingChecks (rows.py)      verifies the deferred constraints

A record is only a suspicion: `verify` looks at the rows as they are by then. So a rollback to a savepoint need not
remove any record, and checking twice does no harm.

A parent is found by its key, with a read that the commit validates. Children are found by an index that begins with the
columns of the foreign key, or else by scanning the table.
"""
from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from phantomdb.core._ext.dataclass import dataclass, field
from phantomdb.core._ext.rows.row_format import ColumnIndex
from phantomdb.core.catalog.objects import ForeignKey, Index, IndexState, Table
from phantomdb.core.query.errors import QueryError
from phantomdb.core.query.values.casts import caster
from phantomdb.core.query.values.coercion import without_parameters
from phantomdb.core.tables import violations
from phantomdb.core.tables.index_layout import IndexLayout, OrderedKeys, Row, after, picker
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.rows import RowTransaction, cover_validated, get_validated
from phantomdb.core.values import Type, Value

KNOWN_PARENTS = 10_000               # cached by each statement, so that a bulk insert checks each parent once


# -------------------------------------------------------------------- the side of the child

class Outgoing:
    """One foreign key of a table, seen from the children. `positions`: those of its columns in the child's rows."""

    __slots__ = ("_convert", "_known", "_parent", "_pick", "_rows", "key", "positions", "table")

    def __init__(self, rows: RowTransaction, table: Table, key: ForeignKey) -> None:
        rows.fence(key.target)
        self._rows, self.table, self.key = rows, table, key
        layout = rows.layout(table.id)
        positions = [layout.positions[number] for number in key.columns]
        self.positions = frozenset(positions)
        self._pick = picker(positions)
        self._parent = ParentKeys(rows, rows.layout(key.target), key.target_columns)
        self._convert = _conversion([table.columns[at].type for at in positions], self._parent.types)
        self._known: set[bytes] = set()

    def require(self, orphans: list[Orphan], row: Row, row_key: bytes) -> None:
        """Adds the row to `orphans` if its parent does not exist."""
        if (parent_key := self.parent_key(row)) is None or parent_key in self._known:
            return
        if parent_key and self._parent.exists(parent_key):
            if len(self._known) >= KNOWN_PARENTS:
                self._known.clear()
            self._known.add(parent_key)
        else:
            orphans.append(Orphan(self.table.id, self.key.name, row_key))

    def parent_key(self, row: Row) -> bytes | None:
        """The key of the row's parent, as in ParentKeys: empty if no parent can have its values, None if it needs no
        parent because a value is NULL (MATCH SIMPLE)."""
        values = self._pick(row)
        if None in values:
            return None
        if self._convert is not None:
            try:
                values = self._convert(values)
            except QueryError:       # a value outside the parent's type
                return b""
        return self._parent.key(values)

    def verify(self, row: Row) -> None:
        """ForeignKeyViolation: the row has no parent."""
        parent_key = self.parent_key(row)
        if parent_key is not None and not (parent_key and self._parent.exists(parent_key)):
            raise violations.missing_parent(self.table, self.key, self._parent.layout.table, self._pick(row))


def parent_index(child: Table, key: ForeignKey, parent: TableLayout) -> ColumnIndex | None:
    """Lets the row writer find the parent of a row by itself; None: only Outgoing can."""
    columns = [child.column_by_id(number) for number in key.columns]
    targets = [parent.table.column_by_id(number) for number in key.target_columns]
    if key.is_deferrable or parent.expiry is not None or _conversion(
            [column.type for column in columns], [column.type for column in targets]) is not None:
        return None
    keys, order = parent.keys, list(parent.table.primary_key)
    if sorted(key.target_columns) != sorted(order):
        index = _unique_index(parent, key.target_columns)
        keys, order = index.keys, [number or 0 for number in _columns(index.index)]
    if not keys.is_plain:
        return None
    positions = {column.id: position for position, column in enumerate(child.columns)}
    key_positions = [positions[key.columns[key.target_columns.index(number)]] for number in order]
    return ColumnIndex(keys.prefix, keys.codec, key_positions, len(child.columns), True, False)


def _unique_index(layout: TableLayout, columns: Sequence[int]) -> IndexLayout:
    return next(index for index in layout.indexes if index.index.is_unique and _is_plain(index.index)
                and not index.index.is_deferrable and sorted(_columns(index.index)) == sorted(columns))


class ParentKeys:
    """The key that foreign keys of other tables reference: the primary key or a unique index over `columns`. The
    catalog ensures that the index is not deferrable, so all its entries have the unique form."""

    __slots__ = ("_index", "_order", "_rows", "keys", "layout", "types")

    def __init__(self, rows: RowTransaction, layout: TableLayout, columns: Sequence[int]) -> None:
        self._rows, self.layout = rows, layout
        table = layout.table
        self.types = [table.column_by_id(number).type for number in columns]
        self._index: IndexLayout | None = None
        order: Sequence[int | None] = table.primary_key
        self.keys: OrderedKeys = layout.keys
        if sorted(columns) != sorted(table.primary_key):
            self._index = _unique_index(layout, columns)
            order, self.keys = _columns(self._index.index), self._index.keys
        self._order = picker([list(columns).index(number) for number in order if number is not None])

    def key(self, values: tuple[Value, ...]) -> bytes:
        """The whole key that a parent with these values (in the order of the foreign key) would have; never empty."""
        return self.keys.prefix + self.keys.encode(self._order(values))

    def exists(self, key: bytes) -> bool:
        """Whether there is a row with this key that has not expired. The commit validates the answer."""
        space, index = self._rows.space, self._index
        value = get_validated(space, key)
        if value is None or self.layout.expiry is None:
            return value is not None
        row_key = key[len(self.keys.prefix):] if index is None else value
        return self._rows.get(self.layout, row_key) is not None


@dataclass(frozen=True, slots=True)
class Orphan:
    """A row that had no parent when it was written."""

    table: int
    name: str                        # of the foreign key
    row_key: bytes

    def constraint(self, rows: RowTransaction) -> tuple[Table, ForeignKey] | None:
        return _find_key(rows, self.table, self.name)

    def verify(self, rows: RowTransaction) -> None:
        """ForeignKeyViolation: the row still exists, and still has no parent."""
        if (foreign_key := self.constraint(rows)) is not None:
            row = rows.get(rows.layout(self.table), self.row_key)
            if row is not None:
                Outgoing(rows, *foreign_key).verify(row)


# -------------------------------------------------------------------- the side of the parent

class Incoming:
    """One foreign key that references a table, seen from the parents. `positions`: those of the referenced columns in
    the parent's rows."""

    __slots__ = ("_parent", "_pick", "child", "key", "positions")

    def __init__(self, rows: RowTransaction, child: Table, key: ForeignKey) -> None:
        self.child, self.key = child, key
        layout = rows.layout(key.target)
        positions = [layout.positions[number] for number in key.target_columns]
        self.positions = frozenset(positions)
        self._pick = picker(positions)
        self._parent = ParentKeys(rows, layout, key.target_columns)

    def note(self, departures: list[Departure], old: Row, new: Row | None) -> None:
        """Adds to `departures` that the row `old` was deleted (`new` is None) or replaced by `new`."""
        values = self._pick(old)
        if None in values:
            return
        parent_key = self._parent.key(values)
        became = None if new is None else self._pick(new)
        if became is None or None in became or self._parent.key(became) != parent_key:
            departures.append(Departure(self.child.id, self.key.name, parent_key, values, became))


@dataclass(frozen=True, slots=True)
class Departure:
    """Values that no longer belong to a parent; `became`: the values that replaced them in that row."""

    table: int                       # of the children
    name: str                        # of the foreign key
    parent_key: bytes
    values: tuple[Value, ...] = field(compare=False)
    became: tuple[Value, ...] | None = field(compare=False)

    def constraint(self, rows: RowTransaction) -> tuple[Table, ForeignKey] | None:
        return _find_key(rows, self.table, self.name)

    def verify(self, rows: RowTransaction) -> None:
        """ForeignKeyViolation: there are children, and no other parent has the values."""
        if (foreign_key := self.constraint(rows)) is not None:
            child, key = foreign_key
            if not ParentKeys(rows, rows.layout(key.target), key.target_columns).exists(self.parent_key):
                self.refuse_children(rows, child, key)

    def refuse_children(self, rows: RowTransaction, child: Table, key: ForeignKey) -> None:
        if next(children_of(rows, child, key, [self]), None) is not None:
            raise violations.still_referenced(child, key, rows.catalog.table(key.target), self.values)


def children_of(rows: RowTransaction, child: Table, key: ForeignKey, gone: Sequence[Departure]
              ) -> Iterator[tuple[Departure, bytes, Row]]:
    """(departure, row key, row) of all children of the departed parents."""
    layout = rows.layout(child.id)
    access = _child_access(layout, rows.catalog.table(key.target), key)
    if access is None:
        by_parent_key = {departure.parent_key: departure for departure in gone}
        outgoing = Outgoing(rows, child, key)
        cover_validated(rows.space, *layout.range())
        for row_key, row in rows.scan(layout):
            if (departure := by_parent_key.get(outgoing.parent_key(row) or b"")) is not None:
                yield departure, row_key, row
        return
    index, order = access
    for departure in gone:
        keys = layout.keys if index is None else index.keys
        prefix = keys.prefix_of(order(departure.values))
        cover_validated(rows.space, prefix, after(prefix))
        if index is None:
            for row_key, row in rows.scan(layout, prefix, after(prefix)):
                yield departure, row_key, row
            continue
        for entry, value in rows.space.scan(prefix, after(prefix)):
            row_key = index.row_key(entry, value)
            if (child_row := rows.get(layout, row_key)) is not None:
                yield departure, row_key, child_row


def _child_access(layout: TableLayout, target: Table, key: ForeignKey
                  ) -> tuple[IndexLayout | None, Callable[[Sequence[Any]], tuple[Any, ...]]] | None:
    """An index of the child (None: its primary key) that begins with the columns of the foreign key, and a function
    that puts a parent's values into the order of the index."""
    for number, other in zip(key.columns, key.target_columns, strict=True):
        if not _same_keys(layout.table.column_by_id(number).type, target.column_by_id(other).type):
            return None
    count, wanted = len(key.columns), sorted(key.columns)
    if sorted(layout.table.primary_key[:count]) == wanted:
        return None, picker([key.columns.index(number) for number in layout.table.primary_key[:count]])
    for index in layout.indexes:
        if _is_plain(index.index) and sorted(first := _columns(index.index)[:count]) == wanted:
            return index, picker([key.columns.index(number) for number in first])
    return None


# -------------------------------------------------------------------- unique keys

@dataclass(frozen=True, slots=True)
class SharedKey:
    """A key of a deferrable unique index that another row had, too, when it was written."""

    table: int
    index: int
    key: bytes

    def constraint(self, rows: RowTransaction) -> tuple[Table, Index] | None:
        table = rows.catalog.get(self.table)
        index = next((index for index in table.indexes if index.id == self.index), None) if isinstance(
            table, Table) else None
        return None if index is None else (table, index)     # type: ignore[return-value]

    def verify(self, rows: RowTransaction) -> None:
        """UniqueViolation: several rows have the key. Gives the entry of a single one the unique form."""
        if self.constraint(rows) is None:
            return
        layout = rows.layout(self.table)
        index = layout.index(self.index)
        entries = list(rows.space.scan(self.key, after(self.key), False, 2))
        if len(entries) > 1:
            values = index.keys.decode(self.key)
            raise violations.duplicate_entry(layout.table, index.index, index.keys.types, values)
        if entries and not entries[0][1]:
            rows.space.put(self.key, index.row_key(*entries[0]))
            rows.space.delete(entries[0][0])


# -------------------------------------------------------------------- helpers

def _find_key(rows: RowTransaction, table: int, name: str) -> tuple[Table, ForeignKey] | None:
    """None: the foreign key was dropped in the meantime."""
    child = rows.catalog.get(table)
    key = next((key for key in child.foreign_keys if key.name == name), None) if isinstance(child, Table) else None
    return None if key is None else (child, key)             # type: ignore[return-value]


def _is_plain(index: Index) -> bool:
    """Whether the index has one entry for each row, made of stored columns only, and reads may use it."""
    return (index.state is IndexState.PUBLIC and index.predicate is None and not index.is_multi_key
            and all(part.column is not None and not part.path for part in index.columns))


def _columns(index: Index) -> list[int]:
    return [part.column for part in index.columns if part.column is not None]


def _same_keys(a: Type, b: Type) -> bool:
    """Whether equal values of the two types have equal keys."""
    return a.kind is b.kind and a.is_padded == b.is_padded


def _conversion(sources: Sequence[Type], targets: Sequence[Type]
                ) -> Callable[[tuple[Value, ...]], tuple[Value, ...]] | None:
    """A function that converts the values of a child to the types of its parent; None if their keys are equal
    anyway."""
    if all(_same_keys(source, target) for source, target in zip(sources, targets, strict=True)):
        return None
    casters = [caster(source, without_parameters(target), False) if not _same_keys(source, target) else _same
               for source, target in zip(sources, targets, strict=True)]
    return lambda values: tuple([cast(value) for cast, value in zip(casters, values, strict=True)])


def _same(value: Any) -> Any:
    return value
