"""GraphQL over a WebSocket: the protocol graphql-transport-ws, many operations at a time on one connection.

    client   connection_init {Authorization?}       subscribe 1 {query}                complete 1
    server                      connection_ack                    next 1  next 1 ...               (no more of 1)

Each operation is a task. It sends one result, waits until the socket has taken it, and computes the next, so at most
one result per operation waits for a slow client. uvicorn's pings detect a client that has vanished. A protocol
violation, the removal of the key or the end of the token closes the connection with the protocol's code for that.
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import aclosing, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec
from starlette.websockets import WebSocket, WebSocketDisconnect

from phantomdb.core.errors import PhantomError
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.tables.subscription import Subscription
from phantomdb.server.admission.client import OK, SLOW_S
from phantomdb.server.callers import run_as
from phantomdb.server.failures import RateLimited, code_of
from phantomdb.server.graphql.requests import GraphqlRequest, GraphqlRequests, errors_of, was_refused
from phantomdb.server.logs import caller_facts
from phantomdb.server.routes.bodies import decode_typed
from phantomdb.server.service import SMALL_BODY_BYTES
from phantomdb.server.users.tickets import TICKET, open_ticket

if TYPE_CHECKING:
    from graphql import GraphQLFormattedError

    from phantomdb.frontends.graphql.frontend import GraphqlResult, GraphqlSubscription
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.service import Service

T = TypeVar("T")
PROTOCOL = "graphql-transport-ws"
INIT_TIMEOUT_S = 10.0
PAUSE_MAX_S = 5.0  # without reading; the answers to uvicorn's pings must still be seen in time
OPERATIONS_MAX = 1000  # at a time, of one connection
CONTROL_BYTES_MAX = 64 << 10  # of a message without its GraphQL request; as for the head of an HTTP request
REASON_BYTES = 120  # a close frame has room for 123

BAD_MESSAGE, NOT_INITIALISED, FORBIDDEN, WRONG_PROTOCOL = 4400, 4401, 4403, 4406
INIT_TOO_LATE, ID_IN_USE, INITIALISED_TWICE, TOO_MANY = 4408, 4409, 4429, 4429
TOO_LARGE, TRY_AGAIN = 1009, 1013
log = logging.getLogger("phantomdb.server")


_NULL = msgspec.Raw(b"null")


class _Message(msgspec.Struct, tag_field="type"):
    """Payloads stay text until it is known that they are wanted."""


class Init(_Message, tag="connection_init"):
    payload: msgspec.Raw = _NULL


class Ping(_Message, tag="ping"):
    payload: msgspec.Raw = _NULL


class Pong(_Message, tag="pong"):
    payload: msgspec.Raw = _NULL


class Subscribe(_Message, tag="subscribe"):
    id: str
    payload: msgspec.Raw


class Complete(_Message, tag="complete"):
    id: str


_decoder = msgspec.json.Decoder(Init | Ping | Pong | Subscribe | Complete)
_members_decoder = msgspec.json.Decoder(dict[str, Any] | None)
_request_decoder = msgspec.json.Decoder(GraphqlRequest)


class _Broken(Exception):
    """The client has violated the protocol."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code, self.reason = code, reason


def _decoded(decoder: msgspec.json.Decoder[T], text: bytes | msgspec.Raw) -> T:
    try:
        return decode_typed(decoder, bytes(text)) if isinstance(text, msgspec.Raw) else decoder.decode(text)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise _Broken(BAD_MESSAGE, f"Invalid message received: {error}") from None


def _members(message: Init | Ping | Pong) -> dict[str, object]:
    return _decoded(_members_decoder, message.payload) or {}


class GraphqlSocket:
    def __init__(self, service: Service, requests: GraphqlRequests, socket: WebSocket) -> None:
        self._service, self._requests, self._socket = service, requests, socket
        self._caller: Caller | None = None
        self._expelling: asyncio.Future[None] | None = None
        self._operations: dict[str, asyncio.Task[None]] = {}

    async def serve(self) -> None:
        """Serve the connection until it ends."""
        socket, forget, release, place = self._socket, _nothing, _nothing, None
        is_known = PROTOCOL in socket.scope["subprotocols"]
        await socket.accept(PROTOCOL if is_known else None)
        try:
            if not is_known:
                raise _Broken(WRONG_PROTOCOL, f"Subprotocol not acceptable: it must be {PROTOCOL}")
            self._caller = await self._who(_members(await self._initialised()))
            try:
                release = self._service.hold(self._caller, "WebSockets", self._service.options.user_subscriptions)
                place = self._service.limits.connections.take(self._caller.is_reader)
            except (Overloaded, RateLimited) as error:
                raise _Broken(TRY_AGAIN, str(error)) from None
            forget = self._service.callers.watch(self._caller, self._expel)
            await self._send(b'{"type":"connection_ack"}')
            while True:
                await self._take(await self._receive())
        except WebSocketDisconnect:
            pass
        except _Broken as error:
            await self._end(error.code, error.reason)
        finally:
            forget()
            release()
            if place is not None:
                place.release()
            for task in self._operations.values():
                task.cancel()

    async def _initialised(self) -> Init:
        """The client's connection_init. Pings before it are answered, and gain it no time."""
        try:
            async with asyncio.timeout(INIT_TIMEOUT_S):
                while not isinstance(message := await self._receive(), Init):
                    if not isinstance(message, Ping | Pong):
                        raise _Broken(NOT_INITIALISED, "Unauthorized")
                    await self._take(message)
        except TimeoutError:
            raise _Broken(INIT_TOO_LATE, "Connection initialisation timeout") from None
        return message

    async def _who(self, payload: dict[str, Any]) -> Caller:
        """The key or token is in the message, where browsers can put it, or in the request's headers. Clients of
        Hasura put it into the message's member `headers`. The same holds for the role that an admin runs as."""
        members = {**payload["headers"], **payload} if isinstance(payload.get("headers"), dict) else payload
        headers = {name.lower(): value for name, value in members.items() if isinstance(value, str)}
        for name in ("phantomdb-role", "phantomdb-claims"):  # to pass over one would give the admin's rows
            if any(given.lower() == name and not isinstance(value, str) for given, value in members.items()):
                raise _Broken(BAD_MESSAGE, f"Invalid message received: {name} must be a string")
        if "phantomdb-claims" in headers:  # as HTTP would bring it
            headers["phantomdb-claims"] = headers["phantomdb-claims"].encode().decode("latin-1")
        state = self._socket.state
        try:
            if "authorization" in headers:
                bearer = headers["authorization"].removeprefix("Bearer").strip()
                state.caller = await self._service.callers.by_message(bearer, self._socket.scope)
                headers = {**self._socket.headers, **headers}
            state.caller = run_as(self._service.caller(self._socket), headers)
            return self._service.caller(self._socket)
        except PhantomError as error:
            self._note("login", code_of(error), time.perf_counter())
            raise _Broken(TRY_AGAIN if error.retry else FORBIDDEN, f"Forbidden: {error}") from None

    async def _receive(self) -> object:
        message = await self._socket.receive()
        if message["type"] == "websocket.disconnect":
            raise WebSocketDisconnect(message["code"])
        text = message.get("bytes") or (message.get("text") or "").encode()
        if len(text) > (most := self._service.limits.message_bytes):  # another web server does not know our limit
            raise _Broken(TOO_LARGE, f"A message may have at most {most:,} bytes")
        decoded = _decoded(_decoder, text)
        request_bytes = len(decoded.payload) if isinstance(decoded, Subscribe) else 0
        if len(text) - request_bytes > CONTROL_BYTES_MAX:
            raise _Broken(BAD_MESSAGE, f"Invalid message received: it may have {CONTROL_BYTES_MAX:,} bytes")
        return decoded

    async def _take(self, message: object) -> None:
        match message:
            case Pong():
                _members(message)
            case Ping():
                _members(message)
                await self._send(b'{"type":"pong"}')
            case Init():
                raise _Broken(INITIALISED_TWICE, "Too many initialisation requests")
            case Complete(id=id_):
                if (task := self._operations.pop(id_, None)) is not None:
                    task.cancel()
            case Subscribe(id=id_, payload=payload):
                if id_ in self._operations:
                    raise _Broken(ID_IN_USE, f"Subscriber for {id_[:50]} already exists")
                if len(self._operations) >= OPERATIONS_MAX:
                    raise _Broken(TOO_MANY, f"Too many operations: {OPERATIONS_MAX} at a time")
                if len(payload) <= SMALL_BODY_BYTES:
                    self._operations[id_] = asyncio.create_task(self._run(id_, _decoded(_request_decoder, payload)))
                else:
                    await self._take_large(id_, payload)

    async def _take_large(self, id_: str, payload: msgspec.Raw) -> None:
        """A message cannot be refused before it is read. So the next one is read only when this one has been decoded,
        and when its user may send requests again."""
        assert self._caller is not None
        has_begun = asyncio.Event()
        self._operations[id_] = asyncio.create_task(self._run(id_, payload, has_begun))
        await has_begun.wait()
        if (allowance := self._service.allowance(self._caller)) is not None:
            await asyncio.sleep(min(allowance.refused_s, PAUSE_MAX_S))

    async def _run(
        self, id_: str, request: GraphqlRequest | msgspec.Raw, has_begun: asyncio.Event | None = None
    ) -> None:
        """Run one operation until it ends. `has_begun` is set once a large request has been decoded, or refused."""
        assert self._caller is not None
        head = b'{"id":' + msgspec.json.encode(id_) + b',"type":'
        errors: list[GraphQLFormattedError] | None = None
        try:
            begun = await self._begun(self._caller, request, has_begun or asyncio.Event())
            del request
            if isinstance(begun, Subscription):
                _close_ticket()
            async with aclosing(self._requests.results(begun, self._caller)) as results:
                async for result in results:
                    if was_refused(result):
                        errors = result.errors
                    else:
                        await self._send(head + b'"next","payload":' + result.json + b"}")
        except PhantomError as error:
            if isinstance(error, Unauthorized) and self._caller.user is not None:
                self._expel()  # without an error, so that the client subscribes again
                return
            errors = errors_of(error)
        except _Broken as error:
            await self._end(error.code, error.reason)
            return
        except (WebSocketDisconnect, RuntimeError):  # the socket has closed; _receive() notices that too
            return
        finally:
            _close_ticket()  # a result that the client does not read keeps it
        self._operations.pop(id_, None)  # before the client hears of it: it may use the id again
        with suppress(WebSocketDisconnect, RuntimeError):
            await self._send(
                head
                + (b'"complete"}' if errors is None else b'"error","payload":' + msgspec.json.encode(errors) + b"}")
            )

    async def _begun(
        self, caller: Caller, request: GraphqlRequest | msgspec.Raw, has_begun: asyncio.Event
    ) -> GraphqlResult | GraphqlSubscription:
        """An operation counts as a request until it has its result, or its subscription."""
        started_s, status = time.perf_counter(), StatementCancelled.code
        try:
            self._service.callers.require(caller)
            TICKET.set(await self._service.ticket(caller))
            if isinstance(request, msgspec.Raw):
                decode = partial(_decoded, _request_decoder, request)
                request = await self._service.decoded(caller, decode, len(request))
            has_begun.set()
            begun = await self._requests.begin(partial(self._service.run_for, caller), caller, request)
            errors = None if isinstance(begun, Subscription) else begun.errors
            status = errors[0].get("extensions", {}).get("code", "error") if errors else OK
            return begun
        except PhantomError as error:
            status = code_of(error)
            raise
        finally:
            has_begun.set()
            self._note("/graphql", status, started_s)

    def _note(self, route: str, status: str, started_s: float) -> None:
        duration_s, client = time.perf_counter() - started_s, self._socket.client
        self._service.admission.counters.note(("websocket", route, "", status), duration_s)
        log.log(
            logging.INFO if status != OK or duration_s >= SLOW_S else logging.DEBUG,
            "request",
            extra={
                "facts": {
                    "protocol": "websocket",
                    "route": route,
                    "status": status,
                    "time_ms": round(duration_s * 1000, 3),
                    "client": client and client.host,
                    **caller_facts(self._caller),
                }
            },
        )

    async def _send(self, message: bytes) -> None:
        await self._socket.send({"type": "websocket.send", "text": message.decode()})

    def _expel(self) -> None:
        """The key was removed, or the token has expired."""
        assert self._caller is not None
        reason = (self._caller.user and self._caller.user.refusal) or "the key was removed"
        self._expelling = self._expelling or asyncio.ensure_future(self._end(FORBIDDEN, f"Forbidden: {reason}"))

    async def _end(self, code: int, reason: str) -> None:
        await self._socket.close(code, reason.encode()[:REASON_BYTES].decode(errors="ignore"))


def _close_ticket() -> None:
    if (ticket := open_ticket()) is not None:
        ticket.close()


def _nothing() -> None:
    pass
