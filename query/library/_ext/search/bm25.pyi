"""Scores by BM25, and the rows by their scores."""

from collections.abc import Callable, Iterable, Iterator
from typing import Self, final

from .row_sets import Rows

@final
class ScoredTerm:
    """A lexeme of a search. `rows`: those that have it; `row_count`: their number in all groups of a sharded table.
    `text_count`, `total_length`: of all texts of its field."""

    def __init__(
        self, rows: Rows, row_count: float, text_count: float, total_length: float, k1: float, b: float, boost: float
    ) -> None: ...
    @property
    def rows(self) -> Rows: ...
    def score(self, count: float, length: float) -> float:
        """What it adds to the score of a text of this length that has it so often, and at least once."""

@final
class ScoredRows(Iterator[tuple[float, bytes]]):
    """Iterates over (minus score, row key) for the rows of `among`: the best first, and equal ones by their keys."""

    def __new__(cls, terms: Iterable[ScoredTerm], among: Rows) -> Self: ...
    @staticmethod
    def by_rank(
        among: Rows,
        terms: list[tuple[bytes, Rows]],
        rank: Callable[[bytes, bytes, int, tuple[float, ...] | None], float],
        query: bytes,
        normalization: int,
        weights: tuple[float, ...] | None,
    ) -> ScoredRows:
        """The scores are what `rank` gives for the tsvector of each row, with only those of the lexemes of `terms`,
        which are sorted, whose sets have the row; infinite for an empty one. OverflowError: it would be too long."""
    def __next__(self) -> tuple[float, bytes]: ...
