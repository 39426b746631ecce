"""Commits rebuilt from their versions, for the change feed where the log does not have them."""

from collections.abc import Callable
from typing import Self, TypeAlias, final

from .engine import Engine

_Write: TypeAlias = tuple[bytes, bytes | None, bytes | None]

WINDOW_BYTES: int  # of the commits that one pass rebuilds

@final
class Versions:
    """One pass over the versions in (after, until] of the internal keys in [start, stop), all of one keyspace. Only
    one call of take() or window() is allowed. Raises FeedLost if garbage collection has passed `after`."""

    def __new__(cls, engine: Engine, start: bytes, stop: bytes, after: int, until: int) -> Self: ...
    def range_deletes(self) -> list[tuple[int, _Write]]:
        """Those of the whole keyspace, each after its timestamp. Neighbours may have been joined."""

    def take(self, bytes_max: int) -> tuple[list[_Write], bytes | None]:
        """The first writes, in key order, and the internal key of the next one if there are more."""

    def window(
        self, share: float = 1, new_batch: Callable[[], object] = ..., whole_bytes: int = ...
    ) -> tuple[int, list[tuple[int, list[_Write] | None]]]:
        """The oldest commits that fit into a `share` of WINDOW_BYTES, after the timestamp up to which they are
        complete. A commit over `whole_bytes` has None in place of its writes. For `new_batch` see FeedCursor."""
