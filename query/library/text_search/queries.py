"""A tsquery as a list of items in postfix order, and its forms: stored, as text, on the wire and as a key.

    'tea' & !'cup':*      [Operand(b"tea"), Operand(b"cup", is_prefix=True), Operator(NOT), Operator(AND)]

query/library/_ext/text_search/tsquery.pyx describes the stored form. Nothing here recurses, since a query of many words
is as deep as it is long.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from functools import cache
from typing import NamedTuple, TypeVar

from phantomdb.query.errors import InvalidParameterValue, ProgramLimitExceeded
from phantomdb.query.library.text_search.vectors import LEXEME_BYTES_MAX, WEIGHTS, quoted
from phantomdb.query.support.encodings import decoded, encoded

NOT, AND, OR, PHRASE = 1, 2, 3, 4
PRIORITIES = {OR: 1, AND: 2, PHRASE: 3, NOT: 4}
DISTANCE_MAX = 16384  # that a query may state; stop words can widen it
ITEMS_MAX = 65_535
_LEXEMES_BYTES_MAX = (1 << 20) - 1
_WIDEST = 32767
_OF_TERM = 5  # its priority
_ITEM = struct.Struct("<BBHI")
_ALL_WEIGHTS, _IS_PREFIX, _IS_IN_PHRASE = 15, 16, 32
_SENT_TERM, _SENT_OPERATOR = 1, 2

T = TypeVar("T")


class Operand(NamedTuple):
    lexeme: bytes
    weights: int = 0  # 1 << weight for each that it accepts; 0: any
    is_prefix: bool = False


class Operator(NamedTuple):
    kind: int
    distance: int = 0  # of a PHRASE

    @property
    def arity(self) -> int:
        return 1 if self.kind == NOT else 2


Item = Operand | Operator


def items(query: bytes) -> list[Item]:
    """Returns the items of a stored query. The empty query has none, and matches nothing."""
    data = 4 + _ITEM.size * item_count(query)
    return [
        Operator(kind, size)
        if kind
        else Operand(query[data + at : data + at + size], flags & _ALL_WEIGHTS, bool(flags & _IS_PREFIX))
        for kind, flags, size, at in _ITEM.iter_unpack(query[4:data])
    ]


def item_count(query: bytes) -> int:
    return int.from_bytes(query[:4], "little")


def stored(listed: Sequence[Item]) -> bytes:
    """The inverse of items(). Raises ProgramLimitExceeded, and IndexError or ValueError if the items are no query."""
    lexemes = [item.lexeme for item in listed if isinstance(item, Operand)]
    at = sum(map(len, lexemes))
    if len(listed) > ITEMS_MAX or at > _LEXEMES_BYTES_MAX:
        raise ProgramLimitExceeded(f"tsquery is too large: it may have {ITEMS_MAX} words and operators, and 1 MB")
    packed = []
    awaited = [0] if listed else []  # for each operand that is still to come: whether it is below a phrase
    for item in reversed(listed):
        flags = awaited.pop()
        if isinstance(item, Operator):
            awaited += [_IS_IN_PHRASE if item.kind == PHRASE else flags] * item.arity
            packed.append(_ITEM.pack(item.kind, flags, min(item.distance, _WIDEST), 0))
            continue
        if (size := len(item.lexeme)) > LEXEME_BYTES_MAX:
            raise ProgramLimitExceeded(f"word is too long in tsquery ({size} bytes, max {LEXEME_BYTES_MAX} bytes)")
        at -= size
        packed.append(_ITEM.pack(0, flags | item.weights | item.is_prefix * _IS_PREFIX, size, at))
    if awaited:
        raise ValueError("an operator lacks an operand")
    return b"".join([len(listed).to_bytes(4, "little"), *reversed(packed), *lexemes])


def folded(listed: Sequence[Item], of_term: Callable[[Operand], T], of_operator: Callable[[Operator, list[T]], T]) -> T:
    """Computes a value for each part of a query that is not empty, from those of its operands."""
    stack: list[T] = []
    for item in listed:
        if isinstance(item, Operand):
            stack.append(of_term(item))
        else:
            stack[-item.arity :] = [of_operator(item, stack[-item.arity :])]
    return stack[0]


def phrase(distance: int) -> Operator:
    """Raises InvalidParameterValue."""
    if not 0 <= distance <= DISTANCE_MAX:
        raise InvalidParameterValue(
            f"distance in phrase operator must be an integer value between zero and {DISTANCE_MAX} inclusive"
        )
    return Operator(PHRASE, distance)


def combined(operator: Operator, *operands: bytes) -> bytes:
    """Applies an operator to stored queries. An empty operand is left out."""
    present = [operand for operand in operands if item_count(operand)]
    if len(present) < len(operands):
        return (present or operands)[0]
    return stored([*(item for operand in operands for item in items(operand)), operator])


def lexemes_of(query: bytes) -> set[bytes]:
    return {item.lexeme for item in items(query) if isinstance(item, Operand)}


def without_negations(listed: Sequence[Item]) -> list[Item]:
    """The part of a query that an index can search for. It is empty if a match need not have any lexeme."""

    def of_operator(operator: Operator, operands: list[list[Item]]) -> list[Item]:
        if operator.kind == NOT or (operator.kind == OR and not all(operands)):
            return []
        left, right = operands
        if left and right:
            left += [*right, operator]
        return left or right

    return folded(listed, lambda term: [term], of_operator) if listed else []


# -------------------------------------------------------------------- as text


def _term_text(term: Operand) -> tuple[str, int]:
    marks = "*" * term.is_prefix + "".join(WEIGHTS[weight] for weight in (3, 2, 1, 0) if term.weights >> weight & 1)
    return quoted(term.lexeme) + (f":{marks}" if marks else ""), _OF_TERM


def _operator_text(operator: Operator, operands: list[tuple[str, int]]) -> tuple[str, int]:
    priority = PRIORITIES[operator.kind]
    texts = [
        f"( {text} )" if inner < priority + (is_right and operator.kind == PHRASE) else text
        for is_right, (text, inner) in enumerate(operands)
    ]
    if operator.kind == NOT:
        return f"!{texts[0]}", priority
    sign = {AND: "&", OR: "|"}.get(operator.kind) or ("<->" if operator.distance == 1 else f"<{operator.distance}>")
    return f" {sign} ".join(texts), priority


def text_of(listed: Sequence[Item]) -> str:
    return folded(listed, _term_text, _operator_text)[0] if listed else ""


# -------------------------------------------------------------------- on the wire


def sent(query: bytes, encoding: str) -> bytes:
    """PostgreSQL's binary format, which has the items in reverse."""
    parts = [item_count(query).to_bytes(4)]
    for item in reversed(items(query)):
        if isinstance(item, Operand):
            parts += bytes([_SENT_TERM, item.weights, item.is_prefix]), encoded(item.lexeme.decode(), encoding), b"\0"
        else:
            parts += bytes([_SENT_OPERATOR, item.kind]), item.distance.to_bytes(2) if item.kind == PHRASE else b""
    return b"".join(parts)


def received(data: bytes, encoding: str) -> bytes:
    """The inverse of sent(). Raises ValueError or IndexError."""
    listed: list[Item] = []
    at = 4
    while at < len(data) and len(listed) <= ITEMS_MAX:
        if data[at] == _SENT_TERM and data[at + 1] <= _ALL_WEIGHTS and (end := data.index(0, at + 3)) > at + 3:
            listed.append(Operand(decoded(data[at + 3 : end], encoding).encode(), data[at + 1], bool(data[at + 2])))
            at = end + 1
        elif data[at] == _SENT_OPERATOR and (kind := data[at + 1]) in PRIORITIES:
            end = at + (4 if kind == PHRASE else 2)
            listed.append(Operator(kind, int.from_bytes(data[at + 2 : end])))
            at = end
        else:
            raise ValueError("an unknown item")
    if at != len(data) or len(listed) != int.from_bytes(data[:4]):
        raise ValueError("a wrong number of items")
    return stored(listed[::-1])


# -------------------------------------------------------------------- as a key


@cache
def _checksum_table() -> list[int]:
    table = list(range(256))
    for _ in range(8):
        table = [entry >> 1 ^ (0xEDB88320 if entry & 1 else 0) for entry in table]
    return table


def term_key(term: Operand) -> bytes:
    """PostgreSQL sorts terms by a checksum of its own, descending. Their weights and prefix marks do not count."""
    table, checksum = _checksum_table(), 0xFFFFFFFF
    for byte in term.lexeme:
        checksum = table[checksum >> 24 ^ byte] ^ (checksum << 8 & 0xFFFFFFFF)
    return b"\1" + (checksum ^ 0x80000000).to_bytes(4) + term.lexeme + b"\0"


def operator_key(operator: Operator, operands: Sequence[bytes]) -> bytes:
    """Returns the sort key of an operator with its operands. `operands`: their keys, from left to right."""
    head = struct.pack(">BBI", 0, PHRASE - operator.kind, 0xFFFFFFFF - len(operands))
    return b"".join([head, *reversed(operands), (0xFFFF - operator.distance).to_bytes(2)])


def key(query: bytes) -> bytes:
    """Bytes that sort as PostgreSQL sorts queries: by their number of items, their size, and then their trees."""
    listed = items(query)
    size = sum(len(item.lexeme) + 1 for item in listed if isinstance(item, Operand))
    return struct.pack(">II", len(listed), size) + (folded(listed, term_key, operator_key) if listed else b"")
