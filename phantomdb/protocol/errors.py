"""Errors as messages and back, so that a client raises the same phantomdb and PyMongo exceptions as the server.

{"code": "unique_violation", "message": ..., "sqlstate": "23505", "position": 15, "table": ..., "retry": false}
"""

from __future__ import annotations

import sys
from functools import lru_cache
from importlib import import_module
from typing import Any

from phantomdb.core import errors
from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import NotLeader, PhantomError

__all__ = [
    "AnswerLost",
    "CommitUnknown",
    "ConnectionLost",
    "FileLost",
    "NodeRemoved",
    "NotLeader",
    "NotSendable",
    "NumberTaken",
    "Overloaded",
    "Unauthorized",
    "described",
    "error_of",
]

# An error's fields travel under their own names, whichever it has. These are None where they are not sent.
_FIELDS = ("path", "offset", "errno", "leader")
_FIELDS_OF_SQL = ("position", "table", "column", "constraint", "detail")
# These have other meanings. Document errors have `details`: what a MongoDB server would have answered.
_NO_FIELDS = frozenset(("code", "message", "number", "name", "code_name", "details", "state", "is_placed"))
# Mistakes in arguments are Python's own errors.
_PYTHON: dict[str, type[Exception]] = {
    error.__name__: error
    for error in (
        TypeError,
        ValueError,
        OverflowError,
        NotImplementedError,
        LookupError,
        KeyError,
        IndexError,
        AttributeError,
    )
}
STATE_LOST = (
    "the server was lost, and with it what this session had: temporary tables, locks, cursors or prepared statements"
)


class NotSendable(TypeError):
    """A value of a type that neither SQL nor documents support."""


class CallTooLarge(errors.LimitExceeded):
    """A call does not fit into a message, and was not sent."""


class Unauthorized(PhantomError):
    code, advice = "unauthorized", "a key is needed: phantomdb://KEY@host:port; phantomdb keys add makes one"


class Overloaded(PhantomError):
    """A limit of the server is reached. The call changed nothing."""

    code, retry, sqlstate = "overloaded", True, "53000"
    advice = "too many requests are waiting; try again in a moment"


class ConnectionLost(PhantomError):
    """The call changed nothing."""

    code, retry, sqlstate = "connection_lost", True, "08006"
    advice = "the server has closed the connection, or cannot be reached"


class CommitUnknown(ConnectionLost, errors.CommitUnknown):
    """It is unknown whether a call took effect: the server was lost and did not return in time. Once it is back,
    outcome(id) tells."""

    code, retry, sqlstate = "commit_unknown", False, "08007"
    advice = "db.outcome(error.id) tells whether it was done, once the server is back"
    id = ""


class NumberTaken(PhantomError):
    """Another server has joined a cluster at the same moment."""

    code, advice = "number_taken", "another server has joined under this number: start again with a new folder"


class NodeRemoved(PhantomError):
    """The node that asks is no longer a member of the cluster."""

    code = "node_removed"
    advice = (
        "this node was removed from its cluster, for good: a new, empty folder can join. Unless "
        "tables were sharded, the folder is a database of its own without its file NODE"
    )


class AnswerLost(PhantomError):
    """A call has taken effect, and its answer was lost with the server."""

    code = "answer_lost"
    advice = "the call took effect, wholly or in part, but its answer was lost with the server's process"


class FileLost(PhantomError):
    """A file for COPY or import was lost with its connection, before anything was done with it."""

    code, advice = "file_lost", "this connection has no such file: send it again"


def described(error: BaseException) -> dict[str, Any]:
    """The error as a message for the other side."""
    # PyMongo appends the details to its messages.
    message: dict[str, object] = {"message": str(error).partition(", full error: ")[0]}
    if isinstance(error, PhantomError):
        message |= {"code": getattr(error, "phantom_code", error.code), "retry": error.retry}
        if sqlstate := getattr(error, "sqlstate", None):
            message["sqlstate"] = sqlstate
        message |= {
            name: value
            for name in (*_FIELDS_OF_SQL, *_FIELDS, *vars(error))
            if _is_field(name) and isinstance(value := getattr(error, name, None), str | int | float)
        }
        if number := getattr(error, "number", None):
            message |= {
                "number": number,
                "name": getattr(error, "code_name", ""),
                "details": getattr(error, "details", None),
            }
    elif theirs := [kind for kind in type(error).__mro__ if kind.__module__.startswith(("pymongo.", "bson."))]:
        message |= {"code": f"pymongo.{theirs[0].__name__}", "details": getattr(error, "details", None)}
    else:
        own = type(error).__bases__[-1] if isinstance(error, GiveUp) else type(error)
        builtin = next((name for name, kind in _PYTHON.items() if own is kind), None)
        message["code"] = f"python.{builtin}" if builtin else "internal"
        if not builtin:
            message["message"] = f"{type(error).__name__}: {error}"
    return message


def _is_field(name: str) -> bool:
    return name not in _NO_FIELDS and not name.startswith("_")


def error_of(message: dict[str, Any]) -> Exception:
    """The exception for a server's error message."""
    code, text = message["code"], message["message"]
    if code.startswith("python."):
        return _PYTHON.get(code.removeprefix("python."), ValueError)(text)
    if code.startswith("pymongo."):
        return _of_pymongo(code.removeprefix("pymongo."), text, message.get("details"))
    if "number" in message:
        import_module("phantomdb.frontends.document.errors")
    kind = _classes(len(sys.modules)).get(code, PhantomError)
    new: Any = OSError.__new__ if issubclass(kind, OSError) else Exception.__new__  # MemoryError's refuses subclasses
    error: PhantomError = new(kind)
    if kind is PhantomError:  # a code of a newer server
        error.code = code  # type: ignore[misc]
    if "number" in message:
        from pymongo.errors import OperationFailure

        OperationFailure.__init__(error, text, message["number"], message["details"])  # type: ignore[arg-type]
        if message["number"] != kind.number:  # type: ignore[attr-defined]
            error.number, error.code_name = message["number"], message["name"]  # type: ignore[attr-defined]
    else:
        Exception.__init__(error, text)
    fields = {name: message.get(name) for name in _FIELDS}
    if hasattr(kind, "sqlstate"):
        fields |= dict.fromkeys(_FIELDS_OF_SQL) | {"is_placed": True}
    fields |= {
        name: value
        for name, value in message.items()
        if _is_field(name) and isinstance(getattr(kind, name, None), str | int | None)
    }
    for name, value in fields.items():
        setattr(error, name, value)
    return error


def _of_pymongo(name: str, text: str, details: Any) -> Exception:
    import bson.errors
    import pymongo.errors

    kind = getattr(pymongo.errors, name, getattr(bson.errors, name, None))
    if name == "BulkWriteError" and details is not None:
        return pymongo.errors.BulkWriteError(details)
    return kind(text) if isinstance(kind, type) and issubclass(kind, Exception) else PhantomError(text)


@lru_cache(maxsize=1)
def _classes(_module_count: int) -> dict[str, type[PhantomError]]:
    """All of our errors, by code. A module that is imported later may add some."""

    by_code: dict[str, type[PhantomError]] = {}
    waiting = [PhantomError]
    while waiting:
        kind = waiting.pop()
        code = getattr(kind, "phantom_code", kind.code)
        if (
            isinstance(code, str)
            and not kind.__module__.startswith("phantomdb.server.")
            and (  # HTTP's errors
                code not in by_code or ("code" in vars(kind) and issubclass(kind, by_code[code]))
            )
        ):
            by_code[code] = kind
        waiting += kind.__subclasses__()
    return by_code
