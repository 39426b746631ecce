"""The routes of an App: any ASGI application, mounted beside the server's own routes.

    Guard --+-- a path that begins like one of the server's --> Relay --> the server's routes
            '-- all others --> AppRoutes: admitted, limited --> the application --> RouteSession --> Service.run_for()

A route runs where it is asked, and only once: it may have any effect, so it is neither relayed nor sent again. It is
open to everybody. A request that has no caller has the limits of an anonymous user, and no session but the admin's.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, asynccontextmanager
from types import SimpleNamespace
from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown, InvalidArgument, PhantomError
from phantomdb.server import failures
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.apps import NOT_STARTED
from phantomdb.server.callers import ADDRESS
from phantomdb.server.guard import CLIENT, EXPOSED
from phantomdb.server.route_session import SCOPE_KEY, Admitted
from phantomdb.server.routes.databases import PREFIX
from phantomdb.server.users.tickets import TICKET
from phantomdb.server.users.user import anonymous

if TYPE_CHECKING:
    from starlette.routing import BaseRoute
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

    from phantomdb.server.service import Service

_NOTES = CLIENT.encode(), EXPOSED.encode()  # signed with the cluster's secret, and a route may echo its headers
_MISTAKES = 400, 422, 500  # the statuses of errors that are the route's, and so nothing for its client to read
TRY_AGAIN = 1013  # closes a WebSocket
log = logging.getLogger("phantomdb.app")


def _first_segment(path: str) -> str:
    return path.lstrip("/").partition("/")[0]


class AppRoutes:
    """`app` in one process, beside the server's `own` routes."""

    def __init__(self, app: ASGIApp, service: Service, own: Iterable[BaseRoute]) -> None:
        self._app, self._service = app, service
        self._reserved = {_first_segment(path) for path in (PREFIX, *(getattr(one, "path", "") for one in own))}
        self._state: dict[str, object] = {}  # of the lifespan
        if service.login is not None:
            service.login.is_of_app = self.has
        paths = [path for one in getattr(app, "routes", ()) if (path := getattr(one, "path", ""))]
        if hidden := [path for path in paths if _first_segment(path) in self._reserved]:
            log.warning("the server's own routes hide these of the App, so give them other paths: %s", " ".join(hidden))

    def has(self, scope: Scope) -> bool:
        path, root = scope["path"], scope.get("root_path", "")
        return (
            _first_segment(path.removeprefix(root) if f"{path}/".startswith(f"{root}/") else path) not in self._reserved
        )

    @asynccontextmanager
    async def lifespan(self) -> AsyncIterator[None]:
        """That of the application, if it has one. Raises InvalidArgument if it fails to start."""
        from uvicorn import Config
        from uvicorn.lifespan.on import LifespanOn

        async def logged(scope: Scope, receive: Receive, send: Send) -> None:
            try:
                await self._app(scope, receive, send)
            except Exception:
                if lifespan.startup_failed or lifespan.shutdown_failed:  # else it has no lifespan
                    log.exception("the lifespan of the App's routes has failed")
                raise

        lifespan = LifespanOn(Config(logged, log_config=None, interface="asgi3", proxy_headers=False))
        await lifespan.startup()
        if lifespan.should_exit:
            raise InvalidArgument(NOT_STARTED)
        self._state = lifespan.state
        try:
            yield
        finally:
            await lifespan.shutdown()

    def before(self, server: ASGIApp) -> ASGIApp:
        """The middleware that leaves only its own paths to `server`."""
        return lambda scope, receive, send: (
            self._serve if scope["type"] != "lifespan" and self.has(scope) else server
        )(scope, receive, send)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        inner = {name: value for name, value in scope.items() if name != "app"}
        inner |= {"state": dict(self._state), "headers": [one for one in scope["headers"] if one[0] not in _NOTES]}
        answer = _Answer(scope, receive, send, self._service.limits.request_timeout_s)
        try:
            with ExitStack() as held:
                inner[SCOPE_KEY] = await self._admit(scope, held)
                await answer.run(self._app, inner)
        except PhantomError as error:
            if answer.has_begun or failures.status_of(error) in _MISTAKES:
                raise
            await answer.refuse(error)
        finally:
            scope["route"] = SimpleNamespace(path=getattr(inner.get("route"), "path", "") or "app")  # for the metrics
            await answer.release()

    async def _admit(self, scope: Scope, held: ExitStack) -> Admitted:
        """Counts the request against the limits of its sender. Raises RateLimited, Overloaded and TooLarge."""
        service, state = self._service, scope["state"]
        service.require_open()
        sender = caller = state["caller"]
        if not isinstance(caller, Caller):
            if caller.retry:
                raise caller
            sender = Caller("anonymous", "", None, anonymous("", ADDRESS.get())._replace(claims="{}"))
        if sender is not caller or scope["type"] == "websocket":  # the Guard has taken the place of all others
            held.callback(service.limits.connections.take(sender.is_reader).release)
        if scope["type"] == "websocket":
            held.callback(service.hold(sender, "WebSockets", service.options.user_subscriptions))
        if (ticket := await service.ticket(sender)) is not None and scope["type"] == "websocket":
            ticket.close()
        state["ticket"] = ticket
        TICKET.set(ticket)
        length = state["headers"].get("content-length", "")
        if length.isdecimal() and int(length) > (most := service.limits.message_bytes):
            raise failures.TooLarge(f"the body of a request may have at most {most:,} bytes")
        return Admitted(service, caller, sender)


class _Answer:
    """Passes on the messages of one request. Its answer must begin within `timeout_s` of the last piece of its body.

    A framework answers an exception with 500, and then raises it again. So such an answer is held back until the
    application has returned: the exception may be a refusal, which has a status of its own."""

    def __init__(self, scope: Scope, receive: Receive, send: Send, timeout_s: float) -> None:
        self._scope, self._receive, self._send, self._timeout_s = scope, receive, send, timeout_s
        self._limit = asyncio.timeout(timeout_s)
        self._held: list[Message] = []
        self.has_begun = False

    async def run(self, app: ASGIApp, scope: Scope) -> None:
        try:
            async with self._limit:
                await app(scope, self._received, self._sent)
        except Exception:
            if self._held:  # uvicorn ends the connection after an exception, so the client must not use it again
                self._held[0]["headers"].append((b"connection", b"close"))
            if not self._limit.expired():
                raise
            raise CommitUnknown(
                f"the route has not answered within {self._timeout_s:g} s; what it has changed may be committed"
            ) from None

    async def _received(self) -> Message:
        message = await self._receive()
        if message["type"] == "http.request" and not (self.has_begun or self._limit.expired()):
            self._limit.reschedule(asyncio.get_running_loop().time() + self._timeout_s)
        return message

    async def _sent(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            message = {**message, "headers": (headers := list(message.get("headers", ())))}
            self._scope["state"]["is_endless"] = any(value.startswith(b"text/event-stream") for _, value in headers)
        if message.get("status") == 500 or (self._held and not message.get("more_body")):
            self._held.append(message)
            return
        if not (self.has_begun or self._limit.expired()):
            self._limit.reschedule(None)
        self.has_begun = True
        await self.release()
        await self._send(message)

    async def release(self) -> None:
        while self._held:
            await self._send(self._held.pop(0))

    async def refuse(self, error: PhantomError) -> None:
        self._held.clear()
        if self._scope["type"] == "websocket":
            await self._send({"type": "websocket.close", "code": TRY_AGAIN})
        else:
            await failures.answer(error)(self._scope, self._receive, self._send)
