"""Numbers that are given out only once: values of sequences, hidden row ids, ids of the catalog's objects.

    counter row, under prefix c:   "n" | id u32   ->   [last value reserved, whether it was given out]

A small transaction of its own reserves a block of values, which are then given out from memory. So a rollback returns
no value, and no writer waits for another; a crash skips the rest of a block. The counter's commit precedes, in the log,
every commit that uses one of its values, so a power cut loses both or neither. Blocks end with the term in which they
were reserved (storage/term.py), since another leader may move the counter.

In a cluster a sequence with CACHE 1 has blocks at the leader only, which the followers ask for their values
(cluster/sequences.py). For all else each node reserves its own blocks. setval() changes the sequence's restart row,
which voids them all.

RESTART belongs to its transaction. It makes a new counter and names that in the sequence's definition, which others see
only after the commit. The session then moves the state to the sequence's own counter, the only one that earlier
releases know. If a crash prevents that, the new counter stays in use.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable
from functools import partial
from typing import TYPE_CHECKING, Literal, TypeVar

from msgspec import DecodeError, msgpack
from msgspec.structs import replace

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import oldest_snapshot
from phantomdb.core.errors import CorruptionError, InvalidArgument, NotLeader, PhantomError
from phantomdb.core.storage.transactions import KeyTransaction, run
from phantomdb.query._ext.rows import Counter
from phantomdb.query.catalog.catalog import FIRST_ID
from phantomdb.query.catalog.keys import CATALOG_PREFIX, LARGE_VALUES, counter_key, restart_key
from phantomdb.query.catalog.objects import Sequence
from phantomdb.query.errors import (
    InvalidParameterValue,
    NumericValueOutOfRange,
    SequenceLimit,
    UndefinedTable,
)

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionKeySpace
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.term import Term

BLOCK = 32  # fewest values reserved at a time
ROW_ID_BLOCK = 4096
LARGEST_BLOCK = 8192  # the blocks of a sequence double while each lasts less than BLOCK_S
BLOCK_S = 0.25
BLOCKS_MIN = 1024  # in a sequence, so that neither one node nor a crash uses up a short one
RESERVE_TIMEOUT_S = 30.0
GIVE_BACK_WAIT_S = 1.0  # for a counter that another thread is using

# Object ids are counted like the values of a sequence whose id no object has. Keys hold them in 32 bits.
_OBJECT_IDS = Sequence(0, 0, "object ids", start=FIRST_ID, minimum=FIRST_ID, maximum=LARGE_VALUES - 2)

T = TypeVar("T")
Step = Literal["next", "take back", "current", "merge"]  # what a follower may have the leader do
Skipping = tuple[int, Callable[[int], bool]]  # about one in so many values passes this test
# Takes the last of some values, and their count. Its result ends the offer, and says how many of them are left.
Offer = Callable[[int, int], Callable[[], int]]
_State = tuple[int, bool]  # content of a counter row


def row_ids_of(table: int) -> Sequence:
    """The sequence that counts the hidden keys of a table."""
    return Sequence(table, 0, "row ids")


class _Merged(Exception):
    """The counter of a RESTART is gone: its state is in the sequence's own."""


class _Counters(dict[int, Counter]):
    """The counters of one term, by the id of their sequence."""

    def close(self) -> None:
        """Nobody waits here for long: the commit of a reservation ends with the term."""


class _Taken(threading.local):
    """The values that the statement of a thread has taken."""

    def __init__(self) -> None:
        self.last: dict[int, int] = {}  # see SequenceStore.noted()


class SequenceStore:
    """All counters of a database. All threads may share it."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._counters = partial(_Counters)  # makes this object's part of a term
        self._merged: dict[int, int] = {}  # by sequence, the last counter of a RESTART that was found to be gone
        self._latest: tuple[Term | None, dict[int, Counter]] = None, {}  # the last term that was asked, and its part
        self._taken = _Taken()
        self._dropped: deque[tuple[int, list[int]]] = deque()  # of note_dropped(), the oldest first
        self._evicting = threading.Lock()

    @property
    def is_remote(self) -> bool:
        """Whether a value may cost a request to the leader."""
        return self._store.term.ask_leader_to_count is not None

    def next(self, sequence: Sequence, skipping: Skipping | None = None) -> int:
        """The next value (nextval), or the next that passes the test of `skipping`. May raise SequenceLimit. Raises
        UndefinedTable if the sequence was dropped."""
        if skipping is not None:
            return self._on_counter(sequence, partial(self._next_passing, skipping=skipping))
        if self._store.replica is None and not sequence.restart_counter:
            value = self._ready(sequence.id, 1, sequence)
            return self._take(sequence, 1) if value is None else value
        return (self._at_leader("next", sequence, 0, 1) or self._on_counter(sequence, self._next_run))[0]

    def next_values(self, sequence: Sequence, count: int) -> list[int]:
        """next() for `count` values, or for as many as the sequence still has."""
        values: list[int] = []
        with contextlib.suppress(SequenceLimit):
            while (wanted := count - len(values)) > 0:
                first, size = self._at_leader("next", sequence, 0, wanted) or self._on_counter(
                    sequence, partial(self._next_run, most=wanted)
                )
                values += range(first, first + size * sequence.increment, sequence.increment)
        return values

    def _next_run(self, sequence: Sequence, most: int = 1) -> tuple[int, int]:
        """(the first, the count) of one to `most` successive values."""
        counter = self._counter(sequence) if self._store.replica is None else self._current_counter(sequence)
        with counter.lock:
            self._fill(counter, sequence, 1, max(most, self._block(counter, sequence)))
            return counter.give(size := min(most, counter.left)), size

    def _next_passing(self, sequence: Sequence, skipping: Skipping) -> int:
        counter, (one_in, passes) = self._current_counter(sequence), skipping
        with counter.lock:
            while True:
                self._fill(counter, sequence, 1, one_in * max(sequence.cache, self._block(counter, sequence)))
                values = range(counter.next, counter.next + counter.left * sequence.increment, sequence.increment)
                value = next(filter(passes, values), None)
                counter.give(counter.left if value is None else values.index(value) + 1)
                if value is not None:
                    return value

    def _block(self, counter: Counter, sequence: Sequence) -> int:
        """How many values to reserve, if the counter has none left."""
        if counter.left:
            return BLOCK
        before_s, counter.reserved_s = counter.reserved_s, time.monotonic()  # each is a sync, or a round of consensus
        counter.block = min(2 * counter.block, LARGEST_BLOCK) if counter.reserved_s - before_s < BLOCK_S else BLOCK
        block = min(counter.block, (sequence.maximum - sequence.minimum) // abs(sequence.increment) // BLOCKS_MIN)
        return max(block, BLOCK) if self._store.replica is None else block

    def lend(self, sequence: Sequence, offer: Offer, count_max: int) -> int:
        """next(), after which other processes may give out the rest of the block, until this one needs the counter."""

        def lend(counted: Sequence) -> int:
            value = self._next_run(counted)[0]
            self._lend_rest(counted, offer, count_max)
            return value

        return self._on_counter(sequence, lend)

    def lend_row_ids(self, table: int, count: int, offer: Offer, count_max: int) -> range:
        """lend() for next_row_ids()."""
        ids = self.next_row_ids(table, count)
        self._lend_rest(row_ids_of(table), offer, count_max)
        return ids

    def _lend_rest(self, sequence: Sequence, offer: Offer, count_max: int) -> None:
        counter = self._counter(sequence)
        with counter.lock:
            counter.recall()
            if counter.sequence == sequence and (count := min(counter.left, count_max)):
                counter.give(count)
                counter.loan = offer(counter.next - sequence.increment, count)

    def take_back(self, taken: Iterable[tuple[Sequence, int]]) -> None:
        """Returns values of next() that nobody has seen, in the order in which they came. They are given out again,
        unless later values were."""
        runs: dict[int, tuple[Sequence, int, int]] = {}  # the last successive ones of each sequence: first, count
        for sequence, value in taken:
            _, first, count = runs.get(sequence.id, (sequence, value, 0))
            follows = value == first + count * sequence.increment
            runs[sequence.id] = (sequence, first, count + 1) if follows else (sequence, value, 1)
        for sequence, first, count in runs.values():
            with contextlib.suppress(PhantomError):  # the caller has an error of its own to raise
                if self._at_leader("take back", sequence, first, count) is None:
                    self._on_counter(sequence, partial(self._take_back, first=first, count=count))

    def _take_back(self, sequence: Sequence, first: int, count: int) -> None:
        counter, step = self._counter(sequence), sequence.increment
        with counter.lock:
            counter.recall()
            if counter.sequence == sequence and counter.last == first + (count - 1) * step == counter.next - step:
                counter.next, counter.left, counter.last = first, counter.left + count, first - step

    def next_row_ids(self, table: int, count: int = 1) -> range:
        """Returns `count` consecutive ids for rows of a table without a primary key."""
        if (first := self._ready(table, count)) is None:
            first = self._take(self._counter(row_ids_of(table)).sequence, count, ROW_ID_BLOCK)
        return range(first, first + count)

    def _ready(self, number: int, count: int, sequence: Sequence | None = None) -> int | None:
        """The first of `count` values of a counter, if they are reserved already and no other thread uses it."""
        term, counters = self._latest
        if term is not self._store.term or term.is_over or (counter := counters.get(number)) is None:
            return None
        return counter.give_if_ready(count, sequence)

    def new_id(self) -> int:
        """An id for an object of the catalog or an index. It was never given out before, not even to a transaction that
        was rolled back. Raises SequenceLimit if all 2 billion are used up."""
        return self._take(_OBJECT_IDS, 1, BLOCK)

    def current(self, sequence: Sequence) -> tuple[int, bool]:
        """(last value, whether it was given out), as PostgreSQL shows a sequence; after a crash, or if another
        node has a later block, the last value reserved. So a dump never restarts it below a value that is in use."""
        value, is_called = self._at_leader("current", sequence) or self._on_counter(sequence, self._current)
        return value, bool(is_called)

    def _current(self, sequence: Sequence) -> tuple[int, bool]:
        counter = Counter(sequence, BLOCK) if self._store.term.is_over else self._current_counter(sequence)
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
        if self._at_leader("merge", sequence) is not None:
            return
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
        self.copy(keys, row_ids_of(table), target)

    def forget(self, ids: Collection[int]) -> None:
        """Deletes the counters of dropped objects that only one session has seen. The transaction that drops them
        cannot: it would conflict with the reservations that it has caused itself, however often it were retried."""
        self._evict(ids)
        self._run(lambda transaction: _delete(transaction, ids))

    def note_dropped(self, ids: Collection[int], timestamp: int) -> None:
        """Notes objects that are gone at this timestamp, and frees the counters of those that no snapshot sees any
        more. Until then a transaction may draw from one, and a new counter would repeat its values."""
        if known := [number for number in ids if number in self._latest[1] or number in self._merged]:
            self._dropped.append((timestamp, known))
        if self._dropped and self._evicting.acquire(blocking=False):
            try:
                store = self._store  # its floor waits for the workers and other nodes, which draw from these counters
                floor_ts = timestamp if store.is_attached else store.control.gc_floor_ts()
                oldest_ts = min(floor_ts, oldest_snapshot(store.engine) or floor_ts)
                while self._dropped and self._dropped[0][0] <= oldest_ts:
                    self._evict(self._dropped.popleft()[1])
            finally:
                self._evicting.release()

    def _evict(self, ids: Collection[int]) -> None:
        _, counters = self._latest
        for number in ids:
            counters.pop(number, None)
            self._merged.pop(number, None)

    def give_back(self) -> None:
        """Called before the database closes or the program ends, so that the next opening does not skip the rest of
        each block. A node of a cluster returns nothing: it may no longer lead, or might wait for nodes that are
        already closed."""
        if self._store.replica is not None:
            return
        unused: list[Counter] = []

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

    # ---------------------------------------------------------------- the statement of this thread

    def note(self, sequence: Sequence, value: int) -> None:
        """Records the value that a row got, for currval() in its session."""
        last = self._taken.last
        last[sequence.id] = last[0] = value

    def noted(self) -> dict[int, int]:
        """The last value of each sequence since the previous call; key 0 has the last value of any sequence."""
        if not (last := self._taken.last):
            return {}
        self._taken.last = {}
        return last

    # ---------------------------------------------------------------- between nodes

    def _at_leader(self, step: Step, sequence: Sequence, value: int = 0, count: int = 0) -> tuple[int, int] | None:
        """The result of the leader's step(); None if this node counts the sequence itself."""
        ask = self._store.term.ask_leader_to_count
        return (
            None if ask is None or sequence.cache > 1 or self._store.term.is_over else ask(step, sequence, value, count)
        )

    def step(self, step: str, sequence: Sequence, value: int, count: int) -> tuple[int, int]:
        """Does a Step for a follower. Raises NotLeader unless this node leads."""
        if not self._store.term.leads:
            raise NotLeader
        if step == "next" and count > 0:
            return self._on_counter(sequence, partial(self._next_run, most=count))
        if step == "current":
            value, is_called = self.current(sequence)
            return value, int(is_called)
        if step == "take back" and count > 0:
            self._on_counter(sequence, partial(self._take_back, first=value, count=count))
        elif step == "merge":
            self.merge(sequence)
        else:
            raise InvalidArgument(f"a sequence has no step {step!r} for {count} values")
        return 0, 0

    def next_reserved(self, sequence: Sequence, count: int) -> tuple[int, int] | None:
        """The step "next" if it needs no wait, because the values are reserved already; otherwise None."""
        if not self._store.term.leads or sequence.restart_counter not in (0, self._merged.get(sequence.id)):
            return None
        counter = self._counter(sequence)
        if not counter.lock.acquire(blocking=False):
            return None
        try:
            is_valid = counter.sequence == sequence and counter.restart == self._restart_row(sequence)
            return (counter.give(count), count) if is_valid and 0 < count <= counter.left else None
        finally:
            counter.lock.release()

    # ---------------------------------------------------------------- blocks

    def _counter(self, sequence: Sequence) -> Counter:
        """Raises NotLeader if the term is over."""
        term = self._store.term
        counters = term.part(self._counters)
        self._latest = term, counters
        return counters.get(sequence.id) or counters.setdefault(sequence.id, Counter(sequence, BLOCK))

    def _current_counter(self, sequence: Sequence) -> Counter:
        """The counter, emptied if any node has set the sequence since the last look."""
        counter = self._counter(sequence)
        with counter.lock:
            if (restart := self._restart_row(sequence)) != counter.restart:
                counter.recall()
                counter.restart, counter.left, counter.last = restart, 0, None
        return counter

    def _restart_row(self, sequence: Sequence) -> bytes | None:
        return KeySpace(self._store.engine, CATALOG_PREFIX).get(restart_key(sequence.id))

    def _take(self, sequence: Sequence, count: int, block: int | None = None) -> int:
        """The first of `count` consecutive values; more than one only if the increment is 1."""
        counter = self._counter(sequence)
        with counter.lock:
            if counter.sequence is not sequence or counter.left < count or counter.loan is not None:
                self._fill(counter, sequence, count, block or self._block(counter, sequence))
            return counter.give(count)

    def _fill(self, counter: Counter, sequence: Sequence, count: int, block: int) -> None:
        """Makes the counter have `count` values of this definition. The caller holds its lock."""
        counter.recall()
        if counter.sequence is not sequence and counter.sequence != sequence:
            if counter.left:  # altered: the reserved values may be invalid now
                self._run(partial(_return, counter))
            counter.sequence, counter.left = sequence, 0
        if counter.left < count:
            self._reserve(counter, max(count - counter.left, sequence.cache, block), count)

    def _reserve(self, counter: Counter, wanted: int, count: int) -> None:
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


def _return(counter: Counter, transaction: KeyTransaction) -> None:
    sequence = counter.sequence
    end = counter.next + (counter.left - 1) * sequence.increment
    with contextlib.suppress(_Merged):
        if _read(transaction, sequence) == (end, True):  # else the counter has moved on, or is gone
            _write(transaction, sequence, (counter.next - sequence.increment, True))
