"""Values that DuckDB computes, or gives back, are those of the row executor."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pyarrow as pa
import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.arrow.columns import arrow_type, to_python
from phantomdb.query.errors import DatetimeOutOfRange, DivisionByZero
from phantomdb.query.functions.numbers import arithmetic
from phantomdb.query.library.functions import mathematics
from phantomdb.query.values import DATE, TIMESTAMP, TIMESTAMPTZ, Type
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE t (id serial PRIMARY KEY, n bigint, price numeric(30, 2), free numeric, words text);
INSERT INTO t (n, price, free, words) VALUES (1790000000001, 12.50, 2.5, 'a,b'), (-7, -0.50, -2.5, ''),
    (0, 0, 0.000001, ',,'), (NULL, NULL, NULL, NULL), (9223372036854775807, 1e27, 1e20, 'é'),
    (-86400000, 0.01, -0.4, 'a')
"""


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def in_both(sql: SqlSession, value: str, parameters: list[object]) -> list[list[str]]:
    answers = []
    for executor in ("row", "vector"):
        sql.session.settings.only_executor = executor
        answers.append([repr(row) for row in sql.execute(f"SELECT {value} FROM t ORDER BY id", parameters)])
    return answers


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "parameters"),
    [
        ("floor(n / CAST(86400000 AS numeric)) * 86400000", []),
        ("ceil(n / CAST($1 AS numeric)), trunc(n::numeric / 1000000)", [1000000]),
        ("round(n / $1, 3), (floor(n / $1) + 0.25)::text", [Decimal("700000.5")]),
        ("floor(free), ceil(free), trunc(free), round(free), floor(n::numeric)", []),
        ("div(n, 7), div(n, -86400000), div(-5, 3::numeric + id), div(free, 2)", []),
        ("string_to_array(words, ','), string_to_array(words, ''), string_to_array(words, ',', 'a')", []),
        ("price, md5(words)::uuid, date '0001-01-01' + id, time '23:59:59.999999' - id * interval '1 h'", []),
        ("timestamptz '1969-12-31 23:59:59.5Z' + id * interval '0.25 s'", []),
        ("timestamp '9999-12-31' - id * interval '1 d'", []),
    ],
)
def test_both_executors_give_the_same_objects(sql: SqlSession, value: str, parameters: list[object]) -> None:
    by_rows, by_vectors = in_both(sql, value, parameters)
    assert by_rows == by_vectors


@pytest.mark.parametrize(
    "value",
    [
        "floor(extract(epoch FROM timestamptz '1969-12-31 21:00Z' + id * interval '50 min') / 3600)",
        "div(n, -0.7), div(id * 1.25, 3)",
        "floor(price::numeric(38, 10)), round(price::numeric(38, 10))",
    ],
)
def test_duckdb_computes_whole_numbers_itself(sql: SqlSession, monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    by_rows, _ = in_both(sql, value, [])
    for module in (arithmetic, mathematics):
        monkeypatch.delattr(module, "numeric_in_range")  # which each of the definitions calls
    assert [repr(row) for row in sql.execute(f"SELECT {value} FROM t WHERE id > 0 ORDER BY id")] == by_rows


@pytest.mark.parametrize("value", ["div(7, n)", "7::numeric / n"])
def test_a_divisor_of_zero_is_an_error(sql: SqlSession, value: str) -> None:
    sql.session.settings.only_executor = "vector"
    with pytest.raises(DivisionByZero):
        sql.execute(f"SELECT {value} FROM t WHERE id = 3").fetchall()


@pytest.mark.parametrize(
    ("type_", "number"), [(DATE, 2932897), (DATE, 2**31 - 1), (TIMESTAMP, 2**63 - 1), (TIMESTAMPTZ, -(2**62))]
)
def test_a_moment_beyond_the_years_is_an_error(type_: Type, number: int) -> None:
    with pytest.raises(DatetimeOutOfRange):
        to_python(pa.array([number], arrow_type(type_)), type_)
