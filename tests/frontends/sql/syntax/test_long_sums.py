"""Sums of hundreds of terms are computed, and errors in them are where they were written."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax import long_sums
from phantomdb.query.errors import QueryError
from tests.support.sql.database import sql_database

WIDTH = 600


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(
        f"CREATE TABLE t ({', '.join(f'c{n} integer' for n in range(WIDTH))}); "
        f"INSERT INTO t VALUES ({', '.join(map(str, range(WIDTH)))})"
    ) as session:
        yield session


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("term", "value"),
    [
        ("c{0}", lambda n: n),
        ("{0} * c{0}", lambda n: n * n),
        ("coalesce(t.c{0}, 0)", lambda n: n),
        ("c{0} / 2 - 1", lambda n: n // 2 - 1),
        ("-c{0}", lambda n: -n),
        ("(c{0} + 1)", lambda n: n + 1),
        ("CASE WHEN c{0} > 5 AND c0 + 1 = 1 THEN 1 ELSE 2 END", lambda n: 1 if n > 5 else 2),
        ("c{0}::text::integer", lambda n: n),
        ("length('a, + (' || c{0})", lambda n: 6 + len(str(n))),
    ],
)
def test_long_sums_give_the_right_total(sql: SqlSession, term: str, value: object) -> None:
    assert callable(value)
    text = " + ".join(term.format(n) for n in range(WIDTH))
    total = sum(value(n) for n in range(WIDTH))
    assert sql.execute(f"SELECT {text} AS total, 1 + 1 FROM t WHERE c0 + {text} = {total}").fetchall() == [(total, 2)]


@pytest.mark.slow
def test_a_sum_of_thousands_of_terms_is_computed(sql: SqlSession) -> None:
    assert sql.execute(f"SELECT {' + '.join(['c2'] * 5000)} FROM t").scalar() == 10_000


def test_a_short_sum_is_not_regrouped() -> None:
    assert long_sums.grouped("SELECT " + " + ".join(["x"] * 200)) is None
    assert long_sums.grouped("SELECT " + ", ".join(["x + 1"] * 300)) is None


def test_an_error_in_a_long_sum_has_its_position(sql: SqlSession) -> None:
    text = "SELECT " + " + ".join(f"c{n}" for n in range(WIDTH)) + " + cents FROM t"
    with pytest.raises(QueryError) as caught:
        sql.execute(text)
    assert caught.value.position == text.index("cents") + 1
