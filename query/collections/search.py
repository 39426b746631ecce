"""The search of documents by words and by vectors, as the library provides it (query/library/indexes/collections.py).

A search gives row keys with ranks, the least first. The caller reads the documents, and applies its own filter.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

from phantomdb.query.support.library_contents import require_library, service

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.engine import QueryEngine
    from phantomdb.query.indexes.keys import OrderedKeys
    from phantomdb.query.tables.layout import TableLayout

Document = dict[str, object]
Ranks = Iterable[tuple[float, bytes]]
Analysis = tuple[str, str, int]  # of a field: the analyzer of its texts, that of queries, and its weight


class Found(Protocol):
    """A document that the caller has read."""

    @property
    def row_key(self) -> bytes: ...
    @property
    def document(self) -> Document: ...


F = TypeVar("F", bound=Found)
Q = TypeVar("Q")


class PhraseQuery(Protocol):
    """`words` include those of the phrases. `language` None: that of the index."""

    @property
    def words(self) -> str: ...
    @property
    def phrases(self) -> list[str]: ...
    @property
    def denied_words(self) -> str: ...
    @property
    def denied_phrases(self) -> list[str]: ...
    @property
    def language(self) -> str | None: ...
    @property
    def keeps_case(self) -> bool: ...
    @property
    def keeps_diacritics(self) -> bool: ...


class Phrases(Protocol):
    """One search for a PhraseQuery. `is_exact`: all documents that may match do."""

    is_exact: bool

    def ranked(self) -> Ranks:
        """Minus the score, and the row key, of each document that may match."""

    def count(self) -> int:
        """The number of these documents."""

    def matches(self, document: Document) -> bool:
        """Whether one of these documents does."""


class TextIndex(Protocol[Q]):
    """A text index as one reader sees it. Its queries, of the type Q, also serve other readers of the same index."""

    def phrases(self, query: PhraseQuery, equal: Iterable[tuple[str, object]]) -> Phrases:
        """`equal`: values of the plain keys of the index, by path, which narrow the search."""

    def paths(self) -> list[str]:
        """The paths that may have texts."""

    def may_have(self, path: str) -> bool:
        """Whether texts at the path would be indexed."""

    def words(self, path: str, text: str, how: str, boost: float) -> Q:
        """The query for the words of a text at one path. `how`: "any", "all", or "phrase"."""

    def combined(self, must: Sequence[Q], should: Sequence[Q], denied: Sequence[Q], least: int) -> Q:
        """The query for all of `must`, at `least` so many of `should`, and none of `denied`."""

    def best(self, query: Q, read: Callable[[Ranks], Iterable[tuple[float, F]]]) -> Iterator[tuple[float, F]]:
        """The matches with their scores, the best first. `read` gives the documents that the caller wants, with their
        ranks and in their order."""


class Nearest(Protocol):
    """One search for a vector. `operator`: the distance by which the index ranks; `dimensions`: of its vectors."""

    @property
    def operator(self) -> str: ...
    @property
    def dimensions(self) -> int | None: ...
    @property
    def has_distances(self) -> bool: ...

    def ranked(self, engine: QueryEngine, reader: EntryReader, keys: OrderedKeys) -> Ranks:
        """A lower bound of the distance, and the row key, in the order of these bounds."""

    def best(self, found: Iterable[tuple[float, F]], path: str, limit: int, candidates: int) -> list[tuple[float, F]]:
        """The `limit` nearest with their distances, after a look at `candidates` or more. `found` is sorted by a lower
        bound of the distance."""


class DocumentSearch(Protocol):
    """The index methods document_texts and document_vectors: what their definitions may say, and their searches."""

    dimensions_max: int

    @property
    def analyzers(self) -> Sequence[str]:
        """The names of those that follow Lucene's."""

    @property
    def languages(self) -> Mapping[str, str]:
        """By its name or code, each language as the names of analyzers end."""

    def mapping(
        self,
        default: Analysis,
        fields: Mapping[str, Analysis],
        dynamic: dict[str, bool],
        language_field: str = "",
        keys: tuple[str, ...] = (),
    ) -> str:
        """The option `mapping` of a text index. `fields`: by path, where "$**" stands for all others. `dynamic`: by the
        path of an object, whether its other paths are indexed, by `default`. `language_field`: the member of any object
        that names the language of its texts. `keys`: the paths whose values narrow a search."""

    def texts(
        self, engine: QueryEngine, reader: EntryReader, layout: TableLayout, index: Index, has_policies: bool
    ) -> TextIndex[Any]:
        """`has_policies`: some rows may be hidden from the reader, so they must not count for scores."""

    def vector_of(self, value: object) -> bytes | None:
        """A value of a document as a stored vector; None if it is no vector."""

    def nearest(self, table: Table, index: Index, vector: bytes) -> Nearest: ...


def document_search(feature: str) -> DocumentSearch:
    """Raises FeatureNotSupported, with the name of the feature, if there is no library."""
    require_library(feature)
    return cast("DocumentSearch", service("search of documents"))
