"""Modules that earlier releases had and this one has not, kept importable for the programs that use them.

`phantomdb/__init__.py` asks `find_spec` for a module that the import system has not found. Nothing else of PhantomDB
imports these names. Whoever renames a definition that is listed here writes `new_name as old_name`.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_loader
from types import ModuleType

# Modules that have moved: the old name gives the new module itself.
MOVED = {
    "phantomdb.core.catalog.enumerations": "phantomdb.core.catalog.types.enumerations",
    "phantomdb.core.query.builder": "phantomdb.core.plans.builder",
    "phantomdb.core.query.errors": "phantomdb.core.errors.statements",
    "phantomdb.core.query.functions.registry": "phantomdb.core.functions.registry",
    "phantomdb.core.query.plan": "phantomdb.core.plans.plan",
    "phantomdb.core.query.session": "phantomdb.core.query.sessions.session",
}

# The submodules that `phantomdb.plugin` had. For each: today's modules below `phantomdb`, with the names that it took
# from them, as an import statement lists them.
PLUGIN_MODULES = {
    "access": {
        "core.access.grants": "with_default_grants, with_grants",
        "core.access.privileges": "PRIVILEGES, class_of",
        "core.access.rights": "Rights, column_ids, denied, rights_of",
        "core.access.roles": """
            ADMINS, add_member, create_role, definition_of as role_definition, drop_owned, drop_role,
            exists as role_exists, remove_member, rename_role, require_role""",
        "core.access.rows": "GuardedRows, hide_values",
        "core.roles": "OWNER, PUBLIC, AnyRole, Role",
    },
    "catalog": {
        "core.catalog.catalog": "Catalog, Relation, relation_named",
        "core.catalog.types.composites": "columns_with, composite_of, obstacle_to_storing",
        "core.catalog.dependencies": "columns_of, index_columns_of, parts as parts_of, tables_of",
        "core.catalog.functions": "calls as calls_function, user_of_temporary",
        "core.catalog.names": """
            MAX_NAME_BYTES, checked as checked_name, constraint_names, for_relation as name_for_relation,
            index_columns as index_column_names""",
        "core.catalog.objects": """
            DEFAULT_SCHEMA, FLEXIBLE_FIELDS, FLEXIBLE_KEY, OLD, OPERATION, ROW_ID, TEMPORARY_SCHEMA, VALUE_ID,
            Action, Bound, CatalogObject, Check, Column, ColumnStatistics, Database, DefaultGrant, Domain,
            ForeignKey, Function, FunctionParameter, Grant, Index, IndexColumn, IndexState, Partitioning, Place,
            Policy, Schema, Securable, Sequence, StoredExpression, Table, Trigger, View""",
        "core.catalog.partitions.bounds": """
            DEFAULT as DEFAULT_BOUND, MAXVALUE, MINVALUE, condition_of as partition_condition""",
        "core.catalog.partitions.shown": "as_table",
        "core.catalog.partitions.tree": "descendants, partition_of, partitioning_of, root_of",
        "core.catalog.policies": "conditions_of",
        "core.catalog.references": "Relation as Reference, all_relations, is_unique",
        "core.catalog.signatures": "Signature, current_type, leading_arguments, signature_of",
        "core.catalog.triggers": "uses_column",
        "core.catalog.views": "ShownRows, is_updatable, shown_rows, view_below",
    },
    "ddl": {
        "core.catalog.alteration": """
            add_column, add_identity, change_type, drop_column, drop_expression, drop_identity, drop_not_null,
            identity_column, rename_column, set_column, set_comment, set_default, set_not_null, set_validator""",
        "core.catalog.types.composites": "convert_column",
        "core.catalog.constraints": """
            SELF, CheckDefinition, ConstraintDefinition, ForeignKeyDefinition, IndexDefinition, KeyDefinition,
            ReferenceDefinition, add_constraint, add_key_by_index, columns_named, create_index, drop_constraint,
            drop_index, rename_constraint, rename_index, require_same_life, set_expiry, set_index_state,
            set_validity""",
        "core.catalog.definition": """
            ColumnDefinition, SequenceDefinition, TableDefinition, ViewDefinition, alter_sequence, collection,
            create_database, create_schema, create_sequence, create_table, create_view, rename_view_column,
            views_over, with_sequence_type""",
        "core.catalog.types.domains": """
            add_check as add_domain_check, create_domain, drop_check as drop_domain_check,
            set_default as set_domain_default, validate as validate_domain, with_domain_checks,
            without_domain_checks""",
        "core.catalog.types.enumerations": "add_label, create_enumeration, rename_label",
        "core.catalog.kinds.released": """
            drop_composite, drop_database, drop_domain, drop_enumeration, drop_function, drop_relations,
            drop_schema, drop_with_rows, move_relation, rename_relation, rename_schema""",
        "core.catalog.kinds.renaming": "replace_object as replace_type",
        "core.catalog.partitions.definition": """
            altered, attach, declarations_of, detach, drop as drop_partition, emptied, in_step, inherited_triggers,
            require_free_column, require_key, require_same_types, with_table_for""",
        "core.catalog.policies": "with_conditions, without_policies",
        "core.catalog.sharding": "set_shard_columns as set_spread",
        "core.catalog.triggers": "create_trigger, drop_trigger, enable_triggers, rename_trigger",
        "core.catalog.work": """
            BuildIndex, Change, DropRange, EndAtCommit, RebindView, RowWork, TransferRows, ValidateCheck,
            ValidateForeignKey""",
    },
    "documents": {
        "core._ext.rows.documents.groups": "Grouping",
        "core._ext.rows.documents.matcher": "Matcher",
        "core._ext.rows.documents.rows": "COUNT, DOCUMENTS, ROWS",
        "core._ext.rows.documents.scan": "DocumentScan",
        "core._ext.rows.documents.writer": "DocumentWriter",
        "core._ext.values.document": "decode as decode_document, encode as encode_document",
        "core._ext.values.document_order": "compare",
        "core._ext.values.field_path": "EXACT, LONG, NUMBER",
        "core.functions.documents.fields": "floats",
        "core.functions.documents.matching": "NAME as MATCH_FUNCTION",
        "core.indexes.documents": "tree_in",
        "core.query.planning.known_fields": """
            DOCUMENT_COLUMN, MAX_FIELDS, Field, KnownFields, column_type, fields_of_collection, known_fields""",
        "core.tables.collections": "compile_validator, is_exact_in_keys, validator_document",
        "core.values.bson_classes": "DECIMAL_CONTEXT, InvalidDocument, write_regex",
    },
    "errors": {
        "core._ext.values.field_path": "FieldMismatch",
        "core.errors": """
            ClockWasAhead, CommitUnknown, CorruptionError, DatabaseClosed, DatabaseLocked, DiskFull, FeedLost,
            FileAlreadyExists, FileMissing, ForkedProcess, GroupUnavailable, InvalidArgument, LimitExceeded,
            NewerFormat, NodeFolder, NotLeader, OutOfMemory, PhantomError, ReadOnlyDatabase, RetryableConflict,
            SnapshotClosed, SnapshotTooOld, StorageError, TransactionClosed, WritesStopped""",
        "core.errors.sqlstates": "sqlstate_of",
        "core.errors.statements": """
            ActiveTransaction, AmbiguousAlias, AmbiguousColumn, AmbiguousFile, AmbiguousFunction,
            ArraySubscriptError, AssertFailure, BadFileFormat, BitStringLengthMismatch, CannotCoerce,
            CardinalityViolation, CaseNotFound, CharacterNotInRepertoire, CheckOptionViolation, CheckViolation,
            ConstantAssigned, CursorNotScrollable, DatatypeMismatch, DatetimeOutOfRange, DependentObjects,
            DivisionByZero, DuplicateAlias, DuplicateColumn, DuplicateCursor, DuplicateDatabase, DuplicateFunction,
            DuplicateObject, DuplicateSchema, DuplicateStatement, DuplicateTable, ExternalRoutineFailure,
            FeatureNotSupported, ForeignKeyViolation, GeneratedColumn, GroupingError, IndeterminateDatatype,
            InsufficientPrivilege, IntegrityViolation, InvalidArgumentForNthValue, InvalidArgumentForNtile,
            InvalidBinaryRepresentation, InvalidColumnReference, InvalidCursorState, InvalidDatetime,
            InvalidDefinition, InvalidEscapeSequence, InvalidForeignKey, InvalidFunctionDefinition,
            InvalidGrantOperation, InvalidJson, InvalidJsonSubscript, InvalidLimit, InvalidLogarithmArgument,
            InvalidObjectDefinition, InvalidOffset, InvalidParameterValue, InvalidPowerArgument,
            InvalidPrecedingOrFollowingSize, InvalidRegularExpression, InvalidSavepoint, InvalidTextRepresentation,
            InvalidTransactionState, InvalidWidthBucketArgument, InvalidZoneDisplacement, JsonArrayNotFound,
            JsonMemberNotFound, JsonPathFailure, LockNotAvailable, NoActiveHandler, NoActiveTransaction,
            NoDataFound, NoReturn, NonNumericJsonItem, NotInThatState, NotNullViolation, NullValueNotAllowed,
            NumericTooWide, NumericValueOutOfRange, ObjectInUse, OutOfQueryMemory, ProgramLimitExceeded, QueryError,
            RaisedException, ReadOnlyTransaction, ReservedName, RowNotWanted, SequenceLimit, SessionTerminated,
            StatementCancelled, StatementTimeout, StatementTooComplex, StringTooLong, SubstringError, SyntaxFailure,
            TooManyRows, TransactionAborted, TriggeredDataChange, UndefinedColumn, UndefinedCursor,
            UndefinedDatabase, UndefinedFunction, UndefinedObject, UndefinedParameter, UndefinedSchema,
            UndefinedStatement, UndefinedTable, UniqueViolation, UntranslatableCharacter, ViewNotUpdatable,
            WindowingError, WrongObjectType""",
    },
    "fast": {
        "core._ext.rows.routine_values": "IS_NULL, WHOLE, Arguments",
        "core._ext.rows.row_reader": "STALE",
        "core._ext.rows.runs.statements": "DirectRun as GuardedRun, KnownTexts, RunCounter",
        "core._ext.rows.writes": "begin as begin_fenced",
        "core.catalog.storage": "version_row",
        "core._ext.values.giving_up": "GiveUp as NeedsSession",
        "core.context": "StatementContext as Attempt",
        "core.query.fast.needs": "needs_session",
        "core.query.fast.control": "TAGS as CONTROL_TAGS, Control",
        "core.query.fast.plans": "prepare as prepare_fast",
        "core.query.fast.released": "FastChange, FastQuery, FastRead, FastStatement, RangeQuery, SessionChange",
        "core.support.shortcuts": "Reason",
    },
    "files": {
        "core.files.detection.source": "Dialect as Form",
        "core.files.documents": "export_documents",
        "core.files.export": "appearing, export, write",
        "core.files.files": "FileFormat, encoding_named, nesting_checked, spooled",
        "core.files.formats.batches": "batches_of",
        "core.files.formats.binary": "batches as binary_batches",
        "core.files.importing": "Import, Importer, Quiet",
        "core.files.loading.load": "load_batches",
        "core.files.names": "Name",
        "core.files.values": "Batch",
    },
    "frontend": {
        "core.frontends": "frontend, installed",
        "core.frontends.interfaces": """
            Connection, Conversation, Frontend, Greeting, Host, HostedFrontend, RequestKind, Scram, WireFrontend""",
        "core.frontends.services": "Inliner, Interpreter, Validator, service",
        "core.support.bounded": "Bounded",
        "core.support.hints": "lead as add_hints",
        "core.support.structs": "PublicStruct",
        "core.version": "__version__",
    },
    "indexes": {
        "core.indexes.access": "ENTRY_COST, START_COST, Access, Statistics as Figures",
        "core.indexes.keys": "ByteRange, OrderedKeys",
        "core.indexes.ordered": "OrderedLayout as IndexLayout",
        "core.indexes.selectivity": "fraction_of",
        "core.indexes.terms": "Choice, KeyTerm as Term",
        "core.query.planning.access": "candidates_for_terms",
        "core.query.rows.parts": "ROW_COST, SORT_COST",
        "core.tables.class_ranges": "class_range, denied_ranges",
    },
    "plans": {
        "core._ext.rows.row_expressions": "EvaluationContext",
        "core.functions.registry": "FunctionKind, Like, Overload, Volatility, overloads, register, resolve",
        "core.functions.text.expressions": "Expression as RegularExpression",
        "core.plans": "plan",
        "core.plans.builder": "COMPARISONS, Builder, is_untyped, type_of_all, type_of_value",
        "core.plans.conditions": "conjuncts",
        "core.plans.evaluate": "Evaluator, compile_expression",
        "core.plans.facts": "CONTEXT, ELSEWHERE, ROUTINE, SUBQUERY, VOLATILE, WRITES, facts, is_immutable_cast",
        "core.plans.rewrite": "outputs, references, renumbered, substitute, transform, walk",
        "core.query.explain.trees": "ExplainedNode, Operators, Tree, groups_of, of_rows",
        "core.query.query_executor": "Profile",
        "core.query.rows.parts": "NodeSummary",
    },
    "postgres": {
        "core.catalog.extensions": "EXTENSION_OF, EXTENSIONS",
        "core.catalog.system": "find as find_system_table",
        "core.catalog.system.binary_values": "binary_reader, binary_writer",
        "core.catalog.system.lookup": "catalog as current_catalog, name_of, with_schema",
        "core.catalog.system.members": "IndexEntry",
        "core.catalog.system.objects": "directory",
        "core.catalog.system.oids": "ARRAY, TYPE, id_of, oid",
        "core.catalog.system.types": "TYPES, VOID_OID, type_modifier, type_row",
        "core.context": "POSTGRESQL_VERSION",
        "core.support.encodings": "decoded, encoded",
        "core.types.containers": "shown_oid, shown_type",
        "frontends.sql.statements": """
            Columns, CopyStream, Cursor, Description, PreparedStatement, Shortcut, Statement, Statements""",
    },
    "rows": {
        "core._ext.rows.row_changes": "require_unchanged",
        "core._ext.storage.transactions.transaction": "TransactionCore",
        "core.indexes.keys": "Row",
        "core.query.changes.stable_calls": "stable_defaults",
        "core.query.live.hub": "ChangeStream",
        "core.query.live.queries": "BoundQuery, LiveQuery, LiveUpdate",
        "core.query.past": "past_timestamp",
        "core.query.planning.counts": "FEW_ROWS, counted, row_count",
        "core.query.planning.analyze": "analyze",
        "core.query.sessions.table_locks": "lock_table",
        "core.storage.timestamps": "LOGICAL_BITS, moment_of",
        "core.support.clock": "utc_now",
        "core.tables.changes": "RowBatch, RowChange",
        "core.tables.layout": "TableLayout",
        "core.tables.row_triggers": "fire_for_truncate",
        "core.tables.rows": "DEFAULT, HIDDEN, RowTransaction",
        "core.tables.rules": "rules_of",
        "core.tables.statement": "RowStatement",
        "core.tables.subscription": "Subscription",
        "core.tables.writer": "TableWriter",
    },
    "sessions": {
        "core": "context",
        "core.activity.history": "TEXT_MAX, Statement as ObservedStatement",
        "core.activity.texts": "normalized",
        "core.context": "Configuration",
        "core.notifications.hub": "Listener",
        "core.notifications.sessions": "listen, notify, unlisten",
        "core.query.engine": "QueryEngine",
        "core.query.notices": "SEVERITIES, Notice, warning",
        "core.query.result": "Result, Row, RowStream, result_of",
        "core.query.result.stored": "StoredRows",
        "core.query.sessions.session": "RETRY_TIMEOUT_S, Session, StalePlan",
        "core.query.workspace": "SpillPartitions, Workspace",
        "core.storage.locks": "LOCK_TIMEOUT_S",
        "core.storage.term": "Term",
        "core.storage.transactions": "Isolation, Tries",
        "core.support.cancellation": "Cancellation",
        "core.transactions": "Transaction",
    },
    "text": {
        "core._ext.text": "graphql_text, sql_text",
        "core._ext.text.deep_calls": "call_on_stack, may_call_here",
        "core._ext.wire": "json_writer",
        "core._ext.wire.json_writer": """
            ConstantShape, ConvertedShape, JsonShape, ListShape, NotFinite, NullValue, ObjectShape, ValueShape""",
        "core.catalog.system.expressions": "string_text",
        "core.functions.text.quoting": "parse_ident, quote_ident",
    },
    "values": {
        "core.functions.datetimes.zones": "zone_of_interval",
        "core.values": """
            ANY, BIGINT, BIT, BOOL, BYTES, CIDR, DATE, DOUBLE, INET, INT, INTERVAL, JSON, JSON_NULL, MACADDR,
            MAX_DECIMAL_PRECISION, MAX_TEXT_LENGTH, NAME, NULL, NUMERIC, OBJECT_NAMES, OID, REAL, REGCLASS,
            SMALLINT, TEXT, TIME, TIMESTAMP, TIMESTAMPTZ, TIMETZ, TYPES_BY_CLASS, UUID_TYPE, VARBIT, VECTORS, VOID,
            Composite, Enumeration, Interval, Kind, Type, Value, array, char, composed, decimal, enumerated, record,
            row, uuid_class, varchar""",
        "core.values.casts": "caster, fields_of, output_text, record_of, to_text, writer as text_writer",
        "core.values.coercion": """
            Context as CastContext, can_cast, category, common_type, is_preferred, same_shape, without_parameters""",
        "core.values.dynamic_types": "type_of",
        "core.values.intervals": "read_interval",
        "core.values.json": "write_json",
        "core.values.numbers": "read_numeric",
        "core.values.ordering": "interval_key",
        "core.values.parameters": "bound_value, is_wide, own_value, own_values",
        "core.values.time_zones": "canonical_name as canonical_zone, name_of_offset, zone_named",
    },
}


def find_spec(name: str) -> ModuleSpec | None:
    """Returns the specification of the old module with this name, or None if no release had one."""
    package, _, last = name.rpartition(".")
    if name in MOVED or (package == "phantomdb.plugin" and last in PLUGIN_MODULES):
        return spec_from_loader(name, _Loader())
    return None


class _Loader(Loader):
    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ in MOVED:
            sys.modules[module.__name__] = import_module(MOVED[module.__name__])
        else:
            _forward(module, PLUGIN_MODULES[module.__name__.rpartition(".")[2]])


def _forward(module: ModuleType, origins: dict[str, str]) -> None:
    """Gives `module` the names in `origins`. Each is imported when it is first used, since some need pyarrow."""
    definitions = {}
    for origin, names in origins.items():
        for words in map(str.split, names.split(",")):
            definitions[words[-1]] = f"phantomdb.{origin}", words[0]

    def load(name: str) -> object:
        if name not in definitions:
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")
        origin, new_name = definitions[name]
        value = getattr(__import__(origin, fromlist=[new_name]), new_name)
        setattr(module, name, value)
        return value

    vars(module).update(__all__=list(definitions), __getattr__=load, __dir__=lambda: sorted(definitions))
