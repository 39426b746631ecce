"""Numerics have the digits after the point that PostgreSQL 15 gives them, wherever they go."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE t (id integer PRIMARY KEY, v numeric, p numeric(10,2));
INSERT INTO t VALUES (1, 10.00, 10), (2, 0.50, 1.5), (3, 1.230, 2.25), (4, NULL, NULL), (5, 100, 3);
"""
CONSTANTS = """
10.00 / 4 -> 2.5000000000000000; 1.0 / 3 -> 0.33333333333333333333; 100000 / 7.0 -> 14285.714285714286
0.00001 / 3 -> 0.000003333333333333333333; 3 / 0.00001 -> 300000.000000000000; 0 / 3.0 -> 0.00000000000000000000
5.0 / 1 -> 5.0000000000000000; 1.10 * 2.0 -> 2.200; 1.5 + 1.25 -> 2.75; 7.50 % 2 -> 1.50
sqrt(2.0) -> 1.414213562373095; sqrt(200000.0) -> 447.2135954999579; sqrt(0.00002) -> 0.0044721359549995794
ln(10.0) -> 2.3025850929940457; ln(0.95) -> -0.051293294387550533; log(100.5) -> 2.0021660617565077
exp(10.5) -> 36315.502674246638; exp(-10.5) -> 0.00002753644934974716; exp(0.0) -> 1.0000000000000000
power(2.0, 10) -> 1024.0000000000000000; power(2.0, 0.5) -> 1.4142135623730950; log(2.0, 100.0) -> 6.6438561897747247
'1.50'::numeric -> 1.50; 1.50::numeric -> 1.50; 1e3 -> 1000; '1.5e-3'::numeric -> 0.0015; 7::numeric(5,2) -> 7.00
"""
ROWS = [
    (
        "SELECT v::text, v || 'x', concat(v, '-', p) FROM t WHERE id < 4 ORDER BY id",
        [("10.00", "10.00x", "10.00-10.00"), ("0.50", "0.50x", "0.50-1.50"), ("1.230", "1.230x", "1.230-2.25")],
    ),
    (
        "SELECT sum(v)::text, max(v)::text, min(v)::text, avg(v)::text, avg(p)::text FROM t",
        [("111.730", "100", "0.50", "27.9325000000000000", "4.1875000000000000")],
    ),
    (
        "SELECT stddev(p)::text, variance(p)::text, var_pop(p)::text FROM t",
        [("3.9230887066188039", "15.3906250000000000", "11.5429687500000000")],
    ),
    (
        "SELECT (v * p)::text, (p / v)::text, coalesce(v, 0)::text, greatest(v, 1)::text FROM t WHERE id = 3",
        [("2.76750", "1.8292682926829268", "1.230", "1.230")],
    ),
    ("SELECT to_json(v)::text, json_build_object('v', v)::text FROM t WHERE id = 2", [("0.50", '{"v" : 0.50}')]),
]


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def test_constants_keep_their_scale(sql: SqlSession) -> None:
    wanted = dict(item.strip().split(" -> ") for item in CONSTANTS.strip().replace("\n", ";").split(";"))
    found = {}
    for expression in wanted:
        [(value, text)] = sql.execute(f"SELECT {expression}, ({expression})::text").fetchall()
        assert f"{value:f}" == text, expression
        found[expression] = text
    assert found == wanted


@pytest.mark.parametrize(("query", "rows"), ROWS)
def test_queries_keep_the_scale_of_numerics(sql: SqlSession, query: str, rows: list[tuple[str, ...]]) -> None:
    assert sql.execute(query).fetchall() == rows


def test_numerics_that_differ_in_trailing_zeros_are_equal(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE u (n numeric UNIQUE); INSERT INTO u VALUES (1.50), (2.0)")
    assert sql.execute("INSERT INTO u VALUES (1.5) ON CONFLICT DO NOTHING").row_count == 0
    assert sql.execute("SELECT n::text FROM u WHERE n = 1.500").fetchall() == [("1.50",)]
    assert sql.execute("SELECT DISTINCT n FROM (VALUES (1.5), (1.50)) AS x (n)").fetchall() == [(Decimal("1.5"),)]
    assert sql.execute("SELECT a.n::text FROM u a JOIN (SELECT 2.00 AS n) b ON a.n = b.n").fetchall() == [("2.0",)]


def test_digits_of_the_first_row_do_not_bind_a_recursive_query(sql: SqlSession) -> None:
    rows = sql.execute(
        "WITH RECURSIVE t (n, x) AS (SELECT 1.0, 100 UNION ALL SELECT n * 1.5, x FROM t WHERE n < 10) SELECT n FROM t"
    ).fetchall()
    assert [str(n.normalize()) for (n,) in rows] == ["1", "1.5", "2.25", "3.375", "5.0625", "7.59375", "11.390625"]


def test_the_vector_executor_shows_the_digits_of_each_row(sql: SqlSession) -> None:
    sql.execute("SET phantomdb.executor = 'vector'")
    found = sql.execute(
        "SELECT a.v, max(a.v) FROM t a FULL JOIN t b ON a.id = b.id + 9 WHERE a.id < 3 GROUP BY a.v ORDER BY a.v"
    ).fetchall()
    sql.execute("RESET phantomdb.executor")
    assert str(found) == "[(Decimal('0.50'), Decimal('0.50')), (Decimal('10.00'), Decimal('10.00'))]"


def test_the_vector_executor_gives_the_digits_of_postgresql(sql: SqlSession) -> None:
    sql.execute("SET phantomdb.executor = vector")
    [(deviation, variance, quotient, _)] = sql.execute(
        "SELECT stddev(v), variance(n), sum(v / 3), string_agg(v::text, ',' ORDER BY v) "
        "FROM (VALUES (0.1, 1), (0.2, 2), (0.4, 4)) AS x (v, n)"
    ).fetchall()
    sql.execute("RESET phantomdb.executor")
    assert (deviation, variance, quotient) == (
        Decimal("0.15275252316519466688"),
        Decimal("2.3333333333333333"),
        Decimal("0.23333333333333333333"),
    )


def test_a_projection_keeps_the_values_of_numeric_columns(sql: SqlSession) -> None:
    found = sql.execute(
        "SELECT v, array_agg(DISTINCT upper(p::text)) FROM t GROUP BY GROUPING SETS ((v), ()) ORDER BY v"
    ).fetchall()
    assert [v for v, _ in found] == [Decimal("0.5"), Decimal("1.23"), Decimal(10), Decimal(100), None, None]


@pytest.fixture(scope="module")
def large() -> Iterator[SqlSession]:
    with sql_database("""CREATE TABLE t AS SELECT i, i % 3 AS g, (i % 3 * 1.5)::numeric(10,2) AS p,
        (i % 3 * 1.50)::numeric AS v FROM generate_series(1, 30000) i""") as session:
        yield session


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "value",
    [
        *["sum(v)", "avg(p)", "sum(p) / 2", "coalesce(sum(p) FILTER (WHERE g = 1), 0)", "round(v, 3)"],
        *["lag(v) OVER (ORDER BY g)", "(SELECT max(v) FROM t)", "(g || '.50')::numeric", "round(p, g)", "g * 1.50"],
    ],
)
def test_a_large_query_shows_the_digits_of_a_small_one(large: SqlSession, value: str) -> None:
    for shown in ("quote_literal({})", "scale({})", "numeric_send({})", "ARRAY[{}]::text"):
        query, answers = f"SELECT {shown.format(value)} FROM t GROUP BY g, p, v ORDER BY g", []
        for executor in ("row", "auto"):
            large.execute(f"SET phantomdb.executor = '{executor}'")
            answers.append(large.execute(query).fetchall())
        assert answers[0] == answers[1], query


@pytest.mark.slow
def test_aggregates_and_parameters_keep_their_zeros(large: SqlSession) -> None:
    for value in ("jsonb_agg(v)", "jsonb_agg(round(v, 2))", "array_agg(v)"):
        assert large.execute(f"SELECT substr({value}::text, 2, 5) FROM t WHERE g = 1").fetchall() == [("1.50,",)]
    assert large.execute("SELECT max(concat(g, $1::numeric)) FROM t", [Decimal("1.50")]).fetchall() == [("21.50",)]


@pytest.mark.slow
def test_an_average_in_a_text_stays_with_the_vector_executor(large: SqlSession) -> None:
    assert "Executor: vector" in str(large.execute("EXPLAIN SELECT avg(p) || ' EUR' FROM t GROUP BY g").fetchall())
