"""What the protocol needs of the node that runs it. service.py implements it, and so does the simulator."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar

from phantomdb.cluster.raft import Raft
from phantomdb.cluster.transactions.tasks import Future
from phantomdb.core.storage.store import LocalStore

T = TypeVar("T")


class Replica(Protocol):
    """See LocalReplica."""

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


class Host(Protocol):
    number: int

    @property
    def replicas(self) -> Mapping[int, Replica]:
        """This node's, by group; always one of the root."""

    def groups(self) -> Sequence[int]:
        """All groups, without the root, as this node's replica of the root has them."""

    def nodes(self, group: int) -> Sequence[int]:
        """Those that hold a replica of the group."""

    def trees(self, group: int) -> int:
        """How many trees this node's replica of the group began with; splits may have left it fewer."""

    def leader(self, group: int) -> int:
        """The node that probably leads the group; 0: none is known."""

    def has_requests(self) -> bool:
        """Whether all nodes understand requests; after an upgrade that waits for `cluster finalize`."""

    def send(self, node: int, frame: bytes) -> bool:
        """False: it was not sent. A frame may be lost, delayed or overtaken, but is never repeated."""

    def in_store(self, replica: Replica, work: Callable[[bool], T], /, is_large: bool = False) -> Future[T]:
        """Call work(may_block): at once if it need not wait for a disk, and otherwise in a thread."""

    def now(self) -> float:
        """Monotonic seconds: the time of Raft."""
