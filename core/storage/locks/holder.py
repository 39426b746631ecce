"""A transaction's side of the locks: it takes them, waits for those of others, and gives them back at a savepoint.

    a row is locked or written by 17  -->  the row's turn  -->  the end of transaction 17  -->  try again

Those who want the same row queue for its turn, so that one at a time tries again. The winner keeps the turn as long as
the row. So whoever waits for a turn would have to wait anyway, and turns add no deadlock.

A *neighbour* is another transaction that the same thread may hold. A thread that waits for one waits for itself, and
the lock table cannot see that deadlock. So a transaction of db.transaction() goes on without a lock that a neighbour
keeps from it, and its commit checks what the lock would have ensured. One after BEGIN does so only if its wait
is sure to be in vain: its connection may move between threads, and its program may be unable to run it again.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import NamedTuple

from phantomdb.core._ext.storage.transactions import (
    LOCK_TIMEOUT_S,
    HolderFields,
    Owner,
    TransactionCore,
    TransactionKeySpace,
)
from phantomdb.core.errors import RetryableConflict, TransactionClosed
from phantomdb.core.storage.locks.modes import CONFLICTS, Mode, RowMode, Target
from phantomdb.core.storage.locks.table import Watchable, is_timeout, serials
from phantomdb.core.support.stopping import check, running_work, thread

RowLock = tuple[bytes, RowMode]  # with an internal key
HeldLock = RowLock | tuple[Target, Mode]

# A statement looks for the key that it waits for among its first writes. To ask for a key's holder may be a round trip.
TURN_KEYS, FIRST_KEYS, LEAST_KEYS = 256, 4, 12
# Giving back the intents of a refused statement wakes the transaction's waiters. Two in a deadlock would wake each
# other for ever, so at one refusal of this many the intents are kept, and the cycle shows.
REFUSALS_PER_KEPT_INTENTS = 16
RESERVED_AT_ONCE = 2000  # keys in one request to other nodes
_OF_WRITES = Mode(RowMode.NO_KEY_UPDATE)  # the mode of a writer's turn


class LockAwaited(RetryableConflict):
    """A statement has taken a lock, and must run again to see what others have done before it."""


class LockMark(NamedTuple):
    """What a transaction held at a savepoint."""

    serial: int
    reads: frozenset[int]
    writes: frozenset[int]
    intents: tuple[object, ...] | None
    step: int  # for its intents in other engines


class Blocker(NamedTuple):
    """A row, and the transaction whose end a statement has to await before it can write that row."""

    locks: Watchable
    key: bytes
    number: int

    def watch(self, ended: Callable[[], object]) -> bool:
        """As LockTable.watch()."""
        return not self.locks.waiter_count(("turn", self.key)) and self.locks.watch(("transaction", self.number), ended)


class LockHolder(HolderFields):
    """A transaction as the lock table sees it. It is a separate object to avoid a reference cycle between transaction
    and keyspace: so an abandoned transaction ends at once, and not when the garbage collector runs.

    Its waits raise RetryableConflict after a deadlock, or when the session's time limit is over."""

    __slots__ = ()

    @property
    def patience_s(self) -> float:
        return (self.session or self).timeout_s

    @property
    def is_optimistic(self) -> bool:
        """Whether its commit is validated."""
        return bool(_engine_side().is_optimistic(self.core))

    def wait_for_end(self, number: int, timeout_s: float) -> None:
        self.table.wait_for(self, ("transaction", number), Mode.SHARE, timeout_s)

    # ---------------------------------------------------------------- rows

    def lock_row(self, key: bytes, mode: RowMode, timeout_s: float, *, in_all_groups: bool = False) -> bool:
        """Locks an internal key. Returns False if another transaction has it locked and `timeout_s` is 0. With
        `in_all_groups`, the commits of groups meet the lock even if the key lies in the root."""
        if self.holds_row(key, mode):
            return True
        self.refused_by = 0
        if not self._lock_in_engine(key, mode, timeout_s, in_all_groups):
            return False
        if self.rows is None:
            self.rows = {}
        self.rows[key, mode] = next(serials)
        return True

    def try_rows(self, locks: list[RowLock], *, in_all_groups: bool) -> bool:
        """Takes many locks that it does not hold yet through the router, all or none, and never waits."""
        routing = self.core.engine.routing
        assert routing is not None
        number = routing.lock_keys(self.core, self.enter(), locks, in_all_groups=in_all_groups)
        if number == 0:
            self.rows = self.rows or {}
            self.rows.update(zip(locks, serials, strict=False))
        elif number is not None:  # other groups may have granted theirs
            self._give_back(locks)
        return number == 0

    def holds_row(self, key: bytes, mode: RowMode) -> bool:
        """Whether lock_row() has locked the key in this very mode."""
        return self.rows is not None and (key, mode) in self.rows

    def _lock_in_engine(self, key: bytes, mode: RowMode, timeout_s: float, in_all_groups: bool) -> bool:
        self.enter()
        try:
            while number := self._try_row(key, mode, in_all_groups):
                if not timeout_s:
                    self.refused_by = number
                    return False
                if self.turn != key:
                    self.leave_turn()
                self._wait_in_turn(number, key, Mode(mode), timeout_s)
        except BaseException:
            self.table.release(self, [(("turn", key), Mode(mode))])
            raise
        return True

    def _try_row(self, key: bytes, mode: RowMode, in_all_groups: bool) -> int:
        """Tries to lock a row. Returns 0, or the number of a transaction that is in the way."""
        routing = self.core.engine.routing
        if routing is not None:
            number = routing.lock_keys(self.core, self.number, [(key, mode)], in_all_groups=in_all_groups)
            if number is not None:
                return number
        found: int = _intents_side(self.core).lock_key(self.core, self.number, key, mode)
        return found

    def unlock(self, locks: Collection[HeldLock]) -> None:
        """Gives back locks of lock_row() and lock()."""
        rows = [(key, RowMode(mode)) for key, mode in locks if isinstance(key, bytes)]
        self._give_back([lock for lock in rows if self.rows and self.rows.pop(lock, 0)])
        if entries := [(target, Mode(mode)) for target, mode in locks if isinstance(target, tuple)]:
            self.table.release(self, entries)

    def lock_range(self, start: bytes, stop: bytes) -> None:
        """Refuses the commits of others that write between two internal keys. It waits for those that have the intent
        of such a write, since their commits cannot be refused: one that only notes its tables may have got it after the
        lock on the table was granted."""
        self.ranges = {(start, stop): next(serials), **(self.ranges or {})}
        while writer := self._try_range(start, stop, list(self.ranges)):
            self.wait_for_end(writer, self.patience_s)

    def _try_range(self, start: bytes, stop: bytes, ranges: list[tuple[bytes, bytes]]) -> int:
        routing, number = self.core.engine.routing, self.enter()
        if routing is not None and (writer := routing.lock_range(self.core, number, start, stop)) is not None:
            return writer
        found: int = _intents_side(self.core).lock_ranges(self.core, number, ranges)
        return found

    # ---------------------------------------------------------------- the writes of a statement

    def wait_for_writer(self, number: int, timeout_s: float) -> None:
        """Waits for the transaction that keeps the running statement from locking its writes."""
        remote = self.core.routed
        if remote is not None and (remote.refusals + 1) % REFUSALS_PER_KEPT_INTENTS:
            self._give_back_partial()
        wanted = self._wanted_of(number)
        if self.turn != wanted:
            self.leave_turn()
        if wanted is None:
            self.wait_for_end(number, timeout_s)
            return
        is_kept = self.turn is None and (("turn", wanted), _OF_WRITES) in self.held
        self.turn = None if is_kept else wanted
        self._wait_in_turn(number, wanted, _OF_WRITES, timeout_s)

    def _give_back_partial(self) -> None:
        """Gives back the intents that some groups have granted to a refused statement. On one server it has none."""
        remote = self.core.routed
        if remote is not None and remote.is_partial and self._may_give_back():
            self._give_back([], remote.marks_here, step=remote.step)

    def reserve(self, keys: Iterable[bytes]) -> None:
        """Keeps other writers from internal keys until end_reservation(), and waits for those that hold one. It goes in
        the order of the keys, so two statements that reserve the same rows cannot deadlock.

        These locks are not among its `rows`. So a statement that asks for one of them takes it anew, and keeps it."""
        self._give_back_partial()
        self.leave_turn()
        for locks in self._reservations(keys):
            check()
            self._reserve(locks)

    def end_reservation(self, keys: Iterable[bytes]) -> None:
        for locks in self._reservations(keys):
            self._give_back(locks)

    def _reservations(self, keys: Iterable[bytes]) -> Iterator[list[RowLock]]:
        mode, ordered = RowMode.NO_KEY_UPDATE, sorted(keys)
        for start in range(0, len(ordered), RESERVED_AT_ONCE):
            part = ordered[start : start + RESERVED_AT_ONCE]
            if locks := [(key, mode) for key in part if not self.holds_row(key, mode)]:
                yield locks

    def _reserve(self, locks: list[RowLock]) -> None:
        core, routing, number = self.core, self.core.engine.routing, self.enter()
        refused_by = None if routing is None else routing.lock_keys(core, number, locks, in_all_groups=False)
        if refused_by is None:
            lock_key = _intents_side(core).lock_key
            for key, mode in locks:
                if lock_key(core, number, key, mode):
                    self._lock_in_engine(key, mode, self.patience_s, False)
        elif refused_by and len(locks) == 1:
            self._lock_in_engine(*locks[0], self.patience_s, False)
        elif refused_by:
            self._give_back(locks)  # other groups may have granted later keys
            self._reserve(locks[: len(locks) // 2])
            self._reserve(locks[len(locks) // 2 :])

    def _wait_in_turn(self, number: int, key: bytes, mode: Mode, timeout_s: float) -> None:
        if not self._holds_key(key):  # or the queue may be waiting for this transaction
            try:
                self.table.acquire(self, ("turn", key), mode, timeout_s)
            except RetryableConflict as conflict:
                if not is_timeout(conflict) or self.core.engine.holder(key, self.number) in (0, number):
                    raise
                return  # the limit is for one holder, and the queue has moved
        self.wait_for_end(number, timeout_s)

    def _holds_key(self, key: bytes) -> bool:
        if _engine_side().holds_key(self.core, key):
            return True
        routing = self.core.engine.routing
        return routing is not None and routing.holds(self.core, key, self.number)

    def _wanted_of(self, number: int) -> bytes | None:
        """Returns a key that the running statement writes and that the transaction `number` holds, or None.

        The least keys come first, which are those of rows. The key of an index entry changes with each commit, so that
        a crowd would have to form its queue anew each time."""
        keys = self.unvalidated()
        return self._held_by(number, dict.fromkeys([*sorted(keys)[:LEAST_KEYS], *keys[:FIRST_KEYS]]))

    def _held_by(self, number: int, keys: Iterable[bytes]) -> bytes | None:
        return next((key for key in keys if self.core.engine.holder(key, self.number) == number), None)

    def unvalidated(self, limit: int = TURN_KEYS) -> list[bytes]:
        """The first internal keys that the running statement has written; none if its writes have spilled."""
        from phantomdb.core._ext.storage.transactions import unvalidated_keys  # only needed after a wait

        return unvalidated_keys(self.core, limit)

    def forget_reads(self) -> None:
        """Forgets what a failed statement has read, so that the next one does not lock it."""
        _engine_side().forget_reads(self.core)

    def is_outdated(self) -> bool:
        """Whether an optimistic transaction has writes, and others have changed what it has read."""
        return bool(_engine_side().is_outdated(self.core))

    def check_turn(self) -> None:
        """Leaves the turn if the repeated statement does not write its key after all."""
        if self.turn is not None and self.turn not in self.unvalidated():
            self.leave_turn()

    def leave_turn(self) -> None:
        """Lets the next statement in the queue run."""
        key, self.turn = self.turn, None
        if key is not None:
            self.table.release(self, [(("turn", key), _OF_WRITES)])

    def note_blocker(self, number: int) -> None:
        """Notes whom to wait for, before a fast statement is undone because the transaction `number` is in its way."""
        if not thread.may_wait and isinstance(self.table, Watchable):
            keys = self.unvalidated(2)  # the key only names a queue, so a worker need not ask about a single one
            key = keys[0] if len(keys) == 1 else self._wanted_of(number)
            self.blocker = Blocker(self.table, key or b"%d" % number, number)

    # ---------------------------------------------------------------- tables and definitions

    def use_table(self, relation: int, mode: Mode) -> bool:
        """Takes the lock of a statement that reads (ACCESS SHARE) or writes (ROW EXCLUSIVE); returns whether it has
        waited. A transaction that is pessimistic but locks no tables only notes the table, for others to wait."""
        if not self.locks_tables:
            if mode is Mode.ROW_EXCLUSIVE:
                self.writes.add(relation)
            return False
        if self.table.try_acquire_weak(self, relation, mode):
            return False
        target: Target = ("relation", relation)
        if mode is Mode.ACCESS_SHARE and self._only_reads and self.modes_of_neighbours(target, mode):
            return False
        return self.lock(target, mode)

    def lock(self, target: Target, mode: Mode) -> bool:
        """Takes a lock until the end of the transaction; returns whether it has waited."""
        if self._try_lock(target, mode):
            return False
        self.table.acquire(self, target, mode, self.patience_s if thread.may_wait else 0.0)
        return True

    def _try_lock(self, target: Target, mode: Mode) -> bool:
        if self.table.try_acquire(self, target, mode):
            return True
        return self._displace_readers(target, mode) and self.table.try_acquire(self, target, mode)

    def outwait(self, target: Target, mode: Mode) -> bool:
        """Waits for the end of the transactions that keep it from a lock now, outside the lock's queue, where others
        would have to wait behind it. Returns whether there were any."""
        self._displace_readers(target, mode)
        return (target, mode) not in self.held and self.table.outwait(self, target, mode, self.patience_s)

    def hand_over(self, successor: LockHolder) -> None:
        """Gives its locks to a transaction of the same session, which takes its place before it has read anything."""
        for target, mode in self.held.copy():
            if target[0] != "transaction":
                successor.lock(target, mode)
        for start, stop in self.ranges or ():
            successor.lock_range(start, stop)

    def lock_at_commit(self, locks: Iterable[tuple[Target, Mode]]) -> None:
        """Notes locks for lock_for_commit()."""
        self.for_commit = {**dict.fromkeys(locks, next(serials)), **(self.for_commit or {})}

    def lock_for_commit(self, *, waits: bool) -> None:
        """Takes the locks of lock_at_commit(). Raises RetryableConflict if one of them is held, and `waits` is false or
        a neighbour holds it."""
        for target, mode in self.for_commit or ():
            if waits and not self.modes_of_neighbours(target, mode):
                self.lock(target, mode)
            elif not self._try_lock(target, mode):
                raise RetryableConflict(
                    "another open transaction uses an object that this one's DDL changes; run it again"
                )

    # ---------------------------------------------------------------- neighbours

    def _would_wait_in_vain(self) -> bool:
        """Whether the program has no other thread that could end a transaction of this one, and has set no short
        timeout, by which it would ask for the error."""
        if not thread.may_wait or self.patience_s < LOCK_TIMEOUT_S:
            return False
        running = running_work()
        return (running is None or running.deadline is None) and all(
            other.ident == threading.get_ident() or (other.daemon and other.name.startswith("phantomdb-"))
            for other in threading.enumerate()
        )

    @property
    def _only_reads(self) -> bool:
        """Whether it has changed nothing. Its snapshot then gives it right answers without any lock on a table."""
        return not (self.writes or self.core.write_count)

    def _others(self, number: int | None) -> list[Owner]:
        """The other open transactions, or only the one with `number`, which a crowd does not make harder to find."""
        if number is None:
            return [owner for owner in self.table.entered() if owner is not self]
        owner = self.table.owner_of(number)
        return [owner] if owner is not None and owner is not self and owner.number == number else []

    def _others_of_thread(self, number: int | None = None) -> list[Owner]:
        own = threading.get_ident()
        return [owner for owner in self._others(number) if owner.thread == own]

    def _displace_readers(self, target: Target, mode: Mode) -> bool:
        """Takes a table's lock away from the neighbours that have only read; returns whether there were any."""
        kind, relation = target
        if kind != "relation" or mode != Mode.ACCESS_EXCLUSIVE or not self._would_wait_in_vain():
            return False
        readers = [
            owner
            for owner in self._others_of_thread()
            if isinstance(owner, LockHolder) and relation in owner.reads and owner._only_reads
        ]
        for reader in readers:
            reader.reads -= {relation}
            self.table.release(reader, ())
        return bool(readers)

    def neighbours(self, number: int | None = None) -> list[Owner]:
        """The other open transactions that its thread may hold, if it is to go on past their locks. With
        `number`, only that one.

        A server does not know the threads of its clients, so there an optimistic transaction takes all those of
        db.transaction() for neighbours. One at "read committed" takes none: it would fail beside other programs, and
        its own program may be unable to run it again."""
        if not self.is_programs:
            others = self._others_of_thread(number) if thread.may_wait else []
            return others if others and self._would_wait_in_vain() else []
        if self.thread:
            return self._others_of_thread(number)
        others = self._others(number) if self.is_optimistic else []
        return [owner for owner in others if owner.is_programs and not owner.thread]

    def was_refused_by_neighbour(self) -> bool:
        """Whether a neighbour is why lock_row() has last returned False."""
        return bool(self.neighbours(self.refused_by))

    def modes_of_neighbours(self, target: Target, mode: Mode) -> set[Mode]:
        """The modes in which neighbours hold `target`, as far as these conflict with `mode`."""
        held: set[Mode] = set()
        for owner in self.neighbours():
            held.update(its_mode for its_target, its_mode in owner.held.copy() if its_target == target)
            if target[0] == "relation" and target[1] in owner.reads:
                held.add(Mode.ACCESS_SHARE)
            if target[0] == "relation" and target[1] in owner.writes:
                held.add(Mode.ROW_EXCLUSIVE)
        return held.intersection(CONFLICTS[mode])

    def can_pass(self, number: int, *, keeps_snapshot: bool) -> bool:
        """Returns whether the running statement may go on without the locks that the transaction `number` keeps from
        it.

        That transaction must be a neighbour. At "read committed" it must also be optimistic or hold no row that the
        statement writes."""
        if not self.is_programs and (self.is_implicit or not self.thread):  # it would commit before the neighbour ends
            return False
        return any(
            isinstance(owner, LockHolder)
            and (keeps_snapshot or owner.is_optimistic or self._held_by(number, self.unvalidated(FIRST_KEYS)) is None)
            for owner in self.neighbours(number)
        )

    def make_optimistic(self) -> None:
        """Has the commit validate all that is not validated yet, until TransactionCore.make_pessimistic(). The intents
        stay."""
        _engine_side().make_optimistic(self.core)

    def displace(self, number: int) -> bool:
        """Takes the row locks away from the transaction `number`, if that is an optimistic transaction of the calling
        thread. The thread cannot end it while waiting for it. Its commit then checks those rows.

        Returns False if the transaction belongs to another thread. Raises RetryableConflict if it has no row locks, so
        that a lock on a table is in the way."""
        for owner in self._others_of_thread(number):
            is_own = owner.is_programs or self._would_wait_in_vain()
            if not (is_own and isinstance(owner, LockHolder) and owner.is_optimistic):
                continue
            if not owner.rows or owner.core.routed is not None:
                error = RetryableConflict(
                    "an open transaction of this thread has locked what this one changes; make the change in that "
                    "transaction, or after its end"
                )
                error.sqlstate = "55P03"
                raise error
            rows, owner.rows = owner.rows, None
            with suppress(TransactionClosed):
                for key, _ in rows:
                    TransactionKeySpace(owner.core, key[0]).cover(key[1:], key[1:] + b"\0", True)
                _intents_side(owner.core).give_back(owner.core, number, list(rows), list(owner.ranges or ()), None)
            return True
        return False

    # ---------------------------------------------------------------- savepoints

    def mark(self) -> LockMark:
        intents, remote = _engine_side().mark_intents(self.core), self.core.routed
        step = 0 if remote is None else remote.note_savepoint()
        return LockMark(next(serials), frozenset(self.reads), frozenset(self.writes), intents, step)

    def _may_give_back(self) -> bool:
        return not _engine_side().locks_reads(self.core)

    def release_since(self, mark: LockMark) -> None:
        """Releases the locks taken since mark(), once the writes since then are undone."""
        if not self.core.is_open or not self._may_give_back():
            return
        rows = []
        while self.rows and next(reversed(self.rows.values())) > mark.serial:
            rows.append(self.rows.popitem()[0])
        range_count = len(self.ranges or ())
        if self.ranges:
            self.ranges = {bounds: serial for bounds, serial in self.ranges.items() if serial < mark.serial}
        if self.for_commit:
            self.for_commit = {lock: serial for lock, serial in self.for_commit.items() if serial < mark.serial}
        self.reads &= mark.reads
        self.writes &= mark.writes
        intents = mark.intents if _engine_side().has_intents_since(self.core, mark.intents) else None
        remote = self.core.routed
        step = mark.step if mark.intents is not None and remote and remote.has_intents_since(mark.step) else None
        self._give_back(rows, intents, step=step, has_fewer_ranges=len(self.ranges or ()) < range_count)
        self.turn = None
        self.table.release(
            self,
            [lock for lock, serial in self.held.copy().items() if serial > mark.serial and lock[0][0] != "transaction"],
        )

    def _give_back(
        self,
        rows: list[RowLock],
        intents: tuple[object, ...] | None = None,
        *,
        step: int | None = None,
        has_fewer_ranges: bool = False,
    ) -> None:
        entries: list[tuple[Target, Mode]] = []
        for key, mode in rows:
            entries += [(("row", key), Mode(mode)), (("turn", key), Mode(mode))]
        if intents is not None or step is not None or has_fewer_ranges or rows:
            # Others wait for the end of its number. Under a new one, even those who are about to wait go on.
            entries.append((("transaction", self.number), Mode.EXCLUSIVE))
            self.number = 0
            number, ranges = self.enter(), list(self.ranges or ())
            if self.core.routed is not None:
                self.core.routed.give_back(number, step, rows, ranges)
            _intents_side(self.core).give_back(self.core, number, rows, ranges, intents)
        if entries:
            self.table.release(self, entries)


def _intents_side(core: TransactionCore) -> ModuleType:
    """The functions that change the intents in the engine. An attached engine has its own, which ask the owner."""
    return getattr(core.engine, "row_locks", None) or _engine_side()


@cache
def _engine_side() -> ModuleType:
    """Imports the engine's row locks. A program that locks no row and sets no savepoint never loads the module."""
    return import_module("phantomdb.core._ext.storage.transactions")
