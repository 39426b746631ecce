"""boolean, bytea and uuid, and the types that no column can have: that of a bare NULL, of any value, and of none."""

from __future__ import annotations

import re
import struct
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values import read_uuid, uuid_of, write_uuid
from phantomdb.query.errors import InvalidParameterValue, InvalidTextRepresentation
from phantomdb.query.types import Cast, Context, DataType, Kind, Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import BOOL, BYTES, UUID_TYPE
from phantomdb.query.values.dynamic_types import type_of

if TYPE_CHECKING:
    from uuid import UUID

    from phantomdb.query.types.styles import Styles

_TRUE = {"t", "tr", "tru", "true", "y", "ye", "yes", "on", "1"}
_FALSE = {"f", "fa", "fal", "fals", "false", "n", "no", "of", "off", "0"}
_BLANKS = " \t\n\r\f\v"


@register
class Boolean(Primitive):
    name, sql_name, oid, array_oid = "bool", "boolean", 16, 1000
    category, is_preferred, size = "B", True, 1
    plain = BOOL
    graphql_scalar = "Boolean"

    def parse(self, text: str) -> bool:
        word = text.strip(_BLANKS).lower()
        if word not in _TRUE and word not in _FALSE:
            raise InvalidTextRepresentation(f'invalid input syntax for type boolean: "{text}"')
        return word in _TRUE

    def format(self, value: bool) -> str:
        return "true" if value else "false"

    def send(self, value: bool, encoding: str) -> bytes:
        return b"\1" if value else b"\0"

    def receive(self, data: bytes, encoding: str) -> object:
        return struct.unpack(">?", data)[0]


@register
class Bytea(Primitive):
    name, oid, array_oid = "bytea", 17, 1001
    plain = BYTES
    graphql_scalar = "Bytes"

    def parse(self, text: str) -> bytes:
        """Text after \\x is hexadecimal; any other has the escapes \\\\ and \\ooo."""
        if "\\" not in text:
            return text.encode()
        if text.startswith("\\x"):
            digits = "".join(text[2:].split())
            wrong = re.search(r"[^0-9a-fA-F]", digits)
            if wrong is not None:
                raise InvalidParameterValue(f'invalid hexadecimal digit: "{wrong.group()}"')
            if len(digits) % 2:
                raise InvalidParameterValue("invalid hexadecimal data: odd number of digits")
            return bytes.fromhex(digits)
        if re.fullmatch(r"(?:[^\\]++|\\\\|\\[0-3][0-7]{2})*+", text, re.DOTALL) is None:
            raise InvalidTextRepresentation("invalid input syntax for type bytea")
        pieces = re.split(r"(\\\\|\\[0-3][0-7]{2})", text)
        return b"".join(
            piece.encode() if not piece.startswith("\\") else b"\\" if piece == "\\\\" else bytes([int(piece[1:], 8)])
            for piece in pieces
        )

    def format(self, value: bytes) -> str:
        return "\\x" + value.hex()

    def styled_format(self, styles: Styles) -> Callable[[bytes], str] | None:
        from phantomdb.query.values.styled_texts import write_escaped

        return None if styles.bytea == "hex" else write_escaped

    def send(self, value: bytes, encoding: str) -> bytes:
        return bytes(value)

    def receive(self, data: bytes, encoding: str) -> bytes:
        return bytes(data)


@register
class Uuid(Primitive):
    name, oid, array_oid = "uuid", 2950, 2951
    size = 16
    plain = UUID_TYPE
    graphql_scalar = "UUID"

    def parse(self, text: str) -> UUID:
        if (value := read_uuid(text)) is None:
            raise InvalidTextRepresentation(f'invalid input syntax for type uuid: "{text}"')
        return value

    format = staticmethod(write_uuid)

    def send(self, value: UUID, encoding: str) -> bytes:
        return value.bytes

    def receive(self, data: bytes, encoding: str) -> UUID:
        return uuid_of(bytes(data))


class _Pseudo(DataType):
    category, typtype, size = "P", "p", 4
    is_declarable = False

    def parse(self, text: str) -> str:
        return text


@register
class Unknown(_Pseudo):
    """The type of a bare NULL."""

    name, oid = "unknown", 705
    category, size = "X", -2
    graphql_scalar = "JSON"


@register
class Dynamic(_Pseudo):
    """A field of a document: each value tells its own type. It also serves the kinds that only documents have."""

    name, sql_name, oid = "any", '"any"', 2276

    @property
    def graphql_scalar(self) -> str:  # type: ignore[override]
        return "ObjectId" if self.type.kind is Kind.OBJECT_ID else "JSON"

    def format(self, value: object) -> str:
        own = type_of(value)
        if own.kind < Kind.ANY:
            return own.data_type.format(value)
        from phantomdb.query.values.json import text_of_json_string

        return text_of_json_string(value)


@register
class Void(_Pseudo):
    """The result of a function that returns nothing: an empty text."""

    name, oid = "void", 2278

    def cast_to(self, target: Type) -> Cast | None:
        """Stored plans may pass it to the functions of texts."""
        return Cast(Context.IMPLICIT, unchanged) if target.is_text else None


@register
class Trigger(_Pseudo):
    name, oid = "trigger", 2279


@register
class AccessItem(_Pseudo):
    """Only named in the system catalog."""

    name, oid, array_oid = "aclitem", 1033, 1034
    category, typtype, size = "U", "b", 12
