"""The rows behind the documents of one table, in one transaction. Changes go through the row writer, so constraints,
triggers and the cap of a collection hold. Nothing here begins or ends a transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.rows.writing import require_unchanged
from phantomdb.query.errors import RowNotWanted
from phantomdb.query.tables.capped import CappedLog
from phantomdb.query.tables.statement import RowStatement

if TYPE_CHECKING:
    from phantomdb.query.collections.paths import AccessPath
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.tables.writer import TableWriter


class RowStore:
    """One call's view of a table, which ends its changes with finish(). The caller runs the table's validator, and
    says what size a document has for the cap."""

    def __init__(self, rows: RowTransaction, layout: TableLayout) -> None:
        self.rows, self.layout, self.table = rows, layout, layout.table
        self.log = None if self.table.cap is None else CappedLog(rows, self.table)
        self.last: tuple[bytes, Row] | None = None  # the key and row that insert() or update() has stored
        self._statement: RowStatement | None = None  # since the first change
        self._writer: TableWriter | None = None
        self._mark = 0  # of the transaction before the writer's first change

    def read(self, access: AccessPath) -> Iterator[tuple[bytes, Row]]:
        """The row keys and rows of an access path without parts, in its order."""
        layout, rows, index = self.layout, self.rows.unguarded, access.index
        is_scan = index is None and access.ranges == [layout.range()]
        if self.log is not None and is_scan and (access.is_natural or not access.is_sorted):
            for row_key in self.log.row_keys(access.after, reverse=access.is_reverse):
                if (row := rows.get(layout, row_key)) is not None:
                    yield row_key, row
            return
        ranges = reversed(access.ranges) if access.is_reverse else access.ranges
        seen: set[bytes] = set()
        for start, stop in ranges:
            if index is None:
                yield from rows.scan(layout, start, stop, reverse=access.is_reverse)
                continue
            for entry, value in rows.space.scan(start, stop, access.is_reverse):
                row_key = index.row_key(entry, value)
                if access.may_repeat:
                    if row_key in seen:
                        continue
                    seen.add(row_key)
                row = rows.get(layout, row_key)
                if row is not None:
                    yield row_key, row

    def _open_writer(self) -> TableWriter:
        self._statement = self._statement or RowStatement(self.rows)
        writer = self._writer = self._statement.writer(self.table.id, keeps_log=True)
        writer.validates = False
        self._mark = self.rows.transaction.core.mark()
        return writer

    def insert(self, values: Sequence[Any], size: int) -> Row:
        """Returns the row as it is stored. Raises RowNotWanted if a trigger has left it out."""
        writer = self._writer or self._open_writer()
        if (row := writer.insert(values)) is None:
            raise RowNotWanted(table=self.table.name)
        self.last = writer.last_key, row
        if self.log is not None:
            self.log.append(writer.last_key, size)
        return row

    def update(self, row_key: bytes, old: Row, values: Sequence[Any], size: int) -> bool:
        """Returns False if a trigger has kept the old row."""
        writer = self._writer or self._open_writer()
        require_unchanged(writer, row_key, self._mark)
        row = writer.update(row_key, old, values)
        self.last = None if row is None else (writer.last_key, row)
        if row is not None and self.log is not None:
            self.log.resize(row_key, size)
        return row is not None

    def delete(self, row_key: bytes) -> bool:
        """Returns False if a trigger has kept the row."""
        if not (self._writer or self._open_writer()).delete(row_key):
            return False
        if self.log is not None:
            self.log.remove(row_key)
        return True

    def fit_to_cap(self, size_of: Callable[[bytes, Row], int], *, is_logged: bool) -> None:
        """Removes the rows that a new cap has no room for. Without `is_logged` the table had none so far, and its rows
        count as inserted in the order of their keys."""
        assert self.log is not None
        if is_logged:
            self.log.trim()
            return
        self.log.exclude_writers()
        for row_key, row in self.rows.scan(self.layout):
            self.log.append(row_key, size_of(row_key, row))

    def finish(self) -> None:
        """Runs the checks that need all changes."""
        if self._statement is not None:
            self._statement.finish()
        self._statement = self._writer = None  # a statement changes each row only once

    def rollback_to(self, mark: int) -> None:
        self.rows.unguarded.undo(mark)
        self._statement = self._writer = None
