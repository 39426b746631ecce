"""statement_timeout and cancellation hold for slow functions over few rows."""

import time

import pytest

import phantomdb
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.query.functions.registry import scalar
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.values import BIGINT
from tests.support.registries import without_traces

SLOW = "outlast(?)"
TICK_MS = 20  # more than a step of the coarse clock


def outlast(time_ms):
    """Takes longer than that on any machine. Unlike pg_sleep(), it never looks at the statement's deadline."""
    time.sleep(time_ms and (time_ms + TICK_MS) / 1000)
    return time_ms


@pytest.fixture
def session():
    with without_traces(), phantomdb.open(":memory:") as db, db.session() as session:
        scalar("outlast", (BIGINT,), BIGINT, outlast, None, "sleeps")
        session.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)")
        yield session


@pytest.mark.parametrize("earlier_runs", [0, 3])
@pytest.mark.parametrize(
    "text",
    [f"SELECT id + {SLOW} FROM t", f"UPDATE t SET n = {SLOW} WHERE id = 1", f"DELETE FROM t WHERE n < {SLOW}"],
    ids=["select", "update", "delete"],
)
def test_a_statement_ends_after_the_call_that_outlasts_its_timeout(session, text, earlier_runs):
    for _ in range(earlier_runs):
        session.sql(text, [0])
    session.sql("SET statement_timeout = 20")
    with pytest.raises(StatementTimeout):
        session.sql(text, [20])
    session.sql("RESET statement_timeout")
    assert session.sql("SELECT n FROM t").fetchall() == [(0,), (0,)]
    session.sql(text, [1])


@pytest.mark.parametrize("earlier_runs", [0, 3])
@pytest.mark.parametrize("text", ["SELECT cancels(n + ?) FROM t", "DELETE FROM t WHERE cancels(n + ?) > 0"])
def test_a_statement_ends_after_the_call_during_which_its_request_is_cancelled(session, text, earlier_runs):
    def cancels(time_ms):
        if time_ms:
            session.within.cancel()
        return outlast(time_ms)

    scalar("cancels", (BIGINT,), BIGINT, cancels, None, "cancels the request")
    for _ in range(earlier_runs):
        session.sql(text, [0])
    session.within = Cancellation()
    with pytest.raises(StatementCancelled):
        session.sql(text, [1])
    session.within = None
    assert session.sql("SELECT count(*) FROM t").scalar() == 2


@pytest.mark.slow
def test_a_handler_of_the_timeout_may_call_functions(session):
    session.sql("""CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(60);
        EXCEPTION WHEN query_canceled THEN RETURN outlast(n); END $$""")
    session.sql("SET statement_timeout = '1s'")
    assert session.sql("SELECT f(1)").fetchall() == [(1,)]
