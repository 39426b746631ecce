"""Which rows a statement locks, wherever its locking clause stands, and what it holds after it has been repeated."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.storage.transactions import Isolation
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import FeatureNotSupported, StatementCancelled
from tests.support.blocks import outside

SETUP = """
CREATE TABLE job (id integer PRIMARY KEY, queue text, is_done boolean DEFAULT false);
CREATE TABLE log (job integer);
CREATE VIEW open_job AS SELECT id, queue FROM job WHERE NOT is_done;
CREATE SEQUENCE calls;
INSERT INTO job (id, queue) SELECT i, CASE WHEN i <= 3 THEN 'a' ELSE 'b' END FROM generate_series(1, 6) i;
CREATE FUNCTION first_job() RETURNS integer LANGUAGE plpgsql AS $$ DECLARE found integer; BEGIN
    SELECT id INTO found FROM job WHERE NOT is_done ORDER BY id FOR UPDATE SKIP LOCKED; RETURN found; END $$;
"""
LEVELS = ["read committed", "repeatable read", "serializable"]
NEXT = "SELECT id FROM job WHERE NOT is_done ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SETUP)
        yield database


def begun(db: phantomdb.Database, level: str = "read committed") -> SqlSession:
    session = SqlSession(db.session())
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    return session


def locked(db: phantomdb.Database) -> set[int]:
    free = db.sql("SELECT id FROM job FOR UPDATE SKIP LOCKED").fetchall()
    return {number for (number,) in set(db.sql("SELECT id FROM job").fetchall()) - set(free)}


@pytest.mark.slow
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("WITH free AS (SELECT id FROM job ORDER BY id FOR UPDATE) SELECT id FROM free LIMIT 1", {1}),
        ("WITH free AS (SELECT id FROM job ORDER BY id LIMIT 3 FOR UPDATE) SELECT id FROM free LIMIT 2", {1, 2}),
        ("WITH unread AS (SELECT id FROM job FOR UPDATE) SELECT 1", set()),
        ("WITH plain AS (SELECT id FROM job) SELECT * FROM plain FOR UPDATE", set()),
        ("SELECT id FROM (SELECT id FROM job FOR UPDATE) free WHERE id = 4", {4}),
        ("SELECT id FROM (SELECT id FROM job ORDER BY id DESC LIMIT 2) newest FOR UPDATE", {5, 6}),
        ("SELECT id FROM job ORDER BY id LIMIT 1 OFFSET 2 FOR UPDATE", {1, 2, 3}),
        ("SELECT id FROM open_job WHERE queue = 'b' ORDER BY id LIMIT 1 FOR UPDATE", {4}),
        ("SELECT EXISTS (SELECT FROM job WHERE queue = 'b' ORDER BY id FOR UPDATE)", {4}),
        ("SELECT CASE WHEN random() > 2 THEN (SELECT id FROM job LIMIT 1 FOR UPDATE) END", set()),
        (
            (
                "SELECT id FROM (VALUES ('a', 1), ('b', 2)) q (name, free), "
                "LATERAL (SELECT id FROM job WHERE queue = name ORDER BY id LIMIT free FOR UPDATE SKIP LOCKED) taken"
            ),
            {1, 4, 5},
        ),
        ("SELECT * FROM generate_series(1, 4), (SELECT id FROM job ORDER BY random() LIMIT 0 FOR UPDATE) x", set()),
        ("INSERT INTO log SELECT id FROM job WHERE id IN (2, 5) FOR UPDATE", {2, 5}),
        ("INSERT INTO log VALUES ((SELECT id FROM job WHERE id = 3 FOR UPDATE))", {3}),
        ("INSERT INTO log VALUES (6) RETURNING (SELECT id FROM job WHERE id = log.job FOR UPDATE)", {6}),
        (f"WITH next AS ({NEXT}), noted AS (INSERT INTO log SELECT id FROM next) SELECT 1", {1}),
        ("SELECT first_job()", {1}),
        (f"DECLARE jobs CURSOR FOR {NEXT}", {1}),
        (f"EXPLAIN {NEXT}", set()),
        (f"EXPLAIN ANALYZE {NEXT}", {1}),
    ],
)
def test_only_the_rows_that_are_asked_for_are_locked(
    db: phantomdb.Database, level: str, text: str, wanted: set[int]
) -> None:
    session = begun(db, level)
    session.execute(text)
    assert locked(db) == wanted
    session.execute("ROLLBACK")


def test_a_locking_subquery_runs_once_for_all_rows_of_a_join(db: phantomdb.Database) -> None:
    one = "SELECT id FROM job ORDER BY random() LIMIT 1 FOR UPDATE SKIP LOCKED"
    for text in (
        f"UPDATE job SET is_done = true WHERE (id, true) IN (SELECT id, true FROM ({one}) x)",
        f"UPDATE job SET is_done = true WHERE id IN ({one})",
        f"UPDATE job SET is_done = true FROM ({one}) x WHERE x.id <= job.id AND x.id >= job.id",
    ):
        assert [db.sql(text).row_count for _ in range(10)] == [1] * 10


def commit_once_meanwhile(db: phantomdb.Database, text: str) -> None:
    """Defines meanwhile(), whose first call lets another session run `text`."""
    waiting = [threading.Thread(target=db.sql, args=(text,))]

    def meanwhile() -> bool:
        if waiting:
            thread = waiting.pop()
            thread.start()
            thread.join()
        return True

    db.create_function("meanwhile", meanwhile)


@pytest.mark.parametrize("level", ["read committed", "serializable"])
def test_a_dropped_attempt_gives_back_its_rows_and_advisory_locks(db: phantomdb.Database, level: Isolation) -> None:
    commit_once_meanwhile(db, "UPDATE job SET is_done = true WHERE id = 1")
    take = "SELECT id, pg_try_advisory_lock(id), meanwhile() FROM job WHERE NOT is_done ORDER BY id LIMIT 1"
    with db.transaction(isolation=level) as txn:
        assert txn.sql(f"{take} FOR UPDATE SKIP LOCKED").fetchall() == [(2, True, True)]
        assert outside(locked, db) == {2}
        assert txn.sql("SELECT pg_advisory_unlock(1), pg_advisory_unlock(2)").fetchall() == [(False, True)]


@pytest.mark.one_worker("a Python function belongs to one process")
def test_a_repeated_statement_releases_an_advisory_lock_once(db: phantomdb.Database) -> None:
    commit_once_meanwhile(db, "UPDATE job SET queue = 'c' WHERE id = 1")
    session = begun(db)
    session.execute("SELECT pg_advisory_lock(7), pg_advisory_lock(7)")
    text = "UPDATE job SET is_done = meanwhile() WHERE id = 1 RETURNING queue, pg_advisory_unlock(7)"
    assert session.execute(text).fetchall() == [("c", True)]
    assert session.execute("SELECT pg_advisory_unlock(7), pg_advisory_unlock(7)").fetchall() == [(True, False)]
    session.execute("ROLLBACK")


@pytest.mark.one_worker("a Python function belongs to one process")
def test_nothing_is_done_with_a_row_that_has_changed_before_its_lock(db: phantomdb.Database) -> None:
    commit_once_meanwhile(db, "UPDATE job SET is_done = true WHERE id = 1")
    session = begun(db)
    text = NEXT.replace("SELECT id", "SELECT id, meanwhile()")
    assert session.execute(f"WITH next AS ({text}) SELECT id, nextval('calls') FROM next").fetchall() == [(2, 1)]
    session.execute("ROLLBACK")


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "serializable"])
@pytest.mark.parametrize(
    "take",
    [
        (
            f"WITH next AS ({NEXT}), taken AS (UPDATE job SET is_done = true FROM next WHERE job.id = next.id "
            "RETURNING job.id) INSERT INTO log SELECT id FROM taken"
        ),
        f"WITH taken AS (DELETE FROM job WHERE id IN ({NEXT}) RETURNING id) INSERT INTO log SELECT id FROM taken",
    ],
)
def test_workers_take_each_job_once(db: phantomdb.Database, level: str, take: str) -> None:
    db.sql("INSERT INTO job (id) SELECT generate_series(7, 80)")

    def work() -> None:
        session = SqlSession(db.session())
        session.execute(f"SET default_transaction_isolation = '{level}'")
        while session.execute(take).row_count:
            pass

    workers = [threading.Thread(target=work) for _ in range(3)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert db.sql("SELECT job FROM log ORDER BY job").fetchall() == [(number,) for number in range(1, 81)]


def test_a_queue_is_read_by_keys_and_explained(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO job (id) SELECT generate_series(7, 5000); ANALYZE job")
    for text in (
        f"UPDATE job SET is_done = true WHERE id IN ({NEXT})",
        f"WITH next AS ({NEXT}) UPDATE job SET is_done = true FROM next WHERE job.id = next.id",
        f"WITH gone AS (DELETE FROM job WHERE id = ({NEXT}) RETURNING id) SELECT * FROM job JOIN gone USING (id)",
    ):
        lines = [line for (line,) in db.sql(f"EXPLAIN ANALYZE {text}")]
        scans = [line for line in lines if "Scan on job" in line]
        assert len(scans) >= 2 and all("actual rows=1 loops=1" in line for line in scans), lines
        assert "Locks: job for update skip locked" in [line.strip() for line in lines]
        assert any("Lock Rows" in line for (line,) in db.sql(f"EXPLAIN VERBOSE {text}"))


@pytest.mark.parametrize("text", [f"SELECT ({NEXT})", "WITH gone AS (DELETE FROM job RETURNING id) TABLE gone"])
def test_a_live_query_neither_locks_nor_changes(db: phantomdb.Database, text: str) -> None:
    with pytest.raises(FeatureNotSupported):
        db.live(text)


def test_a_join_of_kept_rows_can_be_cancelled(db: phantomdb.Database) -> None:
    session = SqlSession(db.session())
    session.execute("SET statement_timeout = 50")
    with pytest.raises(StatementCancelled):
        session.execute(
            "WITH j AS (SELECT id FROM job FOR UPDATE) SELECT count(*) FROM " + ", ".join(f"j j{n}" for n in range(16))
        )
