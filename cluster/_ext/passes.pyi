"""The passes of a node's loop: wait, receive, take the turns that are due, send."""

from typing import ClassVar

from phantomdb.cluster.checkpoints import CheckpointMessage
from phantomdb.cluster.frames import GroupCheckpointMessage, Report
from phantomdb.cluster.keys import KeyMessage
from phantomdb.cluster.replica import LocalReplica
from phantomdb.cluster.transport import Transport
from phantomdb.cluster.work import WorkQueue
from phantomdb.core.support.events import Poller

class NodePasses:
    """The base of Node, which sets the fields and `_service`, and implements the methods that have no description."""

    transport: Transport
    root: LocalReplica
    replicas: dict[int, LocalReplica]  # by group; replaced as a whole, so any thread may read it
    _by_waker: dict[int, LocalReplica]
    _work: WorkQueue
    _poller: Poller
    _is_ending: bool
    _frequent_messages: ClassVar[tuple[type, type, type]]  # of groups, of the service, and the base of the root's

    def _run_passes(self, tick_s: float) -> None:
        """Runs until `_is_ending`."""
    def _turn(self) -> bool:
        """Lets the replicas take their turns, as each pass does. Returns whether that may concern the service, which a
        follower of a group does not."""
    def _tick(self) -> None: ...
    def _due(self, ticked: float) -> float: ...
    def _receive_rare(self, message: Report | GroupCheckpointMessage | CheckpointMessage | KeyMessage) -> None: ...
    def _end_failed(self, replica: LocalReplica, failure: Exception) -> None: ...
    def _tell_watchers(self, replica: LocalReplica) -> None: ...
