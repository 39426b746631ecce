"""Splits a text into the tokens of PostgreSQL's default parser."""

from typing import final

@final
class Parser:
    def __new__(cls, text: str) -> Parser: ...

def tokens(text: str) -> list[tuple[int, str]]:
    """The kind and the text of each token."""
