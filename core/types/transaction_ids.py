"""xid8, the type in which programs keep what pg_current_xact_id() gives, and xid, that of a row's `xmin`.

That function has been released with the result bigint, so integers convert to xid8 implicitly.

A transaction has no number before it commits, but `RETURNING xmin` needs the value earlier. So `xmin` is a checksum of
the row. That serves optimistic locking, which only asks whether the row is still as it was read.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from decimal import Decimal

import mmh3

from phantomdb.core._ext.kernels.numerics import read_int
from phantomdb.core.errors.statements import NumericValueOutOfRange
from phantomdb.core.functions.registry import Like, scalar
from phantomdb.core.types import Cast, Context, DataType, Kind, Type
from phantomdb.core.types.registry import register
from phantomdb.core.values import BIGINT, INT

_BINARY, _SHORT = struct.Struct(">q"), struct.Struct(">I")
_FIRST_NORMAL, _LARGEST = 3, (1 << 31) - 1  # of a checksum; mappers read it as an integer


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


XID = TransactionId.declare()


def _without_scale(value: object) -> object:
    """The vector executor may give a numeric more zeros at its end than it was stored with."""
    if isinstance(value, list):
        return list(map(_without_scale, value))
    return Decimal(text.rstrip("0")) if isinstance(value, Decimal) and "." in (text := f"{value:f}") else value


def _checksum(types: Sequence[Type]) -> Callable[..., int]:
    """It is computed of the binary format, which no setting of the session changes."""
    writers = [type_.data_type.send for type_ in types]

    def checksum(*values: object) -> int:
        hasher = mmh3.mmh3_x64_128()
        for value, send in zip(values, writers, strict=True):
            data = b"" if value is None else send(_without_scale(value), "utf-8")
            hasher.update(_BINARY.pack(-1 if value is None else len(data)))
            hasher.update(data)
        return hasher.uintdigest() % (_LARGEST - _FIRST_NORMAL) + _FIRST_NORMAL

    return checksum


scalar(
    "row checksum",
    (Like.ANY,),
    XID,
    _checksum,
    None,
    "xmin",
    is_variadic=True,
    is_strict=False,
    is_made_for_types=True,
    is_internal=True,
    shown_as="xmin",
)
