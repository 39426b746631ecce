"""A digest of all data at a timestamp, to check that nodes agree."""
from __future__ import annotations

import struct
from hashlib import blake2b
from typing import TYPE_CHECKING

from phantomdb.core.earlier import everything_at

if TYPE_CHECKING:
    from phantomdb.core.database import Database

_SIZES = struct.Struct("<BIQ")


def digest(database: Database, timestamp: int) -> str:
    """Raises SnapshotTooOld if the versions of that time are gone."""
    hasher = blake2b(digest_size=16)
    with everything_at(database.store, timestamp) as kinds:
        for prefix, snapshot in kinds:
            for key, value in snapshot.scan():
                hasher.update(_SIZES.pack(prefix, len(key), len(value)))
                hasher.update(key)
                hasher.update(value)
    return hasher.hexdigest()
