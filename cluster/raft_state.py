"""The state that a replica has in every role. Raft (raft.py) adds elections and following; a Leader works on it."""

from __future__ import annotations

from collections import deque
from math import inf

from msgspec import Struct

from phantomdb.cluster.log import Log, State
from phantomdb.cluster.members import Members, node_of
from phantomdb.cluster.messages import AnyMessage
from phantomdb.cluster.term_index import TermIndex

BACKOFF_MAX = 8


class Impossible(Exception):
    """Something that Raft rules out has happened: storage is damaged, a replica's number was used twice, or this code
    has a bug. The replica must stop, and its files should be examined."""


class Settings(Struct, frozen=True):
    heartbeat_s: float = 0.1
    election_min_s: float = 0.6  # also how long a follower keeps the leader lease
    election_max_s: float = 1.2  # also how long a leader goes on without a majority or its disk
    retry_s: float = 0.3  # an unanswered probe is repeated after this
    append_bytes: int = 1 << 20  # of entries in a message, unless one entry is larger
    window_messages: int = 64  # in flight to a follower
    window_bytes: int = 8 << 20
    uncommitted_bytes: int = 64 << 20  # beyond it a leader takes no further commits
    lease_reads: bool = True  # else every read waits for a round of heartbeats
    promise_s: float = inf  # the least `election_min_s` that any replica may have; it bounds the lease
    held_up_s: float = 0.0  # how long to wait for a silent replica that is not lost; 0: lost() is never called
    quiet_s: float = 0.0  # between the heartbeats of an idle leader; 0: it never slows down
    announce_s: float = 0.0  # a heartbeat follows a commit within this time; 0: at its usual time
    is_thrifty: bool = False  # only the followers that make a majority get entries at once (leader.py)

    def __post_init__(self) -> None:
        if not 0 < 2 * self.heartbeat_s <= self.election_min_s < self.election_max_s:
            raise ValueError("the settings must satisfy 0 < 2 * heartbeat_s <= election_min_s < election_max_s")
        if 2 * self.quiet_s > self.held_up_s:
            raise ValueError("followers must wait for two heartbeats of a quiet leader: 2 * quiet_s <= held_up_s")


class RaftState:
    """A replica's term, log and commit index, and what its next turn will report."""

    def __init__(self, replica: int, log: Log, settings: Settings | None) -> None:
        self.replica = replica
        self.log = log
        self.settings = settings or Settings()
        log.follow()
        self.term_index = TermIndex(log.sections())
        state = log.state()
        self.term, self.vote = state.term, state.vote
        self.vote_floor = state.vote_floor
        if self.term_index.newest.term > self.term:  # a crash can keep a mark and lose the state before it
            self.term, self.vote = self.term_index.newest.term, 0
        self.committed = log.start
        self.failed_terms = 0  # in a row before this one, in which it has seen no commit
        self.is_gone = False  # removed from the group for ever
        self.unfit: frozenset[int] = frozenset()  # the nodes that should not lead (faults.py); the driver sets it
        self.preferred: frozenset[int] = frozenset()  # the nodes on which a thrifty leader should rely; likewise
        self.reads: list[tuple[int, int | None]] = []
        self._messages: list[AnyMessage] = []
        self._promises: deque[tuple[int, AnyMessage]] = deque()  # sent once `synced` has reached the number

    @property
    def members(self) -> Members:
        """As the newest mark of the log says, committed or not."""
        return self.term_index.newest.members

    @property
    def has_committed_in_term(self) -> bool:
        return self.term_index.at(self.committed).term == self.term

    @property
    def backoff(self) -> int:
        """The factor for the timeouts of elections. It doubles while elections lead nowhere, as on starved machines,
        where a vote takes longer than a timeout."""
        return 1 if self.has_committed_in_term else min(1 << max(0, self.failed_terms - 1), BACKOFF_MAX)

    def is_fit(self, replica: int) -> bool:
        return node_of(replica) not in self.unfit

    @property
    def is_reluctant(self) -> bool:
        """Whether this replica should leave the leadership to another voter, because its node has a fault and that
        voter's has none."""
        return not self.is_fit(self.replica) and any(map(self.is_fit, self.members.voters))

    def has_removed(self, replica: int) -> bool:
        """Return whether the group has committed the replica's removal. `members` may show a removal too early, since a
        change that is not committed may be taken back."""
        return self.term_index.members_at(self.committed).is_gone(replica)

    def save(self) -> None:
        self.log.save(State(self.term, self.vote, self.vote_floor))

    def send(self, message: AnyMessage, promise: bool = False) -> None:
        """Queue a message for the next turn. A `promise` is held back until all that was written before it is on
        disk."""
        if promise:
            self._promises.append((self.log.written, message))
        else:
            self._messages.append(message)

    def commit(self, index: int) -> None:
        if index > self.committed:
            if index > self.log.last:
                raise Impossible(f"entry {index} is committed, and this log ends at {self.log.last}")
            self.committed = index
            newest = self.term_index.newest
            if index < newest.index or self.replica not in newest.members.voters:
                self.is_gone = self.is_gone or self.has_removed(self.replica)
