"""JSON documents. core/values/json.py reads and writes their texts."""

from __future__ import annotations

from typing import Any

from phantomdb.core.errors.statements import InvalidBinaryRepresentation
from phantomdb.core.types import Kind, Primitive, Type
from phantomdb.core.types.registry import register
from phantomdb.core.values import JSON
from phantomdb.core.values.json import read_json, write_json


@register
class Json(Primitive):
    name, oid, array_oid = "json", 114, 199
    plain = Type(Kind.JSON, name="json")
    graphql_scalar = "JSON"

    def parse(self, text: str) -> Any:
        return read_json(text)

    def format(self, value: Any) -> str:
        return write_json(value)


@register
class Jsonb(Json):
    name, oid, array_oid = "jsonb", 3802, 3807
    plain = JSON

    def send(self, value: Any, encoding: str) -> bytes:
        return b"\1" + super().send(value, encoding)

    def receive(self, data: bytes, encoding: str) -> Any:
        if data[0] != 1:
            raise InvalidBinaryRepresentation(f"unsupported jsonb version number {data[0]}")
        return super().receive(data[1:], encoding)
