"""No room is booked twice, and bookings that do not conflict do not meet: schedules for one server and for a cluster.

They take the fixtures of lock_schedules.py; `db` must have TABLE.
"""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.query.errors import ExclusionViolation
from phantomdb.query.tables.exclusions import EXACT_ROWS_MAX, PREFIXES_MAX
from tests.support.lock_schedules import LEVELS, WAITING_LEVELS, Client, Clients
from tests.support.waiting import PATIENCE_S

TABLE = """CREATE TABLE booking (
    id integer PRIMARY KEY, room integer, during tstzrange, guest text,
    CONSTRAINT once EXCLUDE USING gist (room WITH =, during WITH &&))"""
DOUBLE_BOOKINGS = """SELECT a.id, b.id FROM booking a JOIN booking b ON a.room = b.room AND a.id < b.id
    WHERE lower(a.during) < upper(b.during) AND lower(b.during) < upper(a.during)"""


def hours(first: object, last: object) -> str:
    moment = "timestamptz '2030-01-01 00:00+00' + ({}) * interval '1 hour'"
    return f"tstzrange({moment.format(first)}, {moment.format(last)})"


def book(number: int, first: float, last: float, room: int = 1, guest: str = "") -> str:
    return f"INSERT INTO booking VALUES ({number}, {room}, {hours(first, last)}, '{guest}')"


@pytest.mark.parametrize("level", LEVELS)
def test_bookings_that_touch_or_are_in_other_rooms_neither_wait_nor_fail(client: Clients, level: str) -> None:
    others = [book(2, 11, 12), book(3, -9000, 10), book(4, 10, 11, room=2)]
    clients = [client() for _ in range(4)]
    for one, statement in zip(clients, [book(1, 10, 11), *others], strict=True):
        one.passes(f"BEGIN ISOLATION LEVEL {level}", statement)
    for one in clients:
        one.passes("COMMIT")
    assert clients[0]("SELECT count(*) FROM booking") == [(4,)]


@pytest.mark.parametrize("level", WAITING_LEVELS)
@pytest.mark.parametrize("second", [(10.5, 10.6), (-9000, 9000)], ids=["inside", "around"])
def test_an_overlapping_booking_waits_for_the_first(
    one: Client, two: Client, level: str, second: tuple[float, float]
) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", book(1, 10, 11))
    waiting = two.waiting(f"BEGIN ISOLATION LEVEL {level}", book(2, *second))
    one("ROLLBACK")
    waiting.result(PATIENCE_S)
    waiting = one.waiting(f"BEGIN ISOLATION LEVEL {level}", book(1, 10, 11))
    two("COMMIT")
    refusal = ExclusionViolation if level == "READ COMMITTED" else RetryableConflict  # as for a unique key
    assert isinstance(waiting.exception(PATIENCE_S), refusal)


@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_booking_that_the_snapshot_lacks_is_not_overbooked(one: Client, two: Client, level: str) -> None:
    one(f"BEGIN ISOLATION LEVEL {level}", "TABLE note")
    two(book(1, 0, 500))
    with pytest.raises(RetryableConflict):
        one(book(2, 10, 11), "COMMIT")


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_an_optimistic_transaction_fails_against_an_open_or_a_committed_booking(
    db: phantomdb.Database, one: Client, isolation: str
) -> None:
    one("BEGIN", book(1, 10, 11))
    with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as transaction:
        transaction.sql(book(2, 0, 500))
    with pytest.raises(RetryableConflict), db.transaction(isolation=isolation) as transaction:
        transaction.sql(book(2, 10.5, 12))
        one("COMMIT")
    assert one("SELECT id FROM booking") == [(1,)]


def test_a_booking_waits_for_the_cancellation_of_the_one_in_its_way(one: Client, two: Client) -> None:
    one(book(1, 10, 11), "BEGIN", "DELETE FROM booking")
    waiting = two.waiting(book(2, 10, 12))
    one("COMMIT")
    waiting.result(PATIENCE_S)


def test_a_deadlock_of_two_bookings_is_found(one: Client, two: Client) -> None:
    one("BEGIN", book(1, 10, 11))
    two("BEGIN", book(2, 20, 21))
    waits = [one.waiting(book(3, 20, 22)), two.start(book(4, 10, 12))]
    errors = [error for wait in waits if (error := wait.exception(PATIENCE_S))]
    assert len(errors) == 1 and "deadlock detected" in str(errors[0])


def test_do_nothing_waits_and_then_skips_the_row(one: Client, two: Client) -> None:
    one("BEGIN", book(1, 10, 11))
    waiting = two.waiting(book(2, 10, 12) + " ON CONFLICT DO NOTHING RETURNING id")
    one("COMMIT")
    assert waiting.result(PATIENCE_S) == []


@pytest.mark.parametrize("level", LEVELS)
def test_of_two_deferred_bookings_one_commits(one: Client, two: Client, level: str) -> None:
    one("ALTER TABLE booking DROP CONSTRAINT once")
    one("ALTER TABLE booking ADD CONSTRAINT once EXCLUDE USING gist (room WITH =, during WITH &&) DEFERRABLE")
    for number, client in enumerate((one, two)):
        client.passes(f"BEGIN ISOLATION LEVEL {level}", "SET CONSTRAINTS once DEFERRED", book(number, 10, 11 + number))
    commits = [one.start("COMMIT"), two.start("COMMIT")]
    errors = [error for commit in commits if (error := commit.exception(PATIENCE_S))]
    assert len(errors) == 1 and isinstance(errors[0], RetryableConflict | ExclusionViolation)
    assert one("SELECT count(*) FROM booking") == [(1,)]


@pytest.mark.parametrize("level", LEVELS[1:])
def test_a_change_that_keeps_the_entries_still_meets_a_new_row(one: Client, two: Client, level: str) -> None:
    rule = "EXCLUDE USING gist (room WITH =, during WITH &&, guest WITH <>)"
    one(f"ALTER TABLE booking DROP CONSTRAINT once, ADD {rule}", book(1, 10, 11, guest="ann"))
    one(f"BEGIN ISOLATION LEVEL {level}", "TABLE note")
    two("UPDATE booking SET guest = 'bob'")
    with pytest.raises(RetryableConflict):
        one(book(2, 10, 11, guest="ann"), "COMMIT")


@pytest.mark.parametrize("room_count", [2, PREFIXES_MAX + EXACT_ROWS_MAX + 2])
def test_a_large_transaction_keeps_its_rooms_or_the_whole_table(one: Client, two: Client, room_count: int) -> None:
    count = EXACT_ROWS_MAX + room_count
    rows = f"SELECT n, n % {room_count}, {hours('n', 'n + 1')} FROM generate_series(1, {count}) n"
    one("BEGIN", f"INSERT INTO booking {rows}")
    assert two.is_stopped(book(0, count, count + 1, room=count % room_count))
    assert two.is_stopped(book(0, 0, 1, room=-1)) == (room_count > PREFIXES_MAX)


@pytest.mark.parametrize("level", LEVELS)
def test_a_crowd_books_no_room_twice(client: Clients, level: str) -> None:
    def work(seed: int, one: Client) -> int:
        chooser, booked = random.Random(seed), 0
        for number in range(seed * 100, seed * 100 + 25):
            first = chooser.randrange(60)
            last = first + chooser.choice([0.01, 1, 1, 5])
            move = f"UPDATE booking SET during = {hours(first, last)} WHERE id = {number - 2}"
            statement = move if number % 4 == 3 else book(number, first, last, room=chooser.randrange(2))
            try:
                one(f"BEGIN ISOLATION LEVEL {level}", statement, "COMMIT")
                booked += statement is not move
            except (ExclusionViolation, RetryableConflict):
                one("ROLLBACK")
        return booked

    clients = [client() for _ in range(4)]
    with ThreadPoolExecutor(4) as pool:
        booked = sum(pool.map(work, range(4), clients))
    assert clients[0](DOUBLE_BOOKINGS) == []
    assert clients[0]("SELECT count(*) FROM booking") == [(booked,)] and 10 < booked < 76


SCHEDULES = {name: test for name, test in globals().copy().items() if name.startswith("test_")}
