"""The interfaces of a frontend that speaks by remote procedure calls, such as Flight SQL over gRPC.

A library owns the socket and the threads of such a frontend, and a client has no lasting connection. So each call logs
in by itself, and what outlives a call is kept under a lease. phantomdb/server/rpc.py is the server's side.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.query.frontends.interfaces import RequestKind
    from phantomdb.query.roles import AnyRole
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.cancellation import Cancellation

T = TypeVar("T")
Address = tuple[str, int]


class RpcLimits(NamedTuple):
    message_bytes: int | None  # None: there is no limit
    file_bytes: int
    result_lease_s: float  # unless the client asks for another time; also for a snapshot
    transaction_lease_s: float
    lease_s_max: float


class CallersLeases(Protocol):
    """The leases of one kind, as one caller sees them. A lease ends when it has been idle for its time, or when its
    caller's key is removed."""

    def __contains__(self, name: bytes) -> bool:
        """Whether any caller has a lease of this name."""

    def reserve(self) -> Callable[[], object]:
        """Counts one more against the server's quota, until the returned function is called. It refuses with the code
        "overloaded"."""

    def add(self, name: bytes, value: object, seconds: float, release: Callable[[], object]) -> None:
        """`release` is called once the lease has ended and is not in use; at once if the name is taken."""

    def use(self, name: bytes) -> AbstractContextManager[object]:
        """Gives the value, and stops the lease's time during the block. None: the caller has no lease of this name."""

    def end(self, name: bytes) -> None: ...


class RpcHost(Protocol):
    """The server as one call sees it."""

    cancellation: Cancellation
    limits: RpcLimits
    store: Store
    secret: bytes  # the same on all nodes of a cluster, and unknown to clients
    role: AnyRole  # of the caller
    key_id: str  # of the caller's key; empty without one

    @property
    def results(self) -> CallersLeases: ...
    @property
    def snapshots(self) -> CallersLeases: ...
    @property
    def transactions(self) -> CallersLeases:
        """These also end when the cluster's leader changes."""

    def start(self, route: str, work: Callable[[], T], kind: RequestKind, transaction: bytes) -> Future[T]:
        """Host.run() in a thread of the server. `transaction` names the lease in which `work` runs, or is empty."""

    def open_session(self, database: str) -> Session:
        """A session of the caller, which the frontend must close."""

    def borrow_session(self, database: str) -> AbstractContextManager[Session]:
        """A pooled session of the caller. A transaction that the block leaves open is rolled back."""

    def nodes(self) -> dict[int, str]:
        """The URLs at which the reachable nodes of the cluster speak this protocol, by the nodes' numbers and this node
        first. Empty if there is no other."""

    def leader(self, hash_slot: int) -> int:
        """The number of the node that leads the shard which begins with this hash slot; 0 if it is unknown."""

    def close(self) -> None:
        """Ends the call."""


# Takes a key, which may be empty, the client's address, and the address that the client has called. It refuses with the
# codes "unauthorized", "overloaded" and "connection_lost".
LogIn = Callable[[str, Address, Address], RpcHost]


class RpcPort(Protocol):
    port: int
    scheme: str  # of its URL

    def close(self) -> None: ...


class RpcFrontend(Protocol):
    name: str

    def listen(self, address: Address, tls: tuple[bytes, bytes] | None, log_in: LogIn) -> RpcPort:
        """Serves an IP address and a port, of which 0 picks a free one. `tls`: a certificate and its key, in PEM."""
