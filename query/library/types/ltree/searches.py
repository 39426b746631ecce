"""ltxtquery: words that the labels of a path must match wherever they stand, joined by &, | and !."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

from phantomdb.query.errors import ProgramLimitExceeded
from phantomdb.query.library.types.ltree.labels import WORD, LtreeType, Word, labels_of, syntax_error
from phantomdb.query.types.registry import register

NESTING_MAX = 100
_TOKEN = re.compile(rf"({WORD})|(\S)")


class _Operation(NamedTuple):
    symbol: str  # &, | or !
    operands: tuple[_Operation | Word, ...]


_Search = _Operation | Word


class _Reader:
    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = [Word.read(word) if word else symbol for word, symbol in reversed(_TOKEN.findall(text))]

    def whole(self) -> _Search:
        search = self._joined("|", 0)
        if self._tokens:
            raise syntax_error("ltxtquery", self._text, "& or |")
        return search

    def _takes(self, symbol: str) -> bool:
        if is_next := self._tokens[-1:] == [symbol]:
            self._tokens.pop()
        return is_next

    def _joined(self, symbol: str, depth: int) -> _Search:
        operands: list[_Search] = []
        while not operands or self._takes(symbol):
            operands.append(self._joined("&", depth) if symbol == "|" else self._operand(depth))
        return _Operation(symbol, tuple(operands)) if len(operands) > 1 else operands[0]

    def _operand(self, depth: int) -> _Search:
        if depth > NESTING_MAX:
            raise ProgramLimitExceeded(f"an ltxtquery may be nested {NESTING_MAX} deep")
        if self._takes("!"):
            return _Operation("!", (self._operand(depth + 1),))
        if self._takes("("):
            inner = self._joined("|", depth + 1)
            if not self._takes(")"):
                raise syntax_error("ltxtquery", self._text, ")")
            return inner
        if not self._tokens or not isinstance(word := self._tokens.pop(), Word):
            raise syntax_error("ltxtquery", self._text, "a word")
        return word


def _written(search: _Search, outer: str = "") -> str:
    """The text of a search that is an operand of `outer`."""
    if isinstance(search, Word):
        return str(search)
    operands = [_written(operand, search.symbol) for operand in search.operands]
    text = f"!{operands[0]}" if search.symbol == "!" else f" {search.symbol} ".join(operands)
    needs_parentheses = outer == "!" or (search.symbol == "|" and bool(outer))
    return f"( {text} )" if needs_parentheses else text


@lru_cache(maxsize=32)
def _read(text: str) -> _Search:
    return _Reader(text).whole()


def _holds(search: _Search, labels: list[str]) -> bool:
    if isinstance(search, Word):
        return any(map(search.matches, labels))
    results = (_holds(operand, labels) for operand in search.operands)
    return all(results) if search.symbol == "&" else any(results) != (search.symbol == "!")


def satisfies(path: str, search: str) -> bool:
    return _holds(_read(search), labels_of(path))


def needed_labels(search: str) -> list[str]:
    """Returns labels that every path has which satisfies the search."""
    whole = _read(search)
    parts = whole.operands if isinstance(whole, _Operation) and whole.symbol == "&" else (whole,)
    return [part.text for part in parts if isinstance(part, Word) and not part.modifiers]


@register
class Ltxtquery(LtreeType):
    name, oid, array_oid = "ltxtquery", 14024, 14025
    is_comparable = False

    def parse(self, text: str) -> str:
        return _written(_read(text))


LTXTQUERY = Ltxtquery.declare()
