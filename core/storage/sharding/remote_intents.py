"""The coordinator's record of one transaction's intents in other engines."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from phantomdb.core._ext.sharding.batches import encode_locks, encode_range, select
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.messages import decode_part
from phantomdb.core.storage.sharding.router import Return, Router, Step, WorkByGroup
from phantomdb.core.storage.sharding.rules import TABLES

LOST = (
    "the transaction's locks were lost, as a leader has changed or a node of the cluster was lost, and nothing of "
    "it was applied; run it again"
)


class RemoteIntents:
    """The groups in which a transaction has intents. It is TransactionCore.routed from the first request for intents
    on."""

    def __init__(self, router: Router, holder: int) -> None:
        self._router, self._holder = router, holder
        self.asked: set[int] = set()  # the groups that may have intents
        self.held: set[int] = set()  # the groups that must have some
        self.step = 0  # how many statements it has validated through the router
        self._saved = 0
        self._is_released_later = False
        self.unchanged: set[tuple[bytes, int]] = set()  # locks whose keys were still as in its snapshot
        self.is_partial = False  # the running statement was refused in one group, and may have intents in others
        self.refusals = 0  # how often the running statement has been refused
        self.marks_here: tuple[object, ...] | None = None  # of its intents in this engine, before that statement

    def validate_and_lock(self, work: WorkByGroup) -> int:
        """Calls Router.validate_and_lock() for one piece of a statement, and notes where the transaction has intents
        now."""
        self.asked.update(work.parts)
        outcome = self._router.validate_and_lock(work, Step(self.step, self._saved))
        if outcome:
            self.refusals += 1
            self.is_partial = self.is_partial or sum(map(_locks_rows, work.parts.values())) > 1
        else:
            self.held.update(work.parts)
        return outcome

    def note_validated(self) -> None:
        """Notes that a whole statement has been validated and locked."""
        self.step += 1
        self.refusals = 0
        self.is_partial, self.marks_here = False, None

    def lock(self, work: WorkByGroup) -> int:
        """Calls Router.lock(), and notes the groups that have granted locks."""
        self.asked.update(work.parts)
        granted: set[int] = set()
        try:
            return self._router.lock(work, granted)
        finally:
            self.held |= granted

    def note_savepoint(self) -> int:
        """Notes a savepoint, and returns its step for give_back()."""
        self._saved = self.step
        return self.step

    def has_intents_since(self, step: int) -> bool:
        return self.step > step or self.is_partial

    @property
    def can_give_back(self) -> bool:
        return self._router.can_give_back(self._holder)

    def give_back(
        self, successor: int, step: int | None, keys: Sequence[tuple[bytes, int]], ranges: Iterable[tuple[bytes, bytes]]
    ) -> None:
        """Releases locks and intents as row_locks.give_back() does, with the statements from `step` on in place of
        marks."""
        locks = encode_locks(keys) + b"".join([encode_range(start, stop) for start, stop in ranges])
        given, self._holder = Return(self._holder, successor, step, locks), successor
        self.unchanged.difference_update(keys)
        if step is not None:
            self.is_partial, self.marks_here = False, None
        self._router.give_back(given, sorted(self.asked))

    def release(self) -> None:
        """Releases all intents. The engine calls this at the end of the transaction, in any thread."""
        if self.asked and not self._is_released_later:
            self._router.release(self._holder, sorted(self.asked))

    @contextmanager
    def released_after(self, *, must_have_lasted: bool) -> Iterator[None]:
        """Wraps a block that ends the transaction without a commit in the groups, and then waits for the release, so
        that whoever hears of the end finds the rows free.

        Raises RetryableConflict if the intents `must_have_lasted`, but were lost before."""
        self._is_released_later = True
        try:
            yield
        finally:
            have_lasted = not self.asked or self._router.release_now(self._holder, sorted(self.asked))
        if must_have_lasted and not have_lasted:
            raise RetryableConflict(LOST)


def _locks_rows(data: bytes) -> bool:
    """Returns whether a part locks rows. It does not if it only protects the definitions of the statement's tables."""
    part = decode_part(data)
    return bool(part.writes or select(part.reads, TABLES)[0])
