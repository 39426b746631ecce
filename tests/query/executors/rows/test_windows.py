"""Window functions of the row executor: the values that the vector executor gives."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from decimal import Decimal

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import InvalidParameterValue
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.slow

SETUP = """
CREATE TABLE t (id integer PRIMARY KEY, g text, k integer, v numeric(8,2), f double precision, b boolean);
INSERT INTO t SELECT i, CASE WHEN i % 7 > 0 THEN 'g' || i % 3 END, CASE WHEN i % 5 > 0 THEN i * 31 % 6 END,
    i * 17 % 23 / 4.0, i / 4.0, i % 2 = 0 FROM generate_series(1, 40) AS s(i)
"""
CALLS = [
    "count(*)",
    "count(k)",
    "sum(k)",
    "avg(k)",
    "min(v)",
    "max(g)",
    "sum(v)",
    "sum(f)",
    "avg(f)",
    "bool_and(b)",
    "sum(k) FILTER (WHERE b)",
    "first_value(id)",
    "last_value(k)",
    "nth_value(id, 2)",
    "row_number()",
    "rank()",
    "dense_rank()",
    "percent_rank()",
    "cume_dist()",
    "ntile(3)",
    "lag(k)",
    "lead(id, 2, 0)",
]
WINDOWS = [
    "",
    "PARTITION BY g",
    "ORDER BY id",
    "PARTITION BY g ORDER BY k, id",
    "PARTITION BY g, b ORDER BY k DESC NULLS LAST, id",
    "ORDER BY v NULLS FIRST, id DESC",
]
FRAMES = [
    "ROWS BETWEEN 2 PRECEDING AND CURRENT ROW",
    "ROWS BETWEEN 1 FOLLOWING AND 3 FOLLOWING",
    "ROWS BETWEEN 3 PRECEDING AND 2 PRECEDING",
    "ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
    "RANGE BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING",
    "GROUPS BETWEEN 1 PRECEDING AND 1 FOLLOWING",
    "RANGE BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING",
]


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def both(sql: SqlSession, query: str) -> None:
    found = []
    for executor in ("row", "vector"):
        sql.execute(f"SET phantomdb.executor = {executor}")
        found.append(sql.execute(query).fetchall())
    assert found[0] == [
        tuple(pytest.approx(value) if isinstance(value, float | Decimal) else value for value in row)
        for row in found[1]
    ], query


@pytest.mark.parametrize("window", WINDOWS)
def test_window_functions_agree_in_both_executors(sql: SqlSession, window: str) -> None:
    # of rows without an order it is open which one is the first
    calls = CALLS if "ORDER" in window else CALLS[:11]
    both(sql, f"SELECT id, {', '.join(f'{call} OVER ({window})' for call in calls)} FROM t ORDER BY id")


@pytest.mark.parametrize(("window", "frame"), list(itertools.product(WINDOWS[2:], FRAMES)))
def test_frames_agree_in_both_executors(sql: SqlSession, window: str, frame: str) -> None:
    calls = CALLS[:14]
    both(sql, f"SELECT id, {', '.join(f'{call} OVER ({window} {frame})' for call in calls)} FROM t ORDER BY id")


def test_several_windows_with_peers_agree_in_both_executors(sql: SqlSession) -> None:
    both(
        sql,
        "SELECT id, rank() OVER w, sum(k) OVER w, count(*) OVER (PARTITION BY b), sum(sum(id)) OVER (ORDER BY id)"
        " FROM t WHERE id < 30 GROUP BY id, k, b WINDOW w AS (ORDER BY k) ORDER BY id",
    )
    both(
        sql,
        "SELECT * FROM (SELECT id, row_number() OVER (PARTITION BY g ORDER BY v, id) AS n FROM t) x "
        "WHERE n = 1 ORDER BY 1",
    )


def test_windows_over_few_rows_take_the_row_executor(sql: SqlSession) -> None:
    sql.execute("SET phantomdb.executor = auto")

    def executor(window: str) -> str:
        return "\n".join(row[0] for row in sql.execute(f"EXPLAIN SELECT sum(k) OVER ({window}) FROM t").fetchall())

    assert "Executor: rows" in executor("ORDER BY id") and "->  Window" not in executor("ORDER BY id").split("\n")[0]
    for window in ("ORDER BY k RANGE 1 PRECEDING", "ORDER BY k ROWS UNBOUNDED PRECEDING EXCLUDE TIES"):
        assert "Executor: rows" in executor(window)  # for so few rows, whatever the frame
    with pytest.raises(InvalidParameterValue):
        sql.execute("SELECT sum(k) OVER (ORDER BY id ROWS ? PRECEDING) FROM t", (-1,))


@pytest.mark.parametrize(
    ("window", "expected"),
    [
        ("ORDER BY id", [(1, 1), (2, 3), (3, 6), (4, 10)]),
        ("ORDER BY id DESC", [(4, 10), (3, 9), (2, 7), (1, 4)]),
        ("ORDER BY g, id", [(1, 1), (2, 3), (3, 6), (4, 10)]),
        ("ORDER BY g, id DESC", [(2, 3), (1, 2), (4, 10), (3, 7)]),
        ("PARTITION BY g ORDER BY id", [(1, 1), (2, 3), (1, 3), (2, 7)]),
        ("ORDER BY g, -id", [(2, 3), (1, 2), (4, 10), (3, 7)]),
    ],
)
def test_a_window_sorts_unless_the_key_has_its_order(window, expected):
    with phantomdb.open(":memory:") as db:
        db.sql(
            "CREATE TABLE t (g int, id int, PRIMARY KEY (g, id)); INSERT INTO t VALUES (0, 1), (0, 2), (1, 3), (1, 4)"
        )
        calls = f"rank() OVER ({window}), sum(id) OVER ({window}), count(*) OVER (ORDER BY g, id)"
        rows = db.sql(f"SELECT id, {calls} FROM t").fetchall()
        assert sorted(rows) == [(number, *values, number) for number, values in enumerate(expected, 1)]
