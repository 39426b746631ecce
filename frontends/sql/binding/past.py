"""AS OF SYSTEM TIME: what names meant at the timestamps that a statement asks for. Tables may have had other
definitions then, or may be gone now."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.core.support.clock import utc_now
from phantomdb.frontends.sql.binding.from_clause import bind_as_of
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.query import context
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax.parse import Statement
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.sessions.session import Session


def catalogs(
    session: Session, statement: Statement, types: Sequence[Type], values: Sequence[object]
) -> dict[int, Catalog]:
    """Returns the catalogs by the locations of AS OF. `types` and `values`: of the statement's parameters. May raise
    SnapshotTooOld."""
    from phantomdb.query.tables.as_of import past_timestamp

    now = utc_now() if session.transaction_state.rows is None else session.transaction_state.rows.now
    queries = QueryBinder(Builder(types), Names(session.catalog, session.name, session.search_path), statement.as_of)
    by_location: dict[int, Catalog] = {}
    with context.use(context.StatementContext(timezone=session.scope.timezone, styles=session.scope.styles)):
        for location in statement.as_of:
            written = bind_as_of(queries, location)
            assert written is not None
            value = compile_expression(written, {}, EvaluationContext(values))(())
            timestamp = past_timestamp(value, now, session.engine.store)
            by_location[location] = session.engine.tables.catalogs.as_of(timestamp)
    return by_location
