"""PostgreSQL's hash, for hashtext() and for partitions: Bob Jenkins' lookup3."""

from __future__ import annotations

_MASK = 0xFFFFFFFF
_START = 0x9E3779B9 + 3923095
# The steps of the mix, (a, b, bits, c): a -= b; a ^= b rotated by `bits`; b += c.
_MIX = ((0, 2, 4, 1), (1, 0, 6, 2), (2, 1, 8, 0), (0, 2, 16, 1), (1, 0, 19, 2), (2, 1, 4, 0))
_END = ((2, 1, 14), (0, 2, 11), (1, 0, 25), (2, 1, 16), (0, 2, 4), (1, 0, 14), (2, 1, 24))


def _rotated(word: int, bits: int) -> int:
    return (word << bits | word >> 32 - bits) & _MASK


def hash_of_text(text: str) -> int:
    low = seeded_hash(text.encode(), 0) & _MASK
    return low - (1 << 32) if low >> 31 else low


def _mix(words: list[int]) -> None:
    for one, other, bits, third in _MIX:
        words[one] = (words[one] - words[other] & _MASK) ^ _rotated(words[other] & _MASK, bits)
        words[other] = words[other] + words[third] & _MASK


def seeded_hash(data: bytes, seed: int) -> int:
    """All 64 bits."""
    words = [(_START + len(data)) & _MASK] * 3
    if seed:
        words[0] += seed >> 32
        words[1] += seed & _MASK
        _mix(words)
    whole = len(data) // 12 * 12
    for start in range(0, whole, 12):
        for number in range(3):
            words[number] += int.from_bytes(data[start + 4 * number : start + 4 * number + 4], "little")
        _mix(words)
    rest = data[whole:]
    words[0] += int.from_bytes(rest[:4], "little")
    words[1] += int.from_bytes(rest[4:8], "little")
    words[2] += int.from_bytes(rest[8:], "little") << 8  # the lowest byte is reserved for the length
    words = [word & _MASK for word in words]
    for one, other, bits in _END:
        words[one] = (words[one] ^ words[other]) - _rotated(words[other], bits) & _MASK
    return words[1] << 32 | words[2]
