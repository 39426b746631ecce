"""Runs around every route: authenticates the caller, limits the size and time of the body, and logs the request.

An ASGI middleware. It leaves in the scope's state

    caller      Caller, or the error for a route that needs one; pages and /health need none
    headers     by their names in lower case
    traits      that its route has declared (routes/declared.py)
    ticket      of a user, once a route has admitted the request (users/tickets.py)
    error       a route's code for the log, if the request has failed although its status says otherwise

A request that the relay marks as `is_counted_elsewhere` is counted and logged by the process that answers it.

A node of a cluster notes two things in headers, for the case that it passes the request on to another node: the address
of the client, by which anonymous callers are limited, and what it offers to users (users/exposure.py). Both are signed
with the cluster's secret.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import time
from collections.abc import Awaitable, Mapping
from functools import lru_cache
from typing import TYPE_CHECKING

import msgspec
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from phantomdb.core.errors import DatabaseClosed, PhantomError
from phantomdb.protocol.errors import Overloaded
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.admission.client import SLOW_S
from phantomdb.server.callers import ADDRESS, TRACE_PARENT
from phantomdb.server.interpreter import switch_interval
from phantomdb.server.logs import caller_facts
from phantomdb.server.routes.declared import Declarations, route_of
from phantomdb.server.users.exposure import EXPOSURE, NOTHING, Exposure

if TYPE_CHECKING:
    from phantomdb.server.service import Service

METHODS = {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"}
CLIENT, EXPOSED = "phantomdb-client", "phantomdb-exposure"
PIECE_BYTES = 1 << 20  # of a larger answer
JOINED_BYTES = 64 << 10  # of a body that is written together with its head
log = logging.getLogger("phantomdb.server")


class Guard:
    """Wraps the application."""

    def __init__(self, app: ASGIApp, service: Service, declarations: Declarations) -> None:
        self._app, self._service, self._declarations = app, service, declarations
        self._secret, self._signed = b"", lru_cache(64)(self._sign)
        self._own_exposure = service.exposure.following(service.database.queries)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return
        if switch_interval.is_long:
            switch_interval.look()
        service, started, state = self._service, time.perf_counter(), scope.setdefault("state", {})
        # The first value of each name. Starlette's Headers would search the whole list for each name that is absent.
        headers = state["headers"] = {}
        for name, value in reversed(list(scope["headers"])):
            headers[name.decode("latin-1")] = value.decode("latin-1")
        client, exposure = scope.get("client"), self._own_exposure()
        address = client[0] if client else None
        ADDRESS.set(address or "")
        if service.options.traces is not None:
            TRACE_PARENT.set(headers.get("traceparent", ""))
        if service.host is not None and service.host.member is not None:
            address, exposure = self._address(scope, headers, address), self._exposure(scope, headers, exposure)
        state["traits"] = self._declarations.of(scope)
        caller = DatabaseClosed() if service.is_closing else await service.callers.of(address, headers, scope)
        state["caller"] = caller
        EXPOSURE.set(exposure)
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        place, is_reader = None, isinstance(caller, Caller) and caller.is_reader
        if is_reader:  # the number of connections limits all others
            try:
                place = service.limits.connections.take(True)
            except Overloaded as error:
                state["caller"] = error
        if state["traits"].takes_file and isinstance(caller, Caller) and not is_reader:
            exchange = _Exchange(scope, receive, send, service.options.file_bytes_max, service.options.file_timeout_s)
        else:
            exchange = _Exchange(scope, receive, send, service.limits.message_bytes, service.options.body_timeout_s)
        try:
            await self._app(scope, exchange.receive, exchange.send)
        except Exception:  # Starlette answers it further out
            exchange.status = exchange.status or 500
            raise
        finally:
            if (ticket := state.get("ticket")) is not None:
                ticket.close()
            if place is not None:
                place.release()
            if not state.get("is_counted_elsewhere"):
                self._count(scope, caller, exchange.status, time.perf_counter() - started)

    def _count(self, scope: Scope, caller: Caller | PhantomError, status: int, duration_s: float) -> None:
        """Counts a request that has ended. It is logged if it has failed or was slow, as those of all protocols are."""
        route, method = route_of(scope), scope["method"] if scope["method"] in METHODS else "other"
        self._service.admission.counters.note(("http", route, method, str(status)), duration_s)
        is_notable = status >= 400 or duration_s >= SLOW_S or "error" in scope["state"]
        if log.isEnabledFor(level := logging.INFO if is_notable else logging.DEBUG):
            facts = {
                "method": method,
                "route": route,
                "status": status,
                "time_ms": round(duration_s * 1000, 3),
                "client": (scope.get("client") or [None])[0],
                **caller_facts(caller if isinstance(caller, Caller) else None),
            }
            if "error" in scope["state"]:
                facts["error"] = scope["state"]["error"]
            log.log(level, "request", extra={"facts": facts, "path": scope["path"]})  # no fact: it may hold data

    def _address(self, scope: Scope, headers: Mapping[str, str], address: str | None) -> str | None:
        """The client's address. Only the limits of anonymous callers depend on one that another node has noted."""
        if address is None or self._service.options.anonymous_role is None:
            return address
        if (noted := self._noted(headers, CLIENT)) is not None:
            return noted
        self._note(scope, CLIENT, address)
        return address

    def _exposure(self, scope: Scope, headers: Mapping[str, str], exposure: Exposure) -> Exposure:
        """What this node and the node before it both offer. A note that cannot be verified closes everything."""
        if EXPOSED in headers:
            noted = self._noted(headers, EXPOSED)
            exposure &= NOTHING if noted is None else msgspec.json.decode(bytes.fromhex(noted), type=Exposure)
        self._note(scope, EXPOSED, _text_of(exposure))
        return exposure

    def _noted(self, headers: Mapping[str, str], name: str) -> str | None:
        """The text that a node of this cluster has put into a header."""
        value = headers.get(name, "")
        text = value.partition(" ")[0]
        return text if hmac.compare_digest(value.encode(), self._signed(name, text)) else None

    def _note(self, scope: Scope, name: str, text: str) -> None:
        others = [header for header in scope["headers"] if header[0] != name.encode()]
        scope["headers"] = [*others, (name.encode(), self._signed(name, text))]

    def _sign(self, name: str, text: str) -> bytes:
        if not self._secret:
            from phantomdb.server.node.gate import SECRET_FILE, secret_of

            assert self._service.host is not None
            self._secret = secret_of(self._service.host.secrets / SECRET_FILE)
        return f"{text} {hmac.digest(self._secret, (name + text).encode(), 'sha256').hex()}".encode()


@lru_cache(64)
def _text_of(exposure: Exposure) -> str:
    return msgspec.json.encode(exposure).hex()


class _Exchange:
    """Reads a request's body within limits of size and time, and sends its answer."""

    status, _size, _is_whole = 0, 0, False
    _deadline: float | None = None

    def __init__(self, scope: Scope, receive: Receive, send: Send, bytes_max: int, timeout_s: float) -> None:
        self._scope, self._receive, self._send = scope, receive, send
        self._bytes_max, self._timeout_s = bytes_max, timeout_s

    async def receive(self) -> Message:
        """Raises TooLarge or BodyTimeout."""
        if self._is_whole:
            return await self._receive()  # only the disconnect can follow
        message = await (self._receive() if self._scope["state"].get("has_arrived") else self._in_time())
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

    def send(self, message: Message) -> Awaitable[None]:
        if message["type"] != "http.response.start":
            return (self._send if len(message.get("body", b"")) <= PIECE_BYTES else self._send_in_pieces)(message)
        self.status, state = message["status"], self._scope["state"]
        if (length := dict(message["headers"]).get(b"content-length")) is None:  # a stream may have no end
            if (ticket := state.get("ticket")) is not None:
                ticket.close()
        elif int(length) <= JOINED_BYTES and self._scope["method"] != "HEAD" and "connection" in state:
            state["connection"].output.cork()
        return self._send(message)

    async def _send_in_pieces(self, message: Message) -> None:
        """Each piece waits for the client. So no copy of the whole is buffered, and an answer that the client does not
        read keeps its ticket."""
        body, has_more = message["body"], message.get("more_body", False)
        for start in range(0, len(body), PIECE_BYTES):
            stop = start + PIECE_BYTES
            await self._send({**message, "body": body[start:stop], "more_body": has_more or stop < len(body)})
