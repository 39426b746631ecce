"""Syncs a replica's log for the loop of consensus, in a thread that never takes the GIL."""

from typing import final

from phantomdb.core._ext.storage.engine import Engine

@final
class Syncer:
    """One thread calls run(), and another request() and stop(). `wake_fd` is an eventfd; it may be closed early."""
    def __init__(self, engine: Engine, wake_fd: int) -> None: ...
    @property
    def began(self) -> float:
        """When the running sync began, by time.monotonic(); infinity if none runs."""
    def request(self, wakes: bool) -> None:
        """Has all that was written so far synced. With `wakes`, the eventfd is signalled when the running or the next
        sync has ended, even if nothing was left to sync."""
    def stop(self) -> None:
        """Has run() return once it has served the earlier requests. Later ones are ignored."""
    def run(self) -> None:
        """Serves requests until stop(). Raises the error of a sync that fails."""
