"""What the changes of one plan share while it runs: the state that they all read, and one end."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import EarlierWrites
from phantomdb.query._ext.rows.writing import RowWriter, Unfinished, finish, has_work
from phantomdb.query.plans import plan

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.values import EvaluationContext
    from phantomdb.query.catalog.sequences import SequenceStore
    from phantomdb.query.tables.rules import TableRules

Frame = list[object]
Row = tuple[object, ...]
Complete = Callable[[Frame], object]  # runs a part of the plan to its end, unless that has happened


class Changes:
    """Coordinates the changes in one plan. It belongs to one program of the row executor, so it has one run at a
    time. A direct run outside a transaction has no `evaluation.rows`."""

    core: TransactionCore  # during a run

    def __init__(self, evaluation: EvaluationContext, numbers: SequenceStore) -> None:
        self.evaluation, self._numbers = evaluation, numbers
        self.earlier = EarlierWrites()
        self.unfinished = Unfinished()  # what the changes leave for the end of the statement
        self.in_with: list[tuple[plan.Change, Complete]] = []  # in their order
        self.reads_ahead: list[Complete] = []  # that cannot hide the statement's writes
        self._rules: TableRules | None = None  # of the first table that the run has written

    def run(self, query: Callable[[Frame], Sequence[Row]], frame: Frame, core: TransactionCore) -> Sequence[Row]:
        """Returns the rows of `query`. Then the changes in WITH that it has not read are run, the last one first, as in
        PostgreSQL. Foreign keys, their actions and AFTER triggers wait for all changes."""
        self.earlier.begin(core)
        self.core = core
        try:
            result = query(frame)
            for _, complete in reversed(self.in_with):
                complete(frame)
            if self._rules is not None and has_work(self.unfinished):
                finish(RowWriter(self._rules, core, self.evaluation.rows, self._numbers, self.unfinished))
            return result
        finally:
            del self.core
            self._rules = None
            if has_work(self.unfinished):
                self.unfinished = Unfinished()

    def before_writing(self, change: plan.Change, rules: TableRules | None, frame: Frame) -> None:
        """Runs what must precede a change. An INSERT without ON CONFLICT first lets the updates and deletes of its
        table run that stand before it, since they may free its keys. A view has no `rules`: its triggers are statements
        of their own."""
        for complete in self.reads_ahead:
            complete(frame)
        if isinstance(change, plan.Insert) and change.on_conflict is None:
            for other, complete in self.in_with:
                if other is change:
                    break
                if other.table == change.table and isinstance(other, plan.Update | plan.Delete):
                    complete(frame)
        if self._rules is None:
            self._rules = rules
