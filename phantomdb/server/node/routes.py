"""What tells a client where rows lie (client/routes.py)."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT
from phantomdb.query.catalog.objects import FLEXIBLE_KEY
from phantomdb.query.catalog.sharding import shard_names
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind

if TYPE_CHECKING:
    from phantomdb.frontends.sql.frontend import SqlSession
    from phantomdb.frontends.sql.parameters import Parameters
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.cluster.view import MemberView

Route = list[tuple[int | str, int]]  # for each hashed column: the index or name of its parameter, and its Kind


def of_statement(sql: SqlSession, text: str, parameters: Parameters, *, may_leave_state: bool) -> Route | None:
    """Returns the route of a statement, if its parameters have one. Only a direct run that takes no value of a
    sequence is certain to leave nothing in its session."""
    from phantomdb.frontends.sql.routes import bound_for_route, route_in
    from phantomdb.frontends.sql.syntax.parse import split

    if not may_leave_state:
        prepared = sql.cached(text, parameters) if isinstance(parameters, list) else None
        direct = None if prepared is None or prepared.policy_values is not None else prepared.direct
        if direct is None or direct.takes_numbers:
            return None
    try:
        statements = split(text)
        bound = bound_for_route(sql, statements[0], lambda _: parameters) if len(statements) == 1 else None
    except QueryError:  # the statement's own run reports it
        return None
    if bound is None or (route := route_in(sql, bound.statement)) is None:
        return None
    columns = [
        (bound.keys[given.index], int(type_.kind)) for type_, given in route if isinstance(given, plan.Parameter)
    ]
    return columns if len(columns) == len(route) else None


def by_policies(sql: SqlSession, text: str, parameters: Parameters) -> int | None:
    """Returns the hash slot that the policies of the session's role give a statement, whatever its parameters."""
    from phantomdb.frontends.sql.routes import NotLearned, TextRoutes

    session = sql.session
    if not isinstance(role := session.identity.role, str):
        return None
    routes, names = session.engine.shared(TextRoutes), ((session.name, session.scope.search_path), role)
    find = partial(routes.find, names, text, dict[int | str, object]().__getitem__, session)
    with suppress(NotLearned):
        try:
            destination = find()
        except NotLearned:
            routes.learn(names, sql, text, lambda _: parameters, by_policies=True)
            destination = find()
        return None if destination is None else destination.hash_slot
    return None


def of_collection(session: Session, name: str, *, has_fields: bool) -> Route | None:
    """Returns the names of the hashed fields, if they are at the top of a document. Unless the client `has_fields`,
    its only parameter is the _id."""
    from phantomdb.frontends.document.storage.names import find, find_view

    table = None if find_view(session, session.catalog, name) else find(session, session.catalog, name)
    if table is None or not table.is_flexible or not table.spread_by or table.triggers:
        return None
    names = shard_names(table)
    if names == [FLEXIBLE_KEY] and not has_fields:
        return [(0, int(Kind.ANY))]
    return [(name, int(Kind.ANY)) for name in names] if has_fields and "." not in "".join(names) else None


def leaders(member: MemberView) -> list[str | None]:
    """Returns for each hash slot the address of its group's leader, as far as this node knows."""
    locations = member.identity.locations
    return [getattr(locations.get(member.leader_of(slot)), "client", None) for slot in range(HASH_SLOT_COUNT)]
