"""Runs a bound statement of any kind.

SELECT                            queries.py
INSERT, UPDATE, DELETE, MERGE     changes/programs.py, or as a node of a query: changes/as_query.py
... that lock rows                changes/locking.py repeats them
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from phantomdb.query.execution.queries import QueryExecutor
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, facts
from phantomdb.query.result import Result, Row, result_of
from phantomdb.query.state.earlier_view import as_of_start, as_statement

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.tables.rows import RowTransaction


class Executor(QueryExecutor):
    """Runs the statements of one session."""

    def execute(
        self,
        statement: plan.Statement,
        rows: RowTransaction,
        parameters: Sequence[object],
        tag: str,
        *,
        is_last: bool = False,
    ) -> Result:
        """For `is_last` see change()."""
        if isinstance(statement, plan.Query):
            if not facts(statement.plan).traits & LOCKS:
                return self.query(statement, rows, parameters, tag)
            query, attempt = statement, partial(self.query, statement, rows, parameters, tag)
        else:
            changed = self.prepared.derived(statement, _as_it_runs)
            if not isinstance(changed, plan.Query):
                return self.change(self.program(changed, rows.catalog), rows, parameters, is_last=is_last)
            query = changed
            attempt = partial(self._change_by_query, statement, query, rows, parameters)
        if not (traits := facts(query.plan).traits) & LOCKS:
            return attempt()
        from phantomdb.query.changes import locking

        locking.begin(self.session, rows, self.prepared.derived(query.plan, locking.locked_tables))
        has_calls = traits & (EFFECTS | MODIFIES) == EFFECTS
        if (
            has_calls and self.session.reports_conflicts_early and self.session.transaction_state.has_begun
        ):  # they are made once
            return locking.run_once(self.session, rows, attempt)
        return locking.run(self.session, rows, attempt, has_effects=bool(traits & EFFECTS))

    def as_it_runs(self, statement: plan.Statement) -> plan.Statement:
        """The statement, or the query that a change is a node of; the same object each time."""
        return statement if isinstance(statement, plan.Query) else self.prepared.derived(statement, _as_it_runs)

    def _change_by_query(
        self, change: plan.Change, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]
    ) -> Result:
        changed = cast("Sequence[Row]", self.source_rows(query, rows, parameters))  # only the row executor changes rows
        tag = type(change).__name__.upper()
        if not query.columns:
            return Result((), (), None, None, tag, len(changed))
        return result_of(query.names, [column.type for column in query.columns], changed, tag)

    def execute_many(self, statement: plan.Change, rows: RowTransaction, parameters: Sequence[Sequence[object]]) -> int:
        """Runs the change for each row of parameters; returns the total number of changed rows."""
        is_plain = self.as_it_runs(statement) is statement
        if not is_plain or not (program := self.program(statement, rows.catalog)).takes_many:
            return sum(max(0, self.execute(statement, rows, row, "").row_count) for row in parameters)
        rows.write_to(program.table, program.reach.fences)
        count = program.run_many(rows, parameters)
        self.session.engine.statistics.note(program.table, count)
        return count

    def insert_rows(
        self, statement: plan.Insert, rows: RowTransaction, parameters: Sequence[Sequence[object]]
    ) -> Result | None:
        """Runs an INSERT of one row of VALUES as if it had that row for each row of parameters, which occur nowhere
        else in it. Returns None, having done nothing, if it needs a query."""
        if self.as_it_runs(statement) is not statement:
            return None
        program = self.program(statement, rows.catalog)
        return None if program.query else self.change(program, rows, parameters[0], program.rows_of_cells(parameters))

    def program(self, statement: plan.Change, catalog: Catalog) -> ChangeProgram:
        return self.prepared.change(statement, catalog, is_for_vector=self.session.settings.only_executor == "vector")

    def change(
        self,
        program: ChangeProgram,
        rows: RowTransaction,
        parameters: Sequence[object],
        source: Iterable[Row] | None = None,
        *,
        is_last: bool = False,
    ) -> Result:
        """Runs a change that is no node of a query. For `source` see ChangeProgram.run(). `is_last`: nothing but the
        end of its transaction follows, so that need not see what it writes."""
        rows.write_to(program.table, program.reach.fences)
        session, run = self.session, partial(program.run, self, rows, parameters, source)
        changed: int | Sequence[Row] | None = None
        if is_last and program.key_position is not None and session.engine.placement.has_shards:
            changed = self._change_in_groups(program, rows, parameters)
        if changed is None:
            changed = as_statement(session.call_stack, rows, run) if program.reads_between_rows else run()
        result = program.result(changed)
        session.engine.statistics.note(program.table, result.row_count, is_update=program.tag == "UPDATE")
        return result

    def _change_in_groups(
        self, program: ChangeProgram, rows: RowTransaction, parameters: Sequence[object]
    ) -> int | None:
        # EXPLAIN ANALYZE counts the rows of its own query.
        if program.query is None or self.session.settings.only_executor or self.profiles is not None:
            return None
        source = self.prepared.of(program.query, rows.catalog)
        return self.session.engine.placement.change(program, source, rows, parameters, self.rows_of)

    def earlier_rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]:
        """The rows of a query as of the start of the running change."""
        return as_of_start(self.session.call_stack, rows, partial(self.rows_of, query, rows, parameters))

    def source_of(self, statement: plan.Change) -> plan.Query:
        """The query of a change that has one; it is the same object each time."""
        query = self.program(statement, self.session.catalog).query
        assert query is not None
        return query


def _as_it_runs(change: plan.Change) -> plan.Statement:
    from phantomdb.query.changes.as_query import as_it_runs  # a program that only reads never needs it

    return as_it_runs(change)
