"""What a server offers to users: which routes, and the objects of which schemas.

Exposure only closes. It never widens a role's grants, and does not concern callers with a key. The server checks the
routes (service.py). The frontends leave out the schemas, since only they know which names a request has written: the
functions, views, triggers and policies of an exposed schema go on using the others.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.core.errors import InvalidArgument

if TYPE_CHECKING:
    from phantomdb.server.options import ServerOptions

GRAPHQL, COLLECTIONS = "graphql", "collections"
ROUTES = (GRAPHQL, COLLECTIONS)


class Exposure(Struct, frozen=True):
    """`routes` are among ROUTES. None stands for all schemas, or for all routes that admit users."""

    schemas: frozenset[str] | None = None
    routes: frozenset[str] | None = None

    @classmethod
    def of(cls, options: ServerOptions) -> Exposure:
        """Raises InvalidArgument for a route that users cannot have."""
        routes = frozenset(name.strip("/") for name in _listed(options.user_route))
        if unknown := routes.difference(ROUTES):
            raise InvalidArgument(
                f"--user-route takes {' or '.join(ROUTES)}, not {min(unknown)!r}; all other routes need a key"
            )
        return cls(
            frozenset(_listed(options.user_schema)) if options.user_schema else None,
            routes if options.user_route else None,
        )

    def __and__(self, other: Exposure) -> Exposure:
        """What both offer."""
        return Exposure(_common(self.schemas, other.schemas), _common(self.routes, other.routes))

    @property
    def open_routes(self) -> list[str]:
        return [name for name in ROUTES if self.routes is None or name in self.routes]

    def has_path(self, path: str) -> bool:
        """Whether the route that is declared with this path is offered. A user's pages are those of collections."""
        name = path.lstrip("/").partition("/")[0]
        return self.routes is None or (COLLECTIONS if name == "pages" else name) in self.routes


EVERYTHING, NOTHING = Exposure(), Exposure(frozenset(), frozenset())
# Set for each request by guard.py. It is less than the server's own if a node that offers less has relayed the request.
EXPOSURE: ContextVar[Exposure] = ContextVar("exposure", default=NOTHING)


def _listed(values: tuple[str, ...]) -> list[str]:
    """An option may be repeated, or have several names with commas between them."""
    return [name.strip() for value in values for name in value.split(",")]


def _common(first: frozenset[str] | None, second: frozenset[str] | None) -> frozenset[str] | None:
    return second if first is None else first if second is None else first & second
