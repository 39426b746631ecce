"""The attempts of a statement that may have to run again, and the locks that they take.

An attempt that is dropped keeps its locks while the statement is repeated, so a statement that has waited for a row
does not lose its turn. When the statement ends, it holds what its last attempt has taken, and no more.

A change that others have outrun has locked nothing, since its intents are granted all or none. If it is large, it
*reserves* the rows that it would have written, so that its next attempt cannot be outrun there.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import TYPE_CHECKING, Protocol, Self

from phantomdb.core._ext.support import require_thread

if TYPE_CHECKING:
    from phantomdb.core.storage.locks.holder import HeldLock
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.query.state.call_stack import CallStack
    from phantomdb.query.state.transaction_state import Cursor


class StaleRows(Exception):
    """A row has changed between the snapshot and its lock. The statement must run again on a newer snapshot."""


class Repeating(Protocol):
    """What a Repetition needs of its session."""

    call_stack: CallStack
    repetition: Repetition | None
    cursors: dict[str, Cursor]
    sequence_values: dict[int, int]


class Repetition:
    """A context for all attempts of one statement. `transaction`: the one that they share; None: each has its own,
    whose end releases its rows."""

    def __init__(self, session: Repeating, transaction: KeyTransaction | None) -> None:
        self._session, self._transaction, self._outer = session, transaction, session.repetition
        self.depth = None if transaction is None else session.call_stack.depth  # of those that may raise StaleRows
        self.count = 0  # of the dropped attempts
        self.is_stale = False  # this attempt has gone on with a row that may have changed
        self.has_new_locks = False  # this attempt has locked a row that no earlier one had
        # As the statement has found them; routines may open, move and close some.
        self._cursors = [(name, one, one.position) for name, one in session.cursors.items()] if session.cursors else []
        self._sequence_values = session.sequence_values.copy()
        self._locks: list[HeldLock] = []
        self._dropped_locks: dict[HeldLock, None] = {}
        self._reserved: set[bytes] = set()
        self._taken: list[Callable[[], object]] = []  # each gives back one hold of an advisory lock
        self._dropped: list[Callable[[], object]] = []
        self._released: list[Hashable] = []
        self._released_before: list[Hashable] = []

    def __enter__(self) -> Self:
        self._session.repetition = self
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        """Releases the locks that only dropped attempts have taken."""
        self._session.repetition = self._outer
        if self._outer is not None:
            self._outer._taken += self._taken
            self._outer._released += self._released
        for give_back in self._dropped:
            give_back()
        if self._dropped_locks and self._transaction is not None and self._transaction.is_open:
            self._transaction.holder.unlock(self._dropped_locks)
        if self._reserved and self._transaction is not None and self._transaction.is_open:
            self._transaction.holder.end_reservation(self._reserved)  # intents keep what the last attempt has written

    def drop(self) -> None:
        """Drops an attempt: the cursors and currval() return to where they were, and its locks are kept until the
        statement ends. An inline run then raises WouldBlock, since the next attempt may have to wait."""
        self.count += 1
        self._session.sequence_values = self._sequence_values.copy()
        self._session.cursors = {name: cursor for name, cursor, _ in self._cursors}
        for _, cursor, position in self._cursors:
            cursor.position = position
        self.is_stale = self.has_new_locks = False
        self._dropped_locks.update(dict.fromkeys(self._locks))
        self._dropped += self._taken
        self._released_before += self._released
        self._locks, self._taken, self._released = [], [], []
        require_thread()

    def reserve(self, keys: Iterable[bytes]) -> None:
        """Keeps other writers from the rows at these internal keys until the statement ends. Raises RetryableConflict
        after a wait that is too long, or a deadlock."""
        assert self._transaction is not None
        new = set(keys) - self._reserved
        self._reserved |= new
        self._transaction.holder.reserve(new)
        self._transaction.term.catch_up()

    def note_lock(self, lock: HeldLock, *, is_new: bool) -> None:
        """The attempt has taken a lock for its transaction. `is_new`: the transaction did not hold it."""
        if is_new or lock in self._dropped_locks:
            self._dropped_locks.pop(lock, None)
            self._locks.append(lock)
        self.has_new_locks |= is_new

    def note_taken(self, give_back: Callable[[], object]) -> None:
        """The attempt has taken an advisory lock for its session."""
        self._taken.append(give_back)

    def release(self, lock: Hashable, give_back: Callable[[], bool]) -> bool:
        """Releases one hold of an advisory lock by `give_back`, unless a dropped attempt has done so in its place."""
        if self._has_released(lock) or give_back():
            self._released.append(lock)
            return True
        return False

    def _has_released(self, lock: Hashable) -> bool:
        if lock in self._released_before:
            self._released_before.remove(lock)
            return True
        return self._outer is not None and self._outer._has_released(lock)
