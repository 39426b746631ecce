"""A sort below LIMIT drops rows early, and gives the same page as a sort of all rows."""

from __future__ import annotations

import tracemalloc
from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.sql.database import sql_database


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        session.execute("CREATE TABLE wide (id int PRIMARY KEY, a int, few int, rare text, f float8, body text)")
        session.execute("""INSERT INTO wide SELECT n, n * 389 % 701, nullif(n % 5, 0),
            CASE WHEN n % 90 = 0 THEN n::text END, CASE WHEN n % 99 = 0 THEN 'NaN' ELSE sin(n) END, repeat('x', 2000)
            FROM generate_series(1, 700) n""")
        session.session.settings.only_executor = "rows"
        yield session


@pytest.mark.slow
@pytest.mark.parametrize("key", ["a", "-id", "few", "rare", "f", "f::numeric", "ARRAY[few, a]", "to_jsonb(few)"])
@pytest.mark.parametrize("direction", ["", "DESC", "NULLS FIRST", "DESC NULLS LAST", ", a DESC"])
def test_a_page_is_a_slice_of_all_rows(sql: SqlSession, key: str, direction: str) -> None:
    text = f"SELECT id FROM wide ORDER BY {key} {direction}"
    rows = sql.execute(text).fetchall()
    for count, offset in ((1, 0), (20, None), (3, 150), (0, 5), (None, 5), (1 << 62, 1)):
        page = sql.execute(f"{text} LIMIT $1::bigint OFFSET $2::bigint", [count, offset]).fetchall()
        assert page == rows[offset:][:count]


def test_ties_and_counts_of_outer_rows_get_all_their_rows(sql: SqlSession) -> None:
    assert len(sql.execute("SELECT id FROM wide ORDER BY few FETCH FIRST 2 ROWS WITH TIES").fetchall()) == 140
    text = "SELECT ARRAY(SELECT a FROM wide ORDER BY a LIMIT n) FROM generate_series(1, 3) n"
    assert sql.execute(text).fetchall() == [([1],), ([1, 2],), ([1, 2, 3],)]


@pytest.mark.one_worker("looks at the memory of one process")
def test_a_page_does_not_hold_all_rows(sql: SqlSession) -> None:
    text = "SELECT body FROM wide ORDER BY a LIMIT 5"
    sql.execute(text)
    tracemalloc.start()
    try:
        sql.execute(text)
        assert tracemalloc.get_traced_memory()[1] < 700 * 2000 / 2
    finally:
        tracemalloc.stop()
