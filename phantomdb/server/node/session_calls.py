"""A connection's session and its transaction, which both the general path (calls.py) and the quick path use."""
from __future__ import annotations

from typing import TYPE_CHECKING, Any

from phantomdb.client.errors import Unauthorized
from phantomdb.core.bounded import Bounded
from phantomdb.core.errors import InvalidArgument, TransactionClosed
from phantomdb.core.query.cancellation import Cancellation
from phantomdb.server.node.files import Answer, FileCalls

if TYPE_CHECKING:
    from phantomdb.core.database import Database
    from phantomdb.core.query.session import Session
    from phantomdb.core.transactions import Transaction
    from phantomdb.server.node.receipts import Receipts

COLLECTIONS_MAX = 1000                   # cached by one connection


class SessionCalls(FileCalls):
    """The state of one connection's session, and the calls that begin and end its transactions."""

    def __init__(self, database: Database) -> None:
        super().__init__()
        self.database = database
        self._session: Session | None = None
        self._inner: Session | None = None                   # of the last transaction
        self.sql: Any = None
        self.transaction: Transaction | None = None
        self.collections: Bounded[str, Any] = Bounded(COLLECTIONS_MAX)       # for use outside transactions
        self._interruption = Cancellation()                  # of the call that runs
        self.generation_checked = 0                          # Gate.generation at the last check of its key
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
    def state(self) -> int:
        """1: in a transaction that BEGIN started. 2: a statement failed in it, so it can only be rolled back. Plus 4 if
        the session has state that a new session would lack."""
        session = self._session
        if session is None:
            return 0
        return (1 + session.is_failed if session.in_transaction else 0) + 4 * (
            session.holds_state or bool(self.sql.prepared))

    # ---------------------------------------------------------------- transactions

    def call_begin(self, isolation: str = "serializable", turn: int | None = None, holds: bool = False) -> Answer:
        """`turn` is an advisory lock that the transaction takes before it reads anything. With `holds`, others cannot
        change what it has read until it ends."""
        session = self.session
        if self.transaction is not None:
            raise InvalidArgument("this connection already has a transaction; end it first")
        transaction = self.database.transaction(isolation=isolation)         # type: ignore[arg-type]
        self._inner = self.database.session(session.name, session.user, session.role)
        self._inner.within = self._interruption              # while it waits for its turn
        transaction.use(self._inner)
        self.transaction = transaction
        if turn is not None:
            try:
                transaction.sql("SELECT pg_advisory_xact_lock(?)", [turn])
            except BaseException:
                self.call_rollback()
                raise
        if holds:
            transaction._begin_holding()
        return "done", transaction.snapshot_timestamp

    def call_commit(self) -> Answer:
        transaction, self.transaction = self._open(), None
        if self.receipts is not None:
            self.receipts.take(transaction, is_all=False)
        return "done", transaction.commit()

    def call_rollback(self) -> Answer:
        transaction, self.transaction = self.transaction, None
        if transaction is not None:
            transaction.rollback()
        return "done", None

    def call_mark(self) -> Answer:
        """Set the mark of a savepoint."""
        return "done", self._open().core.mark()

    def call_rollback_to(self, mark: int) -> Answer:
        self._open().core.rollback_to(mark)
        return "done", None

    def _open(self) -> Transaction:
        if self.transaction is None:
            raise TransactionClosed
        return self.transaction

    def _frontend(self, name: str) -> Any:
        return (self.session if self.transaction is None else self.transaction).frontend(name)
