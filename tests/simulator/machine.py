"""A simulated machine: the real consensus code over an in-memory log, with registers as its store.

It does what a node's event loop does. Only its log survives a crash.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

import msgspec

from phantomdb.cluster import checkpoints, messages
from phantomdb.cluster.checkpoints import Checkpoint, Fetch, File
from phantomdb.cluster.leader import ChangeRefused
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.raft_state import Settings
from tests.simulator.memory_log import MARK, MemoryLog
from tests.simulator.process import Process
from tests.simulator.world import World


class RegisterOperation(msgspec.Struct, frozen=True, array_like=True):
    """A client's request. (client, number) stays the same in a retry."""

    client: int
    number: int
    kind: str  # read, write, swap (writes `value` if it finds `expected`)
    key: int
    value: int = 0
    expected: int = 0


class Store(msgspec.Struct, array_like=True):
    """Registers, and each client's last number and result, so that no operation takes effect twice."""

    registers: dict[int, int] = {}
    sessions: dict[int, tuple[int, int]] = {}

    def apply(self, operation: RegisterOperation) -> int | None:
        number, result = self.sessions.get(operation.client, (-1, 0))
        if operation.number > number:
            current = self.registers.get(operation.key, 0)
            result = int(operation.kind == "write" or current == operation.expected)
            if result:
                self.registers[operation.key] = operation.value
            self.sessions[operation.client] = (operation.number, result)
        return result if operation.number >= number else None


encode = msgspec.msgpack.Encoder().encode
decode_operation = msgspec.msgpack.Decoder(RegisterOperation).decode
decode_store = msgspec.msgpack.Decoder(Store).decode
Answer = Callable[[int | None, int], None]  # (result or None, the leader as far as known)


class Environment(Protocol):
    """The group around a machine (group.py): it sets the timing, carries the messages and checks each step."""

    world: World
    tick_s: float
    sync_s: float
    fetch_retry_s: float
    piece_bytes: int

    def send(self, source: int, target: int, message: bytes) -> None: ...
    def lost_to(self, replica: int) -> list[int]: ...
    def end_turn(self, machine: Machine, outgoing: list[messages.AnyMessage]) -> None: ...
    def check_applied(self, machine: Machine, index: int, data: bytes) -> None: ...
    def took_effect(self, operation: RegisterOperation, result: int | None) -> None: ...


class Machine(Process):
    def __init__(self, environment: Environment, replica: int, log: MemoryLog) -> None:
        super().__init__(environment.world, replica, environment.sync_s)
        self.environment = environment
        self.log = log
        self.raft: Raft

    # ---- life ------------------------------------------------------------------------------------

    def start(self, settings: Settings) -> None:
        self._begin_life()
        checkpoint = self.log.checkpoint[1]
        self.store = decode_store(checkpoint) if checkpoint else Store()
        self.applied = self.log.start
        self.raft = Raft(self.replica, self.log, self.now(), settings)
        self.waiting: dict[tuple[int, int], Answer] = {}  # operations that this machine has proposed
        self.reads: dict[int, tuple[int, Answer]] = {}  # number: (key, callback)
        self.ready_reads: list[tuple[int, int, Answer]] = []  # (entry to wait for, key, callback)
        self.read_number = self.world.random.getrandbits(60)
        self.fetch: Fetch | None = None
        self.arrived: list[bytearray] = []
        self.is_syncing = False
        self._tick(self.life)

    def crash(self) -> None:
        super().crash()
        self.log.crash(self.world.random)

    # ---- what happens ----------------------------------------------------------------------------

    def _tick(self, life: int) -> None:
        self.plan(self.environment.tick_s, self._tick, life)
        for other in self.environment.lost_to(self.replica):
            self.raft.lost(other, self.now())
        self.raft.tick(self.now())
        if self.fetch:
            self._send_requests(self.fetch.tick(self.now()))
        self.turn()

    def receive(self, data: bytes) -> None:
        if self.is_up:
            self._run(self.life, self._receive, (data,))

    def _receive(self, data: bytes) -> None:
        if data[:1] == b"C":
            self._receive_checkpoint(checkpoints.decode(data[1:]))
        else:
            self.raft.step(messages.decode(data), self.now())
            self.turn()

    def turn(self) -> None:
        raft, log = self.raft, self.log
        turn = raft.turn(self.now())
        self.environment.end_turn(self, turn.messages)
        self._apply(turn.committed)
        for number, index in turn.reads:
            key, answer = self.reads.pop(number, (0, None))
            if answer and index is None:
                answer(None, raft.leader)
            elif answer and index is not None:
                self.ready_reads.append((index, key, answer))
        if self.ready_reads:
            self._answer_reads()
        if turn.behind and (self.fetch is None or self.fetch.source != turn.behind):
            environment = self.environment
            self.fetch = Fetch(self.replica, turn.behind, self, environment.fetch_retry_s, environment.piece_bytes)
            self._send_requests(self.fetch.tick(self.now()))
        if log.written > log.synced and not self.is_syncing:
            self.is_syncing = True
            delay = self.sync_s * (0.5 + self.world.random.random())
            self.plan(delay, self._synced, log.begin_sync())

    def _synced(self, begun: tuple[int, int]) -> None:
        self.is_syncing = False
        self.log.end_sync(begun)
        self.turn()

    def _apply(self, committed: int) -> None:
        if committed <= self.applied:
            return
        for index, data in self.log.entries(self.applied, committed):
            self.environment.check_applied(self, index, data)
            self.applied = index
            if data != MARK:
                operation = decode_operation(data)
                result = self.store.apply(operation)
                self.environment.took_effect(operation, result)
                answer = self.waiting.pop((operation.client, operation.number), None)
                if answer:
                    answer(result, self.replica)

    def _answer_reads(self) -> None:
        later = []
        for index, key, answer in self.ready_reads:
            if index <= self.applied:
                answer(self.store.registers.get(key, 0), self.replica)
            else:
                later.append((index, key, answer))
        self.ready_reads = later

    # ---- clients ---------------------------------------------------------------------------------

    def ask(self, operation: RegisterOperation, answer: Answer) -> None:
        if self.is_up:
            self._run(self.life, self._ask, (operation, answer))

    def _ask(self, operation: RegisterOperation, answer: Answer) -> None:
        raft = self.raft
        if operation.kind == "read":
            self.read_number += 1
            self.reads[self.read_number] = (operation.key, answer)
            raft.read(self.read_number, self.now())
        elif not raft.accepts:
            answer(None, raft.leader)
            return
        else:
            try:
                if self.log.commit(encode(operation)) is not None:
                    self.waiting[operation.client, operation.number] = answer
            except LogFull:  # let a replica with room lead
                self.hand_over()
                answer(None, 0)
        self.turn()

    def hand_over(self) -> None:
        others = [replica for replica in self.raft.members.voters if replica != self.replica]
        if others:
            with suppress(ChangeRefused):  # the transferee does not answer
                self.raft.transfer(self.world.random.choice(others), self.now())

    # ---- checkpoints -----------------------------------------------------------------------------

    def compact(self) -> None:
        """Make a checkpoint and forget the entries before it."""
        if self.is_up and self.applied > self.log.start:
            self.log.drop(self.applied, encode(self.store))

    def checkpoint(self) -> Checkpoint | None:
        section, data = self.log.checkpoint
        half = len(data) // 2
        return Checkpoint(f"{self.replica}-{section.last}", section, (File("a", half), File("b", len(data) - half)))

    def read(self, key: str, file: int, offset: int, size: int) -> bytes | None:
        section, data = self.log.checkpoint
        if key != f"{self.replica}-{section.last}":
            return None
        half = len(data) // 2
        return (data[:half], data[half:])[file][offset : offset + size]

    def begin(self, checkpoint: Checkpoint) -> list[int]:
        self.arrived = [bytearray() for _ in checkpoint.files]
        return [0] * len(self.arrived)

    def write(self, file: int, data: bytes) -> None:
        self.arrived[file] += data

    def _send_requests(self, requests: list[checkpoints.Request]) -> None:
        for request in requests:
            self.environment.send(self.replica, request.to, b"C" + checkpoints.encode(request))

    def _receive_checkpoint(self, message: checkpoints.Request | checkpoints.Description | checkpoints.Piece) -> None:
        if isinstance(message, checkpoints.Request):
            if message.to == self.replica and (reply := checkpoints.answer(message, self)):
                self.environment.send(self.replica, reply.to, b"C" + checkpoints.encode(reply))
        elif self.fetch:
            self._send_requests(self.fetch.step(message, self.now()))
            if self.fetch.is_done and self.fetch.checkpoint:
                self._install(self.fetch.checkpoint)
                self.fetch = None
                self.turn()

    def _install(self, checkpoint: Checkpoint) -> None:
        if not self.raft.needs(checkpoint.section):
            return
        data = b"".join(self.arrived)
        self.log.restore(checkpoint.section, data)
        self.store = decode_store(data) if data else Store()
        self.applied = checkpoint.section.last
        self.raft.restored(self.now())
