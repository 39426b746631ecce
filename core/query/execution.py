"""Runs a bound statement of any kind.

SELECT                        query_executor.py
... FOR UPDATE                changes/locking.py
INSERT, UPDATE, DELETE, MERGE changes/programs.py
several steps                 changes/steps.py
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core.plans import plan
from phantomdb.core.query.query_executor import QueryExecutor, Row
from phantomdb.core.query.result import Result

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_writer import Unfinished
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.changes.programs import ChangeProgram
    from phantomdb.core.tables.rows import RowTransaction


class Executor(QueryExecutor):
    """Runs the statements of one session."""

    def execute(self, statement: plan.Statement, rows: RowTransaction, parameters: Sequence[Any], tag: str) -> Result:
        match statement:
            case plan.Steps():
                return self._steps(statement, rows, parameters, tag)
            case plan.Query(locks=plan.RowLocks()):
                from phantomdb.core.query.changes import locking

                return locking.run(self, statement, rows, parameters, tag)
            case plan.Query():
                return self.query(statement, rows, parameters, tag)
        return self.change(self.program(statement, rows.catalog), rows, parameters)

    def _steps(self, statement: plan.Steps, rows: RowTransaction, parameters: Sequence[Any], tag: str) -> Result:
        """The changes of all steps end together: foreign keys, their actions and triggers AFTER wait for the last."""
        from phantomdb.core.query.changes import steps
        from phantomdb.core.tables.statement import RowStatement

        whole = RowStatement(rows)

        def execute(step: plan.Statement, values: Sequence[Any], tag: str) -> Result:
            if isinstance(step, plan.Query | plan.Steps):
                return self.execute(step, rows, values, tag)
            program = self.program(step, rows.catalog)
            return self.change(program, rows, values, unfinished=whole.unfinished_for(program.table))

        result = steps.run(execute, statement, parameters, tag)
        whole.finish()
        return result

    def execute_many(
        self, statement: plan.Change | plan.Steps, rows: RowTransaction, parameters: Sequence[Sequence[Any]]
    ) -> int:
        """Runs the change for each row of parameters; returns the total number of changed rows."""
        if isinstance(statement, plan.Steps) or not (program := self.program(statement, rows.catalog)).takes_many:
            return sum(max(0, self.execute(statement, rows, row, "").row_count) for row in parameters)
        rows.fence_all(program.reach.fences, writes=True)
        try:
            count = program.run_many(rows, parameters)
        finally:
            self.session.sequence_values.update(rows.sequences.noted())
        self.session.engine.figures.note(program.table, count)
        return count

    def program(self, statement: plan.Change, catalog: Catalog) -> ChangeProgram:
        return self.prepared.change(statement, catalog, is_for_vector=self.session.only_executor == "vector")

    def change(
        self,
        program: ChangeProgram,
        rows: RowTransaction,
        parameters: Sequence[Any],
        source: list[Row] | None = None,
        unfinished: Unfinished | None = None,
    ) -> Result:
        """Runs a change. For `source` and `unfinished` see ChangeProgram.run()."""
        rows.fence_all(program.reach.fences, writes=True)
        try:
            result = program.result(program.run(self, rows, parameters, source, unfinished))
        finally:
            self.session.sequence_values.update(rows.sequences.noted())
        self.session.engine.figures.note(program.table, result.row_count, is_update=program.tag == "UPDATE")
        return result

    def source_of(self, statement: plan.Change) -> plan.Query:
        """The query of a change that has one; it is the same object each time."""
        query = self.program(statement, self.session.catalog).query
        assert query is not None
        return query
