"""Order marks: tombstones that record what the versions of a commit do not tell its consumers."""

from collections.abc import Iterable

def read_marks(writes: Iterable[tuple[bytes, bytes | None, bytes | None]]) -> dict[bytes, list[tuple[int, bytes]]]:
    """The marks among the (key, value, stop) of a commit, as (sequence, piece) by the whole key of their row."""
