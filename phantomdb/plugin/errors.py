"""The errors of the store and of statements, each with a stable code and a SQLSTATE."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.errors": """
        ClockWasAhead, CommitUnknown, CorruptionError, DatabaseClosed, DatabaseLocked, DiskFull, FeedLost,
        FileAlreadyExists, FileMissing, ForkedProcess, GroupUnavailable, InvalidArgument, LimitExceeded, NewerFormat,
        NodeFolder, NotLeader, OutOfMemory, PhantomError, ReadOnlyDatabase, RetryableConflict, SnapshotClosed,
        SnapshotTooOld, StorageError, TransactionClosed, WritesStopped""",
        "phantomdb.core.errors.statements": """
        ActiveTransaction, AmbiguousAlias, AmbiguousColumn, AmbiguousFile, AmbiguousFunction, ArraySubscriptError,
        AssertFailure, BadFileFormat, BitStringLengthMismatch, CannotCoerce, CardinalityViolation, CaseNotFound,
        CharacterNotInRepertoire, CheckOptionViolation, CheckViolation, ConstantAssigned, CursorNotScrollable,
        DatatypeMismatch, DatetimeOutOfRange, DependentObjects, DivisionByZero, DuplicateAlias, DuplicateColumn,
        DuplicateCursor, DuplicateDatabase, DuplicateFunction, DuplicateObject, DuplicateSchema, DuplicateStatement,
        DuplicateTable, ExternalRoutineFailure, FeatureNotSupported, ForeignKeyViolation, GeneratedColumn,
        GroupingError, IndeterminateDatatype, InsufficientPrivilege, IntegrityViolation, InvalidArgumentForNthValue,
        InvalidArgumentForNtile, InvalidBinaryRepresentation, InvalidColumnReference, InvalidCursorState,
        InvalidCursorDefinition, InvalidNameSyntax,
        InvalidDatetime, InvalidDefinition, InvalidEscapeSequence, InvalidForeignKey, InvalidFunctionDefinition,
        InvalidGrantOperation, InvalidJson, InvalidJsonSubscript, InvalidLimit, InvalidLogarithmArgument,
        InvalidObjectDefinition, InvalidOffset, InvalidParameterValue, InvalidPowerArgument,
        InvalidPrecedingOrFollowingSize, InvalidRegularExpression, InvalidSavepoint, InvalidSchemaDefinition,
        InvalidTextRepresentation,
        InvalidTransactionState, InvalidWidthBucketArgument, InvalidZoneDisplacement, JsonArrayNotFound,
        JsonMemberNotFound, JsonPathFailure, LockNotAvailable, MemoryBudgetExceeded, NoActiveHandler,
        NoActiveTransaction, NoDataFound,
        NoReturn, NonNumericJsonItem, NotInThatState, NotNullViolation, NullValueNotAllowed, NumericTooWide,
        NumericValueOutOfRange, ObjectInUse, OutOfQueryMemory, ProgramLimitExceeded, PythonFunctionFailed, QueryError,
        RaisedException, ReadOnlyTransaction, ReservedName, RowNotWanted, SequenceLimit, SessionTerminated,
        StatementCancelled,
        StatementTimeout, StatementTooComplex, StringTooLong, SubstringError, SyntaxFailure, TooManyRows,
        TransactionAborted, TriggeredDataChange, UndefinedColumn, UndefinedCursor, UndefinedDatabase, UndefinedFunction,
        UndefinedObject, UndefinedParameter, UndefinedSchema, UndefinedStatement, UndefinedTable, UniqueViolation,
        ExclusionViolation,
        UntranslatableCharacter, ViewNotUpdatable, InvalidRecursion, WindowingError, WrongObjectType""",
        "phantomdb.core.errors.sqlstates": "sqlstate_of",
        "phantomdb.core._ext.values.field_path": "FieldMismatch",
    },
)
