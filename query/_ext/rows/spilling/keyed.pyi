"""Hash tables that go on in temporary files when the budget has no more room for them."""

from collections.abc import Hashable, Iterator
from typing import Generic, TypeVar, final

from .holding import Holding

_K = TypeVar("_K", bound=Hashable)
_T = TypeVar("_T")

@final
class DiskTable:
    """Rows by their keys, in files."""

    def items(self) -> Iterator[tuple[object, Iterator[object]]]: ...

@final
class KeyedSpool(Holding, Generic[_K, _T]):
    """The rows of each key, as a hash join needs them."""

    def append(self, key: _K, row: _T) -> None: ...
    def __getitem__(self, key: _K) -> Iterator[_T]:
        """The rows of a key, if it has any."""

    def __contains__(self, key: _K) -> bool: ...
    def items(self) -> Iterator[tuple[_K, Iterator[_T]]]:
        """Each key with its rows, both in the order in which they first came."""

@final
class KeyCounts(Holding, Generic[_K]):
    """How often each key was added. It also serves as a set."""

    def add(self, key: _K) -> int:
        """Returns the count before. Raises OutOfQueryMemory if the temporary files have no room."""

    def count(self, key: _K) -> int: ...
    def __contains__(self, key: _K) -> bool: ...
    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[_K]: ...
