"""Errors of statements: each with its own code and the SQLSTATE (PostgreSQL, appendix A) that clients test.

`position` counts characters of the statement from 1, and is None if unknown. `table`, `column` and `constraint` name
what the error is about; `detail` is a second sentence with the offending values.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from phantomdb.core.errors import PhantomError, RetryableConflict

MESSAGE_CHARACTERS_MAX = 1000


class QueryError(PhantomError):
    """Base of all errors that a statement causes, as opposed to the storage."""

    code: ClassVar[str] = "query_error"
    sqlstate: ClassVar[str] = "42000"
    advice = "the statement cannot be run"

    def __init__(
        self,
        message: str | None = None,
        *,
        position: int | None = None,
        table: str | None = None,
        column: str | None = None,
        constraint: str | None = None,
        detail: str | None = None,
    ) -> None:
        if message is not None and len(message) > MESSAGE_CHARACTERS_MAX:
            message = message[:MESSAGE_CHARACTERS_MAX] + "..."  # it may quote a value or a name of any length
        super().__init__(message)
        self.position, self.table, self.column, self.constraint = position, table, column, constraint
        self.detail = detail
        self.is_placed = False  # whether `position` refers to the whole text


class GraphqlFailed(PhantomError):
    """A GraphQL response has errors. The message is that of the first."""

    code, advice = "graphql_failed", "the GraphQL operation has failed"
    errors_json = "[]"  # a text, so that it reaches a client

    @property
    def errors(self) -> list[dict[str, object]]:
        """All errors, as the response has them."""
        import json

        errors: list[dict[str, object]] = json.loads(self.errors_json)
        return errors

    @staticmethod
    def of(errors: Sequence[Mapping[str, object]]) -> PhantomError:
        """The exception for the errors of a response. After a conflict it is RetryableConflict, which run() retries."""
        import msgspec

        message, extensions = str(errors[0]["message"]), errors[0].get("extensions")
        if isinstance(extensions, dict) and extensions.get("code") == RetryableConflict.code:
            return RetryableConflict(message)
        error = GraphqlFailed(message)
        error.errors_json = msgspec.json.encode(errors).decode()
        return error


class FeatureNotSupported(QueryError):
    code, sqlstate = "feature_not_supported", "0A000"
    advice = "this is not supported; docs/reference/statements.md lists what is"


# ---- the text


class SyntaxFailure(QueryError):
    code, sqlstate, advice = "syntax_error", "42601", "syntax error"


class UndefinedTable(QueryError):
    code, sqlstate = "undefined_table", "42P01"


class UndefinedColumn(QueryError):
    code, sqlstate = "undefined_column", "42703"


class UndefinedFunction(QueryError):
    code, sqlstate = "undefined_function", "42883"


class UndefinedObject(QueryError):
    """A type, index, constraint, sequence, schema, setting or prepared statement that does not exist."""

    code, sqlstate = "undefined_object", "42704"


class UndefinedStatement(UndefinedObject):
    """A prepared statement that does not exist."""

    code, sqlstate = "undefined_statement", "26000"


class UndefinedDatabase(QueryError):
    code, sqlstate = "undefined_database", "3D000"


class TooManyConnections(QueryError):
    """The CONNECTION LIMIT of a role or a database is reached."""

    code, sqlstate = "too_many_connections", "53300"


class UndefinedSchema(QueryError):
    code, sqlstate = "undefined_schema", "3F000"


class UndefinedParameter(QueryError):
    code, sqlstate = "undefined_parameter", "42P02"


class DuplicateSchema(QueryError):
    code, sqlstate = "duplicate_schema", "42P06"


class DuplicateTable(QueryError):
    code, sqlstate = "duplicate_table", "42P07"


class DuplicateColumn(QueryError):
    code, sqlstate = "duplicate_column", "42701"


class DuplicateObject(QueryError):
    code, sqlstate = "duplicate_object", "42710"


class DuplicateStatement(DuplicateObject):
    code, sqlstate = "duplicate_statement", "42P05"


class DuplicateDatabase(DuplicateObject):
    code, sqlstate = "duplicate_database", "42P04"


class UndefinedCursor(QueryError):
    code, sqlstate = "undefined_cursor", "34000"


class DuplicateCursor(QueryError):
    code, sqlstate = "duplicate_cursor", "42P03"


class DuplicateFunction(QueryError):
    code, sqlstate = "duplicate_function", "42723"


class RaisedException(QueryError):
    """RAISE."""

    code, sqlstate = "raise_exception", "P0001"
    hint: str | None = None


class RowNotWanted(RaisedException):
    advice = "a trigger of the table does not let this row be written"


class NoDataFound(QueryError):
    code, sqlstate, advice = "no_data_found", "P0002", "query returned no rows"


class TooManyRows(QueryError):
    code, sqlstate, advice = "too_many_rows", "P0003", "query returned more than one row"


class NoReturn(QueryError):
    code, sqlstate = "function_executed_no_return_statement", "2F005"
    advice = "control reached end of function without RETURN"


class NoActiveHandler(QueryError):
    code, sqlstate = "stacked_diagnostics_accessed_without_active_handler", "0Z002"


class ConstantAssigned(QueryError):
    code, sqlstate = "error_in_assignment", "22005"


class AssertFailure(QueryError):
    code, sqlstate, advice = "assert_failure", "P0004", "assertion failed"


class CaseNotFound(QueryError):
    code, sqlstate, advice = "case_not_found", "20000", "case not found"


class AmbiguousFunction(QueryError):
    code, sqlstate = "ambiguous_function", "42725"


class InvalidFunctionDefinition(QueryError):
    code, sqlstate = "invalid_function_definition", "42P13"


class CheckOptionViolation(QueryError):
    """A row that is written through a view does not satisfy the view's condition."""

    code, sqlstate = "with_check_option_violation", "44000"


class ViewNotUpdatable(QueryError):
    code, sqlstate = "view_not_updatable", "55000"


class InvalidCursorDefinition(QueryError):
    code, sqlstate = "invalid_cursor_definition", "42P11"


class InvalidCursorState(QueryError):
    code, sqlstate = "invalid_cursor_state", "24000"


class CursorNotScrollable(QueryError):
    code, sqlstate = "cursor_not_scrollable", "55000"


class DuplicateAlias(QueryError):
    code, sqlstate = "duplicate_alias", "42712"


class AmbiguousColumn(QueryError):
    code, sqlstate = "ambiguous_column", "42702"


class AmbiguousAlias(QueryError):
    """Two relations of FROM have the name."""

    code, sqlstate = "ambiguous_alias", "42P09"


class NotInThatState(QueryError):
    """The object is not in the state that the statement needs."""

    code, sqlstate = "not_in_that_state", "55000"


class AlreadyAcknowledged(NotInThatState):
    """The consumer is past that commit already."""

    code = "already_acknowledged"


class ObjectInUse(QueryError):
    code, sqlstate = "object_in_use", "55006"


class GroupingError(QueryError):
    code, sqlstate = "grouping_error", "42803"


class InvalidRecursion(QueryError):
    code, sqlstate = "invalid_recursion", "42P19"


class WindowingError(QueryError):
    code, sqlstate = "windowing_error", "42P20"


class DatatypeMismatch(QueryError):
    code, sqlstate = "datatype_mismatch", "42804"


class IndeterminateDatatype(QueryError):
    code, sqlstate = "indeterminate_datatype", "42P18"


class CollationMismatch(QueryError):
    code, sqlstate = "collation_mismatch", "42P21"


class IndeterminateCollation(QueryError):
    code, sqlstate = "indeterminate_collation", "42P22"


class NameTooLong(QueryError):
    code, sqlstate = "name_too_long", "42622"


class CannotCoerce(QueryError):
    code, sqlstate = "cannot_coerce", "42846"


class WrongObjectType(QueryError):
    code, sqlstate = "wrong_object_type", "42809"


class InvalidDefinition(QueryError):
    """An invalid definition of a table, index or constraint."""

    code, sqlstate = "invalid_definition", "42P16"


class InvalidObjectDefinition(InvalidDefinition):
    """An expression that is not allowed in a definition, such as one that is not immutable."""

    code, sqlstate = "invalid_object_definition", "42P17"


class InvalidForeignKey(QueryError):
    """The referenced columns are not a key, or their number differs from that of the referencing ones."""

    code, sqlstate = "invalid_foreign_key", "42830"


class InvalidNameSyntax(QueryError):
    code, sqlstate = "invalid_name_syntax", "42602"


class ReservedName(QueryError):
    code, sqlstate = "reserved_name", "42939"


class InvalidSchemaDefinition(QueryError):
    code, sqlstate = "invalid_schema_definition", "42P15"


class InvalidColumnReference(QueryError):
    code, sqlstate = "invalid_column_reference", "42P10"


class DependentObjects(QueryError):
    code, sqlstate = "dependent_objects", "2BP01"
    advice = "other objects depend on it; drop them first, or use CASCADE"


class GeneratedColumn(QueryError):
    code, sqlstate = "generated_always", "428C9"


class StatementTooComplex(QueryError):
    code, sqlstate, advice = "statement_too_complex", "54001", "the statement is nested too deeply"


class ProgramLimitExceeded(QueryError):
    code, sqlstate = "program_limit_exceeded", "54000"


# ---- the values


class NumericValueOutOfRange(QueryError):
    code, sqlstate = "numeric_value_out_of_range", "22003"


class NumericTooWide(NumericValueOutOfRange):
    """A numeric that is too wide for the vector executor, but not for the row executor."""

    code = "numeric_too_wide"


class SequenceLimit(QueryError):
    """A sequence that is not cyclic has given out its last value."""

    code, sqlstate = "sequence_limit", "2200H"


class DivisionByZero(QueryError):
    code, sqlstate, advice = "division_by_zero", "22012", "division by zero"


class InvalidLogarithmArgument(QueryError):
    code, sqlstate = "invalid_logarithm_argument", "2201E"


class InvalidPowerArgument(QueryError):
    code, sqlstate = "invalid_power_argument", "2201F"


class InvalidWidthBucketArgument(QueryError):
    code, sqlstate = "invalid_width_bucket_argument", "2201G"


class InvalidArgumentForNtile(QueryError):
    code, sqlstate, advice = "invalid_argument_for_ntile", "22014", "argument of ntile must be greater than zero"


class InvalidArgumentForNthValue(QueryError):
    code, sqlstate = "invalid_argument_for_nth_value", "22016"
    advice = "argument of nth_value must be greater than zero"


class SubstringError(QueryError):
    code, sqlstate, advice = "substring_error", "22011", "negative substring length not allowed"


class InvalidEscapeSequence(QueryError):
    code, sqlstate = "invalid_escape_sequence", "22025"


class CharacterNotInRepertoire(QueryError):
    code, sqlstate = "character_not_in_repertoire", "22021"


class NullValueNotAllowed(QueryError):
    code, sqlstate = "null_value_not_allowed", "22004"


class ArraySubscriptError(QueryError):
    code, sqlstate = "array_subscript_error", "2202E"


class InvalidTextRepresentation(QueryError):
    code, sqlstate = "invalid_text_representation", "22P02"


class InvalidRange(QueryError):
    code, sqlstate = "invalid_range", "22000"


class InvalidVector(QueryError):
    """A vector has the wrong number of dimensions, or an element that is not finite."""

    code, sqlstate = "invalid_vector", "22000"


class EmptyString(QueryError):
    """An empty text stands where one with characters is needed."""

    code, sqlstate = "zero_length_character_string", "2200F"


class InvalidBinaryRepresentation(QueryError):
    code, sqlstate = "invalid_binary_representation", "22P03"


class UntranslatableCharacter(InvalidTextRepresentation):
    code, sqlstate = "untranslatable_character", "22P05"


class InvalidDatetime(QueryError):
    code, sqlstate = "invalid_datetime", "22007"


class DatetimeOutOfRange(QueryError):
    code, sqlstate = "datetime_out_of_range", "22008"


class IntervalFieldOverflow(DatetimeOutOfRange):
    code, sqlstate = "interval_field_overflow", "22015"


class InvalidZoneDisplacement(DatetimeOutOfRange):
    code, sqlstate = "invalid_zone_displacement", "22009"


class StringTooLong(QueryError):
    code, sqlstate = "string_too_long", "22001"


class BitStringLengthMismatch(QueryError):
    code, sqlstate = "bit_string_length_mismatch", "22026"


class PythonFunctionFailed(QueryError):
    code, sqlstate = "external_routine_exception", "38000"
    id = ""  # under which the log has the mistake, if the message hides it


class ExternalRoutineFailure(QueryError):
    code, sqlstate = "external_routine_invocation_exception", "39000"


class InvalidParameterValue(QueryError):
    code, sqlstate = "invalid_parameter_value", "22023"


class InvalidPrecedingOrFollowingSize(InvalidParameterValue):
    code, sqlstate, advice = "invalid_preceding_or_following_size", "22013", "frame offset must not be negative"


class InvalidLimit(InvalidParameterValue):
    code, sqlstate, advice = "invalid_limit", "2201W", "LIMIT must not be negative"


class InvalidOffset(InvalidParameterValue):
    code, sqlstate, advice = "invalid_offset", "2201X", "OFFSET must not be negative"


class InvalidRegularExpression(QueryError):
    code, sqlstate = "invalid_regular_expression", "2201B"


class BadFileFormat(QueryError):
    """A file of COPY is not in the stated format."""

    code, sqlstate = "bad_copy_file_format", "22P04"


class AmbiguousFile(BadFileFormat):
    """A file can be read in several ways; the message names the option that decides."""

    code = "ambiguous_file"


class InvalidJson(QueryError):
    code, sqlstate = "invalid_json", "22032"


class JsonPathFailure(QueryError):
    """An item of a SQL/JSON path does not fit the next step. Most steps of a lax path ignore that."""

    code, sqlstate = "json_path_failure", "22038"


class JsonMemberNotFound(JsonPathFailure):
    code, sqlstate = "json_member_not_found", "2203A"


class JsonArrayNotFound(JsonPathFailure):
    code, sqlstate = "json_array_not_found", "22039"


class InvalidJsonSubscript(JsonPathFailure):
    code, sqlstate = "invalid_json_subscript", "22033"


class NonNumericJsonItem(JsonPathFailure):
    code, sqlstate = "non_numeric_json_item", "22036"


class CardinalityViolation(QueryError):
    code, sqlstate = "cardinality_violation", "21000"


class TriggeredDataChange(QueryError):
    code, sqlstate = "triggered_data_change_violation", "27000"


# ---- the constraints


class IntegrityViolation(QueryError):
    code, sqlstate = "integrity_violation", "23000"


class NotNullViolation(IntegrityViolation):
    code, sqlstate = "not_null_violation", "23502"


class ForeignKeyViolation(IntegrityViolation):
    code, sqlstate = "foreign_key_violation", "23503"


class UniqueViolation(IntegrityViolation):
    code, sqlstate = "unique_violation", "23505"


class CheckViolation(IntegrityViolation):
    code, sqlstate = "check_violation", "23514"


class ExclusionViolation(IntegrityViolation):
    code, sqlstate = "exclusion_violation", "23P01"


# ---- the session


class StatementCancelled(QueryError):
    code, sqlstate, advice = "statement_cancelled", "57014", "the statement was cancelled"


class StatementTimeout(StatementCancelled):
    code, advice = "statement_timeout", "the statement took longer than statement_timeout"


class SessionTerminated(QueryError):
    code, sqlstate, advice = "session_terminated", "57P01", "terminating connection due to administrator command"


class LockNotAvailable(QueryError):
    code, sqlstate, advice = "lock_not_available", "55P03", "another transaction has locked it"


class OutOfQueryMemory(QueryError):
    code, sqlstate, advice = "out_of_query_memory", "53200", "over query_memory_bytes, with the temporary space used up"


class MemoryBudgetExceeded(OutOfQueryMemory):
    code, advice = "memory_budget_exceeded", "the request needs more memory than the server gives one request"


class TransactionAborted(QueryError):
    code, sqlstate = "transaction_aborted", "25P02"
    advice = (
        "current transaction is aborted, commands ignored until end of transaction block; ROLLBACK, or "
        "ROLLBACK TO a savepoint"
    )


class InsufficientPrivilege(QueryError):
    """The session's role (query/roles.py) does not allow it."""

    code, sqlstate = "insufficient_privilege", "42501"


class InvalidGrantOperation(QueryError):
    code, sqlstate = "invalid_grant_operation", "0LP01"


class InvalidTransactionState(QueryError):
    code, sqlstate = "invalid_transaction_state", "25000"


class ActiveTransaction(InvalidTransactionState):
    code, sqlstate = "active_transaction", "25001"


class NoActiveTransaction(InvalidTransactionState):
    code, sqlstate = "no_active_transaction", "25P01"


class InvalidTransactionTermination(InvalidTransactionState):
    code, sqlstate, advice = "invalid_transaction_termination", "2D000", "invalid transaction termination"


class ReadOnlyTransaction(InvalidTransactionState):
    code, sqlstate, advice = "read_only_transaction", "25006", "this transaction may only read"


class InvalidSavepoint(QueryError):
    code, sqlstate = "invalid_savepoint", "3B001"
