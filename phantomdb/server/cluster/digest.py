"""Digests of the data at a timestamp, all of it or a slice, to check that nodes agree."""
from __future__ import annotations

import struct
from hashlib import blake2b
from typing import TYPE_CHECKING

import msgspec

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.earlier import PREFIXES, everything_at

if TYPE_CHECKING:
    from phantomdb.core.database import Database

_SIZES = struct.Struct("<BIQ")
ROW_BYTES = 100                          # what a row counts in a slice besides its key and value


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


def slice_digest(database: Database, timestamp: int, start: bytes, size: int) -> tuple[bytes, bytes]:
    """The digest of the rows from `start` on, until they have `size` bytes, and where the next slice starts. A position
    is a keyspace's prefix and a key; b"" is both the beginning and the end. Raises SnapshotTooOld."""
    hasher, key = blake2b(digest_size=16), start[1:]
    for prefix in PREFIXES[start[0] if start else 0:]:
        rows: list[tuple[bytes, bytes]] = []
        with KeySpace(database.store.engine, prefix).snapshot_at(timestamp) as snapshot:
            for row in snapshot.scan(key or None):
                rows.append(row)
                size -= len(row[0]) + len(row[1]) + ROW_BYTES
                if size <= 0:
                    break
        if rows:
            hasher.update(msgspec.msgpack.encode((prefix, rows)))            # one call for all rows is much faster
        if size <= 0:
            return hasher.digest(), bytes((prefix,)) + rows[-1][0] + b"\0"
        key = b""
    return hasher.digest(), b""
