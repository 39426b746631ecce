"""A transaction on a simulated node. It does what the engine's routing does for a statement's thread: it reads at a
snapshot, divides its keys into parts, and hands these to the node's coordinator."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from typing import NamedTuple

from msgspec.structs import replace

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.draining import QUICK_LOOK_S
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import Checks, decode, encode_range
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import (
    HAS_INTENTS,
    LOCKS_READS,
    ONLY_FOR_UPDATE,
    ONLY_LOCKS,
    VALIDATES_WRITES,
    Part,
    Read,
    decode_page,
    decode_part,
    encode_request,
)
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT, NOT_HERE, PREFIXES_PER_HASH_SLOT, Step, WorkByGroup
from phantomdb.core.storage.term import LOST
from phantomdb.core.storage.transactions import Isolation
from phantomdb.core.support.stopping import thread
from tests.simulator.transactions.history import Key, Table, Transaction, batch_of, prefix_of
from tests.simulator.transactions.node import SimulatedNode

KEYS = 3  # in the root, and in each group
READ_VALUE, READ_EXISTS, FOR_UPDATE = 1, 2, 8  # in a batch of reads (docs/internals/formats-sharding.md)
_AS_PARENT = bytes((READ_EXISTS, 0))


def _hash_slots(keys: Iterable[Key]) -> int:
    return sum({1 << key.group for key in keys if key.group != ROOT})


class _LocalStatement(NamedTuple):
    hash_slots: int
    holder: int
    checks: Checks
    root_checks: Checks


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
        self._unlocked: set[Key] = set()  # parents in the root that only a group holds
        self._was_leased = False  # a statement has run without a timestamp grant
        self._snapshots = ExitStack()
        self._store = self._root.store

    @property
    def has_lost_store(self) -> bool:
        """Whether a checkpoint has replaced the root under it. A server ends such sessions."""
        return self._store is not self._root.store

    async def begin(self, age: int = 0) -> None:
        """Take a snapshot: for the transaction, or for its next statement. `age` makes it one of the past."""
        agent, root, record = self._agent, self._root, self.record
        while root.is_paused and not record.snapshots:  # the root is changing hands
            await agent.tasks.sleep(QUICK_LOOK_S)
        self.node.sessions.setdefault(record.number, record.began)
        if not self.node.transactions.is_current():
            await agent.grants.take()
        self._take_snapshot(age)
        record.first_snapshot = record.first_snapshot or (0 if self._was_leased else record.snapshot)

    def _take_snapshot(self, age: int = 0) -> None:
        root, record = self._root, self.record
        self._term = root.raft.term
        record.snapshot = max(self._agent.grants.now, root.store.engine.visible_timestamp) - age
        record.snapshots.append((self.node.world.now, record.snapshot))
        record.is_past = age > 0
        keys = KeySpace(root.store.engine, ord("k"))
        self._in_root = self._snapshots.enter_context(keys.snapshot_at(record.snapshot))

    async def read_leased(self, keys: Sequence[Key], pause_s: float = 0) -> bool:
        """Begin a statement under the node's lease on the root, and read as the server's loop does. That thread may be
        held up for `pause_s` after it has its snapshot. False: the statement needs begin() and read()."""
        record, began = self.record, self.node.world.now
        if not self._agent.grants.lease.holds():
            return False
        self._take_snapshot()
        if pause_s:
            await self._agent.tasks.sleep(pause_s, is_exact=True)
        try:
            values = [self._read_here(key) for key in keys]
        except NOT_HERE:
            return False
        self._was_leased = True
        for key, value in zip(keys, values, strict=True):
            self._note(key, value)
            record.leased_reads.append((key, record.snapshot, began))
        return True

    def _read_here(self, key: Key) -> bytes | None:
        if key.group == ROOT:
            return self._in_root.get(key.stored[1:])
        leadership = self._agent.leaderships.by_group.get(self.node.owner(key.group))
        if leadership is None or not leadership.is_confirmed:
            raise NotLeader
        thread.may_wait = False
        try:
            return leadership.ready.value.row(key.stored, key.group * PREFIXES_PER_HASH_SLOT | 1, self.record.snapshot)
        finally:
            thread.may_wait = True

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
        deleted_parents = {*written.get(ROOT, ())} & self._deleted if scanned and not self.is_pessimistic else set()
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
                    + batch_of(parents[group], _AS_PARENT)
                    + (self._range_reads(group) if scanned else b"")
                    + batch_of(deleted_parents if group != ROOT else (), ONLY_FOR_UPDATE),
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
        outcome, groups = self._validate_and_lock_here(work, writes), work.parts.keys() - {ROOT}
        if outcome is None:
            outcome, groups = await self._agent.coordinator.validate_and_lock(work, Step()), {*work.parts}
        if is_stable := outcome == 0:
            self._guard(writes)
            self.record.writes |= writes
            self._held.update(groups)
        else:
            self._deleted &= self.record.writes
        self._read.clear()
        self._parents.clear()
        self._ranges.clear()
        return is_stable

    def _validate_and_lock_here(self, work: WorkByGroup, writes: set[Key]) -> int | None:
        """Do what Routing does for a statement in one group that this node leads. None: it is no such statement."""
        groups, number = work.parts.keys() - {ROOT}, self.record.number
        if len(groups) != 1 or self.locks_reads or self._ranges or ROOT in self._held:
            return None
        (group,) = groups
        if any(key.group == ROOT for key in writes | self._read):
            return None
        if (participant := self._agent.local_intents.participant(group, number)) is None:
            return None
        part, parents = decode_part(work.parts[group]), {key for key in self._parents if key.group == ROOT}
        statement = _LocalStatement(
            part.hash_slots,
            number,
            Checks(part.since, part.reads, part.writes, True, number, part.hash_slots),
            Checks(part.since, batch_of(parents, _AS_PARENT), b"", False),
        )
        try:
            outcome = participant.validate_and_lock_small(
                statement, Step(), group not in self._held, self._root.store.engine
            )
        except NOT_HERE:
            return None
        if outcome == 0:
            self._unlocked |= parents
        return outcome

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
            if self._unlocked:
                work = replace(work, unlocked=Part(work.snapshot, 0, 0, 0, batch_of(self._unlocked, _AS_PARENT), b""))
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
        self.node.sessions.pop(record.number, None)
        await self._agent.coordinator.release(record.number, [ROOT, *self.node.groups()])
