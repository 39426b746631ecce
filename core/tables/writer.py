"""Writing the rows of one table in one statement: defaults, checks, keys, index entries.

    insert   defaults -> generated columns -> NOT NULL, CHECK -> unique keys free? -> row and entries
    update   the same for the new row; writes only the entries that change; a new primary key moves the row
    delete   row and entries

A unique key is free if a read through the transaction finds nothing. The commit validates that read, so if two
transactions write the same key, one of them fails. When an update sets a new unique key, the write waits until the
statement has removed everything that it removes (`settle`).
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.dataclass import dataclass
from phantomdb.core.query.errors import CardinalityViolation
from phantomdb.core.query.rows.evaluate import Evaluator
from phantomdb.core.tables import violations
from phantomdb.core.tables.constraints import Departure, Incoming, Orphan, Outgoing, SharedKey
from phantomdb.core.tables.index_layout import IndexLayout, Row
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.row_triggers import SkippedRow
from phantomdb.core.tables.rows import DEFAULT, get_validated
from phantomdb.core.tables.unique_keys import holder

if TYPE_CHECKING:
    from phantomdb.core.tables.rows import RowTransaction


@dataclass(frozen=True, slots=True)
class OnConflict:
    """What insert() does if a unique key is taken. `index`: the only index that counts; the table's own id stands for
    the primary key, None for any. `update(existing row, new row)` returns the values that replace the existing row, or
    None to leave it unchanged; without `update`, it is always left unchanged."""

    index: int | None = None
    update: Callable[[Row, Row], Sequence[Any] | None] | None = None


Change = tuple[TableLayout, Row | None, Row | None]          # (table, new row, old row)
# Postponed until the statement has finished its removals: the index (None: the row itself), whole key, value, row.
_Waiting = tuple[IndexLayout | None, bytes, bytes, Row]


class TableWriter:
    """Created by RowStatement.writer(). Rows are in the order of the table's columns; DEFAULT stands for a missing
    value. Values have the Python types of core/values.py, and nobody may modify them afterwards."""

    __slots__ = ("_changes", "_defaults", "_departures", "_fires", "_incoming", "_last", "_orphans", "_outgoing",
                 "_rows", "_touched", "_waiting", "layout", "validates", "view_checks")

    def __init__(self, rows: RowTransaction, layout: TableLayout, orphans: list[Orphan], departures: list[Departure],
                 changes: list[Change], fires_triggers: bool) -> None:
        self._rows, self.layout, table = rows, layout, layout.table
        # The statement processes these lists at its end; `changes` are for its triggers.
        self._orphans, self._departures, self._changes = orphans, departures, changes
        self._fires = fires_triggers
        rows.fence(table.id)
        self._defaults: list[Evaluator | None] | None = None     # computed on first use
        self._outgoing = [Outgoing(rows, table, key) for key in table.foreign_keys]
        self._incoming: list[Incoming] | None = None             # computed on first use
        self._touched: set[bytes] = set()                        # row keys that this statement has changed
        self._waiting: list[_Waiting] = []
        self._last: int | None = None                            # hidden id of the last inserted row
        self.validates = True                                    # False: skip the validator of a collection
        self.view_checks: tuple[tuple[str, Evaluator], ...] = ()     # (view, condition that must be true for new rows)

    # ---- called by statements

    def insert(self, values: Sequence[Any], on_conflict: OnConflict | None = None) -> Row | None:
        """Adds a row and returns it as stored; None if a trigger does not want it. With `on_conflict`, returns the
        updated row, or None if nothing was done. NotNullViolation, CheckViolation, UniqueViolation,
        CardinalityViolation, and the errors of defaults."""
        try:
            row = self.completed(values)
        except SkippedRow:
            return None
        layout = self.layout
        row_id = self._rows.sequences.next_row_ids(layout.table.id, 1).start if layout.has_hidden_key else None
        self._last = row_id
        if on_conflict is None and layout.writer is not None and not self._outgoing and (
                layout.writer.insert(self._rows.transaction.core, row, row_id)):
            return row
        row_key = layout.row_key(row) if row_id is None else layout.hidden_row_key(row_id)
        key = layout.keys.prefix + row_key
        entries = [(index, index.entries(row, row_key)) for index in layout.indexes]
        if on_conflict is not None:
            existing = self._taken_key(key, row_key, entries, on_conflict.index)
            if existing is not None:
                return self._resolve(existing, row, on_conflict)
            if on_conflict.update is not None:
                self._touched.add(row_key)
        self._require_free(key, row_key, row, entries)
        put = self._rows.space.put
        put(key, layout.record(row))
        for _, index_entries in entries:
            for entry, value in index_entries.items():
                put(entry, value)
        for outgoing in self._outgoing:
            outgoing.require(self._orphans, row, row_key)
        if layout.after and self._fires:
            self._changes.append((layout, row, None))
        return row

    def last_key(self, row: Row) -> bytes:
        """The row key of `row`, which the last insert() returned."""
        return self.layout.row_key(row) if self._last is None else self.layout.hidden_row_key(self._last)

    def update(self, row_key: bytes, old: Row, values: Sequence[Any]) -> Row | None:
        """Replaces the row `old` at `row_key`; returns the new row as stored, or None if this statement has changed it
        before, or a trigger does not want that. Errors as of insert(), some of them only at the statement's end."""
        if row_key in self._touched:
            return None
        self._touched.add(row_key)
        try:
            return self.replace(row_key, old, values)
        except SkippedRow:
            return None

    def delete(self, row_key: bytes, old: Row) -> bool:
        """Removes the row `old` at `row_key`; False if this statement has changed it before."""
        if row_key in self._touched:
            return False
        self._touched.add(row_key)
        return self.remove(row_key, old)

    # ---- called also by the actions of foreign keys, any number of times for a row

    def replace(self, row_key: bytes, old: Row, values: Sequence[Any], *, waits: bool = True) -> Row:
        """Like update(), but also for rows changed before. `waits`: unique keys need not be free until the statement's
        end."""
        row = self.completed(values, old)
        layout, space = self.layout, self._rows.space
        changed = {position for position, value in enumerate(row) if value is not old[position]}
        if layout.writer is not None and layout.writer.update(self._rows.transaction.core, row_key, old, row):
            self._note_change(changed, row_key, old, row)
            return row
        moves = not changed.isdisjoint(layout.key_positions)
        new_key = layout.row_key(row) if moves else row_key
        moves = new_key != row_key
        waiting: list[_Waiting] = []
        for index in layout.indexes:
            if moves or not index.inputs.isdisjoint(changed):
                before, now = index.entries(old, row_key), index.entries(row, new_key)
                for entry, value in before.items():
                    if now.get(entry) != value:
                        self._remove_entry(index, entry, value, row_key)
                for entry, value in now.items():
                    if before.get(entry) == value:
                        continue
                    if value or moves:               # until that row moves, too, the new row key may belong to another
                        waiting.append((index, entry, value, row))
                    else:
                        space.put(entry, value)
        key, record = layout.key_of(new_key), layout.record(row)
        if moves:
            space.delete(layout.key_of(row_key))
            waiting.append((None, key, record, row))
        else:
            space.put(key, record)
        if waits:
            self._waiting += waiting
        else:
            self._write(waiting)
        self._note_change(changed, new_key, old, row)
        if layout.after and self._fires:
            self._changes.append((layout, row, old))
        return row

    def _note_change(self, changed: set[int], row_key: bytes, old: Row, row: Row) -> None:
        """Tells the foreign keys about a changed row, which now has the key `row_key`."""
        for outgoing in self._outgoing:
            if not outgoing.positions.isdisjoint(changed):
                outgoing.require(self._orphans, row, row_key)
        for incoming in self._keys_to_this():
            if not incoming.positions.isdisjoint(changed):
                incoming.note(self._departures, old, row)

    def remove(self, row_key: bytes, old: Row) -> bool:
        """Like delete(), but also for rows changed before; False if a trigger keeps the row."""
        if self._fires and any(trigger.fire(self._rows.routines, None, old) is None
                               for trigger in self.layout.before_delete):
            return False
        self._erase(row_key, old)
        if self.layout.after and self._fires:
            self._changes.append((self.layout, None, old))
        return True

    def _erase(self, row_key: bytes, old: Row) -> None:
        if self.layout.writer is None or not self.layout.writer.delete(self._rows.transaction.core, row_key, old):
            for index in self.layout.indexes:
                for entry, value in index.entries(old, row_key).items():
                    self._remove_entry(index, entry, value, row_key)
            self._rows.space.delete(self.layout.key_of(row_key))
        for incoming in self._keys_to_this():
            incoming.note(self._departures, old, None)

    def add_entries(self, index: IndexLayout, row: Row, row_key: bytes) -> None:
        """Adds the entries of a stored row to an index that is being built. UniqueViolation."""
        space = self._rows.space
        for entry, value in index.entries(row, row_key).items():
            if value and (other := self._holder(index, entry)) is not None:
                if other == row_key:
                    continue
                if not self._is_swept(other):
                    space.put(self._shared_key(index, entry, row, row_key), b"")
                    continue
            space.put(entry, value)

    def settle(self) -> None:
        """Writes what was postponed. UniqueViolation."""
        if self._waiting:
            waiting, self._waiting = self._waiting, []
            self._write(waiting)

    def default(self, position: int) -> Any:
        """Computes the default of a column."""
        if self._defaults is None:
            self._defaults = [self._default_of(at) for at in range(len(self.layout.table.columns))]
        evaluate = self._defaults[position]
        return None if evaluate is None else evaluate(())

    def _keys_to_this(self) -> list[Incoming]:
        """The foreign keys that reference this table."""
        if self._incoming is None:
            table, rows = self.layout.table, self._rows
            own = [(table, key) for key in table.foreign_keys if key.target == table.id]
            self._incoming = [Incoming(rows, child, key) for child, key in (*own, *rows.catalog.referencing(table.id))]
        return self._incoming

    # ---- values

    def completed(self, values: Sequence[Any], old: Row | None = None) -> Row:
        """The row as it will be stored, possibly replacing `old`: with defaults and generated columns, after triggers,
        and checked on its own."""
        layout = self.layout
        row = list(values)
        for position, value in enumerate(row):
            if value is DEFAULT:
                row[position] = self.default(position)
        if layout.collection is not None:
            row = list(layout.collection.completed(row[0], row[1], validates=self.validates))
        for trigger in layout.triggers if self._fires else ():
            trigger.change(row, old, self._rows.routines)
        for position, compute in layout.generated:
            row[position] = compute(row)
        for position in layout.not_null:
            if row[position] is None:
                raise violations.not_null(layout.table, position, row)
        for name, holds in layout.checks:
            if holds(row) is False:
                raise violations.check(layout.table, name, row)
        for view, shows in self.view_checks:
            if shows(row) is not True:
                raise violations.check_option(layout.table, view, row)
        return tuple(row)

    def _default_of(self, position: int) -> Evaluator | None:
        column, default = self.layout.table.columns[position], self.layout.defaults[position]
        if default is not None or column.sequence is None:
            return default
        sequence, sequences = self._rows.catalog.sequence(column.sequence), self._rows.sequences

        def take(_row: Sequence[Any]) -> int:
            value = sequences.next(sequence)
            sequences.note(sequence, value)
            return value

        return take

    # ---- unique keys

    def _holder(self, index: IndexLayout | None, key: bytes) -> bytes | None:
        """The row key of the row that has the unique key; `index` None: the primary key."""
        keys = self.layout.keys if index is None else index.keys
        owner = holder(self._rows.space, keys, key)
        if owner is None:
            return None
        return owner[0][len(keys.prefix):] if index is None else owner[1]

    def _require_free(self, key: bytes, row_key: bytes, row: Row,
                      entries: list[tuple[IndexLayout, dict[bytes, bytes]]]) -> None:
        """Checks every unique key of a new row. An entry whose deferred constraint is violated gets the non-unique
        form."""
        if not self.layout.has_hidden_key and (other := self._holder(None, key)) is not None and (
                not self._is_swept(other)):
            raise self._duplicate_row(row)
        for index, index_entries in entries:
            if not index.index.is_unique:
                continue
            for entry, value in list(index_entries.items()):
                if value and (other := self._holder(index, entry)) is not None and not self._is_swept(other):
                    del index_entries[entry]
                    index_entries[self._shared_key(index, entry, row, row_key)] = b""

    def _write(self, waiting: Sequence[_Waiting]) -> None:
        space = self._rows.space
        for index, key, value, row in waiting:
            if not value or (other := self._holder(index, key)) is None or self._is_swept(other):
                space.put(key, value)
            elif index is None:
                raise self._duplicate_row(row)
            else:
                space.put(self._shared_key(index, key, row, value), b"")

    def _shared_key(self, index: IndexLayout, entry: bytes, row: Row, row_key: bytes) -> bytes:
        """The non-unique key for an entry whose unique key is taken; a deferred check looks at it again.
        UniqueViolation: the constraint is not deferred."""
        if index.index.is_deferrable and self._rows.pending.defer(SharedKey(
                self.layout.table.id, index.index.id, entry)):
            return entry + row_key
        values = next(values for values in index.values(row) if index.keys.prefix + index.keys.encode(values) == entry)
        raise violations.duplicate_entry(self.layout.table, index.index, index.keys.types, values)

    def _duplicate_row(self, row: Row) -> Exception:
        return violations.duplicate_key(self.layout.table, [row[position] for position in self.layout.key_positions])

    def _remove_entry(self, index: IndexLayout, entry: bytes, value: bytes, row_key: bytes) -> None:
        space = self._rows.space
        if value and index.owns_by_value and get_validated(space, entry) != row_key:
            entry += row_key
        space.delete(entry)

    def _is_swept(self, row_key: bytes) -> bool:
        """Removes the conflicting row if it has expired; returns whether it had."""
        layout = self.layout
        if layout.expiry is None:
            return False
        key = layout.key_of(row_key)
        record = self._rows.space.get(key)
        if record is None:
            return False
        row = layout.decode(key, record)
        if layout.expiry.is_alive(row, self._rows.now):
            return False
        self._erase(row_key, row)
        return True

    # ---- ON CONFLICT

    def _taken_key(self, key: bytes, row_key: bytes, entries: list[tuple[IndexLayout, dict[bytes, bytes]]],
                   wanted: int | None) -> bytes | None:
        """The row key of an existing row that conflicts with a new one on the unique keys that count."""
        layout = self.layout
        if (wanted is None or wanted == layout.table.id) and not layout.has_hidden_key and (
                other := self._holder(None, key)) is not None and not self._is_swept(other):
            return other
        for index, index_entries in entries:
            if index.index.is_unique and wanted in (None, index.index.id):
                for entry, value in index_entries.items():
                    if value and (other := self._holder(index, entry)) is not None and not self._is_swept(other):
                        return other
        return None

    def _resolve(self, row_key: bytes, row: Row, on_conflict: OnConflict) -> Row | None:
        if on_conflict.update is None:
            return None
        if row_key in self._touched:
            raise CardinalityViolation("ON CONFLICT DO UPDATE command cannot affect row a second time",
                                       table=self.layout.table.name)
        existing = self._rows.get(self.layout, row_key)
        assert existing is not None
        values = on_conflict.update(existing, row)
        if values is None:
            return None
        replaced = self.replace(row_key, existing, values, waits=False)
        self._touched |= {row_key, self.layout.row_key(replaced) if self.layout.key_positions else row_key}
        return replaced
