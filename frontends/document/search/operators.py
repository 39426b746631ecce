"""$search with the operators text, phrase and compound.

The index gives the documents that may match an operator, by the sum of BM25 over all its words. For plain words that
sum is the score. Otherwise it is an upper bound: the score is computed from the document, which waits until no later
one can be better. So a $limit reads few documents either way.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from fnmatch import fnmatchcase
from functools import reduce
from operator import and_
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.document.commands.arguments import integer, one_of
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, check_text
from phantomdb.frontends.document.indexes.labels import SEARCH
from phantomdb.frontends.document.scores import SEARCH_SCORE, scored
from phantomdb.frontends.document.search.arguments import factor, members, one_or_more, text_of
from phantomdb.frontends.document.search.indexes import search_index
from phantomdb.query.library._ext.search.bm25 import ScoredTerm
from phantomdb.query.library.indexes.text.analyzers import analyzer
from phantomdb.query.library.indexes.text.documents import TextMapping
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.selections import AllOf, AnyOf, Selection, Word

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents, Match
    from phantomdb.frontends.document.values import Document
    from phantomdb.query._ext.rows.index_search import EntryReader

_OPERATORS = ("text", "phrase", "compound")
_CLAUSES = ("must", "filter", "should", "mustNot")
_Terms = dict[Word, ScoredTerm]
_ROUNDING = 1 + 1e-12  # a score adds its terms in another order than its bound does


class _Analysed(dict[str, dict[bytes, set[tuple[int, int]]]]):
    """A document by path and lexeme: the numbers of each string and word that has it. A path is analysed on demand."""

    def __init__(self, mapping: TextMapping, document: Document) -> None:
        self._texts = list(mapping.texts(document))

    def __missing__(self, wanted: str) -> dict[bytes, set[tuple[int, int]]]:
        places = self[wanted] = defaultdict(set)
        for string, (path, name, text) in enumerate(self._texts):
            for lexeme, word in analyzer(name)(text) if path == wanted else ():
                places[lexeme].add((string, word))
        return places


class _Query(NamedTuple):
    """An operator over the lists of an index."""

    rows: Selection  # that may match
    words: list[Word]
    score: Callable[[_Analysed, _Terms], float | None]  # None: the document does not match
    is_exact: bool  # all `rows` match, and their score is the sum over the words
    is_any: bool  # and they are all rows that have one of the words


_Operator = Callable[[TextLists], _Query]


class Search:
    """The stage $search."""

    def __init__(self, argument: object) -> None:
        options = members("$search", argument, (), ("index", *_OPERATORS))
        self._name = text_of("$search: index", options.pop("index", "default"))
        self._operator = _operator(options, 1.0)

    def run(self, documents: Documents, filter_: Filter) -> Iterator[Document]:
        """The documents that also match a filter, the best first."""
        table = documents.table
        index = search_index(table.table, SEARCH, self._name)[0]

        def lists_of(reader: EntryReader) -> TextLists:
            layout, search = table.layout.index(index.id), documents.engine.placement.search
            return TextLists(reader, layout, table.table, documents.has_policies, search)

        with closing(
            documents.entry_reader(index)
        ) as reader:  # so the paths count as read, even if a cursor stays open
            query = self._operator(lists_of(reader))
        with closing(documents.entry_reader(index)) as reader:
            lists = lists_of(reader)
            found = documents.read_ranked(lists.ranked(query.words, query.rows), filter_, documents.few_keys(filter_))
            if query.is_exact:
                yield from (scored(match.document, SEARCH_SCORE, abs(rank)) for rank, match in found)
            else:
                yield from _rescored(found, query, lists)


def _rescored(found: Iterable[tuple[float, Match]], query: _Query, lists: TextLists) -> Iterator[Document]:
    """Yields the documents by their exact scores, the best first. `found` has them sorted by minus an upper bound of
    their score."""
    terms = lists.terms(query.words)
    waiting: list[tuple[float, bytes, Document]] = []
    for bound, match in found:
        while waiting and waiting[0][0] <= bound * _ROUNDING:
            yield heapq.heappop(waiting)[2]
        if (score := query.score(_Analysed(lists.mapping, match.document), terms)) is not None:
            heapq.heappush(waiting, (-score, match.row_key, scored(match.document, SEARCH_SCORE, score)))
    yield from (document for _, _, document in sorted(waiting))


# -------------------------------------------------------------------- arguments


def _operator(argument: object, boost: float) -> _Operator:
    given = members("$search", argument, (), _OPERATORS)
    if len(given) != 1:
        raise BadValue(f"$search and each of its clauses need exactly one of {', '.join(_OPERATORS)}")
    ((name, options),) = given.items()
    return _compound(options, boost) if name == "compound" else _words(name, options, boost)


def _boost(options: Document) -> float:
    if "score" not in options:
        return 1.0
    return factor("boost", members("boost", members("score", options["score"], ["boost"])["boost"], ["value"])["value"])


def _words(name: str, argument: object, boost: float) -> _Operator:
    """text and phrase."""
    options = members(name, argument, ("query", "path"), ("score", "matchCriteria" if name == "text" else "slop"))
    if integer("slop", options.get("slop", 0), 0):
        raise CommandNotSupported("phrase: a slop other than 0 is not supported")
    how = name if name == "phrase" else one_of("matchCriteria", options.get("matchCriteria", "any"), ("any", "all"))
    queries = [text_of(f"{name}: query", query) for query in one_or_more(options["query"])]
    named, patterns = list[str](), list[str]()
    for path in one_or_more(options["path"]):
        if isinstance(path, str):
            check_text(path)
            named.append(path)
        else:
            pattern = text_of("wildcard", members(f"{name}: path", path, ["wildcard"])["wildcard"])
            patterns.append(pattern.replace("[", "[[]").replace("?", "[?]"))
    boost *= _boost(options)

    def over(lists: TextLists) -> _Query:
        paths = [path for path in named if path in lists.mapping.fields or any(lists.mapping.dynamic.values())]
        paths += [path for pattern in patterns for path in lists.paths() if fnmatchcase(path, pattern)]
        parts = [_in_field(lists, path, query, how, boost) for path in dict.fromkeys(paths) for query in queries]
        return _combined([], parts, [], 1)

    return over


def _compound(argument: object, boost: float) -> _Operator:
    options = members("compound", argument, (), (*_CLAUSES, "minimumShouldMatch", "score"))
    boost *= _boost(options)
    must, filters, should, denied = (
        [
            _operator(clause, boost if name in ("must", "should") else 0.0)
            for clause in one_or_more(options.get(name, []))
        ]
        for name in _CLAUSES
    )
    if not (must or filters or should):
        raise CommandNotSupported("compound needs must, filter or should; mustNot alone is not supported")
    least = integer("minimumShouldMatch", options.get("minimumShouldMatch", 0), 0, len(should))
    return lambda lists: _combined(
        [clause(lists) for clause in must + filters],
        [clause(lists) for clause in should],
        [clause(lists) for clause in denied],
        least if must or filters else max(least, 1),
    )


# -------------------------------------------------------------------- queries


def _in_field(lists: TextLists, path: str, text: str, how: str, boost: float) -> _Query:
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

    return _Query(AnyOf(words) if is_any else AllOf(words), words, score, not is_phrase, is_any)


def _combined(must: Sequence[_Query], should: Sequence[_Query], denied: Sequence[_Query], least: int) -> _Query:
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
    is_exact = least <= 1 and all(part.is_any for part in should) and all(part.is_exact for part in (*must, *denied))
    words = [word for part in (*must, *should) for word in part.words]
    return _Query(rows, words, score, is_exact, is_exact and not (must or denied))
