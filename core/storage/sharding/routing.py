"""Routing: what the root's engine calls when a key, a range or a commit may belong to another node.

The engine tests first, in C, whether that is possible at all (core/_ext/storage/engine/routed.pxd). So a program that
shards nothing and writes at the leader never comes here.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.core._ext.storage.sharding import (
    LocalReads,
    LocalStatements,
    Placer,
    SmallStatement,
    begin_locking,
    decode,
    encode,
    encode_locks,
    encode_range,
    leads,
    loaded,
    marks_here,
    note_conflict,
    set_routing,
)
from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import GroupUnavailable, RetryableConflict
from phantomdb.core.storage.locks.modes import Mode, definition_of
from phantomdb.core.storage.sharding.commits import Coordinated, Division, blind_work
from phantomdb.core.storage.sharding.fetching import Fetching, Range
from phantomdb.core.storage.sharding.messages import KeyState, Part, Read, encode_request
from phantomdb.core.storage.sharding.pages import groups_of, read
from phantomdb.core.storage.sharding.remote_intents import RemoteIntents
from phantomdb.core.storage.sharding.router import (
    ALL_HASH_SLOTS,
    NOT_HERE,
    ROOT,
    HashSlotsMoved,
    Router,
    WorkByGroup,
    WouldBlock,
    again,
)
from phantomdb.core.storage.sharding.rules import Rules, find_rules
from phantomdb.core.storage.transactions import Tries
from phantomdb.core.support.stopping import thread

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

Locks = Sequence[tuple[bytes, int]]  # keys, each with a RowMode
BLIND_TIMEOUT_S = 30.0
PIECES = 32  # in what a transaction may keep in memory


def attach(store: Store, router: Router) -> Routing:
    """Lets the root `store` take any statement from now on, whether it leads or not, and reach groups by `router`."""
    routing = Routing(store, router)
    find_rules(store.engine)
    set_routing(store.engine, routing)
    return routing


class Routing:
    """The engine's way to other nodes. All keys are internal keys, and a snapshot of 0 is the present. Thread-safe."""

    def __init__(self, store: Store, router: Router) -> None:
        self.router, self.now = router, router.now
        self.thread = thread  # for compiled code, which imports nothing of `support`
        self.rules = Rules(store.engine)
        self.piece_bytes = store.transaction_bytes // PIECES
        self._engine, self._store = store.engine, weakref.proxy(store)
        self._placer = Placer(store.engine, self.rules)
        self.fetching = Fetching(router, self.rules, {})
        self._local_reads = LocalReads(router, self._placer, self.fetching, self.present, NOT_HERE)
        self.read, self.scan = self._local_reads.read, self._local_reads.scan
        statements = LocalStatements(self, self._placer, NOT_HERE)
        self.validate_and_lock = statements.validate_and_lock
        self.written_hash_slot, self.small_commit = statements.written_hash_slot, statements.small_commit
        store.engine.installer = weakref.WeakMethod(self._commit_large)

    def present(self) -> int:
        """Returns a timestamp after every commit that this thread knows of."""
        return max(self.now() & ~1, self.rules.newest())

    def _division(self, snapshot: int) -> Division:
        return Division(self.rules, self.router.owners(), snapshot, {})

    # ---------------------------------------------------------------- reading

    def prefetch(self, keys: Iterable[bytes], snapshot: int, ranges: Iterable[Range] = ()) -> None:
        """Fetches these rows, and the first rows of these ranges, in one trip, for reads by this thread that follow. It
        leaves out what lies in the root, or in a group that this node leads."""
        if thread.may_wait:  # else it cannot ask other nodes
            keys, ranges = self._local_reads.elsewhere(keys, ranges, snapshot & ~1)
            if keys or ranges:
                self.fetching.prefetch(keys, snapshot & ~1, ranges)

    def try_prefetch(self, keys: Iterable[bytes], snapshot: int, ranges: Iterable[Range]) -> bool:
        """prefetch() for keys that are guessed. Returns False if a group is down, which the statement may not need."""
        try:
            self.prefetch(keys, snapshot, ranges)
        except GroupUnavailable:
            return False
        return True

    def is_at_hand(self, key: bytes, snapshot: int) -> bool:
        """Whether the key lies in a group, and read() needs no trip for it: it was fetched ahead, or this node leads
        that group."""
        return self.fetching.has(key, snapshot) or (
            self._placer.hash_prefix_of(key, snapshot) != 0 and not self._local_reads.elsewhere([key], (), snapshot)[0]
        )

    def changed_since(self, timestamp: int, start: bytes, stop: bytes) -> bool:
        """Whether the range has changed outside the root, or may yet change for a snapshot that this node has."""

        def ask() -> bool:
            groups = groups_of(self.fetching.hash_slots_of(start, stop, newest) & ALL_HASH_SLOTS, self.router.owners())
            requests = {
                group: encode_request(Read.CHANGED, hash_slots, newest, timestamp, encode_range(start, stop))
                for group, hash_slots in groups.items()
            }
            # A busy table has changed in all groups, and one that is led here says so without a message.
            near = next(filter(self.router.led, groups), None)
            if near is not None and any(self.router.read([(near, requests.pop(near))])):
                return True
            return bool(requests) and any(self.router.read(list(requests.items())))

        newest = self.rules.newest()
        return self.rules.changed_since(timestamp, start, stop) or again(ask)

    def holder(self, key: bytes, other_than: int) -> int | None:
        """Returns what Engine.holder() would at the key's leader, or None if this engine can answer by itself."""

        def ask() -> int | None:
            ((group, (batch, hash_slots, _)),) = (
                self._division(self.rules.newest()).reads(encode([(key, None)])).items()
            )
            if group == ROOT and leads(self._engine):
                return None
            (answer,) = self.router.read([(group, encode_request(Read.HOLDER, hash_slots, 0, other_than, batch))])
            return int.from_bytes(answer, "little")

        return None if not key or (not self._engine.has_rules and leads(self._engine)) else again(ask)

    def holds(self, core: TransactionCore, key: bytes, number: int) -> bool:
        """Whether the transaction with this number holds the key through the router, in any mode."""

        def ask() -> bool:
            ((group, (batch, hash_slots, _)),) = (
                self._division(self.rules.newest()).reads(encode([(key, None)])).items()
            )
            if core.routed is None or group not in core.routed.held:
                return False
            return any(self.router.read([(group, encode_request(Read.HOLDS, hash_slots, 0, number, batch))]))

        return core.routed is not None and again(ask)

    # ---------------------------------------------------------------- locking

    def key_states(self, core: TransactionCore, number: int, locks: Locks) -> dict[bytes, KeyState]:
        """Returns in one trip what these locks of the transaction would meet now. Free keys are left out."""

        def ask() -> list[bytes]:
            shares = self._division(snapshot := core.snapshot_timestamp).reads(encode_locks(locks))
            requests = [
                (group, encode_request(Read.STATES, hash_slots, snapshot, number, batch))
                for group, (batch, hash_slots, _) in shares.items()
            ]
            return read(self.router, requests) if requests else []

        return {key: KeyState(state[0]) for key, state, _ in decode(b"".join(again(ask))) if state}

    def lock_keys(self, core: TransactionCore, number: int, locks: Locks, *, in_all_groups: bool) -> int | None:
        """Locks keys as row_locks.lock_key() does: in each group all of them, or none. Returns None if this engine has
        to take the locks by itself."""
        if not self._engine.has_rules and core.routed is None and leads(self._engine):
            return None
        outcome = again(partial(self._lock, core, number, encode_locks(locks), in_all_groups))
        if outcome == 0 and core.routed is not None:
            core.routed.unchanged.update(locks)
        return outcome and max(outcome, 0)

    def lock_range(self, core: TransactionCore, number: int, start: bytes, stop: bytes) -> int | None:
        """Keeps other transactions from committing writes to the range. Returns 0, the number of a writer that is in
        the way, or None if this engine has to take the lock by itself."""
        holder = again(partial(self._lock, core, number, encode_range(start, stop), False))
        return holder and max(holder, 0)

    def _lock(self, core: TransactionCore, number: int, batch: bytes, in_all_groups: bool) -> int | None:
        """Returns the result of Router.lock(), or None if this engine has to take the locks by itself."""
        begin_locking(core, number)
        transaction = self._coordinated(core)
        work = transaction.locks(batch, in_all_groups=in_all_groups)
        if transaction.is_for_engine(work):
            return None
        return self.remote_intents(core, number).lock(work)

    def remote_intents(self, core: TransactionCore, number: int) -> RemoteIntents:
        if core.routed is None:
            core.routed = RemoteIntents(self.router, number, self._store.term)
        return core.routed

    # ---------------------------------------------------------------- writing

    def _coordinated(self, core: TransactionCore) -> Coordinated:
        return Coordinated(core, self.rules, self.router.owners(), self.piece_bytes)

    def work_of(self, core: TransactionCore) -> WorkByGroup:
        """Returns what Router.commit() would get, for a caller that commits without waiting."""
        return self._with_unlocked_reads(self._coordinated(core).commit(), core)

    def _with_unlocked_reads(self, work: WorkByGroup, core: TransactionCore) -> WorkByGroup:
        if core.routed is None:
            return work
        # Not present(), which may cost a timestamp grant beside that of the commit.
        since, reads = self.rules.newest(), core.routed.unlocked_reads(self._engine)
        return replace(work, unlocked=Part(since, 0, 0, 0, reads, b"")) if reads else work

    def validate_and_lock_anywhere(self, core: TransactionCore) -> int | None:
        """Does what validate_and_lock() does, by requests to the leaders of the statement's rows."""
        return again(partial(self._validate_and_lock, core))

    def lock_definitions(self, statement: SmallStatement) -> bool:
        """Keeps the definitions that a statement relies on by weak locks. Returns False if one is being changed."""
        locks = self._store.term.locks
        owner = locks.owner_of(statement.holder)
        return owner is not None and all(
            locks.try_acquire_weak(owner, definition_of(number), Mode.ROW_EXCLUSIVE) for number in statement.definitions
        )

    def _validate_and_lock(self, core: TransactionCore) -> int | None:
        transaction = self._coordinated(core)
        for work in transaction.statement():
            if transaction.is_for_engine(work) and not transaction.has_spilled:
                return None
            if not thread.may_wait:
                raise WouldBlock
            remote = self.remote_intents(core, transaction.holder)
            remote.marks_here = remote.marks_here or marks_here(core)
            remote.is_partial = remote.is_partial or transaction.has_spilled
            if work.parts and (outcome := remote.validate_and_lock(work)):
                return outcome
            transaction.note_intents(work.parts)
        remote.note_validated()
        return 0

    def committer(self, core: TransactionCore) -> Callable[[TransactionCore], int | None] | None:
        """Returns a function that commits the transaction, or None if this engine can commit it by itself. The function
        returns the timestamp, or None after a conflict."""
        transaction = self._coordinated(core)
        work = transaction.commit()
        return None if transaction.is_for_engine(work) else partial(self._commit, work)

    def _commit_large(self, core: TransactionCore) -> int | None:
        return self._commit(self._coordinated(core).large_commit(), core)

    def _commit(self, work: WorkByGroup, core: TransactionCore) -> int | None:
        work.count_trips(min(len(work.parts.keys() - {ROOT} | {*work.written}), 2))  # a prepare, and the commit
        if core.routed is not None:
            core.routed.delegated = None
        try:
            try:
                return self.router.commit(self._with_unlocked_reads(work, core))
            except HashSlotsMoved:
                if work.holder or work.delegated:  # its prepares have ended its intents, or its pieces are gone
                    raise
                return again(lambda: self.router.commit(self.work_of(core)))
        except HashSlotsMoved:
            note_conflict("a shard was split while the transaction committed; run it again", 0)
        except RetryableConflict as conflict:
            note_conflict(str(conflict).partition("; file ")[0], conflict.holder)
        return None

    def commit_blindly(self, batch: bytes) -> int:
        """Commits writes outside any transaction, and returns their timestamp. Returns 0 if this engine has to commit
        them by itself."""
        return Tries(BLIND_TIMEOUT_S).repeat(partial(self._try_blindly, loaded(self._engine, batch)))

    def _try_blindly(self, batch: bytes) -> int:
        """Raises RetryableConflict if a prepared transaction has one of the keys, or a group has been split."""
        snapshot = self.present() if self._engine.has_rules else self.rules.newest()
        work = blind_work(self._division(snapshot), snapshot, batch)
        if work.written == (ROOT,) and leads(self._engine):
            return 0
        try:
            return self.router.commit(work)
        except HashSlotsMoved as error:
            raise RetryableConflict from error
