# Made by docs/make_plugin.py.
# ruff: noqa: I001
"""The errors of the store and of statements, each with a stable code and a SQLSTATE."""
from phantomdb.core.errors import (
    ClockWasAhead, CommitUnknown, CorruptionError, DatabaseClosed, DatabaseLocked, DiskFull, FeedLost,
    FileAlreadyExists, FileMissing, ForkedProcess, GroupUnavailable, InvalidArgument, LimitExceeded, NewerFormat,
    NodeFolder, NotLeader, OutOfMemory, PhantomError, ReadOnlyDatabase, RetryableConflict, SnapshotClosed,
    SnapshotTooOld, StorageError, TransactionClosed, WritesStopped)
from phantomdb.core.errors.statements import (
    ActiveTransaction, AmbiguousAlias, AmbiguousColumn, AmbiguousFile, AmbiguousFunction, ArraySubscriptError,
    AssertFailure, BadFileFormat, BitStringLengthMismatch, CannotCoerce, CardinalityViolation, CaseNotFound,
    CharacterNotInRepertoire, CheckOptionViolation, CheckViolation, ConstantAssigned, CursorNotScrollable,
    DatatypeMismatch, DatetimeOutOfRange, DependentObjects, DivisionByZero, DuplicateAlias, DuplicateColumn,
    DuplicateCursor, DuplicateDatabase, DuplicateFunction, DuplicateObject, DuplicateSchema, DuplicateStatement,
    DuplicateTable, ExternalRoutineFailure, FeatureNotSupported, ForeignKeyViolation, GeneratedColumn, GroupingError,
    IndeterminateDatatype, InsufficientPrivilege, IntegrityViolation, InvalidArgumentForNthValue,
    InvalidArgumentForNtile, InvalidBinaryRepresentation, InvalidColumnReference, InvalidCursorState, InvalidDatetime,
    InvalidDefinition, InvalidEscapeSequence, InvalidForeignKey, InvalidFunctionDefinition, InvalidGrantOperation,
    InvalidJson, InvalidJsonSubscript, InvalidLimit, InvalidLogarithmArgument, InvalidObjectDefinition, InvalidOffset,
    InvalidParameterValue, InvalidPowerArgument, InvalidPrecedingOrFollowingSize, InvalidRegularExpression,
    InvalidSavepoint, InvalidTextRepresentation, InvalidTransactionState, InvalidWidthBucketArgument,
    InvalidZoneDisplacement, JsonArrayNotFound, JsonMemberNotFound, JsonPathFailure, LockNotAvailable, NoActiveHandler,
    NoActiveTransaction, NoDataFound, NoReturn, NonNumericJsonItem, NotInThatState, NotNullViolation,
    NullValueNotAllowed, NumericTooWide, NumericValueOutOfRange, ObjectInUse, OutOfQueryMemory, ProgramLimitExceeded,
    QueryError, RaisedException, ReadOnlyTransaction, ReservedName, RowNotWanted, SequenceLimit, SessionTerminated,
    StatementCancelled, StatementTimeout, StatementTooComplex, StringTooLong, SubstringError, SyntaxFailure,
    TooManyRows, TransactionAborted, TriggeredDataChange, UndefinedColumn, UndefinedCursor, UndefinedDatabase,
    UndefinedFunction, UndefinedObject, UndefinedParameter, UndefinedSchema, UndefinedStatement, UndefinedTable,
    UniqueViolation, UntranslatableCharacter, ViewNotUpdatable, WindowingError, WrongObjectType)
from phantomdb.core.errors.sqlstates import sqlstate_of
from phantomdb.core._ext.values.field_path import FieldMismatch

__all__ = [
    "ActiveTransaction", "AmbiguousAlias", "AmbiguousColumn", "AmbiguousFile", "AmbiguousFunction",
    "ArraySubscriptError", "AssertFailure", "BadFileFormat", "BitStringLengthMismatch", "CannotCoerce",
    "CardinalityViolation", "CaseNotFound", "CharacterNotInRepertoire", "CheckOptionViolation", "CheckViolation",
    "ClockWasAhead", "CommitUnknown", "ConstantAssigned", "CorruptionError", "CursorNotScrollable", "DatabaseClosed",
    "DatabaseLocked", "DatatypeMismatch", "DatetimeOutOfRange", "DependentObjects", "DiskFull", "DivisionByZero",
    "DuplicateAlias", "DuplicateColumn", "DuplicateCursor", "DuplicateDatabase", "DuplicateFunction",
    "DuplicateObject", "DuplicateSchema", "DuplicateStatement", "DuplicateTable", "ExternalRoutineFailure",
    "FeatureNotSupported", "FeedLost", "FieldMismatch", "FileAlreadyExists", "FileMissing", "ForeignKeyViolation",
    "ForkedProcess", "GeneratedColumn", "GroupUnavailable", "GroupingError", "IndeterminateDatatype",
    "InsufficientPrivilege", "IntegrityViolation", "InvalidArgument", "InvalidArgumentForNthValue",
    "InvalidArgumentForNtile", "InvalidBinaryRepresentation", "InvalidColumnReference", "InvalidCursorState",
    "InvalidDatetime", "InvalidDefinition", "InvalidEscapeSequence", "InvalidForeignKey", "InvalidFunctionDefinition",
    "InvalidGrantOperation", "InvalidJson", "InvalidJsonSubscript", "InvalidLimit", "InvalidLogarithmArgument",
    "InvalidObjectDefinition", "InvalidOffset", "InvalidParameterValue", "InvalidPowerArgument",
    "InvalidPrecedingOrFollowingSize", "InvalidRegularExpression", "InvalidSavepoint", "InvalidTextRepresentation",
    "InvalidTransactionState", "InvalidWidthBucketArgument", "InvalidZoneDisplacement", "JsonArrayNotFound",
    "JsonMemberNotFound", "JsonPathFailure", "LimitExceeded", "LockNotAvailable", "NewerFormat", "NoActiveHandler",
    "NoActiveTransaction", "NoDataFound", "NoReturn", "NodeFolder", "NonNumericJsonItem", "NotInThatState",
    "NotLeader", "NotNullViolation", "NullValueNotAllowed", "NumericTooWide", "NumericValueOutOfRange", "ObjectInUse",
    "OutOfMemory", "OutOfQueryMemory", "PhantomError", "ProgramLimitExceeded", "QueryError", "RaisedException",
    "ReadOnlyDatabase", "ReadOnlyTransaction", "ReservedName", "RetryableConflict", "RowNotWanted", "SequenceLimit",
    "SessionTerminated", "SnapshotClosed", "SnapshotTooOld", "StatementCancelled", "StatementTimeout",
    "StatementTooComplex", "StorageError", "StringTooLong", "SubstringError", "SyntaxFailure", "TooManyRows",
    "TransactionAborted", "TransactionClosed", "TriggeredDataChange", "UndefinedColumn", "UndefinedCursor",
    "UndefinedDatabase", "UndefinedFunction", "UndefinedObject", "UndefinedParameter", "UndefinedSchema",
    "UndefinedStatement", "UndefinedTable", "UniqueViolation", "UntranslatableCharacter", "ViewNotUpdatable",
    "WindowingError", "WritesStopped", "WrongObjectType", "sqlstate_of"]
