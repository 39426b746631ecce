"""The coordinator's record of one transaction's claims in other engines."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from phantomdb.core._ext.spread.batches import encode_locks, encode_range, select
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.messages import decode_part
from phantomdb.core.storage.sharding.router import Return, Router, Step, Work
from phantomdb.core.storage.sharding.rules import TABLES

LOST = (
    "the transaction's locks were lost, as a leader has changed or a node of the cluster was lost, and nothing of "
    "it was applied; run it again"
)


class Claimed:
    """It is TransactionCore.routed, from the first request for claims on."""

    def __init__(self, router: Router, holder: int) -> None:
        self._router, self._holder = router, holder
        self.asked: set[int] = set()  # the groups that may have some
        self.held: set[int] = set()  # those that must
        self.step = 0  # how many statements it has settled through the router
        self._saved = 0
        self._is_released_later = False
        self.unchanged: set[tuple[bytes, int]] = set()  # locks whose keys were still as in its snapshot
        self.is_partial = False  # the running statement was refused in one group, and may have claims in others
        self.refusals = 0  # how often the running statement has been refused
        self.marks_here: tuple[object, ...] | None = None  # of its claims in this engine, before that statement

    def settle(self, work: Work) -> int:
        """Router.settle() for one piece of a statement."""
        self.asked.update(work.parts)
        outcome = self._router.settle(work, Step(self.step, self._saved))
        if outcome:
            self.refusals += 1
            self.is_partial = self.is_partial or sum(map(_claims_rows, work.parts.values())) > 1
        else:
            self.held.update(work.parts)
        return outcome

    def note_settled(self) -> None:
        self.step += 1
        self.refusals = 0
        self.is_partial, self.marks_here = False, None

    def lock(self, work: Work) -> int:
        """Router.lock()."""
        self.asked.update(work.parts)
        granted: set[int] = set()
        try:
            return self._router.lock(work, granted)
        finally:
            self.held |= granted

    def note_savepoint(self) -> int:
        """Returns the step for give_back()."""
        self._saved = self.step
        return self.step

    def has_claims_since(self, step: int) -> bool:
        return self.step > step or self.is_partial

    @property
    def can_give_back(self) -> bool:
        return self._router.can_give_back(self._holder)

    def give_back(
        self, successor: int, step: int | None, keys: Sequence[tuple[bytes, int]], ranges: Iterable[tuple[bytes, bytes]]
    ) -> None:
        """As row_locks.give_back(), with the statements from `step` on in place of marks."""
        locks = encode_locks(keys) + b"".join([encode_range(start, stop) for start, stop in ranges])
        given, self._holder = Return(self._holder, successor, step, locks), successor
        self.unchanged.difference_update(keys)
        if step is not None:
            self.is_partial, self.marks_here = False, None
        self._router.give_back(given, sorted(self.asked))

    def release(self) -> None:
        """The engine calls this at the end of the transaction, in any thread."""
        if self.asked and not self._is_released_later:
            self._router.release(self._holder, sorted(self.asked))

    @contextmanager
    def released_after(self, *, must_have_lasted: bool) -> Iterator[None]:
        """For a block that ends the transaction without a commit in the groups. It waits for the release, so that
        whoever hears of the end finds the rows free. RetryableConflict: they were free before."""
        self._is_released_later = True
        try:
            yield
        finally:
            have_lasted = not self.asked or self._router.release_now(self._holder, sorted(self.asked))
        if must_have_lasted and not have_lasted:
            raise RetryableConflict(LOST)


def _claims_rows(data: bytes) -> bool:
    """False for the part that only keeps the definitions of the statement's tables."""
    part = decode_part(data)
    return bool(part.writes or select(part.reads, TABLES)[0])
