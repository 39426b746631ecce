"""The executor of a session that is not the admin's. Each plan that comes to it passes the guard (guard.py) first, so a
frontend cannot forget that. The result is cached by the plan object, the role and the catalog, like prepared queries.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Sequence
from typing import TYPE_CHECKING, TypeVar, cast

from phantomdb.core._ext.support import require_thread
from phantomdb.query.errors import QueryError
from phantomdb.query.execution.plan_cache import PreparedQueries, PreparedQuery
from phantomdb.query.execution.statements import Executor
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import changes_rows

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.execution.queries import Profile
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.executors.rows.paused import LazyRows, Resume
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.result import Result, Row, RowStream
    from phantomdb.query.tables.rows import RowTransaction

T = TypeVar("T")
S = TypeVar("S", bound=plan.Statement)


class GuardedQueries(PreparedQueries):
    """The cache of prepared queries as one session may use it. What it gives takes the parameters of guarded()."""

    def __init__(self, session: SessionState, shared: PreparedQueries) -> None:
        self.engine, self._cache, self._session, self._shared = shared.engine, shared._cache, session, shared

    @property
    def shared(self) -> PreparedQueries:
        return self._shared

    def guarded(self, statement: S, catalog: Catalog) -> Guarded[S] | None:
        """Returns the statement with the role's checks and policies, or None if no rule can concern the session. Raises
        the errors of Guard."""
        rights = self._session.identity.limited_rights(catalog)
        if rights is None:
            return None
        kind = self._session.scope.guard_key()
        cached: tuple[int, Guarded[S]] | None = self._cached(statement, kind)
        if cached is None or cached[0] != catalog.version:
            from phantomdb.query.enforcement.guard import Guard

            require_thread()
            cached = catalog.version, cast("Guarded[S]", Guard(rights, catalog, kind[1]).guarded(statement))
            self._store(statement, kind, cached)
        return cached[1]

    def of(self, query: plan.Query, catalog: Catalog) -> PreparedQuery:
        guarded = self.guarded(query, catalog)
        return self.shared.of(query if guarded is None else guarded.statement, catalog)

    def change(self, statement: plan.Change, catalog: Catalog, *, is_for_vector: bool = False) -> ChangeProgram:
        guarded = self.guarded(statement, catalog)
        return self.shared.change(
            statement if guarded is None else guarded.statement, catalog, is_for_vector=is_for_vector
        )


class GuardedExecutor(Executor):
    """Guards each statement and hands it to `unguarded`, which runs the parts of it without coming back here."""

    prepared: GuardedQueries

    def __init__(self, unguarded: Executor) -> None:
        self.unguarded, self.session = unguarded, unguarded.session
        self.prepared = GuardedQueries(unguarded.session, unguarded.prepared)

    @property
    def profiles(self) -> list[Profile] | None:
        return self.unguarded.profiles

    @profiles.setter
    def profiles(self, profiles: list[Profile] | None) -> None:
        self.unguarded.profiles = profiles

    def _guarded(self, statement: S, rows: RowTransaction) -> Guarded[S] | None:
        """Guards a statement, and locks the tables that only its policies name."""
        guarded = self.prepared.guarded(statement, rows.catalog)
        if guarded is not None and guarded.of_policies:
            rows.unguarded.use_tables(guarded.of_policies)
        if guarded is not None and (reads := self.session.call_stack.reads) is not None:
            reads.note_clock(guarded.lifted, rows.catalog)
        return guarded

    def _ready(
        self, statement: S, rows: RowTransaction, parameters: Sequence[object]
    ) -> tuple[S, RowTransaction, Sequence[object]]:
        """Guards a statement, and returns the arguments with which `unguarded` runs it."""
        guarded = self._guarded(statement, rows)
        if guarded is None:
            return statement, rows.unguarded, parameters
        self._note(guarded, rows)
        return guarded.statement, rows.unguarded, guarded.parameters(self.session, parameters)

    def execute(
        self,
        statement: plan.Statement,
        rows: RowTransaction,
        parameters: Sequence[object],
        tag: str,
        *,
        is_last: bool = False,
    ) -> Result:
        guarded = self._guarded(statement, rows)
        if guarded is None:
            return self.unguarded.execute(statement, rows, parameters, tag, is_last=is_last)
        session, rows = self.session, rows.unguarded
        values = guarded.parameters(session, parameters)
        result = self.unguarded.execute(guarded.statement, rows, values, tag, is_last=is_last)
        self._note(guarded, rows)  # afterwards: FOR UPDATE must be the first to read
        return result

    def execute_many(self, statement: plan.Change, rows: RowTransaction, parameters: Sequence[Sequence[object]]) -> int:
        guarded = self._guarded(statement, rows)
        if guarded is None:
            return self.unguarded.execute_many(statement, rows, parameters)
        self._note(guarded, rows)
        return self.unguarded.execute_many(
            guarded.statement, rows.unguarded, [guarded.parameters(self.session, row) for row in parameters]
        )

    def insert_rows(
        self, statement: plan.Insert, rows: RowTransaction, parameters: Sequence[Sequence[object]]
    ) -> Result | None:
        guarded = self._guarded(statement, rows)
        if guarded is None:
            return self.unguarded.insert_rows(statement, rows, parameters)
        self._note(guarded, rows)
        return self.unguarded.insert_rows(
            guarded.statement, rows.unguarded, [guarded.parameters(self.session, row) for row in parameters]
        )

    def _note(self, guarded: Guarded[S], rows: RowTransaction) -> None:
        """Records the relations that a statement uses. The commit of a change then fails if a grant, policy or role
        that allowed it has changed."""
        if self.session.call_stack.read_relations is not None:
            self.session.call_stack.read_relations.update(guarded.used)
        if changes_rows(guarded.statement):
            rows.fence_all(guarded.used, writes=True)

    def change(
        self,
        program: ChangeProgram,
        rows: RowTransaction,
        parameters: Sequence[object],
        source: Iterable[Row] | None = None,
        *,
        is_last: bool = False,
    ) -> Result:
        return self.unguarded.change(program, rows.unguarded, parameters, source, is_last=is_last)

    def query(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], tag: str = "SELECT"
    ) -> Result:
        return self.unguarded.query(*self._ready(query, rows, parameters), tag)

    def rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]:
        return self.unguarded.rows_of(*self._ready(query, rows, parameters))

    def by_keys(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]:
        return self.unguarded.by_keys(*self._ready(query, rows, parameters))

    def vector(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], tag: str = "SELECT"
    ) -> Result:
        return self.unguarded.vector(*self._ready(query, rows, parameters), tag)

    def stream(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], use: Callable[[RowStream], T]
    ) -> T:
        return self.unguarded.stream(*self._ready(query, rows, parameters), use)

    def may_pause(self, query: plan.Query, rows: RowTransaction) -> bool:
        try:
            guarded = self.prepared.guarded(query, rows.catalog)
        except QueryError:  # the statement reports it
            return False
        return self.unguarded.may_pause(query if guarded is None else guarded.statement, rows.unguarded)

    def paused(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], resume: Resume[object]
    ) -> LazyRows | Result | None:
        return self.unguarded.paused(*self._ready(query, rows, parameters), resume)

    def stream_part(
        self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object], part: Part
    ) -> Generator[Result]:
        return self.unguarded.stream_part(*self._ready(query, rows, parameters), part)

    def profiled(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> int:
        self.require_statistics(query, rows.catalog, "a profile")
        return self.unguarded.profiled(*self._ready(query, rows, parameters))

    def require_statistics(self, statement: plan.Statement, catalog: Catalog, what: str) -> None:
        if (guarded := self.prepared.guarded(statement, catalog)) is not None and not self.session.sees_plans:
            rights = self.session.identity.limited_rights(catalog)
            assert rights is not None
            rights.require_statistics(
                what, [catalog.table(number) for relation in guarded.used for number in catalog.tables_below(relation)]
            )
