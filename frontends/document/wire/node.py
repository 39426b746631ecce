"""What a connection asks of the server that it belongs to."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Subject
    from phantomdb.plugin import Cancellation, Session


class Topology(NamedTuple):
    """A cluster as one of its nodes sees it. Addresses are host:port for clients."""

    addresses: list[str]
    leader: str | None
    leads: bool
    term: int
    majority: int  # nodes that have a commit when it is acknowledged


class Node(Protocol):
    """A server, alone or in a cluster. `name` identifies a client's session, which numbers its writes and transactions.
    A receipt is committed with each of them, so it outlives the server and its leadership."""

    @property
    def has_keys(self) -> bool:
        """Whether callers log in, and so may have different roles."""

    def topology(self) -> Topology | None:
        """Returns the nodes of the cluster without waiting; None if the server stands alone."""

    def require(self, *, reads_anywhere: bool, in_transaction: bool = False) -> None:
        """Returns once this node has all acknowledged commits. Raises NotLeader if another node must answer. A leader
        that hands over lets only the commands of open transactions go on."""

    def newest_receipt(self, session: Session, name: bytes) -> int:
        """The number of the session's last committed write or transaction; -1: there is none. Receipts that lie
        with sharded documents do not count: run_once() finds them by the write's `subject`."""

    def run_once(
        self,
        session: Session,
        name: bytes,
        number: int,
        work: Callable[[], Document],
        failed: Callable[[BaseException], Document],
        subject: Subject | None = None,
    ) -> Document | None:
        """Runs `work`, or gives the answer that its receipt has. None: it has run, and its answer is not kept."""

    def admit(self, name: str, work: Callable[[], bytes], running: Cancellation, *, is_statement: bool) -> bytes:
        """Runs a command within the server's limits, and logs it under `name`. Only a statement waits for its turn and
        has a time limit. It refuses with the codes "unauthorized" and "overloaded"."""

    def admit_at_once(self, work: Callable[[], bytes | None]) -> bytes | None:
        """Runs and counts a read that needs no turn, if the caller and this node's data are known to be valid. None: it
        has not run, or `work` has given up."""

    def open_transaction(self) -> Callable[[], None]:
        """Counts a transaction until the returned function is called. It refuses with the code "overloaded"."""

    def on_removal(self, end: Callable[[str], None]) -> None:
        """Has `end` called with the user's name when the connection's key is removed, even after it has closed."""
