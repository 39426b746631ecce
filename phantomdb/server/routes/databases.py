"""The database in which a request runs: `main`, or the one that its path names.

    /databases/NAME/graphql                              and the other routes that have to do with data
    /databases/NAME/schemas/SCHEMA/collections/...       for collections, whose names have no schema

A middleware takes the prefix off the path, so that routes, limits, metrics and the relay of a cluster treat all
databases alike. `raw_path` keeps it, and that is what the relay sends to another node.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import quote, unquote

from phantomdb.query.catalog.objects import DEFAULT_DATABASE
from phantomdb.query.catalog.rights import grants_of, rights_of
from phantomdb.query.errors import InsufficientPrivilege, UndefinedDatabase, UndefinedSchema
from phantomdb.query.roles import PUBLIC, AnyRole

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.authentication import Caller

PREFIX = "/databases/"
ROUTES = (
    "sql",
    "graphql",
    "collections",
    "rows",
    "import",
    "catalog",
    "transactions",
    "pages",
    "graphiql",
    "console",
    "caller",
)
# "/sql//" must not match: Starlette would redirect it to "/sql", and so to `main`.
_PATH = re.compile(
    rf"{PREFIX}(?P<database>[^/]+)(?:/schemas/(?P<schema>[^/]+)(?=/collections))?"
    rf"(?P<route>/(?:{'|'.join(ROUTES)})(?:/|/[^/].*)?)"
)


class Target(NamedTuple):
    """Where a request runs. `is_named`: its path has a prefix."""

    database: str = DEFAULT_DATABASE
    schema: str | None = None
    is_named: bool = False

    def require(self, catalog: Catalog, caller: Caller) -> None:
        """Raises InsufficientPrivilege or UndefinedDatabase. A user does not learn which databases exist."""
        if caller.user is not None:
            if self.schema is not None:
                raise InsufficientPrivilege("only a caller with a key may name a schema")
            if not admits_users(catalog, self.database, caller.role):
                raise InsufficientPrivilege(
                    f"permission denied for database {self.database}: it takes GRANT CONNECT to the user's role"
                )
        if (database := catalog.database(self.database)) is None:
            raise UndefinedDatabase(f'database "{self.database}" does not exist; GET /catalog lists the databases')
        rights_of(catalog, caller.role).require("connect", database)

    def in_schema(self, session: Session) -> AbstractContextManager[None]:
        """A block in which the session finds names only in `schema`, if there is one. Raises UndefinedSchema."""
        return nullcontext() if self.schema is None else _in_schema(session, self.schema)


_MAIN = Target()
TARGET: ContextVar[Target] = ContextVar("target", default=_MAIN)  # in the task of a request


@contextmanager
def _in_schema(session: Session, name: str) -> Iterator[None]:
    catalog = session.permanent_catalog()
    if (database := catalog.database(session.name)) is None or catalog.schema(database.id, name) is None:
        raise UndefinedSchema(f'schema "{name}" does not exist')
    before, session.search_path = session.search_path, (name,)
    try:
        yield
    finally:
        session.search_path = before


def admits_users(catalog: Catalog, name: str, role: AnyRole) -> bool:
    """Whether users with this role get the database. Beside `main`, PUBLIC's right to CONNECT is not enough: every new
    database has it, so a copy or a restored dump would be on the internet without anybody having asked for that."""
    if (database := catalog.database(name)) is None:
        return False
    names = rights_of(catalog, role).names - {PUBLIC}
    return name == DEFAULT_DATABASE or any(
        grant.privilege == "connect" and grant.role in names for grant in grants_of(database)
    )


def prefix_of(database: str) -> str:
    """What stands before the routes of a database."""
    return PREFIX + quote(database, safe="")


class DatabasePaths:
    """The ASGI middleware that sets TARGET."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        target, scope = _without_prefix(scope)
        TARGET.set(target)  # in any case: a request may inherit the context of the one before it
        return self._app(scope, receive, send)


def _without_prefix(scope: Scope) -> tuple[Target, Scope]:
    if PREFIX in (path := scope.get("path", "")):
        root = scope.get("root_path", "")
        root = root if path.startswith(f"{root}/") else ""
        if match := _PATH.fullmatch(_escaped(path[len(root) :], scope.get("raw_path") or b"", root.count("/"))):
            target = Target(unquote(match["database"]), match["schema"] and unquote(match["schema"]), True)
            return target, {**scope, "path": root + unquote(match["route"])}
    return _MAIN, scope


def _escaped(path: str, raw_path: bytes, depth: int) -> str:
    """The path below a mount of `depth` segments as the client has sent it, since only that tells a slash in a name
    from one between names. Not every web server passes it on."""
    sent = "/" + raw_path.decode("latin-1").split("/", depth + 1)[-1]
    return sent if unquote(sent) == path else quote(path, errors="replace")
