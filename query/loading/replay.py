"""The batches of a load once more, since any statement may run again after a wait or a conflict."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import chain

from phantomdb.core.errors import RetryableConflict
from phantomdb.query.loading.values import Batch
from phantomdb.query.memory_account import claim_for

KEPT_BYTES = 64 << 20  # of a stream


class CannotRepeat(Exception):
    """Ends a load's statement. A RetryableConflict would only make its session run it again."""


class Rereading:
    """The batches of a file: `first` for the first iteration, and again() for each later one."""

    def __init__(self, first: Iterator[Batch], again: Callable[[], Iterator[Batch]]) -> None:
        self._readings = chain([first], iter(again, None))

    def __iter__(self) -> Iterator[Batch]:
        return next(self._readings)


class _Recording:
    """The batches of a stream, which later iterations get from memory."""

    def __init__(self, stream: Iterator[Batch]) -> None:
        self._stream, self._bytes, self._claim = stream, 0, claim_for("load")
        self._kept: list[Batch] | None = []  # None: some are gone

    def __iter__(self) -> Iterator[Batch]:
        if self._kept is None:
            raise CannotRepeat
        return chain(self._kept.copy(), iter(self._next, None))

    def _next(self) -> Batch | None:
        kept, self._kept = self._kept, None  # a generator that has raised seems to be at its end
        if (batch := next(self._stream, None)) is not None and kept is not None:
            kept.append(batch)
            self._bytes += batch.memory_bytes
        if kept is not None and self._bytes <= KEPT_BYTES and self._claim.has_room(self._bytes):
            self._kept = kept
        else:
            self._claim.release()
        return batch


@contextmanager
def repeatable(batches: Iterable[Batch]) -> Iterator[Iterable[Batch]]:
    """The batches, for any number of iterations. Raises RetryableConflict if the block needs a long stream again."""
    try:
        yield _Recording(batches) if isinstance(batches, Iterator) else batches
    except CannotRepeat:
        raise RetryableConflict(
            "another transaction has changed or locked what this load needs; nothing was loaded, run it again"
        ) from None
