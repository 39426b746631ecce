"""PyMongo's classes as stored values: object ids, regular expressions and the like, which any language may meet.

Importing this module makes core read and write them (core/_ext/codec/objects.pyx). It needs PyMongo's `bson`.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from decimal import Context
from typing import Any

from bson import Binary, Code, Decimal128, Int64, MaxKey, MinKey, ObjectId, Regex, Timestamp, errors
from bson.decimal128 import create_decimal128_context

from phantomdb.core._ext import codec as _objects
from phantomdb.core._ext.support import WrongType, WrongValue
from phantomdb.core.errors import CorruptionError
from phantomdb.query.values import Kind

DECIMAL_CONTEXT: Context = create_decimal128_context()
_FLAGS = {"i": re.IGNORECASE, "l": re.LOCALE, "m": re.MULTILINE, "s": re.DOTALL, "u": re.UNICODE, "x": re.VERBOSE}


class InvalidDocument(errors.InvalidDocument, WrongType):
    """A document cannot hold this value or name."""


def write_regex(value: Any) -> tuple[int, bytes]:
    """The kind and the bytes of a Regex or a compiled pattern."""
    pattern = value.pattern.encode() if isinstance(value.pattern, str) else value.pattern
    if b"\0" in pattern:
        raise WrongValue("a regex must not contain the character of code 0")
    # re.compile() always sets UNICODE for str, so that it needs no letter.
    options = "".join(letter for letter, flag in _FLAGS.items() if value.flags & flag and letter != "u")
    return Kind.REGEX, pattern + b"\0" + options.encode()


def _read_regex(payload: bytes) -> object:
    pattern, zero, options = payload.partition(b"\0")
    if not zero:
        raise CorruptionError("a regex is damaged")
    flags = 0
    for letter in options.decode("ascii", "replace"):
        flags |= _FLAGS.get(letter, 0)
    return Regex(_text(pattern), flags)


def _text(payload: bytes) -> str:
    try:
        return payload.decode()
    except UnicodeDecodeError:
        raise CorruptionError("a text is not UTF-8") from None


def _write_binary(value: Binary) -> tuple[int, bytes]:
    if value.subtype == 0:
        return Kind.BYTES, bytes(value)
    if value.subtype == 4 and len(value) == 16:
        return Kind.UUID, bytes(value)
    return Kind.BINARY, bytes([value.subtype]) + value


def _write_code(value: Code) -> tuple[int, bytes]:
    if value.scope is not None:
        raise WrongType("code with a scope cannot be stored")
    return Kind.CODE, str(value).encode()


def _write_decimal(value: Decimal128) -> tuple[int, str]:
    number = value.to_decimal()
    return Kind.DECIMAL, "NaN" if number.is_nan() else str(number)


def _sized(size: int, make: Callable[[bytes], object]) -> Callable[[bytes], object]:
    def read(payload: bytes) -> object:
        if len(payload) != size:
            raise CorruptionError("a value has a wrong size")
        return make(payload)

    return read


def _read_timestamp(payload: bytes) -> Timestamp:
    number = int.from_bytes(payload, "little")
    return Timestamp(number >> 32, number & 0xFFFFFFFF)


def _read_binary(payload: bytes) -> Binary:
    if not payload:
        raise CorruptionError("a binary is damaged")
    return Binary(payload[1:], payload[0])


_objects.register_document_classes(
    {
        ObjectId: lambda value: (Kind.OBJECT_ID, value.binary),
        Regex: write_regex,
        re.Pattern: write_regex,
        MinKey: lambda _: (Kind.MIN_KEY, b""),
        MaxKey: lambda _: (Kind.MAX_KEY, b""),
        Binary: _write_binary,
        Timestamp: lambda value: (Kind.BSON_TIMESTAMP, (value.time << 32 | value.inc).to_bytes(8, "little")),
        Int64: lambda _: (Kind.INT, b""),
        Code: _write_code,
        Decimal128: _write_decimal,
    },
    {
        Kind.OBJECT_ID: _sized(12, ObjectId),
        Kind.REGEX: _read_regex,
        Kind.MIN_KEY: _sized(0, lambda _: MinKey()),
        Kind.MAX_KEY: _sized(0, lambda _: MaxKey()),
        Kind.BSON_TIMESTAMP: _sized(8, _read_timestamp),
        Kind.INT: Int64,
        Kind.BINARY: _read_binary,
        Kind.CODE: lambda payload: Code(_text(payload)),
        Kind.DECIMAL: lambda text: Decimal128(DECIMAL_CONTEXT.create_decimal(text)),
    },
    InvalidDocument,
)
