"""DB-API 2.0 (PEP 249) over an embedded database.

    connection = phantomdb.dbapi.connect("data")
    with connection, connection.cursor() as cursor:
        cursor.execute("INSERT INTO item VALUES (?, ?)", (1, "a"))

A connection is a session. Unless `autocommit`, its first statement begins a transaction, which commit() or rollback()
ends; BEGIN and COMMIT statements do the same. Connections to one path share one open database in the process: the last
one closes it.

Rows are tuples of the Python types in query/values; a type in `description` is one of its Types, which compares equal
to STRING, BINARY, NUMBER, DATETIME or ROWID.
"""

from __future__ import annotations

import datetime
import os
import time
from typing import Any

from phantomdb.core.storage.options import Options
from phantomdb.dbapi.connection import Connection, Cursor
from phantomdb.dbapi.errors import (
    TRANSLATED,
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,  # noqa: A004
    translated,
)
from phantomdb.embedded.database import Database
from phantomdb.query.values import Kind, Type

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 1  # threads may share the module, but must take turns on a connection
paramstyle = "qmark"  # numeric ($1, :1) and named (:name) are understood as well


# -------------------------------------------------------------------- types


class TypeObject:
    """Equal to the types it stands for."""

    def __init__(self, name: str, *kinds: Kind) -> None:
        self.name, self.kinds = name, frozenset(kinds)

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Type):
            return other.kind in self.kinds
        return self is other

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        return self.name


STRING = TypeObject("STRING", Kind.TEXT, Kind.UUID, Kind.JSON, Kind.ARRAY, Kind.ANY, Kind.NULL)
BINARY = TypeObject("BINARY", Kind.BYTES)
NUMBER = TypeObject("NUMBER", Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DECIMAL)
DATETIME = TypeObject("DATETIME", Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL)
ROWID = TypeObject("ROWID")

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
Binary = bytes


def DateFromTicks(ticks: float) -> datetime.date:  # noqa: N802  (its name in PEP 249)
    """The day of `ticks` seconds since 1970, in the local zone."""
    return datetime.date(*time.localtime(ticks)[:3])


def TimeFromTicks(ticks: float) -> datetime.time:  # noqa: N802
    """The time of day of `ticks` seconds since 1970, in the local zone."""
    return datetime.time(*time.localtime(ticks)[3:6])


def TimestampFromTicks(ticks: float) -> datetime.datetime:  # noqa: N802
    """The timestamp `ticks` seconds after 1970, in the local zone."""
    return datetime.datetime(*time.localtime(ticks)[:6])


# -------------------------------------------------------------------- connections


def connect(
    database: str | os.PathLike[str] | Database,
    *,
    autocommit: bool = False,
    isolation: str = "serializable",
    name: str | None = None,
    shared: bool = False,
    attach: bool = False,
    **options: Any,
) -> Connection:
    """Opens a connection to the database in a folder, with the options of phantomdb.open(), or to an open database.
    `isolation` is a level of SQL, such as "read committed" (docs/data/transactions.md). `name` picks one of its
    databases (CREATE DATABASE). Connections to one path share its options. ":memory:" is a database without files for
    one connection; ":memory:a name" is shared by all connections that give the name, and gone when they are closed.

    phantomdb://host:8643/name, or `shared` with a folder, is a database that other programs use, too
    (docs/guides/clients.md). With `attach`, this process reads a shared folder in place (docs/operations/workers.md).
    """
    from phantomdb.frontends.sql.settings import LEVELS

    level = LEVELS.get(str(isolation).lower())
    if level is None:
        raise InterfaceError(f"isolation must be one of {', '.join(LEVELS)}, not {isolation!r}")
    if isinstance(database, Database):
        if options:
            raise InterfaceError("options are for a path: this database is open already")
        return Connection(database, autocommit, level, name or database.name, owns_database=False)
    path, name = os.fspath(database), name or "main"
    if shared or attach or "://" in path:
        driver = options.pop("_driver", None)  # of SQLAlchemy's asyncio dialect
        if options:
            raise InterfaceError("options cannot be given for a shared database: its server sets them")
        if attach:
            return Connection(_attached(path), autocommit, level, name, owns_database=False)
        from phantomdb.client.dbapi import SharedConnection

        return SharedConnection(path, autocommit, level, name, driver)
    try:
        opened = Database(path, Options(**options) if options else None)
    except TRANSLATED as error:
        raise translated(error) from error
    try:
        return Connection(opened, autocommit, level, name)
    except BaseException:
        opened.close()
        raise


def _attached(folder: str) -> Database:
    from phantomdb.client.attaching import attached_once

    try:
        return attached_once(folder)
    except TRANSLATED as error:
        raise translated(error) from error
