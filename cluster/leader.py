"""The state and duties of a replica while it leads: from its election until the term ends or it steps down.

A *thrifty* leader sends new entries at once only to as many followers as a majority needs. The others, its *spares*,
get them in batches: with each round of heartbeats, or when much has been written. If a commit takes much longer than
usual they get them at once, too, and whoever answers first is no spare from then on. So a commit of three replicas
costs two messages and two syncs. What counts as committed is not affected. While commits follow each other closely,
their entries take the place of its heartbeats.

Every leader is thrifty with the rounds that reads wait for. One is on its way at a time, so that the reads which come
meanwhile share the next, and it goes only to the followers that made the last majority. An overdue one goes to all.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from math import inf

from phantomdb.cluster.log import LogFull, Section
from phantomdb.cluster.members import Members, node_of
from phantomdb.cluster.messages import Append, Behind, Heartbeat, ReadReply, Refusal, TakeOver
from phantomdb.cluster.peers import USUAL_WEIGHT, Peer
from phantomdb.cluster.raft_state import RaftState
from phantomdb.cluster.rounds import LEASE_SHARE, Rounds

FOLLOWER_LEASE_S = 0.3
ENTRY_OVERHEAD_BYTES = 64  # what a message counts in the window besides its data
LARGE_BYTES = 8 << 20  # a turn ends after reading so much, so that heartbeats go out before it reads on
SLOWEST_BYTES_PER_S = 10 << 20  # a disk that has much to write is not taken to hang while it could be this fast
SPARE_BYTES = 256 << 10  # the most that is held back from a spare
OVERDUE_FACTOR, OVERDUE_MIN_S = 3, 0.002  # a commit is overdue after so many times its usual duration, plus this
FORGETTING = 0.99  # of the slowness of a preferred spare in each round, so that it is tried again some time
PREFERENCE = 1.5  # a preferred follower is relied on even if it is slower by up to this factor


class ChangeRefused(Exception):
    """The members cannot be changed in this way, or not now; the text says why."""


class Leader:
    """A replica's state as leader. Raises LogFull if there is no room for its first entry: a replica with a full disk
    cannot lead."""

    def __init__(self, raft: RaftState, now: float) -> None:
        self.raft = raft
        self.log = raft.log
        self.term_index = raft.term_index
        settings = raft.settings
        self.rounds = Rounds(
            min(settings.election_min_s, settings.promise_s) * LEASE_SHARE if settings.lease_reads else 0
        )
        self._patience_s = settings.election_max_s * raft.backoff  # with a majority, and with its own disk
        self.next_round = now
        self.is_quiet = False
        self._used = now  # when the leader last had an entry, a read or a lost follower
        self.peers: dict[int, Peer] = {}
        self._lessees: dict[int, float] = {}  # the followers that hold a read lease, with its end
        self.safe = 0  # the last entry on this replica's own disk
        self.syncing: deque[tuple[int, int]] = deque()  # (last entry, `written` with it)
        self.uncommitted: deque[tuple[int, int, float]] = deque()  # the same, and when the leader saw it
        self.committed_written = self._released_written = self.log.written
        self.acknowledged = 0  # the newest entry that any follower has acknowledged
        self.released = 0  # spares are sent the entries up to this one
        self._released_before = 0  # ... as of the last round
        self.overdue_at = inf  # when they get the rest, unless that is committed; the leader then needs a turn
        self.reads_overdue_at = inf  # when all followers get a round, unless the reads that wait have theirs
        self._quickest: list[Peer] = []  # the followers that made the majority of the last round
        self._usual_s = 0.0  # how long recent commits took
        self._confirmed_at = -inf  # a majority has acknowledged entries that a thrifty leader had not sent by then
        self.synced, self.hangs_s = self.log.synced, 0.0  # how long its own disk has made no progress
        self.ticked = now
        self.transferee = 0  # the replica that is to take over
        self.transfer_until = 0.0
        self.has_sent_take_over = False
        # An entry of its own term comes first. Only its commit proves that all earlier entries are committed, so until
        # then the leader does not commit, serve reads or change members.
        self.first = self._mark(raft.members, now)

    # ---- the log ---------------------------------------------------------------------------------

    def _mark(self, members: Members, now: float) -> int:
        """Append a mark with these members, and return its index."""
        before, index = self.log.lead(self.raft.term, members)
        self.term_index.newest.last = before
        self.term_index.add(Section(index, self.raft.term, members, index))
        self.peers = {
            replica: self.peers.get(replica) or Peer(replica, before, now)
            for replica in members.all
            if replica != self.raft.replica
        }
        self._grow(now)
        self.released, self.overdue_at = index, inf
        return index

    def _grow(self, now: float) -> None:
        """Take note of what commits have appended since the last turn."""
        last = self.log.last
        if last > (self.uncommitted[-1][0] if self.uncommitted else self.raft.committed):
            written = self.log.written  # after `last`, which it has to cover
            self.term_index.newest.last = last
            self.syncing.append((last, written))
            self.uncommitted.append((last, written, now))
            self.stay_awake(now)

    @property
    def uncommitted_bytes(self) -> int:
        return self.log.written - self.committed_written

    @property
    def may_commit(self) -> bool:
        """Whether a commit may be possible without a further answer of a follower."""
        return self.acknowledged > self.raft.committed or len(self.term_index.newest.members.voters) == 1

    def _commit(self, now: float) -> None:
        """Advance the commit index to the newest entry that a majority has on disk, and each follower with a lease."""
        synced = self.log.synced
        while self.syncing and self.syncing[0][1] <= synced:
            self.safe = self.syncing.popleft()[0]
        if not self.uncommitted or not self.may_commit:
            return
        reached = self.raft.members.agreed(self._match)
        for replica, until in self._lessees.items():
            if now < until:
                reached = min(reached, self.peers[replica].match if replica in self.peers else 0)
        if reached >= self.first and reached > self.raft.committed:
            self.raft.commit(reached)
            settings = self.raft.settings
            if settings.is_thrifty:
                self._learn_from_commit(now - self.uncommitted[0][2])
                self._confirmed_at = self.uncommitted[0][2]
                self.rounds.extend_lease(self._confirmed_at)
            elif settings.announce_s:
                self.next_round = min(self.next_round, _next_multiple(now, settings.announce_s))
            while self.uncommitted and self.uncommitted[0][0] <= reached:
                self.committed_written = self.uncommitted.popleft()[1]

    def _learn_from_commit(self, took_s: float) -> None:
        """Note how long a commit takes. If a replica that had its entries at once was late for it, the next one relies
        on those that were not."""
        self._usual_s += (took_s - self._usual_s) * USUAL_WEIGHT
        committed, peers = self.raft.committed, self.peers.values()
        is_late = self.safe < committed
        for peer in peers:
            is_late = is_late or (peer.match < committed and not peer.is_spare)
        for peer in peers if is_late else ():
            peer.is_spare = peer.match < committed

    def _choose_spares(self) -> None:
        """Rely on the quickest voters, or on preferred ones that are nearly as quick. A voter that still lacks what the
        last round has released is out of the question."""
        raft, members, released = self.raft, self.term_index.newest.members, self._released_before
        self._released_before = self.released
        needed = len(members.voters) // 2 + (self.safe < raft.committed)
        sound = [
            peer
            for peer in self.peers.values()
            if peer.replica in members.voters and peer.streaming and peer.match >= released and not peer.is_lost
        ]
        if len(sound) <= needed or members.outgoing:
            return
        preferred = [peer for peer in sound if node_of(peer.replica) in raft.preferred]
        chosen = sorted(sound, key=lambda peer: peer.usual_s / (PREFERENCE if peer in preferred else 1))[:needed]
        for peer in self.peers.values():
            peer.is_spare = peer not in chosen
            if peer.is_spare and peer in preferred:
                peer.usual_s *= FORGETTING

    def _match(self, replica: int) -> int:
        return self.safe if replica == self.raft.replica else self.peers[replica].match

    def progressed(self, now: float) -> float:
        """Return when a majority last came closer to having all entries."""
        peers, last = self.peers, self.term_index.newest.last
        return self.raft.members.agreed(
            lambda replica: peers[replica].progressed if replica in peers and peers[replica].match < last else now
        )

    # ---- each turn -------------------------------------------------------------------------------

    @property
    def idle_until(self) -> float:
        """Before this time the leader needs no tick. A thrifty one that waits for nothing takes one for each round."""
        settings = self.raft.settings
        if self.is_quiet:
            return self.next_round
        if settings.is_thrifty and not (self.uncommitted or self.transferee):
            return min(self.next_round, self.ticked + settings.heartbeat_s)
        return 0.0

    def tick(self, now: float) -> str:
        """Check the quorum and the leader's own disk. Return the reason to step down, or an empty string to go on
        leading."""
        settings = self.raft.settings
        heard = self.raft.members.agreed(lambda replica: self._heard(replica, now))
        # Time for which this replica itself was stalled does not count against its disk.
        elapsed, self.ticked = min(now - self.ticked, settings.heartbeat_s), now
        synced = self.log.synced
        self.hangs_s = self.hangs_s + elapsed if synced == self.synced < self.log.written else 0.0
        self.synced = synced
        if self.hangs_s > self._patience_s + (self.log.written - synced) / SLOWEST_BYTES_PER_S:
            self.step_down(now)  # otherwise the followers would wait, since this process is alive
            return f"its disk has synced nothing for {self.hangs_s:.1f} s"
        return f"no majority has answered for {now - heard:.1f} s" if now - heard > self._patience_s else ""

    def _heard(self, replica: int, now: float) -> float:
        """Return when the replica last showed a sign of life. A connected process counts as alive for a while."""
        if replica == self.raft.replica:
            return now
        peer = self.peers[replica]
        # A follower is silent while it appends.
        patience_s = self.raft.settings.held_up_s + peer.flight_bytes / SLOWEST_BYTES_PER_S
        return now if not peer.is_lost and now < peer.answered + patience_s else peer.answered

    def turn(self, now: float) -> bool:
        """Commit entries, and send what is due. Return False if the group has removed this replica from its voters."""
        self._grow(now)
        if self.syncing or self.uncommitted:
            self._commit(now)
        raft, rounds, newest = self.raft, self.rounds, self.term_index.newest
        if raft.committed >= newest.index:
            if newest.members.outgoing:
                self._end_change(now)
            elif raft.replica not in newest.members.voters:
                self.step_down(now)
                return False
        if rounds.answered < rounds.newest:
            self._count_answers(now)
        if self.transferee:
            self._hand_over(now)
        last = self.term_index.newest.last
        if self.released < last:
            self._release(last, now)
        if now >= self.next_round:
            self._begin_round(now)
        if rounds.waiting:
            self._serve_reads(now)
        retry_before = now - raft.settings.retry_s
        for peer in self.peers.values():
            due = self.released if peer.is_spare else last
            if peer.sent < due or peer.asked <= retry_before:
                before = peer.flight_bytes
                self._feed(peer, due, now)
                if peer.flight_bytes > before + LARGE_BYTES:
                    break
        return True

    def _round(self, replica: int) -> int:
        return self.rounds.newest if replica == self.raft.replica else self.peers[replica].round

    def _count_answers(self, now: float) -> None:
        members = self.raft.members
        if self.rounds.answer(members.agreed(self._round), now):
            voters = [peer for replica, peer in self.peers.items() if replica in members.voters]
            self._quickest = [peer for peer in voters if peer.round >= self.rounds.answered][: len(members.voters) // 2]
            self.reads_overdue_at = inf

    def _release(self, last: int, now: float) -> None:
        """Let the spares have all entries, or note when that will be necessary."""
        uncommitted, written = self.uncommitted, self.committed_written
        self.overdue_at = inf
        if uncommitted:
            written = uncommitted[-1][1]
            self.overdue_at = uncommitted[0][2] + OVERDUE_FACTOR * self._usual_s + OVERDUE_MIN_S
        if (
            not self.raft.settings.is_thrifty
            or now >= self.overdue_at
            or now >= self.next_round
            or self.transferee
            or written > self._released_written + SPARE_BYTES
        ):
            self.released, self._released_written, self.overdue_at = last, written, inf

    def _begin_round(self, now: float) -> None:
        settings, last = self.raft.settings, self.term_index.newest.last
        self.is_quiet = (
            0 < settings.quiet_s <= now - self._used
            and not self.syncing
            and all(peer.match == last and not (peer.waits or peer.is_lost) for peer in self.peers.values())
        )
        # The groups of a node begin their rounds together, so that they share passes of its loop, and frames.
        interval_s = settings.quiet_s if self.is_quiet else settings.heartbeat_s
        self.next_round = _next_multiple(now, interval_s) if settings.quiet_s else now + interval_s
        if settings.is_thrifty and not self.is_quiet:
            has_entries_instead = self._entries_replace_heartbeats(now)
            self._choose_spares()
            if has_entries_instead:
                return
        self._send_heartbeats(self.peers.values(), now)

    def _send_heartbeats(self, peers: Iterable[Peer], now: float) -> None:
        number = self.rounds.begin(now)
        for peer in peers:
            self.raft.send(self.heartbeat(peer, number))

    def _entries_replace_heartbeats(self, now: float) -> bool:
        """Return whether a round needs no heartbeats: a commit has just extended the lease, no read waits for a round,
        and all followers take their entries. One whose log went back does not, and learns that from a heartbeat."""
        if now > self._confirmed_at + self.raft.settings.heartbeat_s / 2 or self.rounds.waiting:
            return False
        return all(
            peer.streaming and peer.match >= self._released_before and not peer.is_lost for peer in self.peers.values()
        )

    def stay_awake(self, now: float) -> None:
        """Keep sending frequent heartbeats, and so keep the lease, for another `quiet_s`."""
        self._used = now
        if self.is_quiet:
            self.is_quiet, self.next_round = False, now

    def vouch(self, now: float) -> None:
        """Count a follower of a quiet leader as answering, if it has answered the last round and is still connected."""
        for peer in self.peers.values() if self.is_quiet else ():
            if peer.round == self.rounds.newest and not peer.is_lost:
                peer.answered = now

    def heartbeat(self, peer: Peer, number: int) -> Heartbeat:
        raft, index = self.raft, self.term_index
        # An entry before the oldest section has no known term. Such a follower gets a checkpoint anyway.
        match = peer.match if peer.match >= index.sections[0].index else 0
        return Heartbeat(
            raft.replica,
            peer.replica,
            raft.term,
            number,
            raft.committed,
            match,
            index.at(match).term,
            index.newest.last,
            self.is_quiet,
        )

    # ---- sending entries -------------------------------------------------------------------------

    def _feed(self, peer: Peer, due: int, now: float) -> None:
        """Send a follower the entries up to `due`, as far as its window allows, or repeat a probe."""
        settings = self.raft.settings
        while peer.streaming and peer.sent < due and peer.has_room(settings.window_messages, settings.window_bytes):
            self._append(peer, settings.append_bytes, now)
        if peer.asked <= now - settings.retry_s and peer.waits:
            peer.asked = now
            self._append(peer, 0, now)

    def _append(self, peer: Peer, bytes_max: int, now: float) -> None:
        """Send the next entries; with bytes_max 0 ask whether the follower has those before them."""
        raft, after = self.raft, peer.sent
        section = self.term_index.at(after)
        after_term, start, mark, data = section.term, after, None, b""
        if after >= section.last and (next_section := self.term_index.after(section)):
            section, start = next_section, next_section.index
            mark = Section(start, section.term, section.members, start)
        last = start
        is_there = after >= self.log.start
        if is_there and bytes_max and start < section.last:
            entries = self.log.read(start, section.last, bytes_max)
            if entries is None:
                is_there = False
            else:
                data, last = entries
        if not is_there:
            if peer.streaming:
                peer.ask(after)
                peer.asked = now
            raft.send(Behind(raft.replica, peer.replica, raft.term, max(self.log.start, after + 1)))
            return
        raft.send(Append(raft.replica, peer.replica, raft.term, after, after_term, last, raft.committed, mark, data))
        if bytes_max:
            peer.note_sent(last, len(data) + ENTRY_OVERHEAD_BYTES, now)

    def refused(self, peer: Peer, message: Refusal) -> None:
        """Handle a follower's refusal of entries: probe where the two logs diverge."""
        is_late = message.after <= peer.match or (not peer.streaming and message.after != peer.sent)
        if not is_late:
            peer.ask(self.term_index.shared(message.terms) or 0)

    def went_back(self, peer: Peer, number: int) -> None:
        """Handle a follower's answer to round `number` that it lacks entries which it had acknowledged."""
        if number > peer.reset_round:
            peer.reset_round, peer.recovers_until = self.rounds.newest, self.term_index.newest.last
            peer.match = 0
            peer.ask(peer.recovers_until)

    # ---- reads -----------------------------------------------------------------------------------

    def read(self, replica: int, number: int, now: float) -> None:
        self.stay_awake(now)
        self.rounds.read(replica, number, now)

    def _serve_reads(self, now: float) -> None:
        """Begin the round that reads wait for, if it is due, and answer those that have theirs."""
        rounds, members = self.rounds, self.raft.members
        if now >= self.reads_overdue_at:
            self.reads_overdue_at = inf  # further rounds come at their usual time, or for further reads
            self._send_heartbeats(self.peers.values(), now)
        elif rounds.needed > rounds.newest:
            if rounds.answered == rounds.newest:
                asked = {self.raft.replica, *(peer.replica for peer in self._quickest)}
                self._send_heartbeats(self._quickest if members.has_majority(asked) else self.peers.values(), now)
            overdue_at = now + OVERDUE_FACTOR * rounds.usual_s + OVERDUE_MIN_S
            self.reads_overdue_at = min(self.reads_overdue_at, overdue_at)
        if len(members.voters) == 1:  # no answer may come to cause another turn
            self._count_answers(now)
        self._answer_reads()

    def lease_to(self, replica: int, now: float) -> float:
        """Give a follower a read lease, and return for how many seconds from its request on it may use the lease.

        No entry is committed without that follower meanwhile. So while all its entries are committed, it has all
        commits. The lease ends within this leader's own, since a successor knows nothing of it. A follower that lags
        gets none, and so a follower that stops holds up commits for one lease only."""
        until, peer = min(now + FOLLOWER_LEASE_S, self.rounds.lease_until), self.peers.get(replica)
        if until <= now or self.transferee or peer is None or peer.match < self.raft.committed:
            return 0.0
        self._lessees[replica] = max(until, self._lessees.get(replica, 0.0))
        return (until - now) * LEASE_SHARE

    def _leased_s(self, now: float) -> float:
        """Return how long it takes until no follower has a lease."""
        return max(0.0, max(self._lessees.values(), default=now) - now)

    def _answer_reads(self) -> None:
        raft = self.raft
        if raft.committed < self.first:
            return
        for replica, number in self.rounds.reads():
            if replica == raft.replica:
                raft.reads.append((number, raft.committed))
            else:
                raft.send(ReadReply(raft.replica, replica, raft.term, number, raft.committed))

    # ---- members ---------------------------------------------------------------------------------

    def change(self, voters: tuple[int, ...], learners: tuple[int, ...], now: float, format_: int = 0) -> int:
        """Begin a change of members or of their format. Return the index whose commit confirms that the change has
        begun."""
        members = self.raft.members
        self.stay_awake(now)
        if members.outgoing or self.raft.committed < max(self.term_index.newest.index, self.first):
            raise ChangeRefused("another change is under way, or this leader is new: try again soon")
        if not voters:
            raise ChangeRefused("the last voter cannot be removed")
        for replica in {*voters, *learners} - {*members.all}:
            if members.is_gone(replica):
                raise ChangeRefused(f"{replica} was another replica's number: take one above {members.newest_id}")
            if replica in voters:
                raise ChangeRefused(f"replica {replica} has to join as a learner before it votes")
        for replica in {*voters} - {*members.voters}:
            if not self.peers[replica].streaming or self.peers[replica].match < self.first:
                raise ChangeRefused(f"replica {replica} has not caught up yet")
        missing = [replica for replica in voters if not self._is_alive(replica, now)]
        if 2 * len(missing) >= len(voters):
            raise ChangeRefused(f"no majority would be left: replicas {missing} do not answer")
        outgoing = () if {*voters} == {*members.voters} else members.voters
        try:
            changed = Members(
                voters, learners, outgoing, max(members.newest_id, *voters, *learners), max(members.format, format_)
            )
        except ValueError as error:
            raise ChangeRefused(str(error)) from None
        return self._mark(changed, now)

    def _is_alive(self, replica: int, now: float) -> bool:
        return replica == self.raft.replica or now - self.peers[replica].answered <= self.raft.settings.election_max_s

    def _end_change(self, now: float) -> None:
        members = self.raft.members
        try:
            self._mark(Members(members.voters, members.learners, (), members.newest_id, members.format), now)
        except LogFull:
            pass  # the next turn tries again

    # ---- handing over ----------------------------------------------------------------------------

    def is_silent(self, replica: int, now: float) -> bool:
        """Return whether the replica has not answered for too long to take over. It may seem connected all the same, if
        its link works one way only."""
        return now - self._heard(replica, now) > self.raft.settings.election_max_s

    def transfer(self, transferee: int, now: float) -> None:
        self.stay_awake(now)
        transferee = transferee or self._best()
        if transferee not in self.raft.members.voters or transferee == self.raft.replica:
            raise ChangeRefused(f"replica {transferee} is not one of the other voters")
        if self.is_silent(transferee, now):
            raise ChangeRefused(f"replica {transferee} does not answer")
        self.transferee, self.has_sent_take_over = transferee, False
        self.transfer_until = now + self.raft.settings.election_min_s

    def _hand_over(self, now: float) -> None:
        peer = self.peers.get(self.transferee)
        if peer is None or now > self.transfer_until:
            self.transferee = 0  # go on leading, without a lease if the transferee may still campaign
        elif self.has_sent_take_over or self._leased_s(now):
            return
        elif min(peer.match, self.raft.committed) >= self.term_index.newest.last:
            # All is committed, so nobody who waits here is left without an outcome.
            self.has_sent_take_over = True
            self.transfer_until = now + self.raft.settings.election_min_s
            # The transferee's voters do not wait for this lease to expire.
            self.rounds.give_up_lease()
            self.raft.send(TakeOver(self.raft.replica, self.transferee, self.raft.term))

    def step_down(self, now: float) -> None:
        self.raft.send(TakeOver(self.raft.replica, self._best(), self.raft.term, self._leased_s(now) / LEASE_SHARE))

    def _best(self) -> int:
        """Return the best successor among the other voters, or 0. A connected and fit voter comes first, then the
        longest log, then the most recent answer."""
        others = [peer for replica, peer in self.peers.items() if replica in self.raft.members.voters]

        def rank(peer: Peer) -> tuple[bool, int, float]:
            return not peer.is_lost and self.raft.is_fit(peer.replica), peer.match, peer.answered

        return max(others, key=rank).replica if others else 0


def _next_multiple(now: float, interval_s: float) -> float:
    return (now // interval_s + 1) * interval_s
