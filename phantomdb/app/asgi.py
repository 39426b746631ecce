"""App.asgi(): the GraphQL endpoint alone, for another web application to mount wherever it likes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.server.graphql.http import PATH

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send


class Endpoint:
    """An ASGI application that gives every request to the route /graphql of `inner`, whatever its path."""

    def __init__(self, inner: ASGIApp) -> None:
        self._inner = inner

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            state = {**scope.get("state", {}), "has_no_pages": True}
            scope = {**scope, "root_path": "", "path": PATH, "raw_path": PATH.encode(), "state": state}
        await self._inner(scope, receive, send)
