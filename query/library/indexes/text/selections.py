"""Which rows a search of several fields wants, as data that can be sent to the groups of a sharded table."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import reduce
from operator import and_
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.query.library.indexes.text.search import Field, ranked, union

if TYPE_CHECKING:
    from phantomdb.query.library._ext.search import Rows, ScoredTerm

Fields = Callable[[str], Field]  # by their paths


class Word(Struct, frozen=True, tag=True, array_like=True):
    """The rows with a lexeme in a field. `boost` multiplies its score."""

    path: str
    lexeme: bytes
    boost: float = 1.0

    def rows(self, field: Fields) -> Rows:
        return field(self.path).rows(self.lexeme)


class AnyOf(Struct, frozen=True, tag=True, array_like=True):
    parts: Sequence[Selection]

    def rows(self, field: Fields) -> Rows:
        return union([part.rows(field) for part in self.parts])


class AllOf(Struct, frozen=True, tag=True, array_like=True):
    """The rows of all parts, of which there is at least one, and of none of `denied`."""

    parts: Sequence[Selection]
    denied: Sequence[Selection] = ()

    def rows(self, field: Fields) -> Rows:
        rows: Rows = reduce(and_, [part.rows(field) for part in self.parts])
        return rows - AnyOf(self.denied).rows(field) if self.denied else rows


Selection = Word | AnyOf | AllOf


def terms_of(field: Fields, words: Sequence[Word]) -> list[ScoredTerm]:
    return [field(word.path).term(word.lexeme, word.boost) for word in words]


def best_first(field: Fields, words: Sequence[Word], selection: Selection) -> Iterator[tuple[float, bytes]]:
    """(minus score, row key) of the selected rows, by the sum of BM25 over the words."""
    return ranked(terms_of(field, words), selection.rows(field))
