"""A running node: its host's loop drives Raft for the root and for all groups that it holds, over one transport.

    commits of any thread ---+                              +--> a frame for each other node
    messages ----------------+--> step, tick, turn of each -+--> what is committed becomes visible
    a disk has synced -------+    replica that is due       +--> a sync, when something was written

The loop never waits for a disk, so heartbeats do not either. While nothing is under way it sleeps through its ticks:
on a busy machine each waking costs far more than its work.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from math import floor, inf
from typing import Protocol, TypeVar

from msgspec.structs import replace as changed

from phantomdb.cluster import members
from phantomdb.cluster.checkpoints import CheckpointMessage
from phantomdb.cluster.frames import (
    GroupCheckpointMessage,
    GroupMessage,
    LinkStates,
    Rare,
    Received,
    Relayed,
    Report,
    Request,
)
from phantomdb.cluster.key_renewal import KeyRenewal
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import Message
from phantomdb.cluster.raft import Raft, Turn
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT, LocalReplica, Replace
from phantomdb.cluster.runtime.host import Host
from phantomdb.cluster.runtime.messaging import CALM_S, Messaging
from phantomdb.cluster.store_log import StoreLog

T = TypeVar("T")
TICK_S = 0.05
IDLE_PASSES = 3  # more passes than this between two ticks mean that the node is under load
HELD_UP_S = 5.0  # how long to wait for a silent but connected node: a long query may hold its GIL
QUIET_S = 2.0  # between the heartbeats of an idle group
ELECTION_TIMEOUT_S = 0.6  # the default, and the least. Leases last as with this one, so nodes may differ in theirs


def settings_of(election_timeout_s: float = ELECTION_TIMEOUT_S, *, lease_reads: bool = False) -> Settings:
    """Return the settings of a node's replica of the root."""
    return Settings(
        election_min_s=max(election_timeout_s, ELECTION_TIMEOUT_S),
        election_max_s=2 * max(election_timeout_s, ELECTION_TIMEOUT_S),
        lease_reads=lease_reads,
        promise_s=ELECTION_TIMEOUT_S,
        held_up_s=max(HELD_UP_S, 4 * election_timeout_s),
    )


SETTINGS = settings_of()


class Service(Protocol):
    """A protocol that runs in a node's loop beside consensus, and reaches its peers on other nodes by
    Transport.send_request(). No method may block or raise."""

    def receive(self, sender: int, body: memoryview) -> None:
        """Handle a frame from another node. Frames may be lost, and small frames overtake large ones."""

    def tick(self, connected: set[int], now: float) -> None:
        """Handle the passing of time. Called every TICK_S from the time that due() returns, and otherwise every CALM_S.
        `connected` are the other nodes that have been connected since the last tick."""

    def due(self) -> float:
        """Return the time before which the service has nothing to do, unless something happens."""

    def work(self) -> None:
        """Run in each pass (but those in which only followers of groups have work), before the replicas take their
        turns, so that what it appends to their logs is sent at once."""

    def turn(self) -> float:
        """Run at the end of the same passes, after what was committed has become visible. Return the time at which the
        service needs a pass, even between two ticks."""


def begin_group(log: StoreLog, *voters: int) -> None:
    """Write a group's first entry, which is the same for all founding `voters`. Later members join with empty logs."""
    log.lead(0, Members(voters, newest_id=max(voters), format=members.FORMAT))
    log.follow()
    log.sync()


class Node:
    """The loop of one node, which runs from start() to stop().

    When consensus or the root's store fails, the node stops by itself, and `failure` says why; it is passed to
    `on_failure`. When a group's store fails, only that replica ends, and is passed to `on_failed`.

    `number`, `log` and `replace` are those of the node's replica of the root (replica.py), and so are `raft`, call()
    and catch_up()."""

    def __init__(
        self,
        number: int,
        log: StoreLog,
        transport: Messaging,
        host: Host,
        replace: Replace,
        settings: Settings = SETTINGS,
    ) -> None:
        self.host, self._now, self.settings = host, host.now, settings
        self.number, self.transport = number, transport
        transport.begin(number)
        self.failure: BaseException | None = None
        self.key_renewal: KeyRenewal | None = None
        self.connected: set[int] = set()  # the other nodes that were connected at the last tick, or on a detour
        self.on_report: Callable[[Report], object] = lambda _report: None
        self.on_failed: Callable[[LocalReplica], object] = lambda _replica: None
        self.on_failure: Callable[[BaseException], object] = lambda _error: None
        self.on_store_error: Callable[[], object] = lambda: None
        self.unfit: frozenset[int] = frozenset()  # see note_unfit()
        self._preferred: Mapping[int, frozenset[int]] = {}  # see prefer_followers()
        self._store_error: tuple[float, Exception | None] = -inf, None
        self.post, self.wake = host.post, host.wake
        self.root = LocalReplica(ROOT, number, log, settings, replace, host, transport.send_checkpoint_message)
        self.raft, self.log = self.root.raft, log
        self.replicas = {ROOT: self.root}  # by group; replaced as a whole, so any thread may read it
        self._service: Service | None = None
        self._watchers: list[Callable[[LocalReplica], object]] = []
        self._is_ending = False
        self._next_tick, self._service_alarm = 0.0, inf
        self._passes, self._is_loaded = 0, False  # since the last tick, and whether those before it were many

    def attach(self, service: Service) -> None:
        self._service = service

    def watch(self, watcher: Callable[[LocalReplica], object]) -> None:
        """Have the loop call `watcher` with each replica whose `is_leading` has changed. The callback must neither
        block nor raise."""
        self._watchers.append(watcher)

    def start(self) -> None:
        self._begin(self.root)
        self.host.start(self.run_pass, self._fail)

    def stop(self) -> None:
        """Stop the loop and all replicas. Their stores stay open."""
        self._is_ending = True
        self.host.stop()
        for replica in self.replicas.values():
            replica.syncs.stop()
        self.host.close()
        for replica in self.replicas.values():
            replica.stop()
            replica.close()

    @property
    def neighbours(self) -> set[int]:
        """The connected nodes that need no detour, so that their other ports can be reached too."""
        return self.connected - self.transport.routes.detours.keys()

    def call(self, function: Callable[[Raft, float], T], timeout_s: float | None = 10) -> T:
        return self.root.call(function, timeout_s)

    def catch_up(self, timeout_s: float = 10) -> None:
        self.root.catch_up(timeout_s)

    def note_unfit(self, nodes: frozenset[int]) -> None:
        """Set the nodes that have a fault, and so should lead nothing (faults.py)."""
        self.unfit = nodes
        self.post(self._tell_replicas)

    def prefer_followers(self, nodes: Mapping[int, frozenset[int]]) -> None:
        """Set for each group the nodes that should make its majority, beside the leader's (leader.py)."""
        if nodes != self._preferred:
            self._preferred = nodes
            self.post(self._tell_replicas)

    def _tell_replicas(self) -> None:
        for replica in self.replicas.values():
            self._tell(replica)

    def _tell(self, replica: LocalReplica) -> None:
        replica.raft.unfit, replica.raft.preferred = self.unfit, self._preferred.get(replica.group, frozenset())

    def note_store_error(self, error: Exception) -> None:
        """Record that a store of this node could not write, or has found damage. Thread-safe."""
        is_news = self.store_error(TICK_S) is None
        self._store_error = self._now(), error
        if is_news:
            self.on_store_error()

    def store_error(self, within_s: float) -> Exception | None:
        """Return the last error of a store, if it occurred within that many seconds."""
        noted_at, error = self._store_error
        return error if self._now() < noted_at + within_s else None

    def hand_over(self, timeout_s: float = 2) -> bool:
        """Hand all leadership over at once, so that the others need not wait for an election timeout.
        Return whether this node has stopped leading."""
        deadline = self._now() + timeout_s
        leaving = []
        for replica in self.replicas.values():
            with suppress(ChangeRefused):  # it is alone, or has just stepped down
                if replica.raft.leading:
                    replica.call(lambda raft, now: raft.transfer(0, now), timeout_s)
                    leaving.append(replica)
        while any(replica.raft.leading for replica in leaving) and self._now() < deadline:
            time.sleep(TICK_S / 3)
        return not any(replica.raft.leading for replica in self.replicas.values())

    # ---- replicas of groups ----------------------------------------------------------------------

    @property
    def quiet_settings(self) -> Settings:
        """The settings with fewer heartbeats, for a node with many replicas. A lease still outlasts two of them."""
        settings = self.settings
        return changed(settings, heartbeat_s=2 * settings.heartbeat_s, quiet_s=min(QUIET_S, settings.held_up_s / 2))

    def add(self, group: int, number: int, log: StoreLog, replace: Replace) -> LocalReplica:
        """Start a replica of a group that has no replica on this node."""
        settings = changed(self.quiet_settings, is_thrifty=True)  # unlike the root's, its followers serve no reads
        send = partial(self.transport.send_group_checkpoint_message, group)
        replica = LocalReplica(group, number, log, settings, replace, self.host, send)
        self._in_loop(partial(self._begin, replica))
        return replica

    def remove(self, replica: LocalReplica) -> None:
        """End a group's replica; the caller then closes its store."""
        self._in_loop(partial(self._end, replica))
        while (replica.syncs.is_active or replica.is_installing) and not self._is_ending:
            time.sleep(TICK_S / 3)
        replica.close()

    def _in_loop(self, call: Callable[[], object]) -> None:
        """Have the loop run `call`, and wait for that. If the loop is not running, the calling thread runs it."""
        future: Future[object] = Future()
        if self.host.is_running:
            self.post(lambda: future.set_result(call()))
        while self.host.is_running:
            with suppress(TimeoutError):
                self.host.wait(future, TICK_S)
                return
        if not future.done():
            call()

    def _begin(self, replica: LocalReplica) -> None:
        def refused(error: Exception) -> None:
            replica.note_held_back()
            self.note_store_error(error)

        self._tell(replica)
        replica.log.on_refusal = refused
        replica.start()
        self.replicas = self.replicas | {replica.group: replica}

    def _end(self, replica: LocalReplica) -> None:
        if replica.is_stopped:  # its store has failed before
            return
        self.replicas = {group: other for group, other in self.replicas.items() if other is not replica}
        was_leading = replica.is_leading
        replica.stop()
        if was_leading:
            self._tell_watchers(replica)

    # ---- the loop --------------------------------------------------------------------------------

    def _fail(self, error: BaseException) -> None:
        self.failure = self.failure or error
        self._is_ending = True
        for replica in self.replicas.values():
            replica.log.follow()
        self.on_failure(self.failure)

    def run_pass(self, has_messages: bool, has_news: bool, is_woken: bool) -> float:
        """Receive, take the turns that are due, and send. Return when the next pass is due at the latest. `has_news`:
        a connection has been made or lost."""
        serves, calls, service = is_woken, self.host.calls, self._service
        while calls:
            calls.popleft()()
            serves = True
        now = self._now()
        is_tick = has_news or now >= self._next_tick
        if has_messages or is_tick:  # after a stall, read messages before timing out the leader
            serves |= self._receive(self.transport.receive())
        if is_tick:
            self._next_tick = (floor(self._now() / TICK_S) + 1) * TICK_S  # in step with groups' heartbeats
            self._tick()
        serves = serves or is_tick or now >= self._service_alarm
        if serves and service is not None:
            service.work()
        serves |= self._turn()
        if serves and service is not None:
            self._service_alarm = service.turn()
        self._passes += 1
        if is_tick:
            self._passes, self._is_loaded = 0, self._passes > IDLE_PASSES
        wakes_at = self._next_tick  # under load it is cheaper to tick than to ask
        if not self._is_loaded and self._passes < IDLE_PASSES:
            wakes_at = max(wakes_at, self._due(wakes_at - TICK_S))
        return min(wakes_at, self._service_alarm, self._next_turn())

    def _next_turn(self) -> float:
        """Return when a replica needs a turn: at once, if the service has just given it work."""
        first = inf
        for replica in self.replicas.values():
            if replica.is_due and not replica.is_installing:
                return 0.0
            if replica.alarm < first:
                first = replica.alarm
        return first

    def _receive(self, messages: Iterable[Received]) -> bool:
        """Hand all messages to their recipients. Return whether any was for the service."""
        has_requests = False
        for message in messages:
            if isinstance(message, GroupMessage):
                replica = self.replicas.get(message.group)
                if replica is not None and replica.raft.replica == message.message.to:
                    replica.step(message.message)
            elif isinstance(message, Request):
                if self._service is not None:
                    has_requests = True
                    self._service.receive(message.sender, message.body)
            elif isinstance(message, Message):
                self.root.step(message)
            elif isinstance(message, Relayed):
                has_requests |= self._receive(self.transport.relay(message))
            else:
                self._receive_rare(message)
        return has_requests

    def _turn(self) -> bool:
        """Let the replicas that are due take their turns. Return whether that may concern the service, which a follower
        of a group does not."""
        turns: list[tuple[LocalReplica, Turn]] = []
        of_groups: list[GroupMessage] = []
        now, concerns_service = self._now(), False
        for replica in self.replicas.values():
            if (replica.is_due or replica.alarm <= now) and not replica.is_installing:
                turn = replica.turn()
                turns.append((replica, turn))
                if replica is not self.root:
                    for message in turn.messages:
                        of_groups.append(GroupMessage(replica.group, message))
                elif turn.messages:
                    for lost in self.transport.send(turn.messages):
                        replica.raft.unreachable(lost)
        if of_groups:
            for dropped in self.transport.send_of_groups(of_groups):
                self.replicas[dropped.group].raft.unreachable(dropped.message.to)
        for replica, turn in turns:
            was_leading = replica.is_leading
            if replica.failure is not None and not replica.raft.leading:  # else it resigns in its next turn
                self._end_failed(replica, replica.failure)
            elif replica.sent(turn):
                self._tell_watchers(replica)
            concerns_service = concerns_service or was_leading or replica.is_leading or replica is self.root
        return concerns_service

    def _due(self, ticked: float) -> float:
        """Return when the next tick is needed."""
        if not self.transport.is_calm or self.transport.routes.is_due:
            return 0.0
        due = ticked + CALM_S
        for replica in self.replicas.values():
            if (due := min(due, replica.due(ticked))) <= ticked:
                return due
        return min(due, self._service.due()) if self._service else due

    def _receive_rare(self, message: Rare) -> None:
        if isinstance(message, LinkStates):
            self.transport.routes.hear(message)
        elif isinstance(message, Report):
            self.on_report(message)
        elif isinstance(message, GroupCheckpointMessage):
            if replica := self.replicas.get(message.group):
                replica.copying.receive(message.message)
        elif isinstance(message, CheckpointMessage):
            self.root.copying.receive(message)
        elif self.key_renewal:
            self.key_renewal.step(message)

    def _tick(self) -> None:
        self.connected = connected = self.transport.reachable(self._now())
        arriving, now = self.transport.arriving(), self._now()
        for replica in self.replicas.values():
            replica.tick(connected, arriving, now)
        if self.key_renewal:
            self.key_renewal.tick(now)
        if self._service:
            self._service.tick(connected, now)

    def _end_failed(self, replica: LocalReplica, failure: Exception) -> None:
        if replica is self.root:
            raise failure
        self._end(replica)
        self.note_store_error(failure)
        self.on_failed(replica)

    def _tell_watchers(self, replica: LocalReplica) -> None:
        for watcher in self._watchers:
            watcher(replica)
