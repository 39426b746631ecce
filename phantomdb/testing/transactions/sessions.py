"""A transaction on a simulated node. It does what the engine's routing does for a statement's thread: it reads at a
snapshot, divides its keys into parts, and hands these to the node's coordinator."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import ExitStack

from phantomdb.cluster.replica import ROOT
from phantomdb.core._ext.sharding.batches import decode, encode, encode_range
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import CommitUnknown, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import (
    HAS_INTENTS,
    LOCKS_READS,
    ONLY_LOCKS,
    VALIDATES_WRITES,
    Part,
    Read,
    decode_page,
    encode_request,
)
from phantomdb.core.storage.sharding.remote_intents import LOST
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, PREFIXES_PER_HASH_SLOT, Step, WorkByGroup
from phantomdb.core.storage.transactions import Isolation
from phantomdb.testing.transactions.history import Key, Table, Transaction, prefix_of
from phantomdb.testing.transactions.node import SimulatedNode

KEYS = 3  # in the root, and in each group
READ_VALUE, READ_EXISTS, FOR_UPDATE = 1, 2, 8  # in a batch of reads (docs/internals/formats-sharding.md)


def batch_of(keys: Iterable[Key], value: bytes | None = None) -> bytes:
    return b"".join(
        encode([(key.stored, value)], -1 if key.group == ROOT else key.group * PREFIXES_PER_HASH_SLOT | 1)
        for key in sorted(keys)
    )


def _hash_slots(keys: Iterable[Key]) -> int:
    return sum({1 << key.group for key in keys if key.group != ROOT})


class Session:
    """Its coroutines run among the node's tasks, and end with the node. At "read committed" it locks all that it
    reads, as the second attempt of run() does, unless `locks_reads` is cleared: then it locks what SQL does."""

    def __init__(self, node: SimulatedNode, record: Transaction, isolation: Isolation = "serializable") -> None:
        self.node, self.record, self._isolation = node, record, isolation
        self._agent, self._root = node.agent, node.replicas[ROOT]
        self.is_pessimistic = self.locks_reads = isolation == "read committed"
        self._read: set[Key] = set()  # and not locked yet
        self._parents: set[Key] = set()  # likewise, and they only have to exist
        self._ranges: set[tuple[Table, int]] = set()  # likewise
        self._deleted: set[Key] = set()
        self._held: set[int] = set()
        self._snapshots = ExitStack()

    async def begin(self, age: int = 0) -> None:
        """Take a snapshot: for the transaction, or for its next statement. `age` makes it one of the past."""
        agent, root, record = self._agent, self._root, self.record
        if not (root.raft.lease_until > self.node.now() and agent.oracle.is_running):
            await agent.grants.take()
        self._term = root.raft.term
        record.snapshot, record.is_past = max(agent.grants.now, root.store.engine.visible_timestamp) - age, age > 0
        record.first_snapshot = record.first_snapshot or record.snapshot
        keys = KeySpace(root.store.engine, ord("k"))
        self._in_root = self._snapshots.enter_context(keys.snapshot_at(record.snapshot))

    def _divided(self, keys: Iterable[Key]) -> defaultdict[int, list[Key]]:
        shares = defaultdict(list)
        for key in keys:
            shares[self.node.owner(key.group)].append(key)
        return shares

    async def read(self, keys: Iterable[Key]) -> list[int | None]:
        keys = list(keys)
        return [self._note(key, value) for key, value in zip(keys, await self._fetch(keys), strict=True)]

    async def exists(self, key: Key) -> bool:
        """A read that is validated at every level, as that of a unique key."""
        [seen] = await self.read([key])
        self._read.add(key)
        return seen is not None

    async def refer_to(self, key: Key) -> bool:
        """exists() for the parent of a foreign key, which others may still update."""
        [seen] = await self.read([key])
        self._read.discard(key)
        (self._read if seen is None else self._parents).add(key)
        return seen is not None

    async def lock(self, key: Key) -> bool:
        """FOR UPDATE NOWAIT. False: another transaction holds the key."""
        group, snapshot = self.node.owner(key.group), self.record.snapshot
        flags = self._flags(group) | (not self.is_pessimistic) * ONLY_LOCKS
        batch = batch_of([key], bytes((READ_VALUE, FOR_UPDATE)))
        part = Part(snapshot, self.record.number, _hash_slots([key]), flags, batch, b"").encode()
        outcome = await self._agent.coordinator.lock(
            WorkByGroup(snapshot, {group: part}, (), self.record.number), self._held
        )
        if outcome <= 0:
            self.record.locked[key] = self.node.world.now
        if outcome == 0:
            self.record.guarded.append((key, snapshot))
        return outcome <= 0

    async def find(self, keys: Sequence[Key]) -> list[Key]:
        """Those of the keys that exist. They are all keys of one table and number, whose range is validated at every
        level, as that of a parent's children."""
        found = []
        for key, value in zip(keys, await self._fetch(keys), strict=True):
            self.record.reads.append((key, self.record.snapshot, None if value is None else int(value)))
            found += [key] * (value is not None)
        self._ranges.add((keys[0].table, keys[0].number))
        return found

    def delete(self, keys: Iterable[Key]) -> set[Key]:
        """The writes, for validate_and_lock() or commit(), that delete these keys."""
        keys = set(keys)
        self._deleted |= keys
        return keys | {Key(key.group, self.record.number, Table.DELETERS) for key in keys}

    async def _fetch(self, keys: Sequence[Key]) -> list[bytes | None]:
        snapshot = self.record.snapshot
        answers = await self._agent.coordinator.read(
            [
                (group, encode_request(Read.KEYS, _hash_slots(its), snapshot, 0, batch_of(its)))
                for group, its in sorted(self._divided(keys).items())
                if group != ROOT
            ]
        )
        rows = {key: value for answer in answers for key, value, _ in decode(answer)}
        return [self._in_root.get(key.stored[1:]) if key.group == ROOT else rows.get(key.stored) for key in keys]

    async def scan(self, group: int) -> list[int | None]:
        registers = encode_range(prefix_of(group, Table.REGISTERS, 0), prefix_of(group, Table.REGISTERS, KEYS))
        [answer] = await self._agent.coordinator.read(
            [(group, encode_request(Read.PAGE, 1 << group, self.record.snapshot, 100, registers))]
        )
        rows = {key: value for key, value, _ in decode(decode_page(answer)[0])}
        return [self._note(key, rows.get(key.stored)) for key in (Key(group, number) for number in range(KEYS))]

    def _note(self, key: Key, value: bytes | None) -> int | None:
        seen = None if value is None else int(value)
        self.record.reads.append((key, self.record.snapshot, seen))
        if self._isolation == "serializable" or self.locks_reads:
            self._read.add(key)
        return seen

    def _range_reads(self, group: int) -> bytes:
        return b"".join(
            encode_range(prefix_of(group, table, number), prefix_of(group, table, number + 1))
            for table, number in sorted(self._ranges)
        )

    def _all_hash_slots(self, group: int) -> int:
        """Those of the group by this node's map."""
        return sum(1 << hash_slot for hash_slot in range(HASH_SLOT_COUNT) if self.node.owner(hash_slot) == group)

    def _flags(self, group: int) -> int:
        flags = (self._isolation != "serializable") * VALIDATES_WRITES | self.locks_reads * LOCKS_READS
        return flags | HAS_INTENTS | (not self.is_pessimistic) * ONLY_LOCKS if group in self._held else flags

    def _work(self, writes: set[Key], others: Iterable[int] = (), *, has_reads: bool = True) -> WorkByGroup:
        number, snapshot = self.record.number, self.record.snapshot
        value = b"%d%b" % (number, b" " * self.node.cluster.padding * (number % 5 == 0))
        read, written = self._divided(self._read if has_reads else ()), self._divided(writes)
        parents = self._divided(self._parents if has_reads else ())
        scanned = {ROOT, *self.node.groups()} if has_reads and self._ranges else set()
        writers = tuple(sorted(written))
        return WorkByGroup(
            snapshot,
            {
                group: Part(
                    snapshot,
                    number if self.is_pessimistic or group in self._held else 0,
                    self._all_hash_slots(group)
                    if scanned
                    else _hash_slots(read[group] + parents[group] + written[group]),
                    self._flags(group),
                    batch_of(read[group])
                    + batch_of(parents[group], bytes((READ_EXISTS, 0)))
                    + (self._range_reads(group) if scanned else b""),
                    batch_of({*written[group]} - self._deleted, value) + batch_of({*written[group]} & self._deleted),
                ).encode()
                for group in sorted({*others, *read, *parents, *written, *scanned})
            },
            writers,
            number if self.is_pessimistic or self._held else 0,
        )

    def _guard(self, writes: set[Key]) -> None:
        guarded = set() if self._isolation == "serializable" else set(writes)
        if self.locks_reads or self._isolation == "serializable":  # otherwise others may change a parent
            guarded |= self._read
        self.record.guarded += [(key, self.record.snapshot) for key in sorted(guarded)]

    async def validate_and_lock(self, writes: Iterable[Key]) -> bool:
        """End a statement at "read committed". False: it has to be repeated."""
        writes = set(writes)
        work = self._work(writes)
        is_stable = await self._agent.coordinator.validate_and_lock(work, Step()) == 0
        if is_stable:
            self._guard(writes)
            self.record.writes |= writes
            self._held.update(work.parts)
        else:
            self._deleted &= self.record.writes
        self._read.clear()
        self._parents.clear()
        self._ranges.clear()
        return is_stable

    async def commit(self, writes: Iterable[Key] = (), *, in_pieces: bool = False) -> None:
        record, coordinator, writes = self.record, self._agent.coordinator, set(writes)
        self._guard(writes)
        record.writes |= writes
        record.asked_to_commit = self.node.world.now
        if record.writes:
            work, pieces = self._work(record.writes, self._held), []
            if in_pieces:  # the root's keys come with the decision
                groups = [{key} for key in sorted(record.writes) if key.group != ROOT]
                pieces = [self._work(keys, has_reads=False).parts for keys in groups]
                rest = self._work({key for key in record.writes if key.group == ROOT}, {ROOT, *work.parts})
                work = WorkByGroup(work.snapshot, rest.parts, (ROOT,), work.holder)
            attempt = coordinator.begin(work, self._term)
            try:
                for piece in pieces:
                    await coordinator.stage(attempt, piece)
            except PhantomError:
                await coordinator.abort(attempt)
                raise
            record.told_ts = await coordinator.commit(attempt)
        elif record.locked and not await coordinator.release(record.number, sorted(self._held), waits=True):
            raise RetryableConflict(LOST)
        await self.end(None)

    async def end(self, error: PhantomError | None) -> None:
        record = self.record
        record.outcome = "committed" if error is None else "unknown" if isinstance(error, CommitUnknown) else "aborted"
        record.ended = self.node.world.now
        self._snapshots.close()
        await self._agent.coordinator.release(record.number, [ROOT, *self.node.groups()])
