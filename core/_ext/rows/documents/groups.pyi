"""Groups documents by one value, with sums and counts of numbers."""

from collections.abc import Sequence
from typing import Self

class Grouping:
    """Documents in groups by the value at a path, with sums of the numbers at other paths; None adds 1."""

    def __new__(cls, key_path: Sequence[str], paths: Sequence[Sequence[str] | None]) -> Self: ...
    def groups(self) -> list[tuple[bytes, list[tuple[int | float, int, bool]]]]:
        """(encoded key, (sum, count, whether it has a long) of each accumulator) of each group, as they came."""
