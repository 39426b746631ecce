"""Errors of documents: each is both PyMongo's exception and ours, with MongoDB's number and name.

Programs with PyMongo test `error.code`, which is MongoDB's number; `phantom_code` is our own stable code. `code_name`
is MongoDB's name of the number, `details` the answer that a server would have sent."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, ClassVar, ParamSpec, TypeVar

from pymongo import errors as _pymongo

from phantomdb.plugin import PhantomError


class DocumentError(PhantomError, _pymongo.OperationFailure):
    """Base of all errors that a document call causes, not the storage."""

    number: ClassVar[int] = 8
    code_name: ClassVar[str] = "UnknownError"
    phantom_code: ClassVar[str] = "document_error"
    advice = "the call cannot be carried out"

    def __init__(self, message: str | None = None, details: dict[str, Any] | None = None) -> None:
        text = message or self.advice
        _pymongo.OperationFailure.__init__(
            self,
            text,
            self.number,
            details or {"ok": 0.0, "errmsg": text, "code": self.number, "codeName": self.code_name},
        )
        self.path = self.offset = self.errno = None

    @property
    def code(self) -> int:  # type: ignore[override]
        """MongoDB's number."""
        return self.number


class WriteFailure(DocumentError, _pymongo.WriteError):
    """Base of errors that PyMongo calls write errors."""


class BadValue(WriteFailure):
    number, code_name, phantom_code = 2, "BadValue", "document_bad_value"


class FailedToParse(WriteFailure):
    number, code_name, phantom_code = 9, "FailedToParse", "document_failed_to_parse"


class TypeMismatch(WriteFailure):
    number, code_name, phantom_code = 14, "TypeMismatch", "document_type_mismatch"


class PathNotViable(WriteFailure):
    """A path leads through a value that has no fields."""

    number, code_name, phantom_code = 28, "PathNotViable", "document_path_not_viable"


class ConflictingUpdateOperators(WriteFailure):
    number, code_name, phantom_code = 40, "ConflictingUpdateOperators", "document_conflicting_update"


class DollarPrefixedFieldName(WriteFailure):
    number, code_name, phantom_code = 52, "DollarPrefixedFieldName", "document_dollar_name"


class InvalidIdField(WriteFailure):
    number, code_name, phantom_code = 53, "InvalidIdField", "document_invalid_id"


class NotSingleValueField(WriteFailure):
    number, code_name, phantom_code = 54, "NotSingleValueField", "document_not_single_value"


class EmptyFieldName(WriteFailure):
    number, code_name, phantom_code = 56, "EmptyFieldName", "document_empty_name"


class ShardKeyNotFound(WriteFailure):
    number, code_name, phantom_code = 61, "ShardKeyNotFound", "document_shard_key"


class ImmutableField(WriteFailure):
    number, code_name, phantom_code = 66, "ImmutableField", "document_immutable_field"


class InvalidOptions(DocumentError):
    number, code_name, phantom_code = 72, "InvalidOptions", "document_invalid_options"


class DocumentValidationFailure(WriteFailure):
    number, code_name, phantom_code = 121, "DocumentValidationFailure", "document_validation"
    advice = "Document failed validation"


class CommandNotSupported(WriteFailure):
    """A feature of MongoDB that PhantomDB does not have; the text names it."""

    number, code_name, phantom_code = 115, "CommandNotSupported", "document_not_supported"


class Overflow(WriteFailure):
    number, code_name, phantom_code = 15, "Overflow", "document_overflow"


class DocumentTooLarge(WriteFailure):
    number, code_name, phantom_code = 10334, "BSONObjectTooLarge", "document_too_large"


class ExceededMemoryLimit(DocumentError):
    number, code_name, phantom_code = 146, "ExceededMemoryLimit", "document_memory_limit"


class ConversionFailure(WriteFailure):
    number, code_name, phantom_code = 241, "ConversionFailure", "document_conversion"


class InvalidPipelineOperator(WriteFailure):
    number, code_name, phantom_code = 168, "InvalidPipelineOperator", "document_unknown_operator"


class InvalidRegex(WriteFailure):
    """A regular expression that cannot be read."""

    number, code_name, phantom_code = 51091, "Location51091", "document_invalid_regex"


class ExpressionError(WriteFailure):
    """An expression or stage got a wrong argument. MongoDB has a number for each case."""

    code_name, phantom_code = "Location", "document_expression"

    def __init__(self, number: int, message: str) -> None:
        self.number = number  # type: ignore[misc]
        self.code_name = f"Location{number}"  # type: ignore[misc]
        super().__init__(message)


class DuplicateKey(WriteFailure, _pymongo.DuplicateKeyError):
    number, code_name, phantom_code = 11000, "DuplicateKey", "document_duplicate_key"
    advice = "E11000 duplicate key error"


class NamespaceNotFound(DocumentError):
    number, code_name, phantom_code = 26, "NamespaceNotFound", "document_no_collection"


class NamespaceExists(DocumentError, _pymongo.CollectionInvalid):
    number, code_name, phantom_code = 48, "NamespaceExists", "document_collection_exists"


class UnknownField(WriteFailure):
    """A document for a SQL table has a field that is not a column."""

    number, code_name, phantom_code = 121, "DocumentValidationFailure", "document_unknown_field"


class ConstraintFailure(WriteFailure):
    """A document breaks a constraint of a SQL table; `__cause__` is the error as SQL has it."""

    number, code_name, phantom_code = 121, "DocumentValidationFailure", "document_constraint"


class IndexNotFound(DocumentError):
    number, code_name, phantom_code = 27, "IndexNotFound", "document_no_index"


class CannotCreateIndex(DocumentError):
    number, code_name, phantom_code = 67, "CannotCreateIndex", "document_cannot_index"


class IndexAlreadyExists(DocumentError):
    number, code_name, phantom_code = 68, "IndexAlreadyExists", "document_index_exists"


class IndexOptionsConflict(DocumentError):
    number, code_name, phantom_code = 85, "IndexOptionsConflict", "document_index_options"


class IndexKeySpecsConflict(DocumentError):
    number, code_name, phantom_code = 86, "IndexKeySpecsConflict", "document_index_keys"


class InvalidResumeToken(DocumentError):
    number, code_name, phantom_code = 260, "InvalidResumeToken", "document_resume_token"


class AmbiguousIndexKeyPattern(DocumentError):
    number, code_name, phantom_code = 181, "AmbiguousIndexKeyPattern", "document_index_ambiguous"


class CannotConvertIndexToUnique(DocumentError):
    number, code_name, phantom_code = 359, "CannotConvertIndexToUnique", "document_index_duplicates"
    advice = "Cannot convert the index to unique; remove the duplicates first"


class InvalidNamespace(DocumentError):
    number, code_name, phantom_code = 73, "InvalidNamespace", "document_invalid_namespace"


class CommandNotSupportedOnView(WriteFailure):
    number, code_name, phantom_code = 166, "CommandNotSupportedOnView", "document_is_view"
    advice = "a view can only be read"


class OptionNotSupportedOnView(DocumentError):
    number, code_name, phantom_code = 167, "OptionNotSupportedOnView", "document_view_option"


class GraphContainsCycle(DocumentError):
    number, code_name, phantom_code = 5, "GraphContainsCycle", "document_view_cycle"


class ViewDepthLimitExceeded(DocumentError):
    number, code_name, phantom_code = 165, "ViewDepthLimitExceeded", "document_view_depth"
    advice = "View depth too deep or view cycle detected. Maximum depth is 20"


class CappedPositionLost(DocumentError):
    number, code_name, phantom_code = 136, "CappedPositionLost", "document_position_lost"
    advice = "the capped collection has removed documents that this tailable cursor had not read yet; open a new one"


class QueryPlanKilled(DocumentError):
    number, code_name, phantom_code = 175, "QueryPlanKilled", "document_cursor_killed"


class OperationNotSupportedInTransaction(DocumentError):
    number, code_name, phantom_code = 263, "OperationNotSupportedInTransaction", "document_not_in_transaction"


class MaxTimeMSExpired(DocumentError, _pymongo.ExecutionTimeout):
    number, code_name, phantom_code = 50, "MaxTimeMSExpired", "document_max_time"
    advice = "operation exceeded time limit"


P = ParamSpec("P")
T = TypeVar("T")


def invalid_text(error: UnicodeEncodeError) -> BadValue:
    """Returns the error for a str with half a surrogate pair, which UTF-8 cannot encode."""
    near = error.object[max(0, error.start - 20) : error.end + 20]
    return BadValue(f"half a surrogate pair is not a character; remove it from the text {near!a:.200}")


def check_text(text: str) -> None:
    """Raises BadValue if UTF-8 cannot encode the text. It is for texts that are encoded only later, or only for some
    documents."""
    try:
        text.encode()
    except UnicodeEncodeError as error:
        raise invalid_text(error) from None


def of_some_depth(function: Callable[P, T]) -> Callable[P, T]:
    """Decorates a function that reads nested input: BadValue if it is too deep, or as by invalid_text()."""

    @wraps(function)
    def limited(*arguments: P.args, **named: P.kwargs) -> T:
        try:
            return function(*arguments, **named)
        except RecursionError:
            raise BadValue("this is nested too deep") from None
        except UnicodeEncodeError as error:
            raise invalid_text(error) from None

    return limited
