"""Runs around every route: authenticates the caller, limits the size and time of the body, and logs the request.

An ASGI middleware. It leaves in the scope's state

    caller      Caller, or the error for a route that needs one; pages and /health need none
    ticket      of a user, once a route has admitted the request (users/tickets.py)

A node of a cluster notes two things in headers, for the case that it passes the request on to another node: the address
of the client, by which anonymous callers are limited, and what it offers to users (users/exposure.py). Both are signed
with the cluster's secret.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import time
from collections.abc import Mapping
from typing import TYPE_CHECKING

import msgspec
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.protocol.errors import Overloaded
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.callers import ADDRESS, TRACE_PARENT
from phantomdb.server.interpreter import switch_interval
from phantomdb.server.logs import caller_facts
from phantomdb.server.routes.declared import route_of
from phantomdb.server.users.exposure import EXPOSURE, NOTHING, Exposure

if TYPE_CHECKING:
    from phantomdb.server.service import Service

METHODS = {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"}
CLIENT, EXPOSED = "phantomdb-client", "phantomdb-exposure"
PIECE_BYTES = 1 << 20  # of a larger answer
log = logging.getLogger("phantomdb.server")


class Guard:
    """Wraps the application."""

    def __init__(self, app: ASGIApp, service: Service) -> None:
        self._app, self._service = app, service
        self._secret = b""
        self._own_exposure = service.exposure.following(service.database.queries)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        if switch_interval.is_long:
            switch_interval.look()
        headers = _headers_of(scope)
        client = scope.get("client")
        started, status = time.perf_counter(), 0
        caller = (
            DatabaseClosed()
            if self._service.is_closing
            else await self._service.callers.of(self._address(scope, headers), headers, scope)
        )
        scope.setdefault("state", {})["caller"] = caller
        ADDRESS.set(client[0] if client else "")
        EXPOSURE.set(self._exposure(scope, headers))
        if self._service.options.traces is not None:
            TRACE_PARENT.set(headers.get("traceparent", ""))
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        async def noted(message: Message) -> None:
            nonlocal status
            if message["type"] == "http.response.start":
                status = message["status"]
                if not any(name == b"content-length" for name, _ in message["headers"]):  # a stream may have no end
                    _close_ticket(scope)
            if len(message.get("body", b"")) > PIECE_BYTES:
                await _send_in_pieces(message, send)
            else:
                await send(message)

        place = None
        if isinstance(caller, Caller) and caller.is_reader:  # the number of connections limits all others
            try:
                place = self._service.limits.connections.take(True)
            except Overloaded as error:
                scope["state"]["caller"] = error
        try:
            body = _Body(receive, *self._limits(scope, caller), has_arrived=scope["state"].get("has_arrived", False))
            await self._app(scope, body.receive, noted)
        except Exception:  # Starlette answers it further out
            status = status or 500
            raise
        finally:
            _close_ticket(scope)
            if place is not None:
                place.release()
            self._count(scope, caller, status, time.perf_counter() - started)

    def _count(self, scope: Scope, caller: Caller | PhantomError, status: int, duration_s: float) -> None:
        """Counts and logs a request that has ended."""
        route, method = route_of(scope), scope["method"] if scope["method"] in METHODS else "other"
        self._service.admission.counters.note(("http", route, method, str(status)), duration_s)
        if log.isEnabledFor(logging.INFO):
            facts = {
                "method": method,
                "route": route,
                "status": status,
                "time_ms": round(duration_s * 1000, 3),
                "client": (scope.get("client") or [None])[0],
                **caller_facts(caller if isinstance(caller, Caller) else None),
            }
            log.info("request", extra={"facts": facts})

    def _address(self, scope: Scope, headers: Mapping[str, str]) -> str | None:
        """The client's address. Only the limits of anonymous callers depend on one that another node has noted."""
        address: str | None = (scope.get("client") or [None])[0]
        if address is None or self._service.options.anonymous_role is None or not self._is_node:
            return address
        if (noted := self._noted(headers, CLIENT)) is not None:
            return noted
        self._note(scope, CLIENT, address)
        return address

    def _exposure(self, scope: Scope, headers: Mapping[str, str]) -> Exposure:
        """What this server and the node before it both offer. A note that cannot be verified closes everything."""
        exposure = self._own_exposure()
        if not self._is_node:
            return exposure
        if EXPOSED in headers:
            noted = self._noted(headers, EXPOSED)
            exposure &= NOTHING if noted is None else msgspec.json.decode(bytes.fromhex(noted), type=Exposure)
        self._note(scope, EXPOSED, msgspec.json.encode(exposure).hex())
        return exposure

    @property
    def _is_node(self) -> bool:
        return self._service.host is not None and self._service.host.member is not None

    def _noted(self, headers: Mapping[str, str], name: str) -> str | None:
        """The text that a node of this cluster has put into a header."""
        value = headers.get(name, "")
        text = value.partition(" ")[0]
        return text if hmac.compare_digest(value.encode(), self._signed(name, text)) else None

    def _note(self, scope: Scope, name: str, text: str) -> None:
        others = [header for header in scope["headers"] if header[0] != name.encode()]
        scope["headers"] = [*others, (name.encode(), self._signed(name, text))]

    def _signed(self, name: str, text: str) -> bytes:
        if not self._secret:
            from phantomdb.server.node.gate import SECRET_FILE, secret_of

            assert self._service.host is not None
            self._secret = secret_of(self._service.host.secrets / SECRET_FILE)
        return f"{text} {hmac.digest(self._secret, (name + text).encode(), 'sha256').hex()}".encode()

    def _limits(self, scope: Scope, caller: Caller | PhantomError) -> tuple[int, float]:
        """The most bytes and seconds that the body may take."""
        options = self._service.options
        return (
            (options.file_bytes_max, options.file_timeout_s)
            if _is_file(scope, caller)
            else (self._service.limits.message_bytes, options.body_timeout_s)
        )


def _headers_of(scope: Scope) -> dict[str, str]:
    """The first value of each name. Starlette's Headers would search the whole list for each name that is absent."""
    return {name.decode("latin-1"): value.decode("latin-1") for name, value in reversed(list(scope["headers"]))}


def _close_ticket(scope: Scope) -> None:
    if (ticket := scope["state"].get("ticket")) is not None:
        ticket.close()


async def _send_in_pieces(message: Message, send: Send) -> None:
    """Each piece waits for the client. So no copy of the whole is buffered, and an answer that the client does not read
    keeps its ticket."""
    body, has_more = message["body"], message.get("more_body", False)
    for start in range(0, len(body), PIECE_BYTES):
        stop = start + PIECE_BYTES
        await send({**message, "body": body[start:stop], "more_body": has_more or stop < len(body)})


def _is_file(scope: Scope, caller: Caller | PhantomError) -> bool:
    """Whether the body may be a file for /import, wherever the server is mounted."""
    is_import: bool = scope["method"] == "POST" and scope["path"].endswith("/import")
    return is_import and isinstance(caller, Caller) and not caller.is_reader


class _Body:
    """Reads a request's body within limits of size and time."""

    def __init__(self, receive: Receive, bytes_max: int, timeout_s: float, *, has_arrived: bool) -> None:
        self._receive, self._bytes_max, self._timeout_s = receive, bytes_max, timeout_s
        self._has_arrived, self._size = has_arrived, 0
        self._is_whole = False
        self._deadline: float | None = None

    async def receive(self) -> Message:
        """Raises TooLarge or BodyTimeout."""
        if self._is_whole:
            return await self._receive()  # only the disconnect can follow
        message = await (self._receive() if self._has_arrived else self._in_time())
        self._size += len(message.get("body", b""))
        self._is_whole = not message.get("more_body", False)
        if self._size > self._bytes_max:
            raise failures.TooLarge(f"the body of a request may have at most {self._bytes_max:,} bytes")
        return message

    async def _in_time(self) -> Message:
        if self._deadline is None:
            self._deadline = asyncio.get_running_loop().time() + self._timeout_s
        try:
            async with asyncio.timeout_at(self._deadline):
                return await self._receive()
        except TimeoutError:
            raise failures.BodyTimeout from None
