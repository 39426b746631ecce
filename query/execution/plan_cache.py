"""A cache of prepared queries, so that a repeated statement is neither optimized nor planned again.

    PreparedQueries.of(query, catalog)   ->  PreparedQuery        cached by the plan object itself, which frontends keep
    PreparedQuery.rows(...)              ->  rows, or None: the vector executor must run `query`
    PreparedQueries.change(statement, catalog)   ->  ChangeProgram (changes/programs.py)

Estimates choose the executor when a query is prepared, and again after many changes to its tables. A run of the row
executor that reads far more rows than expected gives up. Then some of the next runs go straight to the vector executor,
twice as many after each failure, because the parameters of one run say little about the next.

Where the best plan depends on the values of parameters, each run takes the variant for its values
(planning/variants.py), which is a prepared query of its own.

A query of sharded tables has no plan for the row executor if its fragments are better (cluster/fragments/). It may
have a twin that is confined to one tenant (cluster/planning/confinement.py), which the runs take that may.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Sequence
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import require_thread
from phantomdb.query._ext.rows import PreparedRun
from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.keys import CATALOG_PREFIX, VERSION_KEY
from phantomdb.query.engine import SharedCache
from phantomdb.query.execution.dependencies import Dependencies
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import (
    BATCHES,
    MODIFIES,
    RECORD,
    SCANS,
    SCORES,
    SUBQUERY,
    WRITES,
    facts,
    traits_of,
)
from phantomdb.query.plans.rewrite import parts_among, walk
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.executors.placement import Confinement, Distributed
    from phantomdb.query.executors.rows.executor import RowPlan
    from phantomdb.query.planning.statistics import PlannerStatistics
    from phantomdb.query.planning.variants import Deciding

Values = tuple[tuple["Deciding", Any], ...]  # of some parameters and guards
T = TypeVar("T")
U = TypeVar("U")
S = TypeVar("S", bound=plan.Statement)
PREPARED_QUERIES = 1000  # in the cache
# Of these, the newest keep their plan even if it has run only once. Else a stream of different statements would leave
# millions of objects, and each full collection of garbage would stop the process for seconds.
NEWEST_QUERIES = 100
PROVEN_CHANGES = 500_000  # of a table's rows up to which a plan's limit is extended
LEAST_STEP = 500  # of such an extension, which grows with the table
MOST_VARIANTS = 100  # of one query; further values get its general plan
LONGEST_VALUE = 200  # characters of a text that gets a variant
PAUSING_ROWS = 200  # of a result, from which a cursor computes them as they are fetched
PART_BYTES = 400  # of a node or an expression, in the plan and in what is compiled from it
MOST_PASSED = 64  # runs that skip the row executor after one that gave up, at most


def _with_indexes(statement: S, catalog: Catalog) -> S:
    from phantomdb.query.planning.scores import with_indexes

    return with_indexes(statement, catalog)


def present(engine: Engine, version: bytes | None) -> TransactionCore | None:
    """A transaction for reading, which ends with its last reference. None: the catalog has not that version any
    more."""
    core = TransactionCore(engine, False, 0, 1 << 20)
    return core if version is None or TransactionKeySpace(core, CATALOG_PREFIX).get(VERSION_KEY) == version else None


def _bytes_of(statement: plan.Statement) -> int:
    constants = parts_among(statement, {plan.Literal})
    return PART_BYTES * len(list(walk(statement))) + sum([size_of(constant.value) for constant in constants])


class PreparedQuery(PreparedRun):
    """A query prepared with one catalog. Any thread may run it.

    `origin` is the query that this one stands for at this node, after its fragments or in place of them; such a one has
    no fragments itself. `is_exact`: see exact_plan(), which otherwise finds that out."""

    _confined: tuple[Confinement, PreparedQuery] | None

    def __init__(
        self,
        engine: QueryEngine,
        query: plan.Query,
        catalog: Catalog,
        origin: plan.Query | None = None,
        *,
        is_exact: bool = False,
    ) -> None:
        self._engine, self.catalog, self.source, self.origin = engine, catalog, query, origin or query
        from phantomdb.query.planning.optimizer import optimize

        self._dependencies = Dependencies(query, catalog)
        traits = facts(query.plan).traits
        self.query = optimize(_with_indexes(query, catalog) if traits & SCORES else query)
        if traits & SCANS:
            from phantomdb.query.planning.optimizer.keys import use_keys

            self.query = use_keys(self.query, catalog)
        placement = engine.placement
        self.query = placement.narrowed(self.query, catalog)
        self.may_have_fragments = placement.has_shards and origin is None
        if traits & SUBQUERY and not self.may_have_fragments:
            from phantomdb.query.planning.optimizer.pages import limit_first

            self.query = limit_first(self.query)
        self._distributed: list[Distributed[PreparedQuery] | None] = []  # empty until it is planned
        self._without_fragments: PreparedQuery | None = None
        self.has_changes = bool(traits & MODIFIES)
        self.writes_beside_calls = bool(traits & (WRITES | MODIFIES))  # a table's checks may have calls, too
        self.names, self.types = tuple(query.names), tuple([column.type for column in query.columns])
        self._forced: RowPlan | None = None
        self._exact: RowPlan | None = None
        self._pausing: list[RowPlan | None] = []  # empty until it is planned
        self._dividing: tuple[RowPlan | None, list[object]] = None, []  # dividing_plan(), and its last parameters
        self._needs_rows: bool | None = is_exact or None  # None until is_exact has found out
        self.is_for_vector = False  # the estimates have chosen the vector executor
        self._limits = self._deciding = ()
        self._values: Values = ()  # for which this is a variant
        self._variants: dict[Values, PreparedQuery] = {}  # a variant may have variants, and keeps them here, too
        self.statement: object = None  # the Prepared that runs it, for a frontend that keeps only plans
        self._steps: dict[int, float] = {}  # by which the limit of a table may be extended

    def confine(self) -> None:
        """Prepares the twin for for_run(), if the query can have one."""
        if (confinement := self._engine.placement.confinement(self.query, self.catalog)) is not None:
            twin = PreparedQuery(self._engine, confinement.query, self.catalog)
            twin.origin, self._confined = self.origin, (confinement, twin)

    def for_run(self, core: TransactionCore | None, parameters: Sequence[object]) -> PreparedQuery:
        """The twin that is confined to a tenant, if that has the same rows in this transaction; else this query."""
        if self._confined is None or (core := core or self._present(None)) is None:
            return self
        confinement, twin = self._confined
        return twin if confinement.holds(core, parameters) else self

    def _present(self, version: bytes | None) -> TransactionCore | None:
        return present(self._engine.store.engine, version)

    def is_for(self, catalog: Catalog) -> bool:
        """Whether it may run with that catalog, which then becomes its own. Fragments tell the groups the version of
        theirs, and so serve no other. Nor do the programs of changes in WITH."""
        if catalog is self.catalog or catalog.version == self.catalog.version:
            return True
        engine = self._engine
        if not engine.shortcuts.are_on or engine.placement.has_shards or self.has_changes:
            return False
        if not self._dependencies.hold_in(catalog):
            return False
        self.catalog = catalog
        return True

    def drop_unrepeated_plan(self) -> None:
        """Frees the plan of the row executor if it has run at most once. The next run makes a new one."""
        if (row_plan := self._plan) is not None and row_plan.run_count < 2:
            self._plan = None

    def row_plan(
        self, core: TransactionCore | None = None, *, is_forced: bool = False, is_own: bool = False
    ) -> RowPlan | None:
        """The plan for the row executor; None: the vector executor is better, or with `is_forced`, the only one that
        can run the query. `is_own`: a new plan that nobody else uses, for its counters. `core`: the transaction
        that will run it."""
        if is_own:
            from phantomdb.query.executors.rows import executor

            return executor.prepare(self.query, self.catalog, self._engine, core, is_forced=is_forced)
        if is_forced:
            if self._forced is None:
                from phantomdb.query.executors.rows import executor

                self._forced = executor.prepare(self.query, self.catalog, self._engine, core, is_forced=True)
            return self._forced
        row_plan = self._plan
        if (row_plan is None and not self.is_for_vector) or (self._is_stale() and not self._is_extended()):
            from phantomdb.query.executors.rows import executor

            table_statistics: dict[int, PlannerStatistics] = {}
            deciding: set[Deciding] = set()
            row_plan = executor.prepare(
                self.query, self.catalog, self._engine, core, table_statistics=table_statistics, deciding=deciding
            )
            better = self._as_fragments(row_plan) if row_plan is not None and self.may_have_fragments else None
            row_plan, self._distributed = (row_plan, []) if better is None else (None, [better])
            self._plan, self.is_for_vector = row_plan, row_plan is None
            self._deciding = tuple(sorted(deciding.difference(dict(self._values)), key=repr))
            # New estimates take milliseconds, so a plan that reads as few rows as expected is kept until each row of a
            # table could have changed.
            self._changed = self._engine.statistics.changed if table_statistics else None
            self._limits = tuple(
                [
                    (table, statistics.changed_limit, statistics.changed_limit + statistics.row_count)
                    for table, statistics in table_statistics.items()
                ]
            )
            self._steps = {table: statistics.row_count + LEAST_STEP for table, statistics in table_statistics.items()}
            self._forced, self._exact, self._dividing = None, None, (None, [])
            self._pausing, self._passed, self._to_pass = [], 0, 0
        return row_plan

    def pausing_plan(self, core: TransactionCore) -> RowPlan | None:
        """The plan for a run that pauses (rows/paused.py). None: the rows are few, or have to be computed at once."""
        row_plan = self.row_plan(core)
        if row_plan is not None and row_plan.estimated_rows < PAUSING_ROWS and not row_plan.is_optimistic:
            return None
        if not (planned := self._pausing):
            from phantomdb.query.executors.rows import executor
            from phantomdb.query.executors.rows.paused import AHEAD_ROWS, may_pause

            first_rows = partial(executor.prepare_first_rows, self.query, self.catalog, self._engine, AHEAD_ROWS)
            planned = self._pausing = [first_rows() if may_pause(self.query) else None]
        return planned[0]

    def distributed(self, core: TransactionCore | None) -> Distributed[PreparedQuery] | None:
        """The query as fragments, for a run that row_plan() does not serve. None: no part of it can run in groups."""
        planned = self._planned_fragments()
        return planned.for_run(core) if planned and (core := core or self._present(None)) else None

    @property
    def has_fragments(self) -> bool:
        """Whether some runs that row_plan() does not serve have distributed()."""
        return self._planned_fragments() is not None

    def _planned_fragments(self) -> Distributed[PreparedQuery] | None:
        if not (planned := self._distributed):
            planned = self._distributed = [self._as_fragments(None)]
        return planned[0]

    def _as_fragments(self, rival: RowPlan | None) -> Distributed[PreparedQuery] | None:
        return self._engine.placement.distributed(self.query, self.catalog, rival, self._in_its_place)

    def without_fragments(self) -> PreparedQuery:
        """The same query for a run in which all rows come to this node."""
        if not self.may_have_fragments:
            return self
        if self._without_fragments is None:
            self._without_fragments = self._in_its_place(self.source, False)
        return self._without_fragments

    def _in_its_place(self, query: plan.Query, is_exact: bool) -> PreparedQuery:
        return PreparedQuery(self._engine, query, self.catalog, self.origin, is_exact=is_exact)

    def variant(self, parameters: Sequence[object], core: TransactionCore | None = None) -> PreparedQuery:
        """The prepared query that runs for these parameters, which may be this one."""
        self.row_plan(core)
        variant = self._variant(parameters) if self._deciding else self
        return self if variant is self or variant is None else variant.variant(parameters, core)

    def _variant(self, parameters: Sequence[object], may_prepare: bool = True) -> PreparedQuery | None:
        own = [(key, parameters[key] if isinstance(key, int) else key.outcome(parameters)) for key in self._deciding]
        values = (*self._values, *own)
        if (variant := self._variants.get(values)) is not None:
            return variant
        is_long = any(isinstance(value, str) and len(value) > LONGEST_VALUE for _, value in own)
        if is_long or not own or len(self._variants) >= MOST_VARIANTS:
            return self
        if not may_prepare:
            return None
        from phantomdb.query.planning.variants import with_values

        variant = PreparedQuery(self._engine, with_values(self.source, dict(own)), self.catalog)
        variant._values, variant._variants = values, self._variants
        variant.origin, variant.may_have_fragments = self.origin, self.may_have_fragments
        self._variants[values] = variant
        return variant

    def exact_plan(self, *, is_own: bool = False, may_delegate: bool = True) -> RowPlan | None:
        """The plan for a query that the estimates leave to the vector executor, although that would not give the row
        executor's answer in good time. None: it would, or the row executor cannot run it. `may_delegate`: the vector
        executor gets the largest reports in it that it does answer."""
        if not self.is_exact:
            return None
        if not may_delegate or self.origin is not self.source:
            return self.row_plan(is_forced=True, is_own=is_own)
        from phantomdb.query.executors.rows.delegated import suits_vectors

        if (row_plan := None if is_own else self._exact) is None:
            from phantomdb.query.executors.rows import executor

            row_plan = executor.prepare(self.query, self.catalog, self._engine, is_forced=True, delegates=suits_vectors)
            self._exact = self._exact if is_own else row_plan
        return row_plan

    @property
    def is_exact(self) -> bool:
        """Whether the query needs exact_plan()."""
        if self._needs_rows is None:
            from phantomdb.query.executors.rows.delegated import needs_rows

            self._needs_rows = needs_rows(self.query)
        return self._needs_rows

    def dividing_plan(self, parameters: Sequence[object], *, is_own: bool = False) -> RowPlan | None:
        """The plan in which the vector executor only adds the values of averages up. None: there is none."""
        from phantomdb.query.executors.rows.delegated import is_aggregation
        from phantomdb.query.planning.averages import with_divisions

        row_plan = None if is_own else self._dividing[0]
        if row_plan is None and (query := with_divisions(self.query)) is not None:
            from phantomdb.query.executors.rows import executor

            row_plan = executor.prepare(query, self.catalog, self._engine, is_forced=True, delegates=is_aggregation)
        if row_plan is not None and not is_own:
            self._dividing = row_plan, list(parameters)
        return row_plan

    def needed_division(self, parameters: Sequence[object]) -> RowPlan | None:
        """dividing_plan(), if a run with these parameters was the last to need it."""
        row_plan, last = self._dividing
        return row_plan if row_plan is not None and last == list(parameters) else None

    def _is_extended(self) -> bool:
        """Extends the life of a stale plan if it reads as few rows as expected and runs often enough to notice when
        that ends, and returns whether it did. Otherwise a small, busy table would cost more in planning than in
        changes."""
        if (row_plan := self._plan) is None or row_plan.has_overrun:
            return False
        limits = []
        for table, limit, proven_limit in self._limits:
            changed, step = self._engine.statistics.changed[table], self._steps.get(table, 0)
            if changed > max(proven_limit, min(proven_limit + step, limit + PROVEN_CHANGES)):
                return False
            limits.append((table, limit, changed + step if changed > proven_limit else proven_limit))
        self._limits = tuple(limits)
        return True

    @cached_property
    def is_brief(self) -> bool:
        """Whether its time grows only with the rows that it reads. Each connection of a server asks."""
        from phantomdb.query.planning.brevity import is_brief

        return is_brief(self.query.plan, self.catalog)

    def _brief_rows(self) -> int:
        from phantomdb.query.planning.brevity import brief_rows

        return brief_rows(self.query.plan)

    def has_many_rows(self) -> bool:
        """Whether the query is expected to read so many rows that a change with it needs the general path, where it can
        be cancelled."""
        from phantomdb.query.executors.rows import executor

        return (row_plan := self.row_plan()) is None or row_plan.cost > executor.MOST_COST

    def _give_up(self) -> None:
        """Makes the next runs skip the row executor, after one has read too many rows, and later tries end sooner."""
        if (row_plan := self._plan) is not None:
            row_plan.read_limit = row_plan.retry_limit
        self._engine.shortcuts.missed("row_executor_gave_up")
        self._to_pass = self._passed = min(2 * self._passed + 1, MOST_PASSED)


class PreparedQueries(SharedCache):
    """The cache of one database, which all sessions share. Another plan object makes a new entry, and so does
    another catalog unless the query's dependencies hold in it."""

    def __init__(self, engine: QueryEngine) -> None:
        self.engine = engine
        # (id of the source object, kind of entry) -> (source object, entry)
        self._cache: Bounded[tuple[int, Hashable], tuple[object, Any]] = Bounded(PREPARED_QUERIES)
        self._newest: deque[PreparedQuery] = deque()
        self._counted: Bounded[int, None] = Bounded(PREPARED_QUERIES)  # the versions of catalogs
        self._last_counted: Catalog | None = None

    def clear(self) -> None:
        self._cache.clear()
        self._newest = deque()

    def _count(self, catalog: Catalog) -> None:
        """Charges the share of plans for a catalog, which its plans keep alive long after the next definition."""
        before, self._last_counted = self._last_counted, catalog
        if before is not None and before.version != catalog.version:
            self.engine.count_plan(catalog.bytes_beside(before))
        self._counted.put(catalog.version, None)

    def of(self, query: plan.Query, catalog: Catalog) -> PreparedQuery:
        """The prepared query, from the cache if the same `query` object came before."""
        if catalog.version not in self._counted:
            self._count(catalog)
        cached: PreparedQuery | None = self._cached(query, "query")
        if cached is not None and cached.is_for(catalog):
            return cached
        require_thread()
        prepared = PreparedQuery(self.engine, query, catalog)
        if prepared.may_have_fragments:
            prepared.confine()
        self._store(query, "query", prepared)
        self._newest.append(prepared)
        if len(newest := self._newest) > NEWEST_QUERIES:
            newest.popleft().drop_unrepeated_plan()
        return prepared

    def change(self, statement: plan.Change, catalog: Catalog, *, is_for_vector: bool = False) -> ChangeProgram:
        """The program of a change, from the cache if possible. `is_for_vector`: that executor will run its query."""
        if catalog.version not in self._counted:
            self._count(catalog)
        kind = "vector change" if is_for_vector else "change"
        cached: tuple[Catalog, ChangeProgram] | None = self._cached(statement, kind)
        if cached is None or (cached[0] is not catalog and cached[0].version != catalog.version):
            from phantomdb.query.changes.compile import compile_change

            require_thread()
            traits = traits_of(statement)
            change = _with_indexes(statement, catalog) if traits & SCORES else statement
            reads_records = not is_for_vector and not traits & BATCHES
            program = compile_change(change, self.engine.tables, catalog, reads_records=reads_records)
            if (
                program.query is not None
                and facts(program.query.plan).traits & RECORD
                and (self.of(program.query, catalog).row_plan() is None)
            ):
                program = compile_change(change, self.engine.tables, catalog, reads_records=False)
            cached = catalog, program
            self._store(statement, kind, cached)
        return cached[1]

    def derived(self, source: T, make: Callable[[T], U], kind: str = "source") -> U:
        """The result of `make(source)` for a part of a statement, cached, so that it is the same object each time."""
        cached = self._cached(source, kind)
        if cached is None:
            cached = make(source)
            self._store(source, kind, cached)
        value: U = cached
        return value

    @property
    def shared(self) -> PreparedQueries:
        """The cache for statements that have passed the guard."""
        return self

    def guarded(self, statement: S, catalog: Catalog) -> Guarded[S] | None:
        """The statement with a role's checks and policies; None: it runs as it is. See
        query/enforcement/executor.py."""
        return None

    def _cached(self, source: object, kind: Hashable) -> Any:
        entry = self._cache.get((id(source), kind))
        return entry[1] if entry is not None and entry[0] is source else None

    def _store(self, source: object, kind: Hashable, value: object) -> None:
        if isinstance(source, plan.Query | plan.Change) and kind != "source":
            self.engine.count_plan(_bytes_of(source))
        self._cache.put((id(source), kind), (source, value))
