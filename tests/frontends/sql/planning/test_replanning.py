"""When a repeated query is planned again."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.execution.plan_cache import PreparedQuery
from phantomdb.query.planning import statistics

pytestmark = pytest.mark.variants("sharded")


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with phantomdb.open(":memory:") as db:
        made = SqlSession(db.session())
        made.execute("CREATE TABLE t (a integer, b integer, n integer, PRIMARY KEY (a, b))")
        made.execute("INSERT INTO t SELECT i / 5, i % 5, 1 FROM generate_series(0, 5999) AS g(i)")
        yield made
        made.session.close()


def prepared(sql: SqlSession, text: str, parameters: tuple[int, ...]) -> PreparedQuery:
    sql.execute(text, parameters)
    fast = sql.cached(text, parameters)
    assert fast and fast.direct and fast.direct.query
    return fast.direct.query


def test_a_query_leaves_the_vector_executor_when_its_table_has_shrunk(sql: SqlSession) -> None:
    text = "SELECT sum(n) FROM t WHERE abs(n) < ?"
    query = prepared(sql, text, (9,))
    assert query.is_for_vector
    sql.execute("DELETE FROM t WHERE a >= 2")
    assert sql.execute(text, (9,)).fetchall() == [(10,)]
    assert not query.is_for_vector


def test_a_plan_that_reads_what_it_expects_outlasts_more_changes(
    sql: SqlSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.query.execution.plan_cache.PROVEN_CHANGES", 50_000)
    query = prepared(sql, "SELECT sum(n) FROM t WHERE a = ?", (1,))
    first = query.row_plan()
    kept = []
    for _ in range(10):
        sql.execute("UPDATE t SET n = n + 1")
        kept.append(query.row_plan() is first)
    assert all(kept[:-2]) and not kept[-1]


def test_a_plan_that_has_not_run_during_many_changes_is_made_again(sql: SqlSession) -> None:
    query = prepared(sql, "SELECT sum(n) FROM t WHERE a = ?", (1,))
    first = query.row_plan()
    for _ in range(3):
        sql.execute("UPDATE t SET n = n + 1")
    assert query.row_plan() is not first


def test_a_plan_that_reads_more_is_made_again(sql: SqlSession) -> None:
    text = "SELECT sum(n) FROM t WHERE a = ?"
    query = prepared(sql, text, (1,))
    first = query.row_plan()
    sql.execute("INSERT INTO t SELECT 1, i, 1 FROM generate_series(5, 1999) AS g(i)")
    assert sql.execute(text, (1,)).fetchall() == [(2000,)]
    assert query.row_plan() is not first


def test_updates_renew_the_statistics_of_columns_without_a_count(
    sql: SqlSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    cache, table = sql.session.engine.statistics, sql.session.catalog.table(sql.session.engine.table_ids(["t"])[0])
    samples: list[object] = []
    sample_of = statistics.sample_of
    monkeypatch.setattr(statistics, "sample_of", lambda *arguments: samples.append(0) or sample_of(*arguments))
    assert cache.of(table).row_count == 6000
    samples.clear()
    sql.execute("UPDATE t SET n = NULL")
    after = cache.of(table)
    assert (after.row_count, samples) == (6000, [])
    column = after.column(table.columns[2].id)
    assert column is not None and column.null_fraction == 1
    sql.execute("DELETE FROM t WHERE a >= 200")
    assert cache.of(table).row_count == 1000
