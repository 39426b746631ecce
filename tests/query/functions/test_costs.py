"""What depends only on types or on a template is chosen once, so a row takes few calls of Python functions."""

from __future__ import annotations

import cProfile
from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.sql.database import sql_database

ROWS = 1000
SETUP = f"""
CREATE TABLE x AS SELECT n, 'a ' || n AS s, now() AS t, gen_random_uuid() AS u FROM generate_series(1, {ROWS}) n"""


@pytest.fixture(scope="module")
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        session.execute("SET phantomdb.executor = row")
        yield session


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "calls"),
    [
        ("to_jsonb(x)", 8),
        ("row_to_json(x)", 6),
        ("t::text", 4),
        ("u::text::uuid", 2),
        ("(n || ' seconds')::interval", 6),
        ("concat(s, n)", 4),
        ("format('%s-%s', s, n)", 4),
        ("n / 3.0", 3),
    ],
)
def test_a_row_takes_few_calls(sql: SqlSession, value: str, calls: int) -> None:
    query = f"SELECT count({value}) FROM x WHERE n > $1"
    for skipped in range(1, 4):  # these load modules and make the plan
        sql.execute(query, [skipped]).fetchall()
    with cProfile.Profile() as profile:
        assert sql.execute(query, [0]).fetchall() == [(ROWS,)]
    counts = [entry.callcount for entry in profile.getstats() if not isinstance(entry.code, str)]  # a built-in's name
    assert sum(count for count in counts if count >= ROWS) // ROWS <= calls
