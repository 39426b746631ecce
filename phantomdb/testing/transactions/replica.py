"""A simulated node's replica of the root or of a group: Raft over a real store, whose disk can lose power."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from phantomdb.cluster.frames import HASH_SLOT_COUNT
from phantomdb.cluster.groups.map import Group
from phantomdb.cluster.groups.stores import GroupStore
from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import AnyMessage
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.raft_state import Settings
from phantomdb.cluster.replica import ANSWER_S, ROOT
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.options import Options
from phantomdb.core.storage.memory_disk import CrashMode, MemoryFileSystem
from phantomdb.core.storage.sharding.splits import copy_hash_slots
from phantomdb.core.storage.store import LocalStore
from phantomdb.testing.process import Process

LARGE_BYTES = 1000  # of a value for the value log; above that of any prepared part without such values
CRASH_MODES: tuple[CrashMode, ...] = ("lost", "kept", "torn")


class SimulatedReplica:
    """Does what LocalReplica does, in simulated time. Its log keeps all entries, so it needs no checkpoints."""

    def __init__(
        self,
        process: Process,
        group: int,
        nodes: tuple[int, ...],
        synced: Callable[[], None],
        disk: MemoryFileSystem | None = None,
    ) -> None:
        self._process, self.group, self._synced = process, group, synced
        self._disk = disk or MemoryFileSystem()
        self._open()
        first = max(3, self.log.last + 1)
        self.log.append_mark(Section(first, 0, Members(nodes, newest_id=max(nodes)), first))
        self.log.sync()
        self.requests = self.visible = 0
        self.is_leading = self.is_due = self.is_installing = False

    def _open(self) -> None:
        self.log = StoreLog(
            (LocalStore if self.group == ROOT else GroupStore)(
                f"/{self.group}",
                Options(
                    file_system=self._disk,
                    replicated=True,
                    partitions=1 if self.group == ROOT else HASH_SLOT_COUNT,
                    retention_s=0,
                    memtable_bytes=1 << 20,
                    block_cache_bytes=1 << 20,
                    log_segment_bytes=64 << 10,
                    value_threshold_bytes=LARGE_BYTES,
                ),
            )
        )

    @property
    def store(self) -> LocalStore:
        return self.log.store

    @property
    def is_stable(self) -> bool:
        """Whether a copy of its tables needs no majority, for which a simulation could not wait."""
        return self.visible >= self.log.last

    def split_off(self, group: Group) -> SimulatedReplica:
        """The new replica has a disk of its own, with what a power loss would leave of its folder."""
        copy_hash_slots(self.store, f"/{group.number}", group.first_hash_slots, group.split_at)
        return SimulatedReplica(
            self._process, group.number, group.founders, self._synced, self._disk.crash_image("lost")
        )

    def start(self, settings: Settings) -> None:
        settings = replace(settings, is_thrifty=self.group != ROOT, announce_s=settings.heartbeat_s / 2)
        self.raft = Raft(self._process.replica, self.log, self._process.now(), settings)
        self.visible = 0
        self.is_leading = self._is_syncing = False
        self.is_due = True
        self._reads: dict[int, tuple[float, Callable[[bool], object]]] = {}
        self._read_number = self._process.world.random.getrandbits(60)

    def crash(self) -> None:
        random = self._process.world.random
        image = self._disk.crash_image(random.choice(CRASH_MODES), random.getrandbits(30))
        self.close()
        self._disk = image
        self._open()

    def close(self) -> None:
        self.store.abandon()

    def confirm(self, confirmed: Callable[[bool], object]) -> None:
        """Only a leader is asked."""
        now = self._process.now()
        self._read_number += 1
        self._reads[self._read_number] = now + ANSWER_S, confirmed
        self.raft.read(self._read_number, now)
        self.is_due = True

    def tick(self, connected: set[int]) -> None:
        raft, now = self.raft, self._process.now()
        for other in raft.members.all:
            if other not in connected:
                raft.lost(other, now)
        raft.tick(now)
        self.is_due = True
        for number in [number for number, (deadline, _) in self._reads.items() if deadline < now]:
            self._reads.pop(number)[1](False)

    def turn(self) -> list[AnyMessage]:
        raft, log, process = self.raft, self.log, self._process
        self.is_due = False
        turn = raft.turn(process.now())
        if turn.committed > self.visible:
            log.commit(turn.committed)
            self.visible = turn.committed
        self.is_leading = raft.leading is not None and self.visible >= raft.leading.first
        for number, index in turn.reads:
            if read := self._reads.pop(number, None):
                read[1](index is not None and index <= self.visible)
        if log.written > log.synced and not self._is_syncing:
            self._is_syncing = True
            process.plan(process.sync_s * (0.5 + process.world.random.random()), self._end_sync)
        return turn.messages

    def _end_sync(self) -> None:
        self.log.sync()
        self._is_syncing, self.is_due = False, True
        self._synced()
