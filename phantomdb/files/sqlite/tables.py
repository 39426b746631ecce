"""Reads the tables of an SQLite database as batches of rows, and finds the types of their columns."""

from __future__ import annotations

import graphlib
import re
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote

from phantomdb.core.support.system import is_temporary
from phantomdb.files.files import location_of
from phantomdb.query._ext.rows.spilling import batched
from phantomdb.query.errors import BadFileFormat
from phantomdb.query.loading.values import Batch
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    JSON,
    NUMERIC,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Kind,
    Type,
)

if TYPE_CHECKING:
    from phantomdb.query.loading.values import ColumnData

MAGIC = b"SQLite format 3\0"
BATCH_ROWS = 8_192
# By the words in a declared type, the first that fits; and an SQL test of a value `{0}` for it. None: the values are
# texts, which are looked at one by one.
_DECLARED: Sequence[tuple[str, Type, str | None]] = (
    ("BOOL", BOOL, "{0} IN (0, 1)"),
    ("INT(?!ERVAL)(?<!POINT)", BIGINT, "typeof({0}) = 'integer'"),
    ("JSON", JSON, "CASE typeof({0}) WHEN 'blob' THEN 0 ELSE json_valid({0}) END"),
    ("CHAR|CLOB|TEXT|STRING", TEXT, "typeof({0}) <> 'blob'"),
    ("BLOB|BINARY|BYTEA", BYTES, "1"),
    ("REAL|FLOA|DOUB", DOUBLE, "typeof({0}) IN ('integer', 'real')"),
    ("NUM|DEC|MONEY", NUMERIC, "typeof({0}) IN ('integer', 'real')"),
    ("TIMESTAMPTZ|WITH TIME ZONE", TIMESTAMPTZ, None),
    ("DATETIME|TIMESTAMP", TIMESTAMP, None),
    ("DATE", DATE, None),
    ("TIME", TIME, None),
    ("UUID|GUID", UUID_TYPE, None),
)
# A foreign key without a type has that of its parent.
_DESCRIPTION = """
    SELECT c.name, coalesce(nullif(c.type, ''), (
        SELECT p.type FROM pragma_foreign_key_list(?) k, pragma_table_info(k."table") p
        WHERE k."from" = c.name AND coalesce(p.name = k."to" COLLATE NOCASE, p.pk = k.seq + 1)), ''), c.pk
    FROM pragma_table_xinfo(?) c WHERE c.hidden <> 1"""
_FLAGS = "max({0} IS NOT NULL AND NOT (FITS)), max(typeof({0}) = 'blob'), max({0} IS NULL)"
_DATETIMES = (DATE, TIMESTAMP, TIMESTAMPTZ)


class Column(NamedTuple):
    """A column of a SQLite table. `wanted`: the type that `declared` means. `fits`: all values are known to fit it.
    `place_in_key`: from 1."""

    name: str
    declared: str
    wanted: Type | None
    fits: bool
    has_bytes: bool
    has_nulls: bool
    place_in_key: int

    @property
    def certain_type(self) -> Type | None:
        return self.wanted if self.fits else BYTES if self.has_bytes and self.wanted is None else None

    def type_for(self, found: Type) -> Type:
        """The column's type, if its values look like `found`."""
        if self.has_bytes:
            return BYTES
        if found is DATE and self.wanted is not None and self.wanted in _DATETIMES:
            return self.wanted
        return {INT: BIGINT, JSON: TEXT}.get(found, found)

    def is_kept_by(self, type_: Type) -> bool:
        """Whether a column without a certain type is what it was declared to be. Only texts are found to fit late."""
        return (
            self.wanted is None
            or (self.wanted in _DATETIMES and type_ in _DATETIMES)
            or (self.wanted is type_ and type_ in (TIME, UUID_TYPE))
        )


def tables_of(path: str) -> list[str]:
    """Parents come before the tables that refer to them, as far as there is such an order. May raise BadFileFormat."""
    names = [
        name
        for (name,) in rows_of(
            path,
            "SELECT name FROM sqlite_master WHERE type = 'table' "
            "AND name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY rowid",
        )
    ]
    if sqlite3.sqlite_version_info >= (3, 37):  # earlier ones do not tell the inner tables of an index
        inner = {name for (name,) in rows_of(path, "SELECT name FROM pragma_table_list WHERE type = 'shadow'")}
        names = [name for name in names if name not in inner]
    parents: dict[str, list[str]] = {name: [] for name in names}
    for child, parent in rows_of(
        path,
        "SELECT child.name, parent.name FROM sqlite_master child, "
        "pragma_foreign_key_list(child.name) k, sqlite_master parent WHERE child.type = "
        "'table' AND parent.name = k.\"table\" COLLATE NOCASE AND parent.name <> child.name",
    ):
        if child in parents and parent in parents:
            parents[child].append(parent)
    try:
        return list(graphlib.TopologicalSorter(parents).static_order())
    except graphlib.CycleError:
        return names


def columns_of(path: str, table: str) -> list[Column]:
    columns = []
    described = list(rows_of(path, _DESCRIPTION, table, table))
    for start in range(0, len(described), 400):  # a result of SQLite has at most 2,000 columns
        part = described[start : start + 400]
        wanted = [
            next(
                ((type_, test) for words, type_, test in _DECLARED if re.search(words, declared.upper())), (None, None)
            )
            for _, declared, _ in part
        ]
        tests = [
            _FLAGS.replace("FITS", test or "0").format(quoted(name))
            for (name, _, _), (_, test) in zip(part, wanted, strict=True)
        ]
        (flags,) = rows_of(path, f"SELECT {', '.join(tests)} FROM {quoted(table)}")
        for at, ((name, declared, place), (type_, _)) in enumerate(zip(part, wanted, strict=True)):
            has_misfits, has_bytes, has_nulls = map(bool, flags[3 * at : 3 * at + 3])
            columns.append(
                Column(name, declared, type_, type_ is not None and not has_misfits, has_bytes, has_nulls, place)
            )
    return columns


def batches(path: str, table: str, names: Sequence[str], types: Sequence[Type | None] = ()) -> Iterator[Batch]:
    """Reads columns of a SQLite table in batches. `types`: those that the values are meant for, once they are known."""
    rows, first = rows_of(path, f"SELECT {', '.join(map(quoted, names))} FROM {quoted(table)}"), 1
    for part in batched(rows, BATCH_ROWS):
        columns = [
            _values(column, type_)
            for column, type_ in zip(zip(*part, strict=True), types or [None] * len(names), strict=True)
        ]
        yield Batch(names, columns, len(part), partial(location_of, "row", first))
        first += len(part)


def _values(column: Sequence[object], type_: Type | None) -> ColumnData:
    kind = None if type_ is None else type_.kind
    if kind is Kind.BYTES:
        return [value if value is None or value.__class__ is bytes else str(value).encode() for value in column]
    if type_ is not None and kind is Kind.DECIMAL and type_.precision is not None:  # its cast knows a float's noise
        return [value if value.__class__ is float else _value(value) for value in column]
    if kind is Kind.UUID:
        return [value.hex() if isinstance(value, bytes) and len(value) == 16 else _value(value) for value in column]
    if kind is Kind.BOOL or (type_ is not None and type_.is_json):  # as texts, which the casts read
        import pyarrow as pa

        return pa.array([None if value is None else str(_value(value)) for value in column], pa.string())
    return list(map(_value, column))


def rows_of(path: str, query: str, *parameters: str) -> Iterator[tuple[Any, ...]]:
    try:
        with closing(_opened(path)) as connection:
            yield from connection.execute(query, parameters)
    except sqlite3.Error as error:
        raise BadFileFormat(f"the SQLite database cannot be read: {error}") from None


def _opened(path: str) -> sqlite3.Connection:
    if not is_temporary(path):
        return sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)
    # A temporary file may have no name by which SQLite could open it, and must get no log beside it.
    data = bytearray(Path(path).read_bytes())
    data[18:20] = b"\1\1"  # turns off WAL mode: the copy has no log
    connection = sqlite3.connect(":memory:")
    connection.deserialize(bytes(data))
    return connection


def _value(value: object) -> object:
    """The value as JSON would have it; bytes as text in the hex format of bytea."""
    if value.__class__ is float:
        return Decimal(repr(value)) if abs(value) < float("inf") else f"{'-' * (value < 0)}Infinity"
    return f"\\x{value.hex()}" if value.__class__ is bytes else value


def quoted(name: str) -> str:
    return f'"{name.replace(chr(34), chr(34) * 2)}"'
