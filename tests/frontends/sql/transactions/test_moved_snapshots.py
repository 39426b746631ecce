"""A lock moves the snapshot of a transaction that has read nothing. The definitions of others then come into view."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.locks.holder import LockHolder
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.sessions.session import Session
from tests.support.blocks import outside

LEVELS = ["repeatable read", "serializable"]
TAKE = "SELECT * FROM job WHERE id = 1 AND state = 'open' FOR UPDATE"
UNRELATED = "CREATE TABLE other (a integer)"
ROW_LOCKS = [TAKE, "SELECT take()", "SELECT take() FROM generate_series(1, 2)", "DO $$ BEGIN PERFORM take(); END $$"]
ADVISORY_LOCKS = ["SELECT pg_advisory_xact_lock(1)", "DO $$ BEGIN IF pg_try_advisory_xact_lock(1) THEN END IF; END $$"]


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.sql(f"""
            CREATE TABLE job (id integer PRIMARY KEY, state text);
            INSERT INTO job VALUES (1, 'open'), (2, 'open');
            CREATE FUNCTION take() RETURNS integer LANGUAGE plpgsql AS $$ BEGIN
                {TAKE.replace("SELECT", "PERFORM")}; RETURN 1;
            END $$""")
        yield database


def begun(db: phantomdb.Database, level: str, first: str = "SELECT 1") -> SqlSession:
    sql = SqlSession(db.session())
    sql.execute(f"BEGIN ISOLATION LEVEL {level}")
    sql.execute(first)
    return sql


def during_the_wait(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    """Locks the first job. When another transaction is about to wait for it, it is released, and `text` runs."""
    blocker, lock_row = begun(db, "read committed", TAKE), LockHolder.lock_row

    def late(holder: LockHolder, key: bytes, mode: Any, timeout_s: float, **options: Any) -> bool:
        if timeout_s and blocker.session.in_transaction:
            blocker.execute("ROLLBACK")
            db.sql(text)
        return lock_row(holder, key, mode, timeout_s, **options)

    monkeypatch.setattr(LockHolder, "lock_row", late)


def is_locked(db: phantomdb.Database) -> bool:
    return not db.sql(f"{TAKE} SKIP LOCKED").fetchall()


@pytest.mark.slow
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("text", ROW_LOCKS)
def test_an_unrelated_definition_during_a_wait_is_no_conflict(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, level: str, text: str
) -> None:
    during_the_wait(db, monkeypatch, UNRELATED)
    sql = begun(db, level)
    sql.execute(text)
    assert is_locked(db)
    sql.execute("UPDATE job SET state = 'done' WHERE id = 1; COMMIT")
    assert db.sql("SELECT count(*) FROM other").fetchall() == [(0,)]


@pytest.mark.slow
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("text", ROW_LOCKS + ADVISORY_LOCKS)
def test_an_unrelated_definition_before_a_lock_is_no_conflict(db: phantomdb.Database, level: str, text: str) -> None:
    sql = begun(db, level)
    db.sql(UNRELATED)
    sql.execute(text)
    sql.execute("INSERT INTO other VALUES (1); COMMIT")


@pytest.mark.parametrize("text", ROW_LOCKS + ADVISORY_LOCKS)
def test_a_programs_transaction_locks_after_a_definition(db: phantomdb.Database, text: str) -> None:
    with db.transaction() as transaction:
        transaction.sql("SELECT 1")
        outside(db.sql, UNRELATED)
        transaction.sql(text)
        transaction.sql("UPDATE job SET state = 'done' WHERE id = 1")
    assert db.sql("SELECT count(*) FROM other").fetchall() == [(0,)]


@pytest.mark.parametrize("level", LEVELS)
def test_the_repeated_statement_holds_a_sessions_lock_once(db: phantomdb.Database, level: str) -> None:
    sql = begun(db, level)
    db.sql(UNRELATED)
    sql.execute("SELECT pg_advisory_lock(1)")
    assert [sql.execute("SELECT pg_advisory_unlock(1)").fetchall() for _ in range(2)] == [[(True,)], [(False,)]]


@pytest.mark.parametrize("level", LEVELS)
def test_the_repeated_statement_heeds_the_new_definitions(db: phantomdb.Database, level: str) -> None:
    sql = begun(db, level)
    db.sql("ALTER TABLE job ADD weight integer DEFAULT 7 CHECK (weight > 0)")
    assert sql.execute(TAKE).fetchall() == [(1, "open", 7)]
    with pytest.raises(e.CheckViolation):
        sql.execute("UPDATE job SET weight = 0")


@pytest.mark.parametrize("level", LEVELS)
def test_a_right_that_is_revoked_during_the_wait_is_gone(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, level: str
) -> None:
    db.sql("CREATE ROLE worker; GRANT ALL ON job TO worker")
    during_the_wait(db, monkeypatch, "REVOKE ALL ON job FROM worker")
    sql = begun(db, level, "SET ROLE worker; SELECT 1")
    with pytest.raises((e.InsufficientPrivilege, RetryableConflict)):
        sql.execute(f"{TAKE}; DELETE FROM job; COMMIT")


@pytest.mark.parametrize("level", LEVELS)
def test_a_transaction_that_has_read_keeps_its_snapshot(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, level: str
) -> None:
    during_the_wait(db, monkeypatch, f"{UNRELATED}; UPDATE job SET state = 'done'")
    sql = begun(db, level, "SELECT * FROM job WHERE id = 2")
    with pytest.raises(RetryableConflict):
        sql.execute(TAKE)


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("count", ["SELECT count(*) FROM pg_class", "SELECT count(*) FROM information_schema.tables"])
def test_nobody_goes_on_with_another_catalog_than_it_has_read(db: phantomdb.Database, level: str, count: str) -> None:
    sql = begun(db, level, count)
    db.sql(UNRELATED)
    with pytest.raises(RetryableConflict):
        sql.execute(TAKE)


def test_a_wait_for_a_table_does_not_move_the_snapshot_of_an_earlier_query(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    sql, use_table = begun(db, "repeatable read"), LockHolder.use_table
    db.sql("DELETE FROM job")
    waits = [True]
    monkeypatch.setattr(LockHolder, "use_table", lambda *given: use_table(*given) or bool(waits and waits.pop()))
    assert sql.execute("SELECT count(*) FROM job, generate_series(1, 1)").fetchall() == [(2,)]
    assert not waits


@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("text", [TAKE, "CREATE TABLE own (a integer)", f"{TAKE}; CREATE TABLE own (a integer)"])
def test_a_rollback_to_a_savepoint_keeps_the_definitions_of_others(
    db: phantomdb.Database, level: str, text: str
) -> None:
    sql = begun(db, level, "SAVEPOINT s")
    db.sql(UNRELATED)
    sql.execute(f"{text}; ROLLBACK TO s; COMMIT")
    assert db.sql("SELECT to_regclass('other') IS NULL, to_regclass('own') IS NULL").fetchall() == [(False, True)]


@pytest.mark.parametrize("text", [TAKE, "LOCK TABLE job", f"{TAKE}; CREATE TABLE own (a integer)"])
def test_a_programs_savepoint_keeps_the_definitions_of_others(db: phantomdb.Database, text: str) -> None:
    with db.transaction() as transaction:
        transaction.sql("SELECT 1")
        with suppress(ZeroDivisionError), transaction.savepoint():
            outside(db.sql, UNRELATED)
            transaction.sql(text)
            raise ZeroDivisionError
    assert db.sql("SELECT to_regclass('other') IS NULL, to_regclass('own') IS NULL").fetchall() == [(False, True)]


@pytest.mark.parametrize("level", LEVELS)
def test_an_exception_handler_keeps_the_definitions_of_others(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, level: str
) -> None:
    sql = begun(db, level, "SET application_name = 'a'")
    savepoint, pending = Session.savepoint, [UNRELATED]

    def late(session: Session, name: str) -> None:
        savepoint(session, name)
        if pending:
            db.sql(pending.pop())

    monkeypatch.setattr(Session, "savepoint", late)
    sql.execute("DO $$ BEGIN PERFORM FROM job; RAISE 'no'; EXCEPTION WHEN raise_exception THEN END $$; COMMIT")
    assert db.sql("SELECT count(*) FROM other").fetchall() == [(0,)]


def test_a_lock_on_a_key_does_not_hide_a_new_constraint(db: phantomdb.Database) -> None:
    with pytest.raises(e.CheckViolation), db.transaction() as transaction:
        transaction.sql("SELECT 1")
        outside(db.sql, "ALTER TABLE job ADD CHECK (id < 3)")
        transaction.kv.get_for_update(b"key")
        transaction.sql("INSERT INTO job VALUES (3, 'open')")
