"""What the storage needs of a cluster for sharding: cluster/transactions/ provides it, and tests/simulator/."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final, Protocol, TypeVar

from msgspec import Struct

from phantomdb.core._ext.storage.sharding import STATUSES
from phantomdb.core._ext.support import register_exception
from phantomdb.core.errors import CorruptionError, DatabaseClosed, NotLeader, RetryableConflict, StorageError
from phantomdb.core.storage.sharding.messages import Part, decode_part
from phantomdb.core.support import traffic

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.sharding import Checks

T = TypeVar("T")
ROOT: Final = -1  # beside the groups, each of which has the number of its first hash slot
HASH_SLOT_COUNT: Final = 32
PREFIXES_PER_HASH_SLOT: Final = 2048
ALL_HASH_SLOTS: Final = (1 << HASH_SLOT_COUNT) - 1
MOVES = 8  # how often work is divided again because hash slots have moved


class Delegated(Struct, frozen=True):
    """The pieces of a large transaction that the nodes of its groups stage, in place of its coordinator."""

    name: bytes  # from Router.delegate()
    groups: tuple[int, ...]
    root_reads: bytes  # a batch: what those nodes have read in the root


class WorkByGroup(Struct, frozen=True):
    """A transaction, or one of its statements, divided by group. A part is bytes for that group's Participant.

    A transaction with intents (`holder`) has a part wherever it holds some, and each group checks that they are still
    there. It is not validated again, unless it is optimistic and only has locks.

    A large transaction has `pieces`. Each mapping goes to Participant.stage() of its groups, ROOT included, and is
    answered before the next is sent. Then `parts` are prepared and committed as usual, with ROOT as the primary. Every
    group that got a piece must resolve its intents, ROOT too. The same holds for the pieces that were `delegated`.

    `unlocked` is a part with the reads of the root that no intent protects (RemoteIntents.unlocked_reads())."""

    snapshot: int
    parts: Mapping[int, bytes]  # by group, or ROOT
    written: tuple[int, ...]  # the groups whose parts have writes, ascending: one of them is the primary
    holder: int = 0  # its number, if it has intents
    pieces: Iterator[Mapping[int, bytes]] | None = None
    unlocked: Part | None = None
    delegated: Delegated | None = None

    def root_part(self, primary: int) -> bytes | None:
        """Returns the reads of the root that the primary has to validate beside its own part."""
        part = None if primary == ROOT else self.parts.get(ROOT)
        if self.unlocked is None:
            return part
        if part is None:
            return self.unlocked.encode()
        return self.unlocked._replace(since=self.snapshot, reads=decode_part(part).reads + self.unlocked.reads).encode()

    def count_trips(self, trips: int) -> None:
        """Adds the parts to the traffic of the calling thread's statement."""
        traffic.note(self.parts, sum(map(len, self.parts.values())), trips)


class Step(Struct, frozen=True, array_like=True, gc=False):
    """Where a transaction stands when it validates and locks a statement."""

    number: int = 0  # how many statements it has validated
    saved: int = 0  # that number at its newest savepoint


class Return(Struct, frozen=True, array_like=True, gc=False):
    """The intents and locks that a transaction gives back before its end. The transaction gets a new number, so that
    all who wait for it look again."""

    holder: int
    successor: int  # the new number
    step: int | None  # the intents of the statements from this one on; None: no intents
    locks: bytes  # a batch: the locks on keys that end, and all ranges that stay locked


class LocalStatement(Protocol):
    """A statement whose rows lie in one group; see SmallStatement."""

    @property
    def hash_slots(self) -> int: ...
    @property
    def holder(self) -> int: ...
    @property
    def checks(self) -> Checks: ...
    @property
    def root_checks(self) -> Checks: ...


class LedGroup(Protocol):
    """A Participant of the statement's own node."""

    def validate_and_lock_small(self, statement: LocalStatement, step: Step, is_first: bool, root: Engine) -> int: ...
    def validate_and_lock_next(self, statement: LocalStatement, root: Engine) -> int: ...


class Router(Protocol):
    """Carries reads, locks and commits to the leaders of groups. Any thread calls it, outside the engine's locks. Its
    exceptions reach the program, except HashSlotsMoved."""

    def owners(self) -> bytes:
        """Returns the group of each hash slot, by the map in this node's replica of the root; empty while there are no
        groups."""

    def now(self) -> int:
        """Returns the timestamp for a new snapshot.

        This node's replica of the root is complete up to it, and it is not older than this thread's last commit or
        conflict. The engine takes its visible timestamp if that is newer. The engine calls this for each snapshot,
        unless this node leads the root and nothing is sharded."""

    def led(self, group: int) -> LedGroup | None:
        """Returns the group's Participant if this node leads the group, by its lease or its fencing token. The caller
        has its snapshot, and is about to read."""

    def local(self, group: int, holder: int, /) -> LedGroup | None:
        """Returns what led() does, also without either, for a transaction that is about to take intents there. From
        then on they count as taken by validate_and_lock(). None also if the transaction has lost its intents there."""

    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        """Sends each (group or ROOT, request) to its leader, all at once, and returns what Participant.read() answers
        there under the lease."""

    def watch(self, after: int, changed: threading.Event) -> None:
        """Sets `changed` when any group, or the root, has an entry after this timestamp and now() has passed it; or
        earlier. Setting it ends the watch. It neither blocks nor raises."""

    def validate_and_lock(self, work: WorkByGroup, step: Step) -> int:
        """Calls Participant.validate_and_lock() for each part, in ascending order of groups, until one
        ends_locking(). Returns the last result that is not 0, or 0."""

    def lock(self, work: WorkByGroup, granted: set[int]) -> int:
        """Calls Participant.lock() for each part, the root's first, and adds the groups that have granted their locks
        to `granted`.

        Returns the greatest number of a holder that is in the way; else -1 if a row has changed since the snapshot, and
        now() then includes the change; else 0."""

    def give_back(self, given: Return, groups: Sequence[int]) -> None:
        """Calls Participant.give_back() in these groups. It does not raise: intents that it cannot reach are lost."""

    def commit(self, work: WorkByGroup) -> int:
        """Commits, and returns the timestamp. If it raises RetryableConflict, the transaction is certainly not
        committed."""

    def delegate(self, snapshot: int) -> bytes:
        """Returns the name of a new large transaction. This node vouches for it until commit() or abandon()."""

    def stage(self, name: bytes, group: int, part: bytes) -> None:
        """Calls Participant.stage() for a transaction that some node has delegated."""

    def abandon(self, delegated: Delegated) -> None:
        """Discards the pieces of a transaction that has not come to commit(). It neither blocks nor raises."""

    def release(self, holder: int, groups: Sequence[int]) -> None:
        """Calls Participant.release() in these groups, at the end of a transaction. It neither blocks nor raises."""

    def release_now(self, holder: int, groups: Sequence[int]) -> bool:
        """Releases as release() does, but waits briefly for the answers. Returns whether the intents have lasted until
        now."""


class NotNow(Exception):
    """A Participant has done nothing. These exceptions never reach a program."""

    def __init__(self, message: str = "", **_detail: object) -> None:
        super().__init__(message)


class WouldBlock(NotNow):
    """The call needs the disk, another node or much time: repeat it with `may_block`, in a thread."""


class MustWait(NotNow):
    """Repeat the call after this group has resolved intents, or when more of its entries have a majority."""


class NeedsGrant(NotNow):
    """Repeat the call after adopt() of a newer grant."""


class HashSlotsMoved(NotNow):
    """The group does not have these hash slots. The Router raises it once owners() is newer; the work is divided
    again."""


class IntentsLost(NotNow):
    """The transaction's intents have ended with their leader's term."""


# After these errors, a read through Router.led() is sent as a request. A leader that cannot read its files then hands
# over.
NOT_HERE: Final = NotNow, NotLeader, DatabaseClosed, CorruptionError, StorageError


def again(work: Callable[[], T]) -> T:
    """Repeats work that divides keys by group, while hash slots move."""
    for _ in range(MOVES):
        try:
            return work()
        except HashSlotsMoved:
            continue
    raise RetryableConflict("the shards of the cluster are being split; try again")


for _name, _class in {
    "busy": WouldBlock,
    "must wait": MustWait,
    "needs grant": NeedsGrant,
    "intents lost": IntentsLost,
}.items():
    register_exception(STATUSES[_name], _class)
