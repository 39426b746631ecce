"""Why a node cannot do its share. Each node finds its own fault, and tells the others (control/health.py).

A node with a fault hands over all that it leads, and campaigns only as a last resort. The map gives it no new replica.
No promise rests on any of this: it decides who should lead, never who may.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Literal, get_args

from phantomdb.cluster.members import node_of
from phantomdb.core.errors import CorruptionError, StorageError, WritesStopped

# `copying`: its replica of the root is far behind, and is being replaced or filled again.
# `cut_off`: it can get no timestamp grants, while other nodes can.
Fault = Literal["stopping", "disk_full", "disk_fails", "differs", "clock", "copying", "cut_off"]
FAULTS: tuple[Fault, ...] = get_args(Fault)
PASSING: tuple[Fault, ...] = "stopping", "copying", "cut_off"  # temporary: the map leaves the node its replicas
OF_DISKS: tuple[Fault, ...] = "disk_full", "disk_fails"
REASONS: dict[Fault, str] = {
    "stopping": "it is stopping",
    "disk_full": "its disk is full or nearly full",
    "disk_fails": "its disk fails, is read-only, or has damaged files",
    "differs": "its data differs from the others'",
    "clock": "its clock is wrong",
    "copying": "it is far behind, and gets the others' data",
    "cut_off": "it is cut off from the cluster's leader",
}
STORE_ERRORS = StorageError, WritesStopped, CorruptionError  # of one replica's files; another node may do better


def unfit_nodes(faults: Mapping[int, Fault]) -> frozenset[int]:
    """Return the nodes that should not lead. A wrong clock does not count while a node is cut off: it stops no commit,
    and its node may be the only one that can take over."""
    tolerated = "clock" if "cut_off" in faults.values() else None
    return frozenset(node for node, fault in faults.items() if fault != tolerated)


def failures_survived(sound: Collection[int], voter_sets: Iterable[Sequence[int]], faults: Mapping[int, Fault]) -> int:
    """Return how many more voters may fail before commits stop; a negative number if they have stopped already.

    `sound` are the replicas that take commits. A replica with a bad disk may stop at the next commit, so it does not
    count as a spare. While the voters change, each of the `voter_sets` needs a majority; empty sets are ignored."""

    def spares(voters: Sequence[int]) -> int:
        nodes = [node_of(replica) for replica in voters if replica in sound]
        spare = len(nodes) - (len(voters) // 2 + 1)
        return spare if spare < 0 else max(0, spare - sum(faults.get(node) in OF_DISKS for node in nodes))

    return min((spares(voters) for voters in voter_sets if voters), default=-1)
