"""DO blocks. tests/postgresql/scripts/blocks.sql has what PostgreSQL says of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.core.errors.statements import FeatureNotSupported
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


@pytest.mark.parametrize(
    "statement",
    [
        "COMMIT",
        "ROLLBACK",
    ],
)
def test_commit_and_rollback_in_a_do_block_are_refused(sql: SqlSession, statement: str) -> None:
    with pytest.raises(FeatureNotSupported):
        sql.execute(f"DO $$ DECLARE i int; BEGIN {statement}; END $$")


@pytest.mark.parametrize(
    ("first", "second", "is_told"),
    [("text", "name", True), ("varchar[]", "text[]", True), ("varchar", "varchar(9)", False), ("text", "text", False)],
)
def test_replacing_a_function_by_one_for_another_type_of_text_gives_a_notice(
    sql: SqlSession, first: str, second: str, is_told: bool
) -> None:
    for type_ in (first, second):
        sql.execute(f"CREATE OR REPLACE FUNCTION f({type_}) RETURNS int RETURN 1")
    assert ["count as one type" in notice for notice in sql.notices] == [True] * is_told
