"""The order of a commit's changes in the tables that consumers follow.

A batch comes from the log, from versions in the order of keys, or in parts from several groups. The order marks of its
writer (query/_ext/rows/writing/write_order.pyx) give the same order for all: rows without a mark by their keys, and
then the others by their sequence. Marks also hold the *transient* rows, which the commit has inserted and deleted
again.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple


class TransientRow(NamedTuple):
    inserted_at: int
    deleted_at: int
    key: bytes
    record: bytes


class RowHistory(NamedTuple):
    """What the marks tell of one row. Positions are sequences; 0 is before the commit's first mark."""

    first_at: int  # its first write
    transients: list[TransientRow]
    last_at: int  # the insert after the last of these


def history_of(marks: Iterable[tuple[int, bytes, bytes]]) -> RowHistory:
    """`marks`: (sequence, whole key, piece) of one row, whose key may have changed with its shard prefix."""
    ended: list[tuple[int, int, bytes, list[bytes]]] = []
    begun_at, is_in_pieces = 0, False
    for sequence, key, piece in sorted(marks):
        if not piece:
            begun_at = begun_at or sequence
        elif is_in_pieces:
            ended[-1][3].append(piece)
        else:
            ended.append((begun_at, sequence, key, [piece]))
            begun_at = 0
        is_in_pieces = bool(piece)
    transients = [TransientRow(first, last, key, b"".join(pieces)) for first, last, key, pieces in ended]
    return RowHistory(transients[0].inserted_at if transients else begun_at, transients, begun_at)
