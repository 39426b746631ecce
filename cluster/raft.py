"""Raft without a clock, a thread, a socket or a random number in it.

    messages --> step(message, now) --+                        +--> messages to send
    time ------> tick(now) -----------+--> turn(now) -> Turn --+--> committed: what readers may see
    commits ---> the log grows -------+                        +--> reads that may go on

The driver steps through all received messages, then calls `turn` once, so that entries of many commits share a message,
a sync and an answer. It also calls `turn` when a sync of the log has ended. `now` is monotonic, in seconds, and read
after the message was received, because the leader lease counts from it. Persistent state is written to the log at once
(log.py) and synced by the driver; a message that promises something is held back until the log says that it is on disk.

A replica has one `Role` at a time; leader.py has what only a leader does. Beyond the paper:

- **Pre-vote**: a term begins only when a majority would vote, so a replica that comes back from a partition disturbs
  nobody.
- **Leader lease**: a replica that has heard from a leader within the shortest election timeout votes for no one else,
  unless the leader itself has asked for it. Lease reads depend on that (rounds.py). A starting replica counts as having
  heard, because it may have made that promise before it stopped.
- **Follower leases**: a follower may get a part of the leader's lease. Nothing is committed without it meanwhile, so it
  reads without asking (Leader.lease_to()).
- **Check quorum**: a leader that hears no majority, or whose own disk hangs, steps down within the longest election
  timeout.
- **Backoff**: after terms without a commit these timeouts grow, and the winner keeps its longer one.
- **Held up or gone**: consensus shares its process with long queries and slow disks. A silent replica for which the
  driver has not called `lost` counts as held up, and the others wait for it (`held_up_s`).
- **Quiet**: so an idle leader whose followers have all entries needs only a heartbeat every `quiet_s`. Its lease
  lapses; the next read or entry, or a lost follower, makes the heartbeats frequent again.
- **Unfit**: a replica whose node has a fault does not take over, and campaigns only after the others have had their
  chance.
- **A log that went back**: a heartbeat says what the follower has acknowledged. If it lacks that, its folder was put
  back from a copy. It is sent the entries again, and until it has them it votes as if it had never lost them.
"""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple
from zlib import crc32

from msgspec import Struct

from phantomdb.cluster.leader import ChangeRefused, Leader
from phantomdb.cluster.log import Log, LogFull, Section
from phantomdb.cluster.members import node_of
from phantomdb.cluster.messages import (
    TERMS_MAX,
    AnyMessage,
    Append,
    AppendReply,
    Behind,
    Gone,
    Heartbeat,
    HeartbeatReply,
    ReadReply,
    ReadRequest,
    Refusal,
    TakeOver,
    VoteReply,
    VoteRequest,
)
from phantomdb.cluster.raft_state import Impossible, RaftState, Settings
from phantomdb.cluster.term_index import TermIndex

LAST_RESORT = 10  # election timeouts without a leader, after which a learner campaigns
RELUCTANCE = 2  # longest election timeouts that a replica on an unfit node leaves to the others
STAGGER_SHARE = 1 / 6  # of the shortest election timeout, between the campaigns of a lost leader's followers


class Role(Enum):
    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class RoleChange(NamedTuple):
    """A replica has a new role, or follows another leader."""

    role: Role
    term: int
    reason: str


class Turn(Struct, gc=False):
    """What the driver has to do after a turn."""

    messages: list[AnyMessage]
    committed: int  # the newest entry known to be committed
    reads: list[tuple[int, int | None]]  # (number, entry that must be visible first); None: ask the leader
    behind: int  # the replica to fetch a checkpoint from; 0: none is needed
    role_changes: list[RoleChange]


class Raft(RaftState):
    def __init__(self, replica: int, log: Log, now: float, settings: Settings | None = None) -> None:
        super().__init__(replica, log, settings)
        self._shared = log.start  # this log matches the current leader's up to here
        self._leader_committed = 0  # the highest commit index that a leader has named
        self.leader = 0  # the replica that this one follows; 0: not known
        self.leading: Leader | None = None
        self._behind = 0
        self.role = Role.FOLLOWER
        self._role_changes: list[RoleChange] = []
        self._followed = (0, 0)  # the last leader that it followed, and its term
        self._votes: set[int] = set()
        self._attempts = 0
        self._heard = now
        self._quiet_until = 0.0  # a quiet leader's next heartbeat is not overdue before
        self._is_lost = True  # whether the leader seems to be gone
        self._take_over: tuple[TakeOver, float] | None = None  # a request that has to wait, and until when
        self._reset_election_timer(now)
        if self.members.newest_id == 1 and self.members.voters == (1,):
            self._deadline = now  # there has never been anyone else to wait for

    @property
    def accepts(self) -> bool:
        """Whether this replica accepts new commits."""
        leading = self.leading
        return bool(leading and not leading.transferee and leading.uncommitted_bytes < self.settings.uncommitted_bytes)

    @property
    def lease_until(self) -> float:
        """Until this time no other replica leads, and this one knows all that was committed; 0: there is no lease. Read
        it after a turn and apply it before sending the turn's messages: one of them may give the lease away."""
        leading = self.leading
        return max(0.0, leading.rounds.lease_until) if leading and self.committed >= leading.first else 0.0

    @property
    def awaits_disk(self) -> bool:
        """Whether the end of a sync has to be followed by a turn. If not, the next message or tick is soon enough."""
        leading = self.leading
        return bool(self._promises or (leading and leading.syncing and leading.may_commit))

    @property
    def is_recovering(self) -> bool:
        """Whether this replica's log went back, and may still lack entries that it had acknowledged."""
        newest = self.term_index.newest
        return (newest.term, newest.last) < self.vote_floor

    # ---- what others call ------------------------------------------------------------------------

    def tick(self, now: float) -> None:
        """Advance the timers. Call it every few hundredths of a second, whatever the disk does."""
        if self.leading:
            if reason := self.leading.tick(now):
                self._become_follower(self.term, now, reason)
        elif self._take_over and now >= self._take_over[1]:
            (request, _), self._take_over = self._take_over, None
            self._campaign_for(request)
        elif now >= self._deadline and (self._is_lost or now >= self._heard + self.settings.held_up_s):
            self._reset_election_timer(now)
            silent_s, settings = now - self._heard, self.settings
            others_began_s = 0.0 if self._is_lost else settings.held_up_s
            if self.is_reluctant and silent_s < others_began_s + RELUCTANCE * settings.election_max_s:
                return
            if self._may_lead() or (silent_s > LAST_RESORT * self.settings.election_max_s and self._is_learner()):
                self._become_pre_candidate(now, f"it has heard from no leader for {silent_s:.1f} s")

    @property
    def idle_until(self) -> float:
        """Before this time a tick would have no effect, and need no turn."""
        if self.leading:
            return self.leading.idle_until
        return 0.0 if self._is_lost or self._take_over else self._heard + self.settings.held_up_s

    def is_quiet(self, now: float) -> bool:
        """Return whether the leader is idle, which means that all members had all its entries at its last heartbeat."""
        leading = self.leading
        return leading.is_quiet if leading else now < self._quiet_until

    def step(self, message: AnyMessage, now: float) -> None:
        """Handle one message."""
        if message.to != self.replica:
            return
        if message.term == self.term:  # a shortcut for nearly all messages
            if type(message) is Append or type(message) is Heartbeat:
                self._hear_leader(message.sender, now)
                self._step_follower(message, now)
                return
            if self.leading and (type(message) is AppendReply or type(message) is HeartbeatReply):
                self._step_leader(self.leading, message, now)
                return
        if isinstance(message, VoteRequest):
            self._answer_vote_request(message, now)
            return
        if isinstance(message, Gone):
            self.is_gone = True
            return
        if isinstance(message, VoteReply) and message.pre_vote and message.granted:
            if self.role is Role.PRE_CANDIDATE and message.term == self.term + 1:
                self._count(message.sender, now)
            return
        if message.term > self.term:
            self._become_follower(message.term, now, f"node {node_of(message.sender)} is in a later term")
        elif message.term < self.term:
            if isinstance(message, Heartbeat | Append | Behind):  # from a leader that does not know it was deposed
                self.send(HeartbeatReply(self.replica, message.sender, self.term, 0))
            return
        if isinstance(message, Heartbeat | Append | Behind | TakeOver):
            self._hear_leader(message.sender, now)
            self._step_follower(message, now)
        elif isinstance(message, VoteReply):
            if self.role is Role.CANDIDATE and message.granted:
                self._count(message.sender, now)
        elif isinstance(message, ReadReply):
            self._learn_commit(message.index)
            self.reads.append((message.number, message.index))
        elif self.leading:
            self._step_leader(self.leading, message, now)

    def lost(self, replica: int, now: float) -> None:
        """Report that the connection to this replica is broken, or that its process does not answer. Repeat the call as
        long as that lasts, because its earlier messages may arrive late."""
        if self.leading:
            if peer := self.leading.peers.get(replica):
                peer.is_lost = True
                self.leading.stay_awake(now)
        elif replica == self.leader:
            self.leader, self._is_lost = 0, True  # clients now wait here for the next leader
            voters = [voter for voter in self.members.voting if voter != replica]
            rank = voters.index(self.replica) if self.replica in voters else len(voters)
            # The voters campaign one after the other, once the leader lease has expired.
            timeout_s = self.settings.election_min_s
            self._deadline = max(now, self._heard + timeout_s) + (rank + 0.5) * STAGGER_SHARE * timeout_s

    def turn(self, now: float) -> Turn:
        """Commit what has a majority, and return the messages to send and the reads that may go on."""
        synced = self.log.synced if self._promises else 0
        while self._promises and self._promises[0][0] <= synced:
            message = self._promises.popleft()[1]
            if message.term == self.term:  # a promise of an earlier term is useless
                if message.to == self.replica:
                    self.step(message, now)
                else:
                    self._messages.append(message)
        if self.leading and not self.leading.turn(now):
            self._become_follower(self.term, now, "it is no voter")
        if len(self.term_index.sections) > 1:
            self.term_index.drop(self.log.start)
        turn = Turn(self._messages, self.committed, self.reads, self._behind, self._role_changes)
        self._messages, self.reads, self._behind, self._role_changes = [], [], 0, []
        return turn

    def read(self, number: int, now: float) -> None:
        """Ask which entry this replica must apply to see all that is committed now. A later Turn answers; if none does
        for a while, ask again. A number must never be reused, even after a restart."""
        if self.leading:
            self.leading.read(self.replica, number, now)
        elif self.leader:
            self.send(ReadRequest(self.replica, self.leader, self.term, number))
        else:
            self.reads.append((number, None))

    def change(self, voters: tuple[int, ...], learners: tuple[int, ...], now: float, format_: int = 0) -> int:
        """Begin a change of members; return the index whose commit confirms it. Raises ChangeRefused or LogFull."""
        return self._leader().change(voters, learners, now, format_)

    def transfer(self, transferee: int, now: float) -> None:
        """Hand leadership to another voter as soon as it has all entries; 0 picks the one with the longest log. Commits
        wait meanwhile, and resume here if it takes too long."""
        self._leader().transfer(transferee, now)

    def resign(self, now: float) -> list[AnyMessage]:
        """Leave the group's work to the others, because this replica's store has failed and it takes no further turn.

        Return its last messages. Without them the others would wait for a leader whose process is alive."""
        self._messages = []
        if self.leading:
            self.leading.step_down(now)
            self.leading = None
        self.leader, self.role = 0, Role.FOLLOWER
        return self._messages

    def campaign(self, reason: str) -> None:
        """Ask for votes at once. The caller knows that no leader can have a lease."""
        if self._may_lead():
            self._become_candidate(reason, is_transfer=True)

    def _leader(self) -> Leader:
        if not self.leading:
            raise ChangeRefused(f"replica {self.replica} does not lead; {self.leader or 'nobody known'} does")
        return self.leading

    def needs(self, checkpoint: Section) -> bool:
        """Return whether a received checkpoint should replace the store. It must not if the log has meanwhile received
        the checkpoint's last entry, because the replica may have acknowledged later entries."""
        if self.term_index.has(checkpoint.last, checkpoint.term):
            self.commit(checkpoint.last)
        return checkpoint.last > self.committed

    def restored(self, now: float) -> None:
        """Continue after a checkpoint has replaced the store and its log, and is on disk."""
        self.term_index = TermIndex(self.log.sections())
        self.committed = self._shared = self.log.start
        self._heard = now

    def unreachable(self, replica: int) -> None:
        """Report that the transport has dropped entries for this replica."""
        if self.leading and (peer := self.leading.peers.get(replica)) and peer.streaming:
            peer.ask(peer.match or peer.sent)

    def arriving(self, replica: int, size: int, now: float) -> None:
        """Report that `size` bytes of a large message have reached this replica."""
        if self.leading and (peer := self.leading.peers.get(replica)):
            peer.note_arriving(size, now)

    # ---- elections -------------------------------------------------------------------------------

    def _reset_election_timer(self, now: float) -> None:
        """Restart the election timer. A hash of replica, term and attempt takes the place of a random number."""
        settings = self.settings
        share = crc32(b"%d %d %d" % (self.replica, self.term, self._attempts)) / (1 << 32)
        self._timeout_s = settings.election_min_s + share * (settings.election_max_s - settings.election_min_s)
        self._deadline = now + self._timeout_s * self.backoff

    def _set_role(self, role: Role, reason: str) -> None:
        self.role = role
        self._role_changes.append(RoleChange(role, self.term, reason))

    def _become_follower(self, term: int, now: float, reason: str) -> None:
        if self.leading:
            if self.leading.transferee and self.leading.has_sent_take_over:
                reason = f"it has handed over to node {node_of(self.leading.transferee)}"
            self.log.follow()
            self.term_index.newest.last = self.log.last
            unread = self.leading.rounds.unread()
            self.reads += [(number, None) for replica, number in unread if replica == self.replica]
            self.leading = None
            self._reset_election_timer(now)
        if term > self.term:
            self._enter(term, 0)
        self.leader = 0
        if self.role is not Role.FOLLOWER:
            self._set_role(Role.FOLLOWER, reason)

    def _may_lead(self) -> bool:
        """Return whether this replica may campaign. It may even if its own removal is in the log: until the removal is
        committed, this may be the only log that can win an election."""
        voters = self.members.voting + self.term_index.members_at(self.committed).voting
        return self.replica in voters and not self.is_gone and not self.is_recovering

    def _is_learner(self) -> bool:
        """Return whether this replica is a learner that may campaign after a long silence.

        If a leader was lost in the middle of a change, the learner may have the only log that can win. It commits its
        entries and hands over to a voter."""
        return self.replica in self.members.learners and not self.is_gone and not self.is_recovering

    def _enter(self, term: int, vote: int) -> None:
        self.failed_terms = 0 if self.has_committed_in_term else self.failed_terms + 1
        self.term, self.vote = term, vote
        self.save()
        self._shared = self.committed  # with a new leader, only that is certain
        self._is_lost = True  # the earlier term's leader is worth no wait, should this election fail

    def _become_pre_candidate(self, now: float, reason: str) -> None:
        if self.role is not Role.PRE_CANDIDATE:
            self._set_role(Role.PRE_CANDIDATE, reason)
        self._ask_for_votes(self.term + 1, is_pre_vote=True)
        self._count(self.replica, now)

    def _become_candidate(self, reason: str, *, is_transfer: bool = False) -> None:
        self._enter(self.term + 1, self.replica)
        self._set_role(Role.CANDIDATE, reason)
        self._ask_for_votes(self.term, is_transfer=is_transfer)
        # Its own vote counts like others: when it is on disk.
        self.send(VoteReply(self.replica, self.replica, self.term, True), promise=True)

    def _become_leader(self, now: float) -> None:
        try:
            self.leading = Leader(self, now)
        except LogFull:
            self.log.follow()
            self._set_role(Role.FOLLOWER, "it has won the election, but its disk is full")
        else:
            self.leader = self.replica
            voters = sorted(map(node_of, self._votes))
            self._set_role(Role.LEADER, f"it has the votes of {', '.join(map(str, voters))}")

    def _ask_for_votes(self, term: int, *, is_pre_vote: bool = False, is_transfer: bool = False) -> None:
        self._attempts += 1
        self.leader = 0
        self._votes = set()
        last = self.term_index.newest
        for replica in self.members.voting:
            if replica != self.replica:
                self.send(
                    VoteRequest(self.replica, replica, term, last.last, last.term, is_pre_vote, is_transfer),
                    promise=not is_pre_vote,
                )

    def _count(self, voter: int, now: float) -> None:
        self._votes.add(voter)
        if not self.members.has_majority(self._votes):
            return
        if self.role is Role.PRE_CANDIDATE:
            self._reset_election_timer(now)
            self._become_candidate("a majority would vote for it")
        else:
            self._become_leader(now)

    def _answer_vote_request(self, message: VoteRequest, now: float) -> None:
        candidate = message.sender
        if self.has_removed(candidate):
            self.send(Gone(self.replica, candidate, self.term))
            return
        if self.leading:
            self.leading.stay_awake(now)
        if not message.is_transfer and (self.leading or now < self._heard + self.settings.election_min_s):
            return  # the leader lease
        if message.pre_vote and not self._is_lost and now < self._quiet_until:
            return
        if message.pre_vote:
            granted = message.term > self.term and self._is_up_to_date(message)
            if granted:
                self._reset_election_timer(now)  # or both would campaign while their disks sync a vote
            self.send(VoteReply(self.replica, candidate, message.term if granted else self.term, granted, True))
            return
        if message.term > self.term:
            self._become_follower(message.term, now, f"node {node_of(candidate)} campaigns in a later term")
        granted = (
            message.term == self.term
            and self.vote in (0, candidate)
            and not self.leader
            and self._is_up_to_date(message)
        )
        if granted:
            self._reset_election_timer(now)
            if not self.vote:
                self.vote = candidate
                self.save()
        self.send(VoteReply(self.replica, candidate, self.term, granted), promise=True)

    def _is_up_to_date(self, candidate: VoteRequest) -> bool:
        newest = self.term_index.newest
        return (candidate.last_term, candidate.last) >= max((newest.term, newest.last), self.vote_floor)

    # ---- following -------------------------------------------------------------------------------

    def _hear_leader(self, leader: int, now: float) -> None:
        if self.leading or self.leader not in (0, leader):
            raise Impossible(f"replicas {leader} and {self.leader} both lead term {self.term}")
        self.leader = leader
        if self.role is not Role.FOLLOWER or self._followed != (leader, self.term):
            self._followed = leader, self.term
            self._set_role(Role.FOLLOWER, f"node {node_of(leader)} leads")
            self._reset_election_timer(now)
        self._heard, self._deadline = now, now + self._timeout_s
        self._is_lost, self._quiet_until = False, 0.0

    def _step_follower(self, message: Heartbeat | Append | Behind | TakeOver, now: float) -> None:
        if isinstance(message, Append):
            self._append_entries(message)
        elif isinstance(message, Heartbeat):
            if message.is_quiet:
                self._quiet_until = now + self.settings.quiet_s + self.settings.election_min_s
            self._answer_heartbeat(message)
        elif isinstance(message, TakeOver):
            if message.wait_s > 0:
                self._take_over = message, now + min(message.wait_s, self.settings.election_min_s)
            else:
                self._campaign_for(message)
        elif self.committed < message.start:
            self._behind = message.sender
        else:
            self.send(AppendReply(self.replica, message.sender, self.term, self.committed), promise=True)

    def _campaign_for(self, request: TakeOver) -> None:
        if request.term == self.term and not self.is_reluctant:
            self.campaign(f"node {node_of(request.sender)} has asked it to take over")

    def learn_commit(self, term: int, index: int) -> bool:
        """Record that the leader of this term has committed an entry, whoever reports it. Return whether this replica's
        commit index has advanced."""
        before = self.committed
        if term <= self.term and not self.leading:
            self._learn_commit(index)
        return self.committed > before

    def _learn_commit(self, index: int) -> None:
        """Commit up to the leader's commit index, as far as this log is known to match: the news of a commit may
        overtake its entries."""
        if index > self._leader_committed:
            self._leader_committed = index
        self.commit(self._leader_committed if self._leader_committed < self._shared else self._shared)

    def _answer_heartbeat(self, message: Heartbeat) -> None:
        is_shared = message.match > self.committed and self.term_index.has(message.match, message.match_term)
        if is_shared:  # after a restart, there may be no new entry to show that the logs match
            self._shared = max(self._shared, message.match)
        self._learn_commit(message.committed)
        went_back = message.match > self.committed and not is_shared
        if went_back:
            # It may have acknowledged all that the leader has, and it may have voted in this term.
            self.vote_floor = max(self.vote_floor, (self.term, message.last))
            self.vote = self.vote or self.replica
            self.save()
        self.send(HeartbeatReply(self.replica, message.sender, self.term, message.round, went_back), promise=went_back)

    def _append_entries(self, message: Append) -> None:
        """Make this log match the leader's up to message.last. Only conflicting entries are cut: later entries stay
        even if the message is old and ends before them."""
        index, after, last, mark = self.term_index, message.after, message.last, message.mark
        if after > self.committed and not index.has(after, message.after_term):
            terms = index.terms(message.after_term, TERMS_MAX)
            self.send(Refusal(self.replica, message.sender, self.term, after, terms))
            return
        # Two logs agree on the entries that both have of a common term, and on all committed entries.
        here = max(after, min(last, max(self.committed, index.last_of(mark.term if mark else message.after_term) or 0)))
        if here < last:
            try:
                if self.log.last > here:
                    if here < self.committed:
                        raise Impossible(f"the leader has no entry {self.committed}, which is committed")
                    self.log.cut(here)
                    index.cut(here)
                if mark and mark.index > here:
                    self.log.append_mark(mark)
                    index.add(Section(mark.index, mark.term, mark.members, mark.index))
                if message.data:
                    self.log.append(message.data, here)
                    index.newest.last = self.log.last
            except LogFull:
                return  # without an answer the leader sends it again
            if self.log.last != last:
                raise Impossible(f"entries up to {last} were sent, and the log ends at {self.log.last}")
        self._shared = max(self._shared, last)
        self._learn_commit(message.committed)
        self.send(AppendReply(self.replica, message.sender, self.term, last), promise=True)

    # ---- leading ---------------------------------------------------------------------------------

    def _step_leader(
        self, leading: Leader, message: HeartbeatReply | AppendReply | Refusal | ReadRequest, now: float
    ) -> None:
        if isinstance(message, ReadRequest):
            leading.read(message.sender, message.number, now)
            return
        peer = leading.peers.get(message.sender)
        if peer is None:
            return
        peer.answered, peer.is_lost = now, False
        if isinstance(message, AppendReply):
            peer.acknowledged(message.last, now)
            if message.last > leading.acknowledged:
                leading.acknowledged = message.last
        elif isinstance(message, HeartbeatReply):
            peer.round = max(peer.round, message.round)
            if message.went_back:
                leading.went_back(peer, message.round)
        else:
            leading.refused(peer, message)
