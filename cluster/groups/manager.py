"""Manages the groups of one node. Each turn makes and removes replicas as the map says, reconciles the groups that
the node leads with the map, and reports to the other nodes."""

from __future__ import annotations

import logging
import threading
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.cluster.faults import PASSING, STORE_ERRORS, Fault, unfit_nodes
from phantomdb.cluster.frames import ReplicaReport, Report
from phantomdb.cluster.groups import balancer, placement, reconciler
from phantomdb.cluster.groups import map as maps
from phantomdb.cluster.groups.folders import Folders, ReplicaRecord
from phantomdb.cluster.groups.log_truncation import LogTruncation
from phantomdb.cluster.groups.map import Group, GroupMap, serial_of
from phantomdb.cluster.groups.reconciler import RETRY_S
from phantomdb.cluster.groups.reports import KNOWN_S, Reports
from phantomdb.cluster.groups.splits import HELD_UP_S, Splits
from phantomdb.cluster.groups.stores import GroupStores, bytes_of
from phantomdb.cluster.groups.view import GroupState, View
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.members import node_of
from phantomdb.cluster.node import QUIET_S, Node, begin_group
from phantomdb.cluster.replica import ROOT, LocalReplica
from phantomdb.cluster.runtime.supervisor import Trigger, until_multiple
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import CorruptionError, FileMissing, NotLeader, PhantomError

if TYPE_CHECKING:
    from phantomdb.cluster.raft import Raft
    from phantomdb.cluster.store_checkpoints import IncomingCheckpoint
    from phantomdb.core.storage.store import Store

BUSY_S = 0.2  # between turns while something is under way
HURRY_S = 3.0  # after a new map with a split, whose rows wait for each turn
STAY_S = 3.0  # a leader keeps a group so long: its predecessor may be about to stop
REOPEN_S = 5.0  # between two attempts to open a store that has failed
log = logging.getLogger("phantomdb.cluster")


class GroupManager:
    """The replicas of groups on one node.

    Call open() before the node starts, and close() after it has stopped. In between a thread calls turn() whenever
    `is_due` or its pause is over. `zones` returns the zone of each node."""

    def __init__(self, node: Node, folders: Folders, zones: Callable[[], Mapping[int, str]]) -> None:
        self.node, self.folders, self._zones, self._now = node, folders, zones, node.host.now
        self.reports = Reports(node)
        self._stores = GroupStores(lambda: node.log.store, folders.file_system)
        self.log_truncation = LogTruncation()
        self.map = GroupMap()
        self.undecided: set[int] = set()  # groups led here whose replicas differ without a majority
        self.rebuilds = 0
        self._given_up: set[tuple[int, int]] = set()  # (group, replica)
        self._damaged: set[tuple[int, int]] = set()  # (group, replica)
        self._stored: bytes | None = None
        self._mutex = threading.Lock()  # guards changes of `map` and `_stored`
        self._announced = 0  # the newest version of the map that any node has named
        self._stays_until: dict[int, float] = {}  # by group: until when this node keeps the leadership
        self._leaving_since: dict[int, float] = {}  # by group: since when it has tried to give that up
        self.leave: Callable[[int, reconciler.Leave], object] = lambda *_: None  # see Drainer.leave()
        self.commit_map: Callable[[GroupMap], object] = lambda _: None  # see Transactions.write_map()
        self._missing: dict[int, ReplicaRecord] = {}  # replicas that the map names, and whose folders are gone
        self._faults: Mapping[int, Fault] = {}  # by node
        self._tried_at: dict[int, float] = {}  # by group: the last attempt to hand over
        self._ended: list[LocalReplica] = []  # replicas whose stores have failed, and are still open
        self._broken: dict[int, float] = {}  # by group: when its store last failed, or could not be opened
        self._bytes: dict[int, int] = {}
        self.problem = ""  # of the last turn
        self._root_changed_at = -inf  # when this node began or stopped leading the root
        self._counted: dict[int, tuple[float, int, float]] = {}  # by group: (when, requests, their rate before)
        self.is_due = Trigger(node.host)
        self.splits = Splits(node, folders, self.reports, self.is_due.set)
        self._hurry_until = -inf
        self.on_report: Callable[[Report], object] = lambda _report: None  # called in the loop
        node.on_report, node.on_failed = self._hear, self._note_failed
        node.watch(self._leadership_changed)

    def open(self) -> None:
        """Open the replicas that are in the node's folder. That needs neither the map nor the root's leader."""
        self.folders.remove_leftovers()
        for group, made in self.folders.present().items():
            self._open(group, made)

    def close(self) -> None:
        for replica in self._ended:
            replica.close()
        for replica in (*self.held(), *self._ended):
            replica.store.close()
        self._stores.close()

    # ---- for any thread --------------------------------------------------------------------------

    def refresh(self) -> GroupMap:
        """Read the map from this node's replica of the root, and return it. The field `map` may be slightly older."""
        with suppress(PhantomError):  # the root is being replaced
            data = maps.stored(self.node.log.store)
            if data != self._stored:
                found = maps.decode(data)
                with self._mutex:
                    if found.version > self.map.version:
                        self.map, self._stored = found, data
                        if any(group.is_splitting or group.is_new for group in found.groups):
                            self._hurry_until = self._now() + HURRY_S
                self.is_due.set()
        return self.map

    def change(self, changed: GroupMap) -> GroupMap:
        """Commit a map that was made from the newest one, and return the result. Only for the root's leader. Raises the
        errors of Transactions.write_map()."""
        self.commit_map(changed)
        return self.refresh()

    def give_up(self, replica: LocalReplica) -> None:
        """Remove a replica whose data is wrong, as if its disk were lost. The other replicas must be a majority."""
        self.rebuilds += 1
        self._given_up.add((replica.group, replica.raft.replica))
        self.is_due.set()

    def note_faults(self, faults: Mapping[int, Fault]) -> None:
        """Record the faults of all nodes, this one included."""
        if faults != self._faults:
            self._faults = faults
            self.node.note_unfit(unfit_nodes(faults))
            self.is_due.set()

    def note_error(self, replica: LocalReplica, error: Exception) -> bool:
        """Record that a replica's store could not read or write. Return whether another replica will lead in its place.

        A replica with damaged files is reported as lost, and votes until its group has removed it."""
        self.node.note_store_error(error)
        which = replica.group, replica.raft.replica
        if replica.group != ROOT and _is_damage_in(replica.store, error) and which not in self._damaged:
            self._log_failure(replica.group, error)
            self._damaged.add(which)
            self.is_due.set()
        return bool(reconciler.fit_followers(replica.raft))

    def _log_failure(self, group: int, error: Exception) -> None:
        log.error("cluster", extra={"facts": {"node": self.node.number, "group": group, "has_failed": str(error)}})

    def held(self) -> list[LocalReplica]:
        """Return this node's replicas, without that of the root."""
        return [replica for group, replica in self.node.replicas.items() if group != ROOT]

    def replica(self, group: int) -> LocalReplica | None:
        return self.node.replicas.get(group)

    def nodes(self, group: int) -> tuple[int, ...]:
        """Return the nodes on which the group's leader may be."""
        if group == ROOT:
            return self.node.raft.members.voting
        group_map = self.map.by_number.get(group) or self.refresh().by_number.get(group)
        return group_map.nodes if group_map else ()

    def leader(self, group: int) -> int:
        """Return the node that leads the group as far as this node knows, or 0."""
        replica = self.replica(group)
        if replica is not None and (replica.raft.leader or group == ROOT):
            return node_of(replica.raft.leader)
        report = self.reports.of_leaders().get(group)
        return node_of(report.replica) if report else 0

    def view(self) -> View:
        """Return what this node knows of all nodes and groups, for the balancer."""
        reports, recent = self.reports, self.reports.recent()
        # A new leader may have been cut off itself, so it first listens to all.
        led_s = self._now() - self._root_changed_at
        silent_s = {
            node: 0.0 if node in recent else min(reports.silent_s(node), led_s if led_s < KNOWN_S else inf)
            for node in self.node.raft.members.all
        }
        led = {}
        for group, leader in reports.of_leaders().items():
            assert leader.members is not None
            # The smallest replica has the least garbage, and stays the same when the leader changes.
            sizes = [
                report.bytes
                for voter in leader.members.voters
                if voter in leader.current and (report := reports.of_replica(group, voter)) and report.bytes
            ]
            led[group] = GroupState(leader.members, leader.current, min(sizes, default=0), leader.split)
        faulty = frozenset(node for node, fault in self._faults.items() if fault not in PASSING)
        return View(silent_s, self._zones(), led, faulty)

    # ---- in the loop -----------------------------------------------------------------------------

    def _hear(self, report: Report) -> None:
        self.reports.note(report)
        self.on_report(report)
        if report.map_version > self.map.version:
            self._announced = max(self._announced, report.map_version)
            self.is_due.set()

    def _note_failed(self, replica: LocalReplica) -> None:
        self._ended.append(replica)
        self.is_due.set()

    def _leadership_changed(self, replica: LocalReplica) -> None:
        if replica.group != ROOT:
            self._stays_until[replica.group] = self._now() + STAY_S
            self.node.post(self._report)
        else:
            self._root_changed_at = self._now()
        self.is_due.set()

    def _take_step(self, group: Group, raft: Raft, now: float) -> bool:
        """Take the next step that brings a group's members and leader in line with the map.

        Return whether that step ends this node's term. Such a step is only scheduled here, because it must wait for
        open transactions."""
        change = reconciler.next_members(group, raft)
        loses_vote = change is not None and raft.replica not in change[0]
        if change and not loses_vote:
            raft.change(*change, now)
        if raft.is_fit(raft.replica):
            may_leave = self.map.phase == "founding" or now > self._stays_until.get(group.number, 0)
        else:
            may_leave = now > self._tried_at.get(group.number, -inf) + RETRY_S
        if is_leaving := loses_vote or (may_leave and self._successor(group, raft) != 0):
            self.leave(group.number, partial(self._end_term, group.number))
        return is_leaving

    def _successor(self, group: Group, raft: Raft) -> int:
        return reconciler.successor(group, raft, Counter(map(self.leader, self.map.by_number)))

    def _end_term(self, number: int, raft: Raft, now: float) -> bool:
        """Begin to give up the leadership of a group, if the current map still asks for that. Return whether the change
        has begun."""
        group = self.map.by_number.get(number)
        self._leaving_since.pop(number, None)
        change = reconciler.next_members(group, raft) if group else None
        if change and raft.replica not in change[0]:
            raft.change(*change, now)
        elif successor := self._successor(group, raft) if group else reconciler.fit_successor(raft):
            raft.transfer(successor, now)
            self._tried_at[number] = now
            self._stays_until[number] = now + 4 * STAY_S  # commits wait during each attempt
        else:
            return False
        return True

    def _let_root_be_quiet(self) -> None:
        """Let the root slow down its heartbeats: to those of a group while it commits nothing, and further while it is
        idle. The first call after a pause then waits for a round trip, as most calls to sharded tables do anyway."""
        self.node.raft.settings = replace(self.node.quiet_settings, announce_s=self.node.settings.heartbeat_s)

    def _report(self) -> None:
        held = {replica.group: replica for replica in self.held()}
        replicas = [self._report_of(replica) for replica in held.values()]
        lost = self._missing | {group: made for group, made in self.folders.made.items() if group in self._broken}
        replicas += [
            ReplicaReport(group, made.replica, is_lost=True) for group, made in lost.items() if group not in held
        ]
        report = Report(self.node.number, self.map.version, tuple(replicas), self._bytes.get(ROOT, 0), self.problem)
        self.reports.note(report)
        self.node.transport.send_report(report)

    def _report_of(self, replica: LocalReplica) -> ReplicaReport:
        raft, now = replica.raft, self._now()
        counted, requests, rate = self._counted.get(replica.group) or (now - QUIET_S, replica.requests, 0.0)
        if now - counted >= QUIET_S / 2:
            rate = max(0, replica.requests - requests) / (now - counted)
            self._counted[replica.group] = now, replica.requests, rate
        return ReplicaReport(
            replica.group,
            raft.replica,
            (replica.group, raft.replica) in self._damaged,
            raft.term,
            self._bytes.get(replica.group, 0),
            replica.requests,
            rate,
            differs=replica.group in self.undecided,
            members=raft.term_index.members_at(raft.committed) if replica.is_leading else None,
            current=reconciler.current(raft),
            copying=replica.copying.progress,
            split=self.splits.reported(replica.group),
            is_split_held_up=self.splits.is_held_up(replica.group),
            is_hand_over_held_up=now > self._leaving_since.get(replica.group, inf) + HELD_UP_S,
        )

    # ---- in a thread -----------------------------------------------------------------------------

    def turn(self) -> float:
        """Do all that is due for each group, and return the pause before the next turn."""
        is_busy = self._turn()
        if self._now() < self._hurry_until and self._awaits_split():
            self.is_due.set()
        return BUSY_S if is_busy else until_multiple(self._now(), QUIET_S)  # with the heartbeats of quiet groups

    @property
    def retry_s(self) -> float:
        """The least pause after a turn that had a `problem`."""
        return BUSY_S if self._is_leaving() else QUIET_S

    def _awaits_split(self) -> bool:
        """Return whether a split is under way, or another node has announced a newer map."""
        is_splitting = any(group.is_splitting or group.is_new for group in self.map.groups)
        return is_splitting or self._announced > self.map.version

    def _turn(self) -> bool:
        """Return whether a change is still under way."""
        group_map, problem = self.refresh(), ""
        self._close_ended()
        self.node.prefer_followers(placement.even_followers(group_map.groups, self.leader(ROOT)))
        for group in group_map.groups:
            try:
                self._reconcile(group)
                self._hold(group)
                self.splits.turn(group_map, group)
            except (ChangeRefused, LogFull, NotLeader, TimeoutError):  # the next turn tries again
                pass
            except (OSError, PhantomError) as error:  # a full disk, say
                log.warning("cluster", extra={"facts": {"group": group.number, "cannot_be_held": str(error)}})
                problem = str(error)
                if isinstance(error, STORE_ERRORS):
                    self.node.note_store_error(error)
        self.problem = problem
        self._leave_unmapped(group_map)
        if group_map.groups and not self.node.raft.settings.quiet_s:
            self.node.post(self._let_root_be_quiet)
        if group_map.groups or self.held():
            self._look_after_stores()
            self.log_truncation.look(self.node.replicas.values(), self._now())
            self.node.post(self._report)
        return (
            self._announced > group_map.version
            or self._is_leaving()
            or (bool(group_map.groups) and group_map.phase == "founding")
            or any(replica.raft.members.learners for replica in self.held())
            or any(group.leaving or group.is_splitting or group.is_new for group in group_map.groups)
        )

    def _leave_unmapped(self, group_map: GroupMap) -> None:
        """While this node is unfit, hand over the groups that its map lacks. A node that has not reached the root's
        leader since its start may have an old map, or none."""
        for replica in self.held() if self._is_leaving() else ():
            number = replica.group
            is_due = replica.is_leading and self._now() > self._tried_at.get(number, -inf) + RETRY_S
            if is_due and number not in group_map.by_number:
                self.leave(number, partial(self._end_term, number))

    def _is_leaving(self) -> bool:
        """Return whether this node has a fault, and still leads a group that another node could lead."""
        return self.node.number in self.node.unfit and any(reconciler.fit_followers(one.raft) for one in self.held())

    def _open(self, group: int, made: ReplicaRecord) -> None:
        try:
            store = self._stores.open(self.folders.path(group, made.replica))
        except STORE_ERRORS as error:
            if group not in self._broken:
                self._log_failure(group, error)
            self._broken[group] = self._now()
            self.node.note_store_error(error)
        else:
            self._broken.pop(group, None)
            self._run(group, made, store)

    def _close_ended(self) -> None:
        while self._ended:
            replica = self._ended.pop()
            assert replica.failure is not None
            self._log_failure(replica.group, replica.failure)
            self._broken[replica.group] = self._now()
            self.node.remove(replica)
            replica.store.close()

    def _is_replaced(self, group: Group, replica: int) -> bool:
        """Return whether the group has committed a successor for the replica on this same node. A node runs one replica
        of a group, so the old replica has to make way."""
        if replica not in group.leaving:
            return False
        leader = self.reports.of_leaders().get(group.number)
        members = leader.members.all if leader and leader.members else ()
        return any(
            other > replica and node_of(other) == self.node.number and other in members for other in group.replicas
        )

    def _repair_broken(self, group: Group, made: ReplicaRecord) -> None:
        """Remove or reopen a replica whose store has failed.

        The replica is reported as lost, since nobody knows what its disk has kept. Its folder stays until the group has
        committed without it. If other replicas have failed too, the store is opened again, as after a restart."""
        is_dropped = made.replica not in group.replicas + group.leaving and group.serial >= serial_of(made.replica)
        if is_dropped or self._is_replaced(group, made.replica):
            self._remove_folder(group.number, made.replica)
            del self._broken[group.number]
        elif not self.leader(group.number) and self._now() > self._broken[group.number] + REOPEN_S:
            self._open(group.number, made)

    def _remove_folder(self, group: int, replica: int) -> None:
        self.folders.remove(group, replica)
        self.rebuilds += group in self._broken or (group, replica) in self._damaged
        log.info("cluster", extra={"facts": {"node": self.node.number, "group": group, "is": "removed"}})

    def _hold(self, group: Group) -> None:
        """Remove the replica that the group no longer has, and make the one that it should have here."""
        replica, made = self.replica(group.number), self.folders.made.get(group.number)
        if self._ended:  # a store has just failed; the next turn closes it first
            return
        if made is not None and group.number in self._broken:
            self._repair_broken(group, made)
            return
        if replica is not None:
            number = replica.raft.replica
            is_map_old = group.serial < serial_of(max(number, replica.raft.members.newest_id))
            if (group.number, number) in self._given_up or self._is_replaced(group, number):
                if replica.raft.leading:  # hand over first: the others would wait for a leader whose node answers
                    replica.call(lambda raft, now: raft.transfer(0, now))
                    return
            elif not replica.raft.is_gone and (is_map_old or number in group.replicas + group.leaving):
                return
            self.node.remove(replica)
            replica.store.close()
            self._remove_folder(group.number, number)
        wanted = max((number for number in group.replicas if node_of(number) == self.node.number), default=0)
        if wanted > (made.replica if made else 0):
            if not self.splits.must_wait(group, wanted):
                self._make(group, ReplicaRecord(wanted, group.hash_slot_count))
        elif wanted:  # also an earlier one than the last: the map returns to it when its replacement is given up
            self._missing = self._missing | {group.number: ReplicaRecord(wanted, group.hash_slot_count)}

    def _make(self, group: Group, made: ReplicaRecord) -> None:
        path = self.folders.prepare(group.number, made.replica)
        is_founder = made.replica in group.founders and (not group.split_at or self.splits.copy(group, path))
        store = self._stores.open(path, create=True)
        try:
            if is_founder:
                begin_group(StoreLog(store), *group.founders)
            self.folders.note(group.number, made)
        except BaseException:
            store.close()
            raise
        self.folders.remove_leftovers()
        self._run(group.number, made, store)

    def _run(self, group: int, made: ReplicaRecord, store: Store) -> None:
        def reopen(arrival: IncomingCheckpoint) -> Store:
            nonlocal store
            store.close()
            arrival.install(store)
            store = self._stores.open(store.directory)
            self.is_due.set()
            log.info(
                "cluster",
                extra={
                    "facts": {"node": self.node.number, "group": group, "is": "up to date by another node's tables"}
                },
            )
            return store

        self.node.add(group, made.replica, StoreLog(store), reopen)

    def _reconcile(self, group: Group) -> None:
        replica = self.replica(group.number)
        is_leaving = False
        should_lead = group.leader == self.node.number and group.leader not in self.node.unfit
        if (
            replica is not None
            and replica.is_leading
            and not (should_lead and reconciler.is_stable(group, replica.raft.members))
        ):
            is_leaving = replica.call(partial(self._take_step, group))
        if is_leaving:
            self._leaving_since.setdefault(group.number, self._now())
        else:
            self._leaving_since.pop(group.number, None)

    def _look_after_stores(self) -> None:
        """Measure the stores, and divide the node's memory among them."""
        stores = {group: replica.store for group, replica in self.node.replicas.items()}
        for group, store in stores.items():
            with suppress(PhantomError):  # it is being replaced
                self._bytes[group] = bytes_of(store)
        self._stores.divide(
            {store: self.splits.hash_slot_count(group) for group, store in stores.items() if group != ROOT},
            {store: self._bytes.get(group, 0) for group, store in stores.items()},
        )

    def next_map(self) -> GroupMap | None:
        """Return the next change of the map, at the root's leader: a repair if one is needed, or else a step of the
        balancer."""
        group_map, raft, lost, view = self.refresh(), self.node.raft, self.reports.lost(), self.view()
        members = {group: led.members for group, led in view.led.items()}
        repaired = placement.repaired(
            group_map,
            members,
            lambda group, replica: raft.has_removed(node_of(replica)) or (group, replica) in lost,
            [node for node in view.silent_s if view.answers(node) and node not in view.faulty],
            view.zones,
        )
        repaired = replace(
            placement.with_splits(repaired, view.led),
            draining=tuple(node for node in group_map.draining if not raft.has_removed(node)),
        )
        if repaired != group_map:
            return repaired
        if (step := balancer.next_step(group_map, view)) is None:
            return None
        for group in {*step.after.groups} - {*group_map.groups}:
            facts = (
                {"is": "being split"}
                if step.reason == "split"
                else {"goes_to": [*map(node_of, group.replicas)], "leader": group.leader, "reason": step.reason}
            )
            log.info("cluster", extra={"facts": {"group": group.number, **facts}})
        return step.after


def _is_damage_in(store: Store, error: Exception) -> bool:
    """Return whether the error is about a file of this store. A commit in a group also reads the root, and damage there
    is no reason to give up the group's replica."""
    return isinstance(error, CorruptionError | FileMissing) and (error.path or "").startswith(store.directory)
