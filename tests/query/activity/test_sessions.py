"""Seeing and stopping sessions: embedded and over HTTP."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import TransactionClosed
from phantomdb.query.errors import InsufficientPrivilege, SessionTerminated, StatementCancelled
from tests.support.query.activity import LOCK, SETUP, SLEEP, eventually, pid_of
from tests.support.server.served import served


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "data") as opened:
        opened.sql(SETUP)
        yield opened


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    threads = ThreadPoolExecutor()
    yield threads
    threads.shutdown(wait=False)


@pytest.mark.parametrize(("function", "error"), [("cancel", StatementCancelled), ("terminate", SessionTerminated)])
def test_a_statement_is_seen_and_stopped(
    db: phantomdb.Database, pool: ThreadPoolExecutor, function: str, error: type[Exception]
) -> None:
    session = db.session()
    for _ in range(3):  # from the second on, its constant is lifted
        running = pool.submit(session.sql, SLEEP)
        pid = pid_of(db, f"state = 'active' AND query = '{SLEEP}'")
        assert db.sql(f"SELECT pg_{function}_backend(?)", [pid]).scalar() is True
        assert type(running.exception(60)) is error
        assert session.sql("SELECT pg_backend_pid()").scalar() == pid
    assert db.sql("SELECT pg_cancel_backend(0)").scalar() is False
    with pytest.raises(error):
        db.sql(f"SELECT pg_{function}_backend(pg_backend_pid())")


def test_cancel_backend_stops_graphql_and_document_calls(db: phantomdb.Database, pool: ThreadPoolExecutor) -> None:
    db.sql(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(120); RETURN NEW; END';"
        "CREATE TRIGGER slow BEFORE INSERT OR UPDATE ON item FOR EACH ROW EXECUTE FUNCTION slow()"
    )
    mutation = pool.submit(db.graphql, "mutation { insertItem(rows: {id: 2}) { id } }")
    db.sql("SELECT pg_cancel_backend(?)", [pid_of(db, "language = 'graphql' AND query LIKE 'mutation%'")])
    assert mutation.result(60).errors[0]["extensions"]["sqlstate"] == "57014"
    update = pool.submit(db["item"].update_many, {}, {"$inc": {"n": 1}})
    db.sql("SELECT pg_cancel_backend(?)", [pid_of(db, "query = 'item.update_many'")])
    assert update.exception(60) is not None
    assert db.sql("SELECT * FROM item").fetchall() == [(1, 0)]


@pytest.mark.parametrize(
    ("isolation", "text", "kind"),
    [
        ("serializable", LOCK, "transactionid"),
        ("read committed", "LOCK TABLE item", "relation"),
        ("read committed", "UPDATE item SET n = n + 1", "transactionid"),
        ("snapshot", "SELECT pg_advisory_xact_lock(5)", "advisory"),
    ],
)
def test_the_catalog_shows_who_waits_for_whom(
    db: phantomdb.Database, pool: ThreadPoolExecutor, isolation: Any, text: str, kind: str
) -> None:
    first, second = db.session(), db.session()
    for session in (first, second):
        session.begin(isolation)
        session.sql("SET lock_timeout = '2min'")
    first.sql(text)
    waiting = pool.submit(second.sql, text)
    pid = pid_of(db, f"wait_event_type = 'Lock' AND wait_event = '{kind}'")
    assert pid == second.backend.number
    assert db.sql("SELECT pg_blocking_pids(?)", [pid]).scalar() == [first.backend.number]
    assert db.sql("SELECT locktype, relation::regclass::text, objid FROM pg_locks WHERE NOT granted").fetchall() == [
        (kind, "item" if kind == "relation" else None, 5 if kind == "advisory" else None)
    ]
    first.rollback()
    waiting.result(60)
    second.rollback()
    assert db.sql("SELECT count(*) FROM pg_locks").scalar() == 0


def test_a_terminated_transaction_cannot_commit(db: phantomdb.Database) -> None:
    transaction = db.transaction()
    transaction.sql("UPDATE item SET n = 7")
    assert db.sql("SELECT pg_terminate_backend(?, 1)", [pid_of(db, "state = 'idle in transaction'")]).scalar() is False
    with pytest.raises(SessionTerminated):
        transaction.commit()
    with pytest.raises(TransactionClosed):
        transaction.sql("UPDATE item SET n = 8")
    assert db.sql("SELECT n FROM item").scalar() == 0


def test_an_idle_program_keeps_its_lock_until_its_next_statement(db: phantomdb.Database) -> None:
    session = db.session()
    session.sql("SELECT pg_advisory_lock(1)")
    assert db.sql("SELECT pg_terminate_backend(?, 1)", [session.backend.number]).scalar() is False
    with pytest.raises(SessionTerminated):
        session.sql("SELECT pg_sleep(0)")
    assert db.sql("SELECT count(*) FROM pg_locks").scalar() == 0


def test_a_terminated_graphql_session_reports_it_and_works_after_rollback(db: phantomdb.Database) -> None:
    session = db.session()
    session.begin()
    db.sql("SELECT pg_terminate_backend(?)", [session.backend.number])
    mutation = "mutation { insertItem(rows: {id: 2}) { id } }"
    assert session.graphql(mutation).errors[0]["extensions"]["sqlstate"] == "57P01"
    session.rollback()
    with session.transaction():
        assert not session.graphql(mutation).errors
    assert db.sql("SELECT count(*) FROM item").scalar() == 2


def test_a_role_sees_and_stops_only_its_own(db: phantomdb.Database) -> None:
    db.sql("CREATE ROLE staff; CREATE ROLE chief; GRANT staff TO chief")
    staff, chief, user = db.session(role="staff"), db.session(role="chief"), db.session(role="staff", claims={"sub": 1})
    for session in (staff, chief, user):
        session.sql("BEGIN")
        session.sql("SELECT 'secret'")
    text = "SELECT usename, query FROM pg_stat_activity WHERE pid <> pg_backend_pid()"
    assert chief.sql(text).fetchall() == [("staff", "SELECT 'secret'")]
    assert staff.sql(text).fetchall() == [("chief", "<insufficient privilege>")]
    for table in ("pg_stat_activity", "pg_locks", "pg_stat_statements"):
        assert user.sql(f"SELECT * FROM {table}").fetchall() == []
    assert chief.sql("SELECT pg_cancel_backend(?)", [staff.backend.number]).scalar() is True
    for session, other in ((staff, chief), (user, staff), (db.session(role="writer"), staff)):
        with pytest.raises(InsufficientPrivilege):
            session.sql("SELECT pg_terminate_backend(?)", [other.backend.number])


def test_http_requests_are_seen_stopped_and_counted(pool: ThreadPoolExecutor) -> None:
    def stop(function: str, condition: str) -> None:
        eventually(
            lambda: client.rows(
                f"SELECT pg_{function}_backend(pid) FROM pg_stat_activity WHERE protocol = 'http'"
                f" AND client_addr = '127.0.0.1' AND pid <> pg_backend_pid() AND {condition}"
            )
        )

    with served(SETUP) as client:
        running = pool.submit(client.post, "/sql", json={"sql": SLEEP})
        stop("cancel", "query LIKE '%report'")
        assert running.result(60).json()["error"]["code"] == StatementCancelled.code
        client.post("/graphql", json={"query": "mutation { insertItem(rows: {id: 1}) { id } }"})
        assert 'failed_total{code="unique_violation",language="graphql"} 1.0' in client.get("/metrics").text
        client.post("/transactions", json={})
        stop("terminate", "state = 'idle in transaction'")
        eventually(lambda: client.rows("SELECT count(*) FROM pg_stat_activity") == [[1]])
