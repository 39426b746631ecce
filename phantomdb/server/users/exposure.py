"""What a server offers to users: which routes, and the objects of which schemas. Unless more is named, that is GraphQL
over `public`. A list of allowed operations closes every other route, since these would be a way around it.

Exposure only closes. It never widens a role's grants, and does not concern callers with a key. The server checks the
routes (service.py). The frontends leave out the schemas, since only they know which names a request has written: the
functions, views, triggers and policies of an exposed schema go on using the others.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.catalog.objects import DEFAULT_SCHEMA

if TYPE_CHECKING:
    from phantomdb.query.engine import QueryEngine
    from phantomdb.server.options import ServerOptions

GRAPHQL, COLLECTIONS = "graphql", "collections"
ROUTES = (GRAPHQL, COLLECTIONS)


class Exposure(Struct, frozen=True):
    """`routes` are among ROUTES. `is_stored_only`: GraphQL runs only stored operations. A node of 0.4.0 sends None for
    all schemas, or for all routes."""

    schemas: frozenset[str] | None
    routes: frozenset[str] | None
    is_stored_only: bool = False

    @classmethod
    def of(cls, options: ServerOptions) -> Exposure:
        """Raises InvalidArgument for a route that users cannot have."""
        routes = frozenset(name.strip("/") for name in _listed(options.user_route) or [GRAPHQL])
        if unknown := routes.difference(ROUTES):
            raise InvalidArgument(
                f"--user-route takes {' or '.join(ROUTES)}, not {min(unknown)!r}; all other routes need a key"
            )
        is_stored_only = options.graphql_operations is not None
        if is_stored_only and COLLECTIONS in routes:
            raise InvalidArgument(
                f"--user-route {COLLECTIONS} would let users pass by --graphql-operations; leave out one of the two"
            )
        return cls(frozenset(_listed(options.user_schema) or [DEFAULT_SCHEMA]), routes, is_stored_only)

    def __and__(self, other: Exposure) -> Exposure:
        """What both offer."""
        is_stored_only = self.is_stored_only or other.is_stored_only
        return Exposure(_common(self.schemas, other.schemas), _common(self.routes, other.routes), is_stored_only)

    def following(self, engine: QueryEngine) -> Callable[[], Exposure]:
        """Returns a function that gives the present exposure: a program can set `persisted_only` at any time."""
        if engine.app is None and COLLECTIONS not in self.open_routes:
            return lambda: self  # so that the start need not load GraphQL
        from phantomdb.frontends.graphql.cache import GraphqlCache

        graphql = engine.shared(GraphqlCache, engine)
        closed = replace(self, routes=_common(self.routes, frozenset([GRAPHQL])), is_stored_only=True)
        return lambda: closed if graphql.limits is not None and graphql.limits.persisted_only else self

    @property
    def open_routes(self) -> list[str]:
        return [name for name in ROUTES if self.routes is None or name in self.routes]

    def has_path(self, path: str) -> bool:
        """Whether the route that is declared with this path is offered. A user's pages are those of collections."""
        name = path.lstrip("/").partition("/")[0]
        return self.routes is None or (COLLECTIONS if name == "pages" else name) in self.routes


NOTHING = Exposure(frozenset(), frozenset())
# Set for each request by guard.py. It is less than the server's own if a node that offers less has relayed the request.
EXPOSURE: ContextVar[Exposure] = ContextVar("exposure", default=NOTHING)


def _listed(values: tuple[str, ...]) -> list[str]:
    """An option may be repeated, or have several names with commas between them."""
    return [name.strip() for value in values for name in value.split(",")]


def _common(first: frozenset[str] | None, second: frozenset[str] | None) -> frozenset[str] | None:
    return second if first is None else first if second is None else first & second
