"""The log read without being opened: for verify and repair."""

from collections.abc import Callable

from phantomdb.core._ext.storage.disk import FileSystem

def replay_log(
    file_system: FileSystem, directory: str, first_segment: int, apply: Callable[[int, int, bytes], bool]
) -> int:
    """Calls apply(segment, commit_ts, payload) for each record that opening the database would replay, in order, and
    raises what opening would raise. `apply` returns True when a value that the record points to is not there.
    Returns the position after the last record."""

def salvage_segment(
    file_system: FileSystem, directory: str, number: int
) -> tuple[list[tuple[int, int, bytes]], list[tuple[int, int]]]:
    """All intact records of segment `number`, even those after damage. Returns ([(offset, commit_ts, payload), ...],
    [(offset, bytes) of each damaged stretch that intact data follows, ...])."""

def check_records(file_system: FileSystem, directory: str, segment: int, end_lsn: int) -> tuple[int, int]:
    """Reads all records of a log in use, from the start of `segment` up to position `end_lsn`; all must be intact.
    Returns (records, bytes). The caller must keep the segment from being released."""
