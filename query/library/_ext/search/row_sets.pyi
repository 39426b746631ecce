"""Sets of rows that a search of texts has found."""

from collections.abc import Iterator
from typing import final

from .postings import Postings

@final
class Rows:
    """A set of rows of one table. It iterates over their keys in order."""

    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[bytes]: ...
    def __and__(self, other: Rows, /) -> Rows: ...
    def __or__(self, other: Rows, /) -> Rows: ...
    def __sub__(self, other: Rows, /) -> Rows: ...

@final
class TermVectors: ...

def rows_of(pieces: tuple[Postings, ...]) -> Rows:
    """The rows of one list."""

def lists_of(pieces: tuple[Postings, ...]) -> dict[bytes, Rows]:
    """The rows of each list in the pieces of pack_lists(), by what its lexeme has behind their common prefix."""

def merged(pieces: tuple[Postings, ...], is_sorted: bool, weights: int) -> Rows:
    """The rows of one list, or unless `is_sorted` of several, as if they were of one lexeme. Only the positions count
    whose weight has its bit in `weights`; 0: all do."""
