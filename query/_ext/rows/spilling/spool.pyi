"""A list of rows that moves to a temporary file when the budget has no more room for it."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Generic, TypeVar, final

from .holding import Holding

_T = TypeVar("_T")

def spooled(rows: Iterable[_T], purpose: str) -> Sequence[_T]:
    """The contents() of a spool with these rows."""

@final
class Spool(Holding, Generic[_T]):
    """Rows in the order in which they were appended."""

    def append(self, row: _T) -> int:
        """Raises OutOfQueryMemory if the temporary files have no room."""

    def contents(self) -> Sequence[_T]:
        """The spool, which has no slices; or a plain list of its rows if they are too few to be counted."""

    def between(self, start: int, stop: int) -> Iterator[_T]: ...
    def __len__(self) -> int: ...
    def __getitem__(self, index: int) -> _T: ...
    def __iter__(self) -> Iterator[_T]: ...
