"""NaN and infinity among numerics: PostgreSQL 15's results, whatever way a statement takes."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import FeatureNotSupported, NumericTooWide, NumericValueOutOfRange, QueryError
from tests.support.sql.database import sql_database

NAN, INFINITY = Decimal("NaN"), Decimal("Infinity")
SETUP = """
CREATE TABLE t (id integer PRIMARY KEY, n numeric, m numeric(6,2));
INSERT INTO t VALUES (1, 'NaN', 'nan'), (2, 'inf', 1), (3, '-Infinity', 2), (4, 5, 3), (5, NULL, NULL);
"""
# Expressions over a = NaN, b = infinity, c = -infinity; the text of the value, or the error's SQLSTATE.
VALUES = """
a + 1 -> NaN; b + 1 -> Infinity; b + c -> NaN; b - b -> NaN; b - c -> Infinity; b * 0 -> NaN; b * c -> -Infinity
1 / b -> 0; b / -2 -> -Infinity; b / c -> NaN; a / 0 -> NaN; 5 % b -> 5; b % 5 -> NaN; b / 0 -> 22012; b % 0 -> 22012
-a -> NaN; -b -> -Infinity; abs(c) -> Infinity; sign(a) -> NaN; sign(c) -> -1; round(b) -> Infinity; round(a, 2) -> NaN
trunc(c, 1) -> -Infinity; ceil(b) -> Infinity; floor(a) -> NaN; div(b, 2) -> Infinity; gcd(a, 1) -> NaN
sqrt(b) -> Infinity; exp(b) -> Infinity; exp(c)::text -> 0; ln(b) -> Infinity; log(a) -> NaN; log(2, b) -> Infinity
log(b, 2) -> 0; log(b, b) -> NaN; sqrt(c) -> 2201F; ln(c) -> 2201E
a ^ 0 -> 1; 1 ^ a -> 1; 2 ^ a -> NaN; 2 ^ b -> Infinity; 0.5 ^ b -> 0; 2 ^ c -> 0; (-1) ^ b -> 1; 0 ^ c -> 2201F
c ^ 3 -> -Infinity; c ^ 2 -> Infinity; b ^ -1 -> 0; c ^ 0.5 -> 2201F
scale(a) -> None; trim_scale(b) -> Infinity; to_char(a, '9999') -> '  NaN'; to_jsonb(b) -> Infinity
width_bucket(b, 0, 10, 5) -> 6; width_bucket(a, 0, 10, 5) -> 2201G; width_bucket(1, c, 10, 5) -> 2201G
a = a -> True; a > b -> True; b > 1e300 -> True; c < -1e300 -> True; greatest(a, b, 1) -> NaN; a IN (1, 'NaN') -> True
a::double precision -> nan; b::double precision -> inf; 'inf'::real::numeric -> Infinity; a::text -> NaN
a::numeric(5,2) -> NaN; b::numeric(5,2) -> 22003; a::integer -> 0A000; b::bigint -> 0A000
"""


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def outcome(sql: SqlSession, expression: str) -> str:
    try:
        [(value,)] = sql.execute(
            f"SELECT {expression} FROM (SELECT 'NaN'::numeric AS a, 'Infinity'::numeric AS b, "
            "'-inf'::numeric AS c) AS given"
        ).fetchall()
    except QueryError as error:
        return error.sqlstate
    return repr(value) if isinstance(value, str) and " " in value else str(value)


def test_expressions_give_postgresqls_results(sql: SqlSession) -> None:
    wanted = dict(item.strip().split(" -> ") for item in VALUES.strip().replace("\n", ";").split(";"))
    assert {expression: outcome(sql, expression) for expression in wanted} == wanted


def ids(sql: SqlSession, rest: str) -> list[int]:
    return [row[0] for row in sql.execute(f"SELECT id FROM t {rest}").fetchall()]


def test_nan_and_infinity_sort_and_group_alike_with_an_index(sql: SqlSession) -> None:
    for _ in range(2):
        assert ids(sql, "ORDER BY n") == [3, 4, 2, 1, 5]
        assert ids(sql, "WHERE n > 5 ORDER BY n DESC") == [1, 2]
        assert ids(sql, "WHERE n = 'NaN'") == [1] and ids(sql, "WHERE n <= '-inf'") == [3]
        found = sql.execute("SELECT max(n), min(n), count(DISTINCT n) FROM t").fetchone()
        assert str(found) == str((NAN, -INFINITY, 4))
        sql.execute("CREATE INDEX IF NOT EXISTS t_n ON t (n)")


def test_aggregates_pass_on_nan_and_infinity(sql: SqlSession) -> None:
    def of(aggregates: str, where: str) -> list[str]:
        return list(map(str, sql.execute(f"SELECT {aggregates} FROM t WHERE {where}").fetchone() or ()))

    every = "sum(n), avg(n), stddev(n), var_pop(n)"
    assert of(every, "true") == of(every, "id IN (2, 3)") == of(every, "id IN (1, 4)") == ["NaN"] * 4
    assert of(every, "id IN (2, 4)") == ["Infinity", "Infinity", "NaN", "NaN"]
    assert of("sum(m), max(m)", "true") == ["NaN", "NaN"]


def test_special_parameters_work_on_both_paths(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE p (id integer PRIMARY KEY, n numeric, m numeric(6,2))")
    for number in range(3):
        sql.execute("INSERT INTO p VALUES (?, ?, ?)", (number, INFINITY, NAN))
        for wrong, error in ((INFINITY, NumericValueOutOfRange), (Decimal("sNaN"), FeatureNotSupported)):
            with pytest.raises(error):
                sql.execute("INSERT INTO p VALUES (?, ?, ?)", (10 + number, NAN, wrong))
    assert str(sql.execute("SELECT n, m FROM p").fetchall()) == str([(INFINITY, NAN)] * 3)
    assert sql.execute("SELECT count(*) FROM p WHERE m = ? AND n = ?", (NAN, INFINITY)).fetchone() == (3,)


def test_numeric_nan_sorts_by_default_and_is_refused_by_the_vector_executor(sql: SqlSession) -> None:
    query = "SELECT id, row_number() OVER (ORDER BY n) FROM t ORDER BY 2"
    assert [row[0] for row in sql.execute(query).fetchall()] == [3, 4, 2, 1, 5]
    sql.session.settings.only_executor = "vector"
    try:
        with pytest.raises(NumericTooWide, match="NaN"):
            sql.execute(query)
    finally:
        sql.session.settings.only_executor = None
    assert str(sql.stream("SELECT n FROM t WHERE id = 1", lambda rows: rows.fetchall())) == str([(NAN,)])
