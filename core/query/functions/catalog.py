"""Functions by which clients read the catalog: names of types, definitions as text, comments, rights.

    pg_get_indexdef(oid)   format_type(oid, modifier)   to_regclass('schema.name')   has_table_privilege(...)

They read the catalog of the statement (context.py). Every user who can connect has all rights, so has_..._privilege()
only checks that the object exists. A cast to regclass or regtype calls the function of that name, which converts text
to the object's id, and an id to the name.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from phantomdb.core.catalog.system import objects as o
from phantomdb.core.catalog.catalog import Catalog, Relation
from phantomdb.core.catalog.objects import Column, Table, View
from phantomdb.core.catalog.objects import Sequence as SequenceObject
from phantomdb.core.catalog.system.types import TYPES, format_type, oid_of_name
from phantomdb.core.query import context
from phantomdb.core.query.errors import FeatureNotSupported, UndefinedColumn, UndefinedObject, UndefinedTable
from phantomdb.core.query.functions.numbers import scalar
from phantomdb.core.query.functions.quoting import parse_ident
from phantomdb.core.query.functions.registry import Like, Pattern, Volatility
from phantomdb.core.values import BIGINT, BOOL, INT, SMALLINT, TEXT, Enumeration, Type

_OID = BIGINT


def _define(name: str, arguments: tuple[Pattern, ...], result: Type, python: Callable[..., Any], summary: str,
            **more: Any) -> None:
    scalar(name, arguments, result, python, None, summary, volatility=Volatility.STABLE, **more)


def _catalog() -> Catalog:
    catalog = context.current().catalog
    if not isinstance(catalog, Catalog):
        raise FeatureNotSupported("there is no catalog outside of a database")
    return catalog


def _database() -> str:
    return context.current().database


# -------------------------------------------------------------------- names and ids

def _find(name: str) -> Relation | Table | None:
    """The relation that `name` means, or the table of the index that it means."""
    parts = parse_ident(name)
    catalog, database = _catalog(), _catalog().database(_database())
    if database is None or len(parts) > 2:
        return None
    path = [parts[0]] if len(parts) == 2 else context.current().search_path
    schemas = [schema.id for item in path if (schema := catalog.schema(database.id, item)) is not None]
    return catalog.find(schemas, parts[-1])


def _oid_of(name: str) -> int | None:
    """The id of a relation, an index, or one of PostgreSQL's own tables; a number is an id already."""
    if name.strip().isdecimal():
        return int(name)
    relation = _find(name)
    if relation is not None:
        return relation.id
    parts = parse_ident(name)
    if parts[:-1] in ([], ["pg_catalog"]) and parts[-1] in o.SYSTEM_TABLES:
        return o.SYSTEM_TABLES[parts[-1]]
    for schema, table in o.tables(_catalog(), _database()):
        if parts[0] == schema.name if len(parts) == 2 else o.is_on_path(schema.name, context.current().search_path):
            for oid, index in o.indexes_of(table):
                if (table.primary_key_name if index is None else index.name) == parts[-1]:
                    return oid
    return None


def _regclass(name: str) -> int:
    oid = _oid_of(name)
    if oid is None:
        raise UndefinedTable(f'relation "{name}" does not exist')
    return oid


def _relation(oid: int) -> Relation | None:
    entry = _catalog().get(oid)
    return entry if isinstance(entry, (Table, View, SequenceObject)) else None


def _name_of(oid: int) -> str:
    """The name of a relation or index, quoted and qualified where SQL needs it; the number if there is none."""
    relation = _relation(oid)
    if relation is not None:
        return o.qualified(_catalog(), relation)
    for name, number in o.SYSTEM_TABLES.items():
        if number == oid:
            return name
    index = o.index_by_oid(_catalog(), _database(), oid)
    if index is None:
        return "-" if oid == 0 else str(oid)
    table, of = index
    schema = _catalog().schema_by_id(table.schema).name
    name = o.quoted(table.primary_key_name if of is None else of.name)
    return name if o.is_on_path(schema, context.current().search_path) else f"{o.quoted(schema)}.{name}"


def _type_oid(name: str) -> int | None:
    if (oid := oid_of_name(name)) is not None:
        return oid
    parts, database = parse_ident(name), _catalog().database(_database())
    path = parts[:-1] or context.current().search_path
    schemas = [schema.id for item in path
               if database is not None and (schema := _catalog().schema(database.id, item)) is not None]
    enumeration = _catalog().find_enumeration(schemas, parts[-1])
    return None if enumeration is None else enumeration.id


def _regtype(name: str) -> int:
    oid = _type_oid(name)
    if oid is None:
        raise UndefinedObject(f'type "{name}" does not exist')
    return oid


def _schema_oid(name: str) -> int:
    for schema in o.schemas(_catalog(), _database()):
        if schema.name == parse_ident(name)[-1]:
            return schema.id
    system = {"pg_catalog": o.PG_CATALOG, "information_schema": o.INFORMATION_SCHEMA}
    if name not in system:
        raise UndefinedObject(f'schema "{name}" does not exist')
    return system[name]


def _schema_name(oid: int) -> str:
    system = {o.PG_CATALOG: "pg_catalog", o.INFORMATION_SCHEMA: "information_schema"}
    return next((o.quoted(item.name) for item in o.schemas(_catalog(), _database()) if item.id == oid),
                system.get(oid, str(oid)))


def _format_type(oid: int | None, modifier: int | None) -> str | None:
    """PostgreSQL's format_type(), which also names enumerations."""
    entry = None if oid is None or oid in TYPES else _catalog().get(oid)
    return o.quoted(entry.name) if isinstance(entry, Enumeration) else format_type(oid, modifier)


_define("regclass", (TEXT,), _OID, _regclass, "the id of a relation")
_define("regclass", (_OID,), TEXT, _name_of, "the name of a relation")
_define("to_regclass", (TEXT,), _OID, _oid_of, "the id of a relation, NULL if it does not exist")
_define("regtype", (TEXT,), _OID, _regtype, "the id of a type")
_define("regtype", (_OID,), TEXT, lambda oid: _format_type(oid, None), "the name of a type")
_define("to_regtype", (TEXT,), _OID, _type_oid, "the id of a type, NULL if it does not exist")
_define("regnamespace", (TEXT,), _OID, _schema_oid, "the id of a schema")
_define("regnamespace", (_OID,), TEXT, _schema_name, "the name of a schema")
_define("format_type", (_OID, INT), TEXT, _format_type, "the name of a type as SQL writes it", is_strict=False)


# -------------------------------------------------------------------- definitions as text

def _index_definition(oid: int, column: int = 0, _is_pretty: bool = False) -> str | None:
    entry = o.index_by_oid(_catalog(), _database(), oid)
    if entry is None:
        return None
    table, index = entry
    if column == 0:
        return o.index_definition(_catalog(), table, index)
    parts = ([o.quoted(table.column_by_id(number).name) for number in table.primary_key] if index is None
             else [o.index_part(table, part) for part in index.columns]
             + [o.quoted(table.column_by_id(number).name) for number in index.included])
    return parts[column - 1] if 0 < column <= len(parts) else ""


def _constraint_definition(oid: int, _is_pretty: bool = False) -> str | None:
    catalog = _catalog()
    return next((o.constraint_definition(catalog, item) for _, table in o.tables(catalog, _database())
                 for item in o.constraints_of(catalog, table) if item.oid == oid), None)


def _view_definition(view: int | str, _is_pretty: bool = False) -> str | None:
    relation = _relation(_regclass(view) if isinstance(view, str) else view)
    return o.view_definition(relation) if isinstance(relation, View) else None


def _serial_sequence(table_name: str, column_name: str) -> str | None:
    catalog, table = _catalog(), _relation(_regclass(table_name))
    column = table.column(column_name) if isinstance(table, Table) else None
    if not isinstance(table, Table) or column is None:
        raise UndefinedColumn(f'column "{column_name}" of relation "{table_name}" does not exist')
    for sequence in catalog.owned_sequences(table.id):
        if sequence.owner == (table.id, column.id):
            return f"{o.quoted(catalog.schema_by_id(sequence.schema).name)}.{o.quoted(sequence.name)}"
    return None


_define("pg_get_expr", (TEXT, _OID, BOOL), TEXT, lambda text, _oid, _is_pretty=False: text, "an expression as text",
        optional=1)
_define("pg_get_indexdef", (_OID, INT, BOOL), TEXT, _index_definition,
        "the CREATE INDEX statement, or one of its columns",
        optional=2)
_define("pg_get_constraintdef", (_OID, BOOL), TEXT, _constraint_definition, "the definition of a constraint in SQL",
        optional=1)
for _argument in (_OID, TEXT):
    _define("pg_get_viewdef", (_argument, BOOL), TEXT, _view_definition, "the query of a view", optional=1)
_define("pg_get_serial_sequence", (TEXT, TEXT), TEXT, _serial_sequence, "the sequence that a column owns")
# PhantomDB has no objects of these kinds
for _name in ("pg_get_triggerdef", "pg_get_ruledef"):
    _define(_name, (_OID, BOOL), TEXT, lambda _oid, _is_pretty=False: None, "NULL: there are no such objects",
            optional=1)
for _name in ("pg_get_statisticsobjdef_columns", "pg_get_partkeydef"):
    _define(_name, (_OID,), TEXT, lambda _oid: None, "NULL: there are no such objects")


# -------------------------------------------------------------------- comments

def _column(oid: int, number: int) -> Column | None:
    relation = _relation(oid)
    columns = relation.columns if isinstance(relation, Table) else ()
    return next((column for column in columns if column.id == number), None)


def _object_comment(oid: int, catalog_name: str = "pg_class") -> str | None:
    relation = _relation(oid)
    return relation.comment or None if isinstance(relation, Table) and catalog_name.endswith("pg_class") else None


def _column_comment(oid: int, number: int) -> str | None:
    column = _column(oid, number)
    return (column.comment or None) if column is not None else None


_define("obj_description", (_OID, TEXT), TEXT, _object_comment, "the comment on an object", optional=1)
_define("col_description", (_OID, INT), TEXT, _column_comment, "the comment on a column")
_define("shobj_description", (_OID, TEXT), TEXT, lambda _oid, _catalog_name: None, "NULL: only tables have comments")


# -------------------------------------------------------------------- visible, allowed

def _is_visible(oid: int) -> bool | None:
    catalog, path = _catalog(), context.current().search_path
    relation = _relation(oid)
    table = None if relation is not None else o.index_by_oid(catalog, _database(), oid)
    if relation is None and table is None:
        return None
    of = relation or (table[0] if table else None)
    assert of is not None
    database = catalog.database(_database())
    schema = catalog.schema_by_id(of.schema)
    if schema.name not in path or database is None:
        return False
    before = path[:path.index(schema.name)]
    return relation is None or not any((other := catalog.schema(database.id, name)) is not None
                                       and catalog.is_taken(other.id, relation.name) for name in before)


_define("pg_table_is_visible", (_OID,), BOOL, _is_visible, "whether its name alone, without a schema, finds a relation")
def _is_visible_type(oid: int) -> bool | None:
    if oid in TYPES:
        return True
    type_ = _catalog().get(oid)
    if not isinstance(type_, Enumeration):
        return None
    return _catalog().schema_by_id(type_.schema).name in context.current().search_path


_define("pg_type_is_visible", (_OID,), BOOL, _is_visible_type,
        "whether its name alone, without a schema, finds a type")
for _name in ("pg_function_is_visible", "pg_collation_is_visible", "pg_opclass_is_visible", "pg_operator_is_visible"):
    _define(_name, (_OID,), BOOL, lambda _oid: True, "true: its name alone finds it")
_define("pg_relation_is_publishable", (_OID,), BOOL, lambda oid: isinstance(_relation(oid), Table),
        "whether the relation is a table")
_define("pg_get_userbyid", (_OID,), TEXT,
        lambda oid: context.current().user if oid == o.OWNER else f"unknown (OID={oid})", "the name of a role")
_define("pg_encoding_to_char", (INT,), TEXT, lambda number: "UTF8" if number == 6 else "", "the name of an encoding")
_define("pg_char_to_encoding", (TEXT,), INT, lambda name: 6 if name.upper() in ("UTF8", "UTF-8") else -1,
        "the number of an encoding")


def _require_relation(value: int | str) -> None:
    if isinstance(value, str):
        _regclass(value)


def _require_schema(value: int | str) -> None:
    if isinstance(value, str):
        _schema_oid(value)


def _require_database(value: int | str) -> None:
    if isinstance(value, str) and _catalog().database(parse_ident(value)[-1]) is None:
        raise UndefinedObject(f'database "{value}" does not exist')


def _require_column(table: int | str, column: int | str) -> None:
    relation = _relation(_regclass(table) if isinstance(table, str) else table)
    names = [item.name for item in relation.columns] if isinstance(relation, Table) else \
        list(relation.column_names) if isinstance(relation, View) else []
    if relation is not None and isinstance(column, str) and column not in names:
        raise UndefinedColumn(f'column "{column}" of relation "{relation.name}" does not exist')


def _right(require: Callable[..., None], count: int) -> Callable[..., bool]:
    """A has_..._privilege function. Its last argument is the right; the `count` before it name the object."""
    def has(*arguments: Any) -> bool:
        require(*arguments[-1 - count:-1])
        return True
    return has


def _define_right(name: str, require: Callable[..., None], objects: Sequence[tuple[Type, ...]]) -> None:
    for key_types in objects:
        for user in ((), (TEXT,), (_OID,)):
            _define(name, (*user, *key_types, TEXT), BOOL, _right(require, len(key_types)),
                    "whether the user has the right")


_ONE: Sequence[tuple[Type, ...]] = ((TEXT,), (_OID,))
for _name in ("has_table_privilege", "has_any_column_privilege", "has_sequence_privilege"):
    _define_right(_name, _require_relation, _ONE)
_define_right("has_schema_privilege", _require_schema, _ONE)
_define_right("has_database_privilege", _require_database, _ONE)
_define_right("has_column_privilege", _require_column, [(table, column) for table in (TEXT, _OID)
                                                        for column in (TEXT, SMALLINT)])
for _name in ("has_function_privilege", "has_type_privilege", "has_tablespace_privilege", "pg_has_role"):
    _define_right(_name, lambda _object: None, _ONE)


# -------------------------------------------------------------------- sequences by id

def _sequence_name(oid: int) -> str:
    sequence = _relation(oid)
    if not isinstance(sequence, SequenceObject):
        raise UndefinedTable(f"sequence {oid} does not exist")
    return f"{o.quoted(_catalog().schema_by_id(sequence.schema).name)}.{o.quoted(sequence.name)}"


def _by_name(function: str, oid: int, *more: Any) -> int:
    number: int = getattr(context.current().sequences, function)(_sequence_name(oid), *more)
    return number


scalar("nextval", (_OID,), BIGINT, partial(_by_name, "next_value"), None, "the next number of a sequence",
       volatility=Volatility.VOLATILE)
scalar("currval", (_OID,), BIGINT, partial(_by_name, "current_value"), None,
       "the last number that this session got from a sequence", volatility=Volatility.VOLATILE)
# ANY: with (BIGINT, BIGINT) a name in quotes beside a number would be read as a number
scalar("setval", (Like.ANY, BIGINT, BOOL), BIGINT,
       lambda oid, value, is_called=True: _by_name("set_value", oid, value, is_called), None,
       "sets the current number of a sequence",
       optional=1, volatility=Volatility.VOLATILE)
