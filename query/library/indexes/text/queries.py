"""Boolean queries of words and phrases over a text index of documents, scored by BM25 as in Lucene."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import reduce
from operator import and_
from typing import NamedTuple

from phantomdb.query.library._ext.search import ScoredTerm
from phantomdb.query.library.indexes.text.analyzers import analyzer
from phantomdb.query.library.indexes.text.documents import TextMapping
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.selections import AllOf, AnyOf, Selection, Word

_Terms = dict[Word, ScoredTerm]


class _Analysed(dict[str, dict[bytes, set[tuple[int, int]]]]):
    """A document by path and lexeme: the numbers of each string and word that has it. A path is analysed on demand."""

    def __init__(self, mapping: TextMapping, document: dict[str, object]) -> None:
        self._texts = list(mapping.texts(document))

    def __missing__(self, wanted: str) -> dict[bytes, set[tuple[int, int]]]:
        places = self[wanted] = defaultdict(set)
        for string, (path, name, text) in enumerate(self._texts):
            for lexeme, word in analyzer(name)(text) if path == wanted else ():
                places[lexeme].add((string, word))
        return places


class ScoredQuery(NamedTuple):
    """An operator over the lists of an index."""

    rows: Selection  # that may match
    words: list[Word]
    score: Callable[[_Analysed, _Terms], float | None]  # None: the document does not match
    is_exact: bool  # all `rows` match, and their score is the sum over the words
    is_any: bool  # and they are all rows that have one of the words

    @staticmethod
    def in_field(lists: TextLists, path: str, text: str, how: str, boost: float) -> ScoredQuery:
        """The words of a text at one path. `how`: "any", "all", or "phrase"."""
        lexemes = analyzer(lists.mapping.field(path).search_analyzer)(text)
        words = [Word(path, lexeme, boost) for lexeme in dict(lexemes)]
        is_any = how == "any" or len(lexemes) < 2
        is_phrase = how == "phrase" and not is_any

        def score(document: _Analysed, terms: _Terms) -> float | None:
            places = document[path]
            found = [word for word in words if word.lexeme in places]
            if len(found) < (1 if is_any else len(words)):
                return None
            starts = ({(string, number - offset) for string, number in places[lexeme]} for lexeme, offset in lexemes)
            if is_phrase and not reduce(and_, starts):
                return None
            length = sum(map(len, places.values()))
            return sum([terms[word].score(len(places[word.lexeme]), length) for word in found]) if boost else 0.0

        return ScoredQuery(AnyOf(words) if is_any else AllOf(words), words, score, not is_phrase, is_any)

    @staticmethod
    def combined(
        must: Sequence[ScoredQuery], should: Sequence[ScoredQuery], denied: Sequence[ScoredQuery], least: int
    ) -> ScoredQuery:
        """All of `must`, at `least` so many of `should`, and none of `denied`."""
        if len(should) == 1 and not (must or denied):
            return should[0]

        def score(document: _Analysed, terms: _Terms) -> float | None:
            needed, optional, unwanted = (
                [found for part in parts if (found := part.score(document, terms)) is not None]
                for parts in (must, should, denied)
            )
            return None if len(needed) < len(must) or len(optional) < least or unwanted else sum(needed + optional)

        sets = [part.rows for part in must] + ([AnyOf([part.rows for part in should])] if least else [])
        rows = AllOf(sets, [part.rows for part in denied if part.is_exact])
        is_exact = (
            least <= 1 and all(part.is_any for part in should) and all(part.is_exact for part in (*must, *denied))
        )
        words = [word for part in (*must, *should) for word in part.words]
        return ScoredQuery(rows, words, score, is_exact, is_exact and not (must or denied))

    def scorer(self, lists: TextLists) -> Callable[[dict[str, object]], float | None]:
        """The function from a document to its exact score; None: it does not match."""
        terms = lists.terms(self.words)
        return lambda document: self.score(_Analysed(lists.mapping, document), terms)
