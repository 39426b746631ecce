"""A node's health: it looks for its own fault, tells the others, and gives up what it leads while it has one.

    disks, links, clock, a signal ---> its fault --> gossip --> every node's `unfit`
                                           |                        '--> no leadership and no new replica for them
                                           '--> its groups go (groups/manager.py), and then the root

The same step keeps the process and the root's engine on the cluster's time.
"""

from __future__ import annotations

import logging
from math import inf
from typing import TYPE_CHECKING

from phantomdb.cluster.control.condition import WRONG_CLOCK_S
from phantomdb.cluster.faults import OF_DISKS, REASONS
from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.members import node_of
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.runtime.supervisor import Supervisor, Trigger, until_multiple
from phantomdb.cluster.transactions.draining import LONGEST_DRAIN_S, PATIENCE_S
from phantomdb.core.errors import CorruptionError, DiskFull
from phantomdb.core.storage.timestamps import LOGICAL_BITS

if TYPE_CHECKING:
    from phantomdb.cluster.control.gossip import Gossip
    from phantomdb.cluster.control.handover import Handover
    from phantomdb.cluster.faults import Fault
    from phantomdb.cluster.groups.manager import GroupManager
    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.raft import Raft
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.transactions.agent import Agent
    from phantomdb.core.storage.store import Store

LOOK_S, HURRIED_LOOK_S = 0.5, 0.1  # the second while it waits for the clocks of others, or for its groups to go
HOLD_S = 5.0  # a fault of a disk lasts so long after its last sign, or leaders would go back and forth
RECENT_S = 2 * LOOK_S  # so that the next look finds an error of a store
HANGS_S = 15.0  # a sync that takes longer is a fault
NEARLY_FULL_PATIENCE_S = 5.0  # for open transactions, while writes still succeed
UNREAD_S = 3.0  # a node that has had a leader for so long, but no clocks of a majority, goes by those that it has
LAST_TRY_S = 2.5  # for the hand-overs that begin at the deadline of a stop
log = logging.getLogger("phantomdb.server")


class Health:
    """Finds this node's fault, and acts on it. watch() and leave_root() are steps for the supervisor. Any thread may
    read the properties."""

    def __init__(
        self,
        identity: Identity,
        groups: GroupManager,
        gossip: Gossip,
        agent: Agent,
        handover: Handover,
        supervisor: Supervisor,
    ) -> None:
        self._host, self._now, self._tasks, self._supervisor = (
            groups.node.host,
            agent.tasks.now,
            agent.tasks,
            supervisor,
        )
        self._identity, self._groups, self._node, self._gossip = identity, groups, groups.node, gossip
        self._conditions, self._draining, self._handover = gossip.conditions, agent.draining, handover
        self._grants, self._contact = agent.grants, gossip.conditions.contact
        self.time = gossip.conditions.time
        self.detail = ""  # of the fault, for people
        self._disk: tuple[Fault, str, float] | None = None  # its last fault, the detail, and until when it holds
        self._stop_by: float | None = None
        self._led_since = inf  # since when it has known a leader
        self.is_due, self.root_is_due = Trigger(self._host), Trigger(self._host)
        self._node.on_store_error = gossip.on_news = self.is_due.set

    @property
    def fault(self) -> Fault | None:
        return self._conditions.fault

    @property
    def reason(self) -> str:
        """The fault in words; empty if there is none."""
        fault, detail = self.fault, self.detail
        return "" if fault is None else REASONS[fault] + (detail and f" ({detail})")

    @property
    def sends_clients_away(self) -> str:
        """Why a load balancer should leave it out; empty if it should not. A wrong clock is no reason, since it goes by
        the cluster's time. Nor is a bad disk if no other node is better: reads go on then."""
        node, fault = self._node, self.fault
        if fault == "stopping" or (fault in OF_DISKS and not node.connected <= node.unfit):
            return REASONS[fault]
        # Requests by HTTP go to the leader's own port, and so take no detour.
        return "its link to the cluster's leader is cut" if node.raft.leader in node.transport.routes.detours else ""

    @property
    def is_stuck(self) -> bool:
        """Whether its disk keeps it from getting the root's commits, so that it cannot answer clients."""
        root = self._node.root
        return self.fault in OF_DISKS and not root.raft.leading and root.is_held_back

    @property
    def takes_no_newcomers(self) -> bool:
        """Whether it is about to stop, and another node leads the root: a transaction that began here would be lost."""
        return self.fault == "stopping" and self._node.raft.leader not in (0, self._node.number)

    async def leave(self, deadline: float) -> None:
        """For a planned stop: return once this node leads nothing that another could lead. Transactions that are still
        open at the deadline are lost. The node leads nothing from now on, if others can."""
        self._stop_by = deadline
        self.is_due.set()
        while not self._supervisor.is_stopped and self._now() < deadline + LAST_TRY_S:
            await self._tasks.sleep(HURRIED_LOOK_S)
            if self.fault == "stopping" and not any(map(_can_leave, self._node.replicas.values())):
                break
        until = min(deadline, self._now() + LONGEST_DRAIN_S)  # for the short transactions of its own clients
        while self._node.raft.leading is None and self._now() < until and await self._handover.open_here():
            await self._tasks.sleep(HURRIED_LOOK_S)

    # ---------------------------------------------------------------- looking

    async def watch(self) -> float:
        await self._supervisor.blocking(self.look)
        unread = self.time.unread(self._gossip.others())
        self._gossip.exchange_with(unread)
        return until_multiple(self._now(), HURRIED_LOOK_S if unread else LOOK_S)

    def look(self) -> None:
        now = self._now()
        self._keep_time(now)
        self._contact.update(now, self._can_get_grants(), self._conditions.contacts())
        fault, self.detail = self._find_fault(now)
        if fault != self.fault:
            self._conditions.fault = fault
            self._draining.deadline = None
            self._gossip.announce()
            facts = {"node": self._node.number, "fault": fault, "is": self.reason or "fit again"}
            level = logging.INFO if fault in (None, "stopping", "copying") else logging.WARNING
            log.log(level, "cluster", extra={"facts": facts})
        if (deadline := self._deadline(now)) is not None:
            self._draining.deadline = min(deadline, self._draining.deadline or inf)
        self._groups.note_faults(self._conditions.faults())
        self._keep_reserves()
        if fault is not None and self._node.raft.leading:
            self.root_is_due.set()

    def _keep_reserves(self) -> None:
        """Has a replica refuse writes that add data if they would use up the reserves that its commits depend on: those
        of a majority, or this node's while no other can lead. Followers store whatever their leader has taken."""
        replicas = [replica for replica in list(self._node.replicas.values()) if not replica.is_installing]
        is_full = any(replica.store.is_disk_full for replica in replicas)
        if is_full != self._conditions.is_full:
            self._conditions.is_full = is_full
            self._gossip.announce()
        full = self._conditions.full()
        with_room = {self._node.number, *self._node.connected} - full
        for replica in replicas:
            voters = replica.raft.members.voters
            lacks_majority = 2 * sum(node_of(voter) in with_room for voter in voters) <= len(voters)
            is_stuck = is_full and not _can_leave(replica)
            replica.store.control.set_disk_full(bool(full) and (lacks_majority or is_stuck))

    def _keep_time(self, now: float) -> None:
        node = self._node
        self._led_since = min(self._led_since, now) if node.raft.leader else inf
        newest_commit_ns = (node.log.last >> LOGICAL_BITS) * 1_000_000
        self.time.update(node.raft.members, newest_commit_ns, is_overdue=now > self._led_since + UNREAD_S)
        self.apply_time(node.log.store)

    def apply_time(self, root: Store) -> None:
        """Have the root's store and the process go by the cluster's time."""
        self._host.follow_time(root, self.time.epoch_ns)

    def _find_fault(self, now: float) -> tuple[Fault | None, str]:
        root = self._node.root
        if found := self._look_at_disks(now):
            self._disk = *found, now + HOLD_S
        if self._stop_by is not None:
            return "stopping", ""
        if self._disk is not None and now < self._disk[2]:
            return self._disk[0], self._disk[1]
        if self._identity.differs:
            return "differs", ""
        if abs(ahead_s := self.time.ahead_s) >= WRONG_CLOCK_S and not self._is_cut_off():
            return "clock", f"{abs(ahead_s):,.0f} s {'ahead' if ahead_s > 0 else 'behind'}"
        if root.raft.is_recovering or root.is_held_back:
            return "copying", ""
        return "cut_off" if self._is_cut_off() else None, ""

    def _can_get_grants(self) -> bool:
        """Whether the root's leader is connected both ways, and its entries arrive. This asks for no grant, which would
        keep an idle cluster awake."""
        node = self._node
        return node.raft.leader in (node.number, *node.connected) and not self._grants.is_lagging

    def _is_cut_off(self) -> bool:
        """Only groups suffer from a node that is cut off, and an election of this node to lead the root ends that."""
        return self._contact.is_cut_off and bool(self._groups.held()) and not self._node.raft.leading

    def _look_at_disks(self, now: float) -> tuple[Fault, str] | None:
        replicas = list(self._node.replicas.values())
        directories = [replica.store.directory for replica in replicas if not replica.is_installing]
        free = []
        for directory in directories:  # a group may lie on a disk of its own
            try:
                free.append(self._host.free_bytes(directory))
            except FileNotFoundError:  # the replica has just been removed
                continue
            except OSError as error:
                return "disk_fails", str(error)
        self._conditions.free_bytes = min(free, default=self._conditions.free_bytes)
        for replica in replicas:
            if isinstance(error_of_store := replica.store.background.error, OSError | CorruptionError):
                self._groups.note_error(replica, error_of_store)
        if (failure := self._node.store_error(RECENT_S)) is not None:
            return "disk_full" if isinstance(failure, DiskFull) else "disk_fails", str(failure)
        is_low = any(replica.store.background.reserve.is_low for replica in replicas)
        if is_low or self._conditions.free_bytes < self._conditions.reserve_bytes:
            return "disk_full", f"{self._conditions.free_bytes >> 20} MiB are free"
        if any(now > replica.syncs.began + HANGS_S for replica in replicas):
            return "disk_fails", f"a sync takes more than {HANGS_S:g} s"
        return None

    def _deadline(self, now: float) -> float | None:
        """When hand-overs stop waiting for open transactions; None: each has its usual patience."""
        if self.fault == "differs" or self._is_cut_off() or self._node.store_error(HOLD_S) is not None:
            return now
        if self.fault == "stopping":
            return self._stop_by
        if self.fault == "disk_full":
            return now + NEARLY_FULL_PATIENCE_S
        return None if self.fault in (None, "clock") else now

    # ---------------------------------------------------------------- the root

    async def leave_root(self) -> float:
        """Hand the root over if this node has a fault. Its groups go first: a transaction that waited for one of them
        would hold up the root's hand-over."""
        usual = self._now() + PATIENCE_S
        while self._is_root_due() and any(map(_can_leave, self._groups.held())):
            if self._now() >= (self._draining.deadline or usual):
                break
            await self._tasks.sleep(HURRIED_LOOK_S)
        if self._is_root_due() and reconciler.fit_successor(self._node.raft):  # all of them may lag
            await self._draining.leave(ROOT, self._transfer_root, self._handover.hold_back)
            await self._tasks.sleep(reconciler.RETRY_S)
        return PATIENCE_S  # each look that finds a fault ends this pause

    def _transfer_root(self, raft: Raft, now: float) -> bool:
        if not (successor := self._is_root_due() and reconciler.fit_successor(raft)):
            return False
        raft.transfer(successor, now)
        facts = {"node": self._node.number, "lets_lead": successor, "reason": self.reason}
        log.log(logging.INFO if self._stop_by else logging.WARNING, "cluster", extra={"facts": facts})
        return True

    def _is_root_due(self) -> bool:
        return self._node.number in self._node.unfit and _can_leave(self._node.root) and not self._supervisor.is_stopped


def _can_leave(replica: LocalReplica) -> bool:
    return bool(reconciler.fit_followers(replica.raft))
