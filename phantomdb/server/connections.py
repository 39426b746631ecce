"""HTTP connections: uvicorn's settings, and what its protocol lacks.

It closes connections that send a request's head too slowly or without end, or that do not read their answers; uvicorn
only limits the time between two requests. It also ignores offers of other protocols, and lets idle connections make
room for new ones. This subclasses a private class, so pyproject.toml admits only tested versions of uvicorn.
"""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any

import httptools
import uvicorn
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from phantomdb.server.admission.authentication import Caller

if TYPE_CHECKING:
    import ssl

    from starlette.types import ASGIApp

    from phantomdb.server.admission.admission import Admission

    Protocol = Any
else:
    Protocol = HttpToolsProtocol

HEAD_TIMEOUT_S = 10.0
HEAD_BYTES_MAX = 64 << 10
READ_TIMEOUT_S = 30.0  # for a client to read what is buffered: 64 KiB or a piece of a stream
IDLE_S = 75  # between requests; above the 60 s for which load balancers reuse a connection
SPARE_S = 5.0  # after which a writer's idle connection makes room for a new one


def http_config(app: ASGIApp, admission: Admission, tls: ssl.SSLContext | None = None) -> uvicorn.Config:
    options, limits = admission.options, admission.http
    config = uvicorn.Config(
        app,
        log_config=None,
        access_log=False,
        server_header=False,
        http=TimedHttpProtocol,
        limit_concurrency=limits.sockets,
        timeout_keep_alive=IDLE_S,
        timeout_graceful_shutdown=options.shutdown_timeout_s,
        ws_max_size=limits.message_bytes,
        ws_per_message_deflate=False,  # it would take most of a connection's memory
        proxy_headers=bool(options.trust_proxy),
        forwarded_allow_ips=list(options.trust_proxy),
    )
    config.load()
    config.ssl = tls
    return config


class _Parser:
    """httptools' parser stops after the head of any request with an Upgrade header, and would lose its body. Java's
    client and curl offer "h2c" with ordinary requests, so such a head is parsed again without the offer."""

    def __init__(self, protocol: TimedHttpProtocol) -> None:
        self._protocol, self._parser = protocol, protocol.parser

    def __getattr__(self, name: str) -> Any:
        return getattr(self._parser, name)

    def feed_data(self, data: bytes) -> None:
        protocol = self._protocol
        while True:
            try:
                self._parser.feed_data(data)
                return
            except httptools.HttpParserUpgrade as upgrade:
                if not protocol.declines_upgrade():
                    raise
                lines = [
                    b"%s %s HTTP/%s"
                    % (self._parser.get_method(), protocol.url, self._parser.get_http_version().encode()),
                    *(b"%s: %s" % header for header in protocol.headers if header[0] != b"upgrade"),
                ]
                data = b"\r\n".join([*lines, b"", data[upgrade.args[0] :]])
                self._parser = httptools.HttpRequestParser(protocol)


class TimedHttpProtocol(Protocol):  # type: ignore[misc]
    """uvicorn's HTTP protocol with these additions."""

    head_timeout_s, read_timeout_s = HEAD_TIMEOUT_S, READ_TIMEOUT_S

    def connection_made(self, transport: asyncio.Transport) -> None:
        super().connection_made(transport)
        self.parser: Any = _Parser(self)
        self._idle_since_s = time.monotonic()
        if self.limit_concurrency is not None and len(self.connections) >= self.limit_concurrency:
            self._make_room()
        self._head_bytes = 0  # of a request whose head has not ended
        self._is_in_body = False
        self._head_timer: asyncio.TimerHandle | None = self._timer(self.head_timeout_s)
        self._read_timer: asyncio.TimerHandle | None = None

    def _make_room(self) -> None:
        """Closes the connection that has been idle longest, among those that may be spared."""
        spare = [other for other in self.connections if isinstance(other, TimedHttpProtocol) and other._is_spare()]
        if spare:
            oldest = min(spare, key=lambda other: other._idle_since_s)
            self.connections.discard(oldest)  # at once, or this one's request might find no room
            oldest.transport.close()

    def _is_spare(self) -> bool:
        """Whether it has no request, and either has had none for a while or its last one was not a writer's."""
        if self.cycle is not None and not self.cycle.response_complete:
            return False
        if time.monotonic() - self._idle_since_s > SPARE_S:
            return True
        if self.cycle is None:
            return False
        caller = self.cycle.scope["state"].get("caller")
        return not isinstance(caller, Caller) or caller.is_reader

    def on_response_complete(self) -> None:
        self._idle_since_s = time.monotonic()
        super().on_response_complete()

    def declines_upgrade(self) -> bool:
        """Whether the request that is being parsed offers another protocol than WebSockets."""
        if not self.parser.should_upgrade():
            return False
        offers = [value.lower() for name, value in self.headers if name == b"upgrade"]
        return bool(offers) and offers[-1] != b"websocket"

    def _timer(self, duration_s: float) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(duration_s, self.transport.abort)

    def data_received(self, data: bytes) -> None:
        self._has_moved = False  # whether a head or a body has ended
        super().data_received(data)
        is_in_head = not (self._is_in_body or self._has_moved)
        self._head_bytes = self._head_bytes + len(data) if is_in_head else 0
        if not is_in_head:
            self._stop_head_timer()
        elif self._head_bytes > HEAD_BYTES_MAX:
            self.transport.abort()
        elif self._head_timer is None:
            self._head_timer = self._timer(self.head_timeout_s)

    def on_headers_complete(self) -> None:
        if self.declines_upgrade():
            return
        self._is_in_body = self._has_moved = True
        super().on_headers_complete()

    def on_message_complete(self) -> None:
        if self.declines_upgrade():
            return
        self._is_in_body, self._has_moved = False, True
        super().on_message_complete()

    def _stop_head_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def pause_writing(self) -> None:
        super().pause_writing()
        self._read_timer = self._timer(self.read_timeout_s)

    def resume_writing(self) -> None:
        super().resume_writing()
        if self._read_timer is not None:
            self._read_timer.cancel()
            self._read_timer = None

    def shutdown(self) -> None:
        """Event streams never end by themselves, so close them at shutdown; their clients reconnect."""
        if self.scope is not None and self.scope.get("state", {}).get("is_endless"):
            self.transport.close()
        else:
            super().shutdown()

    def connection_lost(self, error: Exception | None) -> None:
        self._stop_head_timer()
        super().connection_lost(error)
        self.resume_writing()
