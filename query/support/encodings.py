"""Texts in the encoding of a client."""

from __future__ import annotations

from phantomdb.query.errors import CharacterNotInRepertoire, UntranslatableCharacter


def decoded(data: bytes, encoding: str = "utf-8") -> str:
    """A client's bytes as text. May raise CharacterNotInRepertoire."""
    try:
        if 0 not in data:
            return data.decode(encoding)
        wrong = 0
    except UnicodeDecodeError as error:
        wrong = data[error.start]
    raise CharacterNotInRepertoire(f'invalid byte sequence for encoding "{encoding.upper()}": 0x{wrong:02x}')


def encoded(text: str, encoding: str) -> bytes:
    """Text for a client. May raise UntranslatableCharacter."""
    try:
        return text.encode(encoding)
    except UnicodeEncodeError as error:
        raise UntranslatableCharacter(
            f'character {text[error.start]!a} has no equivalent in encoding "{encoding.upper()}"'
        ) from None
