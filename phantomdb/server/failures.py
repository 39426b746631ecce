"""Errors as answers: {"error": {"code", "message", "sqlstate"?, "position"?, "detail"?, "hint"?}} and a status.

`code` is the contract, as in the library. The status says who has to act: 400 and 422 mean that the request is wrong,
409 and 503 that it may be retried, 500 that the server has a fault.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec
from starlette.responses import Response

from phantomdb.core.errors import (
    CommitUnknown,
    DatabaseClosed,
    DiskFull,
    GroupUnavailable,
    LimitExceeded,
    NotLeader,
    OutOfMemory,
    PhantomError,
    RetryableConflict,
    WritesStopped,
)
from phantomdb.protocol.errors import AnswerLost, Overloaded, Unauthorized
from phantomdb.query.errors import (
    InsufficientPrivilege,
    LockNotAvailable,
    OutOfQueryMemory,
    QueryError,
    StatementCancelled,
    StatementTimeout,
)

CLIENT_LEFT = 499  # nginx's status for this
RETRY_AFTER_S = 1


class RequestError(PhantomError):
    """The request cannot be carried out, whatever the database says."""

    code: ClassVar[str] = "bad_request"
    status: ClassVar[int] = 400
    advice = "the request is not valid"

    def __init__(self, message: str | None = None, *, hint: str | None = None) -> None:
        super().__init__(message)
        self.hint = hint


class Forbidden(RequestError):
    code, status, advice = "forbidden", 403, "this request is not allowed from this address or origin"


class NotFound(RequestError):
    code, status, advice = "not_found", 404, "there is nothing here"


class NotAllowed(RequestError):
    code, status, advice = "method_not_allowed", 405, "this method is not allowed for this path"


class NotAcceptable(RequestError):
    code, status, advice = "not_acceptable", 406, "none of the media types in Accept is available"


class BodyTimeout(RequestError):
    code, status, advice = "body_timeout", 408, "the body of the request did not come in time"


class TooLarge(RequestError):
    code, status, advice = "too_large", 413, "the body of the request is too large"


class WrongMediaType(RequestError):
    code, status = "wrong_media_type", 415
    advice = "send the body as JSON, with Content-Type: application/json"


class Invalid(RequestError):
    code, status, advice = "invalid_request", 422, "the request does not have the expected form"


class KeyReused(RequestError):
    code, status = "idempotency_key_reused", 422
    advice = "another request has taken effect with this Idempotency-Key; give each request a new one, such as a UUID"


class RateLimited(RequestError):
    """A limit of one user. The request has had no effect."""

    code, status, advice = "rate_limited", 429, "this user asks for too much"

    def __init__(self, message: str | None = None, wait_s: float = RETRY_AFTER_S) -> None:
        super().__init__(message)
        self.retry_after_s = math.ceil(wait_s)


# The first match counts.
_STATUSES: tuple[tuple[type[PhantomError], int], ...] = (
    (CommitUnknown, 504),
    (InsufficientPrivilege, 403),
    (RetryableConflict, 409),
    (AnswerLost, 409),
    (LockNotAvailable, 409),
    (StatementTimeout, 504),
    (StatementCancelled, 503),
    (Unauthorized, 401),
    (Overloaded, 503),
    (LimitExceeded, 422),
    (OutOfQueryMemory, 422),
    (DiskFull, 503),
    (WritesStopped, 503),
    (DatabaseClosed, 503),
    (OutOfMemory, 503),
    (NotLeader, 503),
    (GroupUnavailable, 503),
)


def status_of(error: PhantomError) -> int:
    """422 for values that cannot be stored or computed, 400 for a statement that cannot be run."""
    if isinstance(error, RequestError):
        return error.status
    for kind, status in _STATUSES:
        if isinstance(error, kind):
            return status
    if isinstance(error, QueryError):
        return 422 if error.sqlstate[:2] in ("21", "22", "23") else 400
    return 422 if hasattr(error, "phantom_code") else 400 if isinstance(error, ValueError) else 500


def code_of(error: PhantomError) -> str:
    """Our stable code. A document error keeps it in `phantom_code`, because its `code` is MongoDB's number."""
    return str(getattr(error, "phantom_code", error.code))


def described(error: PhantomError) -> dict[str, Any]:
    """The value of "error" in an answer."""
    details = getattr(error, "details", None)  # PyMongo's errors repeat them in their text
    message = details.get("errmsg") if isinstance(details, dict) else None
    description: dict[str, object] = {"code": code_of(error), "message": message or str(error)}
    if isinstance(error, QueryError):
        description |= {"sqlstate": error.sqlstate, "position": error.position, "detail": error.detail}
    elif isinstance(error, RequestError):
        description["hint"] = error.hint
    if isinstance(error, NotLeader) and error.url:
        description |= {"leader": error.url, "hint": "send the request there"}
    elif error.retry:
        description["hint"] = "the same request may succeed when it is sent again"
    return {
        name: encodable(value) if isinstance(value, str) else value
        for name, value in description.items()
        if value is not None
    }


def encodable(text: str) -> str:
    """Replaces lone surrogates, which an error may quote from JSON and UTF-8 cannot encode."""
    return text.encode(errors="replace").decode()


def answer(error: PhantomError, headers: Mapping[str, str] | None = None) -> Response:
    status = status_of(error)
    more = dict(headers or {})
    if status == 503:
        more["Retry-After"] = str(RETRY_AFTER_S)
    elif isinstance(error, RateLimited):
        more["Retry-After"] = str(error.retry_after_s)
    elif status == 401:
        more["WWW-Authenticate"] = "Bearer"
    return Response(msgspec.json.encode({"error": described(error)}), status, more, "application/json")
