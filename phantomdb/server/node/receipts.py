"""Receipts make a call take effect once, however often a client has to send it.

    call 7 of session S --> its transaction: rows, and the receipt  r|S -> [7, when, answer]      one commit

A receipt exists if and only if the call's writes do, even after kill -9. A client whose connection was lost reconnects
with the same session and resends its unanswered calls; a call that has a receipt is answered from it.

    deferred     most calls make one transaction; it is committed once the answer is known, together with it
    immediate    a call that makes several, or begins or ends one itself, leaves receipts without an answer

A transaction that writes only to sharded tables puts its receipt beside one of its rows, so that it needs no further
group:  s|S|hash slot.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
from phantomdb.core.errors import CommitUnknown, InvalidArgument, NotLeader, RetryableConflict
from phantomdb.core.storage.transactions import Tries
from phantomdb.core.support import clock
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.answers import Documents, Rows, State, Wire
from phantomdb.protocol.errors import STATE_LOST, AnswerLost
from phantomdb.protocol.values import codec, packed, unpacked

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.database import Database
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.core.storage.transactions import KeyTransaction

PREFIX = 0x72  # b"r", of their keys in the store
SHARDED_PREFIX = 0x73  # b"s", of those in groups
SESSION_BYTES = 16
WINDOW_MAX = 100  # unanswered calls that a client may have to repeat
ANSWER_BYTES_MAX = 1 << 16  # a longer one is not kept
RETRY_TIMEOUT_S = 10.0  # the same as for a single statement


def _has_peers(database: Database) -> bool:
    """Whether a session may go on in another process, which cannot end its connection here."""
    return database.store.replica is not None or database.store.is_attached


class Receipts:
    """The receipts of one client session, whose calls run one after the other. While a call runs, this object commits
    for the database's session. `fence`: its new fence (sessions.py), if calls of an earlier connection may come
    again."""

    answer_bytes_max = ANSWER_BYTES_MAX

    def __init__(
        self, database: Database, session: Session, identity: bytes, window: int = 1, *, fence: bytes | None = None
    ) -> None:
        require_identity(identity)
        if not 0 < window <= WINDOW_MAX:
            raise InvalidArgument(f"a session has a window of 1 to {WINDOW_MAX} calls")
        self._database, self._session, self._identity, self._window = database, session, identity, window
        root, *sharded = keyspaces(database)
        self._fence_key = fence_key(identity) if _has_peers(database) else None
        self._fence = fence or (self._fence_key and root.get(self._fence_key))
        rows = [root.get(self._key(slot)) for slot in range(window)]
        rows += [row for keys in sharded if fence for _, row in keys.scan(identity, fence_key(identity))]
        self._answers: dict[int, Wire | None] = {
            number: answer if answer is None else tuple(answer)
            for row in rows
            if row is not None
            for number, _, answer in [unpacked(row)]
        }
        self.term: Term | None = None  # with which the session ends
        self._number = 0  # of the call that runs
        self._pending: KeyTransaction | TransactionCore | None = None
        self._is_split = False  # the call has made several transactions
        self._conflict: RetryableConflict | None = None  # nothing of the call is committed: it may run again

    @property
    def newest(self) -> int:
        """The highest number that has a receipt, or -1."""
        return max(self._answers, default=-1)

    def _key(self, number: int) -> bytes:
        return self._identity + bytes((number % self._window,))

    def has(self, number: object) -> bool:
        """Whether an earlier connection has made this call."""
        return type(number) is int and number in self._answers

    @property
    def has_written(self) -> bool:
        """Whether the running call has committed writes, or will with its answer."""
        return self._is_split or self._pending is not None

    def has_split(self, number: object) -> bool:
        """Whether this call, which has just run, has ended a transaction with writes before its own end."""
        return number == self._number and self._is_split

    def run(self, number: int, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        """Run a call, or return its stored answer; `failed` turns an error into an answer. Raises the errors of `work`
        if nothing was committed, and AnswerLost if the call was done but its answer is not stored."""
        if number in self._answers:
            return _repeated(self._answers.pop(number))
        session, count = self._session, self._session.backend.count
        self._number, session.commits = number, self
        with session.attempts() as attempts:
            try:
                return self._once(work, failed)
            except RetryableConflict as conflict:
                if conflict is not self._conflict:
                    raise
                again = partial(self._repeat, conflict, work, failed, attempts.drop)
                return session.backend.repeat(session, count, again)
            finally:
                session.commits, session.is_repeated = None, False

    def _repeat(
        self,
        conflict: RetryableConflict,
        work: Callable[[], Wire],
        failed: Callable[[BaseException], Wire],
        drop_attempt: Callable[[], None],
    ) -> Wire:
        session = self._session
        tries, session.is_repeated = Tries(RETRY_TIMEOUT_S, session.settings.lock_timeout_s), True
        while True:
            drop_attempt()
            with self._database.transaction(isolation="snapshot") as probe:
                probe.holder.pid, probe.holder.session = session.backend.number, session.advisory_holder.owner
                check = thread.check
                if check is None and session.within is not None:  # no statement runs that would set it
                    thread.check = session.within.check
                try:
                    tries.wait(conflict, probe)
                finally:
                    thread.check = check
            try:
                return self._once(work, failed)
            except RetryableConflict as error:
                if error is not self._conflict:
                    raise
                conflict = error

    def _once(self, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        self._is_split, self._conflict = False, None
        try:
            answer = work()
        except BaseException as error:
            if self._pending is None:
                raise
            answer = failed(error)  # some of its writes took effect all the same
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
        if answer is None or len(answer) > self.answer_bytes_max:
            answer = b"\xc0"  # MessagePack's nil
        self._put(transaction, answer)

    def _put(self, transaction: KeyTransaction | TransactionCore, answer: bytes) -> None:
        core = _core(transaction)
        root = TransactionKeySpace(core, PREFIX)
        if self.term is not None and self.term.is_over:  # the transaction may have begun in the next
            raise NotLeader
        if self._fence_key is not None:
            if root.get_validated(self._fence_key) not in (None, self._fence):  # an old one may have been swept
                raise NotLeader("this session has gone on at another node")
            if getattr(transaction, "is_pessimistic", False):  # an intent on a read key only forbids deleting it
                root.cover(self._fence_key, self._fence_key + b"\0", True)
        key, row = self._key(self._number), _row(self._number, int(clock.unix_s()), answer)
        if (hash_slot := core.written_hash_slot()) < 0:
            root.put(key, row)
        else:
            TransactionKeySpace(core, SHARDED_PREFIX).put(key + bytes((hash_slot,)), row)

    @property
    def session_state(self) -> tuple[bytes, int, dict[int, Wire | None], bytes | None, bytes | None]:
        """Returns what FastChanges needs to write receipts itself."""
        return self._identity, self._window, self._answers, self._fence_key, self._fence

    # ---------------------------------------------------------------- for the session

    def begin(self) -> None:
        if self._pending is not None:
            self._is_split = True
            self._commit(None)

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool, answer: Wire | None = None) -> bool:
        """Pass `answer` if it is already known."""
        if not _core(transaction).write_count:
            return False
        if is_all and not self._is_split:
            self._pending = transaction
            return True
        self._is_split = True
        self._write(transaction, None if answer is None else packed(answer))
        return False


class DriverReceipts(Receipts):
    """The receipts of a session that has no connection of its own, as with MongoDB's drivers. Such a session cannot be
    fenced when it comes to another node. Instead its receipt has a fixed place, and each commit validates that nobody
    else has made its call. That place is the root, except for the writes of mongo/receipts.py."""

    def __init__(self, database: Database, session: Session, identity: bytes, answer_bytes_max: int) -> None:
        super().__init__(database, session, identity)
        self.answer_bytes_max = answer_bytes_max
        self._written: set[bytes] = set()  # a call may make several transactions

    def _put(self, transaction: KeyTransaction | TransactionCore, answer: bytes) -> None:
        core = _core(transaction)
        if _has_peers(self._database):
            self._require_first(TransactionKeySpace(core, PREFIX), self._key(self._number))
        row = _row(self._number, clock.unix_s(), answer)  # the fraction tells it from another node's
        self._written.add(row)
        self._put_row(core, row)

    def _put_row(self, core: TransactionCore, row: bytes) -> None:
        TransactionKeySpace(core, PREFIX).put(self._key(self._number), row)

    def _require_first(self, keys: TransactionKeySpace, key: bytes) -> None:
        if (row := keys.get_validated(key)) is not None and self._is_of_another(row):
            raise CommitUnknown("another node has run this write meanwhile")

    def _is_of_another(self, row: bytes) -> bool:
        """Whether this is the receipt of another copy of the call, or of a later call."""
        return row not in self._written and head(row)[0] >= self._number


class TokenReceipt:
    """The receipt of an HTTP transaction, by its token. It tells a client that lost the answer whether the commit
    happened. `session` has the transaction, which may be committed by a route or by SQL."""

    def __init__(self, token: str, session: Session | None = None) -> None:
        self._key = hashlib.sha256(token.encode()).digest()[:SESSION_BYTES] + b"\0"
        self._session = session
        self.is_taken = self.is_written = False  # its commit has begun; and has the receipt in it

    def is_there(self, database: Database) -> bool:
        return KeySpace(database.store.engine, PREFIX).get(self._key) is not None

    def begin(self) -> None:
        """The transactions of statements after its end are not the token's."""
        if self._session is not None and not self._session.in_transaction:
            self._session.commits = None

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool, answer: Wire | None = None) -> bool:
        """Called before the commit. Returns False, so the caller commits."""
        self.is_taken = True
        if _core(transaction).write_count:
            self.is_written = True
            TransactionKeySpace(_core(transaction), PREFIX).put(self._key, packed([0, int(clock.unix_s()), None]))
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


def require_identity(identity: bytes) -> None:
    if type(identity) is not bytes or len(identity) != SESSION_BYTES:
        raise InvalidArgument(f"a session is {SESSION_BYTES} bytes")


def keyspaces(database: Database) -> list[KeySpace]:
    """Where receipts are, the root's first."""
    store = database.store
    return [KeySpace(store.engine, prefix) for prefix in ((PREFIX, SHARDED_PREFIX) if store.is_sharded else (PREFIX,))]


def fence_key(identity: bytes) -> bytes:
    """Returns the key of a session's fence. The key follows the session's receipts, and its row has their format, so
    that it is swept like them."""
    return identity + b"\xff"


def _row(number: int, when: float, answer: bytes) -> bytes:
    return b"\x93" + packed([number, when])[1:] + answer


def head(row: bytes) -> tuple[int, float]:
    """The call's number and time, without decoding the answer, which may need PyMongo."""
    number, when = codec.head(row, 2)
    return number, when


def _core(transaction: KeyTransaction | TransactionCore) -> TransactionCore:
    core: Any = getattr(transaction, "core", transaction)
    return core  # type: ignore[no-any-return]
