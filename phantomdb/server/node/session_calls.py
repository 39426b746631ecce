"""A connection's session, and the calls that begin and end its transactions: the base of calls.py."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, cast

from phantomdb.core._ext.support import WouldBlock, is_inline, require_thread
from phantomdb.core.errors import InvalidArgument, LimitExceeded, SnapshotTooOld, TransactionClosed, TransactionLost
from phantomdb.core.storage.term import LOST
from phantomdb.core.storage.timestamps import LOGICAL_BITS
from phantomdb.protocol.answers import Answer, Done, State
from phantomdb.protocol.errors import Overloaded, Unauthorized
from phantomdb.query.roles import CLAIMS
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.node.files import FileCalls

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import Isolation
    from phantomdb.embedded.database import Database
    from phantomdb.embedded.transactions import Transaction
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.state.transaction_state import Savepoint
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.dispatcher import Dispatcher
    from phantomdb.server.node.receipts import Receipts

COLLECTIONS_MAX = 1000  # cached by one connection
MOVED_SNAPSHOT_MS = 2000  # the greatest age; an older snapshot might show what its reader may no longer see
_BESIDE_TRANSACTIONS = frozenset(("rollback", "next", "forget", "download", "drop_file", "cluster"))
# Plain numbers, because operators of enums are slow.
_IN_TRANSACTION, _FAILED, _HOLDS_STATE = State.IN_TRANSACTION.value, State.FAILED.value, State.HOLDS_STATE.value
_HOLDS_AFTER_END, _HOLDS_AFTER_COMMIT = State.HOLDS_AFTER_END.value, State.HOLDS_AFTER_COMMIT.value


class SessionCalls(FileCalls):
    """The state of one connection's session, and the calls that begin and end its transactions."""

    def __init__(self, database: Database, client: Client, dispatcher: Dispatcher) -> None:
        super().__init__()
        self.database, self.client, self._dispatcher = database, client, dispatcher
        self._session: Session | None = None
        self._inner: Session | None = None  # of the last transaction
        # An inline call leaves nothing in a session but sequence values, so the next transaction may have the same one.
        self._is_inner_used = False  # by a call in a thread
        self._has_defined = False  # the last transaction has changed the catalog; its next attempt holds, as in run()
        self._savepoints: list[Savepoint] = []  # of that one, by their marks from 1
        self.sql: Any = None
        self.transaction: Transaction | None = None
        self._lost: Transaction | None = None  # the last one that lose_transaction() has ended
        self.collections: Bounded[str, Any] = Bounded(COLLECTIONS_MAX)  # for use outside transactions
        self._interruption = Cancellation()  # of the call that runs
        self.receipts: Receipts | None = None

    @property
    def session(self) -> Session:
        """Raises Unauthorized before hello."""
        if self._session is None:
            raise Unauthorized("the first call of a connection is hello")
        return self._session

    @property
    def inner(self) -> Session | None:
        """The session of the transaction that the call "begin" has started."""
        return None if self.transaction is None else self._inner

    @property
    def is_local(self) -> bool:
        """Whether a transaction needs no other node, but for the majority of its commit."""
        store = self.database.store
        return not (store.is_sharded or store.term.is_remote)

    def after_call(self) -> None:
        """Called between two calls, unless the first has run inline and has left the session as it was."""

    @property
    def state(self) -> int:
        """The number of the session's State."""
        session = self._session
        if session is None:
            return 0
        state = _HOLDS_STATE if session.holds_state or self.sql.prepared else 0
        if not session.in_transaction:
            return state
        if state and (self.sql.prepared or session.advisory_holder.holds_any):
            state |= _HOLDS_AFTER_END
        if session.commit_leaves_state:
            state |= _HOLDS_AFTER_COMMIT
        if session.advisory_holder.has_changed:
            state |= State.CHANGED_LOCKS.value
        return state | (_FAILED if session.transaction_state.is_failed else _IN_TRANSACTION)

    def take_values(self) -> list[tuple[int, int]] | None:
        """Returns and forgets the values of sequences that a borrowed session has taken."""
        if (session := self._session) is None or not (session.sequence_values and session.is_borrowed):
            return None
        taken = list(session.sequence_values.items())
        session.sequence_values.clear()
        return taken

    def call_keep(self, values: list[tuple[int, int]], replaces: bool = False) -> Done:
        """Makes the session the client's own, and adds to the last values of its sequences. If these are replaced, for
        another thread or task of the client, it answers with the earlier ones."""
        session, earlier = self.session, None
        if replaces:
            earlier = list(session.sequence_values.items())
            session.sequence_values.clear()
        session.sequence_values.update({int(sequence): int(value) for sequence, value in values})
        session.is_borrowed = False
        return Done(earlier)

    # ---------------------------------------------------------------- transactions

    @property
    def has_session(self) -> bool:
        return self._session is not None

    @property
    def in_transaction(self) -> bool:
        return self.transaction is not None or (self._session is not None and self._session.in_transaction)

    def lose_transaction(self) -> None:
        """Rolls back the open transaction, if any, since its term is over. It stays open until the client ends it."""
        if self.transaction is not None and self.transaction is not self._lost:
            self._lost = self.transaction
            self.transaction.rollback()
        self.session.transaction_state.lose()

    @property
    def has_lost_transaction(self) -> bool:
        if self.transaction is not None:
            return self.transaction is self._lost
        return self._session is not None and self._session.transaction_state.is_lost

    def refuse_in_lost_transaction(self, name: str) -> None:
        """Raises TransactionLost if the call belongs to the transaction of "begin". One of SQL refuses by itself."""
        if self.transaction is not None and name not in _BESIDE_TRANSACTIONS:
            if name == "commit":
                self.call_rollback()
            raise TransactionLost(LOST)

    def may_hold_locks(self) -> bool:
        return self.in_transaction or (self._session is not None and self._session.holds_state)

    def count_transaction(self, number: object) -> None:
        """Called after each call. Raises Overloaded if it has begun a transaction too many, which is rolled back; or
        LimitExceeded if it has committed another before, since it must not be sent again then."""
        try:
            self.client.set_in_transaction(self.in_transaction)
        except Overloaded as error:
            self.call_rollback()
            self.session.rollback()
            if self.receipts is not None and self.receipts.has_split(number):
                raise LimitExceeded(
                    f"the text has committed changes, but its last transaction was rolled back: {error}"
                ) from None
            raise

    def call_begin(
        self, isolation: str = "serializable", turn: int | None = None, holds: bool = False, snapshot: int = 0
    ) -> Done:
        """`turn` is an advisory lock that the transaction takes before it reads anything. With `holds`, others cannot
        change what it has read until it ends. A reader, or a role of the catalog, gets neither: it must hold up no
        one. `snapshot` is that which the transaction has had at another node."""
        session = self.session
        # At a follower its snapshot needs a timestamp grant, since it lasts.
        if turn is not None or holds or snapshot or session.in_transaction or self.database.store.term.is_remote:
            require_thread()
        holds, self._has_defined = holds or (turn is not None and self._has_defined), False
        if not session.identity.may_write or isinstance(session.identity.role, str):
            turn, holds = None, False
        if self.transaction is not None:
            raise InvalidArgument("this connection already has a transaction; end it first")
        if isinstance(session.identity.role, str):  # or the transaction's session would take a new role of that name
            session.identity.limited_rights(session.catalog)
        level = cast("Isolation", isolation)  # the transaction checks it
        if snapshot and (self.database.timestamp - snapshot >> LOGICAL_BITS) > MOVED_SNAPSHOT_MS:
            raise SnapshotTooOld("a transaction can only go to another node soon after it has begun")
        transaction = self.database._transaction_at(snapshot, level)
        inner = self._inner
        if session.outlives_joined and not session.in_transaction:
            inner = self._inner = session
        elif (
            inner is None
            or inner is session
            or self._is_inner_used
            or inner.sequence_values
            or inner.settings.values != session.settings.values
        ):
            inner = self._inner = self.database.session(
                session.name, *session.identity.login, session.settings.values.get(CLAIMS)
            )
            inner.take_identity(session, session.settings.snapshot())
            inner.backend = session.backend.shared_with(inner)
        inner.within, self._is_inner_used = self._interruption, turn is not None  # it may wait for its turn
        transaction.use(inner)
        self.transaction, self._savepoints = transaction, []
        if turn is not None and session.identity.may_write:  # a reader meets no conflict, and may take no lock
            try:
                transaction.sql("SELECT pg_advisory_xact_lock(?)", [turn])
            except BaseException:
                self.call_rollback()
                raise
        if holds:
            transaction._begin_holding()
        return Done(transaction.core.snapshot_timestamp)

    def call_commit(self) -> Done:
        transaction, answer = self._open(), Done()
        if is_inline() and transaction.core.write_count:  # the loop does not wait for the disk
            if not self._dispatcher.commit(self.after_call, partial(self._end_commit, answer)):
                raise WouldBlock
            return answer
        self._require_brief_end()
        self.transaction, self._has_defined = None, transaction._has_definitions()
        if self.receipts is not None and transaction.core.write_count:
            self.receipts.take(transaction, is_all=False)
        answer.value = transaction.commit()
        return answer

    def _end_commit(self, answer: Done, is_committed: bool) -> None:
        transaction, self.transaction, self._has_defined = self._open(), None, False
        transaction._release(is_committed)
        answer.value = transaction.commit_timestamp

    def _require_brief_end(self) -> None:
        if is_inline() and self._dispatcher.ending() is None:
            raise WouldBlock

    def call_rollback(self) -> Done:
        self._require_brief_end()
        transaction, self.transaction = self.transaction, None
        if transaction is not None:
            self._has_defined = transaction._has_definitions()
            transaction.rollback()
        return Done()

    def call_mark(self) -> Answer:
        """Set the mark of a savepoint."""
        self._savepoints.append(self._joined().mark())
        return Done(len(self._savepoints))

    def call_rollback_to(self, mark: int) -> Answer:
        session = self._joined()
        if not 0 < mark <= len(self._savepoints):
            raise InvalidArgument(f"this transaction has no savepoint {mark!r}")
        session.return_to(self._savepoints[mark - 1])
        del self._savepoints[mark:]
        return Done()

    def _joined(self) -> Session:
        if (session := self.inner) is None:
            raise TransactionClosed
        return session

    def _open(self) -> Transaction:
        if self.transaction is None:
            raise TransactionClosed
        return self.transaction

    def _frontend(self, name: str) -> Any:
        return (self.session if self.transaction is None else self.transaction._open_session()).frontend(name)
