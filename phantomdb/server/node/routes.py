"""What tells a client where rows lie (client/routes.py)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.query.fast.statements import FastChange, FastRead
from phantomdb.core.query.planning.routes import is_routed

Route = list[tuple[int, int]]

if TYPE_CHECKING:
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.frontends.sql.frontend import SqlSession
    from phantomdb.server.cluster.member import Member


def of_statement(sql: SqlSession, text: str, parameters: list[object]) -> Route | None:
    """Returns the route of a statement, if it may run at another node. Only a fast statement that takes no value of a
    sequence is certain to leave nothing in its session."""
    from phantomdb.frontends.sql.syntax.parse import split

    fast = sql.cached(text, parameters)
    if not (type(fast) is FastRead or (type(fast) is FastChange and not fast.takes_numbers)):
        return None
    from phantomdb.core.plans import plan
    from phantomdb.frontends.sql.routes import route_in

    bound = sql.bind(split(text)[0], parameters)
    changed = sql.session.catalog.get(getattr(bound.statement, "table", 0))
    if getattr(changed, "triggers", None) or (route := route_in(sql, bound.statement)) is None:
        return None
    places = [(given.index, int(type_.kind)) for type_, given in route if isinstance(given, plan.Parameter)]
    return places if len(places) == len(route) else None


def of_collection(session: Session, name: str) -> Route | None:
    """Its only parameter is the _id."""
    from phantomdb.frontends.document.storage.names import find, find_view

    table = None if find_view(session, session.catalog, name) else find(session, session.catalog, name)
    if (
        table is None
        or not table.is_flexible
        or not is_routed(table)
        or table.triggers
        or table.spread_by != table.primary_key
    ):
        return None
    return [(0, int(table.column_by_id(table.spread_by[0]).type.kind))]


def leaders(member: Member) -> list[str | None]:
    """Returns for each hash slot the address of its group's leader, as far as this node knows."""
    owners, locations = member.groups.map.owners, member.identity.locations
    addresses = {group: getattr(locations.get(member.groups.leader(group)), "client", None) for group in set(owners)}
    return [addresses[group] for group in owners]
