"""What a client has to know of SQL text when its server is lost: what it does to a transaction."""
from __future__ import annotations

from enum import Enum

from phantomdb.core._ext.text import sql_text

_READING = (b"SELECT", b"VALUES", b"TABLE", b"SHOW", b"EXPLAIN")


class Effect(Enum):
    """Of one statement."""

    READS = "reads"                      # as far as its first word tells
    BEGINS = "begins"
    COMMITS = "commits"
    ROLLS_BACK = "rolls back"            # the whole transaction, not to a savepoint
    COPIES = "copies"
    OTHER = "other"


def effects_of(text: str) -> list[Effect]:
    """Of each statement; never empty."""
    try:
        data, spans = text.encode(), sql_text.statements(text)
    except (AttributeError, UnicodeError):                   # the server refuses it
        return [Effect.OTHER]
    return [_effect(data[start:stop]) for start, stop in spans] or [Effect.OTHER]


def _effect(statement: bytes) -> Effect:
    first, *others = [statement[start:stop].upper() for _, start, stop in sql_text.tokens(statement.decode())[:3]]
    if first in (b"BEGIN", b"START"):
        return Effect.BEGINS
    if first in (b"COMMIT", b"END"):
        return Effect.COMMITS
    if first in (b"ROLLBACK", b"ABORT") and b"TO" not in others:
        return Effect.ROLLS_BACK
    if first == b"COPY":
        return Effect.COPIES
    return Effect.READS if first in _READING else Effect.OTHER
