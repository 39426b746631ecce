"""Every node answers HTTP: a request that needs the leader is forwarded, and the answer is returned unchanged.

    client --> any node --> console, /health, /metrics ...: answered here
                        '-> reads with the header Phantom-Read: nearest, too
                        '-> all else, when another node leads --> the leader, with the same headers, key and body

An ASGI middleware. The leader checks permissions as if it had been asked directly. A request is forwarded only once: a
node that does not lead answers a forwarded request with 421, and the first node looks the leader up again.
"""
from __future__ import annotations

import asyncio
import socket
import ssl
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import suppress
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError
from phantomdb.server import failures
from phantomdb.server.service import MAX_STALENESS_S

if TYPE_CHECKING:
    import httpcore
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from phantomdb.server.cluster.home import Home
    from phantomdb.server.cluster.member import Member

OWN = frozenset(("/", "/graphiql", "/openapi.json", "/health", "/ready", "/metrics", "/backup"))
READABLE = ("/sql", "/pages", "/collections", "/catalog")
PASSED_ON = b"phantomdb-passed-on"       # the header of a forwarded request
ELECTION_S = 4.0                         # how long a request waits for a leader
PAUSE_S = 0.02
CONNECT_S = 2.0
BODY_BYTES_KEPT = 1 << 20                # buffered, to resend it when the leader has changed
IDLE_CONNECTIONS_MAX = 100
IDLE_S = 2.0                             # below uvicorn's 5 s, or the leader might close a connection in use
# Hop-by-hop headers, and those that this node adds itself.
_OF_CONNECTION = {b"connection", b"keep-alive", b"proxy-connection", b"te", b"trailer", b"transfer-encoding",
                  b"upgrade", b"date", PASSED_ON}
_OF_HANDSHAKE = b"sec-websocket-"
SERVICE_RESTART = 1012                   # the close code that tells a WebSocket client to reconnect
_ROUTE = SimpleNamespace(path="passed on")                   # for log and metrics


class NotMe(failures.RequestError):
    code, status, advice = "not_leader", 421, "another node leads now"


class Relay:
    def __init__(self, app: ASGIApp, home: Home) -> None:
        self._app, self._home = app, home
        self._pool: httpcore.AsyncConnectionPool | None = None
        self._tls: ssl.SSLContext | None = None
        self._trusted_ns = 0                                 # mtime of the trusted certificate

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            try:
                await self._app(scope, receive, send)
            finally:
                if self._pool is not None:
                    await self._pool.aclose()
            return
        member, path = self._home.member, scope["path"]
        if member is None or member.leads or path in OWN or path.startswith("/console/"):
            await self._app(scope, receive, send)
            return
        if (max_staleness_s := _near(scope)) is not None:
            MAX_STALENESS_S.set(max_staleness_s)
            await self._app(scope, receive, send)
            return
        scope["route"] = _ROUTE
        try:
            if isinstance(caller := scope["state"]["caller"], failures.Forbidden):
                raise caller                                 # only this node sees the client's address
            if any(name == PASSED_ON for name, _ in scope["headers"]):
                raise NotMe
            if scope["type"] == "websocket":
                await self._talk(await _leader(member), scope, receive, send)
            else:
                await self._pass_on(member, scope, receive, send)
        except PhantomError as error:
            if scope["type"] == "websocket":
                await send({"type": "websocket.close", "code": SERVICE_RESTART})
            else:
                await failures.answer(error)(scope, receive, send)

    def _trusting(self) -> ssl.SSLContext:
        """Also trusts a leader that presents this server's own certificate, which may be self-signed."""
        if self._tls is None:
            self._tls = ssl.create_default_context()
            self._tls.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if (certificate := self._home.certificate) is not None:
            with suppress(OSError):                          # the file is being written
                if (changed_ns := certificate.stat().st_mtime_ns) != self._trusted_ns:
                    self._tls.load_verify_locations(certificate)
                    self._trusted_ns = changed_ns
        return self._tls

    # ---------------------------------------------------------------- requests

    async def _pass_on(self, member: Member, scope: Scope, receive: Receive, send: Send) -> None:
        """Raises NotLeader, CommitUnknown, and the errors of reading the body."""
        body = _Body(receive)
        await body.begin()
        work = asyncio.ensure_future(self._answered(member, scope, body, send))
        gone = asyncio.ensure_future(body.left())
        try:
            await asyncio.wait((work, gone), return_when=asyncio.FIRST_COMPLETED)
        finally:                                             # cancel the request when the client has left
            gone.cancel()
            work.cancel()
            await asyncio.wait((work, gone))
        if not work.cancelled():
            work.result()

    async def _answered(self, member: Member, scope: Scope, body: _Body, send: Send) -> None:
        deadline = time.monotonic() + ELECTION_S
        while not await self._ask(await _leader(member), scope, body, send):
            if body.is_used_up or time.monotonic() > deadline:
                raise member.elsewhere()
            await asyncio.sleep(PAUSE_S)

    async def _ask(self, leader: str, scope: Scope, body: _Body, send: Send) -> bool:
        """False: the node has done nothing, because it does not lead or cannot be reached."""
        import httpcore
        if self._pool is None:
            self._pool = httpcore.AsyncConnectionPool(
                self._trusting(), max_connections=None, max_keepalive_connections=IDLE_CONNECTIONS_MAX,
                keepalive_expiry=IDLE_S)
        target, query = urlsplit(leader), scope["query_string"]
        url = httpcore.URL(scheme=target.scheme, host=target.hostname or "", port=target.port,
                           target=scope["raw_path"] + (b"?" + query if query else b""))
        if target.scheme == "https":
            self._trusting()
        is_begun = False
        try:
            async with self._pool.stream(
                scope["method"], url, headers=[*_passed(scope["headers"]), (PASSED_ON, b"1")], content=body.parts(),
                extensions={"timeout": {"connect": CONNECT_S}},
            ) as answer:
                if answer.status == NotMe.status:
                    return False
                headers = [one for one in _passed(answer.headers) if not one[0].startswith(b"access-control-")]
                scope["state"]["is_endless"] = any(value.startswith(b"text/event-stream") for _, value in headers)
                is_begun = True
                await send({"type": "http.response.start", "status": answer.status, "headers": headers})
                async for part in answer.aiter_stream():
                    await send({"type": "http.response.body", "body": part, "more_body": True})
                await send({"type": "http.response.body", "body": b""})
            return True
        except (httpcore.ConnectError, httpcore.ConnectTimeout):
            return False
        except (httpcore.NetworkError, httpcore.ProtocolError):
            if is_begun:                                     # the client sees a truncated answer
                return True
            if scope["method"] in ("GET", "HEAD"):
                raise NotLeader("the leader was lost before it answered") from None
            raise CommitUnknown("the leader was lost before it answered") from None

    # ---------------------------------------------------------------- WebSockets

    async def _talk(self, leader: str, scope: Scope, receive: Receive, send: Send) -> None:
        """NotLeader: the leader cannot be reached."""
        from websockets.asyncio.client import connect
        from websockets.exceptions import WebSocketException
        await receive()                                      # the websocket.connect message
        address, headers = urlsplit(leader), dict(scope["headers"])
        is_sealed = address.scheme == "https"
        tls: dict[str, Any] = {
            "ssl": self._trusting(), "server_hostname": address.hostname} if is_sealed else {}
        query = scope["query_string"].decode("latin-1")
        target = scope["raw_path"].decode("latin-1") + (f"?{query}" if query else "")
        try:
            connection = await asyncio.get_running_loop().run_in_executor(
                None, socket.create_connection, (address.hostname, address.port), CONNECT_S)
            connection.setblocking(False)
            # The host is the one that the client has named: the leader compares it with the page's origin.
            there = await connect(
                f"{'wss' if is_sealed else 'ws'}://{headers.get(b'host', b'localhost').decode('latin-1')}{target}",
                sock=connection, subprotocols=scope["subprotocols"] or None, compression=None, user_agent_header=None,
                additional_headers=[(name.decode("latin-1"), value.decode("latin-1"))
                                    for name, value in [*_passed(scope["headers"]), (PASSED_ON, b"1")]
                                    if name != b"host" and not name.startswith(_OF_HANDSHAKE)],
                max_size=None, **tls)
        except (OSError, TimeoutError, WebSocketException):
            raise NotLeader("the leader does not answer") from None
        async with there:
            await send({"type": "websocket.accept", "subprotocol": there.subprotocol})

            async def forth() -> None:
                while (message := await receive())["type"] == "websocket.receive":
                    text = message.get("text")
                    await there.send(message["bytes"] if text is None else text)

            async def back() -> None:
                async for message in there:
                    await send({"type": "websocket.send", "text" if isinstance(message, str) else "bytes": message})

            ways = [asyncio.ensure_future(way()) for way in (forth, back)]
            try:
                await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for way in ways:
                    way.cancel()
                await asyncio.gather(*ways, return_exceptions=True)
        code = there.protocol.close_code or SERVICE_RESTART
        with suppress(RuntimeError):                         # the client has already left
            await send({"type": "websocket.close", "reason": there.protocol.close_reason or "",
                        "code": SERVICE_RESTART if code in (1005, 1006, 1015) else code})


def _near(scope: Scope) -> float | None:
    """The staleness that a request accepts if it asks to read from this node, by the headers `Phantom-Read: nearest`
    and Phantom-Max-Staleness (seconds). None: it needs the leader."""
    headers = dict(scope["headers"])
    if (scope["type"] != "http" or headers.get(b"phantom-read") != b"nearest" or b"phantom-transaction" in headers
            or not scope["path"].startswith(READABLE)):
        return None
    try:
        return max(0.0, float(headers.get(b"phantom-max-staleness", b"0")))
    except ValueError:
        return 0.0


async def _leader(member: Member) -> str:
    """The leader's URL, which may be this node's. Raises NotLeader if there is no leader."""
    deadline = time.monotonic() + ELECTION_S
    while (url := member.leader_url) is None:
        if time.monotonic() > deadline:
            raise member.elsewhere()
        await asyncio.sleep(PAUSE_S)
    return url


def _passed(headers: Iterable[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower(), value) for name, value in headers if name.lower() not in _OF_CONNECTION]


class _Body:
    """A request's body, whose first BODY_BYTES_KEPT are buffered so that it can be resent."""

    def __init__(self, receive: Receive) -> None:
        self._receive = receive
        self._buffered: list[bytes] = []
        self._is_whole = asyncio.Event()
        self.is_used_up = False                              # an unbuffered part was sent, so it cannot be resent

    async def _next(self) -> bytes:
        message: Message = await self._receive()
        if message["type"] != "http.request" or not message.get("more_body", False):
            self._is_whole.set()
        data: bytes = message.get("body", b"")
        return data

    async def begin(self) -> None:
        size = 0
        while not self._is_whole.is_set() and size < BODY_BYTES_KEPT:
            self._buffered.append(await self._next())
            size += len(self._buffered[-1])

    async def parts(self) -> AsyncIterator[bytes]:
        for part in self._buffered:
            yield part
        while not self._is_whole.is_set():
            self.is_used_up = True
            yield await self._next()

    async def left(self) -> None:
        """Returns when the client has gone."""
        await self._is_whole.wait()
        while (await self._receive())["type"] != "http.disconnect":
            pass

