"""Rows of groups are locked in batches, and still only those that would be locked row by row."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.routing import Routing
from phantomdb.query.errors import LockNotAvailable
from phantomdb.query.executors.rows import locks
from phantomdb.query.sessions.session import Session
from tests.simulator.local_groups import LocalGroups
from tests.support.tables.placement import requests_of

JOBS = "SELECT id FROM job ORDER BY id"
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED"
SETUP = f"""
    CREATE TABLE kind (id int PRIMARY KEY);
    CREATE TABLE job (id int PRIMARY KEY, code int UNIQUE, kind int REFERENCES kind, n int) PARTITION BY HASH (id);
    INSERT INTO kind SELECT generate_series(0, 9);
    INSERT INTO job SELECT i, -i, i % 10, 0 FROM generate_series(1, 100) i;
    CREATE FUNCTION first_in_sql() RETURNS int LANGUAGE sql AS '{JOBS} FOR UPDATE';
    CREATE FUNCTION first_into() RETURNS int LANGUAGE plpgsql
        AS 'DECLARE n int; BEGIN {JOBS} FOR UPDATE INTO n; RETURN n; END'"""


@pytest.fixture
def one(db: phantomdb.Database) -> Iterator[Session]:
    db.sql(SETUP)
    with db.session() as session:
        session.sql(BEGIN)
        yield session


@pytest.fixture
def two(db: phantomdb.Database, one: Session) -> Iterator[Session]:
    with db.session() as session:
        session.sql(BEGIN)
        yield session


def ids(session: Session | phantomdb.Database, text: str) -> list[int]:
    return [row[0] for row in session.sql(text).fetchall()]


def locked_jobs(db: phantomdb.Database) -> list[int]:
    return sorted({*range(1, 101)} - {*ids(db, f"{JOBS} FOR UPDATE SKIP LOCKED")})


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["UPDATE", "NO KEY UPDATE", "SHARE", "KEY SHARE"])
def test_each_group_gets_one_request(db: phantomdb.Database, groups: LocalGroups, one: Session, mode: str) -> None:
    assert requests_of(groups, lambda: one.sql(f"{JOBS} FOR {mode}"))["lock"] == 4
    assert len(locked_jobs(db)) == 100


def test_parents_in_the_root_are_locked_in_all_groups(groups: LocalGroups, one: Session, two: Session) -> None:
    assert requests_of(groups, lambda: one.sql("SELECT FROM kind FOR UPDATE"))["lock"] == 5
    with pytest.raises(RetryableConflict):
        two.sql("SET lock_timeout = 1; INSERT INTO job VALUES (0, 0, 7)")


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "text",
    [
        f"{JOBS} LIMIT 5 FOR UPDATE",
        f"{JOBS} LIMIT 5 OFFSET 7 FOR UPDATE",
        f"{JOBS} LIMIT (SELECT 5) FOR UPDATE",
        f"{JOBS} FETCH FIRST 5 ROWS WITH TIES FOR UPDATE",
        f"SELECT * FROM ({JOBS} FOR UPDATE) j LIMIT 5",
        f"SELECT * FROM ({JOBS} LIMIT 50 FOR UPDATE) j WHERE id % 2 = 0 LIMIT 5",
        f"SELECT * FROM ({JOBS} FOR SHARE) j LIMIT 5 FOR UPDATE",
        f"WITH j AS ({JOBS} FOR UPDATE) SELECT * FROM j LIMIT 5",
        f"WITH j AS ({JOBS} FOR UPDATE) SELECT 1",
        f"WITH j AS ({JOBS} FOR UPDATE) SELECT k.id FROM j JOIN job k ON k.id = j.id + 1 LIMIT 5",
        f"WITH j AS ({JOBS} LIMIT 5 FOR UPDATE) UPDATE job SET n = 1 FROM j WHERE j.id = job.id RETURNING j.id",
        f"WITH gone AS (DELETE FROM job WHERE id IN ({JOBS} LIMIT 5 FOR UPDATE) RETURNING id) TABLE gone",
        f"SELECT EXISTS ({JOBS} FOR UPDATE)",
        f"SELECT min(id) FROM ({JOBS} LIMIT 50 FOR UPDATE) j",
        f"SELECT id FROM kind WHERE id = 3 AND id IN ({JOBS} LIMIT 50 FOR UPDATE)",
        "SELECT id FROM kind k WHERE id = 3 AND 13 IN (SELECT id FROM job WHERE kind = k.id FOR UPDATE)",
        "SELECT j.id FROM kind k, LATERAL (SELECT id FROM job WHERE kind = k.id LIMIT 4 FOR UPDATE) j",
        "SELECT j.id FROM job j JOIN job k ON k.id = 90 + j.kind % 2 ORDER BY 1 LIMIT 9 FOR UPDATE",
        f"UPDATE job SET n = 1 WHERE id = 9 RETURNING EXISTS ({JOBS} FOR UPDATE)",
        "SELECT first_in_sql()",
        "SELECT first_into()",
    ],
)
def test_batches_lock_no_other_rows(
    db: phantomdb.Database, one: Session, monkeypatch: pytest.MonkeyPatch, text: str
) -> None:
    in_batches = ids(one, text), locked_jobs(db)
    one.sql("ROLLBACK")
    monkeypatch.setattr(locks, "_demand", lambda *_: None)
    db.sql(f"DROP SCHEMA public CASCADE; CREATE SCHEMA public; {SETUP}")  # for new plans
    one.sql(BEGIN)
    assert (ids(one, text), locked_jobs(db)) == in_batches


def test_locked_rows_are_skipped_without_a_request_for_each(
    db: phantomdb.Database, groups: LocalGroups, one: Session, two: Session
) -> None:
    one.sql(f"{JOBS} LIMIT 40 FOR SHARE")
    taken: list[int] = []
    requests = requests_of(groups, lambda: taken.extend(ids(two, f"{JOBS} LIMIT 20 FOR UPDATE SKIP LOCKED")))
    assert (taken, requests["lock"], locked_jobs(db)) == ([*range(41, 61)], 4, [*range(1, 61)])
    assert ids(two, f"{JOBS} LIMIT 50 FOR SHARE SKIP LOCKED") == [*range(1, 51)]


def test_nowait_fails_and_a_savepoint_frees_the_batch(db: phantomdb.Database, one: Session, two: Session) -> None:
    one.sql("UPDATE job SET n = 1 WHERE id = 50")
    two.sql(f"{JOBS} LIMIT 3 FOR UPDATE; SAVEPOINT here")
    with pytest.raises(LockNotAvailable):
        two.sql(f"{JOBS} FOR UPDATE NOWAIT")
    two.sql("ROLLBACK TO here")
    assert locked_jobs(db) == [1, 2, 3, 50]


def test_a_changed_row_fails_a_lasting_snapshot(db: phantomdb.Database, groups: LocalGroups, one: Session) -> None:
    one.sql("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE kind")
    db.sql("UPDATE job SET n = 1 WHERE id = 90")
    groups.requests.clear()
    with pytest.raises(RetryableConflict):
        one.sql(f"{JOBS} FOR UPDATE")
    assert groups.requests["read"] < 20


@pytest.mark.slow
@pytest.mark.parametrize("end", ["", "COMMIT"])
@pytest.mark.parametrize("taken", range(1, 6))
def test_a_row_that_is_taken_after_the_question_leaves_no_lock(
    db: phantomdb.Database, one: Session, two: Session, monkeypatch: pytest.MonkeyPatch, taken: int, end: str
) -> None:
    def raced(*arguments: object) -> object:
        monkeypatch.undo()
        states = Routing.key_states(*arguments)
        two.sql(f"UPDATE job SET n = 1 WHERE id = {taken}; {end}")
        return states

    monkeypatch.setattr(Routing, "key_states", raced)
    others = sorted({*range(1, 12)} - {taken})
    assert ids(one, "SELECT id FROM job WHERE n = 0 ORDER BY id LIMIT 10 FOR UPDATE SKIP LOCKED") == others
    two.sql("ROLLBACK")
    assert locked_jobs(db) == others
