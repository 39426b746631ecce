"""A server and its cluster as the code sees them that serves clients.

That code runs in the server's own process, over DatabaseHost and Member, and in its workers (../workers/node.py).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any, TypedDict, Unpack

from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.locks import advisory
from phantomdb.protocol.servers import host_of
from phantomdb.protocol.sockets import shown

if TYPE_CHECKING:
    from pathlib import Path

    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.members import Members
    from phantomdb.core.storage.term import Term
    from phantomdb.embedded.database import Database
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.cluster.temporary import TemporaryTables
    from phantomdb.server.workers.siblings import Siblings


class Demands(TypedDict, total=False):
    """The arguments of require(). All are false or 0 by default."""

    reads_anywhere: bool
    max_staleness_s: float
    needs_leader: bool
    in_transaction: bool
    defers_grant: bool
    is_taken: bool


class Admitting(ABC):
    @abstractmethod
    def require(self, **demands: Unpack[Demands]) -> Term | None:
        """Return once all that was committed before the call is readable here. The result is the term in which the
        call's statements run, or None at a server that stands alone. With `reads_anywhere`, data may be up to
        `max_staleness_s` old, and the result may be None: this node can only read. Unless the call is `in_transaction`,
        it waits while the root changes hands. With `defers_grant`, the call runs in this thread, and its timestamp
        grant may wait until it needs one. A call that `is_taken` from another node, by `takes_sessions`, runs even if
        this one has begun to stop since. Raises NotLeader if another node has to take the call."""


class Host(Admitting):
    """A server that is a node of a cluster, or may become one. Call require() before any read or write for a client."""

    database: Database
    secrets: Path  # the folder of the key files
    certificate: Path | None  # the one for HTTPS
    member: MemberView | None  # None: it stands alone
    siblings: Siblings | None = None  # if the server has workers

    @property
    @abstractmethod
    def is_holding_back(self) -> bool:
        """Whether clients must come by require(), even if this server stands alone or has a lease."""

    def is_current(self, term: Term | None) -> bool:
        """Whether a read of all tables is strict here without require(), which may wait. `term`: of the request."""
        if self.is_holding_back:
            return False
        store = self.database.store
        if (replica := store.replica) is None:
            return True
        return term is not None and not term.is_over and not store.is_sharded and replica.strict_ts() > 0

    def may_read_first(self, term: Term | None) -> bool:
        """Whether this server stands alone, or leads in `term` and has all earlier commits. Then require() may follow a
        read instead of preceding it."""
        if self.is_holding_back:
            return False
        store, member = self.database.store, self.member
        if member is None:
            return store.replica is None
        if term is None or not term.leads or store.is_sharded:
            return False
        return member.admits_under_lease and store.engine.visible_timestamp >= term.first_ts

    def named(self, error: NotLeader) -> NotLeader:
        """The error with the leader's address, for a client that tried to write on a follower."""
        return error if self.member is None or error.leader else self.member.elsewhere()

    @abstractmethod
    def is_node(self, what: str, arguments: tuple[Any, ...]) -> bool:
        """Whether this is one of the questions that nodes ask each other, from a node of this cluster."""

    @abstractmethod
    def asked(self, what: str, arguments: list[Any]) -> object:
        """Answer the request of a node or an administrator. NotLeader means: retry, or ask the leader."""


class MemberView(Admitting):
    """A node's part in its cluster. Any thread may use it."""

    replica: int  # the node's number
    identity: Identity
    leadership_changes: int  # how often it has begun or stopped leading a group
    working: set[object]  # connections with a request that the end of the term would break off
    temporary_tables: TemporaryTables
    has_leases: Callable[..., bool]  # FollowerLeases.hold()

    @property
    def admits_under_lease(self) -> bool:
        """Whether this node leads, and a call needs nothing but the proof of that: its lease, or a majority's word."""
        return False

    @property
    @abstractmethod
    def term(self) -> Term:
        """The term in which this node leads or runs statements as a follower; otherwise one that is over."""

    @property
    @abstractmethod
    def leader(self) -> int:
        """The root's leader as far as this node knows, or 0."""

    @property
    @abstractmethod
    def consensus_term(self) -> int: ...

    @property
    @abstractmethod
    def members(self) -> Members: ...

    @property
    @abstractmethod
    def neighbours(self) -> Collection[int]:
        """The nodes whose ports this one can reach."""

    @abstractmethod
    def leader_of(self, hash_slot: int) -> int:
        """The node that leads the group of a hash slot as far as this node knows, or 0."""

    @property
    @abstractmethod
    def is_sharded(self) -> bool:
        """Whether there are groups. Until then a statement costs least at the leader."""

    @property
    @abstractmethod
    def is_sound(self) -> bool:
        """Whether new clients may read this node's data, as far as it knows."""

    @property
    @abstractmethod
    def is_paused(self) -> bool:
        """Whether require() makes newcomers wait."""

    @property
    @abstractmethod
    def takes_sessions(self) -> bool:
        """Whether the clients of other nodes may begin transactions here."""

    @property
    @abstractmethod
    def expects_leader(self) -> bool:
        """Whether this node knows a leader, or has lost one so recently that calls should wait for the election."""

    @abstractmethod
    def down(self) -> list[str | None]:
        """The addresses of the nodes that do not answer this one."""

    @abstractmethod
    def witness(self) -> int | None:
        """An entry after which the current leader commits whatever is sent to it from now on, for has_ended_at(). None
        if this node has none yet."""

    @abstractmethod
    def has_ended_at(self, term: int, entry: int) -> bool:
        """Whether this term of consensus has certainly ended without an entry after this one. Waits for an election."""

    def carry_over(self, session: Session) -> None:
        """Take a session into the term that require() has returned, which costs it its transaction. Raises NotLeader
        if it has lost advisory locks or temporary tables."""
        if session.advisory_holder.is_lost:
            raise NotLeader(advisory.LOST)
        session.transaction_state.lose()
        self.temporary_tables.require(session.temporary)

    def other_leader(self, hash_slot: int) -> int:
        """The node that leads the group of a hash slot; 0 if that is this one, or none that is connected."""
        node = self.leader_of(hash_slot)
        return node if node != self.replica and node in self.neighbours and node in self.identity.locations else 0

    def keeps(self, unreachable: Collection[str]) -> bool:
        """Whether a client that cannot reach these addresses stays at this node, even if it does not lead."""
        leader = self.identity.locations.get(self.leader)
        return self.is_sharded or (leader is not None and shown(host_of(leader.client)) in unreachable)

    @property
    def leads(self) -> bool:
        """Whether this node leads, as far as it knows; require() makes sure."""
        return self.leader == self.replica

    @property
    def leader_url(self) -> str | None:
        """The leader's URL, which may be this node's. None: no leader is known."""
        leader = self.identity.locations.get(self.leader)
        return None if leader is None else leader.http

    def elsewhere(self, reason: str = "") -> NotLeader:
        """The error that sends a client to the leader, or to any other node."""
        leader = self.identity.locations.get(self.leader)
        if leader is None or leader.replica == self.replica:
            return NotLeader(
                reason
                or "the nodes that can reach each other are not a majority of this cluster, or are "
                "just electing a leader"
            )
        error = NotLeader(
            f"{reason and f'{reason}; '}another node leads the cluster: {leader.http}, phantomdb://{leader.client}"
        )
        error.leader, error.url = leader.client, leader.http
        return error

    def clients(self) -> list[tuple[str, None]]:
        """Where clients find the nodes."""
        members = self.members.all
        return [
            (location.client, None)
            for location in list(self.identity.locations.values())
            if location.replica in members
        ]
