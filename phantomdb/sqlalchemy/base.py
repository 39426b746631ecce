"""The base of our SQLAlchemy dialects.

The SQL is PostgreSQL's, and so is pg_catalog, so SQLAlchemy's own PostgreSQL dialect does most of the work. This module
has the differences: the driver's values, which are already Python objects, transactions, and features that the database
lacks. Constructs of sqlalchemy.dialects.postgresql may be used, with options that begin with `postgresql_`.
"""

from __future__ import annotations

import datetime
import itertools
import json
import threading
import weakref
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Self
from urllib.parse import quote, urlencode, urlunsplit

from sqlalchemy import event, exc, types, util
from sqlalchemy.dialects.postgresql import ARRAY, ENUM, HSTORE, INTERVAL, JSON, JSONB
from sqlalchemy.dialects.postgresql import ranges as pg_ranges
from sqlalchemy.dialects.postgresql.base import PGDialect, PGExecutionContext, PGTypeCompiler

from phantomdb.core.storage.file_names import MEMORY
from phantomdb.query.types.ranges.values import Range, multirange_text, range_text
from phantomdb.query.values import JSON_NULL, Interval, Kind, Type, with_documents
from phantomdb.sqlalchemy.enumerations import EnumCompiler, GenericEnum
from phantomdb.sqlalchemy.reflection import ReflectingDialect

if TYPE_CHECKING:
    from types import ModuleType

    from sqlalchemy import Computed
    from sqlalchemy.engine import URL, Dialect, Engine

    from phantomdb import dbapi

Processor = Callable[[Any], Any]  # converts a value on its way to or from the driver

_DAYS_PER_MONTH = 30  # as in the ordering of intervals, and in psycopg
_CONNECTION_STATES = ("08003", "08006")  # SQLSTATE: closed; this process is a fork
_numbers = itertools.count()  # of databases in memory
_BOOLEANS = {"true": True, "false": False, "1": True, "0": False, "yes": True, "no": False, "on": True, "off": False}
# URL options for the client (protocol/servers.py) rather than for dbapi.connect().
_OF_CLIENTS = "server", "read", "max_staleness_s"


# -------------------------------------------------------------------- types


def _json(value: object) -> Any:
    """A stored value as json.loads() would return it, so that json.dumps() accepts it: fractions are floats."""
    match value:
        case Decimal():
            return float(value)
        case list():
            return [_json(item) for item in value]
        case dict():
            return {name: _json(item) for name, item in value.items()}
    return None if value is JSON_NULL else value


def _json_processor(dialect: Any) -> Processor:
    """The driver returns Python objects. A user's deserializer gets them as text from json.dumps()."""
    deserialize = dialect._json_deserializer
    if deserialize is None:
        return _json
    return lambda value: None if value is None else deserialize(json.dumps(_json(value)))


class _Json(JSON[Any]):
    def result_processor(self, dialect: Dialect, _coltype: object) -> Processor:
        return _json_processor(dialect)


class _Jsonb(JSONB[Any]):
    def result_processor(self, dialect: Dialect, _coltype: object) -> Processor:
        return _json_processor(dialect)


class _Hstore(HSTORE):
    """An hstore, which arrives as a dict."""

    def result_processor(self, _dialect: Dialect, _coltype: object) -> None:
        return None


def _timedelta(value: Interval | None) -> datetime.timedelta | None:
    if value is None:
        return None
    return datetime.timedelta(value.months * _DAYS_PER_MONTH + value.days, microseconds=value.microseconds)


def _interval(value: datetime.timedelta | None) -> Interval | None:
    if value is None:
        return None
    return Interval(0, value.days, value.seconds * 1_000_000 + value.microseconds)


class _Interval(INTERVAL):
    """An interval as a timedelta, where a month counts 30 days."""

    def bind_processor(self, _dialect: Dialect) -> Processor:
        return _interval

    def result_processor(self, _dialect: Dialect, _coltype: object) -> Processor:
        return _timedelta

    @classmethod
    def adapt_emulated_to_native(cls, interval: types.Interval, **_options: object) -> Self:  # type: ignore[override]
        return cls(precision=interval.second_precision)


def _array_text(value: object) -> str:
    """Writes an array as PostgreSQL does: {"a","b",NULL}."""
    match value:
        case None:
            return "NULL"
        case list() | tuple():
            return "{" + ",".join(map(_array_text, value)) + "}"
        case bytes():
            value = "\\x" + value.hex()
        case pg_ranges.Range():
            value = range_text(value)
    return '"' + str(value).replace("\\", "\\\\").replace('"', '\\"') + '"'


class _Time(types.Time):
    """A time with a zone arrives as text."""

    def result_processor(self, _dialect: Dialect, _coltype: object) -> Processor | None:
        if not self.timezone:
            return None
        return lambda value: datetime.time.fromisoformat(value) if isinstance(value, str) else value


def _range(value: Range[Any] | None) -> pg_ranges.Range[Any] | None:
    if value is None:
        return None
    return pg_ranges.Range(value.lower, value.upper, bounds=value.bounds, empty=value.isempty)


# Before SQLAlchemy 2.0.26 these were the classes without "Single".
_SINGLE_RANGE: Any = getattr(pg_ranges, "AbstractSingleRange", pg_ranges.AbstractRange)
_SINGLE_RANGE_IMPL: Any = getattr(pg_ranges, "AbstractSingleRangeImpl", None) or vars(pg_ranges)["AbstractRangeImpl"]


class _Range(_SINGLE_RANGE_IMPL):  # type: ignore[misc]
    def result_processor(self, _dialect: Dialect, _coltype: object) -> Processor:
        return _range


class _Multirange(pg_ranges.AbstractMultiRangeImpl[Any]):
    def bind_processor(self, _dialect: Dialect) -> Processor:
        return lambda value: multirange_text(value) if isinstance(value, list) else value

    def result_processor(self, _dialect: Dialect, _coltype: object) -> Processor:
        as_list = getattr(pg_ranges, "MultiRange", list)
        return lambda value: None if value is None else as_list(map(_range, value))


class _Array(ARRAY[Any]):
    """Sent as text with a cast, because an empty list, or one with None, does not reveal its type."""

    render_bind_cast = True

    def bind_processor(self, dialect: Dialect) -> Processor:
        convert = super().bind_processor(dialect)

        def process(value: Any) -> str | None:
            if value is None:
                return None
            return _array_text(convert(value) if convert is not None else value)

        return process

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        """SQLAlchemy's own processor would take an Interval, which is a tuple, for a nested array."""
        convert = self.item_type.dialect_impl(dialect).result_processor(dialect, coltype)
        collect: type[list[Any]] | type[tuple[Any, ...]] = tuple if self.as_tuple else list

        def process(value: object) -> Any:
            if isinstance(value, list):
                return collect(map(process, value))
            return value if convert is None or value is None else convert(value)

        return process


# -------------------------------------------------------------------- dialect


class PhantomExecutionContext(PGExecutionContext):
    """The context of one statement."""

    def get_result_processor(self, type_: Any, name: str, kind: Any) -> Processor | None:
        """Columns whose type SQLAlchemy does not know, as in textual SQL or a function's result, get the values that
        PostgreSQL's drivers return."""
        if (
            isinstance(type_, types.NullType)
            and isinstance(kind, Type)
            and (of := _UNTYPED.get(with_documents(kind).innermost.kind))
        ):
            type_ = of if kind.element is None else _Array(of)
        processor: Processor | None = super().get_result_processor(type_, name, kind)
        return processor


_UNTYPED = {Kind.INTERVAL: _Interval(), Kind.JSON: _Jsonb()}


class _DefinitionCompiler(EnumCompiler):
    def visit_computed_column(self, generated: Computed, **_options: object) -> str:
        """Raises CompileError for `persisted=False`: generated columns are always stored."""
        if generated.persisted is False:
            raise exc.CompileError("computed columns are stored: `persisted` must be None or True")
        text = self.sql_compiler.process(generated.sqltext, include_table=False, literal_binds=True)
        return f"GENERATED ALWAYS AS ({text}) STORED"


class _TypeCompiler(PGTypeCompiler):
    """Names types as they are reflected, so that Alembic sees no change."""

    def visit_VARCHAR(self, type_: types.String, **options: object) -> str:  # noqa: N802
        visit: Any = self.visit_TEXT if type_.length is None else super().visit_VARCHAR
        return str(visit(type_, **options))

    def visit_INTERVAL(self, type_: INTERVAL, **options: object) -> str:  # noqa: N802
        """All intervals have microseconds, so a precision of 6 or more is left out."""
        if type_.precision is not None and type_.precision >= 6:
            type_ = INTERVAL(fields=type_.fields)
        return str(super().visit_INTERVAL(type_, **options))  # type: ignore[no-untyped-call]


class BaseDialect(ReflectingDialect):
    """A blocking dialect for a database in this process. Subclasses adapt it to asyncio and to shared databases."""

    name = "phantomdb"  # an instance is named "postgresql": see __init__()
    driver = "phantomdb"
    default_paramstyle = "qmark"
    supports_statement_cache = True
    supports_native_decimal = True
    supports_constraint_comments = False
    execution_ctx_cls = PhantomExecutionContext
    ddl_compiler = _DefinitionCompiler
    type_compiler_cls = _TypeCompiler
    construct_arguments = []  # options are those of PostgreSQL: postgresql_where and so on
    colspecs = util.update_copy(
        PGDialect.colspecs,
        {
            types.Enum: GenericEnum,
            ENUM: ENUM,
            types.JSON: _Json,
            JSONB: _Jsonb,
            HSTORE: _Hstore,
            types.Interval: _Interval,
            INTERVAL: _Interval,
            types.ARRAY: _Array,
            types.Time: _Time,
            _SINGLE_RANGE: _Range,
            pg_ranges.AbstractMultiRange: _Multirange,
        },
    )

    def __init__(
        self,
        json_serializer: Callable[[Any], str] | None = None,
        json_deserializer: Callable[[str], object] | None = None,
        **options: object,
    ) -> None:
        super().__init__(  # type: ignore[no-untyped-call]
            json_serializer=json_serializer, json_deserializer=json_deserializer, **options
        )
        # Programs ask an engine which SQL it speaks: Alembic, Great Expectations, @compiles(..., "postgresql"),
        # with_variant(..., "postgresql"). The class keeps its own name for code that asks a URL for its kind of server.
        self.name = PGDialect.name
        self._memory = f"{MEMORY}{next(_numbers)}"
        self._keeper: dbapi.Connection | None = None  # keeps the in-memory database alive
        self._engine: weakref.ref[Engine] | None = None
        self._mutex = threading.Lock()

    @classmethod
    def import_dbapi(cls) -> ModuleType:
        from phantomdb import dbapi

        return dbapi

    def create_connect_args(self, url: URL) -> tuple[list[Any], dict[str, Any]]:
        """Raises ArgumentError for an unknown option, an invalid value, or a key without a host."""
        address, query = _address_of(url)
        options = {name: _option(name, value) for name, value in query.items()}
        if options.get("attach") and options.get("shared"):
            raise exc.ArgumentError("an attached folder is a shared one: give attach=true alone")
        if address is not None:  # phantomdb://KEY@host:port/name
            options["database"] = address
        elif url.port or url.username or url.password:
            raise exc.ArgumentError(
                "a folder is phantomdb:///relative or phantomdb:////absolute, a server phantomdb://KEY@host:port/name"
            )
        elif url.database:
            options["database"] = url.database
        return [], options

    def connect(self, *arguments: object, **options: object) -> Any:
        """An in-memory database is shared by the connections of one engine until it is disposed of. Raises
        ArgumentError if neither the URL nor `connect_args` names a database."""
        options.pop("check_same_thread", None)  # left over from SQLite; any thread is accepted here
        if "database" not in options and not arguments:
            raise exc.ArgumentError("the URL names no database: phantomdb:///folder, or phantomdb:///:memory:")
        if options.get("database") == MEMORY:
            options["database"] = self._memory
            with self._mutex:
                if self._keeper is None:
                    self._keeper = self.loaded_dbapi.connect(**options)
                    engine = None if self._engine is None else self._engine()
                    # only now: with any listener, SQLAlchemy does more work for each statement
                    if engine is not None and not event.contains(engine, "engine_disposed", self._disposed):
                        event.listen(engine, "engine_disposed", self._disposed)
        connection = super().connect(*arguments, **options)
        connection._repeat_conflicts()
        return connection

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        assert isinstance(engine.dialect, BaseDialect)
        engine.dialect._engine = weakref.ref(engine)

    @staticmethod
    def _disposed(engine: Any) -> None:
        keeper, engine.dialect._keeper = engine.dialect._keeper, None
        if keeper is not None:
            keeper.close()

    # ---- transactions

    def get_isolation_level_values(self, _connection: object) -> Any:
        return ("SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED", "AUTOCOMMIT")

    def set_isolation_level(self, connection: Any, level: str) -> None:
        connection.autocommit = level == "AUTOCOMMIT"
        if level != "AUTOCOMMIT":
            _set_characteristics(connection, f"ISOLATION LEVEL {level}")

    def get_isolation_level(self, connection: Any) -> Any:
        if connection.autocommit:
            return "AUTOCOMMIT"
        return str(_show(connection, "transaction_isolation")).upper()

    def detect_autocommit_setting(self, connection: Any) -> bool:
        return bool(connection.autocommit)

    def set_readonly(self, connection: dbapi.Connection, value: bool) -> None:
        _set_characteristics(connection, "READ ONLY" if value else "READ WRITE")

    def get_readonly(self, connection: dbapi.Connection) -> bool:
        return bool(_show(connection, "default_transaction_read_only") == "on")

    def do_begin_twophase(self, _connection: object, _xid: object) -> None:
        raise NotImplementedError("there is no two-phase commit")

    # ---- connections

    def do_ping(self, connection: Any) -> bool:
        cursor = connection.cursor()
        cursor.execute("SELECT 1")
        cursor.close()
        connection.rollback()
        return True

    def is_disconnect(self, error: Exception, _connection: object, _cursor: object) -> bool:
        return getattr(error, "sqlstate", None) in _CONNECTION_STATES or "the connection is closed" in str(error)


def _address_of(url: URL) -> tuple[str | None, dict[str, str | tuple[str, ...]]]:
    """Returns the address of the servers, or None for a folder, and the other options. Several hosts are written as in
    PostgreSQL's dialects: phantomdb://KEY@/main?host=a:8643&host=b:8643."""
    query = dict(url.query)
    hosts = query.pop("host", ())
    named = [hosts] if isinstance(hosts, str) else list(hosts)
    if url.host:
        host = f"[{url.host}]" if ":" in url.host else url.host
        named.insert(0, host if url.port is None else f"{host}:{url.port}")
    if not named:
        return None, query
    options = [(name, value) for name in _OF_CLIENTS if name in query for value in _each(query.pop(name))]
    user = "" if url.username is None else f"{quote(url.username, safe='')}@"
    return urlunsplit(("phantomdb", user + ",".join(named), url.database or "", urlencode(options), "")), query


def _each(value: str | Sequence[str]) -> Sequence[str]:
    return [value] if isinstance(value, str) else value


def _option(name: str, value: str | Sequence[str]) -> Any:
    """Converts a URL's option to the type that dbapi.connect() takes."""
    import dataclasses

    from phantomdb.core.storage.options import Options

    kinds: dict[str, type] = {item.name: item.metadata["kind"] for item in dataclasses.fields(Options)}
    kind = (kinds | {"name": str, "isolation": str, "shared": bool, "attach": bool}).get(name, object)
    if kind is object:
        raise exc.ArgumentError(f"there is no option {name!r}")
    if not isinstance(value, str):
        raise exc.ArgumentError(f"the option {name!r} is given more than once")
    try:
        return _BOOLEANS[value.lower()] if kind is bool else kind(value)
    except (KeyError, ValueError):
        raise exc.ArgumentError(f"the option {name!r} must be of type {kind.__name__}, not {value!r}") from None


def _set_characteristics(connection: dbapi.Connection, modes: str) -> None:
    if connection.closed:  # the pool resets connections that are closed when Python ends
        return
    connection.execute(f"SET SESSION CHARACTERISTICS AS TRANSACTION {modes}")
    connection.commit()


def _show(connection: dbapi.Connection, setting: str) -> Any:
    """Reads a setting without leaving a new transaction open."""
    was_in_transaction = connection.in_transaction
    row = connection.execute(f"SHOW {setting}").fetchone()
    if not was_in_transaction:
        connection.rollback()
    assert row is not None
    return row[0]
