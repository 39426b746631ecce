"""A store's side of a split: the upper half of a group's trees becomes a new store, which shares their files.

    the group's log    ... writes to all trees ... [S: keeps half] ... no range delete ... [has handed over] ...
    the new group's                                 S, its first mark, ...

After S nothing is written to the upper trees, so each replica can copy them whenever it likes, and gets the same rows.
That ends with the next range delete, which every tree stores, or when the replica drops them. Both leave a tree with a
position in the log that is after S, and so does a checkpoint of such a replica.
"""

from __future__ import annotations

import struct
from collections import Counter
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec.structs import replace

from phantomdb.core._ext.spread.batches import decode, encode
from phantomdb.core._ext.spread.leading import LeadingEngine
from phantomdb.core.errors import CorruptionError
from phantomdb.core.storage.checkpoint import checkpoint
from phantomdb.core.storage.sharding.router import SLOTS_PER_TREE, TREE_COUNT
from phantomdb.core.storage.tree import LogStart, Tree

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

KEY: Final = b"mtrees"
_ROW = struct.Struct("<QB?")


class Split(NamedTuple):
    """A group's last split: its row KEY."""

    stamp: int  # of the entry S
    trees: int  # that the group has kept; as many went to the new one
    is_handing_over: bool  # the new group may lack its majority yet

    def encode(self) -> bytes:
        return _ROW.pack(*self)


def last_split(store: LocalStore, group: int, snapshot: int = 0) -> Split | None:
    """`snapshot` 0: as of the newest entry, with a majority or not. It may block."""
    engine = LeadingEngine(store.engine, group, leads=False)
    rows = decode(engine.get(encode([(KEY, None)], group * SLOTS_PER_TREE | 1), snapshot, True))
    if not rows:
        return None
    data = rows[0][1] or b""
    if len(data) != _ROW.size or not 0 < (split := Split(*_ROW.unpack(data))).trees <= (TREE_COUNT - group) // 2:
        raise CorruptionError(f"the row with the trees of group {group} cannot be read", path=store.directory)
    return split


def committed_split(store: LocalStore, group: int) -> Split | None:
    """As far as this replica has come."""
    visible = store.engine.visible_timestamp
    return last_split(store, group, visible) if visible else None


def trees_at(store: LocalStore, group: int, snapshot: int = 0) -> range:
    """The partitions in which the group's replicas agree: they drop the others each in its own time."""
    split = last_split(store, group, snapshot)
    return range(group, group + split.trees) if split else range(TREE_COUNT)


class TreesChanged(Exception):
    """This replica does not have the trees as they were at the split."""


def copy_trees(store: LocalStore, path: str, trees: range, stamp: int) -> None:
    """Makes the new group's store at `path`; `store` must have committed the entry `stamp`. No key is read. Raises
    TreesChanged, and the errors of checkpoint()."""
    checkpoint(store, path, part=partial(_part, trees, stamp))


def is_unchanged(tree: Tree, trees: range, stamp: int) -> bool:
    return all(tree.flushed_ts[number] <= stamp for number in trees)


def _part(trees: range, stamp: int, whole: Tree) -> Tree:
    if not is_unchanged(whole, trees, stamp):
        raise TreesChanged
    part = replace(
        whole,
        last_ts=stamp,
        gc_floor_ts=min(whole.gc_floor_ts, stamp),
        log_start=LogStart(stamp),
        node_state=b"",
        partitions=tuple(
            levels if number in trees else ((),) * len(levels) for number, levels in enumerate(whole.partitions)
        ),
        flushed_ts=tuple(ts if number in trees else 0 for number, ts in enumerate(whole.flushed_ts)),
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


def drop_trees(store: LocalStore, group: int) -> None:
    """Removes the files of all trees that the group has handed over for good. A compaction may keep it from that;
    calling it again costs little."""
    split = committed_split(store, group)
    if split is not None and not split.is_handing_over and has_upper_trees(store.tree, group, split):
        with store.use():
            store.background.drop(range(group + split.trees, TREE_COUNT))


def has_upper_trees(tree: Tree, group: int, split: Split) -> bool:
    """Whether a replica may still have rows of the trees that its group has given up."""
    first = group + split.trees
    return tree.flushed_ts[first] <= split.stamp or any(
        table.entry_count for table in tree.tables() if table.partition >= first
    )
