"""The values of one column with the keys of their rows, in memory, for lookups without an index."""

from collections.abc import Callable, Iterable
from typing import final

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core._ext.storage.engine import Scan

from .row_format import RowFormat

@final
class LookupColumn:
    """One thread fills it. Afterwards any thread may read it."""

    @property
    def count(self) -> int:
        """The number of rows."""
    @property
    def size(self) -> int:
        """The bytes that it takes."""
    def fill(
        self,
        scan: Scan,
        form: RowFormat,
        position: int,
        codec: KeyCodec,
        most_bytes: int,
        check: Callable[[], object],
    ) -> bool:
        """Adds the value at `position` of each row, as `codec` encodes it. Calls `check` between batches of rows.
        Returns False, and stops, once it takes more than `most_bytes`."""
    def keys_in(self, edges: Iterable[bytes], most: int) -> list[bytes] | None:
        """The row keys, in their order, of the values in some ranges; None: there are more than `most`. `edges`: the
        start and the stop of each range in turn, ascending."""
