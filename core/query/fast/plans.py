"""Decides which plans run as fast statements (statements.py).

    one call of the row reader                                reads.py
    changes                                                   changes.py
    other queries without effects                             the row executor, prepared (queries.py)

The values of a query are parameters and constants, with conversions that depend on no setting. Queries of tables whose
rows expire need the general path.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from phantomdb.core.errors.statements import QueryError
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import AGGREGATE, SCANS, facts, only_reads
from phantomdb.core.query.fast import queries

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.fast.prepared import PreparedQueries
    from phantomdb.core.query.fast.statements import FastStatement


def prepare(
    statement: plan.Statement | plan.Steps,
    prepared: PreparedQueries,
    catalog: Catalog,
    tag: str,
    used: Iterable[int],
    *,
    is_typed: bool = False,
) -> FastStatement | None:
    """The fast statement, or None. `catalog`: the one with which the statement was bound; `used`: the relations that it
    names. `is_typed`: its parameters are variables, whose values always have the declared types."""
    if isinstance(statement, plan.Steps) or (isinstance(statement, plan.Query) and statement.locks is not None):
        return None
    try:
        fast = prepared.fast(statement, catalog, lambda ready, cache: _prepared(ready, cache, catalog, tag))
    except QueryError:  # the general path reports what the role may not do
        return None
    if fast is not None:
        fast.add_relations(used)
        if is_typed and fast.fits is not None:
            fast.fits.is_trusting = True
        prepared.keep_first(statement, fast)
    return fast


def _prepared(statement: plan.Statement, prepared: PreparedQueries, catalog: Catalog, tag: str) -> FastStatement | None:
    try:
        if isinstance(statement, plan.Query) and not only_reads(statement):
            return None
        if isinstance(statement, plan.Query) and not facts(statement.plan).traits & SCANS:
            return queries.prepare(prepared.of(statement, catalog), catalog, tag)
        return _of_tables(statement, prepared, catalog, tag)
    except (QueryError, RecursionError):
        return None


def _of_tables(
    statement: plan.Query | plan.Change, prepared: PreparedQueries, catalog: Catalog, tag: str
) -> FastStatement | None:
    if not isinstance(statement, plan.Query):
        from phantomdb.core.query.fast import changes  # imported here since they load the modules for tables

        return changes.prepare(statement, prepared, catalog)
    query = prepared.of(statement, catalog)
    if facts(query.query.plan).traits & AGGREGATE:  # more than the row reader does
        return queries.prepare(query, catalog, tag)
    from phantomdb.core.query.fast.parts import NotFast
    from phantomdb.core.query.fast.reads import ReadPreparer

    reads = ReadPreparer(prepared.engine, catalog, tag)
    try:
        return reads.query(query.query)
    except NotFast:
        return queries.prepare(query, catalog, tag, is_search=reads.is_search(query.query))
