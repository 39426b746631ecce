"""What phantomdb.plugin publishes. plugin.py reads this table too, and loads each name when it is first asked for."""

from phantomdb.core._ext.codec import decode as decode_document
from phantomdb.core._ext.codec import encode as encode_document
from phantomdb.core._ext.support import limited as with_work_limit
from phantomdb.core.errors import (
    CommitUnknown,
    CorruptionError,
    DatabaseClosed,
    FeedLost,
    InvalidArgument,
    LimitExceeded,
    NotLeader,
    PhantomError,
    RetryableConflict,
    SnapshotTooOld,
)
from phantomdb.core.support.clock import utc_now
from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query._ext.rows import EntryReader
from phantomdb.query._ext.rows.documents import Matcher
from phantomdb.query._ext.rows.spilling import Holding, KeyCounts, KeyedSpool, Sorter, Spool, Tally, size_of, spooled
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.activity.mistakes import is_mistake, report_mistake
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.constraints import IndexDefinition
from phantomdb.query.catalog.lineage import references_of_views
from phantomdb.query.catalog.names import MAX_NAME_BYTES
from phantomdb.query.catalog.objects import (
    DEFAULT_SCHEMA,
    FLEXIBLE_KEY,
    TEMPORARY_SCHEMA,
    Column,
    Function,
    FunctionParameter,
    Index,
    IndexColumn,
    IndexState,
    PipelineView,
    Place,
    Relationship,
    StoredExpression,
    Table,
    View,
)
from phantomdb.query.catalog.rights import Rights, denied, rights_of
from phantomdb.query.collections.choice import cheapest_path
from phantomdb.query.collections.guarded import GuardedStore
from phantomdb.query.collections.paths import AccessPath, Conjunct, Ties
from phantomdb.query.collections.rows import RowStore
from phantomdb.query.collections.search import Phrases, TextIndex, document_search
from phantomdb.query.collections.sizes import StoredSizes
from phantomdb.query.context import ProgramFunctions
from phantomdb.query.context import current as current_statement
from phantomdb.query.enforcement.routes import Router
from phantomdb.query.enforcement.views import view_rows
from phantomdb.query.engine import Inherited, QueryEngine
from phantomdb.query.engine.counts import counted
from phantomdb.query.engine.field_types import FieldTypes
from phantomdb.query.errors import (
    DatatypeMismatch,
    FeatureNotSupported,
    GraphqlFailed,
    InsufficientPrivilege,
    IntegrityViolation,
    InvalidDefinition,
    InvalidParameterValue,
    InvalidRegularExpression,
    MemoryBudgetExceeded,
    NumericValueOutOfRange,
    QueryError,
    RowNotWanted,
    StatementCancelled,
    StatementTimeout,
    UndefinedSchema,
    UniqueViolation,
    WrongObjectType,
)
from phantomdb.query.explain.measured import measured_plan
from phantomdb.query.feeds.parts import BatchParts
from phantomdb.query.frontends.interfaces import (
    Connection,
    Conversation,
    Frontend,
    Greeting,
    Host,
    HostedFrontend,
    RequestKind,
    Scram,
    WireFrontend,
)
from phantomdb.query.functions.registry import resolve as resolve_function
from phantomdb.query.functions.registry import scalar as scalar_function
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.documents import predicate_of
from phantomdb.query.indexes.formats import is_outdated
from phantomdb.query.indexes.inverted import Query as TermQuery
from phantomdb.query.indexes.inverted import TermClass
from phantomdb.query.indexes.keys import ByteRange, OrderedKeys, Row
from phantomdb.query.indexes.method import IndexMethod, Part, Ranking, Search
from phantomdb.query.indexes.operator_classes import OperatorClass, register_operator_class
from phantomdb.query.indexes.registry import method_of, register_index_method
from phantomdb.query.indexes.searchable import Searchable
from phantomdb.query.live.calls import LiveCall
from phantomdb.query.live.queries import BoundQuery, LiveResult, LiveUpdate
from phantomdb.query.memory.workspace import Workspace
from phantomdb.query.planning.known_fields import Field as KnownField
from phantomdb.query.planning.known_fields import KnownFields
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, type_of_value
from phantomdb.query.plugins.services import BoundChange, Inliner, Interpreter, Validator, service
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.prepared.inline_queries import read_inline
from phantomdb.query.python_functions.results import Unfit
from phantomdb.query.python_functions.validation import Validator as AnnotationValidator
from phantomdb.query.result import Result
from phantomdb.query.result.table_rows import TableRow
from phantomdb.query.roles import AnyRole, Role
from phantomdb.query.sessions.ddl import Definitions
from phantomdb.query.sessions.implicit import run_until_committed
from phantomdb.query.sessions.session import Session, StalePlan
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.budgets import charged_to, require_room
from phantomdb.query.support.budgets import explained as budget_error
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.support.long_calls import check_call, enforcing
from phantomdb.query.support.structs import PublicStruct
from phantomdb.query.tables.agreement import check_table
from phantomdb.query.tables.changes import RowBatch, RowChange
from phantomdb.query.tables.rows import DEFAULT, HIDDEN, RowTransaction
from phantomdb.query.tables.statement import RowStatement
from phantomdb.query.tables.subscription import Subscription
from phantomdb.query.tables.writer import TableWriter
from phantomdb.query.types import Cast, DataType
from phantomdb.query.types.ranges.interface import AbstractRange
from phantomdb.query.types.ranges.values import Multirange, Range
from phantomdb.query.types.registry import register as register_type
from phantomdb.query.values import (
    ANY,
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    JSON_NULL,
    JSON_TEXT,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Composite,
    Enumeration,
    Interval,
    Kind,
    Type,
    Value,
    array,
)
from phantomdb.query.values.assignment import assigned
from phantomdb.query.values.casts import caster, record_of
from phantomdb.query.values.coercion import Context as CastContext
from phantomdb.query.values.json import read_fraction
from phantomdb.query.values.json_outputs import document_text
from phantomdb.query.values.json_text import store_in_order
from phantomdb.query.values.keys import part_key
from phantomdb.query.values.outputs import python_rows
from phantomdb.query.values.parameters import own_value, own_values

__all__ = [  # noqa: RUF022
    # Frontends, and what a server offers to those that have a protocol
    "Frontend",
    "WireFrontend",
    "Connection",
    "HostedFrontend",
    "Greeting",
    "Conversation",
    "Host",
    "RequestKind",
    "Scram",
    "service",
    "Interpreter",
    "Inliner",
    "Validator",
    # Sessions
    "Session",
    "StalePlan",
    "Inherited",
    "QueryEngine",
    "Result",
    "run_until_committed",
    "read_inline",
    "RunCounter",
    "current_statement",
    "Router",
    "BoundChange",
    "ProgramFunctions",
    # Plans
    "Builder",
    "plan",
    "measured_plan",
    "FieldMismatch",
    "type_of_value",
    # The catalog
    "Catalog",
    "Table",
    "Column",
    "Index",
    "KnownFields",
    "FieldTypes",
    "Rights",
    "rights_of",
    "FLEXIBLE_KEY",
    "View",
    "Place",
    "Searchable",
    "DEFAULT_SCHEMA",
    "Relationship",
    "KnownField",
    "Function",
    "references_of_views",
    "FunctionParameter",
    "Definitions",
    "IndexState",
    "PipelineView",
    "denied",
    "IndexColumn",
    "StoredExpression",
    "IndexDefinition",
    "MAX_NAME_BYTES",
    "TEMPORARY_SCHEMA",
    # Types and functions
    "Type",
    "DataType",
    "Kind",
    "Cast",
    "CastContext",
    "register_type",
    "part_key",
    "array",
    "scalar_function",
    "own_value",
    "own_values",
    "caster",
    "JSON_NULL",
    "resolve_function",
    "python_rows",
    "record_of",
    "Composite",
    "quote_ident",
    "read_fraction",
    "store_in_order",
    "AbstractRange",
    "Enumeration",
    "Interval",
    "Range",
    "document_text",
    "Multirange",
    "Value",
    "assigned",
    # Built-in types
    "BOOL",
    "SMALLINT",
    "INT",
    "BIGINT",
    "REAL",
    "DOUBLE",
    "NUMERIC",
    "TEXT",
    "BYTES",
    "DATE",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMPTZ",
    "INTERVAL",
    "JSON",
    "JSON_TEXT",
    "ANY",
    "UUID_TYPE",
    # Index methods
    "IndexMethod",
    "OperatorClass",
    "TermClass",
    "TermQuery",
    "Part",
    "Search",
    "Condition",
    "Ranking",
    "EntryReader",
    "OrderedKeys",
    "method_of",
    "is_outdated",
    "ByteRange",
    "Row",
    "register_index_method",
    "register_operator_class",
    # Rows
    "RowTransaction",
    "check_table",
    "counted",
    "DEFAULT",
    "HIDDEN",
    "RowStatement",
    "spooled",
    "Workspace",
    "Holding",
    "KeyCounts",
    "KeyedSpool",
    "Sorter",
    "Spool",
    "Tally",
    "size_of",
    "TableWriter",
    "RowBatch",
    "RowChange",
    # Limits and helpers
    "Bounded",
    "budget_error",
    "with_work_limit",
    "charged_to",
    "PublicStruct",
    "enforcing",
    "Cancellation",
    "utc_now",
    "require_room",
    "check_call",
    # Errors
    "InvalidParameterValue",
    "QueryError",
    "is_mistake",
    "report_mistake",
    "PhantomError",
    "InsufficientPrivilege",
    "FeatureNotSupported",
    "NumericValueOutOfRange",
    "RowNotWanted",
    "AT_ONCE_ERRORS",
    "GraphqlFailed",
    "MemoryBudgetExceeded",
    "InvalidArgument",
    "RetryableConflict",
    "InvalidDefinition",
    "LimitExceeded",
    "StatementTimeout",
    "UniqueViolation",
    "CorruptionError",
    "InvalidRegularExpression",
    "StatementCancelled",
    "IntegrityViolation",
    "UndefinedSchema",
    "WrongObjectType",
    "DatatypeMismatch",
    "SnapshotTooOld",
    "NotLeader",
    "CommitUnknown",
    "DatabaseClosed",
    "FeedLost",
    # Subscriptions
    "Subscription",
    "BatchParts",
    "LiveUpdate",
    "LiveCall",
    "BoundQuery",
    "LiveResult",
    # Rights
    "view_rows",
    "AnyRole",
    "Role",
    # Collections
    "encode_document",
    "decode_document",
    "Matcher",
    "Phrases",
    "document_search",
    "TextIndex",
    "predicate_of",
    "Conjunct",
    "StoredSizes",
    "GuardedStore",
    "RowStore",
    "cheapest_path",
    "AccessPath",
    "Ties",
    # Fields in Python
    "AnnotationValidator",
    "Unfit",
    "TableRow",
]
