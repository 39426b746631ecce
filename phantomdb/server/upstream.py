"""The HTTP/1.1 connections on which a process passes requests on to other nodes or workers (relay.py).

    Upstreams.take() --> send() --> head() --> read(), read(), ... --> release() --> idle, or closed

The other end is always a server of ours, and the request has been parsed already. A general client checks and converts
it once more, which costs as much as running a statement.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
import time
from collections.abc import AsyncIterable, Callable
from typing import cast
from urllib.parse import urlsplit

import httptools

from phantomdb.protocol.sockets import short

CONNECT_S = 2.0
IDLE_CONNECTIONS_MAX = 100  # to one node
IDLE_S = 2.0  # below the 5 s after which a node may close a connection to make room
UNREAD_BYTES_MAX = 1 << 18  # of an answer; beyond that the other node waits for the client
REPORT_S = 60.0  # between two lines of the log about the TLS of one node
log = logging.getLogger("phantomdb.server")

Headers = list[tuple[bytes, bytes]]  # with names in lower case


class Upstream(asyncio.Protocol):
    """One connection, with one request at a time. Between requests it is in `idle`."""

    _transport: asyncio.Transport

    def __init__(self, authority: str, idle: dict[Upstream, asyncio.TimerHandle]) -> None:
        self._authority, self._idle = authority.encode(), idle
        self._parser = httptools.HttpResponseParser(self)
        self._changed = asyncio.Event()
        self._is_closed = self._is_congested = False
        self._forget_request()

    def _forget_request(self) -> None:
        self._status, self._unread = 0, bytearray()
        self._headers: Headers = []
        self._is_sent = self._is_answered = self._is_kept_alive = self._wants_only_head = False

    async def send(self, method: str, target: bytes, headers: Headers, body: AsyncIterable[bytes]) -> None:
        """Sends a request, until the connection ends: the other node may have answered without reading it all."""
        names, self._wants_only_head = dict(headers), method == "HEAD"
        lines = [b"%b %b HTTP/1.1" % (method.encode(), target), *map(b": ".join, headers)]
        if b"host" not in names:
            lines.append(b"host: " + self._authority)
        if is_chunked := b"content-length" not in names:
            lines.append(b"transfer-encoding: chunked")
        head = b"\r\n".join(lines) + b"\r\n\r\n"  # it shares a packet with the first part
        async for part in body:
            if part:
                if not await self._write(b"%b%x\r\n%b\r\n" % (head, len(part), part) if is_chunked else head + part):
                    return
                head = b""
        self._is_sent = await self._write(head + b"0\r\n\r\n" * is_chunked)

    async def _write(self, data: bytes) -> bool:
        while self._is_congested and not self._is_closed:
            await self._change()
        if self._transport.is_closing():
            return False
        self._transport.write(data)
        return True

    async def head(self) -> tuple[int, Headers]:
        """Returns the answer's status and headers. Raises ConnectionResetError."""
        while not self._status:
            await self._change()
        return self._status, self._headers

    async def read(self) -> tuple[bytes, bool]:
        """Returns the next part of the answer's body, and whether more follows. Raises ConnectionResetError."""
        while not (self._unread or self._is_answered):
            await self._change()
        part = bytes(self._unread)
        self._unread.clear()
        if len(part) > UNREAD_BYTES_MAX and not self._is_closed:
            self._transport.resume_reading()
        return part, not self._is_answered

    async def _change(self) -> None:
        if self._is_closed:
            raise ConnectionResetError("the other node has not answered in full")
        self._changed.clear()
        await self._changed.wait()

    def release(self) -> None:
        """Ends the request. Unless it is complete the connection is closed, which cancels it at the other node."""
        is_complete = self._is_sent and self._is_kept_alive and not self._unread
        if is_complete and not self._is_closed and len(self._idle) < IDLE_CONNECTIONS_MAX:
            self._forget_request()
            self._idle[self] = asyncio.get_running_loop().call_later(IDLE_S, self.close)
        else:
            self.close()

    def close(self) -> None:
        if not self._is_closed:
            self.connection_lost(None)
            self._transport.abort()

    # ---- asyncio calls these ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        if self in self._idle:  # it must not pass for the answer to the next request
            self.close()
            return
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            self.close()
        else:
            if len(self._unread) > UNREAD_BYTES_MAX:
                self._transport.pause_reading()
            self._changed.set()

    def eof_received(self) -> None:
        self.close()

    def connection_lost(self, _error: Exception | None) -> None:
        self._is_closed = True
        self._changed.set()
        if (expiry := self._idle.pop(self, None)) is not None:
            expiry.cancel()

    def pause_writing(self) -> None:
        self._is_congested = True

    def resume_writing(self) -> None:
        self._is_congested = False
        self._changed.set()

    # ---- httptools calls these -------------------------------------------------------------------

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers.append((name.lower(), value))

    def on_headers_complete(self) -> None:
        if (status := self._parser.get_status_code()) < 200:  # 100 Continue
            self._headers.clear()
        else:  # the parser cannot be told that HEAD gets no body, so that connection is not used again
            self._status, self._is_answered = status, self._wants_only_head

    def on_body(self, body: bytes) -> None:
        self._unread += body

    def on_message_complete(self) -> None:
        if self._status:
            self._is_answered, self._is_kept_alive = True, self._parser.should_keep_alive()


class Upstreams:
    """The connections of one event loop. `tls` gives the context for a new encrypted one."""

    def __init__(self, tls: Callable[[], ssl.SSLContext]) -> None:
        self._tls = tls
        self._idle: dict[str, dict[Upstream, asyncio.TimerHandle]] = {}  # by URL
        self._report_due_s: dict[str, float] = {}  # by URL

    async def take(self, url: str) -> Upstream:
        """Returns a connection to a URL, or to the absolute path of a Unix socket. The caller must release it. Raises
        OSError."""
        if idle := self._idle.setdefault(url, {}):
            upstream, expiry = idle.popitem()
            expiry.cancel()
            return upstream
        loop = asyncio.get_running_loop()
        if url.startswith("/"):
            with short(url) as path:
                return (await loop.create_unix_connection(lambda: Upstream("", idle), path))[1]
        address = urlsplit(url)
        tls = self._tls() if address.scheme == "https" else None
        try:
            async with asyncio.timeout(CONNECT_S):
                _, upstream = await loop.create_connection(
                    lambda: Upstream(address.netloc, idle),
                    address.hostname or "",
                    address.port or (443 if tls else 80),
                    ssl=tls,
                )
        except ssl.SSLError as error:
            self._report(url, error)
            raise
        return upstream

    def _report(self, url: str, error: ssl.SSLError) -> None:
        """Logs a failed handshake, but seldom: each request tries many times. Unlike a node that is down, this lasts
        until an operator acts, and consensus does not notice it."""
        if (now_s := time.monotonic()) >= self._report_due_s.get(url, now_s):
            self._report_due_s[url] = now_s + REPORT_S
            hint = (
                f"give that node a valid certificate for {urlsplit(url).hostname}, or --advertise a name that its "
                "certificate has; the certificate must be trusted by this system, or be the same on all nodes"
            )
            facts = {"url": url, "reason": getattr(error, "verify_message", None) or str(error), "hint": hint}
            log.error("HTTP requests cannot be forwarded: TLS with another node fails", extra={"facts": facts})

    def close(self) -> None:
        """Closes those that are idle."""
        for idle in self._idle.values():
            for upstream in list(idle):
                upstream.close()
