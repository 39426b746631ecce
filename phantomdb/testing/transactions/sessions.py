"""A transaction on a simulated node. It does what the engine's routing does for a statement's thread: it reads at a
snapshot, divides its keys into parts, and hands these to the node's coordinator."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from contextlib import ExitStack

from phantomdb.cluster.replica import ROOT
from phantomdb.core._ext.spread.batches import decode, encode, encode_range
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import CommitUnknown, PhantomError
from phantomdb.core.storage.spread.messages import (
    HAS_CLAIMS,
    LOCKS_READS,
    VALIDATES_WRITES,
    Part,
    Read,
    decode_page,
    encode_request,
)
from phantomdb.core.storage.spread.router import SLOTS_PER_TREE, Work
from phantomdb.core.storage.transactions import Isolation
from phantomdb.testing.transactions.history import Key, Transaction
from phantomdb.testing.transactions.node import SimulatedNode

KEYS = 3  # in the root, and in each group


def batch_of(keys: Iterable[Key], value: bytes | None = None) -> bytes:
    return b"".join(
        encode([(key.stored, value)], -1 if key.group == ROOT else key.group * SLOTS_PER_TREE | 1)
        for key in sorted(keys)
    )


def _trees(keys: Iterable[Key]) -> int:
    return sum({1 << key.group for key in keys if key.group != ROOT})


class Session:
    """Its coroutines run among the node's tasks, and end with the node. At "read committed" it claims what it reads."""

    def __init__(self, node: SimulatedNode, record: Transaction, isolation: Isolation = "serializable") -> None:
        self.node, self.record, self._isolation = node, record, isolation
        self._agent, self._root = node.agent, node.replicas[ROOT]
        self._holder = record.number if isolation == "read committed" else 0
        self._read: set[Key] = set()  # and not claimed yet
        self._held: set[int] = set()
        self._snapshots = ExitStack()

    async def begin(self, age: int = 0) -> None:
        """Take a snapshot: for the transaction, or for its next statement. `age` makes it one of the past."""
        agent, root, record = self._agent, self._root, self.record
        if not (root.raft.lease_until > self.node.now() and agent.clock.is_running):
            await agent.ticks.take()
        self._term = root.raft.term
        record.snapshot, record.is_past = max(agent.ticks.now, root.store.engine.visible_timestamp) - age, age > 0
        record.first_snapshot = record.first_snapshot or record.snapshot
        keys = KeySpace(root.store.engine, ord("k"))
        self._in_root = self._snapshots.enter_context(keys.snapshot_at(record.snapshot))

    def _divided(self, keys: Iterable[Key]) -> defaultdict[int, list[Key]]:
        shares = defaultdict(list)
        for key in keys:
            shares[self.node.owner(key.group)].append(key)
        return shares

    async def read(self, keys: Iterable[Key]) -> list[int | None]:
        keys, snapshot = list(keys), self.record.snapshot
        answers = await self._agent.coordinator.read(
            [
                (group, encode_request(Read.KEYS, _trees(its), snapshot, 0, batch_of(its)))
                for group, its in sorted(self._divided(keys).items())
                if group != ROOT
            ]
        )
        rows = {key: value for answer in answers for key, value, _ in decode(answer)}
        return [
            self._note(key, self._in_root.get(key.stored[1:]) if key.group == ROOT else rows.get(key.stored))
            for key in keys
        ]

    async def scan(self, group: int) -> list[int | None]:
        [answer] = await self._agent.coordinator.read(
            [(group, encode_request(Read.PAGE, 1 << group, self.record.snapshot, 100, encode_range(b"t", b"u")))]
        )
        rows = {key: value for key, value, _ in decode(decode_page(answer)[0])}
        return [self._note(key, rows.get(key.stored)) for key in (Key(group, number) for number in range(KEYS))]

    def _note(self, key: Key, value: bytes | None) -> int | None:
        seen = None if value is None else int(value)
        self.record.reads.append((key, self.record.snapshot, seen))
        if self._isolation != "snapshot":
            self._read.add(key)
        return seen

    def _work(self, reads: set[Key], writes: set[Key], others: Iterable[int] = ()) -> Work:
        number, snapshot = self.record.number, self.record.snapshot
        flags = (self._isolation != "serializable") * VALIDATES_WRITES | (self._holder > 0) * LOCKS_READS
        value = b"%d%b" % (number, b" " * self.node.cluster.padding * (number % 5 == 0))
        read, written = self._divided(reads), self._divided(writes)
        writers = tuple(sorted(written))
        return Work(
            snapshot,
            {
                group: Part(
                    snapshot,
                    self._holder,
                    _trees(read[group] + written[group]),
                    flags | (group in self._held) * HAS_CLAIMS,
                    batch_of(read[group]),
                    batch_of(written[group], value),
                ).encode()
                for group in sorted({*others, *read, *written})
            },
            writers,
            self._holder,
        )

    def _guard(self, writes: set[Key]) -> None:
        guarded = self._read | (set() if self._isolation == "serializable" else writes)
        self.record.guarded += [(key, self.record.snapshot) for key in sorted(guarded)]

    async def settle(self, writes: Iterable[Key]) -> bool:
        """End a statement at "read committed". False: it has to be repeated."""
        writes = set(writes)
        work = self._work(self._read, writes)
        is_stable = await self._agent.coordinator.settle(work) == 0
        if is_stable:
            self._guard(writes)
            self.record.writes |= writes
            self._held.update(work.parts)
        self._read.clear()
        return is_stable

    async def commit(self, writes: Iterable[Key] = (), *, in_pieces: bool = False) -> None:
        record, coordinator, writes = self.record, self._agent.coordinator, set(writes)
        self._guard(writes)
        record.writes |= writes
        if record.writes:
            work, pieces = self._work(self._read, record.writes, self._held), []
            if in_pieces:  # the root's keys come with the decision
                groups = [{key} for key in sorted(record.writes) if key.group != ROOT]
                pieces = [self._work(set(), keys).parts for keys in groups]
                rest = self._work(self._read, {key for key in record.writes if key.group == ROOT}, {ROOT, *work.parts})
                work = Work(work.snapshot, rest.parts, (ROOT,))
            attempt = coordinator.begin(work, self._term)
            try:
                for piece in pieces:
                    await coordinator.stage(attempt, piece)
            except PhantomError:
                await coordinator.abort(attempt)
                raise
            record.told_ts = await coordinator.commit(attempt)
        await self.end(None)

    async def end(self, error: PhantomError | None) -> None:
        record = self.record
        record.outcome = "committed" if error is None else "unknown" if isinstance(error, CommitUnknown) else "aborted"
        record.ended = self.node.world.now
        self._snapshots.close()
        await self._agent.coordinator.release(self._holder, [ROOT, *self.node.groups()])
