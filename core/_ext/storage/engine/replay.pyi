"""Opening an engine: its log goes back into memtables."""

from collections.abc import Iterable

from .engine import Engine

def recover(engine: Engine, first_segment: int, flushed_ts: Iterable[int], segment_bytes: int) -> list[int]:
    """Replays the log from `first_segment` on and opens it for writing. Returns the value files that it points into."""
