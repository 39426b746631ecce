"""Groups whose majority is lost for good: a stopped node's folder gets one replica of each, as its only member.

The new replica has a number far above all earlier ones. So the map follows it once it leads (placement.py), and what is
left of the old group is removed. It is made beside the old folder, which a crash therefore leaves as it was.

A folder may be in the middle of a split: its map may lack a group that has been split off, and a group may be there
only as hash slots of its parent.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection, Iterable, Mapping
from contextlib import closing
from typing import NamedTuple

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups.folders import Folders, ReplicaRecord
from phantomdb.cluster.groups.map import Group, GroupMap, serial_of
from phantomdb.cluster.log import State
from phantomdb.cluster.members import FORMAT_OF_GROUPS, SERIAL_STEP, Members, node_of
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.storage.checkpoint import copy_file, link_or_copy
from phantomdb.core.storage.file_names import LOCK, is_ours, numbered
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.sharding.splits import copy_hash_slots, is_unchanged, last_split
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.store_files import as_file_system

SERIAL_GAP = 1000  # above any serial that the lost nodes may have given out unseen


class FoundReplica(NamedTuple):
    """A replica in a node's folder. Of two replicas, the one with the higher (term, entry) has every committed entry
    that the other has."""

    term: int
    entry: int
    path: str
    members: Members
    hash_slot_count: int  # how many it has kept
    in_files: int  # how many are in its files: also those that a split has given away, but not dropped yet


def found_in(folders: Iterable[Folders]) -> dict[int, FoundReplica]:
    """Return the newest replica of each group in these folders. Replicas that never got an entry do not count."""
    newest: dict[int, FoundReplica] = {}
    for own in folders:
        for group, made in own.present().items():
            with closing(_opened(path := own.path(group, made.replica))) as store:
                log = StoreLog(store)
                section = log.sections()[-1]
                found = FoundReplica(
                    section.term, log.last, path, section.members, *_hash_slot_count(store, group, made)
                )
            if found.members.voters and (group not in newest or found[:2] > newest[group][:2]):
                newest[group] = found
    return newest


def _hash_slot_count(store: Store, group: int, made: ReplicaRecord) -> tuple[int, int]:
    """Return how many hash slots the replica owns, and how many it still has in its files."""
    if (split := last_split(store, group)) is None:
        return made.hash_slot_count, made.hash_slot_count
    kept, upper = (
        min(made.hash_slot_count, split.hash_slot_count),
        range(group + split.hash_slot_count, group + 2 * split.hash_slot_count),
    )
    return kept, 2 * split.hash_slot_count if is_unchanged(store.tree, upper, split.stamp) else split.hash_slot_count


def with_splits(group_map: GroupMap, found: Mapping[int, FoundReplica]) -> GroupMap:
    """Return the map with the splits that these replicas have made."""
    for number in sorted(found):
        while (
            number in group_map.by_number
            and found[number].hash_slot_count < group_map.by_number[number].hash_slot_count
        ):
            group_map = group_map.with_halves(group_map.by_number[number], 0)
    return group_map


def holder_of(group: Group, found: Mapping[int, FoundReplica]) -> int | None:
    """Return the group whose replica has this group's rows: the group itself, or one from which it was split off.
    Return None if no replica has them."""
    return max(
        (number for number, one in found.items() if number <= group.number < number + one.in_files), default=None
    )


def has_majority(group: Group, found: FoundReplica | None, lost: Collection[int]) -> bool:
    """Return whether the group still has a majority without the `lost` nodes."""
    members = found.members if found else Members(group.replicas, newest_id=max(group.replicas))
    return members.has_majority({replica for replica in members.voting if node_of(replica) not in lost})


def take_over(
    folders: Folders, node: int, group: Group, found: FoundReplica | None, *, is_parent: bool = False
) -> None:
    """Make the group's only replica on this node, as a copy of `found`, or without any rows if that is None.

    `is_parent` says that `found` is a replica of the parent group, which has been taken over already."""
    before = folders.made.get(group.number)
    serial = max(
        group.serial, serial_of(found.members.newest_id) if found else 0, serial_of(before.replica) if before else 0
    )
    replica = (serial + SERIAL_GAP) * SERIAL_STEP + node
    path = folders.prepare(group.number, replica)
    if found is not None and is_parent:
        with closing(_opened(found.path)) as parent:
            StoreLog(parent).commit(found.entry)
            copy_hash_slots(parent, path, range(group.number, group.number + group.hash_slot_count), found.entry & ~1)
    elif found is not None:
        _copy(found.path, path)
    with closing(_opened(path, create=found is None)) as store:
        log = StoreLog(store)
        term = log.state().term + SERIAL_GAP
        log.save(State(term, replica))
        log.lead(term, Members((replica,), newest_id=replica, format=FORMAT_OF_GROUPS))
        log.follow()
        log.sync()
    folders.note(group.number, ReplicaRecord(replica, group.hash_slot_count))
    folders.remove_leftovers()


def _opened(path: str, *, create: bool = False) -> Store:
    return Store(path, Options(replicated=True, create=create, partitions=HASH_SLOT_COUNT, log_segment_bytes=4 << 20))


def _copy(source: str, target: str) -> None:
    files = as_file_system(None)
    shutil.rmtree(target, ignore_errors=True)
    files.make_dir(target)
    for name in filter(is_ours, os.listdir(source)):
        file = numbered(name)
        if name != LOCK:
            copy = link_or_copy if file is not None and file.kind == "table" else copy_file
            copy(files, os.path.join(source, name), os.path.join(target, name))
    files.sync_dir(target)
    files.sync_dir(os.path.dirname(target))
