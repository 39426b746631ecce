"""Intervals of integers as ordered entries, such that those which overlap an interval lie in one window of each
level."""

from collections.abc import Callable, Iterable, Iterator
from typing import Self, TypeAlias, final

from phantomdb.query.indexes.keys import ByteRange, OrderedKeys, Row

_Extents: TypeAlias = Iterable[tuple[int, int]]

@final
class Grid:
    """The entries for points of up to 124 bits. An extent is the first and the last point of an interval, and `front`
    the values with which the tuples begin. The methods raise ValueError for an extent that the points cannot have."""

    def __new__(cls, bits: int, has_only_points: bool = False) -> Self: ...
    def entries(self, front: Row, extents: _Extents) -> list[Row]:
        """The tuples of the entries of these intervals."""
    def windows(self, keys: OrderedKeys, front: Row, extents: _Extents) -> list[ByteRange]:
        """The ranges of keys in which all entries of overlapping intervals lie, and no others."""
    def row_keys(
        self, read: Callable[[bytes, bytes], Iterable[bytes]], keys: OrderedKeys, front: Row, extents: _Extents
    ) -> Iterator[bytes]:
        """The row keys of the overlapping intervals, each once. `read(start, stop)` gives the keys of a range. `front`
        may lack its last values; then each of these that the index has is visited."""
