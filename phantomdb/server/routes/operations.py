"""The server's routes as a table: each operation declares its input and output by types.

HttpOperation("POST", "/sql", handler, summary, traits, body=Statement, answer=Rows)
    |                                               |
    |                                               '--> checked by msgspec first; Invalid says where
    '--> a route, and a part of /openapi.json (openapi.py)
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, TypeVar

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from phantomdb.server.failures import Invalid, NotFound, RequestError, WrongMediaType
from phantomdb.server.routes.bodies import body_of, decode_typed

if TYPE_CHECKING:
    from phantomdb.server.routes.declared import Traits
    from phantomdb.server.service import Service

JSON = "application/json"
B = TypeVar("B")


@dataclass(frozen=True, slots=True)
class Call(Generic[B]):
    """One request for an operation. `body`, `path` and `query` have the types that the operation declares."""

    service: Service
    request: Request
    body: B
    path: Any
    query: Any


@dataclass(frozen=True, slots=True)
class HttpOperation:
    """`path_types`, `query`, `body` and `answer` are msgspec Structs, or None. `read` decodes the body instead of
    msgspec. `file_type` is the media type of a body that is a file, which the handler reads itself. `answer_types` are
    the possible media types of the answer."""

    method: str
    path: str
    handle: Callable[[Call[Any]], Awaitable[Response]]
    summary: str
    traits: Traits
    path_types: type | None = None
    query: type | None = None
    body: type | None = None
    read: Callable[[bytearray], Any] | None = None
    file_type: str = ""
    answer: type | None = None
    answer_types: Sequence[str] = (JSON,)
    status: int = 200


def routes(operations: Iterable[HttpOperation]) -> list[Route]:
    """A route for each path. A trailing slash is ignored unless it could be part of a value."""
    by_path: dict[str, dict[str, HttpOperation]] = {}
    for operation in operations:
        by_path.setdefault(operation.path, {})[operation.method] = operation
    return [
        Route(address, _endpoint(methods), methods=[*methods])
        for path, methods in by_path.items()
        for address in ([path] if path.endswith(":path}") else [path, f"{path}/"])
    ]


def _endpoint(operations: dict[str, HttpOperation]) -> Callable[[Request], Awaitable[Response]]:
    readers = {
        method: operation.read or partial(decode_typed, msgspec.json.Decoder(operation.body))
        for method, operation in operations.items()
        if operation.body is not None
    }

    async def handle(request: Request) -> Response:
        method = "GET" if request.method == "HEAD" else request.method
        operation = operations[method]  # Starlette has refused all other methods
        if operation.traits.admits_users or method in readers:
            await request.app.state.service.admit(request)
        path = _converted(request.path_params, operation.path_types, NotFound)
        query = _converted(dict(request.query_params), operation.query, Invalid)
        struct = None if operation.read else operation.body
        body = await read(request, readers[method], struct) if method in readers else None
        return await operation.handle(Call(request.app.state.service, request, body, path, query))

    return handle


def _converted(parameters: dict[str, object], type_: type | None, failure: type[RequestError]) -> object:
    if type_ is None:
        return None
    try:
        return msgspec.convert(parameters, type_, strict=False)
    except msgspec.ValidationError as error:
        raise failure(f"in the URL: {error}") from None


async def read(request: Request, decode: Callable[[bytearray], B], struct: object = None) -> B:
    """Decode the body; an empty one counts as {}. Raises WrongMediaType, RequestError or Invalid."""
    service: Service = request.app.state.service
    text = await body_of(request)
    # Another site's page can send plain text without a CORS preflight, but not JSON.
    if text and request.headers.get("content-type", "").partition(";")[0].strip().lower() != JSON:
        raise WrongMediaType
    try:
        return await service.decoded(service.caller(request), partial(decode, text or bytearray(b"{}")), len(text))
    except msgspec.ValidationError as error:
        raise Invalid(f"{error}{_fields(struct) if 'unknown field' in str(error) else ''}") from None
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise RequestError(f"the body is not JSON: {error}") from None
    except RecursionError:
        raise Invalid("the body is nested too deeply") from None


def _fields(struct: object) -> str:
    """A hint that lists the allowed fields, for a body with an unknown one."""
    names = getattr(struct, "__struct_fields__", ())
    return f"; it may have {', '.join(names)}" if names else ""


def json_response(value: object, status: int = 200) -> Response:
    return Response(msgspec.json.encode(value), status, media_type=JSON)
