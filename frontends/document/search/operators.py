"""$search with the operators text, phrase and compound."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from fnmatch import fnmatchcase
from functools import partial
from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.frontends.document.commands.arguments import integer, one_of
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported, check_text
from phantomdb.frontends.document.indexes.labels import SEARCH
from phantomdb.frontends.document.scores import SEARCH_SCORE, scored
from phantomdb.frontends.document.search.arguments import factor, members, one_or_more, text_of
from phantomdb.frontends.document.search.indexes import search_index
from phantomdb.plugin import document_search

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import TextIndex

_OPERATORS = ("text", "phrase", "compound")
_CLAUSES = ("must", "filter", "should", "mustNot")

Q = TypeVar("Q")


class _Operator(Protocol):
    """Makes its query for an index."""

    def __call__(self, texts: TextIndex[Q], /) -> Q: ...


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

        open_texts = partial(document_search("$search").texts, documents.engine)
        with closing(documents.entry_reader(index)) as reader:  # the paths count as read, even if a cursor stays open
            query = self._operator(open_texts(reader, table.layout, index, documents.has_policies))
        with closing(documents.entry_reader(index)) as reader:
            texts = open_texts(reader, table.layout, index, documents.has_policies)
            found = texts.best(query, lambda ranks: documents.read_ranked(ranks, filter_, documents.few_keys(filter_)))
            for score, match in found:
                yield scored(match.document, SEARCH_SCORE, score)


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

    def over(texts: TextIndex[Q]) -> Q:
        paths = [path for path in named if texts.may_have(path)]
        paths += [path for pattern in patterns for path in texts.paths() if fnmatchcase(path, pattern)]
        parts = [texts.words(path, query, how, boost) for path in dict.fromkeys(paths) for query in queries]
        return texts.combined([], parts, [], 1)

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
    return lambda texts: texts.combined(
        [clause(texts) for clause in must + filters],
        [clause(texts) for clause in should],
        [clause(texts) for clause in denied],
        least if must or filters else max(least, 1),
    )
