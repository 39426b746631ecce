"""Open cursors, which any connection of their user may continue. One that is idle for ten minutes is closed."""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from bson import Int64

from phantomdb.frontends.document.tailing import AWAIT_S, Tail
from phantomdb.frontends.document.wire.failures import CursorNotFound
from phantomdb.frontends.document.wire.messages import sendable, with_array
from phantomdb.query.memory_account import Room

if TYPE_CHECKING:
    from phantomdb.core.storage.term import Term
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.watching import ChangeStream
    from phantomdb.plugin import Cancellation, Session

IDLE_S = 600.0  # after which an idle cursor is closed, as in MongoDB
LOOK_S = 0.25  # between two looks of a waiting change stream whether its node still leads
BATCH_BYTES = 16 << 20
FIRST_BATCH = 101  # documents


class OpenCursor:
    """Documents that a client fetches in batches. `close`: releases the snapshot."""

    def __init__(self, documents: Iterator[Document], namespace: str, user: str, close: Callable[[], object]) -> None:
        self._documents, self.namespace, self.user, self._close = documents, namespace, user, close
        self.mutex = threading.Lock()  # held while a batch is fetched
        self.used_s = time.monotonic()
        self.is_done = False
        self._waiting: bytes | None = None  # did not fit into the previous batch
        self.session: Session | None = None  # its own, or that of its transaction
        self.cancellation: Cancellation | None = None  # of the command that opened it; its reads check that
        self.client_session: bytes | None = None

    def batch(self, count: int | None, max_time_ms: int | None = None) -> tuple[list[bytes], Document]:
        """Returns the next documents as BSON, and the other fields of the answer."""
        encoded_documents: list[bytes] = []
        size, room = 0, Room("result", BATCH_BYTES)
        while not self.is_done:
            if self._waiting is None:
                document = next(self._documents, None)
                if document is None:
                    self.close()
                    break
                self._waiting = sendable(document)
            # Reads one document more than the batch has, to know whether it is the last batch.
            if len(encoded_documents) == count or (encoded_documents and not room.takes(size + len(self._waiting))):
                break
            encoded_documents.append(self._waiting)
            size += len(self._waiting)
            self._waiting = None
        return encoded_documents, {}

    def interrupt(self) -> None:
        """Ends the fetching of a batch, and so the cursor. Any thread may call it."""
        if self.cancellation is not None:
            self.cancellation.cancel()

    def close(self) -> None:
        self.is_done = True
        self._close()


class ChangeCursor(OpenCursor):
    """The cursor of a change stream, which waits for events and ends when its collection is dropped."""

    def __init__(self, events: ChangeStream, namespace: str, user: str, term: Term) -> None:
        super().__init__(events, namespace, user, events.close)
        self._events, self._term = events, term

    def batch(self, count: int | None, max_time_ms: int | None = None) -> tuple[list[bytes], Document]:
        """Returns the next events. Raises NotLeader if the node no longer leads: it may be cut off and hear of no more
        changes, so the client must resume at the leader."""
        events: list[bytes] = []
        size, deadline = 0, time.monotonic() + (1.0 if max_time_ms is None else max_time_ms / 1000)
        room = Room("result", BATCH_BYTES // 2)
        while len(events) < (FIRST_BATCH if count is None else count) and room.takes(size):
            self._term.require()
            wait_s = 0.0 if events else min(max(deadline - time.monotonic(), 0.0), LOOK_S)
            if (event := self._events._poll(wait_s)) is not None:
                events.append(sendable(event))
                size += len(events[-1])
            elif wait_s < LOOK_S or not self._events.alive:
                break
        self.is_done = not self._events.alive
        return events, {"postBatchResumeToken": self._events.resume_token}


class TailCursor(OpenCursor):
    """A tailable cursor, which stays open at the end of its capped collection. `awaits`: a batch waits for its first
    document."""

    def __init__(self, tail: Tail, namespace: str, user: str, term: Term, *, awaits: bool) -> None:
        super().__init__(tail, namespace, user, tail.close)
        self._tail, self._term, self._awaits = tail, term, awaits

    def batch(self, count: int | None, max_time_ms: int | None = None) -> tuple[list[bytes], Document]:
        """Returns the next documents. Raises NotLeader if the node no longer leads, as a change stream does."""
        documents: list[bytes] = []
        size, deadline = 0, time.monotonic() + (AWAIT_S if max_time_ms is None else max_time_ms / 1000)
        while len(documents) != count:
            self._term.require()
            wait_s = min(max(deadline - time.monotonic(), 0.0), LOOK_S) if self._awaits and not documents else 0.0
            if self._waiting is None and (document := self._tail.poll(wait_s)) is not None:
                self._waiting = sendable(document)
            if self._waiting is None:
                if not wait_s or not self._tail.alive:
                    break
            elif documents and size + len(self._waiting) > BATCH_BYTES:
                break
            else:
                documents.append(self._waiting)
                size, self._waiting = size + len(self._waiting), None
        self.is_done = self._waiting is None and not self._tail.alive
        return documents, {}


def batch_answer(cursor: OpenCursor, number: int, batch: tuple[list[bytes], Document], name: str) -> Document:
    documents, more = batch
    return {
        "cursor": with_array(
            name, documents, {"id": Int64(0 if cursor.is_done else number), "ns": cursor.namespace, **more}
        ),
        "ok": 1.0,
    }


class Cursors:
    """The cursors by their numbers. All threads may use it."""

    def __init__(self) -> None:
        self._cursors: dict[int, OpenCursor] = {}

    def __len__(self) -> int:
        return len(self._cursors)

    def keep(self, cursor: OpenCursor) -> int:
        """Stores a cursor and returns the number by which the client fetches more."""
        number = secrets.randbits(62) + 1
        cursor.cancellation = None if cursor.session is None else cursor.session.within
        self._cursors[number] = cursor
        return number

    def __contains__(self, number: int) -> bool:
        return number in self._cursors

    def more(
        self, number: int, user: str, count: int | None, max_time_ms: int | None, running: Cancellation | None = None
    ) -> Document:
        """The next batch of a cursor, for the command that `running` ends. May raise CursorNotFound."""
        cursor = self._cursors.get(number)
        if cursor is None or cursor.user != user:
            raise CursorNotFound(f"cursor id {number} not found")
        if running is not None and not isinstance(cursor, ChangeCursor | TailCursor):  # its wait is no long work
            running.add(cursor.interrupt)
        with cursor.mutex:
            if number not in self._cursors:  # else a cursor that was killed would seem to be complete
                raise CursorNotFound(f"cursor id {number} not found")
            try:
                batch = cursor.batch(count, max_time_ms)
                return batch_answer(cursor, number, batch, "nextBatch")
            except BaseException:
                cursor.close()
                raise
            finally:
                cursor.used_s = time.monotonic()
                if cursor.is_done or number not in self._cursors:
                    cursor.close()  # done, or killed meanwhile
                    self._cursors.pop(number, None)

    def kill(self, is_meant: Callable[[int, OpenCursor], bool]) -> list[int]:
        """Closes cursors and returns their numbers."""
        meant = {number: cursor for number, cursor in list(self._cursors.items()) if is_meant(number, cursor)}
        for number, cursor in meant.items():
            self._cursors.pop(number, None)
            if cursor.mutex.acquire(blocking=False):  # otherwise the fetching thread closes it
                try:
                    cursor.close()
                finally:
                    cursor.mutex.release()
            else:
                cursor.interrupt()
        return list(meant)

    def kill_of_transaction(self, session: Session) -> None:
        self.kill(lambda _, cursor: cursor.session is session)

    def expire(self, now_s: float) -> None:
        self.kill(lambda _, cursor: now_s - cursor.used_s > IDLE_S and not cursor.mutex.locked())
