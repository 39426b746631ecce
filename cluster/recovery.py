"""Recovery after a majority is lost for good: a surviving node starts a new cluster as its only member.

It runs offline, in the folder of a stopped server. Commits that had not reached this node are lost. The new cluster has
its own name and keys, so the old nodes cannot rejoin it. Groups of sharded tables may also lose their
majority while the root keeps its own: groups/recovery.py.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Sequence
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.cluster import identity as identities
from phantomdb.cluster.groups import map as maps
from phantomdb.cluster.groups import recovery as groups
from phantomdb.cluster.groups.folders import Folders
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.recovery import FoundReplica
from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.read_only import ReadOnlyStore
from phantomdb.core.storage.store import Store

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Identity


class Survivor(Struct, frozen=True):
    """The state of a node's folder. Of two nodes, the one with the higher (term, entry) has every committed entry that
    the other has."""

    node: int
    others: tuple[int, ...]  # the members of its cluster
    term: int  # of its newest entry
    entry: int  # a commit's timestamp
    groups: dict[int, FoundReplica] = field(default_factory=dict)
    is_alone: bool = False  # after recover(): it is a cluster of its own


def look(directory: str) -> Survivor:
    """Return the state of a stopped node's folder. Raises InvalidArgument if the folder is not a node's, and
    DatabaseLocked if its server is running."""
    identity = _identity(directory)
    with closing(_opened(directory)) as store:
        found = groups.found_in([Folders(directory, identity.owner)])
        return replace(_survivor(identity, StoreLog(store)), groups=found)


def recover(directory: str, without: set[int], others: Sequence[str] = (), empty: Collection[int] = ()) -> Survivor:
    """Change a stopped node's folder so that the cluster continues `without` these nodes.

    If the remaining nodes are a majority, only groups change; otherwise `without` must name all other nodes. `others`
    are folders of stopped nodes whose groups may be taken. `empty` are groups that may begin without rows. The result
    has the groups that were taken over. Raises the errors of look()."""
    identity = _identity(directory)
    # Opened for reading, the store shows all its entries, also those that it does not know to be committed.
    with closing(ReadOnlyStore(directory, Options())) as reader:
        group_map = maps.decode(maps.stored(reader))
    with closing(_opened(directory)) as store, ExitStack() as locks:
        log = StoreLog(store)
        survivor, members = _survivor(identity, log), log.sections()[-1].members
        is_alone = without >= {*survivor.others} if group_map.groups else without == {*survivor.others}
        recovers_only_groups = bool(group_map.groups) and members.has_majority({*members.all} - without)
        if identity.replica in without or not (is_alone or recovers_only_groups):
            raise InvalidArgument(
                "--without has to name all other nodes, and no more: " + ",".join(map(str, survivor.others))
            )
        folders = [Folders(directory, identity.owner)]
        for other in others:
            locks.enter_context(closing(_opened(other)))
            if (its := _identity(other)).cluster != identity.cluster:
                raise InvalidArgument(f"{other} belongs to another cluster")
            folders.append(Folders(other, its.owner))
        found = groups.found_in(folders)
        due = _groups_due(groups.with_splits(group_map, found), found, without, empty, is_alone)
        for group, holder in due.items():  # first: a second attempt still accepts `others`
            if holder in (None, group.number):
                groups.take_over(folders[0], identity.replica, group, found.get(group.number))
            else:
                groups.take_over(
                    folders[0], identity.replica, group, groups.found_in(folders[:1])[holder], is_parent=True
                )
        if is_alone:
            _continue_alone(directory, identity, log)
        taken = groups.found_in(folders[:1])
        return replace(survivor, is_alone=is_alone, groups={group.number: taken[group.number] for group in due})


def _groups_due(
    group_map: GroupMap, found: dict[int, FoundReplica], without: set[int], empty: Collection[int], is_alone: bool
) -> dict[Group, int | None]:
    """Return the groups to take over, each with the group whose files have its rows. If the root keeps its majority, a
    group that is in none of these folders is left to another survivor."""
    stopped = [
        group
        for group in group_map.groups
        if is_alone or not groups.has_majority(group, found.get(group.number), without)
    ]
    at_hand = {group.number: found[group.number] for group in stopped if group.number in found}
    holders = {group: groups.holder_of(group, at_hand) for group in stopped}
    missing = [group for group in stopped if holders[group] is None]
    if wrong := {*empty} - {group.number for group in missing}:
        raise InvalidArgument(
            f"--empty is for shards that have lost their majority, and are in none of these folders; "
            f"not for shard {min(wrong)}"
        )
    due = {group: holder for group, holder in holders.items() if holder is not None or group.number in empty}
    if (is_alone or not due) and len(due) < len(stopped):
        places = "; ".join(
            f"shard {group.number} was on nodes {', '.join(map(str, group.nodes))}"
            for group in missing
            if group.number not in empty
        )
        raise InvalidArgument(
            f"rows of sharded tables are not in this folder: {places}. Name folders of these nodes "
            "with --with. If none is left, restore a backup, or give the rows up with --empty"
        )
    if not due and not is_alone:
        raise InvalidArgument("a majority is left, also in each shard: phantomdb cluster remove is all that it takes")
    return due


def _continue_alone(directory: str, identity: Identity, log: StoreLog) -> None:
    # This comes first: from here on the lost nodes are locked out, even if a later step fails.
    identity.cluster = os.urandom(16).hex()
    identity.keys, identity.renewed = identity.keys and identities.new_keys(), None
    identity.locations = {identity.replica: identity.locations[identity.replica]}
    identity.differs = False  # its data is all that is left
    identity.write(directory)
    term, members = log.state().term + 1, log.sections()[-1].members
    log.save(State(term, identity.replica))
    log.lead(term, Members((identity.replica,), newest_id=members.newest_id, format=members.format))
    log.follow()
    log.sync()


def _identity(directory: str) -> Identity:
    identity = identities.read(directory)
    if identity is None:
        raise InvalidArgument(f"{directory} is not the folder of a cluster node")
    return identity


def _opened(directory: str) -> Store:
    return Store(directory, Options(replicated=True, create=False))


def _survivor(identity: Identity, log: StoreLog) -> Survivor:
    newest = log.sections()[-1]
    others = tuple(replica for replica in newest.members.all if replica != identity.replica)
    return Survivor(identity.replica, others, newest.term, log.last)
