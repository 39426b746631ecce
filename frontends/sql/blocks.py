"""The text of a block in PL/pgSQL, token by token.

    Reader    reads the tokens
    Piece     a part of it that is SQL
"""
from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from phantomdb.core._ext.text import sql_text
from phantomdb.core.query.errors import SyntaxFailure


class Token(NamedTuple):
    word: str                            # in lower case; "" for constants and quoted names
    start: int
    stop: int


class Piece:
    """A part of the block's text that is SQL."""

    def __init__(self, data: bytes, tokens: Sequence[Token]) -> None:
        self.data, self.tokens = data, tokens

    def text(self) -> str:
        return self.data[self.tokens[0].start:self.tokens[-1].stop].decode() if self.tokens else ""


class Reader:
    """Reads the text of a block."""

    def __init__(self, text: str) -> None:
        self.data = text.encode()
        self.tokens = [Token(self.data[start:stop].decode().lower() if kind in (
            sql_text.WORD, sql_text.MARK, sql_text.OPERATOR) else "", start, stop)
            for kind, start, stop in sql_text.tokens(text)]
        self.index = 0

    @property
    def word(self) -> str:
        return self.tokens[self.index].word if self.index < len(self.tokens) else ""

    def take(self, *words: str) -> bool:
        """Consumes the words if they come next."""
        next_words = [token.word for token in self.tokens[self.index:self.index + len(words)]]
        if next_words != list(words):
            return False
        self.index += len(words)
        return True

    def expect(self, *words: str) -> None:
        if not self.take(*words):
            there = self.data[self.tokens[self.index].start:self.tokens[self.index].stop].decode() \
                if self.index < len(self.tokens) else "end of the block"
            raise SyntaxFailure(f'syntax error at or near "{there}": {" ".join(words).upper()} is expected')

    def name(self) -> str:
        """The next word, or name in quotes."""
        token = self.tokens[self.index]
        self.index += 1
        return token.word or self.data[token.start + 1:token.stop - 1].decode().replace('""', '"')

    def until(self, *ends: str) -> Piece:
        """Reads up to one of the words, outside of parentheses and CASE."""
        first, depth = self.index, 0
        while self.index < len(self.tokens):
            word = self.word
            if depth == 0 and word in ends:
                break
            depth += (word in ("(", "[", "case")) - (word in (")", "]") or (word == "end" and depth > 0))
            self.index += 1
        if self.index == first:
            self.expect("a statement or an expression")
        return Piece(self.data, self.tokens[first:self.index])

    def sql(self) -> Piece:
        """Reads a SQL statement and its semicolon."""
        piece = self.until(";")
        self.expect(";")
        return piece
