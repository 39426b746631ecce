"""Inline runs of the queries that a frontend has compiled itself, as prepared statements (statements.py).

A run gives up when it meets many rows or an error. It has had no effect then, and the session runs the queries.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.support import require_thread
from phantomdb.query.planning.brevity import brief_rows
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.prepared.plans import prepare
from phantomdb.query.prepared.statements import Prepared

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.plans import plan
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.shortcuts import Reason


class CompiledQuery(Protocol):
    """A query, and the ids of the tables that it reads. `value` turns its rows into its result."""

    @property
    def query(self) -> plan.Query: ...
    @property
    def tables(self) -> frozenset[int]: ...
    @property
    def value(self) -> Callable[[list[tuple[object, ...]]], object]: ...


def read_inline(
    session: Session, compiled: Sequence[CompiledQuery], parameters: Sequence[object], catalog: Catalog
) -> list[object] | Reason:
    """Returns the results of queries that were compiled for `catalog`, from one snapshot; or why the session has to
    run them."""
    if (
        not session.engine.shortcuts.are_on
        or session.transaction_state.rows is not None
        or session.settings.only_executor is not None
        or session.executor.profiles is not None
        or session.engine.store.is_sharded
    ):
        return "sql_context"
    try:
        if len(compiled) == 1:
            return _read(session, compiled, parameters, catalog)
        if session.engine.store.term.locks.strong and session.settings.default_isolation != "serializable":
            return "sql_gave_up"  # it may have to wait for a lock on a table
        snapshot, read = session.probe(), partial(_read, session, compiled, parameters, catalog)
        try:
            return session.nested(session.all_rows_of(snapshot), read, is_enclosed=True, may_write=False)
        finally:
            snapshot.rollback()
    except AT_ONCE_ERRORS:  # the session reports it
        return "sql_gave_up"


def _read(
    session: Session, compiled: Sequence[CompiledQuery], parameters: Sequence[object], catalog: Catalog
) -> list[object] | Reason:
    values = list[object]()
    for one in compiled:
        prepared = _prepared(session, one, catalog, len(compiled))
        if prepared.direct is None or prepared.direct.takes_numbers or not prepared.may_run_inline:
            return "sql_context"
        if (result := prepared.run_inline(session, parameters)) is None:
            return prepared.why_in_session()
        values.append(one.value(result.fetchall()))
    return values


def _prepared(session: Session, one: CompiledQuery, catalog: Catalog, query_count: int) -> Prepared:
    """The statement lasts as long as its query, whose plan the session makes and renews."""
    queries = session.executor.prepared
    query = queries.of(one.query, catalog)
    if not isinstance(prepared := query.statement, Prepared) or not prepared.is_for(catalog):
        require_thread()
        prepared = prepare(one.query, queries, catalog, "SELECT", one.tables, is_typed=True)
        if prepared.direct is not None:
            prepared.direct.is_silent = True
        query.statement, query.inline_rows = prepared, brief_rows(query.query.plan, query_count)
    return prepared
