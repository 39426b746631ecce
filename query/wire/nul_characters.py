"""Values with the character U+0000, which programs may store here but PostgreSQL cannot hold.

Its tools take that byte for the end of a text, and its jsonb refuses the escape. So a dump with such a value would be
restored in part, or not at all.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.errors import CharacterNotInRepertoire, QueryError, UntranslatableCharacter
from phantomdb.query.values import TEXT, Kind, Type
from phantomdb.query.values.casts import caster, output_text

ESCAPE = "\\u0000"  # in JSON
SHOWN_CHARACTERS = 64  # of each value of a row
_WITHOUT_TEXTS = frozenset(
    (Kind.BOOL, Kind.INT, Kind.FLOAT, Kind.DECIMAL, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
) | {Kind.INTERVAL, Kind.UUID}
_BYTES_WITHOUT_TEXTS = ("bytea", "vector", "halfvec", "sparsevec")  # tsvector is stored as bytes, too


def may_hold_nul(type_: Type) -> bool:
    element = type_.innermost
    return element.kind not in _WITHOUT_TEXTS and element.name not in _BYTES_WITHOUT_TEXTS


def holds_nul(value: object, type_: Type) -> bool:
    """Whether the value's text has the character itself, or an escape of it that its type does not read."""
    if value is None:
        return False
    text = output_text(value, type_)
    if "\0" not in text and ESCAPE in text:
        try:
            caster(TEXT, type_)(text)
        except QueryError as error:
            return isinstance(error, UntranslatableCharacter)
    return "\0" in text


def nul_error(
    names: Sequence[str], types: Sequence[Type], row: Sequence[object], column: int, source: str = ""
) -> CharacterNotInRepertoire:
    """Returns the error for a value of this row. `source` says where the row is from."""
    texts = ["null" if value is None else output_text(value, type_) for value, type_ in zip(row, types, strict=True)]
    shown = ", ".join(text if len(text) <= SHOWN_CHARACTERS else f"{text[:SHOWN_CHARACTERS]}..." for text in texts)
    return CharacterNotInRepertoire(
        f'column "{names[column]}"{source and " of "}{source} has the character U+0000, which PostgreSQL cannot hold: '
        r"remove it, from a text by regexp_replace(value, '\x00', '', 'g'), or use phantomdb backup",
        column=names[column],
        detail=f"The row contains ({shown}).".replace("\0", "\\0"),
    )


def require_no_nul(names: Sequence[str], types: Sequence[Type], row: Sequence[object], column: int) -> bytes:
    """Raises CharacterNotInRepertoire if the value holds_nul(). For a RowWriter, to which it returns no warning."""
    if holds_nul(row[column], types[column]):
        raise nul_error(names, types, row, column)
    return b""
