"""What the protocol needs of the node that runs it. service.py implements it, and so does the simulator."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar

from phantomdb.cluster.raft import Raft
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.storage.store import LocalStore

T = TypeVar("T")


class Replica(Protocol):
    """What the protocol needs of a LocalReplica."""

    group: int
    raft: Raft
    visible: int
    is_leading: bool
    is_due: bool
    is_installing: bool
    requests: int

    @property
    def store(self) -> LocalStore: ...

    def confirm(self, confirmed: Callable[[bool], object]) -> None: ...


class AgentHost(Protocol):
    """The node, as the protocol sees it."""

    number: int

    @property
    def replicas(self) -> Mapping[int, Replica]:
        """This node's replicas, by group. The root is always among them."""

    def groups(self) -> Sequence[int]:
        """Return all groups but the root, by the map in this node's replica of the root."""

    def nodes(self, group: int) -> Sequence[int]:
        """Return the nodes that hold a replica of the group."""

    def hash_slot_count(self, group: int) -> int:
        """Return how many hash slots this node's replica of the group began with; splits may have left it fewer."""

    def leader(self, group: int) -> int:
        """Return the node that probably leads the group, or 0 if none is known."""

    def has_requests(self) -> bool:
        """Return whether all nodes understand requests. After an upgrade that waits for `cluster finalize`."""

    def send(self, node: int, frame: bytes) -> bool:
        """Send a frame, and return False if it was not sent. A frame may be lost, delayed or overtaken, but is never
        repeated."""

    def in_store(self, replica: Replica, work: Callable[[bool], T], /, is_large: bool = False) -> Future[T]:
        """Call work(may_block): at once if it need not wait for a disk, and otherwise in a thread."""

    def now(self) -> float:
        """Return the monotonic time in seconds, by the clock that Raft uses."""
