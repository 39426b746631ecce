"""What the changes of one plan share while it runs: the state that they all read, and one end."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.statement_reads import EarlierWrites
from phantomdb.core.plans import plan
from phantomdb.core.tables.statement import RowStatement

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_writer import Unfinished
    from phantomdb.core.tables.rows import RowTransaction

Frame = list[object]
Row = tuple[object, ...]
Complete = Callable[[Frame], object]  # runs a part of the plan to its end, unless that has happened


class Changes:
    """Coordinates the changes in one plan. It belongs to one program of the row executor, so it has one run at a
    time."""

    def __init__(self) -> None:
        self.earlier = EarlierWrites()
        self.in_with: list[tuple[plan.Change, Complete]] = []  # in their order
        self.reads_ahead: list[Complete] = []  # that cannot hide the statement's writes
        self._statement: RowStatement | None = None

    def run(self, rows: RowTransaction, frame: Frame, query: Callable[[Frame], Sequence[Row]]) -> Sequence[Row]:
        """Returns the rows of `query`. Then the changes in WITH that it has not read are run, the last one first, as in
        PostgreSQL. Foreign keys, their actions and AFTER triggers wait for all changes."""
        self.earlier.begin(rows.transaction.core)
        self._statement = RowStatement(rows)
        try:
            result = query(frame)
            for _, complete in reversed(self.in_with):
                complete(frame)
            self._statement.finish()
            return result
        finally:
            self._statement = None

    def before_writing(self, change: plan.Change, frame: Frame) -> Unfinished:
        """Runs what must precede a change, and returns the object in which the change leaves its work for the end of
        the statement. An INSERT without ON CONFLICT first lets the updates and deletes of its table run that stand
        before it, since they may free its keys."""
        for complete in self.reads_ahead:
            complete(frame)
        if isinstance(change, plan.Insert) and change.on_conflict is None:
            for other, complete in self.in_with:
                if other is change:
                    break
                if other.table == change.table and isinstance(other, plan.Update | plan.Delete):
                    complete(frame)
        assert self._statement is not None
        return self._statement.unfinished_for(change.table)
