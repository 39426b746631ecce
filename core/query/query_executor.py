"""Runs queries, and chooses the executor for each.

    the row executor       when it can, and few rows are expected
    the vector executor    all others, and those of which the row executor has read far more than was expected

The row executor also takes large queries that depend on the digits of numerics (planning/digits.py), and those for
which DuckDB might need more than a request's budget of memory (vector/bounds.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core import context
from phantomdb.core._ext.rows.row_operators import TooManyRows
from phantomdb.core.errors.statements import FeatureNotSupported, MemoryBudgetExceeded, NumericTooWide
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import ROUTINE, facts
from phantomdb.core.query.fast.prepared import EXACT_COST
from phantomdb.core.query.result import TO_STORE, Result, RowStream, result_of
from phantomdb.core.support.budgets import charged_to, current_budget

if TYPE_CHECKING:
    from phantomdb.core.query.fast.prepared import PreparedQueries, PreparedQuery
    from phantomdb.core.query.rows.executor import RowPlan
    from phantomdb.core.query.rows.parts import NodeSummary
    from phantomdb.core.query.sessions.state import SessionState
    from phantomdb.core.query.vector.results import VectorResult
    from phantomdb.core.query.vector.sources import TransactionSource, Way
    from phantomdb.core.tables.rows import RowTransaction

T = TypeVar("T")
Row = tuple[Any, ...]


class Profile(Struct, frozen=True):
    """The profile of one run of a query: the counts of the row executor's operators, or DuckDB's report."""

    query: plan.Query
    row_count: int
    summary: NodeSummary | None
    vector: dict[str, Any] | None
    ways: Sequence[Way] = ()  # of the vector executor's scans

    @property
    def vector_rows(self) -> int:
        """Rows of the topmost of DuckDB's operators that counts them."""
        waiting = list((self.vector or {}).get("operator", ()))
        while waiting:
            item = waiting.pop(0)
            if item["type"] not in ("RESULT_COLLECTOR", "EXPLAIN_ANALYZE"):
                return int(item["intermediate_rows"])
            waiting = list(item.get("children", ())) + waiting
        return 0


class QueryExecutor:
    """Runs the queries of one session."""

    def __init__(self, session: SessionState, prepared: PreparedQueries) -> None:
        self.session, self.prepared = session, prepared
        self.profiles: list[Profile] | None = None  # collects profiles, unless it is None

    def query(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], tag: str = "SELECT") -> Result:
        """Runs a query. Pass the same `query` object each time: plans are cached by identity. The source of a
        change has the `tag` TO_STORE."""
        prepared = self.prepared.of(query, rows.catalog)
        result = self._run(prepared, rows, parameters, tag)
        return (
            result_of(query.names, [column.type for column in query.columns], result, tag)
            if isinstance(result, list)
            else result
        )

    def rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any]) -> list[Row]:
        """All rows of a query, read before the first change is made."""
        result = self._run(self.prepared.of(query, rows.catalog), rows, parameters, TO_STORE)
        return result if isinstance(result, list) else result.fetchall()

    def consumed(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], consume: Callable[[Iterable[Row]], T]
    ) -> T:
        """consume(rows_of()), if possible without a list of the rows. It is for a query of stored records, from which
        the row executor never retreats. `consume` may change rows, and must not return None."""
        if self.session.only_executor is None and self.profiles is None:
            check = None if self.session.cancellation is None else self.session.cancellation.check
            result: T | None = self.prepared.of(query, rows.catalog).rows(
                rows.transaction.core, parameters, rows, None, check, consume
            )
            if result is not None:
                return result
        return consume(self.rows_of(query, rows, parameters))

    def _run(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[Any], tag: str
    ) -> list[Row] | Result:
        result = self._by_rows(prepared, rows, parameters, is_stored=tag == TO_STORE)
        if result is None:
            try:
                return self.vector(prepared.query, rows, parameters, tag)
            except (NumericTooWide, FeatureNotSupported):
                result = self._exactly(prepared, rows, parameters)
                if result is None:
                    raise
            except MemoryBudgetExceeded as reason:
                result = self._within_budget(prepared, rows, parameters, reason)
        return result

    def _within_budget(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[Any], reason: MemoryBudgetExceeded
    ) -> list[Row]:
        """Runs the query in the row executor, if the `reason` is that DuckDB might need too much memory."""
        from phantomdb.core.query.vector.bounds import Outgrown, OutOfBounds

        budget = current_budget()
        if budget is None or not isinstance(reason, OutOfBounds):
            raise reason
        row_plan = prepared.row_plan(is_forced=True)
        if row_plan is None:
            raise MemoryBudgetExceeded("the memory of this query cannot be kept within the budget of a request")
        # These zeros stand in the budget for what DuckDB still holds. They take no memory, as nothing touches them.
        # A quarter of the budget is always left, since other requests may have caused the growth.
        grown_bytes = reason.grown_bytes if isinstance(reason, Outgrown) else 0
        _held = bytes(min(grown_bytes, (budget.limit_bytes - budget.used_bytes) * 3 // 4))
        return self._to_the_end(row_plan, rows, parameters)

    def _to_the_end(self, row_plan: RowPlan, rows: RowTransaction, parameters: Sequence[Any]) -> list[Row]:
        """Runs a plan of the row executor, however many rows it reads."""
        check = None if self.session.cancellation is None else self.session.cancellation.check
        result: list[Row] = row_plan.run(rows.transaction.core, parameters, rows=rows, check=check, may_give_up=False)
        return result

    def _by_rows(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[Any], *, is_stored: bool = False
    ) -> list[Row] | None:
        """Runs the query in the row executor; None: use the vector executor. FeatureNotSupported: the session allows
        only the row executor, which cannot run it."""
        cancellation, only = self.session.cancellation, self.session.only_executor
        check = None if cancellation is None else cancellation.check
        core, is_own = rows.transaction.core, self.profiles is not None

        def run(row_plan: RowPlan, *, may_give_up: bool) -> list[Row] | None:
            try:
                found: list[Row] = row_plan.run(
                    core, parameters, rows=rows, check=check, is_profiled=is_own, may_give_up=may_give_up
                )
            except TooManyRows:
                return None
            if self.profiles is not None:
                self.profiles.append(Profile(prepared.source, len(found or ()), row_plan.summary, None))
            return found

        result: list[Row] | None = None
        if only is None and not is_own:
            result = prepared.rows(core, parameters, rows=rows, check=check)
        elif only == "vector" and not facts(prepared.query.plan).traits & ROUTINE:
            return None
        elif (row_plan := prepared.row_plan(core, is_forced=only == "row", is_own=is_own)) is not None:
            result = run(row_plan, may_give_up=only is None)
        elif only == "row":
            raise FeatureNotSupported("this query is not for the row executor (phantomdb.executor)")
        if result is None and only is None and (row_plan := prepared.exact_plan(is_stored=is_stored, is_own=is_own)):
            return run(row_plan, may_give_up=False)
        return result

    def _exactly(self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[Any]) -> list[Row] | None:
        """Runs the query in the row executor, because its numerics are too wide for the vector executor. None: the row
        executor cannot run it, or would take very long."""
        row_plan = None if self.session.only_executor else prepared.row_plan(is_forced=True)
        if row_plan is None or row_plan.cost > EXACT_COST:
            return None
        return self._to_the_end(row_plan, rows, parameters)

    def profiled(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any]) -> int:
        """Runs a query, adds its profile to `profiles`, and returns the number of rows."""
        prepared = self.prepared.of(query, rows.catalog)
        result = self._by_rows(prepared, rows, parameters)
        if result is not None:
            return len(result)
        source = self._tables(rows, parameters)
        with self._for_threads(prepared.query, rows):
            profile = self.session.engine.vector.profile(
                prepared.query, parameters, source, cancel=self.session.cancellation
            )
        assert self.profiles is not None
        measured = Profile(query, 0, None, profile, source.ways)
        self.profiles.append(measured)
        return measured.vector_rows

    def by_keys(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any]) -> list[Row]:
        """The rows of a query over RowsByKey, from the row executor however many there are."""
        row_plan = self.prepared.of(query, rows.catalog).row_plan(is_forced=True)
        if row_plan is None:
            raise FeatureNotSupported("this query is not for the row executor")
        return self._to_the_end(row_plan, rows, parameters)

    def vector(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], tag: str = "SELECT") -> Result:
        """Runs a query in the vector executor, whatever its size."""
        batches = self._batches(query, rows, parameters, is_streamed=False)
        return Result(query.names, tuple([column.type for column in query.columns]), None, batches, tag)

    def _batches(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], *, is_streamed: bool
    ) -> VectorResult:
        """For a request with a budget, bounds stand in for it: DuckDB and the copies of tables are shared by all."""
        bounds = None
        if (budget := current_budget()) is not None:
            from phantomdb.core.query.vector.bounds import bounds_of

            bounds = bounds_of(query, parameters, budget.limit_bytes - budget.used_bytes)
        with charged_to(None), self._for_threads(query, rows):
            return self.session.engine.vector.run(
                query,
                parameters,
                self._tables(rows, parameters),
                cancel=self.session.cancellation,
                is_streamed=is_streamed,
                bounds=bounds,
            )

    def _for_threads(self, query: plan.Query, rows: RowTransaction) -> AbstractContextManager[None]:
        """The vector executor calls users' functions in its own threads, which cannot use the transaction.
        FeatureNotSupported: they would miss what it has written."""
        if not facts(query.plan).traits & ROUTINE:
            return nullcontext()
        if rows.transaction.core.write_count:
            raise FeatureNotSupported("this query cannot call a user's function in a transaction that has written")
        return context.use(replace(context.current(), routines=self.session.engine.detached_routines(self.session)))

    def _tables(self, rows: RowTransaction, parameters: Sequence[Any]) -> TransactionSource:
        """The tables that the vector executor may scan."""
        from phantomdb.core.query.vector.sources import TransactionSource

        return TransactionSource(self.prepared, rows, self.session.name, parameters)

    def stream(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], use: Callable[[RowStream], T]
    ) -> T:
        """Calls `use` with the rows, which the vector executor computes as `use` asks for them."""
        prepared = self.prepared.of(query, rows.catalog)
        result = self._by_rows(prepared, rows, parameters)
        if result is not None:
            return use(result_of(query.names, [column.type for column in query.columns], result))
        try:
            batches = self._batches(prepared.query, rows, parameters, is_streamed=True)
        except MemoryBudgetExceeded as reason:
            result = self._within_budget(prepared, rows, parameters, reason)
            return use(result_of(query.names, [column.type for column in query.columns], result))
        except NumericTooWide:
            result = self._exactly(prepared, rows, parameters)
            if result is None:
                raise
            return use(result_of(query.names, [column.type for column in query.columns], result))
        try:
            return use(batches)
        finally:
            batches.close()
