"""Replays a transaction that met a conflict, without the program's help: the same statements run again, as long as each
returns what it returned before. The transaction then looks as if it had simply happened later, so it stays
serializable. SQLAlchemy's engines use this, since programs written for other databases do not retry transactions.

The conflict is raised if a result has changed, because the program may have based a decision on it. It is also raised
after anything that cannot be replayed: DDL, an error inside the transaction, a large result.
"""
from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.core.storage.transactions import Tries

if TYPE_CHECKING:
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.session import Session

T = TypeVar("T")
MAX_STATEMENTS = 1000
MAX_ROWS = 1000                          # of a result that is kept for comparison
TIMEOUT_S = 10.0
_REPEATABLE = ("select", "insert", "update", "delete", "merge", "with", "values", "savepoint", "release", "rollback to")


class History:
    """The statements of the current transaction, each with its result."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._calls: list[tuple[Callable[[], Result | int], Result | int]] | None = []   # None: cannot be replayed

    def clear(self) -> None:
        """A transaction begins."""
        self._calls = []

    def spoil(self) -> None:
        self._calls = None

    def run(self, operation: str, call: Callable[[], T]) -> T:
        """Calls `call`, which runs a statement. On a conflict the whole transaction is replayed."""
        try:
            result = call()
        except RetryableConflict as conflict:
            if self._calls is None:
                raise
            try:
                result = self._again(call, conflict)
            except BaseException:
                self._give_up()
                raise
        except BaseException:
            self.spoil()
            raise
        self._keep(operation, call, result)
        return result

    def _give_up(self) -> None:
        """Leaves a failed transaction, as any error does, so that later statements cannot be committed alone."""
        self.spoil()
        with suppress(PhantomError):                         # the server is still away
            if not self._session.in_transaction:
                self._session.begin()
        self._session.is_failed = True

    def commit(self) -> None:
        try:
            self._session.commit()
        except RetryableConflict as conflict:
            if not self._calls:
                raise
            self._again(self._session.commit, conflict)

    def _keep(self, operation: str, call: Callable[[], Any], result: Any) -> None:
        if self._calls is None:
            return
        text = operation.lstrip()[:16].lower()
        is_small = isinstance(result, int) or (result._source is None and result.row_count <= MAX_ROWS)
        if is_small and text.startswith(_REPEATABLE) and "advisory" not in operation and (
                len(self._calls) < MAX_STATEMENTS):
            self._calls.append((call, result))
        else:
            self.spoil()

    def _again(self, last: Callable[[], T], conflict: RetryableConflict) -> T:
        """Replay all statements, then call `last`. Raises RetryableConflict if a result differs or the time is up."""
        calls: Sequence[tuple[Callable[[], Any], Any]] = self._calls or ()
        tries = Tries(TIMEOUT_S)
        while True:
            self._session.rollback()
            tries.wait(conflict)
            self._session.begin()
            try:
                for call, before in calls:
                    if not _is_same(call(), before):
                        break
                else:
                    return last()
            except RetryableConflict as another:
                conflict = another
                continue
            except PhantomError:
                pass                                         # it did not raise before
            self._session.rollback()
            raise conflict


def _is_same(result: Any, before: Any) -> bool:
    if isinstance(before, int):
        return bool(result == before)
    return result.row_count == before.row_count and result.names == before.names and (
        not before.has_rows or result._all() == before._all())
