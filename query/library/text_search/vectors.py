"""A tsvector as a mapping of lexemes to positions, and its forms: stored, as text, on the wire and as a key.

    'cup':2,5A 'tea'      {b"cup": (2, 3 << 14 | 5), b"tea": ()}

query/library/_ext/text_search/tsvector.pyx describes the stored form.
"""

from __future__ import annotations

import re
import struct
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence

from phantomdb.query.errors import InvalidParameterValue, ProgramLimitExceeded, SyntaxFailure
from phantomdb.query.library._ext import text_search as tsvector
from phantomdb.query.support.encodings import decoded, encoded

WEIGHTS = "DCBA"  # by their numbers
WEIGHT_SHIFT = 14
POSITION_MAX = (1 << WEIGHT_SHIFT) - 1  # also the mask of a position beside its weight
POSITIONS_MAX = 256  # of a lexeme
LEXEME_BYTES_MAX = 2046

QUOTED = r"'((?:[^'\\]++|''|\\.)++)'"
_ENTRY = re.compile(
    rf"""(?:{QUOTED}|(?!')((?:[^\s\\]|\\.)(?:[^\s\\:]++|\\.)*+))
         (?::((?:[0-9]++[dD]*+[a-cA-C*]?+,(?=[0-9]))*+[0-9]++[dD]*+[a-cA-C*]?+)(?!\S)|(?!:))\s*+""",
    re.DOTALL | re.VERBOSE,
)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPE_IN_QUOTES = re.compile(r"[\\'](.)", re.DOTALL)
_SUFFIXES = ("", "C", "B", "A")


def lexemes(vector: bytes) -> dict[bytes, tuple[int, ...]]:
    """Returns the lexemes of a stored vector in their order, each with its weighted positions."""
    return {lexeme: struct.unpack(f"<{len(packed) // 2}H", packed) for lexeme, packed in tsvector.entries(vector)}


def stored(found: Mapping[bytes, Sequence[int]]) -> bytes:
    """The inverse of lexemes(), which may come in any order. Raises ProgramLimitExceeded."""
    pairs = [(lexeme, struct.pack(f"<{len(positions)}H", *positions)) for lexeme, positions in sorted(found.items())]
    try:
        return tsvector.from_entries(pairs)
    except OverflowError as error:
        raise ProgramLimitExceeded(str(error)) from None


def concatenated(first: bytes, second: bytes) -> bytes:
    try:
        return tsvector.concatenated(first, second)
    except OverflowError as error:
        raise ProgramLimitExceeded(str(error)) from None


def weight_named(letter: str) -> int:
    """Raises InvalidParameterValue."""
    if len(letter) != 1 or letter not in "ABCDabcd":
        raise InvalidParameterValue(f'unrecognized weight: "{letter}"; there are A, B, C and D')
    return WEIGHTS.index(letter.upper())


# -------------------------------------------------------------------- as text


def quoted(lexeme: bytes) -> str:
    return "'" + lexeme.decode().replace("\\", "\\\\").replace("'", "''") + "'"


def unescaped(in_quotes: str | None, bare: str | None) -> str:
    """The lexeme that was written in one of these ways."""
    if in_quotes is None:
        return _ESCAPE.sub(r"\1", bare) if bare and "\\" in bare else bare or ""
    return _ESCAPE_IN_QUOTES.sub(r"\1", in_quotes) if "\\" in in_quotes or "'" in in_quotes else in_quotes


def text_of(vector: bytes) -> str:
    return " ".join(
        [
            f"{quoted(lexeme)}:{','.join([f'{at & POSITION_MAX}{_SUFFIXES[at >> WEIGHT_SHIFT]}' for at in positions])}"
            if positions
            else quoted(lexeme)
            for lexeme, positions in lexemes(vector).items()
        ]
    )


def bounded_number(digits: str, most: int) -> int:
    """The number, or `most` if it is greater."""
    return min(int(digits.lstrip("0")[:10] or 0), most)


def _position(written: str, text: str) -> int:
    position = bounded_number(written.rstrip("abcdABCD*"), POSITION_MAX)
    if not position:
        raise SyntaxFailure(f'wrong position info in tsvector: "{text}"; positions begin at 1')
    return position if written[-1].isdigit() else weight_named(written[-1].replace("*", "A")) << WEIGHT_SHIFT | position


def _in_order(positions: Iterable[int]) -> list[int]:
    """A position that comes twice keeps its highest weight."""
    highest = {position & POSITION_MAX: position for position in sorted(positions)}
    return [highest[position] for position in sorted(highest)[:POSITIONS_MAX]]


def parse(text: str) -> bytes:
    """Returns the vector that a text means. Raises SyntaxFailure or ProgramLimitExceeded."""
    found: dict[bytes, list[int]] = {}
    at = len(text) - len(text.lstrip())
    while at < len(text):
        if (match := _ENTRY.match(text, at)) is None:
            raise SyntaxFailure(f'syntax error in tsvector: "{text}"')
        positions = found.setdefault(unescaped(match[1], match[2]).encode(), [])
        if match[3]:
            positions += [_position(written, text) for written in match[3].split(",")]
        at = match.end()
    return stored({lexeme: _in_order(listed) if len(listed) > 1 else listed for lexeme, listed in found.items()})


# -------------------------------------------------------------------- on the wire, and as a key


def sent(vector: bytes, encoding: str) -> bytes:
    """PostgreSQL's binary format."""
    parts = [tsvector.lexeme_count(vector).to_bytes(4)]
    for lexeme, positions in lexemes(vector).items():
        parts += encoded(lexeme.decode(), encoding), struct.pack(f">xH{len(positions)}H", len(positions), *positions)
    return b"".join(parts)


def received(data: bytes, encoding: str) -> bytes:
    """The inverse of sent(). Raises ValueError or struct.error."""
    found: dict[bytes, list[int]] = {}
    at = 4
    for _ in range(*struct.unpack_from(">I", data)):
        end = data.index(0, at)
        (count,) = struct.unpack_from(">H", data, end + 1)
        positions = struct.unpack_from(f">{count}H", data, end + 3)
        if end == at or not all(position & POSITION_MAX for position in positions):
            raise ValueError("an empty lexeme, or the position 0")
        found.setdefault(decoded(data[at:end], encoding).encode(), []).extend(positions)
        at = end + 3 + 2 * count
    if at != len(data):
        raise ValueError("bytes behind the last lexeme")
    return stored({lexeme: _in_order(positions) for lexeme, positions in found.items()})


def key(vector: bytes) -> bytes:
    """Bytes that sort as PostgreSQL sorts vectors: by the size that they have there, then lexeme by lexeme."""
    found, size = lexemes(vector), 0
    parts: list[bytes] = []
    for lexeme, positions in found.items():
        size += len(lexeme)
        parts += b"\0" if positions else b"\1", lexeme, b"\0"
        if positions:
            size += size % 2 + 2 + 2 * len(positions)
            descending = [len(positions), *[(at & POSITION_MAX) << 2 | at >> WEIGHT_SHIFT for at in positions]]
            parts += [(0xFFFF - number).to_bytes(2) for number in descending]
    return b"".join([struct.pack(">II", size + 4 * len(found), len(found)), *parts])


def statistics(rows: Iterable[tuple[bytes]], letters: str, check: Callable[[], None]) -> list[tuple[str, int, int]]:
    """ts_stat() of rows that are one vector each. A lexeme without positions counts once, and has no weight."""
    weights = {weight for weight, letter in enumerate(WEIGHTS) if letter in letters.upper()}
    documents, entries = Counter[bytes](), Counter[bytes]()
    for (vector,) in rows:
        check()
        for lexeme, positions in lexemes(vector).items():
            if count := sum(at >> WEIGHT_SHIFT in weights for at in positions) if weights else len(positions) or 1:
                documents[lexeme] += 1
                entries[lexeme] += count
    return [(lexeme.decode(), documents[lexeme], entries[lexeme]) for lexeme in sorted(documents, reverse=True)]
