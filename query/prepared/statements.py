"""A prepared statement: a bound plan that is ready to run again, and sets up only what that plan needs.

    the plan                                    runs
    reads, or changes few rows                  directly: at a snapshot, or in a bare TransactionCore
    ... and asks for now(), nextval(), ...      the same, with a context
    ... or has changes in WITH                  the same, within the limits of an inline run
    locks rows, calls routines, has effects     in the session, as a statement that others can see

A direct run (_ext/prepared/statements.pyx) neither waits nor fails. After a conflict, a broken constraint or too many
rows it gives up without an effect, and the session runs the plan.

A server's loop runs a statement *inline*. Whatever would block it raises WouldBlock; the run is then undone, and
repeated in a thread.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from functools import cached_property, partial
from typing import TYPE_CHECKING, NoReturn, Protocol

from phantomdb.core._ext.support import OutOfTime, WouldBlock, is_inline, limited, revocably
from phantomdb.query import context
from phantomdb.query._ext.prepared import DirectRun, RunCounter
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.catalog.keys import CATALOG_PREFIX
from phantomdb.query.catalog.storage import VERSION_BYTES, fence_key
from phantomdb.query.errors import (
    CharacterNotInRepertoire,
    QueryError,
    StatementTimeout,
    StatementTooComplex,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ELSEWHERE, MODIFIES, traits_of
from phantomdb.query.prepared.fallbacks import FALLBACK_ERRORS
from phantomdb.query.prepared.parameters import exactly
from phantomdb.query.result import Result
from phantomdb.query.sessions.services import SessionSequences
from phantomdb.query.sessions.session import Session, StalePlan
from phantomdb.query.values.parameters import bound_value

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.values import ParameterTypes
    from phantomdb.query.access.effects import Effects
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.changes.programs import ChangeProgram
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.support.shortcuts import Reason
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Type

Parameters = Sequence[object]
Apply = Callable[..., int | list[tuple[object, ...]] | None]  # see DirectRun.apply
MOST_PASSED = 63  # inline runs in the session that are not tried after one has given up


class Source(Protocol):
    """What a client has written."""

    @property
    def text(self) -> str: ...
    def placed(self, error: QueryError) -> object:
        """Gives the error its position in the text."""


def direct_run(catalog: Catalog, empty: Result, relations: Iterable[int] = ()) -> DirectRun:
    """Returns a DirectRun that has yet to be told what it reads or changes."""
    direct = DirectRun(catalog, catalog.stored_version.to_bytes(VERSION_BYTES, "big"), empty, FALLBACK_ERRORS)
    add_relations(direct, relations)
    return direct


def add_relations(direct: DirectRun, relations: Iterable[int]) -> None:
    """Makes the commit of a run fail if the definition of one of these has changed."""
    direct.used = direct.used.union(direct.catalog.with_tables_below(relations))
    direct.fences = tuple([bytes((CATALOG_PREFIX,)) + fence_key(relation) for relation in sorted(direct.used)])


class Prepared:
    """A statement for one catalog and one scope; plans.py makes it. Any thread may run it."""

    direct: DirectRun | None = None  # None: it always needs the session
    bare: DirectRun | None = None  # the same, if it needs neither a context nor the values of policies
    needs_context = False  # in a direct run
    program: ChangeProgram | None = None  # of a change that is no node of a query
    guarded: Guarded[plan.Statement] | None = None  # with the policies of the role
    policy_values: Callable[[Session, Parameters], Parameters | None] | None = None  # the parameters of `direct`
    # Without these two, run() has only the direct way.
    source: Source | None = None
    types: Sequence[Type] | None = None  # with which its parameters were bound; None: they are declared

    def __init__(self, statement: plan.Statement, catalog: Catalog, tag: str, used: tuple[int, ...]) -> None:
        self.statement, self.catalog, self.tag, self.used = statement, catalog, tag, used
        self._passed = self._to_pass = 0

    def is_for(self, catalog: Catalog) -> bool:
        return catalog.version == self.catalog.version

    def takes(self, parameters: Parameters) -> bool:
        """Whether run() takes parameters of these types."""
        fits = self._fitting if self.bare is None or self.bare.fits is None else self.bare.fits
        return fits(parameters) is not None

    @cached_property
    def effects(self) -> Effects:
        from phantomdb.query.access.effects import effects_of  # only a server asks

        return effects_of(self.statement, self.catalog)

    # ---------------------------------------------------------------- running

    def run(self, session: Session, parameters: Parameters) -> Result | None:
        """Runs a client's statement again. Returns None, having done nothing, if it must be bound anew: for the classes
        of these parameters, or for another catalog."""
        try:
            result = self._run_directly(session, parameters)
        except OutOfTime:
            return self._as_statement(session, _time_out, parameters)
        return self.run_in_session(session, parameters) if result is None else result

    def run_in_session(self, session: Session, parameters: Parameters) -> Result | None:
        """The rest of run(), if there is no direct run or that has given up."""
        if self.source is None or (values := self._fitting(parameters)) is None:
            return None
        if self.direct is not None and (session.transaction_state.is_failed or not self.is_for(session.catalog)):
            return None
        return self._as_statement(session, self._execute_again, values)

    def execute(self, session: Session, values: Parameters) -> Result:
        """Runs it as a part of the running statement, with values of the types that it was bound with. Raises as
        Session.execute()."""
        if is_inline() and not self.may_run_inline:
            raise WouldBlock
        try:
            if (result := self._run_directly(session, values)) is not None:
                return result
        except OutOfTime:
            _time_out(session, values)
        return self._execute_in(session, values)

    def run_many(self, session: Session, rows: Sequence[Parameters]) -> int | None:
        """Runs a direct change for each row of parameters, all or none. Returns the total number of changed rows, or
        None if it gives up."""
        direct = self.direct
        if direct is None or direct.apply is None or direct.table is None:
            return None
        if self.policy_values is not None or self._is_seeded(session):
            return None
        began_s = direct.start_clock()
        with context.use(session.direct_context(self.catalog)) if self.needs_context else nullcontext():
            count = direct.change(session, direct.apply_many or partial(_one_by_one, direct.apply), rows)
        if count is not None:
            session.engine.statistics.note(direct.table, count)
            direct.note(session, began_s, count)
        return count

    def _run_directly(self, session: Session, parameters: Parameters) -> Result | None:
        if (direct := self.direct) is None:
            return None
        if self.policy_values is not None:
            if (values := self.policy_values(session, parameters)) is None:
                return None
            parameters = values
        if not self.needs_context:
            return direct.run(session, parameters)
        if self._is_seeded(session):
            return None
        if direct.takes_numbers and direct.apply is None:
            return self._run_with_sequences(direct, session, parameters)
        with context.use(session.direct_context(self.catalog)):
            return direct.run(session, parameters)

    def _run_with_sequences(self, direct: DirectRun, session: Session, parameters: Parameters) -> Result | None:
        """A query that calls nextval() runs as if inline, so that it reads few rows and can give its numbers back."""
        if session.call_stack.depth or not session.may_run_inline:
            return None
        numbers, result = session.sequence_values.copy(), None
        sequences = SessionSequences(session, session.transaction_state.rows, self.catalog)
        try:
            with context.use(session.direct_context(self.catalog, sequences)):
                result = revocably(session.engine.tables.sequences, direct.run, session, parameters)
        finally:
            if result is None:
                session.sequence_values = numbers
        return result

    def _is_seeded(self, session: Session) -> bool:
        """After setseed() a second run would draw other numbers."""
        return session.configuration is not None and session.configuration.chance is not None

    @cached_property
    def _fitting(self) -> Callable[[Parameters], Parameters | None]:
        if self.types is None:
            return lambda values: list(map(bound_value, values))
        fits: ParameterTypes = exactly(self.types)
        return fits

    def _as_statement(
        self, session: Session, work: Callable[[Session, Parameters], Result | None], values: Parameters
    ) -> Result | None:
        if session.transaction_state.is_failed or self.source is None:
            return None
        backend = session.backend
        return backend.run(session, "sql", backend.unlifted or self.source.text, work, session, values)

    def _execute_again(self, session: Session, values: Parameters) -> Result | None:
        session.engine.shortcuts.missed(self.why_in_session())
        try:
            return self._execute_in(session, values)
        except (StalePlan, FieldMismatch):
            return None
        except QueryError as error:
            assert self.source is not None
            self.source.placed(error)
            raise
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None

    def _execute_in(self, session: Session, values: Parameters) -> Result:
        if (program := self.program) is None or self.guarded is not None:
            return session.execute(self.statement, values, self.tag, self.used, self.catalog.version)
        return session.run_statement(partial(self._change, session, program, values), target=program.table)

    def _change(self, session: Session, program: ChangeProgram, values: Parameters, rows: RowTransaction) -> Result:
        if rows.catalog.version != self.catalog.version:
            raise StalePlan
        rows.use_tables(self.used)
        result = session.executor.change(program, rows, values, is_last=session.transaction_state.transaction is None)
        rows.fence_all(self.used, writes=True)
        return result

    def why_in_session(self) -> Reason:
        """Returns why a run has needed the session."""
        if self.direct is None:
            return "sql_context"
        return "sql_many_rows" if self.has_many_rows() else "sql_gave_up"

    def has_many_rows(self) -> bool:
        """Whether the estimates say that a direct run would give up."""
        if self.direct is None or (query := self.direct.query) is None:
            return False
        return query.is_for_vector if self.direct.apply is None else query.has_many_rows()

    # ---------------------------------------------------------------- inline

    @property
    def _runs_as(self) -> plan.Statement:
        return self.statement if self.guarded is None else self.guarded.statement

    @cached_property
    def may_run_inline(self) -> bool:
        """Whether its time grows only with the rows that it reads, and with the calls that it makes."""
        from phantomdb.query.planning.brevity import is_brief  # only a server asks

        statement, direct = self._runs_as, self.direct
        if self.guarded is not None and not self.guarded.has_brief_values:
            return False
        if direct is not None:
            return direct.apply is not None or direct.query is None or direct.query.is_brief
        if isinstance(statement, plan.Query) and not traits_of(statement) & MODIFIES:
            return is_brief(statement.plan, is_in_session=True)
        return not traits_of(statement) & ELSEWHERE

    @cached_property
    def run_inline(self) -> Callable[[Session, Parameters], Result | None]:
        """run() for a statement that `may_run_inline`. It returns None, or raises one of AT_ONCE_ERRORS, if it needs a
        thread. Outside a transaction, `session.commits` must take the commit of one that may write."""
        if self.bare is not None:
            return self.bare.run_inline
        return self._inline_in_session if self.direct is None else self._inline_directly

    def _inline_directly(self, session: Session, parameters: Parameters) -> Result | None:
        return limited(self._run_directly, session, parameters)

    def _inline_in_session(self, session: Session, parameters: Parameters) -> Result | None:
        if self._to_pass:
            self._to_pass -= 1
            return None
        if self.source is None or (values := self._fitting(parameters)) is None:
            return None
        if self._is_seeded(session) or not session.may_run_inline:
            return None
        began_s = self._counter.start_clock()
        try:
            result = session.run_inline(partial(self._execute_in, session, values))
        except StalePlan:
            return None
        except WouldBlock:
            self._to_pass, self._passed = self._passed, min(2 * self._passed + 1, MOST_PASSED)
            return None
        self._passed = 0
        self._counter.note(session, began_s, result.row_count)
        return result

    @cached_property
    def _counter(self) -> RunCounter:
        assert self.source is not None
        return RunCounter("sql", self.source.text, is_sampled=False)


def _one_by_one(
    apply: Apply, core: TransactionCore, many: Sequence[Parameters], rows: RowTransaction | None = None
) -> int | None:
    total = 0
    for parameters in many:
        if (changed := apply(core, parameters, rows)) is None:
            return None
        total += changed if isinstance(changed, int) else len(changed)
    return total


def _time_out(session: Session, _values: Parameters) -> NoReturn:
    """Ends a statement as if the session had run it for too long."""

    def work(_rows: RowTransaction) -> NoReturn:
        raise StatementTimeout

    session.run_statement(work, writes=False, uses_rows=False)
