"""What one store has itself, whatever lies in other groups: its changes, by its log, and its rows."""

from collections.abc import Iterator

from phantomdb.core._ext.storage.engine import Engine, Scan

def own_rows(engine: Engine, prefix: int, start: bytes, snapshot: int, partitions: range | None = None) -> Scan:
    """(key, value) of a keyspace from `start` on, at a snapshot that the caller keeps open; None: in all partitions."""

def rows_by_partition(engine: Engine, prefix: int, start: bytes, stop: bytes, snapshot: int) -> Iterator[Scan]:
    """Yields a scan of the range for each partition, at a snapshot that the caller keeps open."""

def logged_changes(
    engine: Engine,
    prefix: int,
    after: int,
    until: int,
    last: int,
    place: tuple[int, int],
    page_bytes: int,
    whole_bytes: int,
) -> tuple[int, list[tuple[int, list[tuple[bytes, bytes | None, bytes | None]] | None]], tuple[int, int]]:
    """The versions of a keyspace in (after, until] that the entries up to `last` have, late ones at their own time.

    Returns (the timestamp up to which they are complete, which is `until` unless they exceed `page_bytes`; the batches
    as FeedCursor gives them; the place in the log from which to go on). `place`: such a one for `after` or an earlier
    timestamp, or (0, 0). A batch over `whole_bytes` has None in place of its writes."""
