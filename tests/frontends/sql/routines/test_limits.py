"""Routines nest a thousand deep, and only time and memory limit their loops."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import MemoryBudgetExceeded, StatementTimeout, StatementTooComplex
from phantomdb.query.support.budgets import Budget, run_within
from tests.support.sql.database import sql_database

DEPTH = 1000
ROUTINES = """
    CREATE TABLE chain (id serial, n int);
    CREATE FUNCTION computed(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
        AS 'BEGIN RETURN CASE n WHEN 0 THEN 0 ELSE 1 + computed(n - 1) END; END';
    CREATE FUNCTION queried(n int) RETURNS int LANGUAGE sql
        AS 'SELECT coalesce((SELECT 1 + queried(x - 1) FROM generate_series($1, $1) x WHERE x <> 0), 0)';
    CREATE PROCEDURE called(INOUT n int) LANGUAGE plpgsql
        AS 'BEGIN IF n <> 0 THEN n := n - 1; CALL called(n); n := n + 1; END IF; END';
    CREATE FUNCTION next_link() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO chain (n) VALUES (NEW.n - 1); RETURN NULL; END';
    CREATE TRIGGER link AFTER INSERT ON chain FOR EACH ROW WHEN (NEW.n <> 0) EXECUTE FUNCTION next_link();
    CREATE FUNCTION at_depth(n int, statement text) RETURNS void LANGUAGE plpgsql
        AS 'BEGIN IF n = 0 THEN EXECUTE statement; ELSE PERFORM at_depth(n - 1, statement); END IF; END'"""
CALLS = ["SELECT computed(?)", "SELECT queried(?)", "CALL called(?)", "INSERT INTO chain (n) VALUES (?) RETURNING n"]


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        session.execute(ROUTINES)
        yield session


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("call", CALLS)
def test_routines_nest_a_thousand_deep_and_then_fail_cleanly(sql: SqlSession, call: str) -> None:
    with pytest.raises(StatementTooComplex, match="stack depth limit exceeded"):
        sql.execute(call, [-1])
    assert sql.execute("SELECT count(*) FROM chain").fetchall() == [(0,)]
    assert sql.execute(call, [DEPTH]).fetchall() == [(DEPTH,)]


@pytest.mark.slow
def test_a_thread_with_a_small_stack_nests_as_deeply(sql: SqlSession) -> None:
    answers = []
    before = threading.stack_size(512 << 10)
    try:
        caller = threading.Thread(target=lambda: answers.extend(sql.execute("SELECT queried(?)", [DEPTH])))
        caller.start()
        caller.join()
    finally:
        threading.stack_size(before)
    assert answers == [(DEPTH,)]


def test_a_deep_call_shares_the_session(sql: SqlSession) -> None:
    sql.execute("SELECT at_depth(100, 'INSERT INTO chain (n) VALUES (2)')")
    assert sql.execute("SELECT currval('chain_id_seq'), count(*) FROM chain").fetchall() == [(3, 3)]


def test_a_deep_call_counts_against_the_budget(sql: SqlSession) -> None:
    with pytest.raises(MemoryBudgetExceeded):
        run_within(Budget(32 << 20), lambda: sql.execute("SELECT at_depth(100, $$SELECT repeat('a', 99000000)$$)"))


@pytest.mark.slow
@pytest.mark.parametrize(
    "statement",
    ["DO 'BEGIN LOOP END LOOP; END'", "SELECT at_depth(100, $$DO 'BEGIN LOOP END LOOP; END'$$)", "SELECT twice(90)"],
)
def test_work_without_end_stops_at_the_timeout(sql: SqlSession, statement: str) -> None:
    sql.execute(
        """CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
            AS 'BEGIN RETURN CASE n WHEN 0 THEN 0 ELSE twice(n - 1) + twice(n - 1) END; END';
        SET statement_timeout = 100"""
    )
    with pytest.raises(StatementTimeout):
        sql.execute(statement)


def test_a_loop_has_any_number_of_turns(sql: SqlSession) -> None:
    sql.execute("DO 'BEGIN FOR i IN 1..1000001 LOOP END LOOP; RAISE NOTICE $$done$$; END'")
    assert sql.notices == ["done"]
