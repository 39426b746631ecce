"""A statement that runs again, after a conflict or in a thread, leaves the session as one run would."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

import phantomdb
from phantomdb.query.errors import StatementTimeout
from tests.support.server.relays import Served
from tests.support.waiting import until

SETUP = """
CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
CREATE TABLE tag (id serial PRIMARY KEY, name text UNIQUE); CREATE SEQUENCE q START 1000;
CREATE FUNCTION bump() RETURNS text LANGUAGE plpgsql AS $$ DECLARE last bigint := lastval(); BEGIN
    PERFORM nextval('q'), set_config('app.runs', current_setting('app.runs') || '+', false);
    UPDATE t SET n = n + 1 WHERE id = 1;
    RETURN last || current_setting('app.runs');
END $$
"""
LEVELS = pytest.mark.parametrize("isolation", ["serializable", "read committed"])


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest, served: Served) -> Iterator[Any]:
    is_remote = request.param == "connect"
    with phantomdb.connect(f"phantomdb://127.0.0.1:{served.port}") if is_remote else phantomdb.open(":memory:") as db:
        db.sql(SETUP)
        yield db


@LEVELS
def test_a_dropped_attempt_leaves_no_setting_and_no_last_value(db: Any, isolation: str) -> None:
    def bump() -> object:
        with db.session() as session:
            session.sql(f"SET default_transaction_isolation = '{isolation}'; SET app.runs = ''; SELECT nextval('q')")
            return session.sql("SELECT bump()").scalar()

    with ThreadPoolExecutor(1) as pool, db.session() as holder:
        holder.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = 10")
        waiting = pool.submit(bump)
        until(lambda: waiting.done() or db.sql("SELECT count(*) FROM pg_locks WHERE NOT granted").scalar())
        holder.sql("COMMIT")
        assert waiting.result() == "1000+"
    assert db.sql("SELECT n FROM t").scalar() == 11


@LEVELS
def test_statement_timeout_ends_the_wait_for_a_row(db: Any, isolation: str) -> None:
    with db.session() as session, db.session() as holder:
        holder.sql("BEGIN ISOLATION LEVEL READ COMMITTED; UPDATE t SET n = 10")
        session.sql(f"SET default_transaction_isolation = '{isolation}'; SET statement_timeout = 200")
        with pytest.raises(StatementTimeout):
            session.sql("UPDATE t SET n = n + 1 WHERE id = 1")


def test_an_insert_that_is_skipped_takes_one_number(db: Any) -> None:
    with db.session() as session:
        for number in range(1, 6):
            session.sql("INSERT INTO tag (name) VALUES (?) ON CONFLICT DO NOTHING", ["red"])
            assert session.sql("SELECT lastval()").scalar() == number


def test_statement_timestamp_moves_in_a_transaction_and_stays_in_a_statement(db: Any) -> None:
    query = "SELECT now(), statement_timestamp(), pg_sleep(0.002), statement_timestamp()"
    with db.session() as session:
        began, started, _, again = session.sql(query).fetchone()
        assert began == started == again
        session.sql("BEGIN")
        times = []
        for _ in range(3):
            began, started, _, again = session.sql(query).fetchone()
            assert began <= started == again
            times += [started, session.sql("SELECT statement_timestamp()").scalar()]
        assert times == sorted(times) and times[0] < times[1] < times[3] < times[5]
