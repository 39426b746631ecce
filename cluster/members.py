"""The members of a group, and what counts as a majority.

A replica's number is never reused: a machine that lost its disk returns under a new one, since the old one may have
voted. A node that wants to join draws a number above `newest_id`, stores it in its folder, and then asks.
That is its number as a node, and as a replica of the root. In a group of sharded tables one node may have several
replicas in turn, so there a number is a serial times SERIAL_STEP plus the node: 2000003 is on node 3.

Voters change by joint consensus only: while `outgoing` is not empty, a decision needs a majority of the new voters
and a majority of the outgoing ones.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import TypeVar

from msgspec import Struct

N = TypeVar("N", int, float)

MEMBERS_MAX = 64  # voters, outgoing and learners together
FORMAT = 6  # the newest format of data between nodes that this version reads
OLDEST_PEER_FORMAT = 5  # that another node must read; that of 0.4.0
FORMAT_OF_GROUPS = 2  # the first format with sharded tables, and with the frames of frames.py
FORMAT_OF_TYPES = 3  # the first in which the folders of the nodes have format 5
FORMAT_OF_DEFINITIONS = 4  # ... format 6
FORMAT_OF_CLAIMS = 4  # the first in which a leader spares the temporary tables and advisory locks that nodes claim
FORMAT_OF_DEMOTION = 4  # the first in which an outgoing voter may be a learner
FORMAT_OF_LARGE_VALUES = 5  # ... format 7
FORMAT_OF_BACKLOGS = 6  # ... format 8
FORMAT_OF_FENCING = 6  # the first in which each leader of a group takes a fencing token
SERIAL_STEP = 1_000_000


def node_of(replica: int) -> int:
    return replica % SERIAL_STEP


class Members(Struct, frozen=True, array_like=True):
    """The replicas of a group. Stored in marks of the log and sent: new fields come last and have a default.

    A new replica starts without voters and waits for a leader to write to it."""

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()  # receive all entries, but do not count for a majority
    outgoing: tuple[int, ...] = ()  # the previous voters, while a change is under way
    newest_id: int = 0  # the highest number that any member has had
    format: int = 1  # the newest format that all members read; no member writes a newer one

    def __post_init__(self) -> None:
        everybody = self.all
        if len(everybody) > MEMBERS_MAX or (everybody and not self.voters):
            raise ValueError(f"a Raft group has at least one voter and at most {MEMBERS_MAX} members")
        if everybody and (everybody[0] < 1 or everybody[-1] > self.newest_id):
            raise ValueError("a replica's number must be between 1 and newest_id")
        if any(len(set(ids)) < len(ids) for ids in (self.voters, self.outgoing, self.learners)):
            raise ValueError("a replica appears twice in one list")
        if not set(self.learners).isdisjoint(self.voters + self.outgoing * (self.format < FORMAT_OF_DEMOTION)):
            raise ValueError("a learner does not vote")

    @property
    def all(self) -> tuple[int, ...]:
        return tuple(sorted({*self.voters, *self.outgoing, *self.learners}))

    @property
    def voting(self) -> tuple[int, ...]:
        """The replicas that are asked for a vote."""
        return tuple(sorted({*self.voters, *self.outgoing}))

    def is_gone(self, replica: int) -> bool:
        """Return whether this number belonged to a member that was removed, and so can never be used again."""
        return (
            replica <= self.newest_id
            and replica not in self.voters
            and replica not in self.learners
            and replica not in self.outgoing
        )

    def agreed(self, value_of: Callable[[int], N]) -> N:
        """Return the highest value that a majority has reached. During a change, both sets of voters must have reached
        it."""
        reached = sorted(map(value_of, self.voters))[(len(self.voters) - 1) // 2]
        if self.outgoing:
            reached = min(reached, sorted(map(value_of, self.outgoing))[(len(self.outgoing) - 1) // 2])
        return reached

    def has_majority(self, yes: Container[int]) -> bool:
        return bool(self.voters) and self.agreed(lambda replica: int(replica in yes)) > 0
