"""The entries of an index of vectors, by a lower bound of their distance from a query."""

from typing import Self, final

from .vector_centres import Centres
from .vector_codes import Codec, Piece

@final
class Candidates:
    """The entries of the lists that have been added, each once, the least bound first. The bound is that of the squared
    distance, or with `is_product` of the negated inner product: its estimate less so many standard `deviations`."""

    def __new__(cls, codec: Codec, query: bytes, is_product: bool, deviations: float) -> Self: ...
    def add(self, centres: Centres, numbers: list[int], lists: list[tuple[Piece, ...]], weight: float) -> int:
        """Adds the entries under some centres, and returns how many they are. `lists` has the pieces for each number.
        Their bounds are multiplied by `weight`."""
    def __iter__(self) -> Self: ...
    def __next__(self) -> tuple[float, bytes]:
        """(bound, row key). After StopIteration further lists may be added."""
