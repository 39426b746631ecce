"""What must be true of a group at every moment, whatever fails. Each check looks only at what has just changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.cluster.messages import AnyMessage, VoteReply

if TYPE_CHECKING:
    from tests.simulator.machine import Machine


class Violation(AssertionError):
    """The group has broken an invariant. The message names it, and the seed that reproduces it."""


class Invariants:
    def __init__(self) -> None:
        self.leaders: dict[int, int] = {}  # term: who led it
        self.votes: dict[tuple[int, int], int] = {}  # (term, voter): for whom
        # (index, term): the previous entry's, and data
        self.entries: dict[tuple[int, int], tuple[int, int, bytes]] = {}
        self.applied: dict[int, bytes] = {}  # index: data
        self.newest_applied = (0, 0)  # index, term
        self.followed_by: dict[int, int] = {}  # index: the next applied entry
        self.progress: dict[int, tuple[int, int, int]] = {}  # replica: life, term, committed
        self.members: dict[int, tuple[int, ...]] = {}  # index of a mark: voters

    def check_vote(self, message: AnyMessage) -> None:
        """A replica votes for one candidate in a term, restarts included."""
        if isinstance(message, VoteReply) and message.granted and not message.pre_vote:
            chosen = self.votes.setdefault((message.term, message.sender), message.to)
            if chosen != message.to:
                raise Violation(f"replica {message.sender} voted for {chosen} and {message.to} in term {message.term}")

    def check_entry(self, before: int, before_term: int, index: int, term: int, data: bytes) -> None:
        """Log matching: an index and a term stand for one entry, with one entry before it."""
        entry = self.entries.setdefault((index, term), (before, before_term, data))
        if entry != (before, before_term, data):
            raise Violation(
                f"log matching: entry {index} of term {term} exists twice: {entry} and {(before, before_term, data)}"
            )

    def check_turn(self, machine: Machine, others: list[Machine]) -> None:
        raft = machine.raft
        life, term, committed = self.progress.get(machine.replica, (0, 0, 0))
        if machine.life == life and (raft.term < term or raft.committed < committed):
            raise Violation(
                f"replica {machine.replica} went back from term {term}, committed {committed} "
                f"to {raft.term}, {raft.committed}"
            )
        self.progress[machine.replica] = (machine.life, raft.term, raft.committed)
        if not raft.leading:
            return
        sections = raft.term_index.sections
        if len(sections) > 1 and sections[-1].members != sections[-2].members and sections[-2].index > raft.committed:
            raise Violation(f"membership: {machine.replica} begins a change before the last one is committed")
        is_new = raft.term not in self.leaders
        if is_new:
            self.leaders[raft.term] = machine.replica
            self._check_leader(machine)
        elif self.leaders[raft.term] != machine.replica:
            raise Violation(f"election safety: {self.leaders[raft.term]} and {machine.replica} lead term {raft.term}")
        if is_new or raft.committed > committed:
            for other in others:
                if (
                    other.is_up
                    and other.raft.leading
                    and other.raft.term < raft.term
                    and other.now() < other.raft.leading.rounds.lease_until
                ):
                    raise Violation(f"lease: {other.replica} may still read alone while {machine.replica} leads")

    def _check_leader(self, machine: Machine) -> None:
        """Leader completeness: a new leader has all that was committed in earlier terms. A later term may already have
        a leader, if votes were delayed."""
        index, term = self.newest_applied
        if term < machine.raft.term and not machine.log.has(index, term):
            raise Violation(
                f"leader completeness: {machine.replica} leads term {machine.raft.term} without the "
                f"committed entry {index} of term {term}"
            )

    def check_applied(self, machine: Machine, before: int, index: int, data: bytes) -> None:
        """State machine safety: all replicas apply the same entries in the same order."""
        if self.followed_by.setdefault(before, index) != index or self.applied.setdefault(index, data) != data:
            raise Violation(
                f"state machine safety: replica {machine.replica} applies entry {index} after {before}; "
                f"others have applied {self.followed_by[before]}"
            )
        if index > self.newest_applied[0]:
            self.newest_applied = (index, machine.raft.term_index.at(index).term)
            self._check_members(machine, index)

    def _check_members(self, machine: Machine, index: int) -> None:
        """Voters change only through joint consensus."""
        section = machine.raft.term_index.at(index)
        if section.index != index:
            return
        new, old = section.members, self.members
        before = old[max(old)] if old else new.voters
        if new.voters != before and new.outgoing != before:
            raise Violation(f"membership: voters went from {before} to {new.voters} without a joint majority")
        old[index] = new.voters
