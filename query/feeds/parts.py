"""The batches of a change stream, for a frontend that makes one message of each: a large commit is cut into parts."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple, Protocol, TypeVar

from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.memory.commits import SpooledChanges
from phantomdb.query.memory.portions import portions
from phantomdb.query.memory_account import COPIES, Claim, claim_for
from phantomdb.query.tables.subscription import Subscription

PART_CHANGES = 10_000  # in one part, at most
Changes = Sequence[tuple[object, ...]]


class Batch(Protocol):
    @property
    def timestamp(self) -> int: ...
    @property
    def changes(self) -> Changes: ...


B = TypeVar("B", bound=Batch)


class BatchPart(NamedTuple):
    """Some or all changes of a commit, each as the tuple of its fields. `has_more`: the next part has more of them."""

    timestamp: int
    changes: Changes
    has_more: bool


class BatchParts(Subscription[BatchPart]):
    """The `batches` of a stream in parts that fit into memory. A subscriber that does not take parts gets each commit
    whole, and a large one counts in the budget until it asks for the next. If that has no room, the stream ends with
    OutOfQueryMemory, whose message has the `remedy`."""

    def __init__(self, batches: Subscription[B], takes_parts: bool, remedy: str) -> None:
        super().__init__(batches._catch_up)
        self._batches, self._takes_parts, self._remedy = batches, takes_parts, remedy
        self._rest: Iterator[BatchPart] | None = None  # of a large batch
        batches._on_ready = self._wake

    def _take(self) -> BatchPart | None:
        return self._next_of_rest() or self._first_of(self._batches._take())

    def next(self, timeout_s: float | None = None) -> BatchPart | None:
        return self._next_of_rest() or self._first_of(self._batches.next(timeout_s))

    @property
    def has_ended(self) -> bool:
        """Whether the stream is closed, and its last batch is complete."""
        return self._batches.is_closed and self._rest is None

    def close(self) -> None:
        self._rest = None
        super().close()
        self._batches.close()

    def _first_of(self, batch: Batch | None) -> BatchPart | None:
        if batch is None:
            return None
        if type(batch.changes) is not SpooledChanges:
            return BatchPart(batch.timestamp, batch.changes, False)
        self._rest = (_in_parts if self._takes_parts else self._whole)(batch.timestamp, batch.changes)
        return self._next_of_rest()

    def _next_of_rest(self) -> BatchPart | None:
        if (rest := self._rest) is None:
            return None
        try:
            part = next(rest, None)
        except BaseException:  # the next batch must not pass for the rest of this one
            self.close()
            raise
        if part is None:
            self._rest = None
        else:
            self._wake()  # also after the last part, so that the batch is freed
        return part

    def _whole(self, timestamp: int, changes: Changes) -> Iterator[BatchPart]:
        claim = claim_for("result")
        try:
            yield BatchPart(timestamp, _counted(changes, claim), False)
        except OutOfQueryMemory:
            raise OutOfQueryMemory(
                f"the commit {timestamp} has {len(changes):,} changes, for which the budget of memory has no room in "
                f"one message: {self._remedy}, or raise memory_bytes; then subscribe again from the last position"
            ) from None
        finally:
            claim.release()


def _in_parts(timestamp: int, changes: Changes) -> Iterator[BatchPart]:
    left, rest = len(changes), iter(changes)
    for part in portions(lambda count: [change[:] for change in islice(rest, count)], PART_CHANGES):
        left -= len(part)
        yield BatchPart(timestamp, part, left > 0)


def _counted(changes: Changes, claim: Claim) -> Changes:
    """Claims room for the changes, and for the copies of their message, which is about as long as their repr()."""
    whole, size = [], 0
    for change in changes:
        whole.append(fields := change[:])
        if (size := size + size_of(fields) + COPIES * len(repr(change))) > claim.memory_bytes:
            claim.require(size)
    return whole
