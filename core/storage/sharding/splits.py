"""A store's side of a split: the upper half of a group's hash slots becomes a new store, which shares their files.

    the group's log    ... writes to all hash slots ... [S: keeps half] ... no range delete ... [has handed over] ...
    the new group's                                      S, its first mark, ...

After S nothing is written to the upper hash slots, so each replica can copy them whenever it likes, and gets the same
rows. That ends with the next range delete, which every partition stores, or when the replica drops them. Both leave a
partition with a position in the log that is after S, and so does a checkpoint of such a replica.
"""

from __future__ import annotations

import struct
from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec.structs import replace

from phantomdb.core._ext.storage.sharding import LeadingEngine, decode, encode
from phantomdb.core.errors import CorruptionError
from phantomdb.core.storage.checkpoint import checkpoint
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, PREFIXES_PER_HASH_SLOT
from phantomdb.core.storage.snapshots import local_snapshot
from phantomdb.core.storage.tree import LogStart, Tree

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

KEY: Final = b"mtrees"
_ROW = struct.Struct("<QB?")


class Split(NamedTuple):
    """A group's last split: its row KEY."""

    stamp: int  # of the entry S
    hash_slot_count: int  # that the group has kept; as many went to the new one
    is_handing_over: bool  # the new group may lack its majority yet

    def encode(self) -> bytes:
        return _ROW.pack(*self)


def last_split(store: Store, group: int, snapshot: int = 0) -> Split | None:
    """Returns the group's last split at the snapshot, or None. Snapshot 0 is the newest entry, with a majority or not.
    It may block."""
    engine = LeadingEngine(store.engine, group, leads=False)
    rows = decode(engine.get(encode([(KEY, None)], group * PREFIXES_PER_HASH_SLOT | 1), snapshot, True))
    if not rows:
        return None
    data = rows[0][1] or b""
    if (
        len(data) != _ROW.size
        or not 0 < (split := Split(*_ROW.unpack(data))).hash_slot_count <= (HASH_SLOT_COUNT - group) // 2
    ):
        raise CorruptionError(f"the record of shard {group}'s hash slots cannot be read", path=store.directory)
    return split


def committed_split(store: Store, group: int) -> Split | None:
    """Returns the last split that this replica knows to be committed, or None."""
    if not store.engine.visible_timestamp:
        return None
    with local_snapshot(store.engine, 0) as held:
        return last_split(store, group, held.timestamp)


def hash_slots_at(store: Store, group: int, snapshot: int = 0) -> range:
    """Returns the hash slots that the group owns at the snapshot. Replicas agree only in these, since each drops the
    others in its own time."""
    split = last_split(store, group, snapshot)
    return range(group, group + split.hash_slot_count) if split else range(HASH_SLOT_COUNT)


class HashSlotsChanged(Exception):
    """This replica does not have the hash slots as they were at the split."""


def copy_hash_slots(store: Store, path: str, hash_slots: range, stamp: int) -> None:
    """Makes the new group's store at `path`; `store` must have committed the entry `stamp`. No key is read. Raises
    HashSlotsChanged, and the errors of checkpoint()."""
    checkpoint(store, path, part=partial(_part, hash_slots, stamp))


def is_unchanged(tree: Tree, hash_slots: range, stamp: int) -> bool:
    return all(tree.flushed_ts[number] <= stamp for number in hash_slots)


def _part(hash_slots: range, stamp: int, whole: Tree) -> Tree:
    if not is_unchanged(whole, hash_slots, stamp):
        raise HashSlotsChanged
    part = replace(
        whole,
        last_ts=stamp,
        gc_floor_ts=min(whole.gc_floor_ts, stamp),
        log_start=LogStart(stamp),
        node_state=b"",
        partitions=tuple(
            levels if number in hash_slots else ((),) * len(levels) for number, levels in enumerate(whole.partitions)
        ),
        flushed_ts=tuple(ts if number in hash_slots else 0 for number, ts in enumerate(whole.flushed_ts)),
    )
    used: Counter[int] = Counter()
    for table in part.tables():
        used.update(dict(table.value_files))
    return replace(
        part,
        value_files=tuple(
            replace(file, garbage_bytes=file.total_bytes - used[file.number]) for file in whole.value_files
        ),
    )


def drop_hash_slots(store: Store, group: int) -> None:
    """Removes the files of all hash slots that the group has handed over for good. A compaction may prevent that;
    calling it again costs little."""
    split = committed_split(store, group)
    if split is not None and not split.is_handing_over and has_upper_hash_slots(store.tree, group, split):
        with store.use():
            store.background.drop(range(group + split.hash_slot_count, HASH_SLOT_COUNT))


def has_upper_hash_slots(tree: Tree, group: int, split: Split) -> bool:
    """Whether a replica may still have rows of the hash slots that its group has given up."""
    first = group + split.hash_slot_count
    return tree.flushed_ts[first] <= split.stamp or any(
        table.entry_count for table in tree.tables() if table.partition >= first
    )
