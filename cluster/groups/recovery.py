"""Groups whose majority is lost for good: a stopped node's folder gets one replica of each, as its only member.

The new replica has a number far above all earlier ones. So the map follows it once it leads (placement.py), and what is
left of the old group is removed. It is made beside the old folder, which a crash therefore leaves as it was.
"""
from __future__ import annotations

import os
import shutil
from collections.abc import Collection, Iterable
from contextlib import closing
from typing import NamedTuple

from phantomdb.cluster.frames import TREES
from phantomdb.cluster.groups.folders import Folders, Made
from phantomdb.cluster.groups.map import Group, serial_of
from phantomdb.cluster.log import State
from phantomdb.cluster.members import FORMAT_OF_GROUPS, SERIAL_STEP, Members, node_of
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.options import Options
from phantomdb.core.storage.checkpoint import copy_file, link_or_copy
from phantomdb.core.storage.file_names import LOCK, is_ours, numbered
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.store_files import as_file_system

SERIAL_GAP = 1000                        # above any serial that the lost nodes may have given out unseen


class Found(NamedTuple):
    """A replica in a folder. Of two, the greater has every committed entry that the other has."""

    term: int
    entry: int
    path: str
    members: Members


def found_in(folders: Iterable[Folders]) -> dict[int, Found]:
    """The newest replica of each group. Replicas that never got an entry do not count."""
    newest: dict[int, Found] = {}
    for own in folders:
        for group, made in own.present().items():
            with closing(_opened(path := own.path(group, made.replica))) as store:
                log = StoreLog(store)
                section = log.sections()[-1]
                found = Found(section.term, log.last, path, section.members)
            if found.members.voters and (group not in newest or found[:2] > newest[group][:2]):
                newest[group] = found
    return newest


def has_majority(group: Group, found: Found | None, lost: Collection[int]) -> bool:
    members = found.members if found else Members(group.replicas, newest_id=max(group.replicas))
    return members.has_majority({replica for replica in members.voting if node_of(replica) not in lost})


def take_over(folders: Folders, node: int, group: Group, found: Found | None) -> None:
    """Make the group's only replica from `found`, or without any rows."""
    before = folders.made.get(group.number)
    serial = max(group.serial, serial_of(found.members.newest_id) if found else 0,
                 serial_of(before.replica) if before else 0)
    replica = (serial + SERIAL_GAP) * SERIAL_STEP + node
    path = folders.prepare(group.number, replica)
    if found is not None:
        _copy(found.path, path)
    with closing(_opened(path, create=found is None)) as store:
        log = StoreLog(store)
        term = log.state().term + SERIAL_GAP
        log.save(State(term, replica))
        log.lead(term, Members((replica,), newest_id=replica, format=FORMAT_OF_GROUPS))
        log.follow()
        log.sync()
    folders.note(group.number, Made(replica, group.trees))
    folders.remove_leftovers()


def _opened(path: str, *, create: bool = False) -> LocalStore:
    return LocalStore(path, Options(replicated=True, create=create, partitions=TREES, log_segment_bytes=4 << 20))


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
