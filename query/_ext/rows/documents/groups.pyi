"""Groups documents by one value, with sums and counts of numbers."""

from collections.abc import Iterator, Sequence

from phantomdb.query._ext.rows.spilling import Holding

class Grouping(Holding):
    """Documents in groups by the value at a path, with sums of the numbers at other paths; None adds 1."""

    def __init__(self, key_path: Sequence[str], paths: Sequence[Sequence[str] | None]) -> None: ...
    def groups(self) -> Iterator[tuple[bytes, list[tuple[int | float, int, bool]]]]:
        """(encoded key, (sum, count, whether it has a long) of each accumulator) of each group, as they came."""
