"""Transactions over keys and values, and the helper that repeats one until it commits.

Transactions are optimistic: nothing waits until commit, which may fail with RetryableConflict; `run` then starts again.
Locks that a transaction asks for are the exception (locks/).

At "read committed", and at "snapshot" after SQL's BEGIN, a transaction is *pessimistic*, and its statements wait:

    statement    runs -> validate_and_lock()     takes intents on its writes, once no other transaction holds those
    commit       has nothing left to validate    the intents protect what the statements depend on

At "read committed" each statement takes a new snapshot, and is repeated if others have changed what it has seen.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from types import AsyncGeneratorType, CoroutineType, GeneratorType, TracebackType
from typing import TYPE_CHECKING, Literal, Self, TypeVar, get_args

from phantomdb.core._ext.storage.transactions import KeyTransactionFields, TransactionCore, TransactionKeySpace
from phantomdb.core._ext.support import require_thread
from phantomdb.core.errors import InvalidArgument, RetryableConflict
from phantomdb.core.storage.locks import LOCK_TIMEOUT_S, Mode, Owner, RowMode
from phantomdb.core.storage.locks.holder import Blocker, LockHolder, LockMark
from phantomdb.core.storage.locks.table import is_timeout, timed_out
from phantomdb.core.support.resource import Resource

if TYPE_CHECKING:
    from phantomdb.core.storage.store import Store
    from phantomdb.core.storage.term import Term

Isolation = Literal["serializable", "snapshot", "read committed"]
ISOLATIONS: tuple[Isolation, ...] = get_args(Isolation)
T = TypeVar("T")
X = TypeVar("X", bound="KeyTransaction")

RUN_TIMEOUT_S = 30.0  # for so long run() starts again after conflicts
HOLD_MAX_S = 1.0  # a function that runs longer does not lock its reads when retried, unless it has definitions
STARVING_S = 1.0  # work whose repetitions have failed for so long is unlikely to succeed without locks
FIRST_PAUSE_S = 0.0005  # of run(): doubles at each conflict, with full jitter
LONGEST_PAUSE_S = 0.1
CONCURRENT_UPDATE = "could not serialize access due to concurrent update; run the transaction again"
_SUSPENDED = frozenset((GeneratorType, CoroutineType, AsyncGeneratorType))


class TransactionKeyValue(Resource, TransactionKeySpace):
    """The raw keyspace inside a transaction."""

    _after_refresh: Callable[[], None] | None = None  # tells the transaction's session that the snapshot has moved

    def __init__(self, core: TransactionCore, prefix: int, term: Term, holder: LockHolder) -> None:
        super().__init__(core, prefix)
        self._core, self._term, self._holder = core, term, holder

    def range_scan(self, start: bytes | None, count: int) -> list[tuple[bytes, bytes]]:
        """The first `count` pairs from `start` on."""
        return list(self.scan(start, None, False, count))

    def get_for_update(self, key: bytes, *, timeout_s: float = LOCK_TIMEOUT_S) -> bytes | None:
        """get(), after waiting until no other transaction holds `key` by get_for_update.

        Meant for "read, change, write back" on hot keys: transactions wait for each other instead of failing at commit.
        If this is the transaction's first read, its snapshot is taken after the wait, so it sees what the previous
        holder wrote. RetryableConflict: the wait was too long, or a deadlock.
        """
        self._core.check_open()
        self._term.locks.acquire(self._holder, ("row", bytes(memoryview(key))), Mode.EXCLUSIVE, timeout_s)
        self._term.catch_up()
        if self._core.refresh() and self._after_refresh is not None:
            self._after_refresh()
        return self.get_validated(key)


class KeyTransaction(Resource, KeyTransactionFields):
    """A unit of work that takes effect completely or not at all, and in isolation. Use it in one thread at a time."""

    __slots__ = ("__dict__", "__weakref__")

    _has_shown_catalog = False  # a query has read pg_class or the like, which reads no key
    exported: tuple[int, ...] = ()  # the timestamps of pg_export_snapshot()
    _passed: Sequence[Owner] = ()  # the neighbours whose locks on tables it must not hinder by intents
    _draft_start: object = None  # the catalog from which its draft is derived, if its snapshot stays

    def __init__(
        self,
        store: Store,
        prefix: int | None,
        isolation: Isolation = "serializable",
        age: int | None = None,
        as_of: int = 0,
    ) -> None:
        """`prefix`: that of `kv`; None: it has none."""
        if isolation not in ISOLATIONS:
            raise InvalidArgument(f"isolation must be one of {ISOLATIONS}, not {isolation!r}")
        KeyTransactionFields.__init__(self, store, isolation, LockHolder(), age, as_of)
        if prefix is not None:
            self.kv = TransactionKeyValue(self.core, prefix, self.term, self.holder)

    def _begin_holding(self, function: Callable[..., object] | None = None) -> None:
        """From now until the transaction ends, nobody else can change what its statements have read: others wait. Meant
        for a transaction that failed before, as long ones often do. Transactions of the same `function` take turns,
        since they read the same keys. RetryableConflict: a wait was too long, or a deadlock."""
        self.is_holding = self.isolation == "serializable" and not self.term.is_over
        if self.is_holding:
            if function is not None:
                self.holder.lock(("row", f"the turn of {name_of(function)}".encode()), Mode.EXCLUSIVE)
                self.refresh()
            self._make_pessimistic()
            self.renews = True

    def _has_definitions(self) -> bool:
        """Whether it has changed the catalog; it still tells after its end."""
        return self._changes_catalog

    def _guard_keys(self) -> None:
        """From now on each call of a program's `kv` is checked against the role and mode of its session."""

    def lock(self, key: bytes, *, timeout_s: float = LOCK_TIMEOUT_S) -> None:
        """Locks a key of the whole store FOR UPDATE, and reads nothing. RetryableConflict: the wait was too long, or a
        deadlock."""
        self.core.check_open()
        if not self.holder.lock_row(key, RowMode.UPDATE, timeout_s):
            raise timed_out(("row", key), timeout_s)

    def mark_locks(self) -> LockMark:
        return self.holder.mark()

    def release_since(self, mark: LockMark) -> None:
        """Releases the locks taken since mark_locks(), once the writes since then are undone."""
        if not self.term.is_over:
            self.holder.release_since(mark)

    def refresh(self) -> bool:
        """Moves the snapshot to now, if nothing has been read yet; returns whether it did."""
        if not self.core.refresh():
            return False
        if self.term.is_remote:
            self.term.catch_up()
            self.core.refresh()
        return True

    def _wait_out(self, conflict: RetryableConflict, timeout_s: float) -> bool:
        """Waits for the end of the transaction that conflicted with this one, which has ended. False: there was none.
        RetryableConflict: it is still running."""
        if conflict.holder and not self.holder.displace(conflict.holder):
            self.holder.wait_for_end(conflict.holder, timeout_s)
        return conflict.holder > 0

    def validate_and_lock(self, *, timeout_s: float | None = None) -> bool:
        """Ends a statement of a pessimistic transaction: validates the statement's reads, and locks its writes.

        Returns False if the caller must undo and repeat the statement, because others have changed what it has seen,
        or because another transaction had locked some of its rows and has now ended. Raises RetryableConflict after a
        deadlock or too long a wait, and if what the statement has seen has changed but the snapshot must stay."""
        holder = self.holder
        timeout_s = holder.patience_s if timeout_s is None else timeout_s
        holder.check_turn()
        number = self.core.validate_and_lock()
        if number > 0 and not self.is_holding and holder.can_pass(number, keeps_snapshot=not self.renews):
            self._pass()
            return True
        while number > 0 and not self.renews:  # the statement stands, unless that transaction commits a change
            holder.wait_for_writer(number, timeout_s)
            number = self.core.validate_and_lock()
        if number == 0:
            holder.turn = None  # it keeps the turn as long as the row
        elif not self.renews:
            raise RetryableConflict(CONCURRENT_UPDATE)
        elif number > 0:
            holder.wait_for_writer(number, timeout_s)
            self._renew()
        while number < 0 and not self._renew():  # the others' commit may not be durable yet
            require_thread()
            time.sleep(FIRST_PAUSE_S)
        return number == 0

    def _pass(self) -> None:
        """The statement stands without its intents. Until it has them, the snapshot stays and the commit validates."""
        if self._draft_key:  # the draft of a catalog relies on locks alone
            raise RetryableConflict("end this thread's other transaction, whose lock is in the way of this DDL")
        self.holder.make_optimistic()
        self.is_passing, self.renews = True, False

    def pass_table_lock(self) -> None:
        """Called when a statement goes on without a lock it asks for, because a neighbour is in its way. What it reads
        instead is not locked while that neighbour is open, which must stay free to change it."""
        if self.is_pessimistic and not self.is_holding:
            self._passed = self.holder.neighbours()
            self._pass()

    def end_passing(self) -> None:
        """Called before a statement of a transaction that `is_passing`. Takes its locks after all if the neighbour's
        lock is gone, and nothing that the unvalidated statements rely on has changed."""
        if any(owner in self._passed for owner in self.term.locks.entered()):
            return
        self._make_pessimistic()
        if self.core.validate_and_lock():
            self._pass()
        else:
            self.is_passing, self.renews = False, self.isolation == "read committed"

    def has_read_for_good(self) -> bool:
        """Called before the rollback when the only statement has met a row that breaks a constraint. False: that row
        has changed by now, or another transaction was changing it and has ended. Raises as validate_and_lock()."""
        if not self.core.is_open or self.is_holding:
            return True
        self.core.rollback_to(0)
        self._make_pessimistic()
        self.renews = True
        return self.validate_and_lock()

    def leave_turn(self) -> None:
        """Lets the next statement run, when the one that validate_and_lock() has had repeated does not write the key
        after all."""
        self.holder.leave_turn()

    def note_blocker(self, number: int) -> None:
        """Called before a fast statement is undone because that transaction is in its way."""
        self.holder.note_blocker(number)

    def take_blocker(self) -> Blocker | None:
        blocker, self.holder.blocker = self.holder.blocker, None
        return blocker

    def _renew(self) -> bool:
        self.term.catch_up()
        return self.core.renew()

    @contextmanager
    def savepoint(self) -> Iterator[None]:
        """If the block raises, its writes are undone and the transaction continues."""
        mark, locks = self.core.mark(), self.mark_locks()
        try:
            yield
        except BaseException:
            if self.core.is_open:
                self.core.rollback_to(mark)
                self.release_since(locks)
            raise

    @property
    def age(self) -> int:
        """Rank among the transactions that wait for locks: a smaller number is older."""
        return self.holder.age

    @property
    def is_open(self) -> bool:
        return self.core.is_open

    @property
    def snapshot_timestamp(self) -> int:
        """The timestamp of the transaction's snapshot."""
        return self.core.snapshot_timestamp

    @property
    def commit_timestamp(self) -> int | None:
        """The commit timestamp; None before the commit."""
        return self.core.commit_timestamp

    def __enter__(self) -> Self:
        self.core.check_open()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if kind is not None:
            self.rollback()
        elif self.core.is_open:
            self.commit()


class Reader(KeyTransaction):
    """Reads through a core that its maker has begun, and that ends without it. It takes no locks and never commits."""

    def __init__(self, core: TransactionCore) -> None:
        self.core = core


def name_of(function: Callable[..., object]) -> str:
    """An identifier that is equal for all functions created by the same line of a program."""
    kind = function if hasattr(function, "__qualname__") else type(function)
    return f"{kind.__module__}.{kind.__qualname__}"


def finished(result: T) -> T:
    """Returns the result of a function of run(). Raises InvalidArgument for a coroutine, or a generator of the program,
    whose body would run after the commit."""
    if type(result) not in _SUSPENDED:
        return result
    if isinstance(result, GeneratorType):
        module = "" if result.gi_frame is None else result.gi_frame.f_globals.get("__name__", "")
        if result.gi_code.co_name == "<genexpr>" or module.startswith("phantomdb."):  # such as the rows of a result
            return result
    if isinstance(result, CoroutineType):
        result.close()  # or Python would warn that it was never awaited
    raise InvalidArgument(
        "run() needs a plain function: the body of a generator or of `async def` would run outside of the transaction. "
        "Return a list, or use phantomdb.aio"
    )


def run(begin: Callable[[int | None], X], function: Callable[[X], T], *, timeout_s: float) -> T:
    """Runs `function` in a transaction and commits, and repeats this while the error is retryable and time is left.
    From the second attempt on, other transactions wait for this one, unless it takes long. They wait for a migration,
    however long it takes, which would otherwise never commit on a table in use."""
    last: X | None = None
    age: int | None = None  # the first attempt's: it keeps its rank, so that it gets its turn eventually
    started_s, holds = 0.0, False

    def attempt() -> T:
        nonlocal last, age, started_s
        last = transaction = begin(age)
        age, started_s = transaction.age, time.monotonic()
        with transaction:
            if holds:
                transaction._begin_holding(function)
            return finished(function(transaction))

    def undo(_conflict: RetryableConflict) -> X | None:
        nonlocal holds
        holds = time.monotonic() - started_s < HOLD_MAX_S or (last is not None and last._has_definitions())
        return last

    return Tries(timeout_s).repeat(attempt, undo)


class Tries:
    """The attempts of work that starts again after a conflict, while there is time. With `lock_timeout_s`, a wait for
    another transaction has that limit instead, and no attempt follows one that has reached it."""

    def __init__(self, timeout_s: float, lock_timeout_s: float | None = None) -> None:
        self._lock_timeout_s, self._first_timeout_s = lock_timeout_s, None if lock_timeout_s is None else timeout_s
        self._deadline, self._pause_s = time.monotonic() + timeout_s, FIRST_PAUSE_S
        self._timeout_s = timeout_s

    @property
    def is_starving(self) -> bool:
        """Whether it has used STARVING_S of its time."""
        return self._first_timeout_s is None and self._deadline - time.monotonic() <= self._timeout_s - STARVING_S

    def repeat(
        self,
        attempt: Callable[[], T],
        undo: Callable[[RetryableConflict], KeyTransaction | None] = lambda _: None,
        *,
        after: RetryableConflict | None = None,
    ) -> T:
        """Calls `attempt` until it ends without a conflict, and raises the last conflict when no time is left.

        `undo` runs after each conflict. It clears what the attempt has left and returns the transaction for wait(), or
        raises if the work must not run again. `after`: the conflict of an attempt that the caller has made itself."""
        if after is not None:
            self.wait(after, undo(after))
        while True:
            try:
                return attempt()
            except RetryableConflict as conflict:
                self.wait(conflict, undo(conflict))

    def wait(self, conflict: RetryableConflict, transaction: KeyTransaction | None = None) -> None:
        """Waits before the next attempt: for the end of the conflicting transaction if `transaction` can identify it,
        otherwise for a random time, so that the same transactions do not collide again. Raises the conflict if no time
        is left."""
        if self._first_timeout_s is not None:  # the first attempt may have waited long for its locks
            self._deadline, self._first_timeout_s = time.monotonic() + self._first_timeout_s, None
        left_s = self._deadline - time.monotonic()
        is_waiting = self._lock_timeout_s is not None and transaction is not None and conflict.holder > 0
        if (left_s < self._pause_s and not is_waiting) or (self._lock_timeout_s and is_timeout(conflict)):
            raise conflict
        began_s = time.monotonic()
        if transaction is None or not transaction._wait_out(conflict, self._lock_timeout_s or left_s):
            from random import uniform  # only needed here

            time.sleep(uniform(0, self._pause_s))
            self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)
        elif is_waiting:
            self._deadline += time.monotonic() - began_s
        if transaction is not None:
            transaction.term.catch_up()
