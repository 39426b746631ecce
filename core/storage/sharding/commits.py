"""The coordinator's side of a commit: a transaction's reads and writes, divided into one part for each group."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from phantomdb.core._ext.storage.sharding import (
    Rule,
    SortedWrites,
    decode,
    divide,
    encode,
    encode_range,
    reads_of,
    select,
    spans,
    state_of,
    unvalidated_keys_of,
    writes_of,
)
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import LimitExceeded, RetryableConflict
from phantomdb.core.storage.sharding import moves
from phantomdb.core.storage.sharding.messages import (
    HAS_INTENTS,
    IS_BLIND,
    IS_SORTED,
    LOCKS_READS,
    ONLY_FOR_UPDATE,
    ONLY_LOCKS,
    VALIDATES_WRITES,
    Part,
)
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, ROOT, WorkByGroup
from phantomdb.core.storage.sharding.rules import AREA_BYTES, IN_ROOT, PLACED, TABLES, Rules, gate_key, id_of

Shares = dict[int, tuple[bytes, int, int]]  # as divide() returns them
DELETES_BYTES = 1 << 20  # of the root's writes, up to which the groups learn what it deletes there
_NO_SHARE = b"", 0, 0


class Division:
    """Divides batches by the rules of a snapshot, and by those that a transaction has changed. `keeps_copies`: the
    groups have the keys of these already (copier.py), and the transaction deletes only those in the root."""

    def __init__(
        self, rules: Rules, owners: bytes, snapshot: int, changed: dict[int, Rule | None], *, keeps_copies: bool = False
    ) -> None:
        self._rules, self._owners, self._snapshot, self._changed = rules, owners, snapshot, changed
        self._keeps_copies = keeps_copies

    def reads(self, batch: bytes) -> Shares:
        return divide(batch, self._owners, self._old_rule, self._old_hash_slots)

    def writes(self, batch: bytes) -> Shares:
        if not self._changed or self._keeps_copies:
            return self.reads(batch)
        return divide(batch, self._owners, self._new_rule, self._all_hash_slots)

    def _old_rule(self, number: int) -> Rule | None:
        return self._rules.of(number, self._snapshot)

    def _old_hash_slots(self, start: bytes, stop: bytes) -> int:
        return self._rules.hash_slots_of(start, stop, self._snapshot)

    def _new_rule(self, number: int) -> Rule | None:
        return self._changed[number] if number in self._changed else self._old_rule(number)

    def _all_hash_slots(self, start: bytes, stop: bytes) -> int:
        """Returns the hash slots for a range delete, which must remove the keys where they were, and the transaction's
        earlier writes where they go."""
        hash_slots = self._old_hash_slots(start, stop)
        if start[:1] == TABLES and any(
            rule is not None
            and start < TABLES + (number + 1).to_bytes(4, "big")
            and id_of(stop) >= number + (len(stop) <= AREA_BYTES)
            for number, rule in self._changed.items()
        ):
            hash_slots |= ALL_HASH_SLOTS
        return hash_slots | IN_ROOT


def blind_work(division: Division, snapshot: int, batch: bytes) -> WorkByGroup:
    """Returns the work for a batch that is written outside any transaction."""
    shares = division.writes(batch)
    return WorkByGroup(
        snapshot,
        {
            group: Part(snapshot, 0, hash_slots, IS_BLIND, b"", writes).encode()
            for group, (writes, hash_slots, _) in shares.items()
        },
        tuple(sorted(shares)),
    )


class Coordinated:
    """Divides one transaction, as it is now, among its groups. A group whose share exceeds `piece_bytes` gets it in
    pieces."""

    def __init__(self, core: TransactionCore, rules: Rules, owners: bytes, piece_bytes: int) -> None:
        self._core, self._snapshot, self._piece_bytes = core, core.snapshot_timestamp, piece_bytes
        self._changed = rules.written_by(core) if owners else {}
        keeps_copies = bool(self._changed) and moves.is_one_ended_by(core)
        self._division = Division(rules, owners, self._snapshot, self._changed, keeps_copies=keeps_copies)
        self.holder, has_intents_here, locks_reads, self._only_locks, validates_writes, self._began_here = state_of(
            core
        )
        is_pessimistic = self.holder != 0 and not self._only_locks
        self._flags = LOCKS_READS * locks_reads | VALIDATES_WRITES * (validates_writes or is_pessimistic)
        self._owners = owners
        self._held = {ROOT} if has_intents_here else set()
        self._delegated = None
        if core.routed is not None:
            self._held |= core.routed.held
            self._delegated = core.routed.delegated

    def is_for_engine(self, work: WorkByGroup) -> bool:
        """Returns whether the root's engine on this node can do the work by itself. After a change of rules the engine
        can no longer tell which of the transaction's later writes are for groups."""
        return (
            self._began_here
            and self._core.routed is None
            and work.pieces is None
            and work.parts.keys() <= {ROOT}
            and not (self._changed and self.holder)
        )

    def statement(self) -> Iterator[WorkByGroup]:
        """Yields the work that validates and locks the statement that is ending; in pieces if its writes have
        spilled."""
        reads, keys = self._division.reads(reads_of(self._core)), unvalidated_keys_of(self._core)
        if keys is not None:
            yield self._work(reads, self._division.writes(keys))
            return
        yield self._work(reads, self._division.writes(self._range_deletes()))
        writes = SortedWrites(self._core)
        while piece := writes.take(self._piece_bytes, False):
            yield self._work({}, self._division.writes(piece))

    def locks(self, batch: bytes, *, in_all_groups: bool) -> WorkByGroup:
        """Returns the work that takes the locks of a batch. With `in_all_groups`, each group gets a copy of the locks
        that lie in the root."""
        shares = self._division.writes(batch)
        if in_all_groups and ROOT in shares:
            for group in set(self._owners):
                its_hash_slots = sum(1 << hash_slot for hash_slot, owner in enumerate(self._owners) if owner == group)
                shares[group] = shares.get(group, _NO_SHARE)[0] + shares[ROOT][0], its_hash_slots, 0
        return self._work(shares, {}, flags=ONLY_LOCKS * self._only_locks)

    @property
    def has_spilled(self) -> bool:
        return unvalidated_keys_of(self._core) is None

    def note_intents(self, groups: Iterable[int]) -> None:
        self._held.update(groups)

    def commit(self) -> WorkByGroup:
        """Returns the work that commits the transaction."""
        reads, batch = self._division.reads(reads_of(self._core)), writes_of(self._core)
        if batch is not None and self._delegated is None:
            writes = self._division.writes(batch)
            if all(size <= self._piece_bytes for group, (_, _, size) in writes.items() if group != ROOT):
                return self._work(self._with_deleted_parents(reads, writes), writes, self._held)
        return self.large_commit()

    def _with_deleted_parents(self, reads: Shares, writes: Shares) -> Shares:
        """Adds to the reads in each group a lock on each row that the transaction deletes in the root.

        The writer of a child may hold its parent only in the child's group. An optimistic transaction that deletes the
        parent has looked for children there, and so learns whom to wait for. Without these locks, as after very many
        deletes, the commit of that writer fails instead."""
        batch = writes.get(ROOT, _NO_SHARE)[0]
        if (self.holder and not self._only_locks) or len(batch) > DELETES_BYTES or not reads.keys() - {ROOT}:
            return reads
        deleted = [key for key, value, stop in decode(batch) if value is stop is None and key[:1] == TABLES]
        locks = encode([(key, ONLY_FOR_UPDATE) for key in deleted])
        return {group: (its + locks * (group != ROOT), slots, size) for group, (its, slots, size) in reads.items()}

    def large_commit(self) -> WorkByGroup:
        """Returns the work for a commit in pieces. Its parts are complete only when all pieces have been taken."""
        parts: dict[int, bytes] = {}
        return WorkByGroup(self._snapshot, parts, (ROOT,), self.holder, self._pieces(parts), None, self._delegated)

    def _pieces(self, parts: dict[int, bytes]) -> Iterator[dict[int, bytes]]:
        """Yields the pieces, and then fills `parts`.

        Range deletes come first, then the keys of tables in their order. The root's other keys, such as those of the
        catalog, take effect with the decision itself, and so do the gates of the root's tables."""
        delegated = set(self._delegated.groups if self._delegated else ())
        staged = set(delegated)
        gates: set[bytes] = set()
        rest: list[bytes] = []
        reads = self._division.reads(reads_of(self._core))
        root_reads = reads.pop(ROOT, _NO_SHARE)[0] + (self._delegated.root_reads if self._delegated else b"")
        writes, batch, flags = SortedWrites(self._core), self._range_deletes(), 0
        while batch or not flags:
            batch, others = select(batch, TABLES + PLACED)
            rest.append(others)
            if sum(map(len, rest)) > 32 * self._piece_bytes:
                raise LimitExceeded(
                    f"on a cluster, a transaction may write at most {32 * self._piece_bytes} bytes "
                    "outside of tables and collections; commit in smaller parts"
                )
            shares = self._division.writes(batch)
            if not delegated.isdisjoint(shares):  # a group must get all its writes in the order of their keys
                raise RetryableConflict("the transaction wrote to a shard that had staged its pieces; run it again")
            for start, stop in spans(shares.get(ROOT, _NO_SHARE)[0]):
                gates.update(
                    gate_key(TABLES + number.to_bytes(4, "big"))
                    for number in range(id_of(start), id_of(stop) + (len(stop) > AREA_BYTES))
                    if start[:1] == TABLES
                )
            if piece := dict(self._work(reads, shares, flags=flags).parts):
                staged.update(piece)
                yield piece
            reads, batch, flags = {}, writes.take(self._piece_bytes, True), IS_SORTED
        token = self._snapshot.to_bytes(8, "big")  # tells this gate from a later one
        decided = encode([(key, token) for key in sorted(gates)]) + b"".join(rest)
        parts.update(self._work({ROOT: (root_reads, 0, 0)}, {ROOT: (decided, 0, 0)}, staged | self._held).parts)

    def _range_deletes(self) -> bytes:
        return b"".join([encode_range(start, stop) for start, stop in self._core.range_deletes()])

    def _work(self, reads: Shares, writes: Shares, others: Iterable[int] = (), flags: int = 0) -> WorkByGroup:
        parts = {}
        for group in sorted({*reads, *writes, *others}):
            (read, read_hash_slots, _), (written, hash_slots, _) = (
                reads.get(group, _NO_SHARE),
                writes.get(group, _NO_SHARE),
            )
            its_flags = self._flags | flags
            if group in self._held:
                its_flags |= HAS_INTENTS | ONLY_LOCKS * self._only_locks
            holder = 0 if self._only_locks and not its_flags & ONLY_LOCKS else self.holder
            parts[group] = Part(self._snapshot, holder, read_hash_slots | hash_slots, its_flags, read, written).encode()
        return WorkByGroup(self._snapshot, parts, tuple(sorted(writes)), self.holder)
