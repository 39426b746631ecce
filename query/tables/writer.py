"""The row writer (query/_ext/rows/writing/row_writer.pyx) for callers that have whole rows, one at a time."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows.writing import RowWriter, Unfinished, serials_ahead, with_keys_ahead
from phantomdb.query.indexes.keys import Row
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.tables.rows import RowTransaction, get_validated

if TYPE_CHECKING:
    from phantomdb.query.tables.rules import TableRules


class TableWriter(RowWriter):
    """Created by RowStatement.writer(). Rows are in the order of the table's columns; DEFAULT stands for a missing
    value. Values have the Python types of query/values, and nobody may modify them afterwards.

    Changes raise NotNullViolation, CheckViolation, UniqueViolation, and the errors of defaults and triggers; some
    errors come only at the statement's end."""

    def __init__(self, rules: TableRules, rows: RowTransaction, unfinished: Unfinished) -> None:
        super().__init__(rules, rows.transaction.core, rows, rows.sequences, unfinished)
        self.layout, self._transaction_rows, self._space = rules.layout, rows, rows.space
        self.last_key = b""  # the row key of the row that was last inserted or updated
        self.conflict: bytes | None = None  # the row key of the row that kept the last one from being inserted
        self._all = tuple(range(len(rules.table.columns)))
        self._touched: set[bytes] = set()  # row keys that this statement has changed
        rows.fence_all(rules.fences, writes=True)

    def get(self, row_key: bytes) -> Row | None:
        """The row as it is now, for update()."""
        return self._transaction_rows.get(self.layout, row_key)

    def insert(self, values: Sequence[object], arbiter: int | None = None) -> Row | None:
        """Adds a row and returns it as stored; None if a trigger does not want it. `arbiter`, an index as for holder():
        None also if another row has the values that it has there after defaults and triggers; see `conflict`."""
        written = self.insert_one(self.rules.inserting(self._all), tuple(values), None, arbiter)
        self.conflict = written[0] if written is not None and written[1] is None else None
        return self._noted(written)

    def expecting(self, rows: Iterable[Row]) -> Iterable[Row]:
        """Yields the rows, for insert() one by one. What insert() looks up in groups is fetched for many rows at
        once."""
        return with_keys_ahead(self, self.rules.inserting(self._all), rows)

    def expect_defaults(self, positions: Iterable[int], count: int) -> None:
        """Says that default() will be called `count` times for each of these columns, so that a follower can ask the
        leader for the values of a sequence at once."""
        for sequence in [self.rules.serials[position] for position in positions]:
            if sequence is not None and (sequences := self._transaction_rows.sequences).is_remote:
                serials_ahead(self).add(sequence, sequences.next_values(sequence, count))

    def update(self, row_key: bytes, old: Row, values: Sequence[object]) -> Row | None:
        """Replaces the row `old` at `row_key`; returns the new row as stored, or None if this statement has changed it
        before, or a trigger does not want that. A column is assigned unless its value is the very object in `old`."""
        if row_key in self._touched:
            return None
        self._touched.add(row_key)
        positions = tuple([position for position in self._all if values[position] is not old[position]])
        return self._noted(
            self.update_one(
                self.rules.updating(positions), row_key, tuple([values[position] for position in positions]), None
            )
        )

    def may_update(self, row_key: bytes) -> bool:
        """Whether the policies let the role update the row."""
        return True

    def delete(self, row_key: bytes) -> bool:
        """Removes a row; False if this statement has changed it before, or a trigger keeps it."""
        if row_key in self._touched:
            return False
        self._touched.add(row_key)
        return self.delete_one(self.rules.deleting(), row_key)

    def holder(self, index: int, values: Sequence[object]) -> bytes | None:
        """Returns, for an upsert, the key of the row that has these values of a unique index, or may have them of the
        primary key, for which `index` is the table's id."""
        layout = self.layout.primary_index if index == self.layout.table.id else self.layout.index(index)
        if layout is None:
            return self.layout.keys.encode(values)
        entries = layout.keys
        return get_validated(self._space, entries.prefix + entries.encode(values))

    def _noted(self, written: tuple[bytes, Row | None] | None) -> Row | None:
        if written is None:
            return None
        self.last_key, row = written
        return row

    def checked(self, values: Sequence[object]) -> Row:
        """The row that insert() would store, checked on its own. The table must have no trigger that suppresses it."""
        row = self.completed(self.rules.inserting(self._all), values)
        assert row is not None
        return row

    def add_entries(self, index: IndexLayout, row: Row, row_key: bytes) -> None:
        """Adds the entries of a stored row to an index that is being built. Raises UniqueViolation or
        ExclusionViolation."""
        if index.index.is_exclusion:
            exclusion = self.rules.exclusion(self.rules.catalog, index.index.id)
            if (found := exclusion.holder(self.core, self._transaction_rows, row, row_key)) is not None:
                raise exclusion.violation(row, found[1], is_new=False)
        rule = next(rule for rule in self.rules.indexes if rule.layout is index)
        record = self.layout.record(row) if index.index.is_unique else b""
        for entry, value in index.new_entries(self.core, row, row_key).items():
            self.write_waiting(rule, entry, value, row_key, record)
