"""Texts of several statements are one transaction, as PostgreSQL has it, unless they begin and end some themselves."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core._ext.storage.concurrency import WriteSetProbe
from phantomdb.core.errors import LimitExceeded
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.errors import QueryError
from phantomdb.query.result import Result
from tests.support.sql.database import sql_database


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database("CREATE TABLE t (a integer PRIMARY KEY)") as session:
        yield session


def kept(sql: SqlSession) -> list[int]:
    return [a for (a,) in sql.execute("SELECT a FROM t ORDER BY a").fetchall()]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "sqlstate", "expected"),
    [
        ("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)", "", [1, 2]),
        ("INSERT INTO t VALUES (1); INSERT INTO t VALUES (1)", "23505", []),
        ("INSERT INTO t VALUES (1); SELECT 1 / 0", "22012", []),
        ("CREATE TABLE u (a integer); INSERT INTO t VALUES (1); DROP TABLE missing", "42P01", []),
        ("INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (2); SELECT 1 / 0", "22012", [1]),
        ("INSERT INTO t VALUES (1); ROLLBACK; INSERT INTO t VALUES (2)", "", [2]),
        ("INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); ROLLBACK", "", []),
        (
            "INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); COMMIT; INSERT INTO t VALUES (2)",
            "23505",
            [1, 2],
        ),
        ("BEGIN; INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (2); INSERT INTO t VALUES (2)", "23505", [1]),
        ("INSERT INTO t VALUES (1); SAVEPOINT a; INSERT INTO t VALUES (2)", "25P01", []),
        ("INSERT INTO t VALUES (1); VACUUM t; INSERT INTO t VALUES (2); SELECT 1 / 0", "22012", [1]),
        ("INSERT INTO t VALUES (1); DISCARD ALL; INSERT INTO t VALUES (2); SELECT 1 / 0", "22012", [1]),
        ("INSERT INTO t VALUES (1); DISCARD TEMP; DISCARD PLANS; DISCARD SEQUENCES; SELECT 1 / 0", "22012", []),
    ],
)
def test_an_error_undoes_the_statements_of_its_transaction(
    sql: SqlSession, text: str, sqlstate: str, expected: list[int]
) -> None:
    found = ""
    try:
        sql.execute(text)
    except QueryError as error:
        found = error.sqlstate
    assert found == sqlstate
    assert not sql.session.in_transaction
    assert kept(sql) == expected
    assert sql.execute("SELECT to_regclass('u')::text").fetchall() == [(None,)]


def test_begin_cannot_set_the_isolation_level_after_a_query_in_the_same_text(sql: SqlSession) -> None:
    sql.execute("INSERT INTO t VALUES (1); BEGIN READ ONLY; SELECT a FROM t; COMMIT")
    with pytest.raises(QueryError, match="before the first query"):
        sql.execute("INSERT INTO t VALUES (2); BEGIN ISOLATION LEVEL READ COMMITTED; COMMIT")
    assert kept(sql) == [1]


def test_a_text_inside_a_transaction_is_part_of_it(sql: SqlSession) -> None:
    sql.execute("BEGIN; INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
    sql.execute("INSERT INTO t VALUES (3); INSERT INTO t VALUES (4)")
    assert sql.session.in_transaction
    sql.execute("ROLLBACK")
    assert kept(sql) == []


def test_a_text_that_meets_a_conflict_runs_again(sql: SqlSession) -> None:
    other = SqlSession(sql.session.another())
    sql.execute("CREATE TABLE n (a integer); INSERT INTO n VALUES (0); CREATE SEQUENCE runs")
    execute, runs = sql.run, []

    def run(statement: object, *arguments: object) -> object:
        result = execute(statement, *arguments)  # type: ignore[arg-type]
        if not runs:
            runs.append(other.execute("UPDATE n SET a = a + 10"))
        return result

    sql.run = run  # type: ignore[assignment, method-assign]
    sql.execute("UPDATE n SET a = a + 1; UPDATE n SET a = a * 2")
    assert sql.execute("SELECT a FROM n").fetchall() == [(22,)]


def test_a_text_may_exceed_the_memory_of_a_transaction() -> None:
    with phantomdb.open(
        "/db",
        file_system=phantomdb.core.storage.filesystems.MemoryFileSystem(),
        durability="none",
        memtable_bytes=1 << 20,
    ) as db:
        sql = SqlSession(db.session())
        rows = "INSERT INTO t SELECT n, repeat('x', 100) FROM generate_series({}, {}) n"
        sql.execute(f"CREATE TABLE t (a integer, b text); {rows.format(1, 3000)}; {rows.format(3001, 6000)}")
        assert sql.notices == []  # it is one transaction all the same
        assert sql.execute("SELECT count(*) FROM t").fetchall() == [(6000,)]


def test_only_a_full_write_set_lets_a_text_commit_its_statements_one_by_one(
    sql: SqlSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only a replicated database cannot spill its writes, so a small write set of the engine raises the error here."""
    run_part = sql.run_part

    def overflowing(statement: Statement) -> Result:
        if "(2)" in statement.text and sql.session.in_transaction:
            WriteSetProbe(limit_bytes=1).put(b"key", b"value")
        if "(4)" in statement.text:
            raise LimitExceeded("a key is too long")
        return run_part(statement)

    monkeypatch.setattr(sql, "run_part", overflowing)
    sql.execute("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)")
    assert "committed one by one" in sql.notices[-1]
    with pytest.raises(LimitExceeded):
        sql.execute("INSERT INTO t VALUES (3); INSERT INTO t VALUES (4)")
    assert kept(sql) == [1, 2]


def test_statements_that_differ_in_constants_share_a_plan(sql: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    def text(number: int) -> str:
        return f"INSERT INTO t VALUES ({number}); UPDATE t SET a = -a WHERE a = {number}"

    for number in (1, 2, 3):
        sql.execute(text(number))
    with monkeypatch.context() as patch:
        if sql.session.engine.shortcuts.are_on:
            patch.delattr(Statement, "node")  # nothing is parsed any more
        sql.execute(text(4))
    assert kept(sql) == [-4, -3, -2, -1]


def test_an_error_of_a_shared_plan_has_its_position_in_the_whole_text(sql: SqlSession) -> None:
    for number in (1, 20, 300, 4000):
        with pytest.raises(QueryError) as raised:
            sql.execute(text := f"INSERT INTO t VALUES ({number}); DELETE FROM t WHERE a = {number} AND missing")
        assert raised.value.position == text.index("missing") + 1
    assert kept(sql) == []
