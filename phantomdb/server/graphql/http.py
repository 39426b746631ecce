"""/graphql, following the GraphQL over HTTP specification.

    POST {"query", "variables"?, "operationName"?, "extensions"?}        GET ?query=...&variables=...    no mutations

    Accept                                    answer
    application/json, */*, none               200 when the request could be read, whatever its outcome
    application/graphql-response+json         200 when something was run, else 400
    text/event-stream                         events `next`, then `complete`: for subscriptions

    POST [request, request, ...]              a list of answers, each as if it had come alone; not as events

The GraphQL frontend writes the bytes of the answer. websocket.py serves WebSockets on the same path.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import RedirectResponse, Response, StreamingResponse
from starlette.routing import BaseRoute, Route, WebSocketRoute
from starlette.websockets import WebSocket

from phantomdb.core.errors import PhantomError
from phantomdb.query.support.budgets import refusal
from phantomdb.query.tables.subscription import Subscription
from phantomdb.server import failures
from phantomdb.server.failures import RequestError, WrongMediaType
from phantomdb.server.graphql.requests import GraphqlRequest, GraphqlRequests, errors_of, was_refused
from phantomdb.server.graphql.websocket import GraphqlSocket
from phantomdb.server.requests.idempotency import RECEIPT
from phantomdb.server.routes.bodies import body_of, decode_typed
from phantomdb.server.routes.declared import Traits
from phantomdb.server.users.tickets import open_ticket

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from phantomdb.frontends.graphql.frontend import GraphqlResult, GraphqlSubscription
    from phantomdb.server.admission.authentication import Caller
    from phantomdb.server.service import Service

PATH = "/graphql"
DECLARED = (
    ("GET", PATH, Traits("any", "reads", admits_users=True)),
    ("POST", PATH, Traits("any", "changes", admits_users=True)),
)
LIST_MAX = 100  # requests in one batch
JOINED_BYTES = 1 << 20  # the answers of a larger batch are sent one by one, to save a copy
KEEP_ALIVE_S = 12.0  # of silence in an event stream; proxies close idle connections after 30 to 60
JSON, RESPONSE, EVENTS = "application/json", "application/graphql-response+json", "text/event-stream"
_UNBUFFERED = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}  # the second is for nginx
_COMPLETE = b"event: complete\ndata:\n\n"
_CONTENT_TYPES = {name: (b"content-type", name.encode()) for name in (JSON, RESPONSE)}
_UNREADABLE = msgspec.DecodeError, msgspec.ValidationError, UnicodeDecodeError, RecursionError
_NO_REQUEST = "this is not a GraphQL over HTTP request"
_MEANT = {"*/*": JSON, "application/*": JSON, JSON: JSON, RESPONSE: RESPONSE, "text/*": EVENTS, EVENTS: EVENTS}


class NotAcceptable(failures.NotAcceptable):
    advice = f"the answer can be {JSON} or {RESPONSE}; a subscription needs {EVENTS} or a WebSocket"


class Malformed(RequestError):
    code, status = "malformed_request", 400


class GraphqlEndpoint:
    """An ASGI application, so that its requests need not pass Starlette's router and wrappers: see first()."""

    def __init__(self, service: Service) -> None:
        self._service, self._requests = service, GraphqlRequests(service)
        self.routes: list[BaseRoute] = [
            route
            for path in (PATH, f"{PATH}/")
            for route in (Route(path, self, methods=["GET", "POST"]), WebSocketRoute(path, self._connect))
        ]

    def first(self, app: ASGIApp) -> ASGIApp:
        """The middleware that matches the first of `routes`, and leaves all other requests to `app`."""

        def matched(scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
            if scope.get("method") != "POST" or scope["path"] != scope.get("root_path", "") + PATH:
                return app(scope, receive, send)
            scope["route"] = self.routes[0]
            return self(scope, receive, send)

        return matched

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request, state, service = Request(scope, receive), scope["state"], self._service
        accept, is_post = state["headers"].get("accept", ""), scope["method"] == "POST"
        if scope["method"] == "GET" and "text/html" in accept and _asks_for_page(request):
            page = RedirectResponse("../graphiql" if scope["path"].endswith("/") else "graphiql", 303)
            await page(scope, receive, send)
            return
        media_type = answer_type(accept)
        try:
            if media_type is None:
                raise NotAcceptable
            state["failed"] = _FAILED[media_type]  # for the errors of middleware
            caller = await service.admit(request)
            operation = await _posted(service, request, caller) if is_post else _in_url(request)
            if isinstance(operation, list):
                response = await self._batch(request, operation)
            else:
                offer = state.get("offer") if is_post else None
                if offer is not None and (slot := self._requests.hash_slot_of(caller, operation)) is not None:
                    offer(slot, False)  # to the relay of a sharded cluster, which raises if another node answers
                if (receipt := RECEIPT.get()) is not None and media_type != EVENTS:
                    receipt.media_type = media_type
                begun = await self._requests.begin(partial(service.run, request), caller, operation, may_change=is_post)
                if media_type != EVENTS and not isinstance(begun, Subscription) and not begun.errors:
                    headers = [(b"content-length", b"%d" % len(begun.json)), _CONTENT_TYPES[media_type]]
                    await send({"type": "http.response.start", "status": 200, "headers": headers})
                    await send({"type": "http.response.body", "body": begun.json})
                    return
                response = self._response(state, caller, begun, media_type)
        except PhantomError as error:
            response = _failed(error, media_type)
        except ClientDisconnect:
            response = Response(status_code=failures.CLIENT_LEFT)
        await response(scope, receive, send)

    def _response(
        self, state: dict[str, Any], caller: Caller, begun: GraphqlResult | GraphqlSubscription, media_type: str
    ) -> Response:
        """For a subscription, a result with errors, or one as an event. Raises NotAcceptable."""
        if isinstance(begun, Subscription):  # events are the one type that can carry it, however little they are liked
            if answer_type(state["headers"].get("accept", ""), (EVENTS,)) != EVENTS:
                begun.close()
                raise NotAcceptable
            state["is_endless"] = True
            return StreamingResponse(_events(self._requests.results(begun, caller)), 200, _UNBUFFERED, EVENTS)
        if begun.errors:
            state["error"] = begun.errors[0].get("extensions", {}).get("code", "error")
        if media_type == EVENTS:  # no stream, so a user's ticket stays
            return Response(_next_event(begun.json) + _COMPLETE, 200, _UNBUFFERED, EVENTS)
        status = 200
        if was_refused(begun):
            status = 405 if _is_mutation_by_get(begun) else 400 if media_type == RESPONSE else 200
        return Response(begun.json, status, {"Allow": "POST"} if status == 405 else None, media_type)

    async def _batch(self, request: Request, operations: list[GraphqlRequest]) -> Response:
        """A list is no GraphQL response, so it has that media type only for a client that accepts no plain JSON."""
        accept = request.headers.get("accept", "")
        media_type = answer_type(accept, (JSON,)) or answer_type(accept, (RESPONSE,))
        if media_type is None:
            raise NotAcceptable(f"the answer to a batch is {JSON}")
        parts: list[bytes] = []
        for operation in operations:
            parts += [b"," if parts else b"[", await self._in_list(request, operation, is_first=not parts)]
            await asyncio.sleep(0)  # brief queries wait for nothing, and a batch of them would hold up other requests
        parts.append(b"]")
        size = sum(map(len, parts))
        if size <= JOINED_BYTES:
            return Response(b"".join(parts), media_type=media_type)
        return StreamingResponse(_each(parts), headers={"Content-Length": str(size)}, media_type=media_type)

    async def _in_list(self, request: Request, operation: GraphqlRequest, *, is_first: bool) -> bytes:
        try:
            if not is_first and (ticket := open_ticket()) is not None:
                ticket.allowance.count_request()
                if ticket.budget.used_bytes > ticket.budget.limit_bytes // 2:  # by the answers so far
                    raise refusal(ticket.budget)
            service = self._service
            begun = await self._requests.begin(partial(service.run, request), service.caller(request), operation)
            if isinstance(begun, Subscription):
                begun.close()
                raise NotAcceptable
        except PhantomError as error:
            return msgspec.json.encode({"errors": errors_of(error)})
        return begun.json

    async def _connect(self, socket: WebSocket) -> None:
        await GraphqlSocket(self._service, self._requests, socket).serve()


def _asks_for_page(request: Request) -> bool:
    """Whether a browser has come without a query, to a server that has pages."""
    return "query" not in request.query_params and "has_no_pages" not in request.scope["state"]


async def _each(parts: list[bytes]) -> AsyncIterator[bytes]:
    for part in parts:
        yield part


def _is_mutation_by_get(result: GraphqlResult) -> bool:
    return any(error["extensions"]["code"] == "mutation_refused" for error in result.errors or ())


def _failed(error: PhantomError, media_type: str | None) -> Response:
    """The response to an error of the request or of the server, in the form that GraphQL clients expect."""
    answer = failures.answer(error)  # for status and headers
    body = msgspec.json.encode({"errors": errors_of(error)})
    more = {name: answer.headers[name] for name in ("retry-after", "www-authenticate") if name in answer.headers}
    return Response(body, answer.status_code, more, RESPONSE if media_type == RESPONSE else JSON)


_FAILED = {name: partial(_failed, media_type=name) for name in (JSON, RESPONSE, EVENTS)}


def _in_url(request: Request) -> GraphqlRequest:
    """Raises Malformed."""
    try:
        parameters: dict[str, Any] = {name: value for name, value in request.query_params.items() if value}
        for name in parameters.keys() & {"variables", "extensions"}:
            parameters[name] = decode_typed(_value_decoder, parameters[name].encode())
        return msgspec.convert(parameters, GraphqlRequest)
    except _UNREADABLE as error:
        raise Malformed(f"{_NO_REQUEST}: {error}") from None


async def _posted(service: Service, request: Request, caller: Caller) -> GraphqlRequest | list[GraphqlRequest]:
    """Raises Malformed, WrongMediaType, and the errors of reading the body."""
    if not _is_json(request.scope["state"]["headers"].get("content-type", "")):
        raise WrongMediaType
    text = await body_of(request)
    try:
        return await service.decoded(caller, partial(decode_typed, _decoder, text), len(text))
    except _UNREADABLE as error:
        raise Malformed(f"{_NO_REQUEST}: {error}") from None


@lru_cache(64)
def _is_json(content_type: str) -> bool:
    media_type, _, parameter = content_type.lower().partition(";")
    charset = parameter.strip().removeprefix("charset=").strip('"')
    return media_type.strip() == JSON and charset in ("", "utf-8", "utf8")


_value_decoder = msgspec.json.Decoder()
_decoder = msgspec.json.Decoder(
    GraphqlRequest | Annotated[list[GraphqlRequest], msgspec.Meta(min_length=1, max_length=LIST_MAX)]
)


@lru_cache(64)
def answer_type(accept: str, offered: tuple[str, ...] = (JSON, RESPONSE, EVENTS)) -> str | None:
    """The media type that an Accept header prefers, the first among equals; None if it accepts none that is offered."""
    if not accept.strip():
        return JSON
    best, media_type = 0.0, None
    for item in accept.lower().split(","):
        name, *parameters = [part.strip() for part in item.split(";")]
        quality = next((part[2:] for part in parameters if part.startswith("q=")), "1")
        try:
            if _MEANT.get(name) in offered and float(quality) > best:
                best, media_type = float(quality), _MEANT[name]
        except ValueError:
            continue
    return media_type


async def _events(results: AsyncGenerator[GraphqlResult, None]) -> AsyncIterator[bytes]:
    """A comment keeps a quiet stream open."""
    waiting = asyncio.ensure_future(anext(results, None))
    try:
        while True:
            if not (await asyncio.wait((waiting,), timeout=KEEP_ALIVE_S))[0]:
                yield b":\n\n"
            elif (result := waiting.result()) is None:
                break
            else:
                yield _next_event(result.json)
                waiting = asyncio.ensure_future(anext(results, None))
    except PhantomError as error:
        yield _next_event(msgspec.json.encode({"errors": errors_of(error)}))
    finally:
        if not waiting.cancel():  # otherwise the cancellation ends the generator
            await results.aclose()
    yield _COMPLETE


def _next_event(json: bytes) -> bytes:
    """Our JSON has no line breaks, so each result is one line of data."""
    return b"event: next\ndata: %b\n\n" % json
