"""Pairs of key and value without a Python object for each."""

from collections.abc import Callable, Iterable, Iterator
from typing import Self

class PackedPairs:
    """Filled, sorted, then taken once; for one thread at a time."""

    @property
    def count(self) -> int:
        """The number of pairs."""
    @property
    def size(self) -> int:
        """The bytes that they take, also while they are sorted."""
    def add(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        """Appends pairs."""
    def sort(self) -> tuple[bytes, bytes]:
        """Sorts them by key, and returns the first and the last key. ValueError: there are none."""
    def take(self, size: int) -> bytes:
        """The next pairs, packed into about `size` bytes; empty at the end."""
    def clear(self) -> None:
        """Empties it, and keeps its memory for the next pairs."""

class UnpackedPairs(Iterator[tuple[bytes, bytes]]):
    """The pairs in chunks of PackedPairs.take()."""

    def __new__(cls, chunks: Iterable[bytes]) -> Self: ...
    def __next__(self) -> tuple[bytes, bytes]: ...

class DistinctPairs(Iterator[tuple[bytes, bytes]]):
    """The same sorted pairs; it raises `error(key)` for a key that comes twice."""

    def __new__(cls, pairs: Iterable[tuple[bytes, bytes]], error: Callable[[bytes], Exception]) -> Self: ...
    def __next__(self) -> tuple[bytes, bytes]: ...
