"""Fast statements for queries of the row executor: parameters in, one run of a prepared plan, rows out.

Such a query has no effects. It needs no Transaction, only the snapshot of its run, and an Attempt (attempts.py) if it
depends on the time, a setting or a user's function. Each run asks prepared.py which executor is better; if that is the
vector executor, the query takes the general path.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from phantomdb.core import context
from phantomdb.core._ext.rows.row_expressions import ParameterTypes
from phantomdb.core._ext.rows.runs.plans import BriefRun
from phantomdb.core._ext.rows.runs.statements import QueryRun
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import CONTEXT, ROUTINE, VOLATILE, facts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.fast.attempts import Attempt, QueryAttempt, needs_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.prepared import MOST_PASSED
from phantomdb.core.query.fast.statements import FastStatement, Parameters

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.fast.prepared import PreparedQuery
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.sessions.state import SessionState


def prepare(prepared: PreparedQuery, catalog: Catalog, tag: str, *, is_search: bool = False) -> FastStatement | None:
    """The query as a fast statement, or None if it cannot be one. `is_search`: it only reads what an index finds."""
    root = prepared.query.plan
    traits = facts(root).traits
    if needs_session(root, tries_functions=True) or (fits := fitting(root)) is None:
        return None
    if traits & (ROUTINE | VOLATILE) and any(
        isinstance(part, plan.Scan | plan.With | plan.TableFunction) for part in walk(root)
    ):
        return None  # it would not give up, however many rows it reads
    return (ContextQuery if traits & CONTEXT else FastSearch if is_search else FastQuery)(prepared, tag, fits, catalog)


class FastQuery(QueryRun, FastStatement):
    """A prepared query of the row executor. `fits` tests whether parameters have the types with which the query was
    bound; run() refuses others."""

    __slots__ = ()

    def __init__(self, prepared: PreparedQuery, tag: str, fits: ParameterTypes, catalog: Catalog | None = None) -> None:
        FastStatement.__init__(self, prepared.catalog if catalog is None else catalog, tag, True)
        self.prepared, self.fits = prepared, fits
        query = prepared.query
        self.names, self.types = tuple(query.names), tuple([column.type for column in query.columns])

    def brief(self) -> FastQuery | None:
        if not self._can_be_brief():
            return None
        assert self.fits is not None
        brief = type(self)(self.prepared, self.tag, self.fits, self.catalog)
        brief.language, brief.text, brief.used, brief.fences = self.language, self.text, self.used, self.fences
        brief.prepared = cast("PreparedQuery", BriefRun(self.prepared))  # run() calls only rows()
        brief.is_brief = True
        return brief

    def _can_be_brief(self) -> bool:
        return self.prepared.is_brief


class FastSearch(FastQuery):
    """A query of the rows that the method of an index finds, with no other work on them."""

    __slots__ = ()

    def _can_be_brief(self) -> bool:
        return True


class ContextQuery(FastQuery):
    """A query that needs an Attempt as its context. Only a run tells whether a user's function needs the session, so
    after each one that gives up, twice as many are not tried."""

    __slots__ = ("_passed", "_to_pass", "_traits")

    def __init__(self, prepared: PreparedQuery, tag: str, fits: ParameterTypes, catalog: Catalog | None = None) -> None:
        super().__init__(prepared, tag, fits, catalog)
        self._traits = facts(prepared.query.plan).traits
        self._passed = self._to_pass = 0

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if session.call_stack.depth and self._traits & ROUTINE:
            return None  # only the session counts the depth and the volatile steps of calls
        if session.configuration is not None and session.configuration.chance is not None:
            return None  # after setseed() a second run would draw other numbers
        if self._to_pass > 0:
            self._to_pass -= 1
            return None
        token = context.enter(cast("context.StatementContext", QueryAttempt(session, self.catalog)))
        try:
            result = super().run(session, parameters)
        finally:
            context.leave(token)
        if self._traits & ROUTINE:  # the first run gives up since nothing is bound yet, which counts for nothing
            passed = 0 if result is not None else min(2 * self._passed + 1, MOST_PASSED)
            self._passed, self._to_pass = passed, passed // 2
        return result

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        return None if self._traits & (ROUTINE | VOLATILE) else QueryRun.run_in(self, attempt, parameters)
