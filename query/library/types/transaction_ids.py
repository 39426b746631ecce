"""The types of transaction ids: xid8, in which programs keep what pg_current_xact_id() gives, and the shorter xid.

That function has been released with the result bigint, so integers convert to xid8 implicitly.
"""

from __future__ import annotations

import struct

from phantomdb.query._ext.values import read_int
from phantomdb.query.errors import NumericValueOutOfRange
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, INT

_BINARY, _SHORT = struct.Struct(">q"), struct.Struct(">I")


def _checked(number: int) -> int:
    if number < 0:
        raise NumericValueOutOfRange("xid8 out of range: here it has the values of bigint from 0 on")
    return number


@register
class FullTransactionId(DataType):
    name, oid, array_oid = "xid8", 5069, 271
    category, size = "N", 8  # in PostgreSQL it is U, which would leave it no common type with bigint
    storage = Kind.INT

    def parse(self, text: str) -> int:
        return _checked(read_int(64, text))

    def format(self, value: int) -> str:
        return str(value)

    def send(self, value: int, encoding: str) -> bytes:
        return _BINARY.pack(value)

    def receive(self, data: bytes, encoding: str) -> int:
        return _checked(*_BINARY.unpack(data))

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, _checked) if source in (INT, BIGINT) else None


def _short(number: int) -> int:
    if not 0 <= number < 1 << 32:
        raise NumericValueOutOfRange("xid out of range")
    return number


@register
class TransactionId(DataType):
    name, oid, array_oid = "xid", 28, 1011
    category, size = "N", 4  # as xid8, so that it is compared with integers
    storage = Kind.INT

    def parse(self, text: str) -> int:
        return _short(read_int(64, text))

    def format(self, value: int) -> str:
        return str(value)

    def send(self, value: int, encoding: str) -> bytes:
        return _SHORT.pack(value)

    def receive(self, data: bytes, encoding: str) -> int:
        return _short(*_SHORT.unpack(data))

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, _short) if source in (INT, BIGINT) else None


TransactionId.declare()
