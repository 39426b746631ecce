"""Open cursors and transactions, which all connections of an open database share.

A client takes whichever connection is free, so neither belongs to one. No message says that a client is gone: a
transaction is rolled back when the connection that used it last closes, and an idle cursor is closed.
"""
from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.document.errors import DocumentError
from phantomdb.frontends.document.wire.messages import encoded, with_array

if TYPE_CHECKING:
    from phantomdb.core.query.session import Session
    from phantomdb.frontends.document.watching import ChangeStream

IDLE_S = 600.0                           # after which an idle cursor is closed, as in MongoDB
BATCH_BYTES = 16 << 20
COMMITTED_MAX = 10_000                   # transactions that are kept in case their client repeats the commit
FIRST_BATCH = 101                        # documents


class CursorNotFound(DocumentError):
    number, code_name, phantom_code = 43, "CursorNotFound", "document_no_cursor"


class OpenCursor:
    """Documents that a client fetches in batches. `close`: releases the snapshot."""

    def __init__(self, documents: Iterator[Any], namespace: str, user: str, close: Callable[[], object]) -> None:
        self._documents, self.namespace, self.user, self._close = documents, namespace, user, close
        self.mutex = threading.Lock()                        # held while a batch is fetched
        self.used_s = time.monotonic()
        self.is_done = False
        self._waiting: bytes | None = None                   # did not fit into the previous batch
        self.session: Session | None = None                  # its own session; None: it uses that of a transaction

    def batch(self, count: int | None, max_time_ms: int | None = None) -> tuple[list[bytes], dict[str, Any]]:
        """(next documents, other fields of the answer)"""
        encoded_documents: list[bytes] = []
        size = 0
        while not self.is_done:
            if self._waiting is None:
                document = next(self._documents, None)
                if document is None:
                    self.close()
                    break
                self._waiting = encoded(document)
            # Reads one document more than the batch has, to know whether it is the last batch.
            if len(encoded_documents) == count or (encoded_documents and size + len(self._waiting) > BATCH_BYTES):
                break
            encoded_documents.append(self._waiting)
            size += len(self._waiting)
            self._waiting = None
        return encoded_documents, {}

    def close(self) -> None:
        self.is_done = True
        self._close()


class ChangeCursor(OpenCursor):
    """The cursor of a change stream, which waits for events and ends when its collection is dropped."""

    def __init__(self, events: ChangeStream, namespace: str, user: str) -> None:
        super().__init__(events, namespace, user, events.close)
        self._events = events

    def batch(self, count: int | None, max_time_ms: int | None = None) -> tuple[list[bytes], dict[str, Any]]:
        events: list[bytes] = []
        wait_s = 0.0 if count == 0 else 1.0 if max_time_ms is None else max_time_ms / 1000
        while len(events) < (FIRST_BATCH if count is None else count) and (
                event := self._events._poll(0.0 if events else wait_s)) is not None:
            events.append(encoded(event))
        self.is_done = not self._events.alive
        return events, {"postBatchResumeToken": self._events.resume_token}


def batch_answer(cursor: OpenCursor, number: int, batch: tuple[list[bytes], dict[str, Any]], name: str
                 ) -> dict[str, Any]:
    documents, more = batch
    return {"cursor": with_array(name, documents, {
        "id": _int64(0 if cursor.is_done else number), "ns": cursor.namespace, **more}), "ok": 1.0}


def _int64(number: int) -> Any:
    from bson import Int64
    return Int64(number)


class Shared:
    """The cursors and transactions. All threads may use it."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()                       # guards the attributes below
        self._cursors: dict[int, OpenCursor] = {}
        self.transactions: dict[tuple[str, bytes], Any] = {}
        self.connection_count = 0
        self.profiles: dict[str, Any] = {}                   # by name of the database: profile.py

    def keep(self, cursor: OpenCursor) -> int:
        """Stores a cursor and returns the number by which the client fetches more."""
        number = secrets.randbits(62) + 1
        now_s = time.monotonic()
        with self._mutex:
            idle = [key for key, other in self._cursors.items() if now_s - other.used_s > IDLE_S]
            self._cursors[number] = cursor
        self.kill(idle)
        return number

    def more(self, number: int, user: str, count: int | None, max_time_ms: int | None) -> dict[str, Any]:
        """The next batch of a cursor. CursorNotFound."""
        with self._mutex:
            cursor = self._cursors.get(number)
        if cursor is None or cursor.user != user:
            raise CursorNotFound(f"cursor id {number} not found")
        with cursor.mutex:
            try:
                batch = cursor.batch(count, max_time_ms)
            except BaseException:
                cursor.close()
                raise
            finally:
                cursor.used_s = time.monotonic()
                if cursor.is_done or number not in self._cursors:
                    cursor.close()                           # done, or killed meanwhile
                    self._cursors.pop(number, None)
        return batch_answer(cursor, number, batch, "nextBatch")

    def kill(self, numbers: list[int], user: str | None = None) -> list[int]:
        """Closes cursors and returns the numbers of those that existed."""
        killed = []
        for number in numbers:
            cursor = self._cursors.get(number)
            if cursor is None or (user is not None and cursor.user != user):
                continue
            self._cursors.pop(number, None)
            killed.append(number)
            if cursor.mutex.acquire(blocking=False):         # otherwise the fetching thread closes it
                try:
                    cursor.close()
                finally:
                    cursor.mutex.release()
        return killed

    def forget_committed(self) -> None:
        """Removes committed transactions if there are many."""
        if len(self.transactions) > COMMITTED_MAX:
            for key, transaction in list(self.transactions.items()):
                if transaction.context is None:
                    self.transactions.pop(key, None)

    def joined(self) -> None:
        with self._mutex:
            self.connection_count += 1

    def left(self) -> None:
        """Counts a closed connection. The last one closes all cursors."""
        with self._mutex:
            self.connection_count -= 1
            is_last = not self.connection_count
        if is_last:
            self.kill(list(self._cursors))
