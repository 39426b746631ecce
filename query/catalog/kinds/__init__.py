"""The kinds of catalog objects. What DROP, RENAME, SET SCHEMA, COMMENT and the system tables need to know of a kind
stands in one table, so each of them is written once.

    KINDS, here        words, name space, system table and errors of each kind; describe()
    dependencies.py    dependencies(): the parts of an object, and the objects that each part uses
    dropping.py        DROP, with RESTRICT and CASCADE
    renaming.py        RENAME and SET SCHEMA

A new kind needs a struct with `id`, `schema`, `name` and `comment` in SchemaObject (objects.py), a line in KINDS, and
the binder of its CREATE. Another object depends on it by containing the struct, as a Type contains its Enumeration.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, get_args

from phantomdb.query.catalog.objects import (
    CatalogObject,
    Database,
    Domain,
    Extension,
    Function,
    Operator,
    PipelineView,
    RoleDefinition,
    Schema,
    SchemaObject,
    SearchConfiguration,
    Sequence,
    Table,
    View,
)
from phantomdb.query.errors import (
    DuplicateDatabase,
    DuplicateFunction,
    DuplicateObject,
    DuplicateSchema,
    DuplicateTable,
    QueryError,
    UndefinedFunction,
    UndefinedObject,
    UndefinedSchema,
    UndefinedTable,
)
from phantomdb.query.types import Collation, UserRange
from phantomdb.query.values import Composite, Enumeration


class ObjectKind(NamedTuple):
    """What DROP, RENAME and their like need to know about one kind of catalog object. `word` names the kind in
    messages. `keywords` name it in statements, spelled as the parser does after OBJECT_. `system_table` lists the
    objects. Two objects of one schema may share a name if their `name_space` differs. `is_embedded`: its users contain
    a copy of the object, which each change must reach."""

    word: str
    keywords: tuple[str, ...]
    system_table: str
    name_space: str = ""
    is_embedded: bool = False
    missing: type[QueryError] = UndefinedObject
    duplicate: type[QueryError] = DuplicateObject


def _relation(word: str, *keywords: str) -> ObjectKind:
    return ObjectKind(word, keywords, "pg_class", missing=UndefinedTable, duplicate=DuplicateTable)


KINDS: Mapping[type, ObjectKind] = {
    RoleDefinition: ObjectKind("role", ("ROLE",), "pg_authid"),
    Database: ObjectKind(
        "database", ("DATABASE",), "pg_database", missing=UndefinedSchema, duplicate=DuplicateDatabase
    ),
    Schema: ObjectKind("schema", ("SCHEMA",), "pg_namespace", missing=UndefinedSchema, duplicate=DuplicateSchema),
    Extension: ObjectKind("extension", ("EXTENSION",), "pg_extension", name_space="extension"),
    Table: _relation("table", "TABLE", "MATVIEW"),
    View: _relation("view", "VIEW"),
    PipelineView: _relation("view"),
    Sequence: _relation("sequence", "SEQUENCE"),
    Function: ObjectKind(
        "function",
        ("FUNCTION", "PROCEDURE", "ROUTINE", "AGGREGATE"),
        "pg_proc",
        missing=UndefinedFunction,
        duplicate=DuplicateFunction,
    ),
    Operator: ObjectKind(
        "operator", ("OPERATOR",), "pg_operator", missing=UndefinedFunction, duplicate=DuplicateFunction
    ),
    Enumeration: ObjectKind("type", ("TYPE",), "pg_type", is_embedded=True),
    Composite: ObjectKind("type", ("TYPE",), "pg_type", is_embedded=True),
    UserRange: ObjectKind("type", ("TYPE",), "pg_type", is_embedded=True),
    Domain: ObjectKind("type", ("DOMAIN", "TYPE"), "pg_type"),
    Collation: ObjectKind("collation", ("COLLATION",), "pg_collation", name_space="collation", is_embedded=True),
    SearchConfiguration: ObjectKind(
        "text search configuration", ("TSCONFIGURATION",), "pg_ts_config", name_space="configuration"
    ),
}
TYPE_CLASSES: tuple[type[SchemaObject], ...] = tuple(
    [class_ for class_ in get_args(SchemaObject) if KINDS[class_].system_table == "pg_type"]
)


def kind_of(item: CatalogObject) -> ObjectKind:
    return KINDS[type(item)]


def describe(item: CatalogObject) -> str:
    """The kind and the name of an object, for messages: "table item", "function total(integer)"."""
    if isinstance(item, Function):
        return f"function {item.signature}"
    if isinstance(item, Table) and item.materialized is not None:
        return f"materialized view {item.name}"
    return f"{kind_of(item).word} {item.name}"


def duplicate_error(item: CatalogObject, name: str) -> QueryError:
    """The error for an object that wants a name which is taken. `name` may be that of one of its indexes."""
    kind = kind_of(item)
    if kind.duplicate is DuplicateTable:
        return DuplicateTable(f'relation "{name}" already exists', table=name)
    detail = " with same argument types" if isinstance(item, Function) else ""
    return kind.duplicate(f'{kind.word} "{item.name}" already exists{detail}')
