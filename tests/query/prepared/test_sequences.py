"""A query that calls nextval() runs directly, and takes the same numbers as in the session."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.errors import DivisionByZero, InsufficientPrivilege, ReadOnlyTransaction, UndefinedTable

NUMBERED = "SELECT nextval('ticket'), 1 / ? FROM item WHERE id <= ?"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE SEQUENCE ticket; CREATE TABLE item (id int PRIMARY KEY)")
        database.sql("INSERT INTO item SELECT generate_series(1, 400)")
        for _ in range(3):
            database.sql(NUMBERED, [1, 1])
        yield database


def slow_runs(db: phantomdb.Database) -> int:
    return sum(db.stats()["slow_paths"].values())


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN", "BEGIN ISOLATION LEVEL READ COMMITTED"])
def test_its_numbers_are_the_sessions_last(db: phantomdb.Database, begin: str) -> None:
    db.sql(begin)
    before = slow_runs(db)
    assert db.sql(NUMBERED, [1, 2]).fetchall() == [(4, 1), (5, 1)]
    assert slow_runs(db) == before
    assert db.sql("SELECT currval('ticket'), lastval()").fetchall() == [(5, 5)]


def test_a_run_that_gives_up_returns_its_numbers(db: phantomdb.Database) -> None:
    with pytest.raises(DivisionByZero):
        db.sql("SELECT 1 / (nextval('ticket') * ?)", [0])
    for zero in (1, 1, 0):
        try:
            db.sql("SELECT 1 / (nextval('ticket') * ?)", [zero])
        except DivisionByZero:
            assert zero == 0
    assert [number for number, _ in db.sql(NUMBERED, [1, 400])] == list(range(8, 408))


@pytest.mark.parametrize(
    ("change", "error"),
    [
        ("BEGIN READ ONLY", ReadOnlyTransaction),
        ("SET default_transaction_read_only = on", ReadOnlyTransaction),
        ("DROP SEQUENCE ticket", UndefinedTable),
        ("CREATE ROLE clerk; GRANT SELECT ON item TO clerk; SET ROLE clerk", InsufficientPrivilege),
    ],
)
def test_it_is_refused_as_at_its_first_run(db: phantomdb.Database, change: str, error: type[PhantomError]) -> None:
    db.sql(change)
    for _ in range(1 if change.startswith("BEGIN") else 3):
        with pytest.raises(error):
            db.sql(NUMBERED, [1, 1])


def test_its_transaction_keeps_the_sequence_from_being_dropped(db: phantomdb.Database) -> None:
    other = db.session().frontend("sql")
    other.execute("SET lock_timeout = 1")
    db.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
    db.sql(NUMBERED, [1, 1])
    with pytest.raises(PhantomError, match="lock"):
        other.execute("BEGIN ISOLATION LEVEL READ COMMITTED; DROP SEQUENCE ticket")
