"""The limit of a text's length, for functions whose result can be far longer than their arguments."""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.core.errors.statements import ProgramLimitExceeded

LENGTH_MAX = 0x3FFFFFFF  # bytes; PostgreSQL's limit


def limited(length: int) -> int:
    """Returns `length`. Raises ProgramLimitExceeded if it is more than a text may have."""
    if length > LENGTH_MAX:
        raise ProgramLimitExceeded("requested length too large")
    return length


def joined(texts: Iterable[str], separator: str = "") -> str:
    """str.join(), within the limit."""
    pieces, length = [], -len(separator)
    for text in texts:
        pieces.append(text)
        length = limited(length + len(separator) + len(text))
    return separator.join(pieces)
