"""The log for Python: without an engine, for tests and for tools that measure."""

import os
from collections.abc import Iterable
from typing import final

from phantomdb.core._ext.storage.disk import FileSystem

@final
class LogProbe:
    """A log of its own, without an engine: for tests and for tools that measure.

    `recovered` lists the replayed records as (segment, commit_ts, payload), and `positions` where each began. Records
    with a commit_ts in `missing` are treated as if their values were gone from the value log. All methods except
    close() are thread-safe.
    """

    recovered: list[tuple[int, int, bytes]]
    positions: list[int]
    def __init__(
        self,
        file_system: FileSystem,
        directory: str | os.PathLike[str],
        segment_bytes: int,
        syncs_commits: bool,
        first_segment: int = 1,
        missing: Iterable[int] = (),
    ) -> None: ...
    def append(self, payload: bytes, commit_ts: int) -> int:
        """Appends a record; returns the position after it."""
    def cut(self, lsn: int) -> None:
        """Cuts off the records from position `lsn` on."""
    def wait_durable(self, lsn: int) -> None:
        """Returns when everything before `lsn` is on disk."""
    def prepare(self) -> None:
        """Makes the next segment ready."""
    def release(self, number: int) -> None:
        """Releases the segments below `number`."""
    def pin(self, segment: int) -> None:
        """Keeps `segment` and newer ones from being released; FeedLost if it is already gone."""
    def unpin(self, segment: int) -> None:
        """Ends one pin of `segment`."""
    def close(self, remove_all: bool = False) -> None:
        """Syncs and closes, or removes every segment. Closing twice is fine."""
    @property
    def end_lsn(self) -> int:
        """Position after the last record."""
    @property
    def durable_lsn(self) -> int:
        """Position up to which the log is on disk."""
    @property
    def current_segment(self) -> int:
        """Number of the segment being written."""
    @property
    def oldest_segment(self) -> int:
        """Number of the oldest segment that is not released."""
    @property
    def live_bytes(self) -> int:
        """Bytes of headers and records that are not released."""
