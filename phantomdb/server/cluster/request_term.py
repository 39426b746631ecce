"""The error of a request tells truly whether it may be sent again. In a cluster the request runs in one term."""

from __future__ import annotations

from collections.abc import Container
from functools import partial
from typing import TYPE_CHECKING, Protocol, Self

from phantomdb.core.errors import CommitUnknown, DatabaseClosed, GroupUnavailable, NotLeader
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query.errors import MemoryBudgetExceeded, StatementCancelled

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.term import Term
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.support.cancellation import Cancellation


class Receipt(Protocol):
    """A row that commits with a request's writes (requests/idempotency.py)."""

    def add_to(self, core: TransactionCore, known_answer: bytes | None) -> None: ...


class Effects:
    """The commit hooks of a request. They note whether it has committed any write, and refuse one after its term. The
    end of the term stops the request's statements, unless they can do without it."""

    def __init__(self, term: Term | None, receipt: Receipt | None = None) -> None:
        self._term, self._receipt, self._had_any = term, receipt, False
        self._last: TransactionCore | None = None
        self._is_stopped = False  # by the end of its term

    def of(self, session: Session, cancellation: Cancellation) -> Self:
        """Returns the context manager for the request's statements. A transaction of several requests keeps its own
        hooks, since it has a receipt instead."""
        session.commits, self._session = session.commits or self, session
        if self._term is not None:
            self._term.require()
            self._forget = self._term.watch(partial(self._stop, self._term, session, cancellation))
        return self

    def _stop(self, term: Term, session: Session, cancellation: Cancellation) -> None:
        self._is_stopped = needs(term, session)
        if self._is_stopped:
            cancellation.cancel()

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """The errors with which a server stops a request mean "rolled back", and NotLeader that it may be sent again.
        So CommitUnknown takes their place once a write is committed. A lost leader may also fail a statement while the
        term lasts, since a follower may be refused before it hears of the election."""
        if self._term is not None:
            self._forget()
        if error is None:
            return
        is_stopped = isinstance(error, StatementCancelled) and self._is_stopped
        is_lost = is_stopped or (self._term is not None and isinstance(error, GroupUnavailable | NotLeader))
        if is_lost and self.are_any:
            raise CommitUnknown("the leader was lost when the request had taken effect, wholly or in part") from None
        if is_stopped:
            raise NotLeader("the leader was lost while the request ran") from None
        if isinstance(error, StatementCancelled | MemoryBudgetExceeded | DatabaseClosed) and self.are_any:
            raise CommitUnknown(
                f"the request was stopped when it had taken effect, wholly or in part: {error}"
            ) from None

    @property
    def are_any(self) -> bool:
        return self._had_any or (self._last is not None and self._last.commit_timestamp is not None)

    def raise_among(self, codes: Container[object]) -> None:
        """Raises for __exit__() if these errors of a GraphQL response come from the loss of the leader."""
        if self._term is None:
            return
        if NotLeader.code in codes:
            raise NotLeader
        if CommitUnknown.code in codes:
            raise CommitUnknown
        if StatementCancelled.code in codes and self._term.is_over:
            raise StatementCancelled

    def begin(self) -> None:
        """A transaction begins: nothing to do."""

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool:
        core = transaction.core if isinstance(transaction, KeyTransaction) else transaction
        if core.write_count:
            if self._term is not None and self._term.is_over:
                raise NotLeader
            if self._receipt is not None:
                self._receipt.add_to(core, self._session.known_answer)
            self._had_any, self._last = self._last is not None and self.are_any, core
        return False


class OnlyReads:
    """The commit hooks of a request that a follower answers outside any term."""

    def begin(self) -> None:
        """A transaction begins: nothing to do."""

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool:
        if (transaction.core if isinstance(transaction, KeyTransaction) else transaction).write_count:
            raise NotLeader("a request with the header Phantom-Read: nearest may only read")
        return False


def needs(term: Term, session: Session) -> bool:
    """Whether the session's running statement has to stop when the term ends. That of a follower outside a transaction
    goes on, as long as it only reads: see Effects."""
    return not term.is_remote or session.in_transaction or session.advisory_holder.is_lost
