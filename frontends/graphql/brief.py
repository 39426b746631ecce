"""A brief query runs its fields inline, as prepared statements (query/prepared/statements.py).

A query is brief if it has few fields, none of them in Python, and each of its plans is (query/planning/brevity.py).
A run gives up when it meets many rows or an error. It has had no effect then, and the session runs the query. Since it
cannot take long, it needs no time limit, and in a server no thread.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core._ext.support.work_limit import require_thread
from phantomdb.query.planning.brevity import AT_ONCE_ERRORS, brief_rows
from phantomdb.query.prepared.plans import prepare
from phantomdb.query.prepared.statements import Prepared

if TYPE_CHECKING:
    from phantomdb.frontends.graphql.planning.compiler import CompiledField
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.shortcuts import Reason

FIELDS_MAX = 200  # of the operation, aliases and those of fragments counted
# A server's loop has these limits, too.
TEXT_CHARACTERS_MAX = 16 << 10
VARIABLES_BYTES_MAX = 1000  # as JSON; each of their values is checked in Python
RESPONSE_BYTES_MAX = 128 << 10


def read_directly(
    session: Session, fields: Sequence[CompiledField], parameters: Sequence[object], catalog: Catalog
) -> list[object] | Reason:
    """Returns the values of root fields that were compiled for `catalog`, or why the session has to run them."""
    try:
        if len(fields) == 1:
            return _read(session, fields, parameters, catalog)
        if session.engine.store.term.locks.strong and session.settings.default_isolation != "serializable":
            return "sql_gave_up"  # it may have to wait for a lock on a table
        snapshot, read = session.probe(), partial(_read, session, fields, parameters, catalog)
        try:
            return session.nested(session.all_rows_of(snapshot), read, is_enclosed=True, may_write=False)
        finally:
            snapshot.rollback()
    except AT_ONCE_ERRORS:  # the session reports it
        return "sql_gave_up"


def _read(
    session: Session, fields: Sequence[CompiledField], parameters: Sequence[object], catalog: Catalog
) -> list[object] | Reason:
    values = list[object]()
    for field in fields:
        prepared = _prepared(session, field, catalog, len(fields))
        if prepared.direct is None or prepared.direct.takes_numbers or not prepared.may_run_inline:
            return "sql_context"
        if (result := prepared.run_inline(session, parameters)) is None:
            return prepared.why_in_session()
        values.append(field.value(result.fetchall()))
    return values


def _prepared(session: Session, field: CompiledField, catalog: Catalog, field_count: int) -> Prepared:
    """The statement lasts as long as its query, whose plan the session makes and renews."""
    queries = session.executor.prepared
    query = queries.of(field.query, catalog)
    if not isinstance(prepared := query.statement, Prepared) or not prepared.is_for(catalog):
        require_thread()
        prepared = prepare(field.query, queries, catalog, "SELECT", field.tables, is_typed=True)
        if prepared.direct is not None:
            prepared.direct.is_silent = True
        query.statement, query.inline_rows = prepared, brief_rows(query.query.plan, field_count)
    return prepared
