"""Runs around every route: authenticates the caller, limits the size and time of the body, and logs the request.

An ASGI middleware. It leaves in the scope's state

    caller      Caller, or the error for a route that needs one; pages and /health need none

Limits count for each anonymous caller's address. A node of a cluster notes that address in a header, signed with the
cluster's secret, for the case that it passes the request on to another node.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import time
from typing import TYPE_CHECKING

from starlette.datastructures import Headers
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from phantomdb.core.errors import PhantomError
from phantomdb.protocol.errors import Overloaded
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.callers import ADDRESS, TRACE_PARENT

if TYPE_CHECKING:
    from phantomdb.server.service import Service

METHODS = {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"}
CLIENT = b"phantomdb-client"
log = logging.getLogger("phantomdb.server")


class Guard:
    """Wraps the application."""

    def __init__(self, app: ASGIApp, service: Service) -> None:
        self._app, self._service = app, service
        self._secret = b""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        headers = Headers(scope=scope)
        client = scope.get("client")
        started, status = time.perf_counter(), 0
        caller = await self._service.callers.of(self._address(scope, headers), headers)
        scope.setdefault("state", {})["caller"] = caller
        ADDRESS.set(client[0] if client else "")
        if self._service.options.traces is not None:
            TRACE_PARENT.set(headers.get("traceparent", ""))
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        async def noted(message: Message) -> None:
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
            await send(message)

        place = None
        if isinstance(caller, Caller) and caller.is_reader:  # the number of connections limits all others
            try:
                place = self._service.limits.connections.take(True)
            except Overloaded as error:
                scope["state"]["caller"] = error
        try:
            await self._app(scope, _Body(receive, *self._limits(scope, caller)).receive, noted)
        except Exception:  # Starlette answers it further out
            status = status or 500
            raise
        finally:
            if place is not None:
                place.release()
            duration_s, route = time.perf_counter() - started, route_of(scope)
            method = scope["method"] if scope["method"] in METHODS else "other"
            self._service.admission.counters.note(("http", route, method, str(status)), duration_s)
            log.info(
                "request",
                extra={
                    "facts": {
                        "method": method,
                        "route": route,
                        "status": status,
                        "time_ms": round(duration_s * 1000, 3),
                        "client": client and client[0],
                        "caller": getattr(caller, "name", None),
                    }
                },
            )

    def _address(self, scope: Scope, headers: Headers) -> str | None:
        """The client's address. Only the limits of anonymous callers depend on one that another node has noted."""
        address: str | None = (scope.get("client") or [None])[0]
        host = self._service.host
        if address is None or self._service.options.anonymous_role is None or host is None or host.member is None:
            return address
        if not self._secret:
            from phantomdb.server.node.gate import SECRET_FILE, secret_of

            self._secret = secret_of(host.secrets / SECRET_FILE)
        noted = headers.get(CLIENT.decode(), "")
        if hmac.compare_digest(noted.encode(), self._signed(noted.partition(" ")[0])):
            return noted.partition(" ")[0]
        scope["headers"] = [*(one for one in scope["headers"] if one[0] != CLIENT), (CLIENT, self._signed(address))]
        return address

    def _signed(self, address: str) -> bytes:
        return f"{address} {hmac.digest(self._secret, CLIENT + address.encode(), 'sha256').hex()}".encode()

    def _limits(self, scope: Scope, caller: Caller | PhantomError) -> tuple[int, float]:
        """The most bytes and seconds that the body may take."""
        options = self._service.options
        return (
            (options.file_bytes_max, options.file_timeout_s)
            if _is_file(scope, caller)
            else (self._service.limits.message_bytes, options.body_timeout_s)
        )


def _is_file(scope: Scope, caller: Caller | PhantomError) -> bool:
    """Whether the body may be a file for /import, wherever the server is mounted."""
    is_import: bool = scope["method"] == "POST" and scope["path"].endswith("/import")
    return is_import and isinstance(caller, Caller) and not caller.is_reader


def route_of(scope: Scope) -> str:
    """The route's path as it is declared, so that no name or key of the data gets into logs and metrics."""
    route, endpoint = scope.get("route"), scope.get("endpoint")
    if route is None and endpoint is not None:  # Starlette before 1.7 names the endpoint only
        route = next(
            (
                one
                for one in scope["app"].routes
                if endpoint in (getattr(one, "endpoint", None), getattr(one, "app", None))
            ),
            None,
        )
    return getattr(route, "path", "") or "none"


class _Body:
    """Reads a request's body within limits of size and time."""

    def __init__(self, receive: Receive, bytes_max: int, timeout_s: float) -> None:
        self._receive, self._bytes_max, self._timeout_s = receive, bytes_max, timeout_s
        self._size = 0
        self._is_whole = False
        self._deadline: float | None = None

    async def receive(self) -> Message:
        """Raises TooLarge or BodyTimeout."""
        if self._is_whole:
            return await self._receive()  # only the disconnect can follow
        if self._deadline is None:
            self._deadline = asyncio.get_running_loop().time() + self._timeout_s
        try:
            async with asyncio.timeout_at(self._deadline):
                message = await self._receive()
        except TimeoutError:
            raise failures.BodyTimeout from None
        self._size += len(message.get("body", b""))
        self._is_whole = not message.get("more_body", False)
        if self._size > self._bytes_max:
            raise failures.TooLarge(f"the body of a request may have at most {self._bytes_max:,} bytes")
        return message
