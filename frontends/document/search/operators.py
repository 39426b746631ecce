"""$search with the operators text, phrase and compound.

The index gives the documents that may match an operator, by the sum of BM25 over all its words. For plain words that
sum is the score. Otherwise it is an upper bound: the score is computed from the document, which waits until no later
one can be better. So a $limit reads few documents either way.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from phantomdb.frontends.document.commands.arguments import integer, one_of
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, check_text
from phantomdb.frontends.document.indexes.labels import SEARCH
from phantomdb.frontends.document.scores import SEARCH_SCORE, scored
from phantomdb.frontends.document.search.arguments import factor, members, one_or_more, text_of
from phantomdb.frontends.document.search.indexes import search_index
from phantomdb.query.library.indexes.text.paths import TextLists
from phantomdb.query.library.indexes.text.queries import ScoredQuery

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents, Match
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import EntryReader

_OPERATORS = ("text", "phrase", "compound")
_CLAUSES = ("must", "filter", "should", "mustNot")
_ROUNDING = 1 + 1e-12  # a score adds its terms in another order than its bound does


_Operator = Callable[[TextLists], ScoredQuery]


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


def _rescored(found: Iterable[tuple[float, Match]], query: ScoredQuery, lists: TextLists) -> Iterator[Document]:
    """Yields the documents by their exact scores, the best first. `found` has them sorted by minus an upper bound of
    their score."""
    score_of = query.scorer(lists)
    waiting: list[tuple[float, bytes, Document]] = []
    for bound, match in found:
        while waiting and waiting[0][0] <= bound * _ROUNDING:
            yield heapq.heappop(waiting)[2]
        if (score := score_of(match.document)) is not None:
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

    def over(lists: TextLists) -> ScoredQuery:
        paths = [path for path in named if path in lists.mapping.fields or any(lists.mapping.dynamic.values())]
        paths += [path for pattern in patterns for path in lists.paths() if fnmatchcase(path, pattern)]
        parts = [
            ScoredQuery.in_field(lists, path, query, how, boost) for path in dict.fromkeys(paths) for query in queries
        ]
        return ScoredQuery.combined([], parts, [], 1)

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
    return lambda lists: ScoredQuery.combined(
        [clause(lists) for clause in must + filters],
        [clause(lists) for clause in should],
        [clause(lists) for clause in denied],
        least if must or filters else max(least, 1),
    )
