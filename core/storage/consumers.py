"""The positions of consumers, and the versions that a store keeps for them.

    c | k | database id | name    ->    {"position": 470000000000000000, "owner": "admin", "tables": ["item"]}

A consumer reads the change feed from its position, and the feed is made of versions. So compactions keep every version
after the oldest position, as if `retention_s` reached back there. Each compaction reads the positions anew, which is
why a restart or a new leader needs no step of its own. The stores of groups are told them (cluster/transactions/
horizon.py).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

import msgspec

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.sstable import TableHandle
    from phantomdb.core.storage.tree import TableMeta

PREFIX: Final = 0x63  # the catalog's keyspace, so backups have them
FIRST_KEY, END_KEY = b"k", b"l"
ID_BYTES = 4  # of a database
BUCKETS = 64  # of the histogram of one table's garbage
MEASURED_BYTES = 256 << 20  # of tables, by one call

Followed = Mapping[int, frozenset[str] | None]  # as Consumer.tables, by the id of each database that has consumers


class Consumer(msgspec.Struct, frozen=True, omit_defaults=True):
    position: int  # it has acknowledged all commits up to this timestamp; 0: it is lost
    owner: int | str  # the id of a role of CREATE ROLE, or the name of a built-in one
    tables: tuple[str, ...] | None = None  # all names that it has followed, without their schemas; None: any table
    subscribed: tuple[str, ...] | None = ()  # what each subscription must name; None: all tables


encode = msgspec.json.encode
decode = msgspec.json.Decoder(Consumer).decode


def moved(value: bytes, position: int) -> bytes:
    """The row of a consumer with another position."""
    return encode(msgspec.structs.replace(decode(value), position=position))


def followed_names(rows: Iterable[tuple[bytes, bytes]]) -> Followed:
    """What the consumers in these rows follow together."""
    followed: dict[int, frozenset[str] | None] = {}
    for key, value in rows:
        database = int.from_bytes(key[len(FIRST_KEY) :][:ID_BYTES])
        names, tables = followed.get(database, frozenset[str]()), decode(value).tables
        followed[database] = None if names is None or tables is None else names.union(tables)
    return followed


def stored_positions(engine: Engine, as_of: int = 0) -> list[int]:
    """The positions of all consumers in ascending order: as of a timestamp, or else as this node has them, for which it
    asks no other node."""
    if not engine.visible_timestamp:
        return []
    with KeySpace(engine, PREFIX).snapshot_at(as_of) if as_of else local_snapshot(engine, PREFIX) as snapshot:
        return sorted([decode(value).position for _, value in snapshot.scan(FIRST_KEY, END_KEY)])


class KeptVersions:
    """Accounts for the space of replaced and deleted versions. The sizes of rows differ too much for a count of entries
    to tell it, so each table is read once, for a histogram of its garbage by time. A table that has not been read
    counts for nothing: no consumer is given up on a guess. All threads may call it."""

    def __init__(self) -> None:
        self._histograms: dict[int, tuple[list[int], list[int]]] = {}  # by table: timestamps, and the bytes after each

    def measure(
        self, tables: Sequence[TableMeta], handles: Mapping[int, TableHandle], position: int, floor_ts: int
    ) -> None:
        """Reads some of the `tables` that may have versions for a consumer at `position`, and forgets all others."""
        from phantomdb.core._ext.storage.sstable import replaced_bytes

        known = self._histograms.copy()
        histograms = {table.number: known[table.number] for table in tables if table.number in known}
        left = MEASURED_BYTES
        for table in _with_garbage(tables, position):
            if left > 0 and table.number not in histograms and table.number in handles:
                first, left = max(table.min_ts - 1, floor_ts), left - table.file_size
                timestamps = [first + (table.max_ts - first) * step // BUCKETS for step in range(BUCKETS)]
                packed = min(1.0, table.file_size / max(table.raw_bytes, 1))
                found = replaced_bytes(handles[table.number], timestamps)
                histograms[table.number] = timestamps, [round(own * packed) + apart for own, apart in found] + [0]
        self._histograms = histograms

    def size(self, tables: Iterable[TableMeta], position: int) -> int:
        """The bytes of the versions that were replaced or deleted after `position`, as far as they are measured."""
        histograms = filter(None, [self._histograms.get(table.number) for table in tables])
        return sum([sizes[bisect_left(timestamps, position)] for timestamps, sizes in histograms])

    def oldest(self, positions: Iterable[int], tables: Sequence[TableMeta], bytes_max: int) -> int | None:
        """The first of the ascending positions whose versions take at most `bytes_max`. The consumers before it are
        given up."""
        return next((position for position in positions if self.size(tables, position) <= bytes_max), None)


def may_exceed(tables: Iterable[TableMeta], position: int, bytes_max: int) -> bool:
    """False if the versions after `position` certainly take no more than `bytes_max`, so that nothing need be read."""
    found = _with_garbage(tables, position)
    return sum([table.file_size + sum(size for _, size in table.value_files) for table in found]) > bytes_max


def _with_garbage(tables: Iterable[TableMeta], position: int) -> Iterator[TableMeta]:
    return (one for one in tables if one.max_ts > position and one.entry_count - one.key_count + one.delete_count)
