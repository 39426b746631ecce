"""The change feed: committed batches in commit order."""

from collections.abc import Callable, Container
from typing import Self, TypeAlias

from .engine import Engine

_Change: TypeAlias = tuple[bytes, bytes | None, bytes | None]

class FeedCursor:
    """Batches of one keyspace, those after `from_ts` (None: after now). For one thread at a time."""

    def __new__(
        cls,
        engine: Engine,
        prefix: int,
        from_ts: int | None,
        complete_from_ts: int,
        max_batch_bytes: int = ...,
        new_batch: Callable[[], object] = ...,
    ) -> Self:
        """`complete_from_ts`: the log holds every batch after this timestamp. `max_batch_bytes` limits the memory of
        one batch; a larger batch raises FeedLost. `new_batch` makes a collection that takes the place of each list:
        it has append(), a length, and items by iteration and by index."""
    @property
    def engine(self) -> Engine:
        """The engine it reads."""
    @property
    def position_ts(self) -> int:
        """Commit timestamp up to which batches were read; for a new feed, its start."""
    @property
    def window_ts(self) -> int:
        """The batch after which it must pass over the tables again; 0: there is none."""
    def next_batch(self) -> tuple[int, list[_Change]] | None:
        """(timestamp, [(key, value or None, stop or None), ...]), or None when there is none yet."""
    def hurry(self) -> None:
        """Does nothing: wait() notices a newer snapshot of this engine by itself."""
    def wait(self, timeout_ms: int) -> None:
        """Waits until a batch newer than the last one may be available, or until the timeout."""
    def narrow(self, beginnings: Container[bytes], size: int, whole_bytes: int) -> None:
        """From now on, batches leave out the keys whose first `size` bytes are not among `beginnings`, which may change
        between two batches. Range deletes stay, and so do the changes that begin in the first `whole_bytes` of a batch.
        """
    def close(self) -> None:
        """Releases the pinned log segment and versions."""
