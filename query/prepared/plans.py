"""Prepares a bound plan (statements.py), and decides from its facts what a run needs.

a query without effects but nextval()     a direct run of the row executor's plan
changes without triggers or effects       a direct run of the row writer (changes.py)
all else                                  the session
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, MODIFIES, ROUTINE, VOLATILE, facts, only_reads
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.prepared.fallbacks import FALLBACK_ERRORS
from phantomdb.query.prepared.needs import needs_session
from phantomdb.query.prepared.parameters import exactly, fitting, parameter_count
from phantomdb.query.prepared.statements import Parameters, Prepared, add_relations, direct_run
from phantomdb.query.result import Result

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.execution.plan_cache import PreparedQueries
    from phantomdb.query.sessions.session import Session


def prepare(
    statement: plan.Statement,
    prepared: PreparedQueries,
    catalog: Catalog,
    tag: str,
    used: Iterable[int],
    *,
    is_typed: bool = False,
) -> Prepared:
    """Prepares a statement for the fast paths. `catalog`: the one with which it was bound; `used`: the relations that
    it names. `is_typed`: its parameters always have the declared types, and further ones may follow them."""
    result = Prepared(statement, catalog, tag, tuple(used))
    try:
        guarded = result.guarded = prepared.guarded(statement, catalog)
        _find_direct_run(result, statement if guarded is None else guarded.statement, prepared.shared, is_typed)
    except (QueryError, RecursionError):  # the session reports it, as what the role may not do
        return result
    if (direct := result.direct) is None:
        return result
    add_relations(direct, result.used if guarded is None else (*result.used, *guarded.used))
    if guarded is not None and (guarded.session_values is not None or guarded.run_values is not None):
        result.policy_values = _with_policy_values(statement, guarded, is_typed=is_typed)
    if is_typed and direct.fits is not None:
        direct.fits.is_trusting = True
    if result.policy_values is None and not result.needs_context:
        result.bare = direct
    return result


def _find_direct_run(result: Prepared, statement: plan.Statement, queries: PreparedQueries, is_typed: bool) -> None:
    if not isinstance(statement, plan.Query) or facts(statement.plan).traits & MODIFIES:
        from phantomdb.query.prepared import changes  # imported here since they load the modules for tables

        changes.prepare_change(result, statement, queries)
        return
    if not only_reads(statement) or facts(statement.plan).traits & ROUTINE:
        return
    query = queries.of(statement, result.catalog)
    root = query.query.plan
    traits = facts(root).traits
    fits = exactly(()) if is_typed else fitting(root)
    if fits is None or needs_session(root, tries_functions=True, takes_numbers=True):
        return
    takes_numbers = needs_session(root, tries_functions=True)
    reads_rows = (isinstance(part, plan.Scan | plan.With | plan.TableFunction) for part in walk(root))
    if traits & VOLATILE and not takes_numbers and any(reads_rows):
        return  # it would not give up, however many rows it reads
    direct = result.direct = direct_run(result.catalog, Result(query.names, query.types, tag=result.tag))
    direct.query, direct.fits, direct.is_sampled, direct.takes_numbers = query, fits, True, takes_numbers
    result.needs_context = takes_numbers or bool(traits & CONTEXT)


def _with_policy_values(
    statement: plan.Statement, guarded: Guarded[plan.Statement], *, is_typed: bool
) -> Callable[[Session, Parameters], Parameters | None]:
    """Returns what puts the values that policies need (query/enforcement/values.py) before the caller's parameters."""
    count, width = parameter_count(statement), parameter_count(guarded.statement)
    is_tested = guarded.run_values is not None and not is_typed  # it computes with them
    fits = is_tested and fitting((tuple(part for part in walk(statement) if isinstance(part, plan.Parameter)),))

    def values_of(session: Session, parameters: Parameters) -> Parameters | None:
        if not (is_typed or len(parameters) == count) or fits is None:
            return None
        try:
            values = parameters if isinstance(fits, bool) else fits(parameters)
            return None if values is None else guarded.parameters(session, values)[:width]
        except FALLBACK_ERRORS:
            return None

    return values_of
