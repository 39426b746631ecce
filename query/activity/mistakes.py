"""Error masking: a mistake in a program's code goes to the log, and the client gets only an id that finds it there.

An error is no mistake if the program raises it itself, or if the data or the moment cause it: a broken constraint, a
policy, a value out of range, a conflict. Clients can act on these.
"""

from __future__ import annotations

import logging
import secrets

from phantomdb.core.errors import InvalidArgument, PhantomError, TransactionClosed
from phantomdb.query.activity.places import is_programs, raising_module, raising_place
from phantomdb.query.errors import (
    GraphqlFailed,
    InsufficientPrivilege,
    PythonFunctionFailed,
    QueryError,
    RaisedException,
    SyntaxFailure,
)

# Classes of SQLSTATE, by PostgreSQL's appendix A: the statement itself is wrong, or is wrong where it stands.
_WRONG_STATEMENTS = "0A", "21", "25", "26", "2D", "2F", "34", "39", "3B", "3D", "3F", "42"
_WRONG_OPERATIONS = "GRAPHQL_PARSE_FAILED", "GRAPHQL_VALIDATION_FAILED", "OPERATION_RESOLUTION_FAILURE", "internal"


def is_mistake(error: PhantomError) -> bool:
    """Whether an error of the database says that a program's code is wrong."""
    if isinstance(error, PythonFunctionFailed):
        return True
    if isinstance(error, InsufficientPrivilege | RaisedException) or is_programs(raising_module(error)):
        return False
    if isinstance(error, GraphqlFailed):
        extensions = [part for one in error.errors if isinstance(part := one.get("extensions"), dict)]
        return any("id" in one or one.get("code") in _WRONG_OPERATIONS for one in extensions)
    if isinstance(error, QueryError):
        is_wrong = error.sqlstate.startswith(_WRONG_STATEMENTS)
    else:
        is_wrong = isinstance(error, InvalidArgument | TransactionClosed)
    is_of_result = raising_module(error).startswith("phantomdb.query.python_functions.")  # the function has returned
    return is_wrong and (is_of_result or bool(raising_place(error)))


def masked(log: logging.Logger, what: str, error: PhantomError) -> PhantomError:
    """Returns what a role other than the admin gets for an error of the Python function `what`."""
    if _id_of(error) or not is_mistake(error):
        return error
    number = report_mistake(log, what, error)
    failure = PythonFunctionFailed(f"internal error; the log has it as {number}")
    failure.id = number
    failure.__cause__ = error.__cause__ if isinstance(error, PythonFunctionFailed) else error  # it reaches no client
    return failure


def _id_of(error: BaseException) -> str:
    return error.id if isinstance(error, PythonFunctionFailed) else ""


def report_mistake(log: logging.Logger, what: str, error: BaseException, message: str = "") -> str:
    """Logs that `what` has failed, and returns the id for the client. The facts have a message only if it names things
    and quotes no value: the given one, or that of a statement with a wrong name or type."""
    if known := _id_of(error):
        return known
    if isinstance(error, QueryError) and error.sqlstate.startswith("42") and not isinstance(error, SyntaxFailure):
        message = str(error)
    cause = error.__cause__ if isinstance(error, PythonFunctionFailed) else None
    facts = {"id": secrets.token_hex(8), "line": raising_place(cause or error), "message": message}
    # A server logs the first line and the facts; a program's own handler shows both lines and no facts.
    log.error(
        "%s has failed\nid %s%s",
        what,
        facts["id"],
        facts["line"] and f", at {facts['line']}",
        exc_info=error,
        extra={"facts": {name: value for name, value in facts.items() if value}},
    )
    return facts["id"]
