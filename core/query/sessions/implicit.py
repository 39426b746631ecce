"""Implicit transactions: those that a load, a text of several statements, DO and CALL open for themselves.

Their client has begun no transaction, so it expects no conflict. They run again after one, as a single statement does.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core import context
from phantomdb.core.query.sessions.session import RETRY_TIMEOUT_S
from phantomdb.core.storage.transactions import Tries

if TYPE_CHECKING:
    from phantomdb.core.errors import RetryableConflict
    from phantomdb.core.query.repetition import Repetition
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.core.storage.transactions import KeyTransaction

T = TypeVar("T")


class _ShownTries(Tries):
    """Waits between two attempts as the session's last statement, so that others see the wait and can cancel it."""

    def __init__(self, session: Session, text: str) -> None:
        super().__init__(RETRY_TIMEOUT_S, session.settings.lock_timeout_s)
        self._session, self._count, self._text = session, session.backend.count, text

    def wait(self, conflict: RetryableConflict, transaction: KeyTransaction | None = None) -> None:
        session, backend, wait = self._session, self._session.backend, partial(super().wait, conflict, transaction)

        def cancellably() -> None:
            with context.use(context.StatementContext(cancellation=session.within)):
                wait()

        if backend.statement is not None or backend.count == self._count:
            wait()
            return
        sent, backend.sent = backend.sent, backend.sent or self._text
        try:
            backend.repeat(session, self._count, cancellably)
        finally:
            backend.sent = sent


def run_implicit(
    session: Session, attempts: Repetition, begin: Callable[[], object], work: Callable[[], T], text: str = ""
) -> T:
    """Calls `begin`, which opens the session's transaction, and then `work`, which may end it. After an error it rolls
    back, and after a conflict it calls both again. `attempts`: the caller's `session.attempts()`.
    `text`: what others see of it while it waits."""
    notices = list(session.notices)
    transaction: KeyTransaction | None = None
    tries = _ShownTries(session, text)

    def attempt() -> T:
        nonlocal transaction
        transaction = None
        try:
            begin()
            transaction = session.transaction_state.current()[0]
            transaction.holder.is_implicit = True
            return work()
        except BaseException:
            session.rollback()
            raise

    def undo(conflict: RetryableConflict) -> KeyTransaction:
        # A conflict in begin() is that of an earlier statement of the same call, whose commit was deferred.
        if transaction is None or session.call_stack.has_committed:
            raise conflict
        attempts.drop()
        session.notices[:] = notices
        session.has_row_work |= tries.is_starving
        return transaction

    return tries.repeat(attempt, undo)
