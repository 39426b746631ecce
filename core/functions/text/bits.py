"""Functions of bit strings, which are texts of 0 and 1 (core/values/forms.py)."""

from __future__ import annotations

import operator

from phantomdb.core.errors.statements import ArraySubscriptError, InvalidParameterValue
from phantomdb.core.functions.registry import scalar
from phantomdb.core.functions.text.strings import overlay, substring
from phantomdb.core.values import BIGINT, BIT, INT, VARBIT
from phantomdb.core.values.forms import combined_bits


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
    scalar(_symbol, (BIT, BIT), BIT, combined_bits(_word), None, _summary)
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
    lambda bits, sought: bits.find(sought) + 1,
    None,
    "the position of the second in the first; 0 if absent",
)
