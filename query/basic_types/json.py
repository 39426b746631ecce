"""JSON: jsonb is stored as a document (query/values/json.py), and json as its text (query/values/json_text.py).

Unlike in PostgreSQL, json converts to jsonb and back unasked, and compares as jsonb does. So it has every operator and
function of jsonb that it does not define itself.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.errors import InvalidBinaryRepresentation
from phantomdb.query.types import Cast, Context, DataType, Kind, Primitive, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import JSON, JSON_AS_JSONB, JSON_NULL, JSON_TEXT
from phantomdb.query.values.casts import caster
from phantomdb.query.values.coercion import can_cast
from phantomdb.query.values.json import read_json, require_json, write_json
from phantomdb.query.values.json_text import read_stored, store_jsonb, unmarked
from phantomdb.query.values.order_bytes import json_bytes


class JsonAsJsonb(Primitive):
    """json as earlier releases declared it: jsonb under the other name."""

    name, oid, array_oid = "json", 114, 199
    plain = JSON_AS_JSONB
    graphql_scalar = "JSON"

    def parse(self, text: str) -> object:
        return read_json(text)

    format = staticmethod(write_json)


@register
class Jsonb(JsonAsJsonb):
    name, oid, array_oid = "jsonb", 3802, 3807
    plain = JSON

    def send(self, value: object, encoding: str) -> bytes:
        return b"\1" + super().send(value, encoding)

    def receive(self, data: bytes, encoding: str) -> object:
        if data[0] != 1:
            raise InvalidBinaryRepresentation(f"unsupported jsonb version number {data[0]}")
        return super().receive(data[1:], encoding)


def _least_context(source: Type, target: Type) -> Context | None:
    return next((context for context in Context if can_cast(source, target, context)), None)


@register
class Json(DataType):
    name, oid, array_oid = "json", 114, 199
    is_canonical = False
    document_type = JSON_AS_JSONB
    graphql_scalar = "JSON"

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        return JSON_TEXT

    def parse(self, text: str) -> str:
        require_json(text)
        return text

    def format(self, value: str) -> str:
        return unmarked(value)

    def key(self, value: str) -> bytes:
        return json_bytes(read_stored(value))

    def cast_from(self, source: Type) -> Cast | None:
        """From jsonb, and from whatever converts to jsonb other than by its text."""
        if source.is_text or (context := _least_context(source, JSON)) is None:
            return None
        convert = caster(source, JSON)
        return Cast(context, lambda value: store_jsonb(convert(value)))

    def cast_to(self, target: Type) -> Cast | None:
        """Likewise."""
        if target.kind is Kind.JSON:
            return Cast(Context.IMPLICIT, read_stored)
        if target.is_text or (context := _least_context(JSON, target)) is None:
            return None
        convert = caster(JSON, target, context is Context.EXPLICIT)
        return Cast(context, lambda value: convert(read_stored(value)))

    def to_python(self, value: str) -> object:
        return read_stored(value)

    def to_json(self, value: str) -> object:
        document = read_stored(value)
        return None if document is JSON_NULL else document
