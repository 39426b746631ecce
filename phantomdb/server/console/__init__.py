"""The console and GraphiQL: pages in a browser, from our own files only.

    /              console: catalog, rows, queries, plans, charts         static/index.html
    /graphiql      GraphiQL                                               static/graphiql.html
    /console/...   scripts and styles of both                             static/, and of others static/vendor/

The pages need no key, as they hold no data; they ask for one when a route requires it. They treat everything from the
database as text: scripts build elements, never markup, and each file's content security policy enforces that. Start
reading at static/main.js.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING

from starlette.middleware import Middleware
from starlette.middleware.gzip import GZipMiddleware
from starlette.responses import FileResponse, RedirectResponse
from starlette.routing import BaseRoute, Mount, Route
from starlette.staticfiles import StaticFiles

from phantomdb.server.routes.declared import OF_NODE

if TYPE_CHECKING:
    from starlette.requests import Request
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from phantomdb.server.service import Service

STATIC = Path(__file__).with_name("static")
VENDOR = STATIC / "vendor"  # made by libraries/; a build without npm has none
DECLARED = [("GET", path, OF_NODE) for path in ("/", "/graphiql", "/console/{file:path}")]

POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
# No string may become markup or code. Not for GraphiQL, whose libraries build markup from strings.
TEXT_ONLY = "; require-trusted-types-for 'script'; trusted-types 'none'"
HEADERS = {
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Cache-Control": "no-cache",  # the browser revalidates, and gets "not modified"
}


def routes(_service: Service) -> list[BaseRoute]:
    """The routes of the pages, which get their data only through other routes."""
    return [
        Route("/", _page("index.html", POLICY + TEXT_ONLY)),
        Route("/graphiql", _page("graphiql.html", POLICY)),
        Route("/graphiql/", lambda _request: RedirectResponse("../graphiql")),  # its links are relative
        Mount("/console", StaticFiles(directory=STATIC), middleware=[Middleware(GZipMiddleware), Middleware(_Guarded)]),
    ]


def _page(name: str, policy: str) -> Callable[[Request], Awaitable[FileResponse]]:
    async def page(_request: Request) -> FileResponse:
        shown = name if VENDOR.is_dir() else "plain.html"
        return FileResponse(STATIC / shown, headers={**HEADERS, "Content-Security-Policy": policy})

    return page


class _Guarded:
    """Adds the security headers to static files too, since a file can be opened directly."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def headed(message: Message) -> None:
            if message["type"] == "http.response.start":
                more = {**HEADERS, "Content-Security-Policy": POLICY}
                message["headers"] = [
                    *message["headers"],
                    *((name.lower().encode(), value.encode()) for name, value in more.items()),
                ]
            await send(message)

        await self._app(scope, receive, headed)
