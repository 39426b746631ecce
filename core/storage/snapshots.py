"""Snapshots of what one node has, whatever its cluster has committed since."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import SnapshotTooOld

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine, Snapshot


def local_snapshot(engine: Engine, prefix: int) -> Snapshot:
    """Returns a snapshot at the newest commit that is visible here. Unlike `snapshot_at(0)` it asks no other node for
    the time, once there is a commit. While it is open, its timestamp can be read in every keyspace."""
    while True:
        timestamp = engine.visible_timestamp
        try:
            return KeySpace(engine, prefix).snapshot_at(timestamp)
        except SnapshotTooOld:  # with a short retention, a commit and a flush in between are enough
            if engine.visible_timestamp == timestamp:
                raise
