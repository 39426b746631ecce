"""The lock table: exclusion, order, deadlock, time limits, owners that go away."""

from __future__ import annotations

import random
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import Any

import pytest

from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict, TransactionClosed
from phantomdb.core.storage.locks import LockTable, Mode, Owner
from phantomdb.core.storage.locks import table as table_module
from tests.support.waiting import until

pytestmark = pytest.mark.variants("workers")

LONG_S = 120.0  # never reached unless something is broken


def take(table: LockTable, owner: Owner, key: bytes, timeout_s: float, mode: Mode = Mode.EXCLUSIVE) -> None:
    table.acquire(owner, ("row", key), mode, timeout_s)


def holder_of(table: LockTable, key: bytes) -> Owner | None:
    return next((entry.owner for entry in table.listed() if entry.target == ("row", key) and entry.is_granted), None)


class Attempt(threading.Thread):
    """acquire() in a thread; `result` is None or the exception."""

    def __init__(
        self, table: LockTable, owner: Owner, key: bytes, timeout_s: float = LONG_S, mode: Mode = Mode.EXCLUSIVE
    ) -> None:
        super().__init__(daemon=True)
        self.mode = mode
        self.table, self.owner, self.key, self.timeout_s = table, owner, key, timeout_s
        self.result: PhantomError | None = None
        self.start()

    def run(self) -> None:
        try:
            take(self.table, self.owner, self.key, self.timeout_s, self.mode)
        except PhantomError as error:
            self.result = error

    def finish(self) -> PhantomError | None:
        self.join(LONG_S)
        assert not self.is_alive()
        return self.result


def waiting(table: LockTable, key: bytes, count: int = 1) -> None:
    until(lambda: table.waiter_count(("row", key)) == count)


def is_empty(table: LockTable) -> bool:
    return not (table._locks or table._waiting or table._entered or table.strong)


def test_a_free_key_is_taken_at_once_and_again_by_its_holder() -> None:
    table, owner = LockTable(), Owner(1)
    take(table, owner, b"k", 0)
    take(table, owner, b"k", 0)
    assert holder_of(table, b"k") is owner
    table.release_all(owner)
    assert holder_of(table, b"k") is None
    table.release_all(owner)
    assert is_empty(table)


def test_keys_do_not_disturb_each_other() -> None:
    table, a, b = LockTable(), Owner(1), Owner(2)
    take(table, a, b"k1", 0)
    take(table, b, b"k2", 0)
    assert (holder_of(table, b"k1"), holder_of(table, b"k2")) == (a, b)


def test_only_one_holds_a_key() -> None:
    table, inside, most, total = LockTable(), 0, 0, 0

    def work(age: int) -> None:
        nonlocal inside, most, total
        for _ in range(50):
            owner = Owner(age)
            take(table, owner, b"k", LONG_S)
            inside += 1
            most = max(most, inside)
            time.sleep(0)
            total += 1
            inside -= 1
            table.release_all(owner)

    threads = [threading.Thread(target=work, args=(age,)) for age in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(LONG_S)
    assert (most, total) == (1, 400)
    assert is_empty(table)


def test_waiters_get_a_lock_in_order_of_arrival() -> None:
    table, holder = LockTable(), Owner(0)
    take(table, holder, b"k", 0)
    attempts = []
    for number, age in enumerate([5, 3, 9, 1]):  # age plays no part here
        attempts.append(Attempt(table, Owner(age), b"k"))
        waiting(table, b"k", number + 1)
    order = [holder]
    for attempt in attempts:
        table.release_all(order[-1])
        assert attempt.finish() is None
        assert holder_of(table, b"k") is attempt.owner
        order.append(attempt.owner)


def test_a_newcomer_cannot_overtake_the_queue() -> None:
    table, holder, newcomer = LockTable(), Owner(0), Owner(2)
    take(table, holder, b"k", 0)
    first = Attempt(table, Owner(1), b"k")
    waiting(table, b"k")
    table.release_all(holder)
    with pytest.raises(RetryableConflict):
        take(table, newcomer, b"k", 0)
    assert first.finish() is None


def test_time_limit_names_the_key_and_the_wait() -> None:
    table, holder, other = LockTable(), Owner(1), Owner(2)
    take(table, holder, b"\x01" + b"k" * 200, 0)
    began = time.monotonic()
    with pytest.raises(RetryableConflict) as raised:
        take(table, other, b"\x01" + b"k" * 200, 0.05)
    assert 0.04 < time.monotonic() - began < LONG_S / 2
    message = str(raised.value)
    assert repr(b"\x01" + b"k" * 63) + "..." in message
    assert "0.05 s" in message
    assert "k" * 64 not in message
    assert raised.value.retry
    assert table.waiter_count(("row", b"\x01" + b"k" * 200)) == 0
    table.release_all(holder)
    take(table, other, b"\x01" + b"k" * 200, 0)  # nothing was left behind


def test_a_zero_timeout_fails_at_once_and_an_infinite_one_waits() -> None:
    table, holder, other = LockTable(), Owner(1), Owner(2)
    take(table, holder, b"k", 0)
    with pytest.raises(RetryableConflict):
        take(table, other, b"k", 0)
    endless = Attempt(table, other, b"k", float("inf"))
    waiting(table, b"k")
    table.release_all(holder)
    assert endless.finish() is None


@pytest.mark.parametrize("size", [2, 3, 5])
@pytest.mark.parametrize("youngest", [0, 1, -1])
def test_the_youngest_owner_in_a_deadlock_gets_a_conflict(size: int, youngest: int) -> None:
    table = LockTable()
    owners = [Owner(age) for age in range(size)]
    owners[youngest].age = 100
    keys = [b"k%d" % i for i in range(size)]
    for owner, key in zip(owners, keys, strict=True):
        take(table, owner, key, 0)
    attempts = []
    for i in range(size):  # each wants its neighbour's key; the last closes the circle
        attempts.append(Attempt(table, owners[i], keys[(i + 1) % size]))
        if i < size - 1:
            waiting(table, keys[i + 1])
    failure = attempts[youngest].finish()
    assert isinstance(failure, RetryableConflict)
    assert f"deadlock detected: {size} " in str(failure)
    assert repr(attempts[youngest].key) in str(failure)
    assert holder_of(table, keys[youngest]) is owners[youngest]  # until it gives up
    table.release_all(owners[youngest])
    for i in range(size - 2, -1, -1):  # the others now come through, one after the other
        attempt = attempts[(youngest + 1 + i) % size]
        assert attempt.finish() is None
        table.release_all(attempt.owner)
    assert is_empty(table)


def test_a_deadlock_through_a_queue_is_seen() -> None:
    # c waits behind b for k1; when b gets k1, b's wish for c's key closes the circle
    table, a, b, c = LockTable(), Owner(1), Owner(2), Owner(3)
    take(table, a, b"k1", 0)
    take(table, c, b"k2", 0)
    second = Attempt(table, b, b"k1")
    waiting(table, b"k1", 1)
    third = Attempt(table, c, b"k1")
    waiting(table, b"k1", 2)
    table.release_all(a)
    assert second.finish() is None
    wish = Attempt(table, b, b"k2")
    assert isinstance(third.finish(), RetryableConflict)
    table.release_all(c)
    assert wish.finish() is None


def test_a_chain_without_a_circle_just_waits() -> None:
    table, a, b, c = LockTable(), Owner(1), Owner(2), Owner(3)
    take(table, a, b"k1", 0)
    take(table, b, b"k2", 0)
    first = Attempt(table, b, b"k1")
    waiting(table, b"k1")
    second = Attempt(table, c, b"k2")
    waiting(table, b"k2")
    table.release_all(a)
    assert first.finish() is None
    assert second.is_alive()
    table.release_all(b)
    assert second.finish() is None


def test_an_owner_that_ends_frees_those_who_wait_for_any_of_its_keys() -> None:
    table, dying = LockTable(), Owner(1)
    attempts = []
    for i in range(4):
        take(table, dying, b"%d" % i, 0)
        attempts.append(Attempt(table, Owner(i + 2), b"%d" % i))
        waiting(table, b"%d" % i)
    table.release_all(dying)
    assert [attempt.finish() for attempt in attempts] == [None] * 4


def test_an_owner_that_ends_while_it_waits_stops_waiting() -> None:
    table, holder, dying, last = LockTable(), Owner(1), Owner(2), Owner(3)
    take(table, holder, b"k", 0)
    attempt = Attempt(table, dying, b"k")
    waiting(table, b"k", 1)
    behind = Attempt(table, last, b"k")
    waiting(table, b"k", 2)
    table.release_all(dying)
    assert isinstance(attempt.finish(), TransactionClosed)
    table.release_all(holder)
    assert behind.finish() is None
    assert holder_of(table, b"k") is last


def test_an_owner_waits_in_one_thread_only() -> None:
    table, holder, other = LockTable(), Owner(1), Owner(2)
    take(table, holder, b"k", 0)
    attempt = Attempt(table, other, b"k")
    waiting(table, b"k")
    with pytest.raises(InvalidArgument):
        take(table, other, b"free", 0)
    table.release_all(holder)
    assert attempt.finish() is None


def test_contending_owners_hold_keys_exclusively_and_all_finish() -> None:
    table, keys = LockTable(), [b"a", b"b", b"c", b"d"]
    done: list[int] = []
    owned: dict[bytes, Owner] = {}

    def work(seed: int) -> None:
        choose = random.Random(seed)
        for round_number in range(15):
            age = seed + round_number * 100  # kept when it has to start again
            while True:
                owner = Owner(age)
                try:
                    for key in choose.sample(keys, 3):
                        take(table, owner, key, LONG_S)
                        assert key not in owned
                        owned[key] = owner
                        time.sleep(0)
                except RetryableConflict:
                    continue
                else:
                    break
                finally:
                    for (_, key), _ in owner.held:
                        del owned[key]
                    table.release_all(owner)
            done.append(age)

    threads = [threading.Thread(target=work, args=(seed,)) for seed in range(6)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(LONG_S)
    assert len(done) == 90
    assert is_empty(table)


def test_an_owner_may_be_released_while_its_wait_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    """As when its node is lost at that moment."""

    table, owner = LockTable(), Owner(1)
    acquire = table.acquire
    monkeypatch.setattr(table, "acquire", lambda *arguments: (acquire(*arguments), table.release_all(owner)))
    table.wait_for(owner, ("row", b"key"), Mode.EXCLUSIVE, 1)
    assert table.try_acquire(Owner(1), ("row", b"key"), Mode.EXCLUSIVE)


# -------------------------------------------------------------------- modes


def test_a_shared_request_waits_behind_an_exclusive_one() -> None:
    table, reader, writer, late = LockTable(), Owner(1), Owner(2), Owner(3)
    take(table, reader, b"k", 0, Mode.SHARE)
    first = Attempt(table, writer, b"k")
    waiting(table, b"k")
    assert not table.try_acquire(late, ("row", b"k"), Mode.SHARE)
    assert table.try_acquire(reader, ("row", b"k"), Mode.SHARE_ROW_EXCLUSIVE)  # the writer waits for it anyway
    table.release_all(reader)
    assert first.finish() is None


def test_a_request_that_gives_up_lets_those_behind_it_go() -> None:
    table, reader, writer = LockTable(), Owner(1), Owner(2)
    take(table, reader, b"k", 0, Mode.SHARE)
    first = Attempt(table, writer, b"k")
    waiting(table, b"k")
    second = Attempt(table, Owner(3), b"k", mode=Mode.SHARE)
    waiting(table, b"k", 2)
    table.release_all(writer)
    assert isinstance(first.finish(), TransactionClosed) and second.finish() is None


def test_a_cycle_through_the_order_of_a_queue_fails_nobody() -> None:
    table, a, b, c = LockTable(), Owner(1), Owner(2), Owner(3)
    take(table, a, b"k1", 0, Mode.SHARE)
    take(table, c, b"k2", 0)
    second = Attempt(table, b, b"k1")
    waiting(table, b"k1")
    third = Attempt(table, c, b"k1", mode=Mode.SHARE)  # waits only because b was there first
    waiting(table, b"k1", 2)
    first = Attempt(table, a, b"k2")
    assert third.finish() is None
    table.release_all(c)
    assert first.finish() is None
    table.release_all(a)
    assert second.finish() is None


def test_a_transaction_and_its_session_are_one_party() -> None:
    table, session, other = LockTable(), Owner(), Owner(1)
    transaction = Owner(2, session=session)
    take(table, session, b"k1", 0)
    take(table, transaction, b"k1", 0)
    table.release_all(transaction)
    take(table, other, b"k2", 0)
    attempt = Attempt(table, other, b"k1")
    waiting(table, b"k1")
    with pytest.raises(RetryableConflict, match="deadlock"):
        take(table, transaction, b"k2", LONG_S)
    table.release_all(session)
    assert attempt.finish() is None


def test_weak_locks_get_no_entry_and_still_stop_a_strong_one() -> None:
    table, reader, writer, strong = LockTable(), Owner(1, number=1), Owner(2, number=2), Owner(3)
    for owner, mode in (reader, Mode.ACCESS_SHARE), (writer, Mode.ROW_EXCLUSIVE):
        table.enter(owner)
        assert table.try_acquire_weak(owner, 7, mode)
    assert not table._locks
    assert not table.try_acquire(strong, ("relation", 7), Mode.SHARE)
    table.release_all(writer)
    assert table.try_acquire(strong, ("relation", 7), Mode.SHARE)
    assert not table.try_acquire(strong, ("relation", 7), Mode.ACCESS_EXCLUSIVE)
    assert not table.try_acquire_weak(reader, 7, Mode.ROW_EXCLUSIVE)
    table.release_all(strong)
    table.release_all(reader)
    assert is_empty(table)


def test_a_strong_request_does_not_wait_for_writers_that_note_the_table_after_it() -> None:
    table, early, late = LockTable(), Owner(1, number=1), Owner(2, number=2)
    table.enter(early)
    early.writes.add(7)
    strong = threading.Thread(target=table.acquire, args=(Owner(3), ("relation", 7), Mode.SHARE, LONG_S), daemon=True)
    strong.start()
    until(lambda: table.waiter_count(("relation", 7)))
    table.enter(late)
    late.writes.add(7)
    table.release_all(early)
    assert not table.waiter_count(("relation", 7))
    strong.join()


def test_a_finalizer_may_run_while_its_thread_is_in_the_table() -> None:
    table, forgotten = LockTable(), Owner(1)
    take(table, forgotten, b"k", 0)
    with table._mutex:
        table.abandon(forgotten)
    assert table.try_acquire(Owner(2), ("row", b"k"), Mode.EXCLUSIVE)


# -------------------------------------------------------------------- crowds


def lines_run(work: Callable[[], object]) -> int:
    """The number of lines of the lock table that the calling thread runs for `work`."""
    count, before = 0, sys.gettrace()

    def trace(frame: FrameType, event: str, _argument: object) -> Any:
        nonlocal count
        count += event == "line"
        return trace if frame.f_code.co_filename == table_module.__file__ else None

    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(before)
    return count


def work_beside_a_crowd(size: int) -> list[int]:
    table, holder, newcomer, other = LockTable(), Owner(1), Owner(2), Owner(3)
    table.acquire(other, ("relation", 1), Mode.ACCESS_EXCLUSIVE, 0)
    take(table, holder, b"hot", 0)
    take(table, newcomer, b"own", 0)
    attempts = [Attempt(table, Owner(4), b"own"), *[Attempt(table, Owner(5 + n), b"hot") for n in range(size)]]
    waiting(table, b"own")
    waiting(table, b"hot", size)

    def give_up() -> None:
        with pytest.raises(RetryableConflict, match="lock timeout"):
            take(table, newcomer, b"hot", 1e-12)

    counts = [
        lines_run(lambda: table.try_acquire(newcomer, ("row", b"hot"), Mode.EXCLUSIVE)),
        lines_run(give_up),
        lines_run(lambda: table.release_all(holder)),
    ]
    table.close()
    assert sum(attempt.finish() is None for attempt in attempts) == 1
    return counts


def test_to_ask_to_give_up_and_to_release_cost_the_same_in_any_crowd() -> None:
    assert work_beside_a_crowd(30) == work_beside_a_crowd(3)
