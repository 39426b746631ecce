"""Numerics have the same digits in a large table as in a small one, wherever a program can tell."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from tests.support.tables.copied import ask, session_of

pytestmark = pytest.mark.slow

ROWS = 6000


@pytest.fixture(scope="module")
def large() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, m numeric(12,2), n numeric, third numeric)")
        db.sql(
            "INSERT INTO t SELECT i, i * 0.01, CASE i WHEN 1 THEN 0.123456 ELSE 1.50 END "
            "FROM generate_series(1, $1) AS g(i)",
            [ROWS],
        )
        db.sql("UPDATE t SET third = m / 3; ANALYZE")
        yield db


def executor_of(db: phantomdb.Database, text: str) -> str:
    return next(line.split()[1] for (line,) in db.sql(f"EXPLAIN {text}") if line.startswith("Executor"))


def exact(db: phantomdb.Database, text: str) -> list[Any]:
    return ask(db, text, session_of(db, "row"))


@pytest.mark.parametrize(
    "text",
    [
        "SELECT count(*) FROM t WHERE third <> m / 3",
        "SELECT count(*) FROM t WHERE third IS DISTINCT FROM m / 3 + 0",
        "SELECT count(*) FROM (SELECT third, m / 3 AS q FROM t) AS s WHERE q < third",
    ],
)
def test_a_quotient_equals_the_one_that_was_stored(large: phantomdb.Database, text: str) -> None:
    assert large.sql(text).fetchall() == [(0,)]
    assert executor_of(large, text) == "vector"


@pytest.mark.parametrize(
    "text",
    [
        "SELECT count(*) FROM t WHERE n::text = '1.50'",
        "SELECT max(n || ' EUR') FROM t",
        "SELECT max(concat(n)) FROM t",
        "SELECT min(scale(n)) FROM t",
        "SELECT max(to_jsonb(n)::text) FROM t",
        "SELECT min((m / 3)::text) FROM t",
        "SELECT max(string_agg) FROM (SELECT string_agg(n::text, '') FROM t GROUP BY id) AS s",
    ],
)
def test_a_query_that_shows_digits_gets_those_of_each_row(large: phantomdb.Database, text: str) -> None:
    assert repr(large.sql(text).fetchall()) == repr(exact(large, text))
    assert executor_of(large, text) == executor_of(large, f"ANALYZE {text}") == "vector"


@pytest.mark.parametrize(
    "value",
    [
        "round(avg(m), 1)::text",
        "round(stddev(m), 8)",
        "round(max(n), 3) || ' EUR'",
        "sum(round(n, 3))",
        "trunc(avg(m), 1)::text",
        "round(sum(n), -1)::text",
        "max(round(m / 7, 5))",
        "round(avg(m), 4) * 1.0",
        "count(*) FILTER (WHERE m / 3 > 1 AND n > 1)",
        "sum(m / 3000000000000000000)",
        "max(m::text)",
        "format('%s', round(max(n), 3))",
        "concat(round(max(n), 3), 'x')",
        "to_jsonb(round(max(n), 3))::text",
        "to_char(round(max(n), 3), '9.9999')",
        "jsonb_build_object('a', round(max(n), 3))::text",
    ],
)
def test_aggregates_of_numerics_stay_exact_on_the_vector_executor(large: phantomdb.Database, value: str) -> None:
    text = f"SELECT {value} FROM t"
    assert repr(large.sql(text).fetchall()) == repr(exact(large, text))
    assert executor_of(large, text) == "vector"


@pytest.mark.parametrize(
    "change",
    [
        "CREATE TABLE c AS {}",
        "CREATE MATERIALIZED VIEW c AS {}",
        "CREATE TABLE c (id int, x numeric); INSERT INTO c {}",
        "CREATE TABLE c (id int, x numeric); WITH added AS (INSERT INTO c {} RETURNING id) SELECT count(*) FROM added",
        (
            "CREATE TABLE c (id int, x numeric); INSERT INTO c SELECT id FROM t; UPDATE c SET x = s.x FROM ({}) AS s "
            "WHERE s.id = c.id; DELETE FROM c WHERE x IS NULL"
        ),
    ],
)
@pytest.mark.parametrize("source", ["SELECT id, n AS x FROM t", "SELECT id % 2 AS id, avg(n) AS x FROM t GROUP BY 1"])
def test_numerics_stored_from_a_query_keep_their_scale(large: phantomdb.Database, change: str, source: str) -> None:
    sql = session_of(large, None)
    sql.execute(f"BEGIN; {change.format(source)}")
    try:
        sql.session.settings.only_executor = "row"
        stored, wanted = (
            ask(large, f"SELECT * FROM {rows} WHERE id > 0 ORDER BY id LIMIT 3", sql)
            for rows in ("c", f"({source}) AS s")
        )
        assert repr(stored) == repr(wanted)
    finally:
        sql.execute("ROLLBACK")


def test_the_vector_executor_gets_the_report_below_what_it_cannot_answer(large: phantomdb.Database) -> None:
    groups = "SELECT sum(n * k) AS s FROM t, generate_series(1, 4) k GROUP BY id % 3"
    text = f"SELECT array_agg(s ORDER BY s) FROM ({groups}) g"
    assert repr(large.sql(text).fetchall()) == repr(exact(large, text))
    assert executor_of(large, text) == executor_of(large, f"ANALYZE {text}") == "rows"
    assert sum("Separate Query" in line for (line,) in large.sql(f"EXPLAIN {text}")) == 1
