"""Receipts make a call take effect once, however often a client has to send it.

    call 7 of session S --> its transaction: rows, and the receipt  r|S -> [7, when, answer]      one commit

A receipt exists if and only if the call's writes do, even after kill -9. A client whose connection was lost reconnects
with the same session and resends its unanswered calls; a call that has a receipt is answered from it.

    deferred     most calls make one transaction; it is committed once the answer is known, together with it
    immediate    a call that makes several, or begins or ends one itself, leaves receipts without an answer
"""
from __future__ import annotations

import contextlib
import hashlib
import socket
import threading
import time
from bisect import bisect_left
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Protocol

import msgpack

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transaction import TransactionKeySpace
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import Tries
from phantomdb.protocol.answers import Documents, Rows, State, Wire
from phantomdb.protocol.errors import STATE_LOST, AnswerLost
from phantomdb.protocol.values import packed, unpacked

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.core.database import Database
    from phantomdb.core.query.session import Session
    from phantomdb.core.storage.transactions import KeyTransaction

PREFIX = 0x72                            # b"r", of their keys in the store
SESSION_BYTES = 16
WINDOW_MAX = 100                         # unanswered calls that a client may have to repeat
ANSWER_BYTES_MAX = 1 << 16               # a longer one is not kept
KEPT_S = 24 * 3600
SWEEP_S = 3600                           # between removals of old receipts
SWEPT = 1000                             # rows in one transaction
RETRY_TIMEOUT_S = 10.0                   # the same as for a single statement
FENCE_TIMEOUT_S = 30.0                   # for the call of an earlier connection to end


class Receipts:
    """The receipts of one client session, whose calls run one after the other. While a call runs, this object commits
    for the database's session."""

    def __init__(self, database: Database, session: Session, identity: bytes, window: int = 1, *,
                 answer_bytes_max: int = ANSWER_BYTES_MAX) -> None:
        if len(identity) != SESSION_BYTES or not 0 < window <= WINDOW_MAX:
            raise InvalidArgument(f"a session is {SESSION_BYTES} bytes, and has a window of 1 to {WINDOW_MAX} calls")
        self._database, self._session, self._identity, self._window = database, session, identity, window
        self._answer_bytes_max = answer_bytes_max
        keys = KeySpace(database.store.engine, PREFIX)
        self._answers: dict[int, Wire | None] = {
            number: answer if answer is None else tuple(answer)
            for slot in range(window) if (row := keys.get(self._key(slot))) is not None
            for number, _, answer in [unpacked(row)]}
        self._number = 0                                     # of the call that runs
        self._pending: KeyTransaction | TransactionCore | None = None
        self._is_split = False                               # the call has made several transactions
        self._conflict: RetryableConflict | None = None      # nothing of the call is committed: it may run again

    @property
    def newest(self) -> int:
        """The highest number that has a receipt, or -1."""
        return max(self._answers, default=-1)

    def _key(self, number: int) -> bytes:
        return self._identity + bytes((number % self._window,))

    def has(self, number: object) -> bool:
        """Whether an earlier connection has made this call."""
        return type(number) is int and number in self._answers

    def has_split(self, number: object) -> bool:
        """Whether this call, which has just run, has ended a transaction with writes before its own end."""
        return number == self._number and self._is_split

    def run(self, number: int, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        """Run a call, or return its stored answer; `failed` turns an error into an answer. Raises the errors of `work`
        if nothing was committed, and AnswerLost if the call was done but its answer is not stored."""
        if number in self._answers:
            return _repeated(self._answers.pop(number))
        tries = Tries(RETRY_TIMEOUT_S)
        self._number, self._session.commits = number, self
        try:
            while True:
                try:
                    return self._once(work, failed)
                except RetryableConflict as conflict:
                    if conflict is not self._conflict:
                        raise
                    with self._database.transaction(isolation="snapshot") as probe:
                        tries.wait(conflict, probe)
        finally:
            self._session.commits = None

    def _once(self, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        self._is_split, self._conflict = False, None
        try:
            answer = work()
        except BaseException as error:
            if self._pending is None:
                raise
            answer = failed(error)                           # some of its writes took effect all the same
        if self._pending is not None:
            try:
                data = packed(answer)
            except BaseException:
                self._pending.rollback()
                raise
            self._commit(data)
        return answer

    def _commit(self, answer: bytes | None) -> None:
        """Commit the deferred transaction. After RetryableConflict the call may run again."""
        transaction, self._pending = self._pending, None
        assert transaction is not None
        try:
            self._write(transaction, answer)
            transaction.commit()
        except RetryableConflict as conflict:
            self._conflict = conflict
            raise
        except BaseException:
            transaction.rollback()
            raise

    def _write(self, transaction: KeyTransaction | TransactionCore, answer: bytes | None) -> None:
        if answer is None or len(answer) > self._answer_bytes_max:
            answer = b"\xc0"                                 # MessagePack's nil
        head = packed([self._number, int(time.time())])
        TransactionKeySpace(_core(transaction), PREFIX).put(self._key(self._number), b"\x93" + head[1:] + answer)

    @property
    def session_state(self) -> tuple[bytes, int, dict[int, Wire | None]]:
        """For QuickChanges, which writes receipts itself."""
        return self._identity, self._window, self._answers

    # ---------------------------------------------------------------- for the session

    def begin(self) -> None:
        if self._pending is not None:
            self._is_split = True
            self._commit(None)

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool,
             answer: Wire | None = None) -> bool:
        """Pass `answer` if it is already known."""
        if not _core(transaction).write_count:
            return False
        if is_all and not self._is_split:
            self._pending = transaction
            return True
        self._is_split = True
        self._write(transaction, None if answer is None else packed(answer))
        return False


class TokenReceipt:
    """The receipt of an HTTP transaction, by its token. It tells a client that lost the answer whether the commit
    happened. `session` has the transaction, which may be committed by a route or by SQL."""

    def __init__(self, token: str, session: Session | None = None) -> None:
        self._key = hashlib.sha256(token.encode()).digest()[:SESSION_BYTES] + b"\0"
        self._session = session
        self.is_taken = self.is_written = False              # its commit has begun; and has the receipt in it

    def is_there(self, database: Database) -> bool:
        return KeySpace(database.store.engine, PREFIX).get(self._key) is not None

    def begin(self) -> None:
        """The transactions of statements after its end are not the token's."""
        if self._session is not None and not self._session.in_transaction:
            self._session.commits = None

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool,
             answer: Wire | None = None) -> bool:
        """Called before the commit. Returns False, so the caller commits."""
        self.is_taken = True
        if _core(transaction).write_count:
            self.is_written = True
            TransactionKeySpace(_core(transaction), PREFIX).put(self._key, packed([0, int(time.time()), None]))
        return False


def _repeated(answer: Wire | None) -> Wire:
    """A stored answer without the numbers that belonged to the earlier connection, those of the remaining pages and of
    the statement. Raises AnswerLost if there were remaining pages, or if the answer would let the client believe in a
    lock or the like that has ended with that connection."""
    if answer is None:
        raise AnswerLost
    status, *fields = answer
    if status not in (Rows.status, Documents.status):
        return answer
    paged = Rows(*fields) if status == Rows.status else Documents(*fields)
    if paged.rest is not None:
        raise AnswerLost
    if isinstance(paged, Rows):
        if paged.state & State.HOLDS_STATE:
            raise AnswerLost(f"the call took effect, but {STATE_LOST}")
        paged.state, paged.statement = 0, None
    return paged.wire()


def _head(row: bytes) -> tuple[int, int]:
    """The call's number and time, without decoding the answer, which may need PyMongo."""
    reader = msgpack.Unpacker()
    reader.feed(row)
    reader.read_array_header()
    return reader.unpack(), reader.unpack()


def _core(transaction: KeyTransaction | TransactionCore) -> TransactionCore:
    core: Any = getattr(transaction, "core", transaction)
    return core                                              # type: ignore[no-any-return]


# -------------------------------------------------------------------- all sessions of a server

class Holder(Protocol):
    """A connection, as far as its session is concerned."""

    connection: socket.socket


class Sessions:
    """Which connection holds which session. A session that reconnects first ends its earlier connection and waits for
    that one's call, so that nothing is committed behind its back."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._mutex = threading.Lock()
        self._holders: dict[bytes, tuple[Holder, threading.Lock]] = {}   # the lock is released when it leaves
        self._next_sweep_s = 0.0                             # sweep soon, since a shared folder's server is short-lived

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
            holder.connection.shutdown(socket.SHUT_RDWR)     # the loop notices
        if not ended.acquire(timeout=FENCE_TIMEOUT_S):
            raise PhantomError("a call of an earlier connection of this session still runs")
        ended.release()                                      # others may wait for the same

    def outcome(self, identity: bytes, number: int, asking: Holder) -> int | None:
        """The commit timestamp of a call; None if it was not committed and never will be. Raises AnswerLost if later
        calls have overwritten its receipt."""
        with self._mutex:
            before = self._holders.get(identity)
        if before is not None and before[0] is not asking:
            self._end(*before)
        keys, latest = KeySpace(self._database.store.engine, PREFIX), 0
        for key, row in keys.scan(identity, identity + b"\xff"):
            call, _ = _head(row)
            if call == number:
                return self._committed(keys, key)
            latest = max(latest, call)
        if latest > number:
            raise AnswerLost("the outcome is no longer known: later calls of its session have replaced it")
        return None

    def _committed(self, keys: KeySpace, key: bytes) -> int:
        now = self._database.timestamp
        return bisect_left(range(now + 1), True, key=lambda timestamp: not keys.changed_since(
            timestamp, key, key + b"\0"))

    @property
    def is_sweep_due(self) -> bool:
        return time.monotonic() >= self._next_sweep_s

    def sweep(self) -> None:
        """Removes old receipts."""
        self._next_sweep_s = time.monotonic() + SWEEP_S
        oldest, engine = time.time() - KEPT_S, self._database.store.engine
        old = [key for key, row in KeySpace(engine, PREFIX).scan() if _head(row)[1] < oldest]
        for start in range(0, len(old), SWEPT):
            with contextlib.suppress(RetryableConflict), self._database.transaction() as transaction:
                keys = TransactionKeySpace(transaction.core, PREFIX)
                for key in old[start:start + SWEPT]:
                    if (row := keys.get(key)) is not None and _head(row)[1] < oldest:
                        keys.delete(key)
