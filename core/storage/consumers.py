"""The positions of consumers, and the versions that a store keeps for them.

    c | k | database id | name    ->    {"position": 470000000000000000, "owner": "admin"}

A consumer reads the change feed from its position, and the feed is made of versions. So compactions keep every version
after the oldest position, as if `retention_s` reached back there. Each compaction reads the positions anew, which is
why a restart or a new leader needs no step of its own. The stores of groups are told them (cluster/transactions/
horizon.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Final

import msgspec

from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core.storage.tree import TableMeta

PREFIX: Final = 0x63  # the catalog's keyspace, so backups have them
FIRST_KEY, END_KEY = b"k", b"l"


class Consumer(msgspec.Struct, frozen=True):
    position: int  # it has acknowledged all commits up to this timestamp; 0: it is lost
    owner: int | str  # the id of a role of CREATE ROLE, or the name of a built-in one


encode = msgspec.json.encode
decode = msgspec.json.Decoder(Consumer).decode


def without_history(key: bytes, value: bytes) -> tuple[bytes, bytes]:
    """A row of the catalog, for a database whose rows are written anew. A consumer there is lost, or it would take the
    empty past for a time without changes."""
    return key, encode(Consumer(0, decode(value).owner)) if key.startswith(FIRST_KEY) else value


def stored_positions(engine: Engine) -> list[int]:
    """The positions of all consumers as this node has them, in ascending order. It asks no other node."""
    if not engine.visible_timestamp:
        return []
    with local_snapshot(engine, PREFIX) as snapshot:
        return sorted([decode(value).position for _, value in snapshot.scan(FIRST_KEY, END_KEY)])


def kept_position(positions: Sequence[int], tables: Sequence[TableMeta], floor_ts: int, bytes_max: int) -> int | None:
    """The oldest of the ascending positions whose versions are still there, and take at most `bytes_max`. The consumers
    before it are given up."""
    for position in positions:
        if position >= max(floor_ts, 1) and kept_bytes(tables, position, positions[0]) <= bytes_max:
            return position
    return None


def kept_bytes(tables: Iterable[TableMeta], position: int, oldest_ts: int) -> int:
    """Estimates the size of the versions that were replaced or deleted after `position`. Those of one file are taken to
    be spread evenly over its time since `oldest_ts`, before which none were kept."""
    total = 0.0
    for table in tables:
        if table.max_ts > position and table.entry_count:
            obsolete = min(1.0, (table.entry_count - table.key_count + table.delete_count) / table.entry_count)
            later = (table.max_ts - position) / (table.max_ts - min(position, max(table.min_ts, oldest_ts)))
            total += obsolete * later * (table.file_size + sum(size for _, size in table.value_files))
    return round(total)
