"""The settings `plpgsql.*`. tests/postgresql/scripts/settings_of_plpgsql.sql has what PostgreSQL says of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import AssertFailure, InsufficientPrivilege
from tests.support.sql.database import sql_database

WIDTHS = "number of source and target fields in assignment does not match"


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database() as session:
        session.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1), (2, 2)")
        yield session


def test_extra_warnings_reach_the_program(sql: SqlSession) -> None:
    sql.execute("SET plpgsql.extra_warnings = 'all'")
    sql.execute(
        "CREATE FUNCTION f(a int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE a int; r t; BEGIN "
        "SELECT id INTO a FROM t ORDER BY id; SELECT 1 INTO r; RETURN a; END $$"
    )
    assert sql.notices == ['variable "a" shadows a previously defined variable']
    for _ in range(5):
        assert sql.execute("SELECT f(0)").fetchall() == [(1,)]
        assert sql.notices == ["query returned more than one row", WIDTHS]


def test_a_repeated_change_follows_check_asserts(sql: SqlSession) -> None:
    sql.execute(
        "CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ASSERT new.n > 0; RETURN new; END $$;"
        "CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f(); SET plpgsql.check_asserts = off"
    )
    for _ in range(5):
        sql.execute("UPDATE t SET n = 0 WHERE id = 1")
    sql.execute("RESET ALL")
    with pytest.raises(AssertFailure):
        sql.execute("UPDATE t SET n = 0 WHERE id = 1")


def test_only_the_admin_changes_what_ambiguous_names_mean(sql: SqlSession) -> None:
    sql.execute("CREATE ROLE clerk; SET ROLE clerk; SET plpgsql.variable_conflict = error")
    with pytest.raises(InsufficientPrivilege, match="variable_conflict"):
        sql.execute("SET plpgsql.variable_conflict = use_column")
