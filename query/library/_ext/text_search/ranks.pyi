"""How well a tsvector matches a tsquery, in PostgreSQL's numbers."""

from collections.abc import Callable
from typing import final

DEFAULT_WEIGHTS: tuple[float, ...]

@final
class Matches: ...

@final
class Ranker:
    def __new__(cls, check: Callable[[], None]) -> Ranker: ...
    def by_frequency(
        self, vector: bytes, query: bytes, normalization: int = 0, weights: tuple[float, ...] | None = None
    ) -> float:
        """ts_rank()"""
    def by_covers(
        self, vector: bytes, query: bytes, normalization: int = 0, weights: tuple[float, ...] | None = None
    ) -> float:
        """ts_rank_cd(). Raises OverflowError if the terms occur too often."""
