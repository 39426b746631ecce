"""Receipts make a call take effect once, however often a client has to send it.

    call 7 of session S --> its transaction: rows, and the receipt  [7, when, answer]      one commit

A receipt exists if and only if the call's writes do, even after kill -9. A client whose connection was lost resends its
unanswered calls in the same session; a call that has a receipt (receipt_store.py) is answered from it.

    deferred     most calls make one transaction; it is committed once the answer is known, together with it
    immediate    a call that makes several, or begins or ends one itself, leaves receipts without an answer

With several nodes or workers, two copies of a call may run at the same time. The commit of one of them must fail:

    a fence         A session of `connect` has one connection at a time. A new one replaces the fence, which each commit
                    validates. So a receipt may lie anywhere, and lies beside the call's rows if they are all sharded.
    a fixed place   A session of MongoDB's drivers has no connection. All copies of a call write and validate the same
                    key: in the root, or in the hash slot that the command names.

That hash slot follows from the command and the session's *shard key note*, not from the catalog: the note keeps its
fields if the collection gets another shard key. The session's first write of a collection makes the note, and has its
receipt in the root.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import CommitUnknown, InvalidArgument, NotLeader, RetryableConflict
from phantomdb.core.storage.transactions import KeyTransaction, Tries
from phantomdb.core.support import clock
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.answers import Documents, Done, Rows, State, Wire
from phantomdb.protocol.errors import STATE_LOST, AnswerLost
from phantomdb.protocol.values import unpacked
from phantomdb.query.sessions.session import RETRY_TIMEOUT_S
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.node.receipt_store import (
    SESSION_BYTES,
    ReceiptStore,
    fence_key,
    head,
    note_key,
    receipt_key,
)

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.state.settings import SettingsSnapshot
    from phantomdb.server.cluster.request_term import Effects

WINDOW_MAX = 100  # unanswered calls that a client may have to repeat
ANSWER_BYTES_MAX = 1 << 16  # a longer one is not kept
NOTE_RENEWED_S = 3600  # an older note is written again, so that it is not swept while it is in use


class ShardKey(NamedTuple):
    """How a write names a hash slot."""

    name: bytes  # of its collection's note
    fields: Callable[[], list[str]]  # the collection's shard key as it is now, for a new note
    hash_slot: Callable[[list[str]], int | None]  # of the write's values in these fields, if it has them all


class Superseded(Exception):
    """A later call of the session has been committed, so this copy comes too late."""


class Receipts:
    """Runs the calls of one client session, one after the other, and commits for the database's session meanwhile.

    `fence`: the session's new fence, if calls of an earlier connection may come again. `has_connection` false: its
    receipts have fixed places instead, and `shard_key` may choose one outside the root."""

    def __init__(
        self,
        session: Session,
        identity: bytes,
        window: int = 1,
        *,
        fence: bytes | None = None,
        has_connection: bool = True,
        shard_key: ShardKey | None = None,
        answer_bytes_max: int = ANSWER_BYTES_MAX,
    ) -> None:
        require_identity(identity)
        if not 0 < window <= WINDOW_MAX:
            raise InvalidArgument(f"a session has a window of 1 to {WINDOW_MAX} calls")
        self._session, self._identity, self._window = session, identity, window
        self._has_connection, self._shard_key, self._answer_bytes_max = has_connection, shard_key, answer_bytes_max
        store = self._store = ReceiptStore.of(session.engine)
        self._fence_key = fence_key(identity) if has_connection and store.has_peers else None
        self._fence = fence or (self._fence_key and store.get(self._fence_key))
        rows = (
            [row for _, row in store.all_of(identity)]
            if fence
            else [store.get(receipt_key(identity, place)) for place in range(window)]
        )
        self._answers: dict[int, Wire | None] = {
            number: answer if answer is None else tuple(answer)
            for number, _, answer in map(unpacked, filter(None, rows))
        }
        self.effects: Effects | None = None  # of the running call in a cluster, where it may commit only in its term
        self.is_fenced_off = False  # the session has another connection now
        self._number = 0  # of the call that runs
        self._pending: KeyTransaction | TransactionCore | None = None
        self._is_split = False  # the call has made several transactions
        self._conflict: RetryableConflict | None = None  # nothing of the call is committed: it may run again
        self._has_failed = False  # the deferred commit, for another reason than a conflict
        self._own_rows: set[bytes] = set()  # that the attempt has put in fixed places; their times tell them apart

    @property
    def newest(self) -> int:
        """The highest number that has a receipt, or -1."""
        return max(self._answers, default=-1)

    @property
    def numbers(self) -> Container[int]:
        """Those of which has() is true, now and later."""
        return self._answers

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

    def add(self, number: int, transaction: KeyTransaction | TransactionCore, answer: Wire | None) -> None:
        """Adds the receipt of a call that has run inline, and whose caller commits. Raises NotLeader."""
        self._number, self._is_split = number, False
        self._write(transaction, answer)

    def run(self, number: int, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        """Runs a call, or returns its stored answer; `failed` turns an error into an answer. Raises Superseded, the
        errors of `work` if nothing was committed, and AnswerLost if the call was done but its answer is not stored."""
        if number in self._answers:
            return _repeated(self._answers.pop(number))
        self._number = number
        if self._has_connection or not self._store.has_peers:
            return self._run(work, failed)
        # A look into another node's group would cost a trip. So the call runs first, and fetches the receipt together
        # with its rows. It may fail, or find nothing to write, just because another copy has been committed.
        routing = self._session.engine.store.engine.routing
        if routing is not None:
            routing.fetching.expected = self._key_in_group()
        try:
            answer = self._run(work, failed)
        except Exception:
            if (earlier := self._answer_of_another()) is None:
                raise
            return earlier
        finally:
            if routing is not None:
                routing.fetching.expected = None
        return self._answer_of_another() or answer

    def _run(self, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        """Runs the call, and again while its deferred commit meets a conflict."""
        session, count, check = self._session, self._session.backend.count, thread.check
        attempt, settings = partial(self._attempt, work, failed), session.settings.snapshot()
        session.commits, session.has_row_work = self, False
        with session.attempts() as attempts:
            try:
                return attempt()
            except RetryableConflict as conflict:
                if conflict is not self._conflict:
                    raise
                # The waits lie between its statements. `work` may have set `within`.
                limit = Cancellation(settings.statement_timeout_s, session.within)
                tries, session.is_repeated = Tries(RETRY_TIMEOUT_S, settings.lock_timeout_s), True
                undo = partial(self._undo, tries, attempts.drop, settings)
                again = partial(tries.repeat, attempt, undo, after=conflict)
                thread.check = limit.check
                try:
                    return session.backend.repeat(session, count, again)
                finally:
                    limit.left()
            finally:
                session.commits, session.is_repeated, thread.check = None, False, check
                if self._has_failed:  # the session has taken its deferred commit for done
                    self._has_failed = False
                    session.settings.restore(settings)

    def _undo(
        self, tries: Tries, drop_attempt: Callable[[], None], settings: SettingsSnapshot, conflict: RetryableConflict
    ) -> KeyTransaction:
        """Returns an ended transaction that waits in the session's name, since that of a direct run has no holder."""
        if conflict is not self._conflict:
            raise conflict
        drop_attempt()
        self._session.has_row_work |= tries.is_starving
        if self._session.settings.snapshot() != settings:  # the session has taken its deferred commit for done
            self._session.settings.restore(settings)
        probe = self._session.probe()
        probe.holder.pid, probe.holder.session = self._session.backend.number, self._session.advisory_holder.owner
        probe.rollback()
        return probe

    def _attempt(self, work: Callable[[], Wire], failed: Callable[[BaseException], Wire]) -> Wire:
        self._is_split, self._conflict = False, None
        self._own_rows.clear()
        try:
            answer = work()
        except BaseException as error:
            if self._pending is None:
                raise
            answer = failed(error)  # some of its writes took effect all the same
        if self._pending is not None:
            self._commit(answer)
        return answer

    def _commit(self, answer: Wire | None) -> None:
        """Commits the deferred transaction. After RetryableConflict the call may run again."""
        transaction, self._pending = self._pending, None
        assert transaction is not None
        try:
            self._write(transaction, answer)
            self._session.commit_now(transaction, is_all=answer is not None)
        except RetryableConflict as conflict:
            self._conflict = conflict
            raise
        except BaseException:
            self._has_failed = True
            transaction.rollback()
            raise

    def _write(self, transaction: KeyTransaction | TransactionCore, answer: Wire | None) -> None:
        """Adds the receipt to a transaction, whose commit then fails if another copy of the call may commit."""
        core = core_of(transaction)
        store, number, bytes_max = self._store, self._number, self._answer_bytes_max
        if self.effects is not None:  # the transaction may have begun in the next term
            self.effects.take(core, is_all=False)
        if not self._has_connection:
            self._own_rows.update([store.put(core, key, number, answer, bytes_max) for key in self._claim_places(core)])
            return
        if (key := self._fence_key) is not None:
            if store.get(key, core) not in (None, self._fence):  # an old one may have been swept
                self.is_fenced_off = True
                raise NotLeader("this session has gone on at another node")
            if getattr(transaction, "is_pessimistic", False):  # an intent on a read key only forbids deleting it
                TransactionKeySpace(core, key[0]).cover(key[1:], key[1:] + b"\0", True)
        key = receipt_key(self._identity, number % self._window, core.written_hash_slot())
        store.put(core, key, number, answer, bytes_max)

    # ---------------------------------------------------------------- fixed places

    def _claim_places(self, core: TransactionCore) -> list[bytes]:
        """Returns the keys for the call's receipt. Raises CommitUnknown if another copy has left one."""
        root, store = receipt_key(self._identity), self._store
        if not store.has_peers:
            return [root]
        in_group = self._key_in_group(core)
        if self._row_of_another(in_group, core) is not None:
            raise CommitUnknown("another node has run this write meanwhile")
        return [in_group or root]

    def _key_in_group(self, core: TransactionCore | None = None) -> bytes | None:
        """The key in the hash slot that the call names by its note, if any. With `core`, the note is validated in that
        transaction, and written if it is missing or old."""
        shard_key = self._shard_key
        if shard_key is None or not self._session.engine.store.is_sharded:
            return None
        key = note_key(self._identity, shard_key.name)
        note = self._store.get(key, core)
        _, when, fields = (0, 0, []) if note is None else unpacked(note)
        is_due = when < clock.unix_s() - NOTE_RENEWED_S
        if core is not None and is_due and (noted := fields or shard_key.fields()):
            self._store.put(core, key, 0, noted)
        hash_slot = None if note is None else shard_key.hash_slot(fields)
        return None if hash_slot is None else receipt_key(self._identity, 0, hash_slot)

    def _row_of_another(self, in_group: bytes | None, core: TransactionCore | None = None) -> bytes | None:
        """The receipt of another copy of the call, or of a later call."""
        for key in filter(None, (receipt_key(self._identity), in_group)):
            row = self._store.get(key, core)
            if row is not None and row not in self._own_rows and head(row)[0] >= self._number:
                return row
        return None

    def _answer_of_another(self) -> Wire | None:
        """The answer of another copy of the call, unless this one has found the places free."""
        if self._own_rows or (row := self._row_of_another(self._key_in_group())) is None:
            return None
        number, _, answer = unpacked(row)
        if number > self._number:
            raise Superseded(number)
        return _repeated(answer and tuple(answer))

    # ---------------------------------------------------------------- for the session

    def begin(self) -> None:
        if self._pending is not None:
            self._is_split = True
            self._commit(None)

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool, answer: Wire | None = None) -> bool:
        """Pass `answer` if it is already known."""
        if not core_of(transaction).write_count:
            return False
        if is_all and not self._is_split:
            self._pending = transaction
            return True
        self._is_split, known = True, self._session.known_answer
        self._write(transaction, answer if known is None else Done(known).wire())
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


def core_of(transaction: KeyTransaction | TransactionCore) -> TransactionCore:
    return transaction.core if isinstance(transaction, KeyTransaction) else transaction
