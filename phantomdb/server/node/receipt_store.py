"""The store of receipts: rows that tell whether a client's call was committed, since they are committed with it.

Every protocol keeps its receipts here. A *session* is 16 bytes: chosen by a client of `connect`, or a hash of a MongoDB
session or of an HTTP transaction's token. All rows are `[number, Unix time, value]`, and are kept for a day.

    r|session|place              a receipt in the root; its value is the answer, or nil if that is not kept
    s|session|place|hash slot    a receipt in the group that has this hash slot
    r|session|1|name             a shard key note (receipts.py); its value is a list of fields
    r|session|ff                 a fence; its value is random

A place is the call's number modulo the session's window. The keys that this module passes around include the first
byte, which names their keyspace.
"""

from __future__ import annotations

import contextlib
import os
import time
from bisect import bisect_left
from collections.abc import Callable, Iterator
from math import inf
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import GroupUnavailable, NotLeader, RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.core.support import clock
from phantomdb.protocol.errors import AnswerLost
from phantomdb.protocol.values import codec, packed

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.store import Store
    from phantomdb.query.engine import QueryEngine

PREFIX = 0x72  # b"r"
SHARDED_PREFIX = 0x73  # b"s"
SESSION_BYTES = 16
KEPT_S = 24 * 3600
SWEEP_S = 3600  # between removals of old rows
SWEPT = 1000  # rows in one transaction
FENCE_TIMEOUT_S = 30.0


def receipt_key(session: bytes, place: int = 0, hash_slot: int = -1) -> bytes:
    """Without a hash slot, the key is in the root."""
    if hash_slot < 0:
        return b"%c%b%c" % (PREFIX, session, place)
    return b"%c%b%c%c" % (SHARDED_PREFIX, session, place, hash_slot)


def note_key(session: bytes, name: bytes) -> bytes:
    return receipt_key(session, 1) + name


def fence_key(session: bytes) -> bytes:
    return receipt_key(session, 0xFF)


def head(row: bytes) -> tuple[int, float]:
    """The number and time of a row, without decoding its value, which may need PyMongo."""
    number, when = codec.head(row, 2)
    return number, when


class ReceiptStore:
    """The receipts of one database. Any thread may call any method."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._next_sweep_s = 0.0  # sweep soon, since a shared folder's server is short-lived

    @staticmethod
    def of(engine: QueryEngine) -> ReceiptStore:
        return engine.shared(ReceiptStore, engine.store)

    @property
    def has_peers(self) -> bool:
        """Whether a session may go on in another process, which cannot end its connection here."""
        return self._store.replica is not None or self._store.is_attached

    # ---------------------------------------------------------------- writing

    def put(self, core: TransactionCore, key: bytes, number: int, value: object, bytes_max: float = inf) -> bytes:
        """Adds a row to a transaction, and returns it. A row of more than `bytes_max` loses its value."""
        now_s = clock.unix_s()
        if len(row := packed((number, now_s, value))) > bytes_max:
            row = packed((number, now_s, None))
        TransactionKeySpace(core, key[0]).put(key[1:], row)
        return row

    def fence(self, session: bytes) -> bytes | None:
        """From now on no earlier connection of this session commits anything, in any process. Returns the new fence;
        None if there are no peers. Raises NotLeader."""
        if not self.has_peers:
            return None
        return run(
            lambda age: KeyTransaction(self._store, None, age=age),
            lambda transaction: self.put(transaction.core, fence_key(session), 0, os.urandom(8)),
            timeout_s=FENCE_TIMEOUT_S,
        )

    # ---------------------------------------------------------------- finding

    def get(self, key: bytes, core: TransactionCore | None = None) -> bytes | None:
        """The committed row. With `core`, the row as that transaction sees it; its commit then validates the read."""
        if core is None:
            return self._keyspace(key[0]).get(key[1:])
        return TransactionKeySpace(core, key[0]).get_validated(key[1:])

    def all_of(self, session: bytes) -> Iterator[tuple[bytes, bytes]]:
        """The keys and rows of all receipts of a session. This asks every group."""
        for prefix in self._prefixes:
            for key, row in self._keyspace(prefix).scan(session, fence_key(session)[1:]):
                yield bytes((prefix,)) + key, row

    def outcome(self, session: bytes, number: int) -> int | None:
        """The commit timestamp of a call; None if it was not committed, and never will be if the session was fenced
        before. Raises AnswerLost if later calls have overwritten its receipt."""
        latest = 0
        for key, row in self.all_of(session):
            if (call := head(row)[0]) == number:
                return self._written_at(self._keyspace(key[0]), key[1:])
            latest = max(latest, call)
        if latest > number:
            raise AnswerLost("the outcome is no longer known: later calls of its session have replaced it")
        return None

    def _written_at(self, keys: KeySpace, key: bytes) -> int:
        return bisect_left(
            range(self._store.now() + 1), True, key=lambda since: not keys.changed_since(since, key, key + b"\0")
        )

    @property
    def _prefixes(self) -> tuple[int, ...]:
        return (PREFIX, SHARDED_PREFIX) if self._store.is_sharded else (PREFIX,)

    def _keyspace(self, prefix: int) -> KeySpace:
        return KeySpace(self._store.engine, prefix)

    # ---------------------------------------------------------------- expiring

    def sweep_if_due(self, submit: Callable[[Callable[[], None]], object]) -> None:
        """Each protocol that writes receipts calls this now and then. `submit` runs a function in another thread."""
        if time.monotonic() >= self._next_sweep_s:
            self._next_sweep_s = time.monotonic() + SWEEP_S
            submit(self.sweep)

    def sweep(self) -> None:
        """Removes the rows that are older than KEPT_S."""
        oldest = clock.unix_s() - KEPT_S
        with contextlib.suppress(GroupUnavailable, NotLeader, SnapshotTooOld):  # the next sweep goes on
            for prefix in self._prefixes:
                old = [key for key, row in self._keyspace(prefix).scan() if head(row)[1] < oldest]
                for start in range(0, len(old), SWEPT):
                    with contextlib.suppress(RetryableConflict), KeyTransaction(self._store, prefix) as transaction:
                        for key in old[start : start + SWEPT]:
                            if (row := transaction.kv.get(key)) is not None and head(row)[1] < oldest:
                                transaction.kv.delete(key)
