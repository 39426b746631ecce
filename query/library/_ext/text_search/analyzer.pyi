"""Turns a text into lexemes with positions."""

from collections.abc import Callable, Iterable
from typing import Literal, final, overload

@final
class Occurrences: ...

def lower(token: str) -> str: ...

@final
class Analyzer:
    @overload
    def __new__(cls, stem: Callable[[str], str]) -> Analyzer: ...
    @overload
    def __new__(cls, stem: Callable[[int, str], str | None], takes_tokens: Literal[True]) -> Analyzer: ...
    def lexeme(self, kind: int, token: str) -> bytes | None:
        """The lexeme of a token. It is empty for a stop word, and None for a token that has no position."""
    def lexemes(self, text: str) -> list[tuple[bytes, int]]:
        """Each lexeme with its position, in the order of the text."""
    def tsvector(self, texts: Iterable[str], gap: int = 1) -> bytes:
        """The tsvector of some texts. Raises OverflowError if it would be too long."""
