"""Errors as answers: MongoDB's codes, and the labels by which drivers decide what to repeat."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bson.errors import BSONError
from pymongo.errors import BulkWriteError, OperationFailure, PyMongoError

from phantomdb.frontends.document.errors import DocumentError
from phantomdb.plugin import (
    CommitUnknown,
    DatabaseClosed,
    FeedLost,
    InsufficientPrivilege,
    LimitExceeded,
    NotLeader,
    RetryableConflict,
    StatementCancelled,
    StatementTimeout,
)

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Command

# MongoDB's code and name for errors that are not DocumentErrors.
_NUMBERS: tuple[tuple[type[Exception], int, str], ...] = (
    (NotLeader, 10107, "NotWritablePrimary"),
    (CommitUnknown, 11602, "InterruptedDueToReplStateChange"),
    (RetryableConflict, 112, "WriteConflict"),
    (StatementTimeout, 50, "MaxTimeMSExpired"),
    (StatementCancelled, 11601, "Interrupted"),
    (InsufficientPrivilege, 13, "Unauthorized"),
    (DatabaseClosed, 91, "ShutdownInProgress"),
    (LimitExceeded, 257, "TransactionTooLarge"),
    (RecursionError, 15, "Overflow"),
    (TypeError, 14, "TypeMismatch"),
    (ValueError, 2, "BadValue"),
    (PyMongoError, 2, "BadValue"),
    (BSONError, 22, "InvalidBSON"),
)
# The same for the server's refusals, by their codes.
_REFUSALS = {
    "unauthorized": (13, "Unauthorized"),
    "forbidden": (13, "Unauthorized"),
    "overloaded": (365, "TemporarilyUnavailable"),
}
_ELSEWHERE = (NotLeader, CommitUnknown, DatabaseClosed)  # another node may answer, or this one later


class CommandNotFound(DocumentError):
    number, code_name, phantom_code = 59, "CommandNotFound", "document_no_command"


class AuthenticationFailed(DocumentError):
    number, code_name, phantom_code = 18, "AuthenticationFailed", "document_not_authenticated"


class CursorNotFound(DocumentError):
    number, code_name, phantom_code = 43, "CursorNotFound", "document_no_cursor"


class NoSuchTransaction(DocumentError):
    number, code_name, phantom_code = 251, "NoSuchTransaction", "document_no_transaction"


class TransactionCommitted(DocumentError):
    number, code_name, phantom_code = 256, "TransactionCommitted", "document_transaction_committed"


class TransactionTooOld(DocumentError):
    number, code_name, phantom_code = 225, "TransactionTooOld", "document_transaction_too_old"


class ConflictingOperationInProgress(DocumentError):
    number, code_name, phantom_code = 117, "ConflictingOperationInProgress", "document_number_in_use"


class IncompleteTransactionHistory(DocumentError):
    number, code_name, phantom_code = 217, "IncompleteTransactionHistory", "document_answer_lost"
    advice = (
        "this write was committed in parts before its answer was lost: all or some of it has taken effect, so "
        "read what is there"
    )


class UnsatisfiableWriteConcern(DocumentError):
    number, code_name, phantom_code = 100, "UnsatisfiableWriteConcern", "document_write_concern"


def failure(error: BaseException, command: Command | None = None) -> Document:
    """The answer to a command that has failed."""
    reply: Document = {"ok": 0.0, "errmsg": str(error).partition(", full error: ")[0]}
    if isinstance(error, OperationFailure) and not isinstance(error, BulkWriteError):
        reply |= {"code": error.code or 8, "codeName": getattr(error, "code_name", "UnknownError")}
        reply |= {
            name: value
            for name, value in (error.details or {}).items()
            if name in ("keyPattern", "keyValue", "errInfo")
        }
    else:
        number, name = _REFUSALS.get(getattr(error, "code", "")) or next(
            ((number, name) for kind, number, name in _NUMBERS if isinstance(error, kind)), (8, "UnknownError")
        )
        reply |= {"code": number, "codeName": name}
    if command is not None and (label := _label(error, command)):
        reply["errorLabels"] = [label]
    return reply


def _label(error: BaseException, command: Command) -> str | None:
    if isinstance(error, _ELSEWHERE):
        if command.is_in_transaction and not command.ends_transaction:
            return "TransientTransactionError"
        if command.number is not None:  # a receipt tells the next node whether it was committed
            return "RetryableWriteError"
    elif command.is_in_transaction and (
        isinstance(error, RetryableConflict | NoSuchTransaction) or getattr(error, "code", None) == "overloaded"
    ):
        return "TransientTransactionError"
    if command.name == "getMore" and isinstance(error, (*_ELSEWHERE, FeedLost)):
        return "ResumableChangeStreamError"
    return None
