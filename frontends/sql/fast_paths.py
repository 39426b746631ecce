"""Which fast statement (core/query/fast) runs a statement, or why none does: for EXPLAIN and for stats()."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.runs.statements import GuardedRun
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import CONTEXT, ELSEWHERE, LOCKS, MODIFIES, ROUTINE, VOLATILE, traits_of
from phantomdb.core.query.fast.queries import FastQuery
from phantomdb.core.query.fast.statements import FastChange, FastRead, FastStatement
from phantomdb.core.values.parameters import is_wide
from phantomdb.frontends.sql._ext.passed_values import fast_key
from phantomdb.frontends.sql.parameters import PLAIN, FastKey, Parameters, are_among, given_values

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.support.shortcuts import Reason
    from phantomdb.frontends.sql.plan_cache import BoundStatement


def obstacle_in(statement: plan.Statement) -> Reason:
    """Returns why a plan has got no fast statement."""
    traits = traits_of(statement)
    if traits & LOCKS:
        return "sql_row_locks"
    if traits & MODIFIES:
        return "sql_steps"
    if isinstance(statement, plan.Query):
        return "sql_context" if traits & (CONTEXT | ELSEWHERE | ROUTINE | VOLATILE) else "sql_parameter_types"
    from phantomdb.core.query.changes.as_query import is_plain  # a program that only reads never needs it

    if not is_plain(statement):
        return "sql_steps"
    return "sql_parameter_types"


def obstacle_to_run(
    session: Session, bound: BoundStatement, key: FastKey | None, parameters: Parameters
) -> Reason | None:
    """Returns why the next such call cannot take a fast path, or None if it can. `key`: its fast_key, if it is the
    whole text."""
    if bound.fast is None:
        return bound.obstacle
    if session.settings.only_executor is not None:
        return "sql_setting"
    if key is None:
        return "sql_indirect"
    values = given_values(bound.keys, parameters)
    if not (bound.fast.is_exact or (are_among(PLAIN, set(map(type, values))) and not any(map(is_wide, values)))):
        return "sql_parameter_types"
    return None


def _unguarded(fast: FastStatement) -> FastStatement:
    inner: FastStatement = fast.inner if isinstance(fast, GuardedRun) else fast
    return inner


def why_given_up(session: Session, fast: FastStatement) -> Reason:
    """Returns why a fast statement that was tried has given up."""
    fast = _unguarded(fast)
    if isinstance(fast, FastQuery):
        if session.settings.statement_timeout_s is not None:
            return "sql_setting"
        if fast.prepared.is_for_vector:
            return "sql_many_rows"
    return "sql_many_rows" if isinstance(fast, FastChange) and fast.has_many_rows() else "sql_gave_up"


def described(session: Session, bound: BoundStatement, parameters: Parameters, is_for_rows: bool) -> str:
    """Returns the way that the statement takes when it is repeated. `is_for_rows`: the row executor runs its query."""
    fast, obstacle = bound.fast, obstacle_to_run(session, bound, fast_key("", parameters), parameters)
    if obstacle is not None:
        return f"none ({obstacle})"
    fast = fast and _unguarded(fast)
    if isinstance(fast, FastRead):
        return "read"
    if isinstance(fast, FastQuery) and session.settings.statement_timeout_s is not None:
        return "none (sql_setting)"
    if isinstance(fast, FastChange) and fast.has_many_rows():
        return "none (sql_many_rows)"
    if isinstance(fast, FastQuery | FastChange):
        return "none (sql_many_rows)" if not is_for_rows else "query" if isinstance(fast, FastQuery) else "change"
    from phantomdb.core.query.fast.changes import SessionChange  # it loads the modules for tables

    assert isinstance(fast, SessionChange)
    return "change in the session" if fast.needs_session else "change, or in the session if its triggers need one"
