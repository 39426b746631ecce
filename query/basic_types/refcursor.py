"""refcursor: the name of a cursor."""

from __future__ import annotations

from phantomdb.query.types import DataType
from phantomdb.query.types.registry import register


@register
class Refcursor(DataType):
    name, oid, array_oid = "refcursor", 1790, 2201
    is_comparable = False

    def parse(self, text: str) -> str:
        return text


REFCURSOR = Refcursor.declare()
