"""SELECT ... FOR UPDATE and LOCK TABLE: who waits for whom, and what the commit refuses."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks.holder import LockHolder
from phantomdb.core.storage.transactions import Isolation
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.variants("sharded", "compacting")

SETUP = """
CREATE TABLE job (id integer PRIMARY KEY, state text);
CREATE TABLE part (id integer PRIMARY KEY, job integer, weight integer);
CREATE VIEW open_job AS SELECT * FROM job WHERE state = 'open';
INSERT INTO job VALUES (1, 'open'), (2, 'open'), (3, 'done'), (4, 'open');
INSERT INTO part VALUES (10, 1, 5), (11, 1, 6), (12, 2, 7);
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


@pytest.fixture
def other(sql: SqlSession) -> Iterator[SqlSession]:
    made = another(sql)
    yield made
    made.session.close()


def another(sql: SqlSession) -> SqlSession:
    return SqlSession(sql.session._database.session())


def rows(sql: SqlSession, text: str) -> list[tuple[Any, ...]]:
    return sql.execute(text).fetchall()


def test_lock_table_waits_for_a_repeated_transaction_that_has_just_written(
    sql: SqlSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It writes after the lock on the table is granted, and before its rows are closed to writers."""
    database, has_written, may_commit = sql.session._database, threading.Event(), threading.Event()
    lock_range, wait_for_end = LockHolder.lock_range, LockHolder.wait_for_end

    def write(transaction: phantomdb.Transaction) -> None:
        if not transaction.is_holding:
            raise RetryableConflict("only a second attempt locks its rows")
        transaction.sql("UPDATE part SET weight = 50 WHERE id = 10")
        has_written.set()
        may_commit.wait()

    def late(holder: LockHolder, start: bytes, stop: bytes) -> None:
        writer.start()
        has_written.wait()
        lock_range(holder, start, stop)

    writer = threading.Thread(target=database.run, args=(write,))
    monkeypatch.setattr(LockHolder, "lock_range", late)
    monkeypatch.setattr(LockHolder, "wait_for_end", lambda *arguments: (may_commit.set(), wait_for_end(*arguments)))
    sql.session.begin("read committed")
    try:
        sql.execute("LOCK part IN SHARE ROW EXCLUSIVE MODE")
        assert rows(sql, "SELECT weight FROM part WHERE id = 10") == [(50,)]
    finally:
        may_commit.set()
        sql.session.rollback()
        writer.join()


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_increments_after_select_for_update_never_conflict(sql: SqlSession, isolation: Isolation) -> None:
    conflicts: list[BaseException] = []

    def count(times: int) -> None:
        session = another(sql)
        try:
            for _ in range(times):
                session.session.begin(isolation)
                (weight,) = session.execute("SELECT weight FROM part WHERE id = 10 FOR UPDATE").fetchall()[0]
                session.execute("UPDATE part SET weight = $1 WHERE id = 10", [weight + 1])
                session.session.commit()
        except RetryableConflict as error:
            conflicts.append(error)
        finally:
            session.session.close()

    threads = [threading.Thread(target=count, args=(20,)) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not conflicts
    assert rows(sql, "SELECT weight FROM part WHERE id = 10") == [(85,)]


def test_one_who_waited_sees_what_the_other_wrote(sql: SqlSession, other: SqlSession) -> None:
    sql.execute("BEGIN")
    assert rows(sql, "SELECT state FROM job WHERE id = 1 FOR UPDATE") == [("open",)]
    found: list[Any] = []
    waiting = threading.Thread(
        target=lambda: found.extend(
            [other.execute("BEGIN"), *rows(other, "SELECT state FROM job WHERE state <> 'x' AND id = 1 FOR UPDATE")]
        )
    )
    waiting.start()
    sql.execute("UPDATE job SET state = 'mine' WHERE id = 1")
    sql.execute("COMMIT")
    waiting.join()
    assert found[1:] == [("mine",)]
    other.execute("UPDATE job SET state = 'theirs' WHERE id = 1")
    other.execute("COMMIT")
    assert rows(sql, "SELECT state FROM job WHERE id = 1") == [("theirs",)]


def test_nowait_and_timeouts_refuse_a_locked_row(sql: SqlSession, other: SqlSession) -> None:
    sql.execute("BEGIN")
    sql.execute("SELECT * FROM job WHERE id = 1 FOR NO KEY UPDATE")
    with pytest.raises(e.LockNotAvailable) as caught:
        other.execute("SELECT * FROM job FOR UPDATE NOWAIT")
    assert caught.value.sqlstate == "55P03"
    assert len(rows(other, "SELECT * FROM job WHERE id > 1 FOR UPDATE NOWAIT")) == 3
    other.execute("SET lock_timeout = '20ms'")
    other.execute("BEGIN")
    with pytest.raises(RetryableConflict, match=r"waited 0.02 s"):
        other.execute("SELECT * FROM job WHERE id = 1 FOR UPDATE")
    other.execute("ROLLBACK")
    sql.execute("ROLLBACK")
    assert len(rows(other, "SELECT * FROM job FOR UPDATE NOWAIT")) == 4


def test_skip_locked_gives_each_worker_another_row(sql: SqlSession, other: SqlSession) -> None:
    text = "SELECT id FROM job WHERE state = 'open' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
    third = another(sql)
    for session in (sql, other, third):
        session.execute("BEGIN")
    assert [rows(session, text) for session in (sql, other, third)] == [[(1,)], [(2,)], [(4,)]]
    sql.execute("DELETE FROM job WHERE id = 1")
    sql.execute("COMMIT")
    other.execute("ROLLBACK")
    assert rows(sql, text.replace("LIMIT 1", "LIMIT 5 OFFSET 0")) == [(2,)]
    third.session.close()


def test_for_update_with_a_limit_locks_only_the_returned_rows(sql: SqlSession, other: SqlSession) -> None:
    sql.session.begin("snapshot")
    assert rows(sql, "SELECT id FROM job ORDER BY id DESC LIMIT 1 FOR UPDATE") == [(4,)]
    other.execute("UPDATE job SET state = 'x' WHERE id = 3")
    sql.execute("INSERT INTO part VALUES (13, 1, 1)")
    sql.session.commit()


def test_for_update_of_locks_only_the_named_tables(sql: SqlSession, other: SqlSession) -> None:
    sql.execute("BEGIN")
    text = "SELECT part.id FROM part JOIN job ON job.id = part.job WHERE job.id = 2 FOR UPDATE OF part"
    assert rows(sql, text) == [(12,)]
    assert len(rows(other, "SELECT * FROM job FOR UPDATE NOWAIT")) == 4
    with pytest.raises(e.LockNotAvailable):
        other.execute("SELECT * FROM part p LEFT JOIN job ON false FOR UPDATE NOWAIT")


def test_a_later_statement_that_waited_for_a_change_fails_at_once(sql: SqlSession, other: SqlSession) -> None:
    sql.execute("BEGIN")
    sql.execute("SELECT * FROM part")
    other.execute("UPDATE job SET state = 'x' WHERE id = 1")
    with pytest.raises(RetryableConflict, match="concurrent update"):
        sql.execute("SELECT * FROM job WHERE id = 1 FOR UPDATE")


@pytest.mark.parametrize(
    "text",
    [
        "SELECT count(*) FROM job FOR UPDATE",
        "SELECT DISTINCT state FROM job FOR UPDATE",
        "SELECT state FROM job GROUP BY state FOR UPDATE",
        "SELECT unnest(array[1]) FROM job FOR SHARE",
        "SELECT row_number() OVER () FROM job FOR UPDATE",
        "SELECT * FROM (SELECT DISTINCT state FROM job) x FOR UPDATE",
        "WITH x AS (TABLE job) SELECT * FROM x FOR UPDATE OF x",
        "SELECT 1 UNION (SELECT id FROM job FOR UPDATE)",
        "CREATE VIEW w AS SELECT * FROM job FOR UPDATE",
    ],
)
def test_aggregates_and_distinct_cannot_be_locked(sql: SqlSession, text: str) -> None:
    with pytest.raises(e.FeatureNotSupported):
        sql.execute(text)


def test_of_must_name_a_table_of_from(sql: SqlSession) -> None:
    with pytest.raises(e.UndefinedTable):
        sql.execute("SELECT * FROM job FOR UPDATE OF part")


def test_lock_table_excludes_conflicting_modes(sql: SqlSession, other: SqlSession) -> None:
    with pytest.raises(e.NoActiveTransaction) as caught:
        sql.execute("LOCK TABLE job")
    assert caught.value.sqlstate == "25P01"
    sql.session.begin("snapshot")
    assert sql.execute("LOCK TABLE job, ONLY part IN EXCLUSIVE MODE").tag == "LOCK TABLE"
    other.execute("BEGIN")
    other.execute("LOCK job IN ACCESS SHARE MODE")
    with pytest.raises(e.LockNotAvailable):
        other.execute("LOCK TABLE part IN SHARE MODE NOWAIT")
    other.execute("ROLLBACK")
    sql.execute("INSERT INTO job VALUES (9, 'x')")
    sql.execute("COMMIT")


@pytest.mark.parametrize("text", ["LOCK TABLE", "LOCK TABLE job IN A MODE", "LOCK TABLE job IN SHARE", "LOCK job job"])
def test_malformed_lock_statements_are_syntax_errors(sql: SqlSession, text: str) -> None:
    sql.execute("BEGIN")
    with pytest.raises(e.SyntaxFailure):
        sql.execute(text)


# -------------------------------------------------------------------- definitions and those who use them


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
@pytest.mark.parametrize(
    "change", ["CREATE OR REPLACE VIEW open_job AS SELECT * FROM job WHERE state = 'done'", "DROP VIEW open_job"]
)
def test_changing_a_view_conflicts_with_its_user(
    sql: SqlSession, other: SqlSession, change: str, isolation: Isolation
) -> None:
    sql.session.begin(isolation, is_optimistic=True)
    sql.execute("INSERT INTO part SELECT id + 100, id, 0 FROM open_job")
    other.execute(change)
    with pytest.raises(RetryableConflict):
        sql.session.commit()


def test_a_definition_at_snapshot_isolation_validates_what_it_read(sql: SqlSession, other: SqlSession) -> None:
    sql.session.begin("snapshot", is_optimistic=True)
    sql.execute("SELECT 1 FROM part")
    sql.execute("ALTER TABLE job ADD CHECK (state <> 'bad')")
    other.execute("INSERT INTO job VALUES (5, 'bad')")
    with pytest.raises(RetryableConflict):
        sql.session.commit()


def test_workers_of_a_queue_do_not_refuse_each_other() -> None:
    take = "SELECT id FROM job WHERE state = 'new' ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")
        db.sql("INSERT INTO job SELECT n, 'new' FROM generate_series(1, 100) AS s (n)")
        workers = [db.transaction() for _ in range(20)]
        jobs = [worker.sql(take).fetchone()[0] for worker in workers]
        assert jobs == list(range(1, 21))
        for worker, job in reversed([*zip(workers, jobs, strict=True)]):
            worker.sql("UPDATE job SET state = 'done' WHERE id = ?", [job])
            worker.commit()
        two = (
            db.transaction()
            .sql("SELECT id FROM job WHERE state = 'new' ORDER BY id LIMIT 2 OFFSET 1 FOR UPDATE SKIP LOCKED")
            .fetchall()
        )
        assert two == [(22,), (23,)]


def test_skip_locked_still_validates_reads_of_other_tables() -> None:
    """Another table in the statement is read as always."""
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE job (id integer PRIMARY KEY)")
        db.sql("CREATE TABLE pause (id integer PRIMARY KEY)")
        db.sql("INSERT INTO job VALUES (1), (2)")
        worker = db.transaction()
        assert worker.sql(
            "SELECT id FROM job WHERE id NOT IN (SELECT id FROM pause) ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"
        ).fetchall() == [(1,)]
        worker.sql("DELETE FROM job WHERE id = 1")
        db.sql("INSERT INTO pause VALUES (1)")
        with pytest.raises(phantomdb.RetryableConflict):
            worker.commit()


def test_a_failed_transaction_releases_its_locks_before_rollback() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE account (id integer PRIMARY KEY)")
        db.sql("INSERT INTO account VALUES (1)")
        connection = dbapi.connect(db)
        connection.execute("SELECT * FROM account FOR UPDATE")
        with pytest.raises(dbapi.Error):
            connection.execute("SELECT 1 / 0")
        assert connection.in_transaction
        db.sql("SET lock_timeout = 100")
        assert db.sql("SELECT * FROM account FOR UPDATE").fetchall() == [(1,)]
        with pytest.raises(dbapi.Error, match="current transaction is aborted"):
            connection.execute("SELECT 1")
        connection.rollback()
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


def test_keys_read_for_update_are_the_same_at_the_commit() -> None:
    with phantomdb.open(":memory:") as db:
        db.kv.put(b"balance", b"100")
        transaction = db.transaction(isolation="snapshot")
        transaction.kv.get_for_update(b"balance")
        db.kv.put(b"balance", b"0")
        transaction.kv.put(b"paid", b"100")
        with pytest.raises(phantomdb.RetryableConflict):
            transaction.commit()
