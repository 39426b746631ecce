"""Counts the bytes of a collection of rows against the budget, and gives it files."""

from collections.abc import Callable, Iterable, Iterator
from typing import TypeVar, final

from phantomdb.query.memory_account import Claim

def size_of(value: object) -> int:
    """About how much memory a value takes, with all that it contains."""

def set_free_bytes(size: int) -> int:
    """Changes what a collection may hold without asking, so that tests spill few rows. Returns the size before."""

_T = TypeVar("_T")

class Holding:
    """The base of the collections. `purpose` names one in pg_stat_memory and in errors. Without a `claim` it opens
    one for the running statement."""

    def __init__(self, purpose: str, claim: Claim | None = None) -> None: ...
    def counted(self, value: _T) -> _T:
        """Returns a value that cannot spill, and counts it. Raises OutOfQueryMemory."""

@final
class Tally(Holding):
    """For a structure that keeps only some of the values that pass counted(). `measure` returns its present size."""

    def __init__(self, purpose: str, measure: Callable[[], int]) -> None: ...
    def counted(self, value: _T) -> _T: ...

def batched(items: Iterable[_T], most_rows: int, most_bytes: int = ...) -> Iterator[list[_T]]:
    """Like itertools.batched(), but the item with which a batch reaches `most_bytes`, by default 4 MiB, is its last."""

@final
class SpillFile:
    """A file without a name, which disappears when this object is freed or its process dies. Its methods raise
    OutOfQueryMemory, and the errors of a cancelled statement."""

    def __init__(self, claim: Claim) -> None: ...
    def append(self, data: bytes) -> int:
        """Returns the size of the file afterwards."""

    def read(self, start: int, stop: int) -> bytes: ...
