"""The bases of the objects that each statement makes, with what it does to them if nothing is in its way."""

from collections.abc import Callable, Hashable
from types import TracebackType
from typing import Self

from phantomdb.core.query.repetition import Repeating, Repetition
from phantomdb.core.query.sessions.transaction_state import Cursor
from phantomdb.core.storage.locks.holder import HeldLock
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.core.support.cancellation import Cancellation

class CancellationFields:
    """The base of Cancellation."""

    deadline: float | None  # by time.monotonic()
    is_cancelled: bool
    _within: Cancellation | None
    _inner: list[Cancellation]  # those that are within this one
    _callbacks: list[Callable[[], None]]
    def __init__(self, timeout_s: float | None = None, within: Cancellation | None = None) -> None: ...
    def left(self) -> None:
        """Detaches it from the outer cancellation, when the statement has ended."""
    def check(self) -> None:
        """Raises StatementCancelled or StatementTimeout if the statement must stop, and MemoryBudgetExceeded if the
        calling thread's budget is spent."""

class RepetitionFields:
    """The base of Repetition."""

    depth: int | None  # of the statements that may raise StaleRows
    count: int  # of the dropped attempts
    is_stale: bool  # this attempt has gone on with a row that may have changed
    has_new_locks: bool  # this attempt has locked a row that no earlier one had
    _session: Repeating
    _outer: Repetition | None
    _cursors: list[tuple[str, Cursor, int]]  # as the statement has found them; routines may open, move and close some
    _locks: list[HeldLock]
    _dropped_locks: dict[HeldLock, None]
    _taken: list[Callable[[], object]]  # each gives back one hold of an advisory lock
    _dropped: list[Callable[[], object]]
    _released: list[Hashable]
    _released_before: list[Hashable]
    def __init__(self, session: Repeating, transaction: KeyTransaction | None) -> None: ...
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Releases the locks that only dropped attempts have taken."""
