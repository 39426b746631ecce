"""The base of a SQL session: its state, and how it gets the plan of a statement.

Utility statements and blocks run other statements through this class. `SqlSession` (frontend.py) implements it, and
dispatches to their modules.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol, TypeVar

from msgspec.structs import replace

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.sql._ext import TypedValues, are_in_order, parameter_values, passed_types
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder, Running
from phantomdb.frontends.sql.binding.collections import CollectionFields
from phantomdb.frontends.sql.binding.names import Names, require_populated
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.binding.scope import Variables
from phantomdb.frontends.sql.parameters import (
    FastKey,
    Parameters,
    PassedTypes,
    equal_parameters,
    given_values,
    parameter_types,
)
from phantomdb.frontends.sql.plan_cache import BoundStatement, FastStatements, PlanCache
from phantomdb.frontends.sql.settings import PreparedStatement, SessionConfiguration
from phantomdb.frontends.sql.syntax import parse
from phantomdb.frontends.sql.syntax.parse import CHANGES
from phantomdb.query import context
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.activity.history import TEXT_MAX
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Table
from phantomdb.query.errors import (
    FeatureNotSupported,
    GroupingError,
    InvalidColumnReference,
    QueryError,
    SyntaxFailure,
)
from phantomdb.query.execution.dependencies import Dependencies
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, facts
from phantomdb.query.prepared.plans import prepare
from phantomdb.query.result import Result, RowStream
from phantomdb.query.sessions.session import StalePlan
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.long_calls import enforcing
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Function
    from phantomdb.query.executors.rows.paused import LazyRows
    from phantomdb.query.planning.slices import Part
    from phantomdb.query.prepared.statements import Prepared
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")


class RunningRoutine(Protocol):
    """What a session knows of a Frame (routines/frame.py)."""

    function: Function | None
    place: str


class BaseSqlSession(ABC):
    """The state of SQL over one core session."""

    def __init__(self, session: Session) -> None:
        self.session = session
        session.configuration = self.configuration = SessionConfiguration(session)
        self.prepared: dict[str, PreparedStatement] = self.configuration.prepared
        self.notices: list[str] = session.notices  # of the last execute()
        self._plans = session.engine.shared(PlanCache, session.engine.shortcuts.are_on, session.engine.count_plan)
        self.frames: list[RunningRoutine] = []  # of the routines that are running, the innermost last
        self.loop_rows: list[LazyRows] = []  # of their running FOR loops, which may go on after a COMMIT
        self._scope: object = None  # of the session when _fast was chosen
        self._fast: FastStatements = Bounded(0)
        self._orders = self._plans.orders

    def reset(self) -> None:
        """Forgets PREPARE and setseed(), for PooledSession.reset()."""
        self.prepared.clear()
        self.session.configuration, self.configuration.chance = self.configuration, None

    # ---------------------------------------------------------------- running

    @abstractmethod
    def execute(self, text: str, parameters: Parameters = ()) -> Result:
        """Runs the statements of a text; gives the result of the last. QueryError and its subclasses have the position
        in the text."""

    @abstractmethod
    def run(self, statement: parse.Statement, parameters: Parameters = (), key: FastKey | None = None) -> Result:
        """Runs one statement; `key`: its fast_key, if it is the whole text."""

    @abstractmethod
    def run_part(self, statement: parse.Statement) -> Result:
        """Runs one of the statements of a text without parameters."""

    @abstractmethod
    def with_lifted(self, text: str, run: Callable[[parse.Statement, Parameters], T]) -> T | None:
        """Calls `run` with a statement in which parameters replace the constants of a text, and with their values.
        Returns None if no other text has differed from it only in such constants."""

    @abstractmethod
    def define(self, statement: parse.Statement, variables: Callable[[Builder], Variables]) -> Result:
        """Runs CREATE TABLE AS with the variables of a routine."""

    @abstractmethod
    def call_procedure(self, procedure: Function, arguments: Sequence[object]) -> Sequence[object]:
        """Runs a procedure; returns the values of its outputs."""

    def stream(
        self,
        statement: str | parse.Statement,
        use: Callable[[RowStream], T],
        parameters: Parameters = (),
        rewrite: Callable[[plan.Query], plan.Query] | None = None,
        part: Part | None = None,
    ) -> T:
        """Runs one statement and calls `use` with its rows, which may be more than memory holds. `rewrite` may change
        the plan of a query; for `part` see Session.stream_part(). Raises FeatureNotSupported if it gives no rows.
        Raises the errors of the statement, and those of `use`."""
        if isinstance(statement, str):
            statements = self._plans.statements(statement, parameters)
            if len(statements) != 1:
                raise SyntaxFailure("one statement is expected here")
            statement = statements[0]
        if statement.kind == "SelectStmt" and not statement.is_select_into:

            def counted(rows: RowStream) -> T:
                outcome = use(rows)
                self.session.backend.note_rows(getattr(rows, "row_count", 0))
                return outcome

            def work(bound: BoundStatement) -> T:
                self.session.engine.shortcuts.missed("sql_indirect")
                values = parameter_values(bound.keys, parameters)
                # Such a query may have to run again, and `use` must get only the rows of its last attempt.
                repeated = LOCKS | MODIFIES | (EFFECTS if rewrite is None and part is None else 0)
                if isinstance(bound.statement, plan.Query) and not facts(bound.statement.plan).traits & repeated:
                    query = bound.statement if rewrite is None else rewrite(bound.statement)
                    if part is not None:
                        return self.session.stream_part(query, values, part, use, bound.version, bound.used)
                    return self.session.stream(query, values, counted, bound.version, bound.used)
                result = self.session.execute(bound.statement, values, bound.tag, bound.used, bound.version)
                return counted(_with_rows(result))

            return self.session.backend.run(
                self.session,
                "sql",
                self.session.backend.unlifted or statement.text,
                self.bound,
                statement,
                parameters,
                work,
            )
        return use(_with_rows(self.run(statement, parameters)))

    def _learn(self, key: FastKey | None, bound: BoundStatement, parameters: Parameters) -> None:
        """Called when a text had to be bound or looked up: counts that, and keeps its statement for the next run."""
        prepared, missed = bound.prepared, self.session.engine.shortcuts.missed
        if prepared is None or key is None or not self.is_repeatable(bound):
            missed("sql_indirect")
            return
        is_new = self._keep(prepared, key, bound, parameters)
        missed("sql_first_run" if is_new and prepared.direct is not None else prepared.why_in_session())

    def is_repeatable(self, bound: BoundStatement) -> bool:
        """Whether the next call can go straight to the prepared statement."""
        if bound.prepared is None or self.session.settings.only_executor is not None:
            return False
        return bound.prepared.direct is not None or bound.prepared.source is not None

    def _keep(self, fast: Prepared, key: FastKey, bound: BoundStatement, parameters: Parameters) -> bool:
        """Lets the next call with that fast_key find the statement. Returns False if the statement was cached
        already."""
        full: tuple[Hashable, ...] = key
        if bound.keys != tuple(range(len(bound.keys))):
            full = self._plans.order(key[0], bound.keys), *map(type, given_values(bound.keys, parameters))
        other = self._fast.get(full[0])
        # the first one of a text is found by the text alone, further ones by the classes of the parameters, too
        is_first = other is None or other is fast or not other.is_for(fast.catalog)
        cache_key = full[0] if is_first else full
        if is_new := self._fast.get(cache_key) is not fast:
            self._fast.put(cache_key, fast)
        return is_new

    # ---------------------------------------------------------------- binding

    def names(self) -> Names:
        """Names as they stand for the next statement."""
        return Names(self.session.catalog, self.session.name, self.session.search_path)

    def bindings(self, statement: parse.Statement, parameters: Parameters) -> tuple[list[object], list[Type]]:
        """Returns (values, types) of $1, $2, ..."""
        return (
            parameter_values(statement.parameters, parameters),
            parameter_types(statement.parameters, *passed_types(parameters)),
        )

    def bound(self, statement: parse.Statement, parameters: Parameters, use: Callable[[BoundStatement], T]) -> T:
        """Calls `use` with the plan; again with a new one when the catalog has changed before it could run, or a field
        of a collection does not have the type that it has elsewhere."""
        session, passed = self.session, passed_types(parameters)
        mismatches: dict[tuple[str, ...], int] = {}
        if not are_in_order(statement.parameters, *passed):  # a missing value must not fail the transaction
            parameter_types(statement.parameters, *passed)
        while True:
            if session.transaction_state.is_failed:
                session.transaction_state.refuse()
            try:
                bound = self._bind(statement, parameters, passed, mismatches)
            except BaseException as error:
                if isinstance(error, QueryError):
                    statement.placed(error)
                session.fail()
                raise
            try:
                return use(bound)
            except StalePlan:
                continue
            except FieldMismatch as error:
                mismatches[error.label] = mismatches.get(error.label, 0) + 1

    def bind(
        self,
        statement: parse.Statement,
        parameters: Parameters = (),
        mismatches: Mapping[tuple[str, ...], int] | None = None,
    ) -> BoundStatement:
        """Returns the plan of a query or change, from the cache if it is there. `mismatches`: how often a run has met a
        field of a collection with another type than the known one."""
        try:
            return self._bind(statement, parameters, passed_types(parameters), mismatches)
        except QueryError as error:
            statement.placed(error)
            raise

    def _bind(
        self,
        statement: parse.Statement,
        parameters: Parameters,
        passed: PassedTypes,
        mismatches: Mapping[tuple[str, ...], int] | None,
    ) -> BoundStatement:
        catalog, (types, names) = self.session.catalog, passed
        usage: tuple[object, ...] = (statement.text, types, names, self.session.name, self.session.scope)
        if is_typed := isinstance(parameters, TypedValues):
            usage = (*usage, TypedValues, *[type_.full_name for type_ in types])
        key = (*usage, catalog.version)
        same: dict[int, int] = {}
        if (cached := self._plans.bound.get(key)) is None and key in self._plans.bound:
            same = equal_parameters(statement.parameters, parameters)
            cached = self._plans.bound.get(key := (*key, tuple(same.items())))
        past = self.past_catalogs(statement, parameters) if statement.as_of else {}
        if past:
            cached = self._plans.bound.get(key := (*key, tuple([then.version for then in past.values()])))
        if cached is not None and not mismatches and (not cached.fields or self.has_known_fields(cached)):
            return cached
        declared = parameter_types(statement.parameters, types, names)
        if not (same or past or mismatches) and (latest := self._plans.latest.get(usage)) and latest.serves(catalog):
            entry = self.for_catalog(latest, catalog, is_typed=is_typed)
            _give_source(entry, statement, None if is_typed else declared, is_repeated=True)
            self._plans.bound.put(key, entry)
            return entry
        queries = self.binder(statement, declared, mismatches, catalog)
        queries.builder.are_types_declared = is_typed
        queries.builder.same_parameters, queries.past = same, self.names_then(past, queries.names.fields)
        if len(parameters) >= len(set(statement.parameters)):
            queries.running = Running(self.session, parameter_values(statement.parameters, parameters))
        try:
            with self.binding(queries.names), self.limited():
                entry = self.planned(
                    queries,
                    queries.statement(statement.node),
                    CHANGES.get(statement.kind, "SELECT"),
                    statement.parameters,
                    is_typed=is_typed,
                )
        except (GroupingError, InvalidColumnReference):
            if same or not equal_parameters(statement.parameters, parameters):
                raise
            self._plans.bound.put(key, None)  # a later f(?) means that of the SELECT list
            return self._bind(statement, parameters, passed, mismatches)
        if statement.kind in CHANGES and (styles := self.session.scope.styles) is not None:
            from phantomdb.frontends.sql.warnings import of_styles

            for text in of_styles(map(catalog.get, entry.used), styles):
                self.session.warn(text)
        _give_source(entry, statement, None if is_typed else declared, is_repeated=not (entry.fields or past))
        if self.session.engine.shortcuts.are_on and not (entry.frames or entry.fields or same or past):
            entry = replace(entry, dependencies=self._dependencies(queries, entry))
            if entry.dependencies is not None:
                self._plans.latest.put(usage, entry)
        if not entry.frames:
            self._plans.bound.put(key, entry)
        return entry

    def _dependencies(self, queries: QueryBinder, bound: BoundStatement) -> Dependencies | None:
        """Sessions with temporary objects each have another catalog, and would take a shared plan from each other."""
        if TEMPORARY_SCHEMA in self.session.search_path:
            return None
        return self.dependencies(queries.names, bound.statement)

    def dependencies(self, names: Names, statement: plan.Statement) -> Dependencies | None:
        """Returns what a statement needs of the catalog that it was bound with, or None if no other may use it."""
        engine = self.session.engine
        if not engine.shortcuts.are_on or names.fields.versions:
            return None
        return Dependencies(statement, names.catalog, tuple(names.used), names.looked_up)

    def for_catalog(self, bound: BoundStatement, catalog: Catalog, *, is_typed: bool) -> BoundStatement:
        """Returns the same statement, prepared for another catalog, which its plan serves."""
        tree = bound.statement
        if isinstance(tree, plan.Query):
            self._plans.queries.put(id(tree.names), tree)
        prepared = prepare(tree, self.session.executor.prepared, catalog, bound.tag, bound.used, is_typed=is_typed)
        return replace(bound, prepared=prepared, version=catalog.version)

    def note_definition(self, before: Catalog, after: Catalog) -> None:
        """Drops the templates, if the definition that has made `after` may have outdated one."""
        if self._plans.templates:
            from phantomdb.frontends.sql.liftable import changes_liftable

            if changes_liftable(before, after):
                self._plans.templates.clear()

    def has_known_fields(self, bound: BoundStatement) -> bool:
        """Returns whether the collections of a plan still have the fields that it was bound with."""
        session = self.session
        return all(
            session.known_fields(session.catalog.table(table)).version == version
            for table, version in bound.fields.items()
        )

    def binder(
        self,
        statement: parse.Statement,
        types: Sequence[Type],
        mismatches: Mapping[tuple[str, ...], int] | None = None,
        catalog: Catalog | None = None,
    ) -> QueryBinder:
        """Returns the binder of a statement whose plan will be kept. `types`: of its parameters."""
        require_thread()
        session, builder = self.session, Builder(types)
        builder.mismatches, builder.is_kept = dict(mismatches or {}), True
        builder.styles = session.scope.styles
        fields = CollectionFields(session.known_fields, text=statement.text)
        queries = QueryBinder(
            builder,
            Names(catalog or session.catalog, session.name, session.search_path, fields),
            statement.as_of,
            may_have_effects=True,
        )
        queries.names.rights = session.identity.limited_rights(queries.names.catalog)
        queries.names.keeps_views, queries.names.runs_as = queries.names.rights is not None, session.identity.role
        queries.asks_system_columns, queries.running = statement.asks_system_columns, Running(session)
        return queries

    def binding(self, names: Names) -> context.use:
        """Returns the context while a statement is bound: for constants that are timestamps without a zone, or
        relations."""
        return context.use(
            context.StatementContext(
                timezone=self.session.scope.timezone,
                styles=self.session.scope.styles,
                database=names.database.name,
                search_path=names.search_path,
                catalog=names.catalog,
                role=self.session.identity.role,
                functions=self.session.engine.functions,
            )
        )

    @contextmanager
    def limited(self) -> Iterator[None]:
        """Lets statement_timeout and a cancel end the calls that binding and planning make for constants."""
        session = self.session
        if session.cancellation is not None:  # of the statement whose routine is bound
            yield
            return
        session.cancellation = running = Cancellation(session.settings.statement_timeout_s, session.within)
        try:
            with enforcing(running):
                yield
        finally:
            session.cancellation = None
            running.left()

    def planned(
        self,
        queries: BaseQueryBinder,
        tree: plan.Query | plan.Change,
        tag: str,
        keys: tuple[int | str, ...] = (),
        *,
        is_typed: bool = False,
    ) -> BoundStatement:
        """Makes a statement that `queries` has bound ready to run. `is_typed`: its parameters are TypedValues."""
        queries.require_as_of_used()
        if (routine := queries.names.routine) is not None and routine.resolved is not None:
            tree = replace(tree, resolved=tuple(one.relation for one in routine.resolved.ranges))
        if queries.calls_routines:
            from phantomdb.frontends.sql.routines.inlining import prepared as with_bodies

            tree = with_bodies(queries, tree)
        catalog, fields, used = queries.names.catalog, queries.names.fields, tuple(sorted(queries.names.used))
        require_populated(catalog, used)
        tables = [item for item in map(catalog.get, catalog.with_tables_below(used)) if isinstance(item, Table)]
        if any(not column.type.innermost.is_primitive for table in tables for column in table.columns):
            from phantomdb.query.indexes.stems import require_searchable

            require_searchable(tables, tree)
        prepared = None
        # A prepared statement would not notice other frames, new fields, or that parameters are no longer equal.
        is_fleeting = (
            queries.opened_frames or (fields.versions and fields.are_decisive) or queries.builder.same_parameters
        )
        if self.session.engine.shortcuts.are_on and not is_fleeting:
            is_typed = is_typed or queries.variables is not None
            prepared = prepare(tree, self.session.executor.prepared, catalog, tag, used, is_typed=is_typed)
        if isinstance(tree, plan.Query):
            self._plans.queries.put(id(tree.names), tree)
        return BoundStatement(tree, keys, tag, used, prepared, catalog.version, fields.versions, queries.opened_frames)

    def query_with(self, names: tuple[str, ...]) -> plan.Query | None:
        """Returns the query whose result has this very tuple of names, if it was bound lately."""
        return self._plans.queries.get(id(names))

    def names_then(self, past: Mapping[int, Catalog], fields: CollectionFields) -> dict[int, Names]:
        return {
            location: Names(then, self.session.name, self.session.search_path, fields)
            for location, then in past.items()
        }

    def past_catalogs(self, statement: parse.Statement, parameters: Parameters) -> dict[int, Catalog]:
        """Returns the catalogs of the timestamps in AS OF; empty without the values of the parameters."""
        if not statement.as_of or len(parameters) < len(statement.parameters):
            return {}
        from phantomdb.frontends.sql.binding import past

        return past.catalogs(
            self.session,
            statement,
            parameter_types(statement.parameters, *passed_types(parameters)),
            parameter_values(statement.parameters, parameters),
        )


def _with_rows(result: Result) -> Result:
    if not result.has_rows:
        raise FeatureNotSupported("a statement that gives no rows cannot be used here; add RETURNING")
    return result


def _give_source(
    bound: BoundStatement, statement: parse.Statement, types: Sequence[Type] | None, *, is_repeated: bool
) -> None:
    """Tells a prepared statement its text. `is_repeated`: the session may run it without a new binding, too."""
    if (prepared := bound.prepared) is not None and prepared.direct is not None:
        prepared.direct.text = statement.text[:TEXT_MAX]
    if prepared is not None and is_repeated:
        prepared.source, prepared.types = statement, types
