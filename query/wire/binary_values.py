"""PostgreSQL's binary formats of values, as its protocol and COPY (FORMAT binary) have them.

    binary_writer(type)     value -> bytes                 binary_reader(type)     bytes -> value

Each data type has its own (query/types). NULL is the caller's matter: it has no bytes, only the length -1.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Any

from phantomdb.query.basic_types.containers import as_named, shown_oid
from phantomdb.query.errors import InvalidBinaryRepresentation
from phantomdb.query.types import DataType, Kind, Type

_WITH_SECONDS = (Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL)


def binary_writer(type_: Type, encoding: str = "utf-8") -> Callable[[object], bytes]:
    """The function raises UntranslatableCharacter if `encoding` lacks a character."""
    send = type_.data_type.send
    return lambda value: send(value, encoding)


def binary_reader(type_: Type, encoding: str = "utf-8", oid: int | None = None) -> Callable[[bytes], Any]:
    """Returns the function that reads a value in PostgreSQL's binary format. `oid`: of the type that the client has
    named, if that is not the one which it sees for `type_`. An array is read with as many dimensions as it has. The
    function raises InvalidBinaryRepresentation, and the errors of the type."""
    data_type = as_named(type_, oid or shown_oid(type_))
    inner = type_.innermost
    is_fitted = inner.has_modifiers and (not inner.is_primitive or inner.kind in _WITH_SECONDS)

    def fitted(value: object) -> object:
        if type_.element is not None and isinstance(value, list):
            return [None if item is None else fitted(item) for item in value]
        return inner.data_type.fit(value, False)

    def read(data: bytes) -> object:
        try:
            value = data_type.receive(data, encoding)
        except (struct.error, IndexError, ValueError) as cause:
            error = InvalidBinaryRepresentation(f"incorrect binary data format for type {type_}")
            if _is_too_short(data_type, data, cause):
                error.sqlstate = "08P01"  # type: ignore[misc]  # as in PostgreSQL; its code is that of earlier releases
            raise error from None
        return fitted(value) if is_fitted else value

    return read


def _is_too_short(data_type: DataType, data: bytes, cause: Exception) -> bool:
    """Whether malformed data ends too early. The error of an array, row or range does not tell: it may be that of a
    part which is too long."""
    if data_type.size > 0:
        return len(data) < data_type.size
    return not isinstance(cause, ValueError) and data_type.category not in ("A", "C", "P", "R")
