"""Errors of the GraphQL frontend, and the form of errors in a response.

    {"message": "...", "locations": [{"line": 1, "column": 3}], "path": ["flights"], "extensions": {"code": "..."}}

Programs rely on `code`, which is that of the PhantomError if there was one. Any exception other than PhantomError and
GraphQLError is a defect of PhantomDB or of a resolver: the log has its text, the response says "internal error" and has
an `id`. So it is with a resolver's wrong statement or result, except that the admin gets the message.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from graphql import FieldNode, GraphQLError, GraphQLFormattedError

from phantomdb.plugin import PhantomError, QueryError, budget_error, is_mistake, report_mistake

from ._ext import NotFinite, NullValue
from .violations import subject_of

if TYPE_CHECKING:
    from .schema.model import Entity

PARSE_FAILED = "GRAPHQL_PARSE_FAILED"
VALIDATION_FAILED = "GRAPHQL_VALIDATION_FAILED"
BAD_USER_INPUT = "BAD_USER_INPUT"
OPERATION_NOT_FOUND = "OPERATION_RESOLUTION_FAILURE"
DOCUMENT_TOO_LARGE = "document_too_large"
INTROSPECTION_DISABLED = "introspection_disabled"
NOT_PERSISTED = "PERSISTED_QUERY_NOT_FOUND"
MUTATION_REFUSED, NOT_SUBSCRIBED = "mutation_refused", "not_subscribed"
INTERNAL = "internal"
OTHER_TYPE = "other_type"  # a document's value does not have the known type of its field

_log = logging.getLogger("phantomdb.graphql")


class RequestError(QueryError):
    """The request is refused before anything runs. `errors`: as the response has them."""

    code = "graphql_request"

    def __init__(self, errors: Sequence[GraphQLError], reason: str) -> None:
        super().__init__(errors[0].message)
        self.reason = reason
        self.errors = [formatted(error, reason) for error in errors]


class UnfitValue(GraphQLError):
    """A value does not fit the annotation of a field in Python: a defect of that code, unlike a document's value of
    another type, which has the same `code`."""

    def __init__(self, message: str) -> None:
        super().__init__(message, extensions={"code": OTHER_TYPE})


def formatted(error: GraphQLError, code: str) -> GraphQLFormattedError:
    """An error in the text or the variables, as the response has it."""
    entry = error.formatted
    entry["extensions"] = {"code": code, **entry.get("extensions", {})}
    return entry


def field_error(
    error: BaseException,
    nodes: Sequence[FieldNode],
    path: Sequence[str | int],
    entities: Iterable[Entity] = (),
    *,
    is_admins: bool = False,
) -> GraphQLFormattedError:
    """An error while a field was run or written, as the response has it. `entities`: those that it may be about."""
    extensions: dict[str, object] = {"code": INTERNAL}
    message, error = "internal error", budget_error(error)
    if isinstance(error, PhantomError):
        message, extensions["code"] = str(error), error.code
        if isinstance(error, QueryError):
            extensions |= {"sqlstate": error.sqlstate, **subject_of(error, entities)}
    elif isinstance(error, GraphQLError):
        message = error.message
        extensions |= {"code": BAD_USER_INPUT, **(error.extensions or {})}
    elif isinstance(error, NullValue):
        message, extensions["code"] = f"Cannot return null for non-nullable field {path[-1]}.", "null_value"
    elif isinstance(error, NotFinite):
        message, extensions["code"] = "Float cannot represent a number that is not finite", "not_finite"
    if _is_defect(error, extensions["code"]):
        what = f"the field {'.'.join(map(str, path))}" if path else "an operation"
        named = message if isinstance(error, GraphQLError) else ""
        if not is_admins:
            message, extensions = "internal error", {"code": INTERNAL}
        extensions["id"] = report_mistake(_log, what, error, named)
    entry = GraphQLError(message, nodes or None, path=list(path) or None).formatted
    entry["extensions"] = extensions
    return entry


def _is_defect(error: BaseException, code: object) -> bool:
    if isinstance(error, PhantomError):
        return is_mistake(error)
    if isinstance(error, GraphQLError):
        return isinstance(error, UnfitValue)
    return code == INTERNAL
