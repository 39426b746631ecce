"""One replica that a node runs: of the root, or of a group of sharded tables. It joins Raft to a store.

    step() --> turn() --> the node sends the messages of all replicas together --> sent()

A replica never waits for the disk: a thread syncs its log, and another installs a checkpoint. During an installation it
takes no part in consensus, but then it is far behind and nobody relies on it.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from math import inf
from typing import TypeVar

from phantomdb.cluster.checkpoints import Checkpoint, CheckpointMessage
from phantomdb.cluster.commit_times import CommitTimes
from phantomdb.cluster.copying import CheckpointTransfer
from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.members import node_of
from phantomdb.cluster.messages import AnyMessage, Append
from phantomdb.cluster.raft import Raft, Turn
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.runtime.host import Host
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint, OutgoingCheckpoints
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.work import Call
from phantomdb.core.errors import NotLeader, PhantomError, StorageError
from phantomdb.core.storage.store import Store

T = TypeVar("T")
ROOT = -1  # in place of a group's number
ANSWER_S = 0.5  # how long a read waits for the leader's read index
PAUSE_S = 0.05  # before the read asks again
OUTCOMES_S = 1.0  # after a step-down, in which the commits that waited get their outcome
PROLONG_S = 1.0  # between two extensions of the time that commits wait for a majority
HELD_BACK_S = 2.0  # a leader tries again more often than this
logger = logging.getLogger("phantomdb.cluster")

Replace = Callable[[IncomingCheckpoint], Store]
Confirmed = Callable[[bool], object]


class LocalReplica:
    """Raft and a store on one node. Any thread may read the fields and call the methods of the first part; the other
    methods are for the node's loop.

    A thread calls `replace` when a checkpoint has to replace the store. That function must close the store, call
    install() with it, reopen it, and return the new store."""

    def __init__(
        self,
        group: int,
        number: int,
        log: StoreLog,
        settings: Settings,
        replace: Replace,
        host: Host,
        send_checkpoint_message: Callable[[CheckpointMessage], None],
    ) -> None:
        self.group, self._host, self._now = group, host, host.now
        self.raft = Raft(number, log, self._now(), settings)
        self.log = log
        self.visible = 0  # readers of the store see all entries up to this one
        self.is_leading = False  # it leads, and all that earlier leaders have committed is visible
        self.is_accepting = True  # else its store makes commits wait
        self.is_due = True  # it needs a turn
        self.alarm = inf  # when it needs one, even between two ticks
        self.is_installing = self.is_frozen = self.is_recovering = False
        self.failure: PhantomError | None = None  # of its store; the node then ends the replica
        self.requests = 0  # counted by whoever serves them; they keep the lease alive
        self.commit_times = CommitTimes()
        self.is_stopped = False
        self.had_leader_at, self.led_term = self._now(), -1  # as of its ticks; the second: the last term that it led
        self.paused_at = -inf  # see pause()
        self._paused_term, self._paused_until = 0, -inf
        self._lease_until = 0.0  # as of the running turn; 0: the store gets no lease
        self._held_back_at = -inf
        self.syncs = host.open_log(log, self._note_synced)
        self._replace = replace
        self._deferred: list[Call] = []  # calls that wait for the end of an installation
        self._reads: dict[int, tuple[float, Confirmed]] = {}  # by number: (deadline, callback)
        self._ready: list[tuple[int, int]] = []  # reads: (entry that must be visible, number)
        self._read_number = host.random(56)  # random, so that a restart reuses no number
        self._uses = 0  # of its lease, at the last tick
        self._led_at = -inf
        self._prolonged = self._now()
        self._arrived: Checkpoint | None = None  # waits to replace the store
        self._arrival = IncomingCheckpoint(log.store.file_system, log.store.directory)
        self.copying = CheckpointTransfer(
            number,
            OutgoingCheckpoints(log),
            self._arrival,
            lambda message: host.post(partial(send_checkpoint_message, message)),
            lambda checkpoint: self.post(partial(self._note_arrival, checkpoint)),
            log.store.options.compaction_bytes_per_second,
        )

    # ---- for any thread --------------------------------------------------------------------------

    @property
    def store(self) -> Store:
        """The replica's store. A checkpoint may replace it while this replica does not lead."""
        return self.log.store

    @property
    def is_held_back(self) -> bool:
        """Whether the replica cannot follow its leader at present: its disk refuses entries, or it needs a
        checkpoint."""
        return self.is_installing or self._now() < self._held_back_at + HELD_BACK_S

    @property
    def is_paused(self) -> bool:
        return self._paused_term == self.raft.term and self._now() < self._paused_until

    def note_held_back(self) -> None:
        self._held_back_at = self._now()

    def post(self, call: Call) -> None:
        """Have the loop run `call` before the replica's next turn."""
        self._host.post(partial(self._run, call))

    def call(self, function: Callable[[Raft, float], T], timeout_s: float | None = 10) -> T:
        """Have the loop call `function` with Raft and the current time, between two turns."""
        future: Future[T] = Future()

        def run() -> None:
            try:
                if self.is_stopped:
                    raise NotLeader("this node no longer holds the shard")
                future.set_result(function(self.raft, self._now()))
            except Exception as error:  # noqa: BLE001    passed to the caller
                future.set_exception(error)

        self.post(run)
        return self._host.wait(future, timeout_s)

    def catch_up(self, timeout_s: float = 10) -> None:
        """Return when this replica's readers see all that was committed anywhere before the call. Raises NotLeader if
        no leader answers in time, and TimeoutError if the loop does not."""
        deadline = self._now() + timeout_s
        while not self.log.replica.strict_ts():
            future: Future[bool] = Future()
            self.post(partial(self.confirm, future.set_result))
            if future.result(timeout_s + 2 * ANSWER_S):
                return
            if self._now() > deadline:
                raise NotLeader("no leader has answered")
            time.sleep(PAUSE_S)

    def freeze(self) -> tuple[int, int]:
        """Stop taking entries, because the store's data is wrong. Return the term and index of the last entry.

        Only a checkpoint that is at least as new may replace the store, since this replica has acknowledged all its
        entries."""

        def freeze(raft: Raft, _now: float) -> tuple[int, int]:
            self.is_frozen = True
            return raft.term_index.newest.term, self.log.last

        return self.call(freeze)

    def replace_from(self, source: int) -> None:
        """After freeze(), fetch a checkpoint from the replica `source`, and take entries again once it is installed."""
        self.post(partial(self.copying.fetch_from, source))

    def thaw(self) -> None:
        self.is_frozen = False

    def offer(self, term: int, index: int) -> None:
        """Stop offering any checkpoint that ends before this entry."""
        if isinstance(self.copying.source, OutgoingCheckpoints):
            self.copying.source.drop_before(term, index)

    def close(self) -> None:
        """Free the replica's resources. Call it after stop(), once the replica neither syncs nor installs. The store
        stays open."""
        self.copying.stop()
        self._host.close_log(self.log)

    # ---- for the loop ----------------------------------------------------------------------------

    def start(self) -> None:
        self._host.watch_log(self.log, self._wake)

    def _wake(self) -> None:
        self.is_due = True

    def stop(self) -> None:
        self._host.watch_log(self.log, None)
        self.is_stopped, self.is_leading = True, False
        self.syncs.stop()
        self.log.follow()
        self._refuse_reads(inf)
        while self._deferred and not self.is_installing:
            self._deferred.pop(0)()

    def pause(self, until: float) -> None:
        """Make `is_paused` true until that time, or until the next term. A leader's store has no lease meanwhile, so
        that every call of a client takes the path on which it can be made to wait."""
        if not self.is_paused:
            self.paused_at = self._now()
        self._paused_term, self._paused_until, self.is_due = self.raft.term, until, True

    def confirm(self, confirmed: Confirmed) -> None:
        """Have `confirmed` called with True once all that was committed before this call is visible here, or with False
        if no leader has named its commit index in time."""
        if self.is_stopped or self.is_installing:
            confirmed(False)
            return
        now = self._now()
        self._read_number += 1
        self._reads[self._read_number] = now + ANSWER_S, confirmed
        self.raft.read(self._read_number, now)
        if not self.is_due:
            self.is_due = True
            self._host.wake()

    def tick(self, connected: set[int], arriving: dict[int, int], now: float) -> None:
        """Advance the timers. `connected` and `arriving` come from the transport, and are by node."""
        if self.is_installing or self.failure:
            return
        raft = self.raft
        if raft.leader:
            self.had_leader_at = now
        if raft.leading:
            self.led_term = raft.term
            for replica in raft.leading.peers:
                node = node_of(replica)
                if node not in connected:
                    raft.lost(replica, now)
                elif node in arriving:
                    raft.arriving(replica, arriving[node], now)
            self._led_at, uses = now, self.requests + self.log.replica.lease_uses
            if uses != self._uses:
                self._uses = uses
                raft.leading.stay_awake(now)
            raft.leading.vouch(now)
        elif raft.leader and node_of(raft.leader) not in connected and raft.leader in raft.members.all:
            raft.lost(raft.leader, now)
        self.log.replica.expire()
        if self._reads:
            self._refuse_reads(now)
        if now < raft.idle_until:
            return
        self.is_due = True
        raft.tick(now)
        if now >= self._prolonged + PROLONG_S and raft.leading and raft.leading.progressed(now) > self._prolonged:
            self._prolonged = now
            self.log.replica.prolong()  # a slow link is no reason to give up on a commit

    def due(self, now: float) -> float:
        """Return when the replica needs its next tick."""
        if self._reads or (not self.raft.leading and now < self._led_at + OUTCOMES_S):
            return now
        return self.raft.idle_until

    def step(self, message: AnyMessage) -> None:
        if self.is_installing or self.failure is not None or (self.is_frozen and type(message) is Append):
            return
        try:
            # Read the clock after receiving: the leader lease must not start before the leader sent the message.
            self.raft.step(message, self._now())
        except STORE_ERRORS as error:
            self.failure = error
        self.is_due = True

    def turn(self) -> Turn:
        """Take a turn of Raft, or resign if the store has failed. The caller sends the messages and then calls sent(),
        or ends the replica if it has a `failure`."""
        try:
            if self.failure is None:
                return self._take_turn()
        except STORE_ERRORS as error:
            self.failure = error
        return Turn(self.raft.resign(self._now()), self.visible, [], 0, [])

    def _take_turn(self) -> Turn:
        raft, log, replica = self.raft, self.log, self.log.replica
        self.is_due, self._lease_until = False, 0.0
        replica.rearm_wake_fd()  # commits from now on wake the loop again
        self.is_accepting = raft.leading is None or raft.accepts
        if raft.leading is not None:
            replica.set_paused(not self.is_accepting)  # before a transferee is told that it has all
        turn = raft.turn(self._now())
        committed = turn.committed
        awaits_disk = raft.awaits_disk  # perhaps for a sync that has ended during the turn
        if awaits_disk or log.written > log.synced:
            self.syncs.request(awaits_disk)
        if (leading := raft.leading) is not None:
            self._lease_until = 0.0 if self.is_paused else raft.lease_until
            if not self._lease_until:
                replica.lease(0)  # before a message gives the lease away
            self.commit_times.note(raft.term_index.newest.last, committed)
            self.alarm = min(leading.overdue_at, leading.reads_overdue_at)
        elif turn.role_changes:
            self.commit_times.forget()
            self.alarm = inf
        # Commit before others hear of it: a client that reads it there must also find it here, under the lease.
        if committed > self.visible:
            log.commit(committed)
            self.visible = committed
        return turn

    def sent(self, turn: Turn) -> bool:
        """Complete a turn whose messages have been sent. Return whether `is_leading` has changed."""
        raft, was_leading = self.raft, self.is_leading
        if self._lease_until:
            self.log.replica.lease(self._lease_until)  # after all that was committed is visible
        if turn.role_changes or (raft.vote_floor[0] and raft.is_recovering != self.is_recovering):
            self._log_changes(turn)
        if turn.reads or self._ready:
            self._answer_reads(turn)
        if turn.behind or self._arrived is not None:
            self._tend_checkpoint(turn.behind)
        self.is_leading = raft.leading is not None and self.visible >= raft.leading.first
        return self.is_leading != was_leading

    def _run(self, call: Call) -> None:
        if self.is_installing:
            self._deferred.append(call)
        else:
            self.is_due = True
            call()

    def _note_synced(self, failure: PhantomError | None) -> None:
        self.failure, self.is_due = self.failure or failure, True

    def _answer_reads(self, turn: Turn) -> None:
        answers = [(number, False) for number, index in turn.reads if index is None]
        self._ready += [(index, number) for number, index in turn.reads if index is not None]
        answers += [(number, True) for index, number in self._ready if index <= self.visible]
        self._ready = [read for read in self._ready if read[0] > self.visible and read[1] in self._reads]
        for number, answer in answers:
            if read := self._reads.pop(number, None):
                read[1](answer)

    def _refuse_reads(self, now: float) -> None:
        """Fail the reads whose deadline has passed: their request or the leader was lost."""
        for number in [number for number, (deadline, _) in self._reads.items() if deadline < now]:
            self._reads.pop(number)[1](False)

    def _log_changes(self, turn: Turn) -> None:
        facts = {"node": node_of(self.raft.replica)} | ({} if self.group == ROOT else {"group": self.group})
        for role, term, reason in turn.role_changes:
            logger.info("role", extra={"facts": {**facts, "role": role.value, "term": term, "reason": reason}})
        if self.raft.is_recovering != self.is_recovering:
            self.is_recovering = not self.is_recovering
            logger.warning(
                "cluster",
                extra={
                    "facts": {
                        **facts,
                        "is": (
                            "missing commits that it had acknowledged, "
                            "as if its folder was put back from a copy; it gets them "
                            "again"
                            if self.is_recovering
                            else "whole again"
                        ),
                    }
                },
            )

    # ---- installing a checkpoint -----------------------------------------------------------------

    def _note_arrival(self, checkpoint: Checkpoint) -> None:
        self._arrived = checkpoint

    def _tend_checkpoint(self, source: int) -> None:
        """Fetch a checkpoint from the replica `source`, unless that is 0, and install one that has arrived."""
        if source:
            self.note_held_back()
            self.copying.fetch_from(source)
        if self._arrived:
            self.syncs.stop()
            if not self.syncs.is_active:
                self._install(self._arrived)

    def _install(self, checkpoint: Checkpoint) -> None:
        section, newest = checkpoint.section, self.raft.term_index.newest
        has_all = (section.term, section.last) >= (newest.term, self.log.last)
        self._arrived = None
        if (self.is_frozen and has_all and not self.raft.leading) or self.raft.needs(section):
            self.is_frozen, self.is_installing = False, True
            self._refuse_reads(inf)
            self._host.in_thread(self._replace_store, self._note_installed)
        else:
            self.copying.resume()

    def _replace_store(self) -> None:
        try:
            self.log.sync()  # term and vote outlive the store
            self.log.renew(self._replace(self._arrival))
            self.copying.source = OutgoingCheckpoints(self.log)
        except LogFull as refusal:
            self.failure = StorageError(f"term and vote cannot be saved: {refusal.__cause__}")
        except STORE_ERRORS as error:
            self.failure = error

    def _note_installed(self) -> None:
        if self.failure is not None:
            self.is_installing, self.is_due = False, True
            return
        self.start()
        self._held_back_at = -inf
        self.raft.restored(self._now())
        self.copying.resume()
        self.is_installing, self.is_due = False, True
        while self._deferred:
            self._deferred.pop(0)()
