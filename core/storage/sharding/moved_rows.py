"""Rows that move between the root and the groups, or between groups by a new rule, are no change in a feed.

A move deletes all keys of a table or index by one range, and writes the rows anew. Its range begins just after the bare
id, where that of TRUNCATE begins at the id. No key lies between the two, so only a feed tells them apart:

    the stores have     delete [id 00, id + 1),  put id|1,  put id|2,  put id|3
    the feed gives      put id|2                 if the transaction has also changed that row

The changes are found by comparing the rows before and after the commit. So no store has to send more than a piece of
the moved rows, and the table may be of any size.

A table that is copied ahead of its move (copier.py) reaches the groups in many commits. Each also deletes the bare id
0, which is no key, and a feed leaves it out.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from phantomdb.core.storage.sharding.rules import ID_BYTES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import KeySpace
    from phantomdb.core.storage.sharding.messages import Write

Pairs = Iterator[tuple[bytes, bytes]]
SIGN_OF_COPIES = bytes(ID_BYTES)


def start_of_move(id_prefix: bytes) -> bytes:
    """Where the range delete of a move begins."""
    return id_prefix + b"\0"


def moved_ids(writes: Iterable[Write]) -> set[bytes]:
    """The tables and indexes that a commit has moved."""
    return {key[:ID_BYTES] for key, _, stop in writes if stop is not None and key == start_of_move(key[:ID_BYTES])}


def is_of_copies(writes: Sequence[Write]) -> bool:
    """Whether a commit only copies rows ahead of their move."""
    return (SIGN_OF_COPIES, None, None) in writes


def real_changes(
    rows: KeySpace, timestamp: int, writes: Sequence[Write], wanted: Collection[int] | None
) -> Iterator[Write]:
    """The writes of a commit, with what has changed in place of each move. Moved ids that are not `wanted` are left
    out; None wants all. Raises SnapshotTooOld, and the errors of a scan."""
    moved = moved_ids(writes)
    for key, value, stop in writes:
        prefix = key[:ID_BYTES]
        if prefix not in moved or (stop is not None and key == prefix):
            yield key, value, stop
        elif stop is not None and stop > _after(prefix):  # a compaction has joined the range with the next one
            yield _after(prefix), None, stop
    for prefix in sorted(moved):
        if wanted is not None and int.from_bytes(prefix, "big") not in wanted:
            continue
        is_truncated = any(stop is not None and start <= prefix < stop for start, _, stop in writes)
        with ExitStack() as snapshots:
            before, after = (snapshots.enter_context(rows.snapshot_at(ts)) for ts in (timestamp - 1, timestamp))
            old = iter(()) if is_truncated else before.scan(prefix, _after(prefix))
            yield from _difference(old, after.scan(prefix, _after(prefix)))


def _after(id_prefix: bytes) -> bytes:
    return (int.from_bytes(id_prefix, "big") + 1).to_bytes(ID_BYTES, "big")


def _difference(old_rows: Pairs, new_rows: Pairs) -> Iterator[Write]:
    """The writes that turn the old rows into the new ones. Both come in key order."""
    old = next(old_rows, None)
    for new in new_rows:
        while old is not None and old[0] < new[0]:
            yield old[0], None, None
            old = next(old_rows, None)
        if old != new:
            yield *new, None
        if old is not None and old[0] == new[0]:
            old = next(old_rows, None)
    while old is not None:
        yield old[0], None, None
        old = next(old_rows, None)
