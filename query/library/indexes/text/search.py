"""Searches of the lists of a text index, as one statement sees them.

    field = Field(reader, keys.prefix_of([0]))
    field.matching(query)                          the rows for `@@`, exactly
    ranked([field.term(b"tea"), field.term(b"cup", boost=2)])      the rows with one of them, by BM25

A serializable transaction has read the lists that it asks for. A score also reads the lengths of all texts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import pieces_of
from phantomdb.query.library._ext.search import (
    Rows,
    ScoredRows,
    ScoredTerm,
    list_prefix,
    lists_of,
    matching_rows,
    merged,
    pack_list,
    pack_lists,
    pack_totals,
    rows_of,
    sum_of,
)
from phantomdb.query.library.text_search import queries
from phantomdb.query.library.text_search.queries import NOT, Operand, Operator

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.indexes.groups import Counts
    from phantomdb.query.library._ext.search import Postings

K1, B = 1.2, 0.75  # the usual parameters of BM25
# What a score that may tell nothing of other rows takes for their counts: texts with a lexeme, texts, and their words.
_ASSUMED_COUNTS = 1, 3, 150
NO_ROWS = rows_of(())
_UNCHECKED_LISTS = 16  # a search of more may take long enough for somebody to cancel it


class Field:
    """The lists of one text of each row. Their keys begin with `prefix`, followed by the lexeme as bytes. Without
    `uses_statistics`, a score depends on its own row alone, for a reader from whom other rows are hidden."""

    __slots__ = ("_b", "_k1", "_lists", "_prefix", "_reader", "_totals", "_uses_statistics")

    def __init__(
        self, reader: EntryReader, prefix: bytes, k1: float = K1, b: float = B, *, uses_statistics: bool = True
    ) -> None:
        self._reader, self._prefix, self._k1, self._b = reader, prefix, k1, b
        self._uses_statistics = uses_statistics
        self._lists: dict[tuple[bytes, int, bool], Rows] = {}
        self._totals: tuple[int, int] | None = None

    def rows(self, lexeme: bytes, weights: int = 0, is_prefix: bool = False) -> Rows:
        """The rows that have the lexeme, as a Operand of a query says. The empty one: all whose text is not NULL."""
        if (rows := self._lists.get((lexeme, weights, is_prefix))) is not None:
            return rows
        if is_prefix:
            rows = merged(self._pieces_from(lexeme), False, weights)
        else:
            if len(self._lists) > _UNCHECKED_LISTS:
                self._check()
            pieces = pieces_of(self._reader, list_prefix(self._prefix, lexeme), pack_list)
            rows = merged(pieces, True, weights) if weights else rows_of(pieces)
        self._lists[lexeme, weights, is_prefix] = rows
        return rows

    def lists_from(self, beginning: bytes) -> dict[bytes, Rows]:
        """The rows of each lexeme that begins so."""
        return {beginning + ending: rows for ending, rows in lists_of(self._pieces_from(beginning)).items()}

    def _pieces_from(self, beginning: bytes) -> tuple[Postings, ...]:
        self._check()
        return pieces_of(self._reader, list_prefix(self._prefix, beginning)[:-1], pack_lists)

    def _check(self) -> None:
        if self._reader.check is not None:
            self._reader.check()

    def matching(self, query: bytes) -> Rows:
        """The rows whose tsvectors match a stored tsquery."""
        return matching_rows(query, self.rows, self._reader.check)

    def term(self, lexeme: bytes, boost: float = 1.0, weights: int = 0, is_prefix: bool = False) -> ScoredTerm:
        """Returns the term of a lexeme, for ranked(). All lexemes with a prefix count as one. The entries must have
        been written with lengths."""
        rows = self.rows(lexeme, weights, is_prefix)
        if not self._uses_statistics:
            return ScoredTerm(rows, *_ASSUMED_COUNTS, self._k1, self._b, boost)
        if self._totals is None:
            self._totals = sum_of(pieces_of(self._reader, list_prefix(self._prefix, b""), pack_totals))
        counts: tuple[int, ...] = len(rows), *self._totals
        if (group := self._reader.group) is not None:
            counts = group.summed(self._name_of(lexeme, weights, is_prefix), counts)
        return ScoredTerm(rows, counts[0], counts[1], counts[2], self._k1, self._b, boost)

    def _name_of(self, lexeme: bytes, weights: int, is_prefix: bool) -> bytes:
        return list_prefix(self._prefix, lexeme) + bytes((weights, is_prefix))

    def counted_term(self, sums: Counts, lexeme: bytes, boost: float = 1.0) -> ScoredTerm:
        """term() without its rows, from what the groups of a sharded table have counted. It reads nothing."""
        counts = sums[self._name_of(lexeme, 0, False)] if self._uses_statistics else _ASSUMED_COUNTS
        return ScoredTerm(NO_ROWS, counts[0], counts[1], counts[2], self._k1, self._b, boost)

    def terms_of(self, query: bytes, boost: float = 1.0) -> list[ScoredTerm]:
        """The distinct terms of a stored tsquery that are not negated."""
        items = queries.items(query)
        wanted = queries.folded(items, lambda term: [term], _unless_negated) if items else []
        return [self.term(term.lexeme, boost, term.weights, term.is_prefix) for term in dict.fromkeys(wanted)]

    def search(self, query: bytes) -> Iterator[tuple[float, bytes]]:
        """ranked() for the rows that match a stored tsquery, by its terms."""
        return ranked(self.terms_of(query), self.matching(query))


def ranked(terms: Sequence[ScoredTerm], among: Rows | None = None) -> Iterator[tuple[float, bytes]]:
    """(minus score, row key) for the rows `among`, or else for all that have one of the terms: the best first, and
    equal ones in the order of their keys. The terms may be of different fields; their scores add up."""
    return ScoredRows(terms, union([term.rows for term in terms]) if among is None else among)


def union(sets: Sequence[Rows]) -> Rows:
    """By halves, so that no row is copied often."""
    if len(sets) <= 1:
        return sets[0] if sets else NO_ROWS
    middle = len(sets) // 2
    return union(sets[:middle]) | union(sets[middle:])


def _unless_negated(operator: Operator, operands: list[list[Operand]]) -> list[Operand]:
    if operator.kind == NOT:
        return []
    operands[0] += operands[1]
    return operands[0]
