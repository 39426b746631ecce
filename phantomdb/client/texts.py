"""What a client has to know of SQL text when its server is lost: what it does to a transaction.

Whether a statement writes is not among that: only its plan tells (query/access/effects.py).
"""

from __future__ import annotations

from enum import Enum

from phantomdb.frontends.sql import _ext as sql_text


class Effect(Enum):
    """What one statement does, as far as the client must know."""

    BEGINS = "begins"
    COMMITS = "commits"
    ROLLS_BACK = "rolls back"  # and leaves none: not to a savepoint, not AND CHAIN
    COPIES = "copies"
    OTHER = "other"


def effects_of(text: str) -> list[Effect]:
    """Returns the effect of each statement of a text, and two for COMMIT AND CHAIN. The list is never empty."""
    try:
        data, spans = text.encode(), sql_text.statements(text)
    except (AttributeError, UnicodeError):  # the server refuses it
        return [Effect.OTHER]
    return [effect for start, stop in spans for effect in _effects(data[start:stop])] or [Effect.OTHER]


def looks_like_query(text: str) -> bool:
    """Only for the wording of an error: a query may write, too."""
    return text.lstrip()[:7].upper().startswith(("SELECT", "VALUES", "TABLE", "SHOW", "EXPLAIN"))


def _effects(statement: bytes) -> list[Effect]:
    first, *others = _words(statement, 5)
    is_chained = b"CHAIN" in others and b"NO" not in others
    if first in (b"BEGIN", b"START"):
        return [Effect.BEGINS]
    if first in (b"COMMIT", b"END"):
        return [Effect.COMMITS, Effect.BEGINS] if is_chained else [Effect.COMMITS]
    if first in (b"ROLLBACK", b"ABORT") and b"TO" not in others and not is_chained:
        return [Effect.ROLLS_BACK]
    if first == b"COPY":
        return [Effect.COPIES]
    return [Effect.OTHER]


def _words(text: bytes, most: int) -> list[bytes]:
    return [text[start:stop].upper() for _, start, stop in sql_text.tokens(text.decode())[:most]]
