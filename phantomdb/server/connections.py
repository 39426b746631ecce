"""HTTP connections: uvicorn's settings, and what its protocol lacks.

    transport --> TimedHttpProtocol --> uvicorn's protocol --> HttpConnections --> the application
                  sees bytes                                   sees requests

A connection is closed if it sends a request's head too slowly or without end, or does not read its answers; uvicorn
only limits the time between two requests. Idle connections make room for new ones. We stand before and behind uvicorn's
protocol, and speak only asyncio's interface and ASGI with it, so that any version of uvicorn will do.

An *inner* connection comes from another process of this server (relay.py), which has counted its client's connection.
The first header of each request on it says who that client is.
"""

from __future__ import annotations

import asyncio
import time
from contextvars import ContextVar
from functools import cached_property, partial
from typing import TYPE_CHECKING, cast

import msgspec
import uvicorn
from starlette.responses import PlainTextResponse

from phantomdb.server.admission.authentication import Caller
from phantomdb.server.admission.local import is_own_user
from phantomdb.server.request_heads import RequestHeads

if TYPE_CHECKING:
    import socket
    import ssl
    from collections.abc import Awaitable, Callable

    from starlette.types import ASGIApp, Receive, Scope, Send

    from phantomdb.server.admission.admission import Admission

HEAD_TIMEOUT_S = 10.0
HEAD_BYTES_MAX = 64 << 10
READ_TIMEOUT_S = 30.0  # for a client to read what is buffered: 64 KiB or a piece of a stream
IDLE_S = 75  # between requests; above the 60 s for which load balancers reuse a connection
SPARE_S = 5.0  # after which a writer's idle connection makes room for a new one

# The task of a request inherits it from the call that delivered the request's head.
_connection: ContextVar[TimedHttpProtocol] = ContextVar("connection")


def http_config(app: ASGIApp, admission: Admission, tls: ssl.SSLContext | None = None) -> uvicorn.Config:
    options, limits = admission.options, admission.http
    connections = HttpConnections(app, limits.sockets)
    config = uvicorn.Config(
        connections,
        log_config=None,
        access_log=False,
        server_header=False,
        http="httptools",
        interface="asgi3",
        timeout_keep_alive=IDLE_S,
        timeout_graceful_shutdown=options.shutdown_timeout_s,
        ws_max_size=limits.message_bytes,
        ws_per_message_deflate=False,  # it would take most of a connection's memory
        proxy_headers=False,  # the application reads them, under any web server
    )
    config.load()
    config.ssl = tls
    uvicorns_class = config.http_protocol_class

    def protocol(*, is_inner: bool = False, **arguments: object) -> TimedHttpProtocol:
        return TimedHttpProtocol(uvicorns_class(**arguments), connections, is_inner=is_inner)

    config.http_protocol_class = cast("type[asyncio.Protocol]", protocol)
    return config


def origin_header(scope: Scope) -> tuple[bytes, bytes]:
    """The first header of a request on an inner connection."""
    origin = scope["scheme"], scope["client"], scope["server"], scope["state"]["connection"].is_own_user
    return b"phantomdb-origin", msgspec.json.encode(origin)


class HttpServer(uvicorn.Server):
    """uvicorn's server, for a configuration of `http_config`."""

    async def accept_inner(self, listener: socket.socket) -> None:
        """After startup(), which would give this Unix socket the TLS of all others."""
        made = cast("Callable[..., asyncio.Protocol]", self.config.http_protocol_class)
        protocol = partial(
            made, is_inner=True, config=self.config, server_state=self.server_state, app_state=self.lifespan.state
        )
        self.servers.append(await asyncio.get_running_loop().create_unix_server(protocol, sock=listener))

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Close the event streams first, since they never end by themselves; their clients reconnect."""
        for connection in list(cast(HttpConnections, self.config.app).open):
            if connection.is_streaming:
                connection.transport.close()
        await super().shutdown(sockets)


class HttpConnections:
    """The open connections of one server, and the ASGI middleware that tells each of them about its requests."""

    def __init__(self, app: ASGIApp, limit: int) -> None:
        self._app, self._limit = app, limit
        self.open: set[TimedHttpProtocol] = set()
        self._websockets = 0
        self._requests = 0  # a request may outlast its connection

    @property
    def _is_full(self) -> bool:
        return max(len(self.open), self._requests) + self._websockets >= self._limit

    def add(self, connection: TimedHttpProtocol) -> None:
        """At the limit, close the connection that has been idle longest, among those that may be spared."""
        self.open.add(connection)
        if self._is_full and (spare := [other for other in self.open if other.is_spare]):
            oldest = min(spare, key=lambda other: other.idle_since_s)
            self.open.discard(oldest)  # at once, or the new connection's request might find no room
            oldest.transport.close()

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        if scope["type"] == "http":
            return (self._inner_request if _connection.get().is_inner else self._request)(scope, receive, send)
        return (self._websocket if scope["type"] == "websocket" else self._app)(scope, receive, send)

    async def _websocket(self, scope: Scope, receive: Receive, send: Send) -> None:
        self._websockets += 1
        try:
            await self._app(scope, receive, send)
        finally:
            self._websockets -= 1

    def _inner_request(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        connection = _connection.get()
        scheme, client, server, connection.is_own_user = msgspec.json.decode(scope["headers"].pop(0)[1])
        scope.update(scheme=scheme, client=client and tuple(client), server=server and tuple(server))
        connection.begin_request(scope)
        return self._app(scope, receive, send)

    async def _request(self, scope: Scope, receive: Receive, send: Send) -> None:
        app = PlainTextResponse("Service Unavailable", 503, {"connection": "close"}) if self._is_full else self._app
        connection = _connection.get()
        connection.begin_request(scope)
        self._requests += 1
        try:
            await app(scope, receive, send)
        finally:
            self._requests -= 1
            connection.end_request()


class CorkedTransport:
    """Write coalescing: uvicorn writes the head and the body of an answer separately, which costs both sides a second
    system call. All else is the transport's own."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport, self._head = transport, b""
        self.write: Callable[[bytes], None] = transport.write
        self.is_closing = transport.is_closing

    def __getattr__(self, name: str) -> object:
        return getattr(self._transport, name)

    def cork(self) -> None:
        """The next write waits for the one after it."""
        self.write = self._hold

    def _hold(self, head: bytes) -> None:
        self._head, self.write = head, self._flush

    def _flush(self, body: bytes) -> None:
        self.write = self._transport.write
        self._transport.write(self._head + body)


class TimedHttpProtocol(asyncio.Protocol):
    """One connection: passes the transport's events on to uvicorn's protocol, and keeps the time limits."""

    head_timeout_s, read_timeout_s = HEAD_TIMEOUT_S, READ_TIMEOUT_S
    transport: asyncio.Transport
    output: CorkedTransport

    def __init__(self, uvicorns: asyncio.Protocol, connections: HttpConnections, *, is_inner: bool) -> None:
        self._uvicorns, self._connections, self.is_inner = uvicorns, connections, is_inner
        self._heads = RequestHeads()
        self._head_timer: asyncio.TimerHandle | None = None
        self._read_timer: asyncio.TimerHandle | None = None
        self._state: dict[str, object] | None = None  # of the latest request
        self._ended_count = 0  # of requests
        self.idle_since_s = time.monotonic()

    # ---- requests --------------------------------------------------------------------------------

    def begin_request(self, scope: Scope) -> None:
        state = self._state = scope.setdefault("state", {})
        state["has_arrived"] = not self._heads.is_in_body  # then reading its body needs no timer
        state["connection"] = self

    @cached_property
    def is_own_user(self) -> bool:
        client, server = map(self.transport.get_extra_info, ("peername", "sockname"))
        return bool(client and server) and is_own_user(client, server)

    def end_request(self) -> None:
        self._ended_count += 1
        self.idle_since_s = time.monotonic()

    @property
    def is_streaming(self) -> bool:
        return self._state is not None and bool(self._state.get("is_endless"))

    @property
    def is_spare(self) -> bool:
        """Whether it has no request, and either has had none for a while or its last one was not a writer's."""
        if self._ended_count < self._heads.count:
            return False
        if time.monotonic() - self.idle_since_s > SPARE_S:
            return True
        if self._state is None:
            return False
        caller = self._state.get("caller")
        return not isinstance(caller, Caller) or caller.is_reader

    # ---- asyncio's interface ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.output = CorkedTransport(self.transport)
        self._uvicorns.connection_made(cast(asyncio.Transport, self.output))
        if not self.is_inner:
            self._connections.add(self)
        self._head_timer = self._timer(self.head_timeout_s)

    def data_received(self, data: bytes) -> None:
        if data := self._heads.pass_on(data):
            token = _connection.set(self)
            try:
                self._uvicorns.data_received(data)
            finally:
                _connection.reset(token)
        if self.transport.get_protocol() is not self:  # a WebSocket's protocol has taken over
            self._forget()
        elif not self._heads.pending_bytes:
            self._stop_head_timer()
        elif self._heads.pending_bytes > HEAD_BYTES_MAX:
            self.transport.abort()
        elif self._head_timer is None:
            self._head_timer = self._timer(self.head_timeout_s)

    def eof_received(self) -> bool | None:
        return self._uvicorns.eof_received()

    def pause_writing(self) -> None:
        self._uvicorns.pause_writing()
        self._read_timer = self._timer(self.read_timeout_s)

    def resume_writing(self) -> None:
        self._uvicorns.resume_writing()
        self._stop_read_timer()

    def connection_lost(self, error: Exception | None) -> None:
        self._forget()
        self._uvicorns.connection_lost(error)

    # ---- timers ----------------------------------------------------------------------------------

    def _timer(self, duration_s: float) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(duration_s, self.transport.abort)

    def _stop_head_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def _stop_read_timer(self) -> None:
        if self._read_timer is not None:
            self._read_timer.cancel()
            self._read_timer = None

    def _forget(self) -> None:
        self._stop_head_timer()
        self._stop_read_timer()
        self._connections.open.discard(self)
