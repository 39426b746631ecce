"""The interface for plug-ins: what a frontend, a type, a function or an index method of another package needs.

    from phantomdb.plugin import Builder, plan

Errors come from `phantomdb.errors`. docs/reference/plugin.md describes the names that stay, and
docs/internals/plans-and-indexes.md those that may change in any release.
"""

from phantomdb.query._ext.rows.index_search import EntryReader
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Column, Index, Table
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
from phantomdb.query.functions.registry import scalar as scalar_function
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.inverted import Query as TermQuery
from phantomdb.query.indexes.inverted import TermClass
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.method import IndexMethod, Part, Ranking, Search
from phantomdb.query.indexes.operator_classes import OperatorClass, register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plugins.services import Inliner, Interpreter, Validator, service
from phantomdb.query.sessions.session import Session, StalePlan
from phantomdb.query.types import Cast, DataType
from phantomdb.query.types.registry import register as register_type
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    Kind,
    Type,
    array,
)
from phantomdb.query.values.coercion import Context as CastContext
from phantomdb.query.values.keys import part_key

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
    # Plans
    "Builder",
    "plan",
    # The catalog
    "Catalog",
    "Table",
    "Column",
    "Index",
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
    "register_index_method",
    "register_operator_class",
]
