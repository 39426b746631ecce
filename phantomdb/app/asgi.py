"""App.asgi(): the GraphQL endpoint alone, for another web application to mount wherever it likes."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import unquote

from phantomdb.query.catalog.objects import DEFAULT_DATABASE
from phantomdb.server.graphql.http import PATH
from phantomdb.server.parts import application_of
from phantomdb.server.routes.databases import prefix_of

if TYPE_CHECKING:
    from starlette.types import Receive, Scope, Send

    from phantomdb.server.service import Service


class Endpoint:
    """An ASGI application that gives every request to the GraphQL of the service's database, whatever its path."""

    def __init__(self, service: Service) -> None:
        name = service.database.name
        self._inner = application_of(service, {}, None, is_embedded=True)
        self._path = PATH if name == DEFAULT_DATABASE else prefix_of(name) + PATH

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            state, path = {**scope.get("state", {}), "has_no_pages": True}, self._path
            scope = {**scope, "root_path": "", "path": unquote(path), "raw_path": path.encode(), "state": state}
        await self._inner(scope, receive, send)
