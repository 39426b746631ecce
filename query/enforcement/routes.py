"""The tenant to which a table's policies confine a session. As all routes (query/planning/routes.py), a hint."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.query.enforcement.guard import Guard
from phantomdb.query.planning.routes import FunctionBodies, hash_slot_function, is_routed, route_of
from phantomdb.query.plans import plan
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.query.access.rights import Rights
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.execution.session_state import SessionState


def hash_slot_by_policies(session: SessionState, catalog: Catalog, table: Table) -> int | None:
    """Returns the hash slot of the rows that the session may read, or None if its policies name none. It neither waits
    nor takes long. Raises the errors of the policies' values, and InsufficientPrivilege."""
    rights = session.identity.limited_rights(catalog)
    if rights is None or not (is_routed(table) and rights.has_policies(table)):
        return None
    if (key := ("route", table.id)) not in rights.cache:
        rights.cache[key] = _route(rights, catalog, table)
    route: Callable[[SessionState], int] | None = rights.cache[key]
    return None if route is None else route(session)


def _route(rights: Rights, catalog: Catalog, table: Table) -> Callable[[SessionState], int] | None:
    guarded = Guard(rights, catalog, True).guarded(plan.Query(plan.Scan(table.id, ()), (), ()))
    route = route_of(guarded.statement, catalog, FunctionBodies())
    if route is None or not guarded.has_brief_values:
        return None
    casts = [(caster(given.type, type_, True), given) for type_, given in route]
    hash_slot_of = hash_slot_function([int(type_.kind) for type_, _ in route])

    def of_session(session: SessionState) -> int:
        values = guarded.parameters(session, ())
        return hash_slot_of(
            [cast(values[given.index] if isinstance(given, plan.Parameter) else given.value) for cast, given in casts]
        )

    return of_session
