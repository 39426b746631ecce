"""What roles can reach (query/enforcement/reach.py), and what of that a server offers to its users.

The routes of an object are asked of the frontends. `phantomdb access` and GET /access show this report.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.query.access.roles import require_role
from phantomdb.query.catalog.objects import DEFAULT_DATABASE, DEFAULT_SCHEMA, Table
from phantomdb.query.enforcement.reach import Reach, reach_of
from phantomdb.query.roles import BUILT_IN, OWNER, PUBLIC, Role, role_named
from phantomdb.server.routes.databases import admits_users, prefix_of
from phantomdb.server.users.exposure import COLLECTIONS, GRAPHQL, Exposure

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.server.options import ServerOptions

log = logging.getLogger("phantomdb.server")


class AccessReport(Struct, frozen=True):
    """What `phantomdb access` shows. `users` says in words whom the server admits and what it offers them. `roles` has
    the names of all roles of CREATE ROLE."""

    users: str
    roles: list[str]
    reaches: list[Reach]


def access_report(database: Database, options: ServerOptions, role: str | None = None) -> AccessReport:
    """Reports what one role can reach, or each role of CREATE ROLE. Raises UndefinedObject if there is no such role."""
    with database.session() as session:
        catalog = session.catalog
    if role is not None and role != PUBLIC:
        require_role(catalog, role)
    exposure, names = Exposure.of(options).following(database.queries)(), _own_roles(catalog)
    of_users = _users_roles(catalog, options) if _admits_users(options) else names
    reaches = []
    for name in names if role is None else [role]:
        reaches.append(reach := reach_of(catalog, Role.ADMIN if name == OWNER else role_named(name)))
        if name in of_users:
            routes = _routes(database, catalog, exposure, name)
            for reached in reach.objects:
                reached.routes = routes.get(reached.id, [])
    return AccessReport(_in_words(options, exposure), names, reaches)


def assuming(options: ServerOptions, schemas: Sequence[str], routes: Sequence[str]) -> ServerOptions:
    """The options with other schemas and routes for users, where some are given."""
    return replace(
        options, user_schema=tuple(schemas) or options.user_schema, user_route=tuple(routes) or options.user_route
    )


def warn_of_exposure(database: Database, options: ServerOptions) -> None:
    """Logs the names of schemas that an operator may have mistyped."""
    if not (options.user_schema and _admits_users(options)):
        return
    exposure = Exposure.of(options)
    catalog = database.queries.tables.catalogs.local()  # a node starts before its cluster has a leader
    databases = catalog.databases()
    for name in sorted(exposure.schemas or ()):
        if databases and all(catalog.schema(one.id, name) is None for one in databases):
            log.warning('--user-schema names "%s", and there is no such schema yet', name)


def _admits_users(options: ServerOptions) -> bool:
    return options.jwt_keys is not None or options.anonymous_role is not None


def _own_roles(catalog: Catalog) -> list[str]:
    return sorted(role.name for role in catalog.roles() if role.name not in BUILT_IN)


def _users_roles(catalog: Catalog, options: ServerOptions) -> list[str]:
    """A token can name any role of CREATE ROLE."""
    return [name for name in _own_roles(catalog) if options.jwt_keys is not None or name == options.anonymous_role]


def _prefixes(catalog: Catalog, role: str) -> dict[str, str]:
    """The databases that users with this role get, each with what stands before its routes."""
    names = [one.name for one in catalog.databases() if admits_users(catalog, one.name, role)]
    return {name: "" if name == DEFAULT_DATABASE else prefix_of(name) for name in names}


def _graphql_routes(catalog: Catalog, exposure: Exposure, role: str) -> dict[int, str]:
    from phantomdb.frontends.graphql.limits import Limits
    from phantomdb.frontends.graphql.schema.base import Audience
    from phantomdb.frontends.graphql.schema.builder import Schema

    routes: dict[int, str] = {}
    for database, prefix in _prefixes(catalog, role).items():
        fields = Schema.offered(catalog, Audience(database, role, (DEFAULT_SCHEMA,), Limits(), exposure.schemas))
        routes |= {number: f"{prefix}/{GRAPHQL} {name}" for number, name in fields.items()}
    return routes


def _routes(database: Database, catalog: Catalog, exposure: Exposure, role: str) -> dict[int, list[str]]:
    """By the id of an object."""
    routes: dict[int, list[str]] = {}
    if GRAPHQL in exposure.open_routes:
        routes = {number: [route] for number, route in _graphql_routes(catalog, exposure, role).items()}
    for database_name, prefix in _prefixes(catalog, role).items() if COLLECTIONS in exposure.open_routes else ():
        with database.session(database_name, role=role) as session:
            session.identity.exposed_schemas = exposure.schemas
            for name in session.documents.list_collection_names():
                if isinstance(table := catalog.find_table(database_name, DEFAULT_SCHEMA, name), Table):
                    routes.setdefault(table.id, []).append(f"{prefix}/{COLLECTIONS}/{name}")
    return routes


def _in_words(options: ServerOptions, exposure: Exposure) -> str:
    who = [] if options.jwt_keys is None else ["Users with tokens"]
    if options.anonymous_role is not None:
        who.append(f"anonymous callers, as {options.anonymous_role},")
    subject = f"{' and '.join(who)} get" if who else "no users are admitted now. They would get"
    routes = " and ".join(f"/{name}" for name in exposure.open_routes) or "no route"
    schemas = f"no schema but {', '.join(sorted(exposure.schemas or ()))}"
    stored = " GraphQL runs only stored operations." if exposure.is_stored_only else ""
    return f"{subject[0].upper()}{subject[1:]} {routes}, with {schemas}.{stored}"
