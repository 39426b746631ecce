"""DO blocks. tests/postgresql/scripts/blocks.sql has what PostgreSQL says of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.sql.database import sql_database


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        yield session


def test_notices_reach_the_program(sql: SqlSession) -> None:
    sql.execute(
        "DO $$ BEGIN FOR i IN REVERSE 2..1 LOOP RAISE NOTICE '% is %%%, %', '%' || i, i > 1, null; END LOOP; END $$"
    )
    assert sql.notices == ["%2 is %t, <NULL>", "%1 is %f, <NULL>"]


def test_a_function_may_be_named_by_another_type_of_text_as_in_earlier_releases(sql: SqlSession) -> None:
    sql.execute("CREATE FUNCTION f(text) RETURNS int RETURN 1; DROP FUNCTION IF EXISTS f(varchar)")
    sql.execute("ALTER FUNCTION f(name) RENAME TO g; GRANT EXECUTE ON FUNCTION g(varchar) TO PUBLIC")
    assert sql.execute("SELECT g('a')").fetchall() == [(1,)]
    sql.execute("DROP FUNCTION g(varchar)")
    assert sql.execute("SELECT to_regproc('g')").fetchall() == [(None,)]
