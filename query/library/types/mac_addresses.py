"""The addresses of network cards, each stored as its one canonical text.

macaddr     08:00:2b:01:02:03
macaddr8    08:00:2b:01:02:03:04:05    one of six bytes gets ff:fe in its middle
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from functools import partial

from phantomdb.query.errors import InvalidTextRepresentation, NumericValueOutOfRange
from phantomdb.query.functions.registry import scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import Cast, Context, DataType, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import MACADDR

_PAIRS = pattern(r"[0-9a-f]{2}(?:[-:.]?[0-9a-f]{2})*")
_MAKER_BYTES = 3  # the first ones tell who has made the card


def _bytes(address: str) -> bytes:
    return bytes.fromhex(address.replace(":", ""))


class _MacAddress(DataType):
    def _invalid(self, text: str) -> InvalidTextRepresentation:
        return InvalidTextRepresentation(f'invalid input syntax for type {self.name}: "{text}"')

    def send(self, value: str, encoding: str) -> bytes:
        return _bytes(value)

    def receive(self, data: bytes, encoding: str) -> str:
        if len(data) not in (Macaddr.size, self.size):
            raise ValueError
        address: str = self.parse(data.hex())
        return address


@register
class Macaddr(_MacAddress):
    name, oid, array_oid = "macaddr", 829, 1040
    size = 6

    def parse(self, text: str) -> str:
        digits = re.sub(r"[-:.]", "", text.strip()).lower()
        if not re.fullmatch(r"[0-9a-f]{12}", digits):
            raise self._invalid(text)
        return bytes.fromhex(digits).hex(":")


@register
class Macaddr8(_MacAddress):
    name, oid, array_oid = "macaddr8", 774, 775
    size = 8

    def parse(self, text: str) -> str:
        written = text.strip().lower()
        digits, marks = re.sub(r"[-:.]", "", written), set(written) & set("-:.")
        if not _PAIRS.fullmatch(written) or len(marks) > 1 or len(digits) not in (12, 16):
            raise self._invalid(text)
        return bytes.fromhex(digits if len(digits) == 16 else f"{digits[:6]}fffe{digits[6:]}").hex(":")

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, self.parse) if source == MACADDR else None

    def cast_to(self, target: Type) -> Cast | None:
        return Cast(Context.ASSIGNMENT, _shortened) if target == MACADDR else None


def _shortened(address: str) -> str:
    data = _bytes(address)
    if data[3:5] != b"\xff\xfe":
        raise NumericValueOutOfRange("macaddr8 data out of range to convert to macaddr: its middle is not ff:fe")
    return (data[:3] + data[5:]).hex(":")


def _byte_by_byte(combine: Callable[..., int], *addresses: str) -> str:
    return bytes(map(combine, *map(_bytes, addresses))).hex(":")


def _of_maker(address: str) -> str:
    data = _bytes(address)
    return data[:_MAKER_BYTES].ljust(len(data), b"\0").hex(":")


def _with_seventh_bit(address: str) -> str:
    return f"{int(address[:2], 16) | 2:02x}{address[2:]}"


MACADDR8 = Macaddr8.declare()
for _type in (MACADDR, MACADDR8):
    scalar("~", (_type,), _type, partial(_byte_by_byte, lambda byte: byte ^ 0xFF), None, "each bit inverted")
    scalar("&", (_type, _type), _type, partial(_byte_by_byte, operator.and_), None, "the bits that both have")
    scalar("|", (_type, _type), _type, partial(_byte_by_byte, operator.or_), None, "the bits that either has")
    scalar("trunc", (_type,), _type, _of_maker, None, "the first three bytes, and zeros")
scalar("macaddr8_set7bit", (MACADDR8,), MACADDR8, _with_seventh_bit, None, "the address as IPv6 has it")
