"""PhantomDB: one transactional store with SQL, document and GraphQL frontends.

import phantomdb

with phantomdb.open("data") as db:
    db.kv.put(b"key", b"value")

PYTEST_DONT_REWRITE: or pytest, which finds a plug-in here, warns programs that have imported this package before it.
"""

from __future__ import annotations

from phantomdb.query import BUNDLED as _BUNDLED

TYPE_CHECKING = False  # replaces typing's, whose import takes longer than all the rest here

if TYPE_CHECKING:
    import os
    from typing import Literal, Unpack, overload

    from phantomdb import aio, dbapi, errors
    from phantomdb.app.app import App
    from phantomdb.app.delivery import Change
    from phantomdb.app.jobs.awaited import AsyncSession
    from phantomdb.client.database import RemoteDatabase
    from phantomdb.client.mongo import AsyncMongoClient, MongoClient
    from phantomdb.core.errors import PhantomError, RetryableConflict
    from phantomdb.core.storage.options import Options
    from phantomdb.core.storage.options.arguments import OptionArguments
    from phantomdb.core.version import __version__ as __version__
    from phantomdb.embedded.context import Context, Row
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.transactions import Transaction
    from phantomdb.frontends.document.collection import Collection
    from phantomdb.frontends.graphql.limits import Limits
    from phantomdb.interface import AnyDatabase, AnySession, AnyTransaction
    from phantomdb.query.python_functions.unset import UNSET, Unset
    from phantomdb.query.result import Result
    from phantomdb.query.result.table_rows import TableRow
    from phantomdb.query.types.ranges.values import Multirange, Range
    from phantomdb.query.values import Interval
    from phantomdb.server.route_session import RouteSession
    from phantomdb.server.users.identity import Identity

__all__ = [
    "UNSET",
    "AnyDatabase",
    "AnySession",
    "AnyTransaction",
    "App",
    "AsyncMongoClient",
    "AsyncSession",
    "Change",
    "Collection",
    "Context",
    "Database",
    "Identity",
    "Interval",
    "Limits",
    "MongoClient",
    "Multirange",
    "Options",
    "PhantomError",
    "Range",
    "Result",
    "RetryableConflict",
    "RouteSession",
    "Row",
    "TableRow",
    "Transaction",
    "Unset",
    "aio",
    "connect",
    "dbapi",
    "errors",
    "open",
    "url",
]

_MODULES = {
    **dict.fromkeys(("AnyDatabase", "AnySession", "AnyTransaction"), "interface"),
    "App": "app.app",
    "AsyncMongoClient": "client.mongo",
    "AsyncSession": "app.jobs.awaited",
    "Change": "app.delivery",
    "Collection": "frontends.document.collection",
    "Context": "embedded.context",
    "Database": "embedded.database",
    "Identity": "server.users.identity",
    "Interval": "query.values",
    "Limits": "frontends.graphql.limits",
    "MongoClient": "client.mongo",
    "Multirange": "query.types.ranges.values",
    "Options": "core.storage.options",
    "PhantomError": "core.errors",
    "Range": "query.types.ranges.values",
    "Result": "query.result",
    "RetryableConflict": "core.errors",
    "RouteSession": "server.route_session",
    "Row": "embedded.context",
    "TableRow": "query.result.table_rows",
    "Transaction": "embedded.transactions",
    **dict.fromkeys(("UNSET", "Unset"), "query.python_functions.unset"),
    "__version__": "core.version",
    **{name: name for name in ("aio", "client", "core", "dbapi", "errors", "frontends", "plugin", "query", "server")},
}

# Our own plug-ins, as another package would declare its entry points. Each may be missing from an installation.
_BUNDLED["phantomdb.frontends"] = {
    "document": "phantomdb.frontends.document.frontend:DocumentFrontend",
    "flight": "phantomdb.frontends.flight.frontend:FlightFrontend",
    "graphql": "phantomdb.frontends.graphql.frontend:GraphqlFrontend",
    "postgres": "phantomdb.frontends.postgres.frontend:PostgresFrontend",
    "sql": "phantomdb.frontends.sql.frontend:SqlFrontend",
}
_BUNDLED["phantomdb.services"] = {
    "collections": "phantomdb.frontends.document.frontend:collection_in",
    "validator": "phantomdb.frontends.document.filters.validators:Validator",
    "interpreter": "phantomdb.frontends.sql.routines.run:Interpreter",
    "settings": "phantomdb.frontends.sql.frontend:settings_of",
    "change binder": "phantomdb.frontends.sql.foreign_changes:bind_change",
    "inliner": "phantomdb.frontends.sql.routines.plans:with_bodies",
    "inlined functions": "phantomdb.frontends.sql.routines.plans:functions_inlined",
    "virtual tables": "phantomdb.frontends.sql.system.service:SystemRows",
    "functions": "phantomdb.frontends.sql.functions.index:NAMES",
    "types": "phantomdb.frontends.sql.name_types:TYPES",
    "files": "phantomdb.files.service",
    "library": "phantomdb.query.library",
    "python calls": "phantomdb.query.python_functions.calls:overloads",
}


def open(
    path: str | os.PathLike[str], *, database: str = "main", app: App | None = None, **options: Unpack[OptionArguments]
) -> Database:
    """Opens the database in the folder `path`, creating it if there is none. ":memory:" is a new database without
    files, which is gone when it is closed. `database` picks one of CREATE DATABASE. It runs `app` until then.

    Options are those of `phantomdb.Options`; the most used: `durability` ("commit", "interval", "none"),
    `memtable_bytes`, `block_cache_bytes`, `partitions`, `retention_s`. Raises DatabaseLocked when another process
    has it open, CorruptionError when a file is damaged, NewerFormat when a newer version wrote it. A folder that this
    process has open is shared: the last one to close() it closes it.
    """
    from phantomdb.core.storage.options import Options
    from phantomdb.embedded.database import Database

    chosen = Options.named(options) if options else None
    if app is None:
        return Database(path, chosen, database)
    from phantomdb.app.app import opened_with

    return opened_with(app, lambda: Database(path, chosen, database))


if TYPE_CHECKING:

    @overload
    def connect(
        target: str | os.PathLike[str], *, key: str = "", database: str | None = None, attach: Literal[False] = False
    ) -> RemoteDatabase: ...
    @overload
    def connect(target: str | os.PathLike[str], *, database: str | None = None, attach: Literal[True]) -> Database: ...


def connect(
    target: str | os.PathLike[str], *, key: str = "", database: str | None = None, attach: bool = False
) -> RemoteDatabase | Database:
    """A database that any number of programs use at a time, with the API of open().

    `target` is a folder (the first program starts a small server for it, which lets go of it when the last has left)
    or the address of a server: `phantomdb://[KEY@]host[:port][/name]`. `database` picks one of CREATE DATABASE, in
    place of the URL's. Raises DatabaseLocked when a program has opened the folder exclusively, ConnectionLost when no
    server answers.

    With `attach`, for a folder, statements run in this process and read the server's memory and files directly; only
    commits and locks are sent to the server. The result is then a Database like that of open(), which raises
    DatabaseClosed once the server has ended.
    """
    if attach:
        from phantomdb.client.attaching import attached

        return attached(target, key, database or "main")
    from phantomdb.client.database import connect as connected

    return connected(target, key=key, database=database)


def url(target: str | os.PathLike[str] | Database, scheme: str = "postgresql", *, name: str | None = None) -> str:
    """An address of the folder `target` for psycopg, asyncpg, Django, SQLAlchemy, psql and other clients of PostgreSQL.

    The folder's server is started as for connect(), and stays while this program lives. The URL has a password that
    ends with that server, so ask for it at each start. `target` may also be a database from open(), which this process
    then serves until it is closed. `scheme` may be "postgresql+asyncpg" and its like for SQLAlchemy, "jdbc:postgresql",
    "mongodb" for MongoDB's drivers, or "phantomdb" for connect(). `name` picks a database of CREATE DATABASE. Raises
    the errors of connect().
    """
    from phantomdb.urls import url as address

    return address(target, scheme, name)


def _load(name: str) -> object:
    """The engine is loaded when it is first asked for: not every program that imports phantomdb opens a database."""
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib import import_module

    module = import_module(f"{__name__}.{_MODULES[name]}")
    value = globals()[name] = module if _MODULES[name].endswith(name) else getattr(module, name)
    return value


if not TYPE_CHECKING:  # else a type checker would accept any name
    __getattr__ = _load


def __dir__() -> list[str]:
    return sorted({*globals(), *_MODULES})
