"""Waits for the disk on behalf of a server's loop, and wakes the loop when commits are there."""

from typing import final

from phantomdb.core._ext.storage.engine import Engine

@final
class CommitWaiter:
    """Does what finish_commits() does, in the thread that calls run(). `wake_fd`: the `write_fd` of a Waker."""

    def __init__(self, engine: Engine, wake_fd: int) -> None: ...
    @property
    def is_needed(self) -> bool:
        """Whether the engine's commits wait for the disk. Only then may they be added."""
    def add(self, timestamp: int, end_lsn: int, count: int) -> None:
        """Adds `count` begun commits. `timestamp` and `end_lsn` are those of the last one."""
    def take_outcomes(self) -> list[Exception | None]:
        """Returns the error or None for each commit that has ended since the last call, in the order of add()."""
    def close(self) -> None:
        """Lets run() return once all commits have ended."""
    def run(self) -> None: ...
