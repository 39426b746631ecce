"""Groups without a cluster: plain stores in one process behind a Router, so that any test can run over sharded tables.

    db = phantomdb.open(folder)
    groups = LocalGroups(db.store, 4)

It follows the protocol of a cluster (timestamp grants, prepare, commit at the primary, resolve intents), but nothing
fails and no message is sent. The groups' folders lie in the root's.
"""

from __future__ import annotations

import itertools
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Container, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TypeVar

from phantomdb.cluster.fragments.answering import fragments_of
from phantomdb.cluster.searches import answer_search
from phantomdb.core._ext.storage.sharding import TIMESTAMP_RANGE, keep_versions, oldest_snapshot
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.sharding.messages import ends_locking
from phantomdb.core.storage.sharding.participant import Participant
from phantomdb.core.storage.sharding.router import (
    ALL_HASH_SLOTS,
    HASH_SLOT_COUNT,
    ROOT,
    Delegated,
    MustWait,
    NeedsGrant,
    Return,
    Step,
    WorkByGroup,
)
from phantomdb.core.storage.sharding.routing import attach
from phantomdb.core.storage.store import Store
from phantomdb.embedded.instance import instance_of
from phantomdb.query.planning import foreign_changes

T = TypeVar("T")
FOLDER = "groups"
NO_BOUND = 1 << 63
WAIT_S = 120.0
PAUSE_S = 0.0002
WATCH_S = 0.005


class LocalGroups:
    """`count` groups, a power of two, for the root `store`. `requests` counts what a cluster would send, by kind.
    The groups in `led` count as those of this node, and the others as those of other nodes."""

    def __init__(self, store: Store, count: int = 2, led: Container[int] = ()) -> None:
        self._led = led
        size = HASH_SLOT_COUNT // count
        self.requests: Counter[str] = Counter()
        self._owners = bytes(hash_slot - hash_slot % size for hash_slot in range(HASH_SLOT_COUNT))
        self._control, self._root = store.control, store.engine
        self._mutex = threading.Lock()  # guards the grants
        self._numbers = itertools.count()
        self._run = os.urandom(8)
        self._delegated: set[bytes] = set()
        self._staging = threading.RLock()  # no piece may follow abandon(), since nothing here would recover it
        options = replace(
            store.options,
            partitions=HASH_SLOT_COUNT,
            memtable_bytes=size * count * (4 << 20),
            log_segment_bytes=1 << 20,
        )
        if not store.file_system.exists(store.path(FOLDER)):
            store.file_system.make_dir(store.path(FOLDER))
        self.stores = {
            group: Store(store.path(f"{FOLDER}/{group}"), options) for group in range(0, HASH_SLOT_COUNT, size)
        }
        newest = max(group.engine.visible_timestamp for group in self.stores.values())
        self.participants = {ROOT: Participant(store, ROOT, newest)}
        self._now = 0
        grant_ts, fragments = self._grant(), fragments_of(lambda: instance_of(store).queries)
        for group, its_store in self.stores.items():
            hash_slots = ALL_HASH_SLOTS >> HASH_SLOT_COUNT - size << group
            self.participants[group] = Participant(its_store, group, grant_ts, hash_slots, answer_search, fragments)
        self._recover()
        self.routing = attach(store, self)
        self.routing.piece_bytes = min(self.routing.piece_bytes, 1 << 20)

    def close(self) -> None:
        for store in self.stores.values():
            store.close()

    def _recover(self) -> None:
        for group, participant in self.participants.items():
            for transaction, prepared in list(participant.prepared.items()):
                primary = self.participants[prepared.primary]
                commit_ts, _ = self._call(primary, partial(primary.check_outcome, transaction, prepared.stamp, True))
                self._resolve_intents([group], transaction, commit_ts)

    def _grant(self) -> int:
        with self._mutex:
            grant_ts, index = self.participants[ROOT].reserve_range(NO_BOUND)
            assert index is not None
            self._control.wait_until_decided(index, round(WAIT_S * 1000))
            oldest = oldest_snapshot(self._root) or self._now or grant_ts
            for store in self.stores.values():
                keep_versions(store.engine, oldest)
            self._now = grant_ts + TIMESTAMP_RANGE - 2
        return grant_ts

    def _call(self, participant: Participant, call: Callable[[], T]) -> T:
        deadline = time.monotonic() + WAIT_S
        while True:
            try:
                return call()
            except NeedsGrant:
                participant.adopt(self._grant())
            except MustWait:
                if time.monotonic() > deadline:
                    raise RetryableConflict("a prepared transaction does not end") from None
                time.sleep(PAUSE_S)

    def _count(self, kind: str) -> None:
        """Counts a request, unless it is the planner's periodic poll, which would fall into a count by chance."""
        if threading.current_thread().name != foreign_changes.THREAD_NAME:
            self.requests[kind] += 1

    def _ask(self, kind: str, group: int, call: Callable[[Participant], T]) -> T:
        self._count(kind)
        participant = self.participants[group]
        return self._call(participant, partial(call, participant))

    # ---------------------------------------------------------------- the Router

    def owners(self) -> bytes:
        return self._owners

    def now(self) -> int:
        return self._now

    def led(self, group: int) -> Participant | None:
        return self.participants[group] if group in self._led else None

    def local(self, group: int, _holder: int) -> Participant | None:
        return self.led(group)

    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        self._count("trip")
        return [
            self._ask("read", group, partial(Participant.read, request=request, may_block=True))
            for group, request in requests
        ]

    def watch(self, after: int, changed: threading.Event) -> None:
        def look() -> None:
            with suppress(PhantomError):  # the database is closed
                while not any(participant.last > after for participant in self.participants.values()):
                    self._root.check()
                    if changed.wait(WATCH_S):
                        return
                self._grant()
            changed.set()

        threading.Thread(target=look, name="phantomdb-watch", daemon=True).start()

    def validate_and_lock(self, work: WorkByGroup, step: Step) -> int:
        outcome = 0
        for group, part in sorted(work.parts.items()):
            call = partial(Participant.validate_and_lock, data=part, step=step, may_block=True)
            if ends_locking(outcome := self._ask("settle", group, call) or outcome, part):
                break
        return outcome

    def lock(self, work: WorkByGroup, granted: set[int]) -> int:
        outcome = 0
        for group, part in sorted(work.parts.items()):
            if (found := self._ask("lock", group, partial(Participant.lock, data=part, may_block=True))) > 0:
                return found
            granted.add(group)
            outcome = outcome or found
        return outcome

    def give_back(self, given: Return, groups: Sequence[int]) -> None:
        for group in groups:
            self._ask("give back", group, partial(Participant.give_back, given=given))

    def release_now(self, holder: int, groups: Sequence[int]) -> bool:
        self.release(holder, groups)
        return True

    def release(self, holder: int, groups: Sequence[int]) -> None:
        for group in groups:
            self.participants[group].release(holder)

    def _new_name(self) -> bytes:
        return self._run + b"%d" % next(self._numbers)

    def delegate(self, _snapshot: int) -> bytes:
        self._delegated.add(name := self._new_name())
        return name

    def stage(self, name: bytes, group: int, part: bytes) -> None:
        with self._staging:
            if name not in self._delegated:
                raise RetryableConflict("the transaction has ended")
            stage = partial(Participant.stage, transaction=name, primary=ROOT, data=part, may_block=True)
            self._ask("own stage", group, stage)

    def abandon(self, delegated: Delegated) -> None:
        with self._staging, suppress(PhantomError):
            self._delegated.discard(delegated.name)
            self._resolve_intents(delegated.groups, delegated.name, 0)

    def commit(self, work: WorkByGroup) -> int:
        transaction, primary = work.delegated.name if work.delegated else self._new_name(), work.written[0]
        asked = set(work.delegated.groups if work.delegated else ())
        self._delegated.discard(transaction)
        commit_ts = 0
        try:
            for piece in work.pieces or ():
                asked.update(piece)
                for group, part in piece.items():
                    self._ask(
                        "stage",
                        group,
                        partial(Participant.stage, transaction=transaction, primary=primary, data=part, may_block=True),
                    )
            others = [group for group in work.parts if group not in (primary, ROOT)]
            asked.update(others)
            stamps = [
                self._ask(
                    "prepare",
                    group,
                    partial(
                        Participant.prepare,
                        transaction=transaction,
                        primary=primary,
                        data=work.parts[group],
                        may_block=True,
                    ),
                )
                for group in others
            ]
            root = None if (root_part := work.root_part(primary)) is None else (self._root, root_part)
            commit_ts = self._ask(
                "commit",
                primary,
                partial(
                    Participant.commit,
                    data=work.parts[primary],
                    above=max(stamps, default=0),
                    transaction=transaction if asked else None,
                    root=root,
                    may_block=True,
                ),
            )
        finally:
            self._resolve_intents(asked, transaction, commit_ts)
        return commit_ts

    def _resolve_intents(self, groups: Iterable[int], transaction: bytes, commit_ts: int) -> None:
        for group in groups:
            while transaction in self.participants[group].prepared:
                self._ask(
                    "finish",
                    group,
                    partial(Participant.resolve_intents, transaction=transaction, commit_ts=commit_ts, may_block=True),
                )
