"""The types of values that no column declares: each value of a document carries its own."""

from __future__ import annotations

import datetime
from typing import Any

from phantomdb.query.errors import CannotCoerce
from phantomdb.query.values import (
    DATE,
    JSON,
    NUMERIC,
    TIMESTAMP,
    TIMESTAMPTZ,
    TYPES_BY_CLASS,
    UUID_TYPE,
    JsonNull,
    Kind,
    Type,
    is_uuid,
)


def is_small_long(value: object) -> bool:
    """Whether the value is a bson.Int64 that would fit 32 bits. Documents keep it apart from an int; to SQL it is
    one."""
    return type(value).__name__ == "Int64" and isinstance(value, int) and -1 << 31 <= value < 1 << 31


def type_of(value: Any) -> Type:
    """The type of a value in a flexible table, which no column declares."""
    if isinstance(value, int) and not isinstance(value, bool):
        return _TYPES[int] if -(2**63) <= value < 2**63 else NUMERIC
    if isinstance(value, datetime.datetime):
        return TIMESTAMP if value.tzinfo is None else TIMESTAMPTZ
    if isinstance(value, datetime.date):
        return DATE
    type_ = _TYPES.get(type(value)) or DOCUMENT_TYPES.get(type(value).__name__)
    if type_ is None and is_uuid(value):
        return UUID_TYPE
    if type_ is None:
        raise CannotCoerce(f"a {type(value).__name__} cannot be stored in a database")
    return type_


_TYPES: dict[type, Type] = {**TYPES_BY_CLASS, dict: JSON, list: JSON, JsonNull: JSON}

# Classes of the document frontend, which core knows by name alone. They can only be converted to text.
DOCUMENT_TYPES = {
    "ObjectId": Type(Kind.OBJECT_ID),
    "Regex": Type(Kind.REGEX),
    "MinKey": Type(Kind.MIN_KEY),
    "MaxKey": Type(Kind.MAX_KEY),
    "Timestamp": Type(Kind.BSON_TIMESTAMP),
    "Binary": Type(Kind.BINARY),
    "Code": Type(Kind.CODE),
}
