"""The application: every part of the server in one place.

A part is either a module with OPERATIONS (operations.py), or has Starlette routes of its own for anything but a plain
request and answer, such as WebSockets and files. Every part reaches the data through
`service.run`, which checks the caller.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import asynccontextmanager, nullcontext, suppress
from ipaddress import IPv4Network
from typing import TYPE_CHECKING, Protocol, cast, runtime_checkable

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import BaseRoute
from starlette.types import ASGIApp

from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.query.plugins import frontend, installed
from phantomdb.server import console, failures
from phantomdb.server.admission.admission import Admission
from phantomdb.server.app_routes import AppRoutes
from phantomdb.server.apps import routes_of
from phantomdb.server.backups import operations as backup
from phantomdb.server.cluster import operations as cluster
from phantomdb.server.graphql import http as graphql_http
from phantomdb.server.guard import Guard
from phantomdb.server.lifetime import Lifetime
from phantomdb.server.options import ServerOptions
from phantomdb.server.relay import Relay
from phantomdb.server.requests.idempotency import REPLAYED, Idempotency
from phantomdb.server.routes import (
    access,
    catalog,
    documents,
    files,
    health,
    inspection,
    key_list,
    metrics,
    pages,
    sql,
    transactions,
)
from phantomdb.server.routes.databases import DatabasePaths
from phantomdb.server.routes.declared import Declarations
from phantomdb.server.routes.openapi import with_description
from phantomdb.server.routes.operations import routes
from phantomdb.server.routes.rows import operations as rows
from phantomdb.server.service import Service
from phantomdb.server.users.report import warn_of_exposure

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database
    from phantomdb.server.cluster.view import Host

log = logging.getLogger("phantomdb.server")


@runtime_checkable
class RouteProvider(Protocol):
    def routes(self, service: Service) -> Iterable[BaseRoute]: ...


PREFLIGHT_S = 600  # how long a browser caches a CORS preflight
OPERATIONS = (
    *health.OPERATIONS,
    *sql.OPERATIONS,
    *inspection.OPERATIONS,
    *pages.OPERATIONS,
    *catalog.OPERATIONS,
    *documents.OPERATIONS,
    *rows.OPERATIONS,
    *files.OPERATIONS,
    *transactions.OPERATIONS,
    *metrics.OPERATIONS,
    *backup.OPERATIONS,
    *key_list.OPERATIONS,
    *access.OPERATIONS,
    *cluster.OPERATIONS,
)
_DESCRIBED = with_description(OPERATIONS)
DECLARATIONS = Declarations(
    [*graphql_http.DECLARED, *console.DECLARED, *((one.method, one.path, one.traits) for one in _DESCRIBED)]
)


def application(
    database: Database,
    options: ServerOptions | None = None,
    listeners: Mapping[str, socket.socket] | None = None,
    tls: ssl.SSLContext | None = None,
    host: Host | None = None,
    admission: Admission | None = None,
) -> Starlette:
    """An ASGI application over an open database. The caller still owns the database, and closes it after the server has
    ended. `listeners` has sockets for the frontends' protocols, by name (wires.py); a frontend without a protocol
    raises FeatureNotSupported. `host` is given if the server may join a cluster, and `admission`, in place of
    `options`, if it has further ports.

    Backups and `listeners` start at once. They end with the ASGI lifespan, or when the database closes."""
    argument: object = database
    if isinstance(argument, str | os.PathLike):
        raise TypeError(f"application() takes an open database: phantomdb.open({os.fspath(argument)!r})")
    if database.name != "main":
        raise InvalidArgument(
            f"application() serves all databases, this one below /databases/{database.name}: leave out database="
        )
    service = Service(database, admission or Admission.of_folder(database.path, options or ServerOptions()), host)
    if admission is not None and options not in (None, admission.options):
        log.warning("application() ignores `options`, since it takes those of `admission`")
    return application_of(
        service, listeners or {}, tls, is_embedded=admission is None, routes_of_app=routes_of(database)
    )


def application_of(
    service: Service,
    listeners: Mapping[str, socket.socket],
    tls: ssl.SSLContext | None,
    *,
    is_embedded: bool,
    routes_of_app: ASGIApp | None = None,
) -> Starlette:
    """application() for a service that the caller has made. `is_embedded`: as for Lifetime."""
    host = service.host
    warn_of_exposure(service.database, service.options)
    if is_embedded:
        _warn_of_unused(service.options, is_node=host is not None)

    @asynccontextmanager
    async def lifespan(_app: Starlette) -> AsyncIterator[None]:
        try:
            async with nullcontext() if mounted is None else mounted.lifespan():
                yield
        finally:
            await asyncio.to_thread(lifetime.close)

    graphql = graphql_http.GraphqlEndpoint(service)
    own = [*graphql.routes, *console.routes(service), *routes(_DESCRIBED), *_routes_of_frontends(service)]
    mounted = None if routes_of_app is None else AppRoutes(routes_of_app, service, own)
    app = Starlette(
        routes=own,
        middleware=[
            *_behind_proxies(service.options),
            *_cross_origin(service.options, has_cookies=service.login is not None),
            Middleware(DatabasePaths),
            Middleware(Guard, service=service, declarations=DECLARATIONS),
            *([] if mounted is None else [Middleware(mounted.before)]),
            *([] if host is None else [Middleware(Relay, host=host)]),
            Middleware(Idempotency, service=service),
            Middleware(graphql.first),
        ],
        lifespan=lifespan,
        exception_handlers={
            PhantomError: _refused,
            HTTPException: _not_routed,
            ClientDisconnect: _left,
            Exception: _broken,
        },
    )
    lifetime = Lifetime(service, listeners, tls, is_embedded=is_embedded)  # last: nothing fails after it
    app.state.service, app.state.backups, app.state.lifetime = service, lifetime.backups, lifetime
    return app


def _warn_of_unused(options: ServerOptions, *, is_node: bool) -> None:
    """Logs the options that only `phantomdb serve` can honour."""
    if options.connections_max is not None:
        log.warning(
            "connections_max limits only WebSockets and readers' requests here: the web server that runs application() "
            "accepts the connections, so set its limit too (uvicorn: limit_concurrency)"
        )
    for name, is_given in (
        ("zone", options.zone is not None),
        ("lease_reads", options.lease_reads),
        ("election_timeout_s", options.election_timeout_s != ServerOptions().election_timeout_s),
    ):
        if is_given and not is_node:
            log.warning("%s has no effect on application(): it is for the nodes that `phantomdb serve` runs", name)


def _behind_proxies(options: ServerOptions) -> list[Middleware]:
    """The middleware that takes the client's address and scheme from the headers of trusted proxies, if any."""
    if not options.trust_proxy:
        return []
    from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware

    trusted = [*options.trust_proxy, *_mapped(options.trust_proxy)]
    # uvicorn has types of its own for ASGI.
    return [Middleware(cast("Callable[..., ASGIApp]", ProxyHeadersMiddleware), trusted_hosts=trusted)]


def _mapped(proxies: Iterable[str]) -> Iterator[str]:
    """The addresses and networks of IPv4 as a socket shows them that listens for IPv6, too."""
    for proxy in proxies:
        with suppress(ValueError):
            network = IPv4Network(proxy)
            yield f"::ffff:{network.network_address}/{96 + network.prefixlen}"


def _routes_of_frontends(service: Service) -> list[BaseRoute]:
    """A broken plug-in is left out with a warning: its package may have nothing to do with this server."""
    found: list[BaseRoute] = []
    for name in installed():
        try:
            if isinstance(part := frontend(name), RouteProvider):
                found += list(part.routes(service))
        except Exception as error:  # noqa: BLE001  (another package's code)
            reason = error if isinstance(error, PhantomError) else f"{type(error).__name__}: {error}"
            log.warning('the server runs without the routes of the frontend "%s": %s', name, reason)
    return found


def _cross_origin(options: ServerOptions, *, has_cookies: bool) -> list[Middleware]:
    """The middleware that answers CORS preflights, if other origins are allowed. Only named ones may send cookies."""
    if not options.allow_origin:
        return []
    from starlette.middleware.cors import CORSMiddleware

    return [
        Middleware(
            CORSMiddleware,
            allow_origins=options.allow_origin,
            allow_credentials=has_cookies and "*" not in options.allow_origin,
            allow_methods=["*"],
            allow_headers=["*"],
            expose_headers=[REPLAYED],
            max_age=PREFLIGHT_S,
        )
    ]


async def _refused(_request: Request, error: Exception) -> Response:
    assert isinstance(error, PhantomError)
    return failures.answer(error)


async def _not_routed(_request: Request, error: Exception) -> Response:
    """Starlette's own errors: no such path, or not with this method."""
    assert isinstance(error, HTTPException)
    failure = {404: failures.NotFound, 405: failures.NotAllowed}.get(error.status_code, failures.RequestError)
    return failures.answer(failure(), error.headers)


async def _left(_request: Request, _error: Exception) -> Response:
    """The client is gone; the status is for the log."""
    return Response(status_code=failures.CLIENT_LEFT)


async def _broken(_request: Request, _error: Exception) -> Response:
    """A bug of ours. Its message may quote data, so the answer omits it; the traceback goes to the log."""
    return failures.answer(PhantomError("internal error; the server's log has the traceback"))
