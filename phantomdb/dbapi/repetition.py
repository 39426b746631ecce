"""Replays a transaction that met a conflict, without the program's help: the same statements run again, as long as each
returns what it returned before. The transaction then looks as if it had simply happened later, so it stays
serializable. SQLAlchemy's engines use this, since programs written for other databases do not retry transactions.

The conflict is raised if a result has changed, because the program may have based a decision on it. It is also raised
after anything that cannot be replayed: DDL, COPY, an advisory lock, an error in the transaction, a large result.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.client.texts import Effect, effects_of
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import Tries
from phantomdb.query._ext.result import KeptCalls

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

T = TypeVar("T")
TIMEOUT_S = 10.0
_TAGS = ("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "SAVEPOINT", "RELEASE", "ROLLBACK")  # of what is replayed


class History(KeptCalls):
    """The statements of the current transaction, each with its result. `calls` None: they cannot be replayed."""

    def __init__(self, session: Session) -> None:
        self._session, self.calls = session, []

    def spoil(self) -> None:
        self.calls = None

    def recovered(self, error: BaseException, call: partial[T]) -> T:
        """Called when a statement has failed. After a conflict the whole transaction is replayed."""
        if not isinstance(error, RetryableConflict) or not (self._is_repeatable() and _stays_inside(call.args[0])):
            self.spoil()
            raise error
        try:
            return self._again(call, error)
        except BaseException:
            self._give_up()
            raise

    def _give_up(self) -> None:
        """Leaves a failed transaction, as any error does, so that later statements cannot be committed alone."""
        self.spoil()
        with suppress(PhantomError):  # the server is still away
            if not self._session.in_transaction:
                self._session.begin()
        self._session.transaction_state.is_failed = True

    def commit(self) -> None:
        try:
            self._session.commit()
        except RetryableConflict as conflict:
            if not self.calls or not self._is_repeatable():
                raise
            self._again(self._session.commit, conflict)

    def _is_repeatable(self) -> bool:
        """Goes by the tags of the results; executemany() has only a count, and only changes rows."""
        if self.calls is None or self._session.has_changed_locks:
            return False
        return all(
            (isinstance(result, int) or result.tag in _TAGS) and _stays_inside(text)
            for _, text, _, result, _ in self.calls
        )

    def _again(self, last: Callable[[], T], conflict: RetryableConflict) -> T:
        """Replay all statements, then call `last`. Raises RetryableConflict if a result differs or the time is up."""
        has_changed = False

        def replay() -> T:
            nonlocal has_changed
            self._session.begin()
            try:
                if all(_is_same(execute(text, values), *before) for execute, text, values, *before in self.calls or ()):
                    return last()
            except RetryableConflict:
                raise
            except PhantomError:
                pass  # it did not raise before
            has_changed = True
            raise conflict

        def undo(latest: RetryableConflict) -> None:
            self._session.rollback()
            if has_changed or self._session.has_changed_locks:
                raise latest

        return Tries(TIMEOUT_S).repeat(replay, undo, after=conflict)


def _stays_inside(text: str) -> bool:
    """Whether a rollback undoes all of a text. One of several statements may have ended the transaction, and what
    came before or after it may be committed. A COPY has used up its file."""
    effects = effects_of(text)
    ends_in_between = len(effects) > 1 and (Effect.COMMITS in effects or Effect.ROLLS_BACK in effects)
    return not ends_in_between and Effect.COPIES not in effects


def _is_same(result: Any, before: Any, rows: object) -> bool:
    if isinstance(before, int):
        return bool(result == before)
    return (
        result.row_count == before.row_count
        and result.names == before.names
        and (not before.has_rows or result._all() == (rows or []))
    )
