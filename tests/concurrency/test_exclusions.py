"""Exclusion constraints under concurrent writers, in an embedded database."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.query.errors import ExclusionViolation
from phantomdb.query.tables import work
from tests.support.exclusion_schedules import DOUBLE_BOOKINGS, SCHEDULES, TABLE, book, hours
from tests.support.lock_schedules import SETUP, Client, Clients

pytestmark = pytest.mark.slow

globals().update(SCHEDULES)


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as made:
        made.sql(SETUP + TABLE)
        yield made
        assert made.verify()


@pytest.fixture
def client(db: phantomdb.Database) -> Iterator[Clients]:
    with ThreadPoolExecutor(4) as pool:
        yield lambda: Client(db, pool)
        db.store.term.locks.close()  # ends the waits of a test that has failed


@pytest.fixture
def one(client: Clients) -> Client:
    return client()


@pytest.fixture
def two(client: Clients) -> Client:
    return client()


def test_of_single_statements_for_one_hour_one_succeeds(db: phantomdb.Database) -> None:
    def attempt(number: int) -> int:
        during = f"[2030-01-01 {number // 4}:00+00,2030-01-01 {number // 4}:{10 + number % 4}+00)"
        try:
            return db.sql("INSERT INTO booking VALUES (?, 1, ?)", [number, during]).row_count
        except ExclusionViolation:
            return 0

    with ThreadPoolExecutor(4) as pool:
        assert sum(pool.map(attempt, range(96))) == 24


@pytest.mark.parametrize(("hour", "is_added"), [(1, False), (19, False), (50, True)])
def test_a_row_that_is_written_while_the_constraint_is_built_is_checked(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, hour: int, is_added: bool
) -> None:
    """The new row conflicts with one that has its entries already, with one that has none yet, or with none."""
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 5)
    monkeypatch.setattr(work, "SLOW_BATCH_ROWS", 5)
    db.sql("ALTER TABLE booking DROP CONSTRAINT once")
    db.sql(f"INSERT INTO booking SELECT n, 1, {hours('n', 'n + 1')} FROM generate_series(1, 20) n")
    run_step, outcomes = work.run_step, []

    def step_and_write(*arguments: object) -> object:
        result = run_step(*arguments)
        if not outcomes:
            with ThreadPoolExecutor(1) as pool:
                outcomes.append(pool.submit(db.sql, book(0, hour, hour + 1)).exception())
        return result

    monkeypatch.setattr(work, "run_step", step_and_write)
    try:
        db.sql("ALTER TABLE booking ADD EXCLUDE USING gist (room WITH =, during WITH &&)")
    except ExclusionViolation as error:
        outcomes.append(error)
    has_constraint = db.sql("SELECT count(*) FROM pg_constraint WHERE contype = 'x'").fetchall() == [(1,)]
    assert has_constraint == (hour != 19) == (db.sql(DOUBLE_BOOKINGS).fetchall() == [])
    assert [type(outcome) for outcome in outcomes if outcome] == ([] if is_added else [ExclusionViolation])
