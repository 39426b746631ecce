"""The application: every part of the server in one place.

A part is either a module with OPERATIONS (operations.py), or one of PARTS, whose `routes(service)` returns Starlette
routes for anything but a plain request and answer, such as WebSockets and files. Every part reaches the data through
`service.run`, which checks the caller.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import ssl
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import BaseRoute

from phantomdb.core.errors import PhantomError
from phantomdb.core.frontends import frontend, installed
from phantomdb.server import console, failures, wires
from phantomdb.server.admission.admission import Admission
from phantomdb.server.backups import operations as backup
from phantomdb.server.cluster import operations as cluster
from phantomdb.server.cluster.relay import Relay
from phantomdb.server.graphql import http as graphql
from phantomdb.server.guard import Guard
from phantomdb.server.options import ServerOptions
from phantomdb.server.routes import (
    access,
    catalog,
    documents,
    files,
    health,
    key_list,
    metrics,
    pages,
    sql,
    transactions,
)
from phantomdb.server.routes.openapi import with_description
from phantomdb.server.routes.operations import routes
from phantomdb.server.service import Service
from phantomdb.server.users.report import warn_of_exposure

if TYPE_CHECKING:
    from phantomdb.core.database import Database
    from phantomdb.server.cluster.database_host import DatabaseHost

log = logging.getLogger("phantomdb.server")


@runtime_checkable
class RouteProvider(Protocol):
    def routes(self, service: Service) -> Iterable[BaseRoute]: ...


PREFLIGHT_S = 600  # how long a browser caches a CORS preflight
CLIENT_LEFT = 499  # nginx's status for this
PARTS: tuple[RouteProvider, ...] = (graphql, console)  # their few routes are tried first, one by one
OPERATIONS = (
    *health.OPERATIONS,
    *sql.OPERATIONS,
    *pages.OPERATIONS,
    *catalog.OPERATIONS,
    *documents.OPERATIONS,
    *files.OPERATIONS,
    *transactions.OPERATIONS,
    *metrics.OPERATIONS,
    *backup.OPERATIONS,
    *key_list.OPERATIONS,
    *access.OPERATIONS,
    *cluster.OPERATIONS,
)


def application(
    database: Database,
    options: ServerOptions | None = None,
    listeners: Mapping[str, socket.socket] | None = None,
    tls: ssl.SSLContext | None = None,
    host: DatabaseHost | None = None,
    admission: Admission | None = None,
    *,
    home: DatabaseHost | None = None,
) -> Starlette:
    """An ASGI application over an open database. The caller still owns the database, and closes it after the server has
    ended. `listeners` has sockets for the frontends' protocols, by name (wires.py); a frontend without a protocol
    raises FeatureNotSupported. `host` is given if the server may join a cluster, and `admission`, in place of
    `options`, if it has further ports. `home` is the name that `host` had in 0.1.0."""
    host = host or home
    argument: object = database
    if isinstance(argument, str | os.PathLike):
        raise TypeError(f"application() takes an open database: phantomdb.open({os.fspath(argument)!r})")
    service = Service(database, admission or Admission.of_folder(database.path, options or ServerOptions()), host)
    warn_of_exposure(database, service.options)
    backups = None
    if service.options.backup_to is not None:
        from phantomdb.server.backups.schedule import Schedule

        backups = Schedule(database.store, service.options, host)

    @asynccontextmanager
    async def lifespan(_app: Starlette) -> AsyncIterator[None]:
        if backups is not None:
            backups.start()
        try:
            async with wires.offered(service, listeners or {}, tls):
                yield
        finally:
            await service.close()
            if backups is not None:
                await asyncio.to_thread(backups.close)
            if admission is None:
                service.admission.close()

    app = Starlette(
        routes=[
            *(route for part in PARTS for route in part.routes(service)),
            *routes(with_description(OPERATIONS)),
            *_routes_of_frontends(service),
        ],
        middleware=[
            *_cross_origin(service.options),
            Middleware(Guard, service=service),
            *([] if host is None else [Middleware(Relay, host=host)]),
        ],
        lifespan=lifespan,
        exception_handlers={
            PhantomError: _refused,
            HTTPException: _not_routed,
            ClientDisconnect: _left,
            Exception: _broken,
        },
    )
    app.state.service, app.state.backups = service, backups
    return app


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


def _cross_origin(options: ServerOptions) -> list[Middleware]:
    """The middleware that answers CORS preflights, if other origins are allowed."""
    if not options.allow_origin:
        return []
    from starlette.middleware.cors import CORSMiddleware

    return [
        Middleware(
            CORSMiddleware,
            allow_origins=options.allow_origin,
            allow_methods=["*"],
            allow_headers=["*"],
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
    return Response(status_code=CLIENT_LEFT)


async def _broken(_request: Request, _error: Exception) -> Response:
    """A bug of ours. Its message may quote data, so the answer omits it; the traceback goes to the log."""
    return failures.answer(PhantomError("internal error; the server's log has the traceback"))
