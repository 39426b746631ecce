"""Sequences count in order and without gaps in all processes, as in one.

The owner reserves the blocks, and offers each in shared memory (protocol/_ext/attached/numbers.pyx). So a worker calls
only when a block is used up. The hidden keys of rows come the same way, so that a table without a primary key keeps the
order of its INSERTs. The ids of the catalog's objects need no order, and each process has its own blocks of those.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from functools import partial
from hashlib import blake2b
from typing import TYPE_CHECKING

from phantomdb.attached.messages import Handlers
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import DatabaseClosed
from phantomdb.protocol._ext.attached import BLOCK_MAX, SharedNumbers
from phantomdb.query.catalog.objects import Sequence
from phantomdb.query.catalog.sequences import SequenceStore, Skipping, row_ids_of
from phantomdb.query.errors import SequenceLimit

if TYPE_CHECKING:
    from phantomdb.attached.store import AttachedStore

NEXT = Method("sequences.next", Sequence, int)
ROW_IDS = Method("sequences.row_ids", tuple[int, int], int)  # the table and a count; returns the first
CURRENT = Method("sequences.current", Sequence, tuple[int, bool])
SET = Method("sequences.set", tuple[Sequence, int, bool], type(None))
MERGE = Method("sequences.merge", Sequence, type(None))
FORGET = Method("sequences.forget", list[int], type(None))


def _slot(sequence: Sequence) -> int:
    """A RESTART has a counter of its own, and so a block beside that of the definition before it."""
    return sequence.restart_counter or sequence.id


def _definition(sequence: Sequence) -> int:
    """A hash of what decides the sequence's values."""
    facts = sequence.increment, sequence.minimum, sequence.maximum, sequence.is_cyclic, sequence.restart_counter
    return int.from_bytes(blake2b(repr(facts).encode(), digest_size=8).digest())


_OF_ROW_IDS = _definition(row_ids_of(0))  # the same for all tables


class OfferedSequences:
    """The owner's side."""

    def __init__(self, sequences: SequenceStore, numbers: SharedNumbers) -> None:
        self._sequences, self._numbers = sequences, numbers
        self._mutex = threading.Lock()  # so that workers which find a block empty together reserve only one

    def serve(self, handlers: Handlers) -> None:
        handlers.serve(NEXT, self._next)
        handlers.serve(ROW_IDS, lambda request: self._next_row_ids(*request))
        handlers.serve(CURRENT, self._sequences.current)
        handlers.serve(SET, lambda request: self._sequences.set(*request))
        handlers.serve(MERGE, self._sequences.merge)
        handlers.serve(FORGET, self._sequences.forget)

    def _offer(self, sequence: Sequence, last: int, count: int) -> Callable[[], int]:
        generation = self._numbers.offer(_slot(sequence), _definition(sequence), sequence.increment, last, count)
        return partial(self._numbers.withdraw, _slot(sequence), generation)

    def _next(self, sequence: Sequence) -> int:
        with self._mutex:
            value = self._numbers.take(_slot(sequence), _definition(sequence))
            return self._sequences.lend(sequence, partial(self._offer, sequence), BLOCK_MAX) if value is None else value

    def _next_row_ids(self, table: int, count: int) -> int:
        with self._mutex:
            if (first := self._numbers.take(table, _OF_ROW_IDS, count)) is not None:
                return first
            return self._sequences.lend_row_ids(table, count, partial(self._offer, row_ids_of(table)), BLOCK_MAX).start


class WorkerSequences(SequenceStore):
    """The worker's side."""

    def __init__(self, store: AttachedStore) -> None:
        super().__init__(store)
        self._call, self._numbers = store.link.call, store.numbers
        self._definitions: dict[int, tuple[Sequence, int]] = {}

    def _definition(self, sequence: Sequence) -> int:
        known = self._definitions.get(sequence.id)
        if known is None or known[0] is not sequence:
            known = self._definitions[sequence.id] = sequence, _definition(sequence)
        return known[1]

    def next(self, sequence: Sequence, skipping: Skipping | None = None) -> int:
        value = self._next(sequence)
        while skipping is not None and not skipping[1](value):
            value = self._next(sequence)
        return value

    def next_values(self, sequence: Sequence, count: int) -> list[int]:
        values: list[int] = []
        with suppress(SequenceLimit):
            while len(values) < count:
                values.append(self._next(sequence))
        return values

    def _next(self, sequence: Sequence) -> int:
        self._store.check_usable()  # the block of a dead owner may be another's by now
        value = self._numbers.take(_slot(sequence), self._definition(sequence))
        return self._call(NEXT, sequence) if value is None else value

    def next_row_ids(self, table: int, count: int = 1) -> range:
        self._store.check_usable()
        if (first := self._numbers.take(table, _OF_ROW_IDS, count)) is None:
            first = self._call(ROW_IDS, (table, count))
        return range(first, first + count)

    def take_back(self, taken: Iterable[tuple[Sequence, int]]) -> None:
        for sequence, value in reversed(list(taken)):
            self._numbers.take_back(_slot(sequence), self._definition(sequence), value)

    def current(self, sequence: Sequence) -> tuple[int, bool]:
        return self._call(CURRENT, sequence)

    def set(self, sequence: Sequence, value: int, is_called: bool = True) -> None:
        self._call(SET, (sequence, value, is_called))

    def merge(self, sequence: Sequence) -> None:
        self._call(MERGE, sequence)

    def forget(self, ids: Collection[int]) -> None:
        for number in ids:
            self._definitions.pop(number, None)
        self._call(FORGET, list(ids))
        super().forget(ids)

    def give_back(self) -> None:
        with suppress(DatabaseClosed):
            super().give_back()
