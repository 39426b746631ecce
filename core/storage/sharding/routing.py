"""Routing: what the root's engine calls when a key, a range or a commit may belong to another node.

The engine tests first, in C, whether that is possible at all (core/_ext/storage/routed.pxd). So who spreads nothing and
writes at the leader never comes here.
"""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Literal

from phantomdb.core._ext.spread.batches import begin_locking, encode, encode_locks, encode_range, loaded, marks_here
from phantomdb.core._ext.spread.placer import Placer, SmallCommit
from phantomdb.core._ext.spread.state import leads, note_conflict, set_routing
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
from phantomdb.core.errors import InvalidArgument, RetryableConflict
from phantomdb.core.storage.sharding.claimed import Claimed
from phantomdb.core.storage.sharding.commits import Coordinated, Division, blind_work
from phantomdb.core.storage.sharding.fetching import Fetchers, Fetching
from phantomdb.core.storage.sharding.messages import Read, encode_request
from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_TREES, ROOT, OlderLeader, Router, TreesMoved, Work, again
from phantomdb.core.storage.sharding.rules import Rules, find_rules
from phantomdb.core.storage.transactions import Tries

if TYPE_CHECKING:
    from phantomdb.core.storage.store import LocalStore

BLIND_TIMEOUT_S = 30.0
PIECES = 32  # in what a transaction may keep in memory


def attach(store: LocalStore, router: Router) -> Routing:
    """From now on the root `store` takes any statement, whether it leads or not, and reaches groups by `router`."""
    routing = Routing(store, router)
    find_rules(store.engine)
    set_routing(store.engine, routing)
    return routing


class Routing:
    """All keys are internal keys, and a snapshot of 0 is the present. Any thread may call any method."""

    def __init__(self, store: LocalStore, router: Router) -> None:
        self.router, self.now = router, router.now
        self.rules = Rules(store.engine)
        self.piece_bytes = store.transaction_bytes // PIECES
        self._engine = store.engine
        self._placer = Placer(store.engine, self.rules)
        self.fetching = Fetching(router, self.rules, self._placer, {})
        store.engine.installer = weakref.WeakMethod(self._commit_large)

    def present(self) -> int:
        """A timestamp after every commit that this thread knows of."""
        return max(self.now() & ~1, self.rules.newest())

    def _division(self, snapshot: int) -> Division:
        return Division(self.rules, self.router.owners(), snapshot, {})

    # ---------------------------------------------------------------- reading

    def read(self, key: bytes, snapshot: int) -> bytes | Literal[False] | None:
        """The key's value; False: it lies in the root."""
        return self.fetching.read(key, snapshot or self.present())

    def prefetch(self, keys: Iterable[bytes], snapshot: int) -> None:
        """Fetches these rows in one trip, for reads by this thread that follow."""
        self.fetching.prefetch(keys, snapshot & ~1)

    def scan(
        self, start: bytes, stop: bytes, is_reverse: bool, limit: int | None, snapshot: int
    ) -> tuple[int, Fetchers | None, bool]:
        """The snapshot, and what Fetching.scan() returns."""
        snapshot = snapshot or self.present()
        return snapshot, *self.fetching.scan(start, stop, is_reverse, limit, snapshot & ~1)

    def changed_since(self, timestamp: int, start: bytes, stop: bytes) -> bool:
        """Whether the range has changed outside the root, or may yet change for a snapshot that this node has."""

        def ask() -> bool:
            groups = groups_of(self.fetching.trees_of(start, stop, newest) & ALL_TREES, self.router.owners())
            return bool(groups) and any(
                self.router.read(
                    [
                        (group, encode_request(Read.CHANGED, trees, newest, timestamp, encode_range(start, stop)))
                        for group, trees in groups.items()
                    ]
                )
            )

        newest = self.rules.newest()
        return self.rules.changed_since(timestamp, start, stop) or again(ask)

    def holder(self, key: bytes, other_than: int) -> int | None:
        """As Engine.holder(); None: the engine knows."""

        def ask() -> int | None:
            ((group, (batch, trees, _)),) = self._division(self.rules.newest()).reads(encode([(key, None)])).items()
            if group == ROOT and leads(self._engine):
                return None
            (answer,) = self.router.read([(group, encode_request(Read.HOLDER, trees, 0, other_than, batch))])
            return int.from_bytes(answer, "little")

        return None if not key or (not self._engine.has_rules and leads(self._engine)) else again(ask)

    def holds(self, core: TransactionCore, key: bytes, number: int) -> bool:
        """Whether the transaction with this number holds the key through the router, in any mode."""

        def ask() -> bool:
            ((group, (batch, trees, _)),) = self._division(self.rules.newest()).reads(encode([(key, None)])).items()
            if core.routed is None or group not in core.routed.held:
                return False
            return any(self.router.read([(group, encode_request(Read.HOLDS, trees, 0, number, batch))]))

        try:
            return core.routed is not None and again(ask)
        except InvalidArgument:  # a leader of an older version
            return False

    # ---------------------------------------------------------------- locking

    def lock_key(self, core: TransactionCore, number: int, key: bytes, mode: int, *, in_all_groups: bool) -> int | None:
        """As row_locks.lock_key(); None: the engine does it."""
        if not self._engine.has_rules and core.routed is None and leads(self._engine):
            return None
        outcome = again(partial(self._lock, core, number, encode_locks([(key, mode)]), in_all_groups))
        if outcome == 0 and core.routed is not None:
            core.routed.unchanged.add((key, mode))
        return outcome and max(outcome, 0)

    def lock_range(self, core: TransactionCore, number: int, start: bytes, stop: bytes) -> bool:
        """From now on no other transaction may commit a write to the range. False: the engine sees to that."""
        return again(partial(self._lock, core, number, encode_range(start, stop), False)) is not None

    def _lock(self, core: TransactionCore, number: int, batch: bytes, in_all_groups: bool) -> int | None:
        """As Router.lock(); None: the engine does it."""
        begin_locking(core, number)
        transaction = self._coordinated(core)
        work = transaction.locks(batch, in_all_groups=in_all_groups)
        if transaction.is_for_engine(work):
            return None
        try:
            return self._claimed(core, number).lock(work)
        except OlderLeader:
            if not self.router.has_older_nodes():  # so the caller has not locked it in their way
                raise RetryableConflict("a node of an older version has come back; run it again") from None
            return -1

    def _claimed(self, core: TransactionCore, number: int) -> Claimed:
        if core.routed is None:
            core.routed = Claimed(self.router, number)
        return core.routed

    # ---------------------------------------------------------------- writing

    def _coordinated(self, core: TransactionCore) -> Coordinated:
        return Coordinated(core, self.rules, self.router.owners(), self.piece_bytes)

    def written_tree(self, core: TransactionCore) -> int:
        return self._placer.written_tree(core) if self.router.owners() else -1

    def small_commit(self, core: TransactionCore) -> SmallCommit | None:
        """For Participant.commit_small(); None: the transaction needs work_of()."""
        return self._placer.small_commit(core, self.router.owners())

    def work_of(self, core: TransactionCore) -> Work:
        """What Router.commit() would get, for a caller that commits without waiting."""
        return self._coordinated(core).commit()

    def settle(self, core: TransactionCore) -> int | None:
        """As TransactionCore.settle(); None: the engine does it."""
        return again(partial(self._settle, core))

    def _settle(self, core: TransactionCore) -> int | None:
        transaction = self._coordinated(core)
        for work in transaction.statement():
            if transaction.is_for_engine(work) and not transaction.has_spilled:
                return None
            claimed = self._claimed(core, transaction.holder)
            claimed.marks_here = claimed.marks_here or marks_here(core)
            claimed.is_partial = claimed.is_partial or transaction.has_spilled
            if work.parts and (outcome := claimed.settle(work)):
                return outcome
            transaction.note_claims(work.parts)
        claimed.note_settled()
        return 0

    def committer(self, core: TransactionCore) -> Callable[[TransactionCore], int | None] | None:
        """What commits the transaction and returns its timestamp, or None after a conflict. None: the engine does."""
        transaction = self._coordinated(core)
        work = transaction.commit()
        return None if transaction.is_for_engine(work) else partial(self._commit, work)

    def _commit_large(self, core: TransactionCore) -> int | None:
        return self._commit(self._coordinated(core).large_commit(), core)

    def _commit(self, work: Work, core: TransactionCore) -> int | None:
        try:
            try:
                return self.router.commit(work)
            except TreesMoved:
                if work.holder:  # its prepares have ended its claims
                    raise
                return again(lambda: self.router.commit(self.work_of(core)))
        except TreesMoved:
            note_conflict("a group was split while the transaction committed; run it again", 0)
        except RetryableConflict as conflict:
            note_conflict(str(conflict).partition("; file ")[0], conflict.holder)
        return None

    def commit_blindly(self, batch: bytes) -> int:
        """Commits writes outside any transaction, and returns their timestamp; 0: the engine does it."""
        batch, tries = loaded(self._engine, batch), Tries(BLIND_TIMEOUT_S)
        while True:
            snapshot = self.present() if self._engine.has_rules else self.rules.newest()
            work = blind_work(self._division(snapshot), snapshot, batch)
            if work.written == (ROOT,) and leads(self._engine):
                return 0
            try:
                return self.router.commit(work)
            except (RetryableConflict, TreesMoved) as error:  # a prepared transaction has one of the keys
                tries.wait(error if isinstance(error, RetryableConflict) else RetryableConflict())
