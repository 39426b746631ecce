"""Fast statements for queries of the row executor: parameters in, one run of a prepared plan, rows out.

Such a query has no effects. It needs no Transaction, only the snapshot of its run, and an Attempt (attempts.py) if it
depends on the time, a setting or a user's function. Each run asks prepared.py which executor is better; if that is the
vector executor, the query takes the general path.
"""
from __future__ import annotations

from typing import TYPE_CHECKING, Any, cast

from phantomdb.core._ext.rows.row_expressions import ParameterTypes
from phantomdb.core._ext.rows.row_operators import TooManyRows
from phantomdb.core._ext.rows.row_reader import STALE
from phantomdb.core.query import context, plan
from phantomdb.core.query.fast.attempts import Attempt, QueryAttempt, needs_session
from phantomdb.core.query.fast.parameters import fitting
from phantomdb.core.query.fast.statements import FALLBACK_ERRORS, FastStatement, Parameters
from phantomdb.core.query.planning.facts import CONTEXT, ROUTINE, VOLATILE, facts
from phantomdb.core.query.planning.rewrite import walk
from phantomdb.core.query.result import Result

if TYPE_CHECKING:
    from phantomdb.core.query.fast.prepared import PreparedQuery
    from phantomdb.core.query.session_state import SessionState


def prepare(prepared: PreparedQuery, tag: str) -> FastStatement | None:
    """The query as a fast statement, or None if it cannot be one."""
    root = prepared.query.plan
    traits = facts(root).traits
    if needs_session(root, tries_functions=True) or (fits := fitting(root)) is None:
        return None
    if traits & (ROUTINE | VOLATILE) and any(isinstance(part, plan.Scan | plan.With) for part in walk(root)):
        return None                                          # it would not give up, however many rows it reads
    return (ContextQuery if traits & CONTEXT else FastQuery)(prepared, tag, fits)


class FastQuery(FastStatement):
    """`fits` tests whether parameters have the types with which the query was bound; run() refuses others."""

    __slots__ = ("_fits", "columns", "names", "prepared")

    def __init__(self, prepared: PreparedQuery, tag: str, fits: ParameterTypes) -> None:
        super().__init__(prepared.catalog, tag, True)
        self.prepared, self.fits, self._fits = prepared, fits, fits
        query = prepared.query
        self.names, self.columns = tuple(query.names), tuple([column.type for column in query.columns])

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        values = self._fits(parameters)
        if values is None or session.statement_timeout_s is not None or session.is_failed:
            return None
        rows = session.rows
        if rows is not None:
            if rows.transaction.settles:
                session.renew(rows)
            if rows.catalog is not self.catalog and not self.is_for(rows.catalog):
                return None
        prepared = self.prepared
        result_rows: Any
        try:
            if rows is None:
                result_rows = prepared.rows(None, values, version=self.version_row)
            else:
                result_rows = prepared.rows(rows.transaction.core, values, rows=rows)
                if not self.used <= rows.fenced:
                    rows.fence_at(self.used, self.fences, writes=False)
                if rows.transaction.is_holding and not rows.transaction.settle():
                    return None
        except (*FALLBACK_ERRORS, TooManyRows, AttributeError):          # the row executor raises these two as well
            return None
        if result_rows is None or result_rows is STALE:
            return None
        return Result(self.names, self.columns, result_rows, None, self.tag, len(result_rows))

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        attempt.use(self.used, self.fences)
        rows = None if (values := self._fits(parameters)) is None else self.prepared.rows(attempt.core, values)
        return None if rows is None else Result(self.names, self.columns, rows, None, self.tag, len(rows))


class ContextQuery(FastQuery):
    """A query that needs an Attempt as its context."""

    __slots__ = ()

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if session.depth or (session.configuration is not None and session.configuration.chance is not None):
            return None                                      # after setseed() a second run would draw other numbers
        token = context.enter(cast("context.StatementContext", QueryAttempt(session, self.catalog)))
        try:
            return super().run(session, parameters)
        finally:
            context.leave(token)

    def run_in(self, attempt: Attempt, parameters: Parameters) -> Result | None:
        return None
