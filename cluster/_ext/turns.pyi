"""What a replica does for each message and in each turn."""

from phantomdb.cluster.checkpoints import Checkpoint
from phantomdb.cluster.commit_times import CommitTimes
from phantomdb.cluster.messages import AnyMessage
from phantomdb.cluster.raft import Raft, Turn
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.syncs import LogSyncs
from phantomdb.core.errors import PhantomError
from phantomdb.core.support.events import Waker

class ReplicaFields:
    """What transactions read of a replica, in a node or in the simulator."""

    group: int
    raft: Raft
    log: StoreLog
    visible: int  # readers of the store see all entries up to this one
    is_leading: bool  # it leads, and all that earlier leaders have committed is visible
    is_due: bool  # whether it needs a turn
    is_installing: bool

class ReplicaTurns(ReplicaFields):
    """The base of LocalReplica, which implements the private methods. Only NodePasses takes its turns."""

    syncs: LogSyncs
    commit_times: CommitTimes
    waker: Waker  # signalled by commits and syncs, from start() to close()
    failure: PhantomError | None  # of its store; the node then ends the replica
    alarm: float  # when it needs one, even between two ticks
    is_frozen: bool  # see freeze()
    _store_errors: tuple[type[PhantomError], ...]  # which become its `failure`
    _is_recovering: bool
    _paused_term: int
    _paused_until: float
    _ready: list[tuple[int, int]]  # reads: (entry that must be visible, number)
    _arrived: Checkpoint | None  # waits to replace the store

    @property
    def is_paused(self) -> bool: ...
    def _has_entries(self, message: AnyMessage) -> bool: ...
    def _last_turn(self) -> Turn: ...
    def _log_changes(self, turn: Turn) -> None: ...
    def _answer_reads(self, turn: Turn) -> None: ...
    def _tend_checkpoint(self, source: int) -> None: ...
