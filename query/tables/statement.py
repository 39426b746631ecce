"""The row changes of one statement, for callers that make them one at a time.

    statement = RowStatement(rows)
    writer = statement.writer(table id)
    writer.insert(...), writer.update(...), writer.delete(...)
    statement.finish()                                           query/_ext/rows/writing/statement_end.pyx

A failed statement leaves its changes behind: the caller must roll back to a savepoint made before it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query._ext.rows.writing import RowWriter, Unfinished, finish
from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.errors import WrongObjectType
from phantomdb.query.tables.rows import require_uncapped
from phantomdb.query.tables.rules import rules_of
from phantomdb.query.tables.writer import TableWriter

if TYPE_CHECKING:
    from phantomdb.query.tables.rows import RowTransaction


class RowStatement:
    """The writers of one statement."""

    __slots__ = ("_finishing", "_unfinished", "_writers", "rows")

    def __init__(self, rows: RowTransaction) -> None:
        self.rows = rows
        self._writers: dict[int, TableWriter] = {}
        self._unfinished = Unfinished()
        self._finishing: RowWriter | None = None  # the first writer, which finishes the work of all

    def writer(
        self, table: int, *, is_maintenance: bool = False, keeps_log: bool = False, is_of_partition: bool = False
    ) -> TableWriter:
        """The statement's writer for the table, always the same. `is_maintenance`: the database itself rewrites or
        expires rows, which fires no triggers. `keeps_log`: the caller tells the log of a capped collection of each
        change. May raise UndefinedTable and, except for maintenance, the errors of require_changeable().
        `is_of_partition`: see TableRules.of_partition."""
        writer = self._writers.get(table)
        if writer is None:
            rules = rules_of(self.rows.layouts, self.rows.catalog, table, fires_triggers=not is_maintenance)
            if not is_maintenance:
                require_changeable(rules.table, keeps_log=keeps_log)
                self.rows.use_for_writing(table)
            writer = self._writers[table] = (self.rows.writer_class() or TableWriter)(
                rules.of_partition if is_of_partition else rules, self.rows, self._unfinished
            )
            if self._finishing is None:
                self._finishing = writer
        return writer

    def unfinished_for(self, table: int) -> Unfinished:
        """Lets a change of the table that has a writer of its own leave its checks and triggers to finish()."""
        rows = self.rows
        # the triggers of a view are statements of their own
        if self._finishing is None and not isinstance(rows.catalog.get(table), View):
            rules = rules_of(rows.layouts, rows.catalog, table)
            self._finishing = RowWriter(rules, rows.transaction.core, rows, rows.sequences, self._unfinished)
        return self._unfinished

    def finish(self) -> None:
        """Completes postponed writes and runs all checks. May raise UniqueViolation, ForeignKeyViolation, and the
        errors of cascades and triggers."""
        if self._finishing is not None:
            finish(self._finishing)


def require_changeable(table: Table, *, keeps_log: bool = False) -> None:
    """Raises WrongObjectType for a materialized view, and FeatureNotSupported for a capped collection unless the caller
    `keeps_log`."""
    if not keeps_log:
        require_uncapped(table)
    if table.materialized is not None:
        raise WrongObjectType(f'cannot change materialized view "{table.name}"', table=table.name)
