"""The sessions of a server's clients: which connection holds which, and what has become of their calls.

A session that reconnects must not have anything committed behind its back. On one server it ends its earlier connection
and waits for that one's call. In a cluster that connection may be at any node, even one that is cut off. So the session
also puts a new value into its *fence*, a row that each of its commits validates (receipts.py).
"""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time
from bisect import bisect_left
from typing import TYPE_CHECKING, Protocol

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.errors import GroupUnavailable, NotLeader, PhantomError, RetryableConflict, SnapshotTooOld
from phantomdb.core.support import clock
from phantomdb.protocol.errors import AnswerLost
from phantomdb.protocol.values import packed
from phantomdb.server.node.receipts import PREFIX, SHARDED_PREFIX, fence_key, head, keyspaces, require_identity

if TYPE_CHECKING:
    from phantomdb.core.database import Database

KEPT_S = 24 * 3600
SWEEP_S = 3600  # between removals of old receipts
SWEPT = 1000  # rows in one transaction
FENCE_TIMEOUT_S = 30.0  # for the call of an earlier connection to end


class Holder(Protocol):
    """A connection, as far as its session is concerned."""

    connection: socket.socket


class Sessions:
    """The clients' sessions, by their identities. Any thread may call any method."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._mutex = threading.Lock()
        self._holders: dict[bytes, tuple[Holder, threading.Lock]] = {}  # the lock is released when it leaves
        self._next_sweep_s = 0.0  # sweep soon, since a shared folder's server is short-lived

    def enter(self, identity: bytes, holder: Holder) -> None:
        """Raises PhantomError if the call of an earlier connection does not end."""
        ended = threading.Lock()
        ended.acquire()
        while True:
            with self._mutex:
                before = self._holders.get(identity)
                if before is None:
                    self._holders[identity] = holder, ended
                    return
            self._end(*before)

    def leave(self, identity: bytes, holder: Holder) -> None:
        """Called when none of the connection's calls runs any more."""
        with self._mutex:
            entry = self._holders.get(identity)
            if entry is not None and entry[0] is holder:
                del self._holders[identity]
                entry[1].release()

    @staticmethod
    def _end(holder: Holder, ended: threading.Lock) -> None:
        with contextlib.suppress(OSError):
            holder.connection.shutdown(socket.SHUT_RDWR)  # the loop notices
        if not ended.acquire(timeout=FENCE_TIMEOUT_S):
            raise PhantomError("a call of an earlier connection of this session still runs")
        ended.release()  # others may wait for the same

    def fence(self, identity: bytes) -> bytes | None:
        """From now on no earlier connection of this session commits anything, at any node. Returns the new row; None
        outside a cluster or a worker. Raises NotLeader."""
        if self._database.store.replica is None and not self._database.store.is_attached:
            return None
        require_identity(identity)
        row = packed([0, int(clock.unix_s()), os.urandom(8)])
        self._database.run(
            lambda transaction: TransactionKeySpace(transaction.core, PREFIX).put(fence_key(identity), row),
            timeout_s=FENCE_TIMEOUT_S,
        )
        return row

    def outcome(self, identity: bytes, number: int, asking: Holder) -> int | None:
        """The commit timestamp of a call; None if it was not committed, and never will be if the session was fenced
        before. Raises AnswerLost if later calls have overwritten its receipt."""
        with self._mutex:
            before = self._holders.get(identity)
        if before is not None and before[0] is not asking:
            self._end(*before)
        latest = 0
        for keys in keyspaces(self._database):
            for key, row in keys.scan(identity, fence_key(identity)):
                call, _ = head(row)
                if call == number:
                    return self._committed(keys, key)
                latest = max(latest, call)
        if latest > number:
            raise AnswerLost("the outcome is no longer known: later calls of its session have replaced it")
        return None

    def _committed(self, keys: KeySpace, key: bytes) -> int:
        now = self._database.timestamp
        return bisect_left(
            range(now + 1), True, key=lambda timestamp: not keys.changed_since(timestamp, key, key + b"\0")
        )

    @property
    def is_sweep_due(self) -> bool:
        return time.monotonic() >= self._next_sweep_s

    def sweep(self) -> None:
        """Removes old receipts."""
        self._next_sweep_s = time.monotonic() + SWEEP_S
        with contextlib.suppress(GroupUnavailable, NotLeader, SnapshotTooOld):  # the next sweep goes on
            self._sweep(clock.unix_s() - KEPT_S)

    def _sweep(self, oldest: float) -> None:
        for prefix, space in zip((PREFIX, SHARDED_PREFIX), keyspaces(self._database), strict=False):
            old = [key for key, row in space.scan() if head(row)[1] < oldest]
            for start in range(0, len(old), SWEPT):
                with contextlib.suppress(RetryableConflict), self._database.transaction() as transaction:
                    keys = TransactionKeySpace(transaction.core, prefix)
                    for key in old[start : start + SWEPT]:
                        if (row := keys.get(key)) is not None and head(row)[1] < oldest:
                            keys.delete(key)
