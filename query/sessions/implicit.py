"""Implicit transactions: those that a load, a text of several statements, DO and CALL open for themselves.

Their client has begun no transaction, so it expects no conflict. They run again after one, as a single statement does.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.transactions import Tries
from phantomdb.core.support.stopping import thread
from phantomdb.query.sessions.session import RETRY_TIMEOUT_S

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.state.repetition import Repetition

T = TypeVar("T")
PIPELINED_S = 0.02  # of attempts without locks


class SessionTries(Tries):
    """Waits between two attempts as a statement of the session, so that others see the wait and can cancel it. `text`
    is what they see. `count`: the backend's before the first attempt, if that has run already."""

    def __init__(self, session: Session, text: str = "", count: int | None = None) -> None:
        super().__init__(RETRY_TIMEOUT_S, session.settings.lock_timeout_s)
        self._session, self._count, self._text = session, session.backend.count if count is None else count, text

    def note_settings(self) -> None:
        """Keeps a lock_timeout that the attempt has set, since its rollback undoes that before the wait."""
        self._lock_timeout_s = self._session.settings.lock_timeout_s

    def wait(self, conflict: RetryableConflict, transaction: KeyTransaction | None = None) -> None:
        session, backend, wait = self._session, self._session.backend, partial(super().wait, conflict, transaction)
        sent, check = backend.sent, thread.check

        def cancellably() -> None:
            if check is None and session.within is not None:
                thread.check = session.within.check
            wait()

        backend.sent = sent or self._text
        try:
            if backend.statement is None and backend.count != self._count:
                backend.repeat(session, self._count, cancellably)
            else:
                cancellably()
        finally:
            backend.sent, thread.check = sent, check


def run_implicit(
    session: Session,
    attempts: Repetition,
    begin: Callable[[], object],
    work: Callable[[], T],
    tries: SessionTries | None = None,
) -> T:
    """Calls `begin`, which opens the session's transaction, and then `work`, which may end it. After an error it rolls
    back, and after a conflict it calls both again. `attempts`: the caller's `session.attempts()`."""
    notices = list(session.notices)
    transaction: KeyTransaction | None = None
    count = session.backend.count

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
        session.has_row_work |= later.is_starving
        return transaction

    try:
        return attempt()
    except RetryableConflict as conflict:
        later = tries or SessionTries(session, count=count)
        later.wait(conflict, undo(conflict))
    return later.repeat(attempt, undo)


def run_until_committed(session: Session, work: Callable[[], T], turn: Callable[..., object]) -> T:
    """Calls `work` in a new transaction of the session, commits, and starts again after a conflict. As in
    Database.run(), later attempts with the same `turn` wait for each other, and others cannot change what they have
    read. So slow code is neither starved by quick writers nor repeated once for each rival.

    Quick code in a pipeline first tries again without that, since its locks would stall all that follow it."""
    began_s = time.monotonic()
    if session.pipeline is not None:
        session.pipeline.note_routine(turn)

    def begin() -> None:
        session.begin(is_optimistic=True)
        if attempts.count and (session.pipeline is None or time.monotonic() - began_s > PIPELINED_S):
            session.transaction_state.current()[0]._begin_holding(turn)

    def to_commit() -> T:
        result = work()
        session.commit()
        return result

    with session.attempts() as attempts:
        return run_implicit(session, attempts, begin, to_commit)
