"""The two leases under which a follower of the root runs statements without asking its leader. Thread-safe."""

from collections.abc import Callable
from typing import Protocol, Self, final

from phantomdb.cluster.replica import LocalReplica
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.storage.term import Term

class _Served(Protocol):
    @property
    def failure(self) -> BaseException | None: ...

class _Conditions(Protocol):
    @property
    def fault(self) -> object: ...

class _Identity(Protocol):
    @property
    def differs(self) -> object: ...

@final
class RootLease:
    """While it lasts, the root commits nothing that this node's replica `root` does not have."""

    is_behind: bool  # the node's snapshots lack something that a caller here knows of, until the next grant
    log: StoreLog  # that of `root`

    def __new__(cls, root: LocalReplica, clock: Callable[[], float]) -> Self: ...
    def renew(self, term: int, until: float) -> None:
        """Notes a grant of that term's leader, and until when it has given a lease; 0: it has given none."""
    def holds(self, has_grant: bool = False) -> bool:
        """Returns whether a snapshot that begins now has all acknowledged commits of the root, and of the groups that
        this node leads.

        An entry that is not known to be committed may have been acknowledged already, so the lease does not count
        while there is one. A caller who `has_grant`, which was requested after its call began, has those commits by
        that grant. It needs no lease."""

@final
class LockLease:
    """While it lasts, the root's leader keeps this node's locks. It counts from its creation. `renew` sends a request
    to the leader without waiting."""

    def __new__(cls, lasts_s: float, renew: Callable[[], object]) -> Self: ...
    def extend(self, asked_at: float) -> None:
        """Notes that the leader has answered a request of that time."""
    @property
    def has_run_out(self) -> bool: ...

@final
class FollowerLeases:
    """Checks both leases of a node, and that its data may be read. While the node has a fault, `is_sound` says
    whether a transaction may begin."""

    def __new__(
        cls,
        on_root: RootLease,
        served: _Served,
        identity: _Identity,
        conditions: _Conditions,
        is_sound: Callable[[], bool],
    ) -> Self: ...
    def hold(self, term: Term | None, in_transaction: bool, has_grant: bool = False) -> bool:
        """Returns whether a call of a session in this term may run at this follower without a further timestamp grant,
        as far as it reads only the root and the groups that this node leads."""
