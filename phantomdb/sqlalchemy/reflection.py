"""Reflection for SQLAlchemy's Inspector, in the form that its PostgreSQL dialect returns. It reads the catalog
directly: that dialect's queries work too, but join a dozen tables of pg_catalog to describe one table.

Each method of a dialect that begins with `get_multi_` describes many relations: {(schema, name): description}.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import TYPE_CHECKING, Any, TypeVar

from sqlalchemy import exc, types
from sqlalchemy.dialects import postgresql as pg
from sqlalchemy.dialects.postgresql.base import PGDialect
from sqlalchemy.engine.reflection import ObjectKind, ObjectScope, cache

from phantomdb.frontends.sql.system import definitions, written
from phantomdb.frontends.sql.system.objects import directory
from phantomdb.query import context
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    Column,
    ForeignKey,
    Index,
    IndexState,
    Schema,
    Sequence,
    Table,
    View,
)
from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from sqlalchemy.engine import Connection

    from phantomdb.query.catalog.catalog import Catalog, Relation
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction

T = TypeVar("T")
Description = dict[str, object]  # of a column, an index or a constraint, with the keys that an Inspector documents
Described = Iterable[tuple[tuple[str | None, str], T]]


def _text(of: Type) -> types.String:
    kind = types.TEXT if of.length is None else types.CHAR if of.is_padded else types.VARCHAR
    return kind(of.length, collation=None if of.collation is None else of.collation.name)


_TYPES: dict[Kind, Callable[[Type], types.TypeEngine[Any]]] = {
    Kind.BOOL: lambda _: types.BOOLEAN(),
    Kind.INT: lambda of: {16: types.SMALLINT, 32: types.INTEGER, 64: types.BIGINT}[of.bits](),
    Kind.FLOAT: lambda of: types.REAL() if of.bits == 32 else types.DOUBLE_PRECISION(53),
    Kind.DECIMAL: lambda of: types.NUMERIC(of.precision, of.scale),
    Kind.TEXT: _text,
    Kind.BYTES: lambda _: pg.BYTEA(),
    Kind.DATE: lambda _: types.DATE(),
    Kind.TIME: lambda _: pg.TIME(timezone=False),
    Kind.TIMESTAMP: lambda _: pg.TIMESTAMP(timezone=False),
    Kind.TIMESTAMPTZ: lambda _: pg.TIMESTAMP(timezone=True),
    Kind.INTERVAL: lambda _: pg.INTERVAL(),
    Kind.UUID: lambda _: types.UUID(),
    Kind.JSON: lambda _: pg.JSONB(),
}


class _Reader:
    """The catalog as a statement of the connection would see it."""

    def __init__(self, session: Session, rows: RowTransaction) -> None:
        self.catalog: Catalog = rows.catalog
        self.database = session.name
        self.path = context.current().search_path
        self._session, self._rows = session, rows

    def schema(self, name: str) -> Schema | None:
        database = self.catalog.database(self.database)
        return None if database is None else self.catalog.schema(database.id, name)

    def relations(self, schema: str | None) -> dict[str, Relation]:
        """The relations of a schema; with None, those on the search path."""
        seen: dict[str, Relation] = {}
        for name in self.path if schema is None else (schema,):
            if (of := self.schema(name)) is not None:
                for relation in self.catalog.relations(of.id):
                    seen.setdefault(relation.name, relation)
        return dict(sorted(seen.items()))

    def columns(self, table: Table) -> Iterable[Column]:
        """A table's columns, or a collection's known fields."""
        return self._session.engine.fields.columns(table, rows=self._rows)

    def is_temporary(self, relation: Relation) -> bool:
        return self.catalog.schema_by_id(relation.schema).name == TEMPORARY_SCHEMA

    def schema_to_name(self, number: int) -> str | None:
        """The schema's name; None if it is on the search path."""
        name = self.catalog.schema_by_id(number).name
        return None if name in self.path else name

    def type(self, of: Type) -> types.TypeEngine[Any]:
        if of.enumeration is not None:
            return pg.ENUM(
                *of.enumeration.labels, name=of.enumeration.name, schema=self.schema_to_name(of.enumeration.schema)
            )
        if of.name in ("timetz", "bit", "varbit"):
            return pg.TIME(timezone=True) if of.name == "timetz" else pg.BIT(of.length, varying=of.name == "varbit")
        if not of.is_primitive and of.name in PGDialect.ischema_names:
            named: types.TypeEngine[Any] = PGDialect.ischema_names[of.name]()
            return named
        if of.element is not None:
            return pg.ARRAY(self.type(of.element))
        return _TYPES[of.kind](of) if of.kind in _TYPES else types.NULLTYPE


# -------------------------------------------------------------------- descriptions


def _columns(reader: _Reader, of: Relation, schema: str | None) -> list[Description]:
    if isinstance(of, Table):
        return [_column(reader, column, schema) for column in reader.columns(of)]
    assert isinstance(of, View)
    return [
        _column(reader, Column(0, name, type_), schema)
        for name, type_ in zip(of.column_names, of.column_types, strict=True)
    ]


def _column(reader: _Reader, column: Column, schema: str | None) -> Description:
    type_, default = reader.type(column.type), written.default_of(reader.catalog, column)
    is_serial = default is not None and column.sequence is not None
    if is_serial and schema is not None:  # qualify the name if the caller gave a schema
        default = re.sub(r"^(nextval\(')([^.]+)$", rf'\1"{schema}".\2', default or "")
    description = {
        "name": column.name,
        "type": type_,
        "nullable": column.is_nullable,
        "default": default,
        "autoincrement": is_serial or bool(column.identity),
        "comment": column.comment or None,
    }
    if column.generated is not None:
        description |= {"default": None, "computed": {"sqltext": column.generated.text, "persisted": True}}
    if column.identity and column.sequence is not None:
        of = reader.catalog.sequence(column.sequence)
        description["identity"] = {
            "always": column.identity == "always",
            "start": of.start,
            "increment": of.increment,
            "minvalue": of.minimum,
            "maxvalue": of.maximum,
            "cache": of.cache,
            "cycle": of.is_cyclic,
        }
    return description


def _names(table: Table, columns: Iterable[int]) -> list[str]:
    return [table.column_by_id(number).name for number in columns]


def _primary_key(_reader: _Reader, of: Relation, _schema: str | None) -> Description:
    if not isinstance(of, Table) or of.has_hidden_key:
        return {"constrained_columns": [], "name": None}
    return {"constrained_columns": _names(of, of.primary_key), "name": of.primary_key_name}


def _foreign_keys(reader: _Reader, of: Relation, schema: str | None) -> list[Description]:
    keys = of.foreign_keys if isinstance(of, Table) else ()
    return [_foreign_key(reader, of, key, schema) for key in sorted(keys, key=lambda key: key.name)]


def _foreign_key(reader: _Reader, of: Relation, key: ForeignKey, schema: str | None) -> Description:
    assert isinstance(of, Table)
    target = reader.catalog.table(key.target)
    options: dict[str, Any] = {
        name: action.value.upper()
        for name, action in (("onupdate", key.on_update), ("ondelete", key.on_delete))
        if action.value != "no action"
    }
    if key.set_on_delete:
        options["ondelete"] += f" ({', '.join(map(quote_ident, _names(of, key.set_on_delete)))})"
    if key.is_match_full:
        options["match"] = "FULL"
    if key.is_deferrable:
        options["deferrable"] = True
    if key.is_deferred:
        options["initially"] = "DEFERRED"
    is_beside = schema is not None and reader.catalog.schema_by_id(target.schema).name == schema
    return {
        "name": key.name,
        "constrained_columns": _names(of, key.columns),
        "referred_schema": schema if is_beside else reader.schema_to_name(target.schema),
        "referred_table": target.name,
        "referred_columns": _names(target, key.target_columns),
        "options": options,
    }


def _indexes(reader: _Reader, of: Relation, _schema: str | None) -> list[Description]:
    indexes = of.indexes if isinstance(of, Table) else ()
    return [_index(reader, of, index) for index in sorted(indexes, key=lambda index: index.name)]


def _index(reader: _Reader, of: Relation, index: Index) -> Description:
    assert isinstance(of, Table)
    computed = [bool(part.path) or part.column is None for part in index.columns]
    texts = [
        written.index_part(reader.catalog, of, part) if is_computed else of.column_by_id(part.column or 0).name
        for part, is_computed in zip(index.columns, computed, strict=True)
    ]
    description: Description = {"name": index.name, "unique": index.is_unique, "column_names": texts}
    if any(computed):
        names = [None if is_computed else text for text, is_computed in zip(texts, computed, strict=True)]
        description |= {"expressions": texts, "column_names": names}
    sorting = {
        text: ("desc",) if part.nulls_first else ("desc", "nulls_last")
        for text, part in zip(texts, index.columns, strict=True)
        if part.is_descending
    }
    sorting |= {
        text: ("nulls_first",)
        for text, part in zip(texts, index.columns, strict=True)
        if part.nulls_first and not part.is_descending
    }
    if sorting:
        description["column_sorting"] = sorting
    if index.is_constraint:
        description["duplicates_constraint"] = index.name
    options: Description = {}
    if parameters := definitions.index_parameters(index):
        options["postgresql_with"] = parameters
    if index.predicate is not None:
        options["postgresql_where"] = index.predicate.text
    options["postgresql_include"] = _names(of, index.included)
    if not index.nulls_distinct:
        options["postgresql_nulls_not_distinct"] = True
    if index.state is not IndexState.PUBLIC:
        options["postgresql_invalid"] = True
    return description | {"dialect_options": options}


def _unique_constraints(_reader: _Reader, of: Relation, _schema: str | None) -> list[Description]:
    if not isinstance(of, Table):
        return []
    return [
        {
            "name": index.name,
            "column_names": _names(of, (part.column or 0 for part in index.columns)),
            "dialect_options": {} if index.nulls_distinct else {"postgresql_nulls_not_distinct": True},
        }
        for index in sorted(of.indexes, key=lambda index: index.name)
        if index.is_constraint and index.is_unique
    ]


def _checks(_reader: _Reader, of: Relation, _schema: str | None) -> list[Description]:
    checks = of.own_checks if isinstance(of, Table) else ()
    return [
        {"name": check.name, "sqltext": check.condition.text} for check in sorted(checks, key=lambda check: check.name)
    ]


def _comment(_reader: _Reader, of: Relation, _schema: str | None) -> Description:
    return {"text": of.comment or None if isinstance(of, Table) else None}


def _no_options(_reader: _Reader, _of: Relation, _schema: str | None) -> Description:
    return {}


# -------------------------------------------------------------------- dialect


def _described(describe: Callable[[_Reader, Relation, str | None], T]) -> Callable[..., Described[T]]:
    """A `get_multi_` method."""

    def method(
        self: ReflectingDialect,
        connection: Connection,
        schema: str | None = None,
        filter_names: Collection[str] | None = None,
        scope: ObjectScope = ObjectScope.DEFAULT,
        kind: ObjectKind = ObjectKind.TABLE,
        **_options: object,
    ) -> Described[T]:
        def read(reader: _Reader) -> dict[tuple[str | None, str], T]:
            return {
                (schema, name): describe(reader, of, schema)
                for name, of in reader.relations(schema).items()
                if (filter_names is None or name in filter_names) and _is_wanted(reader, of, scope, kind)
            }

        return self.read(connection, read).items()

    return method


def _is_wanted(reader: _Reader, of: Relation, scope: ObjectScope, kind: ObjectKind) -> bool:
    of_kind = {Table: ObjectKind.TABLE, View: ObjectKind.VIEW}.get(type(of))
    of_scope = ObjectScope.TEMPORARY if reader.is_temporary(of) else ObjectScope.DEFAULT
    return of_kind is not None and of_kind in kind and of_scope in scope


class ReflectingDialect(PGDialect):
    """The part of the dialect that an Inspector asks."""

    supports_statement_cache = True

    def read(self, connection: Any, function: Callable[[_Reader], T]) -> T:
        """Calls `function` as a read-only statement of the connection."""
        result: T = connection.connection.dbapi_connection._read(lambda session, rows: function(_Reader(session, rows)))
        return result

    get_multi_columns = _described(_columns)
    get_multi_pk_constraint = _described(_primary_key)
    get_multi_foreign_keys = _described(_foreign_keys)
    get_multi_indexes = _described(_indexes)
    get_multi_unique_constraints = _described(_unique_constraints)
    get_multi_check_constraints = _described(_checks)
    get_multi_table_comment = _described(_comment)
    get_multi_table_options = _described(_no_options)

    def _relation(self, connection: Connection, name: str, schema: str | None) -> Relation | None:
        return self.read(connection, lambda reader: reader.relations(schema).get(name))

    @cache
    def has_table(self, connection: Connection, table_name: str, schema: str | None = None, **_options: object) -> bool:
        self._ensure_has_table_connection(connection)
        return isinstance(self._relation(connection, table_name, schema), (Table, View))

    def has_multi_table(
        self, connection: Connection, table_names: Collection[str], schema: str | None = None, **_options: object
    ) -> Described[bool]:
        relations = self.read(connection, lambda reader: reader.relations(schema))
        return [((schema, name), isinstance(relations.get(name), (Table, View))) for name in table_names]

    @cache
    def has_sequence(
        self, connection: Connection, sequence_name: str, schema: str | None = None, **_options: object
    ) -> bool:
        return isinstance(self._relation(connection, sequence_name, schema), Sequence)

    @cache
    def has_schema(self, connection: Connection, schema: str, **_options: object) -> bool:  # type: ignore[override]
        return self.read(connection, lambda reader: reader.schema(schema)) is not None

    @cache
    def get_schema_names(self, connection: Connection, **_options: object) -> list[str]:
        schemas = self.read(connection, lambda reader: directory(reader.catalog, reader.database).schemas)
        return sorted(["information_schema", *(schema.name for schema in schemas if schema.name != TEMPORARY_SCHEMA)])

    @cache
    def get_table_oid(
        self, connection: Connection, table_name: str, schema: str | None = None, **_options: object
    ) -> int:
        relation = self._relation(connection, table_name, schema)
        if not isinstance(relation, (Table, View)):
            raise exc.NoSuchTableError(f"{schema}.{table_name}" if schema else table_name)
        return relation.id

    def _relation_names(
        self,
        connection: Connection,
        schema: str | None,
        kind: type[Relation],
        is_temporary: bool,
        *,
        is_materialized: bool = False,
    ) -> list[str]:
        def read(reader: _Reader) -> Iterator[str]:
            return (
                name
                for name, of in reader.relations(schema).items()
                if isinstance(of, kind)
                and reader.is_temporary(of) is is_temporary
                and (getattr(of, "materialized", None) is not None) is is_materialized
            )

        return self.read(connection, lambda reader: list(read(reader)))

    @cache
    def get_table_names(self, connection: Connection, schema: str | None = None, **_options: object) -> list[str]:
        return self._relation_names(connection, schema, Table, False)

    @cache
    def get_view_names(self, connection: Connection, schema: str | None = None, **_options: object) -> list[str]:
        return self._relation_names(connection, schema, View, False)

    @cache
    def get_materialized_view_names(
        self, connection: Connection, schema: str | None = None, **_options: object
    ) -> list[str]:
        return self._relation_names(connection, schema, Table, False, is_materialized=True)

    @cache
    def get_sequence_names(self, connection: Connection, schema: str | None = None, **_options: object) -> list[str]:
        return self._relation_names(connection, schema, Sequence, False)

    @cache
    def get_temp_table_names(self, connection: Connection, schema: str | None = None, **_options: object) -> list[str]:
        return self._relation_names(connection, schema, Table, True)

    @cache
    def get_temp_view_names(self, connection: Connection, schema: str | None = None, **_options: object) -> list[str]:
        return self._relation_names(connection, schema, View, True)

    @cache
    def get_view_definition(
        self, connection: Connection, view_name: str, schema: str | None = None, **_options: object
    ) -> str:
        view = self._relation(connection, view_name, schema)
        if not isinstance(view, View):
            raise exc.NoSuchTableError(f"{schema}.{view_name}" if schema else view_name)
        return f" {view.text};"
