"""Digests of one store's own data at a timestamp, all of it or a slice, to check that replicas agree."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from hashlib import blake2b
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import own_rows
from phantomdb.core.storage.sharding.participant import OUTCOMES, PREPARED, prepared_stamps
from phantomdb.core.storage.sharding.rules import PLACED, TABLES
from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

_SIZES = struct.Struct("<BIQ")
ROW_BYTES = 100  # what a row counts in a slice besides its key and value
# The rows of keyspace l follow each replica's own memtables (core/_ext/storage/engine/late.pxd).
OF_ROOT = bytes(range(256)).replace(b"l", b"")
OF_GROUP = bytes(sorted(b"m" + PREPARED + PLACED + TABLES + OUTCOMES))


class SyncPoint(NamedTuple):
    """A point at which replicas can be compared: a replica that has the entries up to `entry` has all versions up to
    `timestamp`."""

    entry: int
    timestamp: int


def sync_point_of(store: Store, is_root: bool) -> SyncPoint | None:
    """Return the store's newest SyncPoint. It lies at or below all prepared transactions, which may yet get versions
    just above their stamps.

    Return None while a large transaction of the root is still being written at a timestamp in the past."""
    with local_snapshot(store.engine, PREPARED[0]) as snapshot:
        index, stamps = snapshot.timestamp, prepared_stamps(snapshot.scan())
    return None if is_root and stamps else SyncPoint(index, min([index, *filter(None, stamps)]))


def _rows(
    store: Store, prefix: int, start: bytes, timestamp: int, hash_slots: range | None
) -> Iterable[tuple[bytes, bytes]]:
    if prefix in TABLES + PLACED:  # a plain scan would ask the groups
        return own_rows(store.engine, prefix, start, timestamp, hash_slots)
    return KeySpace(store.engine, prefix).snapshot_at(timestamp).scan(start or None)


def digest(store: Store, timestamp: int, prefixes: Sequence[int] = OF_ROOT, hash_slots: range | None = None) -> str:
    """Return the digest of all the store's own rows at the timestamp. Raises SnapshotTooOld if those versions are
    gone."""
    hasher = blake2b(digest_size=16)
    with KeySpace(store.engine, 0).snapshot_at(timestamp) as held:
        for prefix in prefixes:
            for key, value in _rows(store, prefix, b"", held.timestamp, hash_slots):
                hasher.update(_SIZES.pack(prefix, len(key), len(value)))
                hasher.update(key)
                hasher.update(value)
    return hasher.hexdigest()


def slice_digest(
    store: Store,
    timestamp: int,
    start: bytes,
    size: int,
    prefixes: Sequence[int] = OF_ROOT,
    hash_slots: range | None = None,
) -> tuple[bytes, bytes]:
    """The digest of the rows from `start` on, until they have `size` bytes, and where the next slice starts. A position
    is a keyspace's prefix and a key; b"" is both the beginning and the end. Raises SnapshotTooOld."""
    hasher, key = blake2b(digest_size=16), start[1:]
    with KeySpace(store.engine, 0).snapshot_at(timestamp) as held:
        for prefix in [prefix for prefix in prefixes if not start or prefix >= start[0]]:
            rows: list[tuple[bytes, bytes]] = []
            for row in _rows(store, prefix, key, held.timestamp, hash_slots):
                rows.append(row)
                size -= len(row[0]) + len(row[1]) + ROW_BYTES
                if size <= 0:
                    break
            if rows:
                hasher.update(msgspec.msgpack.encode((prefix, rows)))  # one call for all rows is much faster
            if size <= 0:
                return hasher.digest(), bytes((prefix,)) + rows[-1][0] + b"\0"
            key = b""
    return hasher.digest(), b""
