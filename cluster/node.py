"""A running replica: one thread drives Raft, the engine's log and the network, and a second one syncs the disk.

    commits of any thread --eventfd--+                          +--> messages to the other nodes
    messages ----------ZeroMQ--------+--> step, tick, turn -----+--> what is committed becomes visible
    the disk has synced --eventfd----+                          +--> a sync, when something was written

The loop never waits for the disk, so heartbeats do not either. It only pauses while a checkpoint replaces the database,
and then this node is far behind and no other relies on it.
"""
from __future__ import annotations

import logging
import os
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from functools import partial
from math import ceil
from typing import TypeVar

import zmq

from phantomdb.cluster.checkpoints import Checkpoint, CheckpointMessage
from phantomdb.cluster.commit_times import CommitTimes
from phantomdb.cluster.copying import Copying
from phantomdb.cluster.key_renewal import KeyRenewal
from phantomdb.cluster.keys import KeyMessage, KeySet
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import Append
from phantomdb.cluster.raft import Raft, Turn
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint, OutgoingCheckpoints
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.transport import Transport
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.store import LocalStore

T = TypeVar("T")
TICK_S = 0.05
HELD_UP_S = 5.0                      # how long to wait for a silent but connected node: a long query may hold its GIL
ANSWER_S = 0.5                       # how long a follower waits for the leader's read index
PROLONG_S = 1.0                      # between two extensions of the time that commits wait for a majority
logger = logging.getLogger("phantomdb.cluster")


def begin_group(log: StoreLog, replica: int) -> None:
    """Begin a group of which this replica is the only member. Others join it with logs that have no entry."""
    log.lead(0, Members((replica,), newest_id=replica))
    log.follow()
    log.sync()


class Node:
    """Runs from start() to stop(). When consensus or the disk fails it stops by itself, and `failure` says why.

    The loop's thread calls `replace` when a checkpoint has to replace the database. It must close the database, call
    install() with the closed store, reopen the database, and return the new store."""

    def __init__(self, replica: int, log: StoreLog, transport: Transport,
                 replace: Callable[[IncomingCheckpoint], LocalStore], *, lease_reads: bool = True) -> None:
        settings = Settings(held_up_s=HELD_UP_S, lease_reads=lease_reads)
        self.raft = Raft(replica, log, time.monotonic(), settings)           # for the loop's thread alone
        self.log = log
        self.transport = transport
        self.failure: BaseException | None = None
        self.commit_times = CommitTimes()
        self._waker = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._calls: deque[Callable[[], object]] = deque()                   # from other threads
        self._reads: dict[int, Future[None]] = {}
        self._ready: list[tuple[int, Future[None]]] = []                     # reads, and the entry they wait for
        self._read_number = int.from_bytes(os.urandom(7), "little")         # random, so that a restart reuses no number
        self._visible = 0
        self._is_recovering = False
        self._prolonged = time.monotonic()
        self.key_renewal: KeyRenewal | None = None
        self._arrival = IncomingCheckpoint(log.store.file_system, log.store.directory)
        self._copying = Copying(
            replica, OutgoingCheckpoints(log.store), self._arrival, self._send_checkpoint_message, self._note_arrival,
            log.store.options.compaction_bytes_per_second)
        self._replace = replace
        self._arrived: Checkpoint | None = None                              # waits to replace the database
        self._is_ending = self._is_syncing = False
        self.is_frozen = False                               # see freeze()
        self._sync_due = threading.Lock()                    # released when a sync is due
        self._sync_due.acquire()
        self._threads = [threading.Thread(target=self._work, args=(work,), name=f"phantomdb-{name}", daemon=True)
                         for name, work in (("raft", self._drive), ("raft-disk", self._sync))]

    def keep_keys(self, keys: KeySet, save: Callable[[KeySet], None]) -> None:
        """Take part in renewals of the keys; call it before start(). `save` stores them durably, or raises OSError."""
        def adopt(new: KeySet) -> None:
            save(new)
            self.transport.use_keys(new.all)

        self.transport.use_keys(keys.all)
        self.key_renewal = KeyRenewal(self.raft, keys, adopt, self.transport.send_key_message)

    def start(self) -> None:
        self.log.replica.set_wake_fd(self._waker)
        for thread in (*self._threads, self._copying.thread):
            thread.start()

    def stop(self) -> None:
        self._end()
        self._copying.stop()
        for thread in self._threads:
            thread.join()
        self.log.replica.set_wake_fd(-1)
        self.log.follow()
        self.transport.close()                               # it may never have started
        os.close(self._waker)

    def hand_over(self, timeout_s: float = 2) -> bool:
        """Hand leadership over before a planned stop, so that the others need not wait for an election timeout. Return
        whether this node has stopped leading."""
        deadline = time.monotonic() + timeout_s
        with suppress(ChangeRefused):                        # it does not lead, or is alone
            self.call(lambda raft, now: raft.transfer(0, now), timeout_s)
        while self.raft.leading and time.monotonic() < deadline:
            time.sleep(TICK_S / 3)
        return not self.raft.leading

    def call(self, function: Callable[[Raft, float], T], timeout_s: float | None = 10) -> T:
        """Have the loop call `function` with Raft and the current time, between two turns."""
        future: Future[T] = Future()

        def run() -> None:
            try:
                future.set_result(function(self.raft, time.monotonic()))
            except Exception as error:  # noqa: BLE001    passed to the caller
                future.set_exception(error)

        self._post(run)
        return future.result(timeout_s)

    def catch_up(self, timeout_s: float = 10) -> None:
        """Return when this node's readers see all that was committed anywhere before the call. Raises NotLeader if no
        leader answers in time."""
        deadline = time.monotonic() + timeout_s
        while not self.log.replica.strict_ts():
            future: Future[None] = Future()
            number = self.call(partial(self._ask, future), timeout_s)
            try:
                future.result(ANSWER_S)
                return
            except (NotLeader, TimeoutError):                # the request or the leader was lost: retry
                self._post(partial(self._reads.pop, number, None))
                if time.monotonic() > deadline:
                    raise NotLeader("no leader has answered") from None
                time.sleep(TICK_S)

    def _ask(self, future: Future[None], raft: Raft, now: float) -> int:
        self._read_number += 1
        self._reads[self._read_number] = future
        raft.read(self._read_number, now)
        return self._read_number

    # ---- replacing a database whose data is wrong ---------------------------------------------------

    def freeze(self) -> tuple[int, int]:
        """Take no more entries, and return the term and index of the last. Only a checkpoint that is at least as new
        may replace the database: this node has acknowledged them all."""
        def freeze(raft: Raft, _now: float) -> tuple[int, int]:
            self.is_frozen = True
            return raft.term_index.newest.term, self.log.last

        return self.call(freeze)

    def replace_from(self, source: int) -> None:
        """After freeze(): fetch this replica's checkpoint, and take entries again once it is installed."""
        self._post(partial(self._copying.fetch_from, source))

    def thaw(self) -> None:
        self.is_frozen = False

    def offer(self, term: int, index: int) -> None:
        """Offer no checkpoint any more that ends before this entry."""
        if isinstance(self._copying.source, OutgoingCheckpoints):
            self._copying.source.drop_before(term, index)

    # ---- threads ---------------------------------------------------------------------------------

    def _post(self, call: Callable[[], object]) -> None:
        self._calls.append(call)
        self._wake()

    def _send_checkpoint_message(self, message: CheckpointMessage) -> None:
        self._post(partial(self.transport.send_checkpoint_message, message))

    def _note_arrival(self, checkpoint: Checkpoint) -> None:
        self._arrived = checkpoint
        self._wake()

    def _wake(self) -> None:
        os.eventfd_write(self._waker, 1)

    def _end(self) -> None:
        self._is_ending = True
        self._sync_soon()
        self._wake()

    def _work(self, work: Callable[[], None]) -> None:
        try:
            work()
        except BaseException as error:  # noqa: BLE001    nobody else would see it
            self.failure = error
            self.log.follow()
            self._end()

    def _sync_soon(self) -> None:
        with suppress(RuntimeError):                         # a sync is already due
            self._sync_due.release()

    def _sync(self) -> None:
        while self._sync_due.acquire() and not self._is_ending:
            self.log.sync()
            self._is_syncing = False
            self._wake()

    def _drive(self) -> None:
        with closing(self.transport):                        # so that the others do not wait for a stopped node
            self._take_turns()

    def _take_turns(self) -> None:
        poller = zmq.Poller()
        for source in (self._waker, *self.transport.sockets()):
            poller.register(source, zmq.POLLIN)
        next_tick = time.monotonic()
        while not self._is_ending:
            ready = {source for source, _ in poller.poll(max(0, ceil((next_tick - time.monotonic()) * 1000)))}
            if self._waker in ready:
                ready.remove(self._waker)
                os.eventfd_read(self._waker)
            self.log.replica.rearm_wake_fd()                 # commits from now on wake it again
            while self._calls:
                self._calls.popleft()()
            is_due = time.monotonic() >= next_tick
            if ready or is_due:                              # after a stall, read messages before timing out the leader
                self._receive()
            if is_due:
                next_tick = time.monotonic() + TICK_S
                self._tick()
            self.log.replica.set_paused(not self.raft.accepts)  # before a transferee is told that it has all
            self._finish(self.raft.turn(time.monotonic()))
            if self._arrived and not self._is_syncing:
                self._install(self._arrived)

    def _tick(self) -> None:
        raft, there = self.raft, self.transport.there()
        now = time.monotonic()
        for replica in raft.members.all:
            if replica not in there:
                raft.lost(replica, now)
        for replica, size in self.transport.arriving().items():
            raft.arriving(replica, size, now)
        raft.tick(now)
        if now >= self._prolonged + PROLONG_S and raft.leading and raft.leading.progressed(now) > self._prolonged:
            self._prolonged = now
            self.log.replica.prolong()                       # a slow link is no reason to give up on a commit
        self.log.replica.expire()
        if self.key_renewal:
            self.key_renewal.tick(now)
        self._log_recovery()

    def _log_recovery(self) -> None:
        if self.raft.is_recovering != self._is_recovering:
            self._is_recovering = not self._is_recovering
            logger.warning("cluster", extra={"facts": {"node": self.raft.replica, "is": (
                "missing commits that it had acknowledged, as if its folder was put back from a copy; it gets them "
                "again" if self._is_recovering else "whole again")}})

    def _receive(self) -> None:
        for message in self.transport.receive():
            if isinstance(message, CheckpointMessage):
                self._copying.receive(message)
            elif isinstance(message, KeyMessage):
                if self.key_renewal:
                    self.key_renewal.step(message)
            elif not (self.is_frozen and isinstance(message, Append)):
                # Read the clock after receiving: the leader lease must not start before the leader sent the message.
                self.raft.step(message, time.monotonic())

    def _install(self, checkpoint: Checkpoint) -> None:
        section, newest = checkpoint.section, self.raft.term_index.newest
        has_all = (section.term, section.last) >= (newest.term, self.log.last)
        if (self.is_frozen and has_all and not self.raft.leading) or self.raft.needs(section):
            self.is_frozen = False
            self.log.sync()                                  # term and vote outlive the database
            self.log.renew(self._replace(self._arrival))
            self._copying.source = OutgoingCheckpoints(self.log.store)
            self.log.replica.set_wake_fd(self._waker)
            self.raft.restored(time.monotonic())
        self._arrived = None
        self._copying.resume()

    def _finish(self, turn: Turn) -> None:
        if not self._is_syncing and self.log.written > self.log.synced:
            self._is_syncing = True
            self._sync_soon()
        lease_until = self.raft.lease_until
        if not lease_until:
            self.log.replica.lease(0)                        # before a message gives it away
        # Commit before others hear of it: a client that reads it there must also find it here, under the lease.
        if turn.committed > self._visible:
            self.log.commit(turn.committed)
            self._visible = turn.committed
        if self.raft.leading:
            self.commit_times.note(self.log.last, turn.committed)
        else:
            self.commit_times.forget()
        for replica in self.transport.send(turn.messages):
            self.raft.unreachable(replica)
        if lease_until:
            self.log.replica.lease(lease_until)              # after all that was committed is visible
        for role, term, reason in turn.role_changes:
            logger.info("role", extra={"facts": {
                "node": self.raft.replica, "role": role.value, "term": term, "reason": reason}})
        if turn.behind:
            self._copying.fetch_from(turn.behind)
        for number, index in turn.reads:
            if future := self._reads.pop(number, None):
                if index is None:
                    future.set_exception(NotLeader("no leader is known, or it has changed"))
                else:
                    self._ready.append((index, future))
        for index, future in self._ready:
            if index <= self._visible:
                future.set_result(None)
        self._ready = [read for read in self._ready if read[0] > self._visible]
