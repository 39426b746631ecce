"""The commands that describe the server and its tables. They ask the catalog in SQL, as their caller, and so show what
information_schema shows to it. A catalog of Flight SQL is a database."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import pyarrow as pa

from phantomdb.core.version import __version__
from phantomdb.frontends.flight.batches import schema_of
from phantomdb.frontends.sql import descriptions
from phantomdb.frontends.sql.syntax.parse import split
from phantomdb.query.errors import QueryError
from phantomdb.query.functions.text.quoting import quote_ident

if TYPE_CHECKING:
    from phantomdb.frontends.flight.messages import Message
    from phantomdb.query.result import Row
    from phantomdb.query.sessions.session import Session

_TEXT = pa.string()
# By the numbers of SqlInfo in the specification.
_INFO: dict[int, str | bool | int] = {
    0: "PhantomDB",
    1: __version__,
    2: pa.__version__,
    3: False,
    4: True,
    5: False,  # read only; SQL; Substrait
    8: 1,
    9: False,
    10: True,
    11: True,  # transactions, without savepoints; cancelling; ingestion; in transactions
    500: True,
    501: True,
    502: True,  # definitions of catalogs, schemas and tables
    503: 3,
    504: '"',
    505: 0,  # names are in lower case, unless they are quoted
    507: 0,
    516: True,
    563: True,
}  # NULL sorts high; NULL + NULL is NULL; transactions
_VALUES = {
    "string_value": _TEXT,
    "bool_value": pa.bool_(),
    "bigint_value": pa.int64(),
    "int32_bitmask": pa.int32(),
    "string_list": pa.list_(_TEXT),
    "int32_to_int32_list_map": pa.map_(pa.int32(), pa.list_(pa.int32())),
}
_MEMBERS = {str: 0, bool: 1, int: 3}
_RULES = "CASE {} WHEN 'c' THEN 0 WHEN 'r' THEN 1 WHEN 'n' THEN 2 WHEN 'a' THEN 3 ELSE 4 END"
_KEYS = f"""
    SELECT current_database()::text, ps.nspname::text, p.relname::text, pa.attname::text,
           current_database()::text, fs.nspname::text, f.relname::text, fa.attname::text, n,
           c.conname::text, i.relname::text, {_RULES.format("c.confupdtype")}, {_RULES.format("c.confdeltype")}
    FROM pg_constraint c CROSS JOIN generate_series(1, 32) n
    JOIN pg_class p ON p.oid = c.confrelid JOIN pg_namespace ps ON ps.oid = p.relnamespace
    JOIN pg_class f ON f.oid = c.conrelid JOIN pg_namespace fs ON fs.oid = f.relnamespace
    JOIN pg_attribute pa ON pa.attrelid = p.oid AND pa.attnum = c.confkey[n]
    JOIN pg_attribute fa ON fa.attrelid = f.oid AND fa.attnum = c.conkey[n]
    LEFT JOIN pg_class i ON i.oid = c.conindid
    WHERE c.contype = 'f' AND ps.nspname::text = coalesce($1, ps.nspname::text)
      AND p.relname::text = coalesce($2, p.relname::text) AND fs.nspname::text = coalesce($3, fs.nspname::text)
      AND f.relname::text = coalesce($4, f.relname::text)
    ORDER BY 2, 3, 6, 7, 10, 9"""


def _table(columns: str, rows: Sequence[Sequence[object]], **types: pa.DataType) -> pa.Table:
    """Makes an Arrow table. `columns` has the names, where "?" marks those that may be NULL. Columns are texts, unless
    `types` has them."""
    fields = [
        pa.field(name := column.rstrip("?"), types.get(name, _TEXT), column != name) for column in columns.split()
    ]
    return pa.Table.from_arrays(
        [pa.array([row[at] for row in rows], field.type) for at, field in enumerate(fields)], schema=pa.schema(fields)
    )


def _rows(session: Session, text: str, *parameters: str | None) -> list[Row]:
    return list(session.frontend("sql").execute(text, parameters).fetchall())


def _given(command: Message, field: str) -> str | None:
    return getattr(command, field) if command.HasField(field) else None


def _in_catalog(session: Session, catalog: str | None, text: str, *parameters: str | None) -> list[Row]:
    """A session sees only its own database."""
    return _rows(session, text, *parameters) if catalog in (None, "", session.name) else []


def _sql_info(_session: Session, command: Message) -> pa.Table:
    numbers = [number for number in dict.fromkeys(command.info or _INFO) if number in _INFO]
    members: list[list[object]] = [[] for _ in _VALUES]
    codes, offsets = [_MEMBERS[type(_INFO[number])] for number in numbers], []
    for number, code in zip(numbers, codes, strict=True):
        offsets.append(len(members[code]))
        members[code].append(_INFO[number])
    union = pa.UnionArray.from_dense(
        pa.array(codes, pa.int8()),
        pa.array(offsets, pa.int32()),
        list(map(pa.array, members, _VALUES.values())),
        list(_VALUES),
    )
    return pa.Table.from_arrays(
        [pa.array(numbers, pa.uint32()), union],
        schema=pa.schema([pa.field("info_name", pa.uint32(), False), pa.field("value", union.type, False)]),
    )


def _catalogs(session: Session, _command: Message) -> pa.Table:
    return _table("catalog_name", [(session.name,)])


def _schemas(session: Session, command: Message) -> pa.Table:
    return _table(
        "catalog_name? db_schema_name",
        _in_catalog(
            session,
            _given(command, "catalog"),
            "SELECT catalog_name::text, schema_name::text FROM information_schema.schemata "
            "WHERE schema_name::text LIKE coalesce($1, '%') ORDER BY 2",
            _given(command, "db_schema_filter_pattern"),
        ),
    )


def _table_types(_session: Session, _command: Message) -> pa.Table:
    return _table("table_type", [("SYSTEM TABLE",), ("TABLE",), ("VIEW",)])


def _tables(session: Session, command: Message) -> pa.Table:
    rows = [
        row
        for row in _in_catalog(
            session,
            _given(command, "catalog"),
            """
        SELECT table_catalog::text, table_schema::text, table_name::text,
               CASE WHEN table_schema IN ('pg_catalog', 'information_schema') THEN 'SYSTEM TABLE'
                    WHEN table_type = 'VIEW' THEN 'VIEW' ELSE 'TABLE' END
        FROM information_schema.tables
        WHERE table_schema::text LIKE coalesce($1, '%') AND table_name::text LIKE coalesce($2, '%') ORDER BY 2, 3""",
            _given(command, "db_schema_filter_pattern"),
            _given(command, "table_name_filter_pattern"),
        )
        if not command.table_types or row[3] in command.table_types
    ]
    columns = "catalog_name? db_schema_name? table_name table_type"
    if not command.include_schema:
        return _table(columns, rows)
    required = set(
        _rows(
            session,
            "SELECT table_schema::text, table_name::text, column_name::text "
            "FROM information_schema.columns WHERE is_nullable = 'NO'",
        )
    )
    return _table(
        f"{columns} table_schema",
        [(*row, _columns(session, row[1], row[2], required)) for row in rows],
        table_schema=pa.binary(),
    )


def _columns(session: Session, schema: str, table: str, required: set[Row]) -> bytes:
    (statement,) = split(f"SELECT * FROM {quote_ident(schema)}.{quote_ident(table)}")
    try:
        columns = descriptions.describe(session.frontend("sql"), statement, ()).columns
    except QueryError:  # dropped meanwhile, or the caller may not read it
        columns = None
    fields = [
        field.with_nullable((schema, table, field.name) not in required) for field in schema_of(*columns or ((), ()))
    ]
    return bytes(pa.schema(fields).serialize())


def _primary_keys(session: Session, command: Message) -> pa.Table:
    return _table(
        "catalog_name? db_schema_name? table_name column_name key_sequence key_name?",
        _in_catalog(
            session,
            _given(command, "catalog"),
            """
        SELECT table_catalog::text, table_schema::text, table_name::text, column_name::text, ordinal_position::int,
               constraint_name::text
        FROM information_schema.table_constraints JOIN information_schema.key_column_usage
             USING (table_catalog, table_schema, table_name, constraint_name)
        WHERE constraint_type = 'PRIMARY KEY' AND table_schema::text = coalesce($1, table_schema::text)
          AND table_name::text = $2 ORDER BY 2, 5""",
            _given(command, "db_schema"),
            command.table,
        ),
        key_sequence=pa.int32(),
    )


def _foreign_keys(session: Session, catalog: str | None, *names: str | None) -> pa.Table:
    """Lists foreign keys. `names` are the schema and table of the parent, and then of the child; None stands for
    any."""
    sides = " ".join(
        f"{side}_{name}"
        for side in ("pk", "fk")
        for name in ("catalog_name?", "db_schema_name?", "table_name", "column_name")
    )
    return _table(
        f"{sides} key_sequence fk_key_name? pk_key_name? update_rule delete_rule",
        _in_catalog(session, catalog, _KEYS, *names),
        key_sequence=pa.int32(),
        update_rule=pa.uint8(),
        delete_rule=pa.uint8(),
    )


COMMANDS: dict[str, Callable[[Session, Message], pa.Table]] = {
    "CommandGetSqlInfo": _sql_info,
    "CommandGetCatalogs": _catalogs,
    "CommandGetDbSchemas": _schemas,
    "CommandGetTableTypes": _table_types,
    "CommandGetTables": _tables,
    "CommandGetPrimaryKeys": _primary_keys,
    "CommandGetExportedKeys": lambda session, command: _foreign_keys(
        session, _given(command, "catalog"), _given(command, "db_schema"), command.table, None, None
    ),
    "CommandGetImportedKeys": lambda session, command: _foreign_keys(
        session, _given(command, "catalog"), None, None, _given(command, "db_schema"), command.table
    ),
    "CommandGetCrossReference": lambda session, command: _foreign_keys(
        session,
        _given(command, "pk_catalog"),
        _given(command, "pk_db_schema"),
        command.pk_table,
        _given(command, "fk_db_schema"),
        command.fk_table,
    ),
}
