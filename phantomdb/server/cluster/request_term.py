"""The error of a request tells truly whether it may be sent again. In a cluster the request runs in one term."""

from __future__ import annotations

from collections.abc import Container, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown, DatabaseClosed, GroupUnavailable, NotLeader
from phantomdb.core.errors.statements import MemoryBudgetExceeded, StatementCancelled
from phantomdb.core.storage.transactions import KeyTransaction

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.term import Term
    from phantomdb.core.support.cancellation import Cancellation


class Effects:
    """The commit hooks of a request. They note whether it has committed any write, and refuse one after its term."""

    def __init__(self, term: Term | None) -> None:
        self._term, self._had_any = term, False
        self._last: TransactionCore | None = None

    @property
    def are_any(self) -> bool:
        return self._had_any or (self._last is not None and self._last.commit_timestamp is not None)

    def raise_among(self, codes: Container[object]) -> None:
        """Raises for in_term() if these errors of a GraphQL response come from the loss of the leader."""
        if self._term is None:
            return
        if NotLeader.code in codes:
            raise NotLeader
        if StatementCancelled.code in codes and self._term.is_over:
            raise StatementCancelled

    def begin(self) -> None:
        """A transaction begins: nothing to do."""

    def take(self, transaction: KeyTransaction | TransactionCore, *, is_all: bool) -> bool:
        core = transaction.core if isinstance(transaction, KeyTransaction) else transaction
        if core.write_count:
            if self._term is not None and self._term.is_over:
                raise NotLeader
            self._had_any, self._last = self.are_any, core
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


@contextmanager
def truthful(session: Session) -> Iterator[None]:
    """The errors with which a server stops a request mean "rolled back". If the block has committed a write, this
    raises CommitUnknown in their place."""
    hooks = session.commits = session.commits or Effects(None)
    try:
        yield
    except (StatementCancelled, MemoryBudgetExceeded, DatabaseClosed) as error:
        if isinstance(hooks, Effects) and hooks.are_any:
            raise CommitUnknown(
                f"the request was stopped when it had taken effect, wholly or in part: {error}"
            ) from None
        raise


@contextmanager
def in_term(term: Term | None, session: Session, cancellation: Cancellation) -> Iterator[None]:
    """Stops the block's statements when the term ends, unless they can do without it. It then raises NotLeader if
    nothing was committed, otherwise CommitUnknown. So it does if a lost leader fails a statement while the term lasts,
    since a follower may be refused before it hears of the election. With None it does nothing."""
    if term is None:
        yield
        return
    effects = Effects(term)
    session.commits = session.commits or effects  # a transaction of several requests has a receipt instead
    is_stopped = False

    def stop() -> None:
        nonlocal is_stopped
        if is_stopped := needs(term, session):
            cancellation.cancel()

    forget = term.watch(stop)
    try:
        term.require()
        yield
    except (GroupUnavailable, NotLeader, StatementCancelled) as error:
        if isinstance(error, StatementCancelled) and not is_stopped:
            raise
        if effects.are_any:
            raise CommitUnknown("the leader was lost when the request had taken effect, wholly or in part") from None
        if not isinstance(error, StatementCancelled):
            raise
        raise NotLeader("the leader was lost while the request ran") from None
    finally:
        forget()
