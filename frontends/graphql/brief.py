"""The direct run of a brief query: at a snapshot, without a Transaction, and in a server without a thread.

A query is brief if it has few fields, none of them in Python, and each of its plans is (core/query/fast/brevity.py).
A run gives up when it meets many rows or an error. It has had no effect then, and the session runs the query. Since it
cannot take long, it needs no time limit and nothing cancels it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.core.query.fast.brevity import AT_ONCE_ERRORS

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.frontends.graphql.planning.compiler import CompiledField

ROWS_MAX = 1000  # that all root fields may read together, which takes about as long as the request itself
FIELDS_MAX = 200  # of the operation, aliases and those of fragments counted
# A server's loop has these limits, too.
TEXT_CHARACTERS_MAX = 16 << 10
VARIABLES_BYTES_MAX = 1000  # as JSON; each of their values is checked in Python
RESPONSE_BYTES_MAX = 128 << 10


def read_directly(
    session: Session, fields: Sequence[CompiledField], parameters: Sequence[object], catalog: Catalog, version: bytes
) -> list[object] | None:
    """Returns the values of root fields that were compiled for `catalog`, whose version row is `version`. None: it
    gives up."""
    if session.engine.store.term.locks.strong and session.settings.default_isolation != "serializable":
        return None  # it may have to wait for a lock on a table
    prepared, values = session.executor.prepared, list[object]()
    probe = None if len(fields) == 1 else session.probe()  # a single run takes a snapshot, and compares the version
    try:
        if probe is not None and session.engine.tables.catalogs.at(probe).version != catalog.version:
            return None
        core = None if probe is None else probe.core
        for field in fields:
            query = prepared.brief(field.query, catalog, ROWS_MAX // len(fields))
            if query is None or (rows := query.rows(session, core, parameters, version)) is None:
                return None
            values.append(field.value(rows))
    except AT_ONCE_ERRORS:  # the session reports it
        return None
    finally:
        if probe is not None:
            probe.rollback()
    return values
