"""Statements that come only once leave little for the garbage collector to visit."""

from __future__ import annotations

import gc
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.executors.rows import executor
from tests.support.sql.database import sql_database

pytestmark = [pytest.mark.slow, pytest.mark.one_worker("looks at the plans of one process")]

JOIN = "SELECT count(*) AS {} FROM item a JOIN item b ON b.grp = a.grp WHERE a.id IN (SELECT id FROM item)"


@pytest.fixture
def sql(monkeypatch: pytest.MonkeyPatch) -> Iterator[SqlSession]:
    monkeypatch.setattr("phantomdb.query.execution.plan_cache.NEWEST_QUERIES", 3)
    monkeypatch.setattr("phantomdb.frontends.sql.plan_cache.CACHED_TREES", 3)
    with sql_database() as session:
        yield session


def run_others(sql: SqlSession, name: str) -> None:
    for number in range(10):
        assert sql.execute(JOIN.format(f"{name}{number}")).scalar() == 5


def test_only_the_newest_keep_their_trees_and_plans(sql: SqlSession) -> None:
    run_others(sql, "first")
    gc.collect()
    kept = gc.get_objects()
    plans = [one for one in kept if type(one) is executor.RowPlan and one._preparer.engine is sql.session.engine]
    texts = [parsed[0] for text, parsed in sql._plans._texts.items() if " AS first" in text]
    assert len(plans) == 3 and [len(texts), sum("node" in vars(one) for one in texts)] == [10, 3]


@pytest.mark.parametrize(("run_count", "plan_count"), [(1, 1), (2, 0)])
def test_a_statement_that_comes_again_is_planned_at_most_twice(
    sql: SqlSession, run_count: int, plan_count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    text, planned, prepare = JOIN.format("again"), [], executor.prepare
    for _ in range(run_count):
        sql.execute(text)
    monkeypatch.setattr(executor, "prepare", lambda *a, **k: (planned.append(a[0].names), prepare(*a, **k))[1])
    for name in ("some", "more"):
        run_others(sql, name)
        assert sql.execute(text).scalar() == 5
    assert planned.count(("again",)) == plan_count


def test_a_cached_plan_does_not_keep_what_assembled_it(sql: SqlSession) -> None:
    run_others(sql, "first")
    gc.collect()
    assemblies = [one for one in gc.get_objects() if type(one) is executor.Assembly]
    assert not [one for one in assemblies if one._subplan.__self__.engine is sql.session.engine]


def test_closing_a_database_frees_its_plans() -> None:
    with phantomdb.open(":memory:") as db:
        for _ in range(3):
            db.sql("SELECT 1 AS until_closed")
    plans = [one for one in gc.get_objects() if type(one) is executor.RowPlan]
    assert ("until_closed",) not in [one._preparer.query.names for one in plans]
