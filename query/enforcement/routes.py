"""Routes for a frontend that has its own plans and rows, and by the tenant to which policies confine a session.

As all routes (query/planning/routes.py), they are hints.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import Place
from phantomdb.query.catalog.sharding import is_sharded_by_row_number, shard_places
from phantomdb.query.enforcement.guard import Guard
from phantomdb.query.planning.routes import FunctionBodies, hash_slot_function, is_routed, route_of
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.catalog.rights import Rights
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.planning.routes import Route

FRESH_S = 10.0  # of the route of a statement: more of its functions' bodies may have been planned since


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


class Router:
    """Finds the hash slots for the requests of one compiled operation. Its methods neither wait nor take long. They
    return None if no single hash slot is named, and raise the errors of values that do not fit."""

    def __init__(self) -> None:
        self._routes: dict[str, tuple[Route | None, float]] = {}  # by name of the statement, and until when

    def of_statement(
        self,
        session: SessionState,
        catalog: Catalog,
        name: str,
        statement: plan.Statement,
        parameters: Sequence[object],
    ) -> int | None:
        """`name` tells the statement from the others of the operation."""
        route, until_s = self._routes.get(name, (None, 0.0))
        if (now_s := time.monotonic()) > until_s:
            route = route_of(statement, catalog, session.engine.shared(FunctionBodies))
            self._routes[name] = route, now_s + FRESH_S
        if not route:
            return None
        values = [
            caster(given.type, type_, True)(
                parameters[given.index] if isinstance(given, plan.Parameter) else given.value
            )
            for type_, given in route
        ]
        return hash_slot_function([int(type_.kind) for type_, _ in route])(values)

    @staticmethod
    def of_row(table: Table, given: Collection[Place], value_at: Callable[[Place], object]) -> int | None:
        """For a row of which some stored values are `given`."""
        if not table.spread_by or is_sharded_by_row_number(table):
            return None
        # The entry of a primary key lies by its own hash, and with its row if a sequence has placed it.
        by_key = [] if table.primary_index is None else [tuple(map(Place, table.primary_key))]
        for places in (shard_places(table), *by_key):
            if all(place in given for place in places):
                kinds = [Kind.ANY if table.is_flexible else table.column_by_id(one.column).type.kind for one in places]
                return hash_slot_function(list(map(int, kinds)))(list(map(value_at, places)))
        return None

    of_policies = staticmethod(hash_slot_by_policies)
