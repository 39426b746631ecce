"""The centres of a set, and the order in which a search scans their lists."""

from typing import Self, final

from .vector_codes import Codec

@final
class Centres:
    """The centres of a vector index's clusters. `points` has the floats of the centres, one centre after the other.
    `spread` is the mean squared distance of rows from their centres."""

    def __new__(cls, codec: Codec, points: bytes, spread: float) -> Self: ...
    @property
    def count(self) -> int: ...
    @property
    def nbytes(self) -> int: ...
    def gaps(self, query: bytes, is_product: bool) -> bytes:
        """A float for each centre: the greater it is, the less likely has its list a neighbour of the query."""
    def order_for(self, query: bytes, is_product: bool, margin: float) -> tuple[list[int], int]:
        """(the numbers of the centres by their gaps, the least first; how many gaps are at most `margin`)"""
