"""Searches of a text index by the paths of documents. The paths of an index USING bm25 are its columns."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec import msgpack

from phantomdb.query.indexes import scoring
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.keys import ID_BYTES, after
from phantomdb.query.indexes.method import Search
from phantomdb.query.library.indexes.text import bm25
from phantomdb.query.library.indexes.text.documents import METHOD, TextField, TextMapping, fields_of, mapping_of
from phantomdb.query.library.indexes.text.selections import AnyOf, Selection, Word, best_first, terms_of
from phantomdb.query.plans import plan
from phantomdb.query.values import BYTES

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.catalog.objects import Index, Table
    from phantomdb.query.indexes.groups import GroupSearch
    from phantomdb.query.indexes.layout import IndexLayout
    from phantomdb.query.indexes.method import IndexMethod
    from phantomdb.query.library._ext.search import ScoredTerm
    from phantomdb.query.library.indexes.text.search import Field


class TextLists:
    """The lists of an index, as one search sees them. Each group of a sharded collection searches its own.
    `has_policies`: some rows may be hidden from the reader, so they must not count for scores. `search`: that of the
    Placement."""

    def __init__(
        self,
        reader: EntryReader,
        layout: IndexLayout,
        table: Table,
        has_policies: bool,
        search: Callable[[IndexMethod, Index, Table], GroupSearch | None],
    ) -> None:
        self._score = score = scoring.ROW_SCORE if has_policies else scoring.SCORE
        self._reader, self._keys, index = reader, layout.keys, layout.index
        self._groups: GroupSearch | None = None
        self._field: Callable[[str], Field]
        if index.structure == scoring.STRUCTURE:
            parts = bm25.METHOD.parts(index, table)
            names = [table.column_by_id(part.column or 0).name for part in index.columns]
            fields = {name: parts.field(reader, layout.keys, at, score) for at, name in enumerate(names)}
            self._field = fields.__getitem__
            analyzer = f"postgresql.{parts.configuration.name}"
            field = TextField(analyzer, analyzer)
            self.mapping = TextMapping(field, dict.fromkeys(names, field))
            return
        self.mapping, self._field = mapping_of(index), fields_of(reader, layout.keys, score)
        self._groups = search(METHOD, index, table)

    def paths(self) -> list[str]:
        """Returns the paths that may have texts. For a dynamic mapping it reads one entry of each."""
        if not any(self.mapping.dynamic.values()):
            return list(self.mapping.fields)
        keys, start, paths = self._keys, self._keys.start, []
        while (key := next(self._reader.suffixes(start, keys.stop), None)) is not None:
            paths.append(str(keys.codec.decode(key, ID_BYTES)[0]))
            start = after(keys.prefix_of(paths[-1:]))
        return paths

    def ranked(self, words: Sequence[Word], selection: Selection) -> Iterable[tuple[float, bytes]]:
        """(minus score, row key) of the selected rows, the best for the words first."""
        if self._groups is None:
            return best_first(self._field, words, selection)
        return self._groups.ranked(self._reader, self._keys, (), self._order(words, selection), ()).rows

    def count(self, selection: Selection) -> int:
        return len(selection.rows(self._field)) if self._groups is None else sum(1 for _ in self.ranked((), selection))

    def terms(self, words: Sequence[Word]) -> dict[Word, ScoredTerm]:
        """Returns the term of each word, for scoring a document as ranked() does."""
        groups = self._groups
        sums = None if groups is None else groups.counts(self._reader, self._keys, self._order(words, AnyOf([])))
        if sums is None:
            return dict(zip(words, terms_of(self._field, words), strict=True))
        return {word: self._field(word.path).counted_term(sums, word.lexeme, word.boost) for word in words}

    def _order(self, words: Sequence[Word], selection: Selection) -> Search:
        condition = Condition(0, self._score, (plan.Literal(BYTES, None),), plan.FALSE)
        return Search(condition, [msgpack.encode((words, selection))])
