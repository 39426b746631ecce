"""Bit strings, which are stored as texts of 0 and 1 and ordered like these texts."""

from __future__ import annotations

import operator
import struct
from collections.abc import Callable, Sequence
from functools import partial

from phantomdb.core._ext.codec import unchanged
from phantomdb.query._ext.values.kernels import substring
from phantomdb.query.errors import (
    ArraySubscriptError,
    BitStringLengthMismatch,
    InvalidParameterValue,
    InvalidTextRepresentation,
    NumericValueOutOfRange,
    StringTooLong,
)
from phantomdb.query.functions.aggregates import Fold, aggregate
from phantomdb.query.functions.registry import scalar
from phantomdb.query.functions.text.strings import overlay
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, BIT, INT, MAX_TEXT_LENGTH, VARBIT

_COUNT = struct.Struct(">i")


class _Bits(DataType):
    category, is_guessed_like_text = "V", True

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if modifiers and not 1 <= modifiers[0] <= MAX_TEXT_LENGTH:
            raise InvalidParameterValue(f"length of a bit string must be from 1 to {MAX_TEXT_LENGTH}")
        return Type(Kind.TEXT, length=modifiers[0] if modifiers else None, name=cls.name)

    def parse(self, text: str) -> str:
        """Reads b101, x1f or 101."""
        if text[:1] in ("x", "X"):
            try:
                return "".join(f"{int(digit, 16):04b}" for digit in text[1:])
            except ValueError:
                raise InvalidTextRepresentation(f'"{text}" is not a valid hexadecimal number') from None
        digits = text[1:] if text[:1] in ("b", "B") else text
        if wrong := digits.strip("01"):
            raise InvalidTextRepresentation(f'"{wrong[0]}" is not a valid binary digit')
        return digits

    def send(self, value: str, encoding: str) -> bytes:
        size = (len(value) + 7) // 8
        return _COUNT.pack(len(value)) + int(value.ljust(8 * size, "0") or "0", 2).to_bytes(size)

    def receive(self, data: bytes, encoding: str) -> str:
        (count,), packed = _COUNT.unpack_from(data), data[_COUNT.size :]
        if count < 0 or len(packed) != (count + 7) // 8:
            raise IndexError if count > 8 * len(packed) else ValueError
        return f"{int.from_bytes(packed):0{8 * len(packed)}b}"[:count]

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, unchanged) if isinstance(source.data_type, _Bits) else None


@register
class Bit(_Bits):
    name, oid, array_oid = "bit", 1560, 1561

    @classmethod
    def spell(cls, typmod: int | None = None) -> str:
        return '"bit"' if typmod == -1 else super().spell(typmod)  # `bit` alone would mean a length of 1

    def fit(self, value: str, is_explicit: bool) -> str:
        length = self.type.length or 1
        if len(value) != length and not is_explicit:
            raise BitStringLengthMismatch(f"bit string length {len(value)} does not match type {self}")
        return value[:length].ljust(length, "0")

    def cast_from(self, source: Type) -> Cast | None:
        if _is_wide_integer(source):
            return Cast(Context.EXPLICIT, lambda number: _bits_of_number(number, self.type.length or 1))
        return super().cast_from(source)

    def cast_to(self, target: Type) -> Cast | None:
        if _is_wide_integer(target):
            return Cast(Context.EXPLICIT, lambda bits: _number_of_bits(bits, target.bits))
        return None


@register
class Varbit(_Bits):
    name, sql_name, oid, array_oid = "varbit", "bit varying", 1562, 1563
    is_preferred = True

    def fit(self, value: str, is_explicit: bool) -> str:
        cut = value[: self.type.length]
        if cut != value and not is_explicit:
            raise StringTooLong(f"bit string too long for type {self}")
        return cut


def _is_wide_integer(type_: Type) -> bool:
    """PostgreSQL casts no smallint to bits."""
    return type_.kind is Kind.INT and type_.is_primitive and type_.bits > 16


def _bits_of_number(number: int, length: int) -> str:
    """The last `length` bits in two's complement, so a negative number is filled with ones."""
    return f"{number % (1 << length):0{length}b}"


def _number_of_bits(bits: str, size: int) -> int:
    if len(bits) > size:
        raise NumericValueOutOfRange("integer out of range" if size == 32 else "bigint out of range")
    number = int(bits or "0", 2)
    return number - (1 << size) if len(bits) == size and bits[0] == "1" else number


# -------------------------------------------------------------------- functions


def _combined(word: str) -> Callable[[str, str], str]:
    """The function that computes "and", "or" or "xor" of two bit strings. It raises BitStringLengthMismatch."""
    combine = {"and": operator.and_, "or": operator.or_, "xor": operator.xor}[word]

    def compute(a: str, b: str) -> str:
        if len(a) != len(b):
            raise BitStringLengthMismatch(f"cannot {word.upper()} bit strings of different sizes")
        return f"{combine(int(a, 2), int(b, 2)):0{len(a)}b}" if a else a

    return compute


def _shifted(bits: str, count: int) -> str:
    """Shifts to the left; to the right where `count` is negative."""
    size = len(bits)
    if abs(count) >= size:
        return "0" * size
    return bits[count:] + "0" * count if count >= 0 else "0" * -count + bits[:count]


def _position(bits: str, index: int) -> int:
    if not 0 <= index < len(bits):
        raise ArraySubscriptError(f"bit index {index} out of valid range (0..{len(bits) - 1})")
    return index


def _set(bits: str, index: int, value: int) -> str:
    position = _position(bits, index)
    if value not in (0, 1):
        raise InvalidParameterValue("new bit must be 0 or 1")
    return f"{bits[:position]}{value}{bits[position + 1 :]}"


for _symbol, _word, _summary in (
    ("&", "and", "bits set in both"),
    ("|", "or", "bits set in either"),
    ("#", "xor", "bits set in exactly one"),
):
    scalar(_symbol, (BIT, BIT), BIT, _combined(_word), None, _summary)
    aggregate(f"bit_{_word}", (BIT,), BIT, partial(Fold, _combined(_word)), None, "... of bit strings")
scalar("~", (BIT,), BIT, lambda bits: bits.translate({48: "1", 49: "0"}), None, "all bits inverted")
scalar("<<", (BIT, INT), BIT, _shifted, None, "bits shifted to the left")
scalar(">>", (BIT, INT), BIT, lambda bits, count: _shifted(bits, -count), None, "bits shifted to the right")
scalar("||", (VARBIT, VARBIT), VARBIT, operator.add, None, "the two joined")
for _name in ("length", "bit_length"):
    scalar(_name, (BIT,), INT, len, None, "number of bits")
scalar("octet_length", (BIT,), INT, lambda bits: (len(bits) + 7) // 8, None, "the number of bytes that hold the bits")
scalar("bit_count", (BIT,), BIGINT, lambda bits: bits.count("1"), None, "the number of bits that are set")
scalar("get_bit", (BIT, INT), INT, lambda bits, index: int(bits[_position(bits, index)]), None, "the n-th bit, from 0")
scalar("set_bit", (BIT, INT, INT), BIT, _set, None, "the bits with the n-th set to 0 or 1")
for _name in ("substring", "substr"):
    scalar(
        _name, (BIT, INT, INT), BIT, substring, None, "the n bits from a position on", optional=1, is_not_longer=True
    )
scalar("overlay", (BIT, BIT, INT, INT), BIT, overlay, None, "a part replaced", optional=1)
scalar(
    "strpos",
    (BIT, BIT),
    INT,
    lambda bits, sought: bits.find(sought) + 1 if bits else 0,
    None,
    "the position of the second in the first; 0 if absent",
)
