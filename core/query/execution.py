"""Runs a bound statement of any kind.

    SELECT                        query_executor.py
    ... FOR UPDATE                changes/locking.py
    INSERT, UPDATE, DELETE        changes/programs.py; what no program does, and MERGE: changes/row_by_row.py
    several steps                 changes/steps.py
"""
from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core.query import plan
from phantomdb.core.query.planning.rewrite import walk
from phantomdb.core.query.query_executor import QueryExecutor
from phantomdb.core.query.result import Result

if TYPE_CHECKING:
    from phantomdb.core.tables.rows import RowTransaction

PART_ROWS = 1000                          # rows that INSERT ... SELECT writes at a time


class Executor(QueryExecutor):
    """Runs the statements of one session."""

    def execute(self, statement: plan.Statement, rows: RowTransaction, parameters: Sequence[Any], tag: str) -> Result:
        match statement:
            case plan.Steps():
                from phantomdb.core.query.changes import steps
                return steps.run(lambda step, values, tag: self.execute(step, rows, values, tag), statement, parameters,
                                 tag)
            case plan.Query(locks=plan.RowLocks()):
                from phantomdb.core.query.changes import locking
                return locking.run(self, statement, rows, parameters, tag)
            case plan.Query():
                return self.query(statement, rows, parameters, tag)
        try:
            result = None if isinstance(statement, plan.Merge) else self.change(statement, rows, parameters)
            if result is None:
                from phantomdb.core.query.changes import row_by_row
                result = row_by_row.run(self, statement, rows, parameters)
            return result
        finally:
            self.session.sequence_values.update(rows.sequences.noted())

    def execute_many(self, statement: plan.Change | plan.Steps, rows: RowTransaction,
                     parameters: Sequence[Sequence[Any]]) -> int:
        """Runs the change for each row of parameters; returns the total number of changed rows."""
        try:
            return self._execute_many(statement, rows, parameters)
        finally:
            self.session.sequence_values.update(rows.sequences.noted())

    def _execute_many(self, statement: plan.Change | plan.Steps, rows: RowTransaction,
                      parameters: Sequence[Sequence[Any]]) -> int:
        if isinstance(statement, plan.Insert) and not (statement.on_conflict and statement.on_conflict.assignments):
            changed = self.change(statement, rows, parameters, is_many=True)
            if changed is not None:
                return changed.row_count
        if isinstance(statement, plan.Insert) and isinstance(statement.source, plan.Values) and (
                statement.on_conflict is None or not statement.on_conflict.assignments) and not any(
                isinstance(part, plan.Subquery) for part in walk(statement.source)):
            from phantomdb.core.query.changes import row_by_row
            return row_by_row.insert_many(self, statement, rows, parameters).row_count
        return sum(max(0, self.execute(statement, rows, row, "").row_count) for row in parameters)

    def change(self, statement: plan.Insert | plan.Update | plan.Delete, rows: RowTransaction,
               parameters: Sequence[Any], *, is_many: bool = False) -> Result | None:
        """Runs a change as a program (changes/programs.py). None: nothing was changed, and the caller must run it row
        by row. `is_many`: `parameters` has many rows for an INSERT ... VALUES, which are written at once."""
        program = self.prepared.change(statement, rows.catalog)
        if program is None or self.session.only_executor == "vector" or (is_many and program.query is not None):
            return None
        core = rows.transaction.core
        mark = core.mark()
        rows.fence_all(program.fences, writes=True)
        if program.query is None:
            changed = program.run(core, program.rows(parameters if is_many else [parameters]))
        elif isinstance(statement, plan.Insert) and statement.on_conflict is None and statement.returning is None:
            changed = program.run_parts(core, self.query(program.query, rows, parameters, "").parts(PART_ROWS))
        else:
            changed = program.run(core, self.rows_of(program.query, rows, parameters))
        if changed is None:
            core.rollback_to(mark)
            return None
        count = changed if isinstance(changed, int) else len(changed)
        self.session.engine.figures.note(program.table, count)
        tag, returning = type(statement).__name__.upper(), statement.returning
        if returning is None:
            return Result(tag=tag, row_count=count)
        assert isinstance(changed, list)
        return Result(returning.names, tuple([item.column.type for item in returning.items]), changed, None, tag, count)

    def source_of(self, statement: plan.Change) -> plan.Query:
        """The query that a change reads; it is the same object each time."""
        program = self.prepared.change(statement, self.session.catalog)
        if program is not None and program.query is not None and self.session.only_executor != "vector":
            return program.query
        from phantomdb.core.query.changes import row_by_row
        return row_by_row.source_of(self.prepared, statement)
