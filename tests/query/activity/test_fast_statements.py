"""Statements on the fast paths in pg_stat_statements and pg_stat_activity, by each way in."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict
from phantomdb.query.activity import history
from phantomdb.query.errors import SessionTerminated, StatementCancelled
from tests.support.postgresql.wire import served
from tests.support.query.activity import SETUP, eventually, pid_of

RUNS = 40
READ, CHANGE = "SELECT n FROM item WHERE id = $1", "UPDATE item SET n = n + $1 WHERE id = $2"


@pytest.fixture
def opened(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "data", durability="none") as db:
        db.sql(SETUP)
        yield db


@pytest.fixture
def port(opened: phantomdb.Database) -> Iterator[int]:
    with served(opened) as number:
        yield number


@pytest.fixture
def client(port: int) -> Iterator[Any]:
    with phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as db:
        yield db


def counts(db: Any, *texts: str) -> list[tuple[int, int] | None]:
    found = {
        text: (calls, rows)
        for text, calls, rows in db.sql("SELECT query, calls, rows FROM pg_stat_statements WHERE min_exec_time > 0")
    }
    return [found.get(text) for text in texts]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["opened", "client"])
def test_statistics_count_each_run_of_a_fast_statement_once(request: pytest.FixtureRequest, way: str) -> None:
    db = request.getfixturevalue(way)
    notes = db["note"]
    for number in range(RUNS):
        db.sql(READ, [1])
        db.sql(f"SELECT n FROM item WHERE id = {-number}")
        db.sql(CHANGE, [1, 1])
        with db.transaction() as transaction:
            transaction.sql(READ, [1])
            transaction.sql(CHANGE, [1, 1])
        db.graphql(f"{{ itemById(id: {number}) {{ n }} }}")
        notes.insert_one({"_id": number})
        notes.update_one({"_id": number}, {"$set": {"a": 1}})
        notes.find_one({"_id": number} if number % 2 else {"a": {"$gt": 0}})
    assert counts(db, READ, CHANGE, "{ itemById(id: $1) { n } }", "note.write", "note.find") == [
        (3 * RUNS, 2 * RUNS),
        (2 * RUNS, 2 * RUNS),
        (RUNS, 0),
        (2 * RUNS, 0),
        (RUNS, 0),
    ]
    db.sql("SELECT pg_stat_statements_reset()")
    db.sql(READ, [1])
    assert counts(db, READ, CHANGE) == [(1, 1), None]


@pytest.mark.slow
@pytest.mark.parametrize("prepares", [False, True])
def test_clients_of_postgresql_are_counted(opened: phantomdb.Database, port: int, prepares: bool) -> None:
    with psycopg.connect(host="127.0.0.1", port=port, dbname="main", user="u", autocommit=True) as connection:
        for number in range(RUNS):
            connection.execute("SELECT n FROM item WHERE id = %s", [1], prepare=prepares)
            connection.execute(f"UPDATE item SET n = n + {number} WHERE id = 1", prepare=False)
            with connection.transaction():
                connection.execute("UPDATE item SET n = n + %s WHERE id = %s", [1, 1], prepare=prepares)
    assert counts(opened, READ, CHANGE, "BEGIN", "COMMIT") == [(RUNS, RUNS), (2 * RUNS, 2 * RUNS), *[(RUNS, 0)] * 2]


def test_statistics_count_runs_per_role_and_omit_nested_runs(opened: phantomdb.Database) -> None:
    opened.sql("CREATE ROLE clerk; GRANT SELECT ON item TO clerk")
    opened.sql(f"DO $$ BEGIN FOR i IN 1..5 LOOP EXECUTE '{READ}' USING 1; END LOOP; END $$")
    for role, runs in (("NONE", 3), ("clerk", 4), ("NONE", 2)):
        opened.sql(f"SET ROLE {role}")
        for _ in range(runs):
            opened.sql(READ, [1])
    assert opened.sql(
        "SELECT rolname, calls FROM pg_stat_statements JOIN pg_roles ON oid = userid WHERE query = ? ORDER BY 1", [READ]
    ).fetchall() == [("admin", 5), ("clerk", 4)]


def test_many_texts_lose_no_run(opened: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history, "FAST_MAX", 2)
    for number in range(RUNS):
        opened.sql(READ.replace(" ", " " * (1 + number % 5)), [1])
    assert counts(opened, READ) == [(RUNS, RUNS)]


def test_a_change_that_needs_its_session_counts_with_its_errors(opened: phantomdb.Database) -> None:
    opened.sql(
        "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS "
        "'BEGIN PERFORM pg_advisory_xact_lock(1 / NEW.n); RETURN NEW; END';"
        "CREATE TRIGGER f BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION f()"
    )
    for _ in range(RUNS):
        opened.sql(CHANGE, [1, 1])
    with pytest.raises(PhantomError):
        opened.sql(CHANGE, [-RUNS, 1])
    assert opened.sql("SELECT calls, errors FROM pg_stat_statements WHERE query = ?", [CHANGE]).fetchall() == [
        (RUNS, 1)
    ]


def test_the_last_statement_of_a_session_is_shown(opened: phantomdb.Database, client: Any) -> None:
    shown = "SELECT query, state_change FROM pg_stat_activity WHERE protocol = 'phantomdb'"
    for text in (READ, READ, READ, "SELECT pg_backend_pid() + $1"):
        client.sql(text, [1])
    _, before = opened.sql(shown).fetchone()
    eventually(lambda: client.sql(READ, [1]) is not None and opened.sql(shown).fetchone()[1] > before)
    assert opened.sql(shown).fetchone()[0] == READ


@pytest.mark.slow
@pytest.mark.parametrize("text", [CHANGE, "item.write"])
@pytest.mark.parametrize(("function", "error"), [("cancel", StatementCancelled), ("terminate", SessionTerminated)])
def test_a_clients_change_that_waits_is_seen_and_stopped(
    opened: phantomdb.Database, client: Any, text: str, function: str, error: type[Exception]
) -> None:
    def change() -> object:
        if text == CHANGE:
            return client.sql(CHANGE, [1, 1])
        return client["item"].update_one({"id": 1}, {"$inc": {"n": 1}})

    with ThreadPoolExecutor(1) as pool:
        for work in (lambda: client.sql("SET lock_timeout = '100s'"), change, change, change):
            pool.submit(work).result()
        with opened.transaction(isolation="read committed") as holder:
            holder.sql("UPDATE item SET n = n + 10")
            waiting = pool.submit(change)
            pid = pid_of(opened, f"wait_event_type = 'Lock' AND state = 'active' AND query = '{text}'")
            assert opened.sql("SELECT pg_blocking_pids(?)", [pid]).scalar() == [
                holder.sql("SELECT pg_backend_pid()").scalar()
            ]
            opened.sql(f"SELECT pg_{function}_backend(?)", [pid])
            assert type(waiting.exception(60)) is error
        pool.submit(change).result()
    assert opened.sql(READ, [1]).scalar() == 14


def test_a_clients_change_waits_no_longer_than_lock_timeout(opened: phantomdb.Database, client: Any) -> None:
    client.sql("SET lock_timeout = '50ms'")
    with opened.transaction(isolation="read committed") as holder:
        holder.sql("UPDATE item SET n = 10")
        with pytest.raises(RetryableConflict, match=r"0\.05"):
            client.sql(CHANGE, [1, 1])
