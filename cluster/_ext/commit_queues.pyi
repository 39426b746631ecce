"""What is done for each commit of a batch."""

from collections.abc import Callable
from typing import final

from phantomdb.cluster.replica import LocalReplica
from phantomdb.cluster.transactions.leadership import Leadership
from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core._ext.storage.sharding import SmallCommit
from phantomdb.core.errors import PhantomError

@final
class Batch:
    """Commits that wait to be appended, in their order."""

    @property
    def needs_grant(self) -> bool:
        """Whether one of them needs a new timestamp grant."""
    def __len__(self) -> int: ...
    def append(
        self, commit_small: Callable[[SmallCommit, Engine], int], root: Engine, term: int, appended: Appended
    ) -> bool:
        """Appends the commits, and moves them to `appended`. It stops before one for which `commit_small` raises, and
        with False before one that ran in an earlier term of the root than `term`."""
    def refuse_next(self, error: PhantomError) -> None:
        """Removes the first commit, and answers it with this error."""

@final
class Appended:
    """Commits that wait for their majority."""

    @property
    def stamp(self) -> int:
        """That of the last one."""
    def __len__(self) -> int: ...
    def answer(self, error: PhantomError | None) -> None: ...

@final
class CommitQueue:
    """A group's next batch, and how long its rounds of consensus take."""

    is_served: bool

    @property
    def queued_s(self) -> float:
        """By how much its last round exceeded the quickest recent one."""
    def __len__(self) -> int: ...
    def take(self) -> Batch: ...
    def note_round(self, round_s: float) -> None: ...

class CommitQueues:
    """The base of LocalCommits. Its methods are for one thread beside the node's loop."""

    _root: LocalReplica
    _leaderships: dict[int, Leadership]
    _queues: dict[int, CommitQueue]
    _unserved: list[int]  # the groups whose queues wait for hand_over()

    def __init__(self, root: LocalReplica, leaderships: dict[int, Leadership]) -> None: ...
    def leads(self, group: int) -> bool: ...
    def add(self, commit: SmallCommit, done: Callable[[PhantomError | None], object], needs_grant: bool) -> bool:
        """Queues a commit, and returns True; returns False if this node does not lead the group.

        Call hand_over() soon. The node's loop calls `done`, perhaps even before that. `needs_grant` may be False only
        if the node has a timestamp grant that it asked for after the client had asked to commit."""
