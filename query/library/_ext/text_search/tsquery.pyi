"""Whether a tsquery matches."""

from collections.abc import Callable
from typing import Self, final

class Matcher:
    def __new__(cls, query: bytes) -> Self: ...

@final
class VectorMatcher(Matcher): ...

@final
class WindowMatcher(Matcher):
    def add_hit(self, item: int, index: int, position: int) -> int:
        """Notes that the word `index` is an occurrence of the term that is the query's item number `item`."""
    def holds(self, first: int, last: int) -> bool:
        """Whether the words from `first` to `last` match the query."""

def matches(check: Callable[[], None], vector: bytes, query: bytes) -> bool:
    """vector @@ query. For a long query it first calls `check`, which may raise."""
