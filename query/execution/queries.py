"""Runs queries, and chooses the executor for each.

    the row executor       when it can, and few rows are expected
    the vector executor    all others, and those of which the row executor has read far more than was expected

The row executor also takes queries of any size that DuckDB would answer differently, apart from the reports in them
(rows/delegated.py); those that the vector executor hands back because it cannot hold a value or runs out of memory; and
those for which DuckDB might need more than a request's budget of memory (vector/bounds.py).

Of a large query of sharded tables, the fragments run first, in the groups (executors/placement.py). The rest is then a
query like any other.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core._ext.support import require_thread
from phantomdb.core.errors import PhantomError
from phantomdb.query import context
from phantomdb.query._ext.rows import TooManyRows, as_they_are
from phantomdb.query.errors import (
    DatetimeOutOfRange,
    FeatureNotSupported,
    MemoryBudgetExceeded,
    NumericTooWide,
    NumericValueOutOfRange,
    OutOfQueryMemory,
    ProgramLimitExceeded,
    QueryError,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import (
    EFFECTS,
    JOINS,
    LOCKS,
    MODIFIES,
    OR,
    RECORD,
    ROUTINE,
    SUBQUERY,
    facts,
    has_guarded_subquery,
)
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.result import PART_ROWS, Result, Row, RowStream, result_of
from phantomdb.query.state.earlier_view import as_statement
from phantomdb.query.support.budgets import charged_to, current_budget

if TYPE_CHECKING:
    from phantomdb.query.execution.plan_cache import PreparedQueries, PreparedQuery
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.execution.sources import TransactionSource, Way
    from phantomdb.query.executors.rows.executor import RowPlan
    from phantomdb.query.executors.rows.parts import NodeSummary
    from phantomdb.query.executors.rows.paused import LazyRows, Resume
    from phantomdb.query.executors.vector.profiles import VectorProfile
    from phantomdb.query.executors.vector.results import VectorResult
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Value

T = TypeVar("T")
_OWN_LIMITS = (NumericValueOutOfRange, DatetimeOutOfRange, FeatureNotSupported, ProgramLimitExceeded, OutOfQueryMemory)


def _may_be_needless(error: PhantomError, query: plan.Query) -> bool:
    """Whether the row executor might not have raised this error. DuckDB computes both sides of AND and OR, a subquery
    also under CASE, and expressions also for rows that a join drops. So an error about values need not be the
    query's."""
    if not (isinstance(error, QueryError) and error.sqlstate.startswith(("21", "22"))):
        return False
    return bool(facts(query.plan).traits & (SUBQUERY | JOINS | OR)) or any(
        isinstance(part, plan.Call) and part.operation is Operation.AND for part in walk(query.plan)
    )


class Profile(Struct, frozen=True):
    """The profile of one run of a query: the counts of the row executor's operators, or DuckDB's report."""

    query: plan.Query
    row_count: int
    summary: NodeSummary | None
    vector: VectorProfile | None
    ways: Sequence[Way] = ()  # of the vector executor's scans
    ran: plan.Query | None = None  # the optimized query, or what was left of it after its fragments

    @property
    def vector_rows(self) -> int:
        """Rows of the topmost of DuckDB's operators that counts them."""
        waiting = [] if self.vector is None else list(self.vector["operator"])
        while waiting:
            item = waiting.pop(0)
            if item["type"] not in ("RESULT_COLLECTOR", "EXPLAIN_ANALYZE"):
                return int(item["intermediate_rows"])
            waiting = list(item.get("children", ())) + waiting
        return 0


def is_handed_back(error: PhantomError) -> bool:
    """Whether an error may come from the limits of the vector executor, so that the row executor must decide. DuckDB's
    numbers and timestamps have other ranges than ours, in intermediate results too, and it spills only short rows."""
    is_internal = type(error) is PhantomError
    return is_internal or isinstance(error, _OWN_LIMITS)


class QueryExecutor:
    """Runs the queries of one session."""

    def __init__(self, session: SessionState, prepared: PreparedQueries) -> None:
        self.session, self.prepared = session, prepared
        self.profiles: list[Profile] | None = None  # collects profiles, unless it is None

    def query(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], tag: str = "SELECT"
    ) -> Result:
        """Runs a query. Pass the same `query` object each time: plans are cached by identity."""
        prepared = self.prepared.of(query, rows.catalog)
        result = self._run(prepared, rows, parameters, tag)
        return result if isinstance(result, Result) else result_of(prepared.names, prepared.types, result, tag)

    def rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]:
        """All rows of a query, read before the first change is made."""
        result = self._run(self.prepared.of(query, rows.catalog), rows, parameters, "SELECT")
        if isinstance(result, Result):
            return result.fetchall()
        return result if isinstance(result, list) else list(result)

    def source_rows(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> Iterable[Row]:
        """rows_of() within the budget of memory."""
        result = self._run(self.prepared.of(query, rows.catalog), rows, parameters, "SELECT")
        return chain.from_iterable(result.parts(PART_ROWS)) if isinstance(result, Result) else result

    def consumed(
        self,
        query: plan.Query,
        rows: RowTransaction,
        parameters: Sequence[object],
        consume: Callable[[Iterable[Row]], T],
    ) -> T:
        """Returns consume(source_rows()), without holding them if possible. The query must be one of stored records,
        on which the row executor never gives up. `consume` may change rows, and must not return None."""
        if self.session.settings.only_executor is None and self.profiles is None:
            check = None if self.session.cancellation is None else self.session.cancellation.check
            result: T | None = self.prepared.of(query, rows.catalog).rows(
                rows.transaction.core, parameters, rows, None, check, consume
            )
            if result is not None:
                return result
        return consume(self.source_rows(query, rows, parameters))

    def _run(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object], tag: str
    ) -> Sequence[Row] | Result:
        prepared, parameters, result = self._begin(prepared, rows, parameters)
        if result is not None:
            return result
        if self.profiles is None and (dividing := prepared.needed_division(parameters)) and self._may_delegate(rows):
            return self._by_plan(prepared, dividing, rows, parameters)
        try:
            return self.vector(prepared.query, rows, parameters, tag)
        except PhantomError as reason:
            return self._taken_back(prepared, rows, parameters, reason)

    def _begin(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object]
    ) -> tuple[PreparedQuery, Sequence[object], Sequence[Row] | None]:
        """Runs the query's fragments if they pay, and the row executor if it suits. Returns the query that was left
        for this node, its parameters, and its rows; or None in their place, if the vector executor has to run it."""
        if prepared.has_changes:
            self.session.identity.require_writing("change rows")
        if (reads := self.session.call_stack.reads) is not None:
            reads.note_query(self, prepared.source, rows, parameters)
        if prepared.may_have_fragments:
            prepared = prepared.for_run(rows.transaction.core, parameters)
            variant = prepared.variant(parameters, rows.transaction.core)
            has_tried = not variant.is_for_vector
            if has_tried and (result := self._by_rows(prepared, rows, parameters)) is not None:
                return prepared, parameters, result
            if variant.has_fragments:
                prepared, parameters = self._after_fragments(variant, rows, parameters)
            elif has_tried:
                return prepared, parameters, None
        return prepared, parameters, self._by_rows(prepared, rows, parameters)

    def _after_fragments(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object]
    ) -> tuple[PreparedQuery, Sequence[object]]:
        """Returns what is left to run at this node, with its parameters. That is the whole query if the groups decline,
        if the session has chosen an executor, or if a STABLE function hides some of the transaction's writes."""
        distributed, rest = prepared.distributed(rows.transaction.core), None
        if distributed and not (self.session.settings.only_executor or self.session.call_stack.earlier_view):
            is_for_rows = bool(facts(prepared.query.plan).traits & (RECORD | EFFECTS))
            is_exact = is_for_rows or prepared.is_exact
            rest = distributed.gather(rows, parameters, self.rows_of, is_exact=is_exact)
        return rest or (prepared.without_fragments(), parameters)

    def _taken_back(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object], reason: PhantomError
    ) -> Sequence[Row]:
        """Runs a query in the row executor after the vector executor has failed. Raises `reason` if that is the answer,
        or if the row executor cannot run the query."""
        from phantomdb.query.planning.row_scales import UnknownScale

        if isinstance(reason, MemoryBudgetExceeded):
            return self._within_budget(prepared, rows, parameters, reason)
        may_run = isinstance(reason, UnknownScale) or (
            (is_handed_back(reason) or _may_be_needless(reason, prepared.query))
            and not self.session.settings.only_executor
        )
        row_plan, is_own = None, self.profiles is not None
        if isinstance(reason, NumericTooWide) and self._may_delegate(rows):
            row_plan = prepared.dividing_plan(parameters, is_own=is_own)
        if row_plan is None and may_run:
            row_plan = prepared.row_plan(is_forced=True, is_own=is_own)
        if row_plan is None:
            raise reason
        return self._by_plan(prepared, row_plan, rows, parameters)

    def _may_delegate(self, rows: RowTransaction) -> bool:
        """Whether a part of a plan can be a query of its own, which reads the rows of the statement's context."""
        caller = context.caller()
        return not self.session.settings.only_executor and caller is not None and caller[1] is rows.unguarded

    def _within_budget(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object], reason: MemoryBudgetExceeded
    ) -> Sequence[Row]:
        """Runs the query in the row executor, if the `reason` is that DuckDB might need too much memory."""
        from phantomdb.query.executors.vector.bounds import Outgrown, OutOfBounds

        budget = current_budget()
        if budget is None or not isinstance(reason, OutOfBounds):
            raise reason
        row_plan = prepared.row_plan(is_forced=True, is_own=self.profiles is not None)
        if row_plan is None:
            raise MemoryBudgetExceeded("the memory of this query cannot be kept within the budget of a request")
        # These zeros stand in the budget for what DuckDB still holds. They take no memory, as nothing touches them.
        # A quarter of the budget is always left, since other requests may have caused the growth.
        grown_bytes = reason.grown_bytes if isinstance(reason, Outgrown) else 0
        _held = bytes(min(grown_bytes, (budget.limit_bytes - budget.used_bytes) * 3 // 4))
        return self._by_plan(prepared, row_plan, rows, parameters)

    def _by_rows(
        self, prepared: PreparedQuery, rows: RowTransaction, parameters: Sequence[object]
    ) -> Sequence[Row] | None:
        """Runs the query in the row executor; None: use the vector executor. Raises FeatureNotSupported if the session
        allows only the row executor, which cannot run it."""
        if prepared.writes_beside_calls and self.session.call_stack.statement_start is None:
            run = partial(self._by_rows, prepared, rows, parameters)
            return as_statement(self.session.call_stack, rows, run)
        cancellation, only = self.session.cancellation, self.session.settings.only_executor
        check = None if cancellation is None else cancellation.check
        core, is_own = rows.transaction.core, self.profiles is not None
        result: Sequence[Row] | None = None
        if only is not None or is_own:
            require_thread()
        if only is None and not is_own:
            result = prepared.rows(core, parameters, rows, None, check, as_they_are)
        elif only == "vector" and not _needs_session(prepared.query):
            return None
        elif row_plan := prepared.variant(parameters, core).row_plan(core, is_forced=only == "row", is_own=is_own):
            with suppress(TooManyRows):
                result = self._by_plan(prepared, row_plan, rows, parameters, may_give_up=only is None)
        elif only == "row":
            raise FeatureNotSupported("this query is not for the row executor (phantomdb.executor)")
        if result is not None or only is not None or not prepared.is_exact:
            return result
        row_plan = prepared.exact_plan(is_own=is_own, may_delegate=self._may_delegate(rows))
        return None if row_plan is None else self._by_plan(prepared, row_plan, rows, parameters)

    def _by_plan(
        self,
        prepared: PreparedQuery,
        row_plan: RowPlan,
        rows: RowTransaction,
        parameters: Sequence[object],
        *,
        may_give_up: bool = False,
    ) -> Sequence[Row]:
        """Runs a plan of the row executor, however many rows it reads; if it `may_give_up`, until TooManyRows."""
        require_thread()
        check = None if self.session.cancellation is None else self.session.cancellation.check
        found: Sequence[Row] = row_plan.run(
            rows.transaction.core, parameters, rows, None, check, self.profiles is not None, may_give_up, as_they_are
        )
        if self.profiles is not None:
            self.profiles.append(Profile(prepared.origin, len(found or ()), row_plan.summary, None, (), prepared.query))
        return found

    def profiled(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> int:
        """Runs a query, adds its profile to `profiles`, and returns the number of rows."""
        prepared, parameters, result = self._begin(self.prepared.of(query, rows.catalog), rows, parameters)
        if result is not None:
            return len(result)
        source = self._tables(prepared.query, rows, parameters)
        try:
            with self._for_threads(prepared.query, rows):
                profile = self.session.engine.vector.profile(
                    prepared.query, cast("Sequence[Value]", parameters), source, cancel=self.session.cancellation
                )
        except PhantomError as reason:
            return len(self._taken_back(prepared, rows, parameters, reason))
        assert self.profiles is not None
        measured = Profile(query, 0, None, profile, source.ways, prepared.query)
        self.profiles.append(measured)
        return measured.vector_rows

    def by_keys(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]:
        """The rows of a query over RowsByKey, from the row executor however many there are."""
        prepared = self.prepared.of(query, rows.catalog)
        if (row_plan := prepared.row_plan(is_forced=True, is_own=self.profiles is not None)) is None:
            raise FeatureNotSupported("this query is not for the row executor")
        return list(self._by_plan(prepared, row_plan, rows, parameters))

    def vector(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], tag: str = "SELECT"
    ) -> Result:
        """Runs a query in the vector executor, whatever its size."""
        batches = self._batches(query, rows, parameters, is_streamed=False)
        types = tuple([column.type for column in query.columns])
        return Result(query.names, types, None, batches, tag, batches.row_count)

    def _batches(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[Any], *, is_streamed: bool
    ) -> VectorResult:
        """Starts the query in the vector executor. A request's budget of memory becomes bounds, since DuckDB and the
        copies of tables are shared by all requests."""
        require_thread()
        bounds = None
        if (budget := current_budget()) is not None:
            from phantomdb.query.executors.vector.bounds import bounds_of

            bounds = bounds_of(query, parameters, budget.limit_bytes - budget.used_bytes)
        with charged_to(None), self._for_threads(query, rows):
            return self.session.engine.vector.run(
                query,
                parameters,
                self._tables(query, rows, parameters),
                cancel=self.session.cancellation,
                is_streamed=is_streamed,
                bounds=bounds,
            )

    def _for_threads(self, query: plan.Query, rows: RowTransaction) -> AbstractContextManager[None]:
        """Returns the context in which the vector executor calls user-defined functions. It calls them in its own
        threads, which cannot use the transaction. Raises FeatureNotSupported if they would miss what the transaction
        has written."""
        if not facts(query.plan).traits & ROUTINE or not any(map(plan.called_routine, walk(query.plan))):
            return nullcontext()
        if rows.transaction.core.write_count:
            raise FeatureNotSupported("this query cannot call a user's function in a transaction that has written")
        return context.use(replace(context.current(), routines=self.session.engine.detached_routines(self.session)))

    def _tables(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> TransactionSource:
        """The tables that the vector executor may scan."""
        from phantomdb.query.execution.sources import TransactionSource

        return TransactionSource(self.prepared, rows, self.session.name, parameters, query)

    def stream(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], use: Callable[[RowStream], T]
    ) -> T:
        """Calls `use` with the rows, which the vector executor computes as `use` asks for them."""
        prepared = self.prepared.of(query, rows.catalog)
        if has_guarded_subquery(prepared.query.plan):  # it may have to run again: see _may_be_needless()
            return use(self.query(query, rows, parameters))
        prepared, parameters, result = self._begin(prepared, rows, parameters)
        if result is not None:
            return use(result_of(query.names, [column.type for column in query.columns], result))
        try:
            batches = self._rehearsed(prepared.query, rows, parameters)
        except PhantomError as reason:
            result = self._taken_back(prepared, rows, parameters, reason)
            return use(result_of(query.names, [column.type for column in query.columns], result))
        try:
            return use(batches)
        finally:
            batches.close()

    def may_pause(self, query: plan.Query, rows: RowTransaction) -> bool:
        """Whether paused() is worth a statement. A definition that keeps writers out must see all that it has
        written."""
        session, transaction = self.session, rows.transaction
        if session.engine.placement.has_shards or session.settings.only_executor or self.profiles is not None:
            return False
        if session.call_stack.earlier_view or session.call_stack.reads or transaction.is_holding:
            return False
        return self.prepared.of(query, rows.catalog).pausing_plan(transaction.core) is not None

    def paused(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], resume: Resume[object]
    ) -> LazyRows | Result | None:
        """Computes the first rows of a query that may_pause(). Returns a Result if there are no others, and None if the
        query has to run at once."""
        from phantomdb.query.executors.rows.paused import AHEAD_ROWS, LazyRows, PausedRun

        prepared, core = self.prepared.of(query, rows.catalog), rows.transaction.core
        if (row_plan := prepared.variant(parameters, core).pausing_plan(core)) is None:
            return None
        run, cancellation = PausedRun(row_plan, core, parameters), self.session.cancellation
        try:
            first = run.start(None if cancellation is None else cancellation.check, may_give_up=True)
        except TooManyRows:
            return None
        if len(first) < AHEAD_ROWS:
            return result_of(prepared.names, prepared.types, first)
        return LazyRows(prepared.names, prepared.types, run, first, resume, self.session.engine.workspace)

    def stream_part(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], part: Part
    ) -> Generator[Result]:
        """Yields, in pieces, the rows that some groups give for the query."""
        prepared, placement = self.prepared.of(query, rows.catalog), self.session.engine.placement
        return placement.read_part(prepared.query, rows, parameters, self.rows_of, part, is_exact=prepared.is_exact)

    def _rehearsed(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> VectorResult:
        """A stream that will not be handed back after its first rows. If the result is long, the columns in which that
        could happen are computed once before."""
        from phantomdb.query.executors.vector.rehearsal import BUFFERED_BYTES, rehearsal_of

        batches = self._batches(query, rows, parameters, is_streamed=True)
        rehearsal = None if self.session.settings.only_executor else rehearsal_of(query)
        if rehearsal is None or batches.buffer(BUFFERED_BYTES):
            return batches
        batches.close()
        self._batches(rehearsal, rows, parameters, is_streamed=True).discard()
        return self._batches(query, rows, parameters, is_streamed=True)


def _needs_session(query: plan.Query) -> bool:
    """Whether the query locks or changes rows, or calls a function that must run in the thread of its session."""
    traits = facts(query.plan).traits
    return bool(traits & (LOCKS | MODIFIES) or (traits & ROUTINE and traits & RECORD))
