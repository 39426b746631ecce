"""A simulated node: the real Node with its groups, transactions, locks and control, on a disk that can lose power.

It stands in for the server around them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from phantomdb.cluster.control.controller import Controller
from phantomdb.cluster.control.server import Open, Side
from phantomdb.cluster.groups.folders import Folders
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.groups.splits import Splits
from phantomdb.cluster.identity import Identity
from phantomdb.cluster.locks.remote import LockClient
from phantomdb.cluster.locks.sessions import Sessions
from phantomdb.cluster.locks.strong import WeakLockCollector
from phantomdb.cluster.node import Node, begin_group
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ROOT, LocalReplica
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.transactions.service import Transactions
from phantomdb.cluster.transactions.timestamp_grants import CATCH_UP_S
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.memory_disk import CrashMode, MemoryFileSystem
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.sharding.splits import Split
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.term import Term
from tests.simulator.invariants import Violation
from tests.simulator.transactions.host import SimulatedHost, SimulatedMachine, SimulatedTransport, Wires
from tests.simulator.world import World

LARGE_BYTES = 1000  # of a value for the value log; above that of any prepared part without such values
CRASH_MODES: tuple[CrashMode, ...] = ("lost", "kept", "torn")
FOLDER = "/node"
SEGMENT_BYTES = 64 << 10


class Surroundings(Wires, Protocol):
    """The cluster around a node (cluster.py)."""

    world: World
    settings: Settings
    sync_s: float
    detour_s: float
    padding: int  # of some values, which then go to the value log
    log_kept_bytes: int

    def observe(self, replica: LocalReplica, has_new_store: bool) -> None: ...
    def exchange(self, source: int, target: int, own: Side) -> Side: ...


class SimulatedNode(SimulatedMachine):
    """Implements Server. `founders` are the root's first voters; a node that joins has none."""

    reserve_bytes = 1 << 20
    app_version = ""

    def __init__(self, cluster: Surroundings, identity: Identity, founders: tuple[int, ...]) -> None:
        super().__init__(cluster.world, identity.replica, cluster.sync_s)
        self.cluster, self.number, self._founders = cluster, identity.replica, founders
        self.disk = MemoryFileSystem()
        self.save(identity)

    def start(self) -> None:
        self._begin_life()
        with self.entered():
            self._start()

    def _start(self) -> None:
        self.identity = msgspec.json.decode(self._identity_file, type=Identity)
        self.sessions: dict[int, float] = {}  # the transactions that run here, with their beginnings
        self.clients = 0  # these, and those that wait to begin
        self._stores: dict[LocalReplica, Store] = {}  # as of the last pass
        log = StoreLog(self._open_root())
        if self._founders and not log.sections()[-1].members.voters:
            begin_group(log, *self._founders)
        self.host, self.transport = SimulatedHost(self, self.cluster), SimulatedTransport(self.cluster)
        self.node = node = Node(self.number, log, self.transport, self.host, self._replace, self.cluster.settings)
        self.transport.routes.patience_s = self.cluster.detour_s
        self.manager = manager = GroupManager(node, _Folders(FOLDER, "", self.disk), self.identity.zones)
        manager.splits = _Splits(node, manager.folders, manager.reports, manager.is_due.set)
        self.transactions = _Transactions(manager)
        self.agent = self.transactions.agent
        self.control = Controller(self.identity, manager, self.transactions, self)
        self._following = LockClient(self.transactions, node.root)
        WeakLockCollector(self.transactions, Sessions(node, self.transactions, self._following, lambda: None))
        self.control.open()
        node.start()

    def _open_root(self) -> Store:
        options = Options(
            file_system=self.disk,
            replicated=True,
            partitions=1,
            retention_s=0,
            memtable_bytes=1 << 20,
            block_cache_bytes=8 << 20,
            log_segment_bytes=SEGMENT_BYTES,
            log_kept_bytes=self.cluster.log_kept_bytes,
            value_threshold_bytes=LARGE_BYTES,
            compaction_threads=1,
        )
        return Store(FOLDER, options)

    def _replace(self, arrival: IncomingCheckpoint) -> Store:
        before = self.node.log.store
        before.close()
        arrival.install(before)
        store = self._open_root()
        self.control.health.apply_time(store)
        return store

    def after_pass(self) -> None:
        for replica in self.replicas.values():
            self.cluster.observe(replica, self._stores.get(replica, replica.store) is not replica.store)
            self._stores[replica] = replica.store

    def crash(self) -> None:
        random = self.world.random
        image = self.disk.crash_image(random.choice(CRASH_MODES), random.getrandbits(30))
        self.close()
        self.disk = image

    def close(self) -> None:
        if self.is_up:
            super().crash()
            self.control.stop()
            self.node.stop()
            self.transactions.close()
            self.manager.close()
            self.node.log.store.abandon()

    def receive(self, frame: bytes) -> None:
        if self.is_up:
            self._run(self.life, self._receive, (frame,))

    def _receive(self, frame: bytes) -> None:
        self.transport.arrived.append(frame)
        self.host.run_pass()

    # ---- for sessions ----------------------------------------------------------------------------

    @property
    def replicas(self) -> dict[int, LocalReplica]:
        return self.node.replicas

    async def is_ready(self) -> bool:
        """What /ready answers."""
        health = self.control.health
        try:
            await self.agent.grants.take()
        except NotLeader:
            return False
        return health.time.epoch_ns is not None and not health.sends_clients_away

    def admit(self) -> Term:
        """In a client's thread: return the term in which its next statement runs, as a server finds it. Raises
        NotLeader."""
        if not ((term := self.node.log.store.term).leads and self.transactions.is_current()):
            term = self._following.term()
            self.transactions.catch_up(CATCH_UP_S)
        if term.is_over:
            raise NotLeader
        return term

    def groups(self) -> Sequence[int]:
        """By this node's map, which a split outdates."""
        return list(self._map().by_number)

    def owner(self, hash_slot: int) -> int:
        """The group that has it by this node's map; ROOT for ROOT."""
        return max((group for group in self._map().by_number if group <= hash_slot), default=ROOT)

    def _map(self) -> GroupMap:
        return self.manager.map if self.manager.map.groups else self.manager.refresh()

    # ---- Server ----------------------------------------------------------------------------------

    def exchange(self, address: str, own: Side, _was_member: bool) -> Side:
        return self.cluster.exchange(self.number, int(address), own)

    def save(self, identity: Identity) -> None:
        self._identity_file = msgspec.json.encode(identity)

    def client_keys(self) -> tuple[int, bytes]:
        return 0, b""

    def adopt_client_keys(self, node: int, changed_ns: int, data: bytes) -> None:
        pass

    def open_work(self) -> list[Open]:
        return [*self.sessions.items()]

    def fail(self, error: BaseException) -> None:
        """The caller may be a task, which would keep the error to itself."""

        def violate() -> None:
            raise Violation(f"errors: node {self.number} has failed with {error!r}") from error

        self.world.after(0, violate)

    def fail_as_outdated(self, other: str) -> None:
        self.fail(Violation(f"node {other} has commits that it lacks"))


class _Transactions(Transactions):
    def is_current(self) -> bool:
        """The engine would hold the lease against the real clock."""
        return self._node.raft.lease_until > self._node.host.now() and self.agent.oracle.is_running


class _Folders(Folders):
    def _delete(self, path: str) -> None:
        """A disk in memory removes no folders."""
        if self._files.exists(path):
            self._files.rename(path, f"/deleted-{len(self._files.list_dir('/'))}")


class _Splits(Splits):
    """Puts off the steps that would wait for a majority of a replica's newest entries, or for a checkpoint that
    does, as the manager's turn is one event."""

    def turn(self, group_map: GroupMap, group: Group) -> None:
        replica = self._node.replicas.get(group.number)
        if replica is None or not replica.store.background.is_cutting:
            super().turn(group_map, group)

    def must_wait(self, group: Group, number: int) -> bool:
        parent = self._node.replicas.get(group.parent) if group.split_at else None
        is_busy = parent is not None and (parent.visible < parent.log.last or parent.store.background.is_cutting)
        return super().must_wait(group, number) or is_busy

    def _finish(self, group_map: GroupMap, group: Group, replica: LocalReplica, split: Split) -> None:
        if split.is_handing_over or replica.visible >= replica.log.last:
            super()._finish(group_map, group, replica, split)
