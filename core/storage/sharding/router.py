"""What the storage needs of a cluster to spread tables: cluster/transactions/ provides it, and phantomdb/testing/."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, Protocol, TypeVar

from msgspec import Struct

from phantomdb.core._ext.spread.state import STATUSES
from phantomdb.core._ext.storage.status import register_exception
from phantomdb.core.errors import CorruptionError, DatabaseClosed, NotLeader, RetryableConflict, StorageError

T = TypeVar("T")
ROOT: Final = -1  # beside the groups, each of which has the number of its first tree
TREE_COUNT: Final = 32
SLOTS_PER_TREE: Final = 2048
ALL_TREES: Final = (1 << TREE_COUNT) - 1
MOVES = 8  # how often work is divided again because trees have moved


class Work(Struct, frozen=True):
    """A transaction, or one of its statements, divided by group. A part is bytes for that group's Participant.

    A transaction with claims (`holder`) has a part wherever it holds some, and each group checks that they are still
    there. It is not validated again, unless it is optimistic and only has locks.

    A large transaction has `pieces`. Each mapping goes to Participant.stage() of its groups, ROOT included, and is
    answered before the next is sent. Then `parts` are prepared and committed as usual, with ROOT as the anchor. Every
    group that got a piece must be finished, ROOT too."""

    snapshot: int
    parts: Mapping[int, bytes]  # by group, or ROOT
    written: tuple[int, ...]  # the groups whose parts have writes, ascending: one of them is the anchor
    holder: int = 0  # its number, if it has claims
    pieces: Iterator[Mapping[int, bytes]] | None = None


class Step(Struct, frozen=True, array_like=True, gc=False):
    """Where a transaction stands when it settles a statement."""

    number: int = 0  # how many statements it has settled
    saved: int = 0  # that number at its newest savepoint


class Return(Struct, frozen=True, array_like=True, gc=False):
    """What a transaction gives back before its end. It gets a new number, so that all who wait for it look again."""

    holder: int
    successor: int  # the new number
    step: int | None  # the claims of the statements from this one on; None: no claims
    locks: bytes  # a batch: the locks on keys that end, and all ranges that stay locked


class LedGroup(Protocol):
    """What a reader needs of a Participant of its own node."""

    def row(self, key: bytes, slot: int, snapshot: int) -> bytes | None: ...


class Router(Protocol):
    """Any thread calls it, outside the engine's locks. Its exceptions reach the program, except TreesMoved."""

    def owners(self) -> bytes:
        """The group of each tree, as this node's replica of the root has them; empty while there are no groups."""

    def has_older_nodes(self) -> bool:
        """Whether a node of the cluster may have version 0.2.0, which has no locks on rows in its engines."""

    def now(self) -> int:
        """A timestamp for a snapshot that begins: this node's replica of the root is complete up to it, and it is not
        older than this thread's last commit or conflict. The engine takes its visible timestamp if that is newer. It is
        called for each snapshot, unless this node leads the root and nothing is spread."""

    def led(self, group: int) -> LedGroup | None:
        """The group's Participant, if this node leads it under its lease. The caller is about to read it."""

    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        """What Participant.read() answers to each (group or ROOT, request) at its leader, under its lease. All are
        asked at once."""

    def watch(self, after: int, changed: threading.Event) -> None:
        """Sets `changed` when any group, or the root, has an entry after this timestamp and now() has passed it; or
        earlier. Setting it ends the watch. It neither blocks nor raises."""

    def settle(self, work: Work, step: Step) -> int:
        """Participant.settle() for each part, in ascending order of groups; the first result that is not 0, or 0."""

    def lock(self, work: Work, granted: set[int]) -> int:
        """Participant.lock() for each part, the root's first; the greatest holder, else -1 if any says so, else 0.
        After -1, now() includes the change. It adds the groups that have granted theirs to `granted`. OlderLeader."""

    def can_give_back(self, holder: int) -> bool:
        """False: a leader of an older version has some of the transaction's claims, and keeps them to the end."""

    def give_back(self, given: Return, groups: Sequence[int]) -> None:
        """Participant.give_back() in these groups. It does not raise: claims that it cannot reach are lost."""

    def commit(self, work: Work) -> int:
        """Commits, and returns the timestamp. RetryableConflict: it is certainly not committed."""

    def release(self, holder: int, groups: Sequence[int]) -> None:
        """Participant.release() in these groups, at the end of a transaction. It neither blocks nor raises."""

    def release_now(self, holder: int, groups: Sequence[int]) -> bool:
        """The same, but it waits briefly for the answers, and returns whether the claims have lasted until now."""


class NotNow(Exception):
    """A Participant has done nothing. These never reach a program."""

    def __init__(self, message: str = "", **_detail: object) -> None:
        super().__init__(message)


class WouldBlock(NotNow):
    """The call needs the disk, another node or much time: repeat it with `may_block`, in a thread."""


class MustWait(NotNow):
    """Repeat the call after a finish in this group, or when more of its entries have a majority."""


class NeedsTick(NotNow):
    """Repeat the call after adopt() of a newer tick."""


class TreesMoved(NotNow):
    """The group does not have these trees. The Router raises it once owners() is newer; the work is divided again."""


class OlderLeader(NotNow):
    """The group's leader is of a version that has no locks on rows."""


class ClaimsLost(NotNow):
    """The transaction's claims have ended with their leader's term."""


# After these, a read of Router.led() is sent to the leader. One that cannot read its files then makes way for another.
NOT_HERE: Final = NotNow, NotLeader, DatabaseClosed, CorruptionError, StorageError


def again(work: Callable[[], T]) -> T:
    """Repeats work that divides keys by group, while trees move."""
    for _ in range(MOVES):
        try:
            return work()
        except TreesMoved:
            continue
    raise RetryableConflict("the groups of the cluster are being split; try again")


for _name, _class in {
    "busy": WouldBlock,
    "must wait": MustWait,
    "needs tick": NeedsTick,
    "claims lost": ClaimsLost,
}.items():
    register_exception(STATUSES[_name], _class)
