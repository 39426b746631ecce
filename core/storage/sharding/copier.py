"""Copies a table from the root into the groups while it is written, before it has rules.

    clear      deletes what an earlier attempt has left there
    follow     the first call copies all keys at a snapshot; each later one what the root has committed since
    ...        the caller stops the writers, follows once more, and commits the rules (query/tables/sharding.py)

Each commit goes to one group, and validates in the root that the move still has its token, and its ids no rules. So a
copier that was cut off or overtaken writes nothing. Feeds leave these commits out (moved_rows.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace, Snapshot
from phantomdb.core._ext.storage.sharding import Rule, divide, encode, encode_range
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding import moves, rules
from phantomdb.core.storage.sharding.changes import PAGE_BYTES, WRITE_BYTES, Changes
from phantomdb.core.storage.sharding.messages import IS_BLIND, Part
from phantomdb.core.storage.sharding.moved_rows import SIGN_OF_COPIES
from phantomdb.core.storage.sharding.router import (
    ALL_HASH_SLOTS,
    PREFIXES_PER_HASH_SLOT,
    ROOT,
    HashSlotsMoved,
    WorkByGroup,
)
from phantomdb.core.storage.sharding.rules import ID_BYTES, TABLES
from phantomdb.core.storage.transactions import Tries
from phantomdb.core.support.stopping import check

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store

PAIR_BYTES = 64  # what a write takes in a memtable beside its key and value
COMMIT_TIMEOUT_S = 30.0


class Outdated(Exception):
    """The move has to begin anew: its table was redefined, or it has another token."""


class Copier:
    """One attempt at the move with the `row` of moves.begin(). `stored_rules` are those that the ids are to get. Its
    calls raise Outdated, FeedLost, and the errors of a commit; after any of them it can only be closed."""

    def __init__(self, store: Store, table: int, row: bytes, stored_rules: Mapping[int, bytes]) -> None:
        assert store.engine.routing is not None
        self.table, self.row, self.stored_rules = table, row, stored_rules
        self._engine, self._routing, self._changes = store.engine, store.engine.routing, Changes(store)
        self._rules = {number: Rule(data) for number, data in stored_rules.items()}
        self._unruled = [
            number
            for number in moves.ids_in(row)
            if number in self._rules or not self._routing.rules.is_sharded(number)
        ]
        self._copied: Snapshot | None = None  # the copies stand at it, and it keeps the later versions

    def close(self) -> None:
        if self._copied is not None:
            self._copied.close()

    def clear(self) -> None:
        self._commit(
            b"".join([encode_range(TABLES + low, TABLES + high) for low, high in map(_range_of, self._unruled)])
        )

    def follow(self, snapshot: int = 0) -> None:
        """Brings the copies to a snapshot; 0 is the present."""
        with ExitStack() as stack:
            now = stack.enter_context(KeySpace(self._engine, TABLES[0]).snapshot_at(snapshot))
            if any(self._routing.rules.of(number, now.timestamp) for number in self._rules):  # it waits at their gates
                raise Outdated
            if self._copied is None:
                self._write(pair for number in sorted(self._rules) for pair in now.scan(*_range_of(number)))
            else:
                self._replay(self._copied.timestamp, now.timestamp)
            stack.pop_all()
        self.close()
        self._copied = now

    def _replay(self, reached: int, until: int) -> None:
        ranges = dict(map(_range_of, self._rules))
        newest: dict[bytes, bytes | None] = {}
        size = 0
        for _, writes in self._changes.commits(TABLES[0], reached, until):
            check()
            for key, value, end in writes:
                if end is None:
                    if key[:ID_BYTES] in ranges:
                        newest[key] = value
                        if (size := size + WRITE_BYTES + len(key) + len(value or b"")) > PAGE_BYTES:
                            self._write(newest.items())
                            newest, size = {}, 0
                elif met := [
                    (max(key, low), min(end, high)) for low, high in ranges.items() if key < high and low < end
                ]:
                    self._write(newest.items())
                    self._commit(b"".join([encode_range(TABLES + low, TABLES + high) for low, high in met]))
                    newest, size = {}, 0
        self._write(newest.items())

    def _write(self, pairs: Iterable[tuple[bytes, bytes | None]]) -> None:
        piece: list[tuple[bytes, bytes | None]] = []
        size = 0
        for key, value in pairs:
            piece.append((TABLES + key, value))
            if (size := size + PAIR_BYTES + len(key) + len(value or b"")) >= self._routing.piece_bytes:
                self._commit(encode(piece))
                piece, size = [], 0
        self._commit(encode(piece))

    def _commit(self, batch: bytes) -> None:
        if batch:
            Tries(COMMIT_TIMEOUT_S).repeat(partial(self._try, batch))

    def _try(self, batch: bytes) -> None:
        """Commits a batch group by group. After a conflict all of it may be sent again."""
        check()
        router, keys = self._routing.router, [number.to_bytes(ID_BYTES) for number in self._unruled]
        with KeySpace(self._engine, rules.PREFIX).snapshot_at(0) as stored:
            since = stored.timestamp
            if moves.pending(self._engine, since).get(self.table) != self.row or any(map(stored.get, keys)):
                raise Outdated
            read = [bytes((moves.PREFIX,)) + moves.key_of(self.table), *[bytes((rules.PREFIX,)) + key for key in keys]]
            in_root = Part(since, 0, 0, 0, encode([(key, None) for key in read]), b"").encode()
            shares = divide(batch, router.owners(), self._rules.get, lambda _start, _stop: ALL_HASH_SLOTS)
            for group, (writes, hash_slots, _) in shares.items():
                sign = encode([(TABLES + SIGN_OF_COPIES, None)], group * PREFIXES_PER_HASH_SLOT | 1)
                part = Part(since, 0, hash_slots | 1 << group, IS_BLIND, b"", sign + writes).encode()
                try:
                    router.commit(WorkByGroup(since, {ROOT: in_root, group: part}, (group,)))
                except HashSlotsMoved as error:
                    raise RetryableConflict("a shard was split while a table was copied; try again") from error


def _range_of(number: int) -> tuple[bytes, bytes]:
    return number.to_bytes(ID_BYTES), (number + 1).to_bytes(ID_BYTES)
