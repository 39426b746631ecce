"""Functions that yield rows, ordered aggregates, WITH: few rows take the row executor, which answers as the other."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError
from tests.support.sql.database import sql_database

QUERIES = [
    "SELECT x FROM generate_series(1, 9, 4) AS s (x)",
    "SELECT i.id, x FROM item i LEFT JOIN LATERAL generate_series(2, i.id) AS s (x) ON true ORDER BY id, x",
    "SELECT v, n FROM unnest(ARRAY['a', NULL, 'b']) WITH ORDINALITY AS u (v, n)",
    (
        "SELECT d::date, count(id) "
        "FROM generate_series(date '2024-01-01', date '2024-01-03', interval '1 day') AS s (d) "
        "LEFT JOIN item ON id = extract(day FROM d) GROUP BY d ORDER BY d"
    ),
    (
        "SELECT grp, string_agg(name, ', ' ORDER BY name DESC), array_agg(price ORDER BY price DESC NULLS LAST, id) "
        "FROM item GROUP BY grp ORDER BY grp"
    ),
    "SELECT jsonb_agg(name ORDER BY id) FILTER (WHERE id > 1) FROM item",
    "SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY id) FROM item",
    "SELECT string_agg(DISTINCT grp::text, '+' ORDER BY grp::text) FROM item",
    "SELECT array_agg(name) FROM item WHERE false",
    "WITH s AS (SELECT grp, sum(id) n FROM item GROUP BY grp) SELECT a.grp, b.n FROM s a, s b ORDER BY 1, 2",
    (
        "WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 9) SELECT a.n FROM r a JOIN r b "
        "ON a.n = 2 * b.n ORDER BY 1"
    ),
    "WITH RECURSIVE r (n) AS (SELECT 1 UNION SELECT n * 3 % 10 FROM r JOIN item ON id = 1) SELECT n FROM r ORDER BY n",
    'SELECT key, value FROM jsonb_each(\'{"a": 1, "b": null}\') ORDER BY key',
]


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("query", QUERIES)
def test_functions_give_the_same_rows_in_both_executors(sql: SqlSession, query: str) -> None:
    found = []
    for executor in ("row", "vector"):
        sql.execute(f"SET phantomdb.executor = {executor}")
        found.append(sql.execute(query).fetchall())
        sql.execute("RESET phantomdb.executor")
    assert found[0] == found[1] and found[0]
    assert "Executor: rows" in str(sql.execute("EXPLAIN " + query).fetchall())


def test_the_state_of_a_sequence_is_read_once_by_the_row_executor(sql: SqlSession) -> None:
    sql.execute("CREATE SEQUENCE counter START 7")
    query = "SELECT last_value, nextval('counter') FROM generate_series(1, 3) n LEFT JOIN counter ON last_value > n"
    assert "Executor: rows" in str(sql.execute("EXPLAIN SELECT last_value FROM counter").fetchall())
    assert sql.execute(query).fetchall() == [(7, 7), (7, 8), (7, 9)]
    assert sql.execute(query).fetchall() == [(9, 10), (9, 11), (9, 12)]


def test_a_long_series_takes_the_vector_executor(sql: SqlSession) -> None:
    query = "SELECT sum(x) FROM generate_series(1, 1000000) AS s (x)"
    assert "Executor: vector" in str(sql.execute("EXPLAIN " + query).fetchall())
    assert sql.execute(query).scalar() == 500_000_500_000


def test_a_step_of_zero_is_refused(sql: SqlSession) -> None:
    with pytest.raises(QueryError, match="step size cannot equal zero"):
        sql.execute("SELECT * FROM generate_series(1, 5, 0)")


@pytest.mark.parametrize(
    ("start", "step"), [("infinity", "1 day"), ("-infinity", "1 day"), ("2021-02-01", "1 mon -28 days")]
)
def test_a_series_that_stands_still_is_refused(sql: SqlSession, start: str, step: str) -> None:
    with pytest.raises(QueryError, match="would never end"):
        sql.execute(f"SELECT * FROM generate_series('{start}'::timestamp, 'infinity', '{step}') LIMIT 5")
