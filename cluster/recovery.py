"""Recovery after a majority is lost for good: a surviving node starts a new cluster as its only member.

It runs offline, in the folder of a stopped server. Commits that had not reached this node are lost. The new cluster has
its own name and keys, so the old nodes cannot rejoin it.
"""
from __future__ import annotations

import os
from contextlib import closing
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.cluster import identity as identities
from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import InvalidArgument
from phantomdb.core.options import Options
from phantomdb.core.storage.store import LocalStore

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Identity


class Survivor(Struct, frozen=True):
    """The state of a node's folder. Of two nodes, the one with the higher (term, entry) has every committed entry that
    the other has."""

    node: int
    others: tuple[int, ...]              # the members of its cluster
    term: int                            # of its newest entry
    entry: int                           # a commit's timestamp


def look(directory: str) -> Survivor:
    """Raises InvalidArgument if this is not a node's folder, and DatabaseLocked if its server is running."""
    identity = _identity(directory)
    with closing(_opened(directory)) as store:
        return _survivor(identity, StoreLog(store))


def recover(directory: str, without: set[int]) -> Survivor:
    """Continue without the other nodes, all of which `without` must name. Raises the errors of look()."""
    identity = _identity(directory)
    with closing(_opened(directory)) as store:
        log = StoreLog(store)
        survivor = _survivor(identity, log)
        if without != {*survivor.others}:
            raise InvalidArgument("--without has to name all other nodes, and no more: "
                                  + ",".join(map(str, survivor.others)))
        # This comes first: from here on the lost nodes are locked out, even if a later step fails.
        identity.cluster = os.urandom(16).hex()
        identity.keys, identity.renewed = identity.keys and identities.new_keys(), None
        identity.locations = {identity.replica: identity.locations[identity.replica]}
        identity.differs = False                             # its data is all that is left
        identity.write(directory)
        term, members = log.state().term + 1, log.sections()[-1].members
        log.save(State(term, identity.replica))
        log.lead(term, Members((identity.replica,), newest_id=members.newest_id, format=members.format))
        log.follow()
        log.sync()
        return survivor


def _identity(directory: str) -> Identity:
    identity = identities.read(directory)
    if identity is None:
        raise InvalidArgument(f"{directory} is not the folder of a cluster node")
    return identity


def _opened(directory: str) -> LocalStore:
    return LocalStore(directory, Options(replicated=True, create=False))


def _survivor(identity: Identity, log: StoreLog) -> Survivor:
    newest = log.sections()[-1]
    others = tuple(replica for replica in newest.members.all if replica != identity.replica)
    return Survivor(identity.replica, others, newest.term, log.last)
