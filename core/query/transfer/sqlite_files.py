"""Reads the tables of an SQLite database as batches of rows. Values keep their SQLite storage class."""
from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

from phantomdb.core.query.errors import BadFileFormat
from phantomdb.core.query.transfer.files import location_of
from phantomdb.core.query.transfer.values import Batch

MAGIC = b"SQLite format 3\0"
BATCH_ROWS = 8_192


def tables_of(path: str) -> list[str]:
    """BadFileFormat."""
    return [name for name, in _rows(path, "SELECT name FROM sqlite_master WHERE type = 'table' "
                                    "AND name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY rowid")]


def columns_of(path: str, table: str) -> tuple[list[str], set[int]]:
    """(names, positions of the columns with blobs)"""
    names = [name for name, in _rows(path, "SELECT name FROM pragma_table_info(?)", table)]
    tests = ", ".join([f"max(typeof({_quoted(name)}) = 'blob')" for name in names]) or "0"
    (flags,) = _rows(path, f"SELECT {tests} FROM {_quoted(table)}")
    return names, {position for position, has_bytes in enumerate(flags) if has_bytes}


def primary_key_of(path: str, table: str) -> list[str]:
    return [name for name, in _rows(path, "SELECT name FROM pragma_table_info(?) WHERE pk ORDER BY pk", table)]


def batches(path: str, table: str, names: Sequence[str]) -> Iterator[Batch]:
    rows, first = _rows(path, f"SELECT {', '.join(map(_quoted, names))} FROM {_quoted(table)}"), 1
    while part := [row for _, row in zip(range(BATCH_ROWS), rows, strict=False)]:
        yield Batch(names, [list(map(_value, column)) for column in zip(*part, strict=True)], len(part),
                    partial(location_of, "row", first))
        first += len(part)


def _rows(path: str, query: str, *parameters: str) -> Iterator[tuple[Any, ...]]:
    try:
        with closing(_opened(path)) as connection:
            yield from connection.execute(query, parameters)
    except sqlite3.Error as error:
        raise BadFileFormat(f"the SQLite database cannot be read: {error}") from None


def _opened(path: str) -> sqlite3.Connection:
    if not path.startswith("/proc/"):
        return sqlite3.connect(f"file:{quote(path)}?mode=ro", uri=True)
    # A temporary file has no name by which SQLite could open it.
    data = bytearray(Path(path).read_bytes())
    data[18:20] = b"\1\1"                                    # turns off WAL mode: the copy has no log
    connection = sqlite3.connect(":memory:")
    connection.deserialize(bytes(data))
    return connection


def _value(value: Any) -> Any:
    """The value as JSON would have it; bytes as text in the hex format of bytea."""
    if value.__class__ is float:
        return Decimal(repr(value)) if abs(value) < float("inf") else f"{'-' * (value < 0)}Infinity"
    return f"\\x{value.hex()}" if value.__class__ is bytes else value


def _quoted(name: str) -> str:
    return f'"{name.replace(chr(34), chr(34) * 2)}"'
