"""Numbers that are given out only once: values of sequences, hidden row ids, ids of the catalog's objects.

    counter row, under prefix c:   "n" | id u32   ->   [last value reserved, whether it was given out]

A small transaction of its own reserves a block of values, which are then given out from memory. So a rollback returns
no value, and no writer waits for another; a crash skips the rest of a block. The counter's commit precedes, in the log,
every commit that uses one of its values, so a power cut loses both or neither. Blocks end with the term in which they
were reserved (storage/term.py), since another leader may move the counter.

In a cluster each node reserves its own blocks. setval() changes the sequence's restart row, which voids them all.

RESTART belongs to its transaction. It makes a new counter and names that in the sequence's definition, which others see
only after the commit. The session then moves the state to the sequence's own counter, the only one that earlier
releases know. If a crash prevents that, the new counter stays in use.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec import DecodeError, msgpack
from msgspec.structs import replace

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.catalog.catalog import FIRST_ID
from phantomdb.core.catalog.keys import CATALOG_PREFIX, counter_key, restart_key
from phantomdb.core.catalog.objects import Sequence
from phantomdb.core.errors import CorruptionError
from phantomdb.core.errors.statements import (
    InvalidParameterValue,
    NumericValueOutOfRange,
    SequenceLimit,
    UndefinedTable,
)
from phantomdb.core.storage.transactions import KeyTransaction, run

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionKeySpace
    from phantomdb.core.storage.store import LocalStore

BLOCK = 32  # fewest values reserved at a time
ROW_ID_BLOCK = 4096
LARGEST_BLOCK = 8192  # of a follower, whose blocks double while each lasts less than BLOCK_S
BLOCK_S = 0.25
BLOCKS_MIN = 1024  # in a sequence of a cluster, so that one node cannot reserve all of a short one
RESERVE_TIMEOUT_S = 30.0
GIVE_BACK_WAIT_S = 1.0  # for a counter that another thread is using

# Object ids are counted like the values of a sequence whose id no object has. Keys hold them in 32 bits.
_OBJECT_IDS = Sequence(0, 0, "object ids", start=FIRST_ID, minimum=FIRST_ID, maximum=(1 << 32) - 1)

T = TypeVar("T")
_State = tuple[int, bool]  # content of a counter row


class _Merged(Exception):
    """The counter of a RESTART is gone: its state is in the sequence's own."""


class _Counter:
    """The values that are reserved but not yet given out: `left` of them, beginning with `next`. Guarded by `lock`."""

    __slots__ = ("block", "last", "left", "loan", "lock", "next", "reserved_s", "restart", "sequence")

    def __init__(self, sequence: Sequence) -> None:
        self.lock = threading.Lock()
        self.sequence = sequence
        self.next = self.left = 0
        self.last: int | None = None  # the last value given out
        self.restart: bytes | None = None  # the restart row when they were reserved
        self.block, self.reserved_s = BLOCK, 0.0  # size and time of the last reservation
        self.loan: Callable[[], int] | None = None  # ends the loan of the values before `next`; see lend()

    def recall(self) -> None:
        """Takes back what is left of the loan."""
        loan, self.loan = self.loan, None
        if loan is not None:
            self.advance(-loan())

    def advance(self, count: int) -> None:
        self.next += count * self.sequence.increment
        self.left -= count
        self.last = self.next - self.sequence.increment


class _Counters(dict[int, _Counter]):
    """The counters of one term, by the id of their sequence."""

    def close(self) -> None:
        """Nobody waits here for long: the commit of a reservation ends with the term."""


class SequenceStore:
    """All counters of a database. All threads may share it."""

    def __init__(self, store: LocalStore) -> None:
        self._store = store
        self._counters = partial(_Counters)  # makes this object's part of a term
        self._taken = threading.local()  # see note()
        self._merged: dict[int, int] = {}  # by sequence, the last counter of a RESTART that was found to be gone

    def next(self, sequence: Sequence) -> int:
        """The next value (nextval). May raise SequenceLimit. Raises UndefinedTable if the sequence was dropped."""
        return self._on_counter(sequence, self._next) if sequence.restart_counter else self._next(sequence)

    def _next(self, sequence: Sequence) -> int:
        if self._store.replica is None:
            return self._take(sequence, 1, BLOCK)
        counter = self._current_counter(sequence)
        if not counter.left and self._store.term.is_remote:  # a reservation is a request to the leader
            before_s, counter.reserved_s = counter.reserved_s, time.monotonic()
            counter.block = min(2 * counter.block, LARGEST_BLOCK) if counter.reserved_s - before_s < BLOCK_S else BLOCK
        share = (sequence.maximum - sequence.minimum) // abs(sequence.increment) // BLOCKS_MIN
        return self._take(sequence, 1, min(counter.block, share), counter)

    def lend(self, sequence: Sequence, offer: Callable[[int, int], Callable[[], int]], count_max: int) -> int:
        """next(), after which other processes may give out the rest of the block, until this one needs the counter.
        offer(last value, count) returns the function that ends the offer, and says how many values are left."""

        def lend(counted: Sequence) -> int:
            value, counter = self._next(counted), self._counter(counted)
            with counter.lock:
                counter.recall()
                if counter.sequence == counted and (count := min(counter.left, count_max)):
                    counter.advance(count)
                    counter.loan = offer(counter.next - counted.increment, count)
            return value

        return self._on_counter(sequence, lend)

    def note(self, sequence: Sequence, value: int) -> None:
        """Records the value that a row got in the statement running on this thread, for currval() in its session."""
        values = self._taken.__dict__.setdefault("values", {})
        values[sequence.id] = values[0] = value

    def noted(self) -> dict[int, int]:
        """The last value of each sequence since the previous call in this thread; key 0 has the last value of any
        sequence."""
        values: dict[int, int] = self._taken.__dict__.pop("values", {})
        return values

    def take_back(self, sequence: Sequence, value: int) -> None:
        """Returns a value of next() that nobody has seen, so that it is given out again, unless later values were."""
        self._on_counter(sequence, partial(self._take_back, value=value))

    def _take_back(self, sequence: Sequence, value: int) -> None:
        counter = self._counter(sequence)
        with counter.lock:
            counter.recall()
            if counter.sequence == sequence and counter.last == value == counter.next - sequence.increment:
                counter.next, counter.left = value, counter.left + 1
                counter.last = value - sequence.increment

    def next_row_ids(self, table: int, count: int = 1) -> range:
        """Returns `count` consecutive ids for rows of a table without a primary key."""
        counter = self._store.term.part(self._counters).get(table) or self._counter(Sequence(table, 0, "row ids"))
        first = self._take(counter.sequence, count, ROW_ID_BLOCK, counter)
        return range(first, first + count)

    def new_id(self) -> int:
        """An id for an object of the catalog or an index. It was never given out before, not even to a transaction that
        was rolled back. Raises SequenceLimit if all 4 billion are used up."""
        return self._take(_OBJECT_IDS, 1, BLOCK)

    def current(self, sequence: Sequence) -> tuple[int, bool]:
        """(last value, whether it was given out), as PostgreSQL shows a sequence; after a crash, or if another
        node has a later block, the last value reserved. So a dump never restarts it below a value that is in use."""
        return self._on_counter(sequence, self._current)

    def _current(self, sequence: Sequence) -> tuple[int, bool]:
        counter = _Counter(sequence) if self._store.term.is_over else self._current_counter(sequence)
        with counter.lock:
            counter.recall()
            transaction = KeyTransaction(self._store, CATALOG_PREFIX)
            try:
                stored = _read(transaction, sequence) or (sequence.start, False)
            finally:
                transaction.rollback()
            own_end = counter.next + (counter.left - 1) * counter.sequence.increment
            if counter.last is None or (self._store.is_shared and stored[0] != own_end):
                return stored
            is_called = sequence.minimum <= counter.last <= sequence.maximum  # else all were returned
            return (counter.last, True) if is_called else (counter.next, False)

    def set(self, sequence: Sequence, value: int, is_called: bool = True) -> None:
        """The next value is the one after `value`, or `value` itself with is_called=False (setval). A rollback does not
        undo this. May raise NumericValueOutOfRange."""
        if not sequence.minimum <= value <= sequence.maximum:
            raise NumericValueOutOfRange(
                f'setval: value {value} is out of bounds for sequence "{sequence.name}" '
                f"({sequence.minimum}..{sequence.maximum})"
            )

        def set_counter(counted: Sequence) -> None:
            def write(transaction: KeyTransaction) -> None:
                if counted.id == counted.restart_counter:
                    _read(transaction, counted)  # it must not come back after a merge
                self._write_anew(transaction, counted, (value, is_called))

            counter = self._counter(counted)
            with counter.lock:
                counter.recall()
                self._run(write)
                counter.sequence, counter.left, counter.last = counted, 0, None

        self._on_counter(sequence, set_counter)

    def restarted(self, sequence: Sequence, value: int) -> Sequence:
        """A definition of the sequence whose next value is `value`; any other goes on as it did. May raise
        InvalidParameterValue."""
        if not sequence.minimum <= value <= sequence.maximum:
            raise InvalidParameterValue(
                f'RESTART value ({value}) is out of bounds for sequence "{sequence.name}" '
                f"({sequence.minimum}..{sequence.maximum})"
            )
        sequence = replace(sequence, restart_counter=self.new_id())
        self._run(lambda transaction: self._write_anew(transaction, _of_restart(sequence), (value, False)))
        return sequence

    def merge(self, sequence: Sequence) -> None:
        """After the commit of a RESTART: moves the state of its counter to the sequence's own."""
        restart = _of_restart(sequence)
        own, other = self._counter(sequence), self._counter(restart)

        def move(transaction: KeyTransaction) -> None:
            if other.left:
                _return(other, transaction)
            self._write_anew(transaction, sequence, _read(transaction, restart) or (sequence.start, False))
            _delete(transaction, [restart.id])

        with contextlib.suppress(_Merged), own.lock, other.lock:
            own.recall()
            other.recall()
            self._run(move)
            own.left, own.last, other.left = 0, None, 0
        self._store.term.part(self._counters).pop(restart.id, None)
        self._merged[sequence.id] = restart.id

    def _on_counter(self, sequence: Sequence, action: Callable[[Sequence], T]) -> T:
        """Calls `action` with the sequence under the id of the counter that is in use."""
        if sequence.restart_counter and self._merged.get(sequence.id) != sequence.restart_counter:
            with contextlib.suppress(_Merged):
                return action(_of_restart(sequence))
            self._merged[sequence.id] = sequence.restart_counter
        return action(sequence)

    def _write_anew(self, transaction: KeyTransaction, sequence: Sequence, state: _State) -> None:
        _write(transaction, sequence, state)
        if self._store.replica is not None:
            transaction.kv.put(restart_key(sequence.id), os.urandom(8))

    def copy(self, keys: TransactionKeySpace, sequence: Sequence, target: int) -> None:
        """Makes the counter `target`, which the transaction of `keys` creates, continue from the current state of
        `sequence`."""
        keys.put(counter_key(target), msgpack.encode(self.current(sequence)))

    def copy_row_ids(self, keys: TransactionKeySpace, table: int, target: int) -> None:
        """copy() for the hidden keys of a table."""
        self.copy(keys, Sequence(table, 0, "row ids"), target)

    def forget(self, ids: Collection[int]) -> None:
        """Deletes the counters of dropped objects that only one session has seen. The transaction that drops them
        cannot: it would conflict with the reservations that it has caused itself, however often it were retried."""
        counters = self._store.term.part(self._counters)
        for number in ids:
            counters.pop(number, None)
        self._run(lambda transaction: _delete(transaction, ids))

    def give_back(self) -> None:
        """Called before the database closes or the program ends, so that the next opening does not skip the rest of
        each block. A node of a cluster returns nothing: it may no longer lead, or might wait for nodes that are
        already closed."""
        if self._store.replica is not None:
            return
        unused: list[_Counter] = []

        def write(transaction: KeyTransaction) -> None:
            for counter in unused:
                _return(counter, transaction)

        with contextlib.ExitStack() as locks:
            for counter in list(self._store.term.part(self._counters).values()):
                # The garbage collector may call this in the very thread that holds the lock.
                if (counter.left or counter.loan) and counter.lock.acquire(timeout=GIVE_BACK_WAIT_S):
                    locks.callback(counter.lock.release)
                    counter.recall()
                    if counter.left:
                        unused.append(counter)
            if unused:
                self._run(write)
            for counter in unused:
                counter.left = 0

    # ---------------------------------------------------------------- blocks

    def _counter(self, sequence: Sequence) -> _Counter:
        """Raises NotLeader if the term is over."""
        counters = self._store.term.part(self._counters)
        return counters.get(sequence.id) or counters.setdefault(sequence.id, _Counter(sequence))

    def _current_counter(self, sequence: Sequence) -> _Counter:
        """The counter, emptied if any node has set the sequence since the last look."""
        counter = self._counter(sequence)
        with counter.lock:
            restart = KeySpace(self._store.engine, CATALOG_PREFIX).get(restart_key(sequence.id))
            if restart != counter.restart:
                counter.restart, counter.left, counter.last = restart, 0, None
        return counter

    def _take(self, sequence: Sequence, count: int, block: int, counter: _Counter | None = None) -> int:
        """The first of `count` consecutive values; more than one only if the increment is 1."""
        counter = counter or self._store.term.part(self._counters).get(sequence.id) or self._counter(sequence)
        with counter.lock:
            if counter.loan is not None:
                counter.recall()
            if counter.sequence is not sequence and counter.sequence != sequence:
                if counter.left:  # altered: the reserved values may be invalid now
                    self._run(partial(_return, counter))
                counter.sequence, counter.left = sequence, 0
            if counter.left < count:
                self._reserve(counter, max(count - counter.left, sequence.cache, block), count)
            first = counter.next
            counter.next += count * sequence.increment
            counter.left -= count
            counter.last = counter.next - sequence.increment
            return first

    def _reserve(self, counter: _Counter, wanted: int, count: int) -> None:
        """Adds a block to the counter. The caller holds its lock."""
        sequence = counter.sequence
        first, size = self._run(lambda transaction: _advance(transaction, sequence, wanted, counter.last is not None))
        if counter.left and counter.next + counter.left * sequence.increment == first:
            first, size = counter.next, counter.left + size  # continues where the last block ends
        if size < count:
            first, size = self._run(lambda transaction: _advance(transaction, sequence, count, True))
        counter.next, counter.left = first, size

    def _run(self, function: Callable[[KeyTransaction], T]) -> T:
        return run(
            lambda age: KeyTransaction(self._store, CATALOG_PREFIX, "serializable", age),
            function,
            timeout_s=RESERVE_TIMEOUT_S,
        )


# -------------------------------------------------------------------- the counter row


def _of_restart(sequence: Sequence) -> Sequence:
    return replace(sequence, id=sequence.restart_counter)


def _delete(transaction: KeyTransaction, ids: Collection[int]) -> None:
    for key in [key_of(number) for number in ids for key_of in (counter_key, restart_key)]:
        if transaction.kv.get(key) is not None:
            transaction.kv.delete(key)


def _read(transaction: KeyTransaction, sequence: Sequence) -> _State | None:
    data = transaction.kv.get(counter_key(sequence.id))
    if data is None:
        if sequence.id and sequence.id == sequence.restart_counter:
            raise _Merged
        return None
    try:
        return msgpack.decode(data, type=tuple[int, bool])
    except DecodeError as error:
        raise CorruptionError(f"the counter of sequence {sequence.id} cannot be read: {error}") from error


def _write(transaction: KeyTransaction, sequence: Sequence, state: _State) -> None:
    transaction.kv.put(counter_key(sequence.id), msgpack.encode(state))


def _advance(transaction: KeyTransaction, sequence: Sequence, wanted: int, must_exist: bool) -> tuple[int, int]:
    """Reserves up to `wanted` values; returns (the first, their count)."""
    state = _read(transaction, sequence)
    if state is None and must_exist:
        raise UndefinedTable(f'sequence "{sequence.name}" does not exist')
    last, is_called = state or (sequence.start, False)
    step, low, high = sequence.increment, sequence.minimum, sequence.maximum
    first = last + step if is_called else last
    if not low <= first <= high:
        if not sequence.is_cyclic:
            raise SequenceLimit(
                f"nextval: reached {'maximum' if step > 0 else 'minimum'} value of sequence "
                f'"{sequence.name}" ({high if step > 0 else low})'
            )
        first = low if step > 0 else high
    size = min(wanted, ((high if step > 0 else low) - first) // step + 1)
    _write(transaction, sequence, (first + (size - 1) * step, True))
    return first, size


def _return(counter: _Counter, transaction: KeyTransaction) -> None:
    sequence = counter.sequence
    end = counter.next + (counter.left - 1) * sequence.increment
    with contextlib.suppress(_Merged):
        if _read(transaction, sequence) == (end, True):  # else the counter has moved on, or is gone
            _write(transaction, sequence, (counter.next - sequence.increment, True))
