"""DO blocks. tests/postgresql/scripts/blocks.sql has what PostgreSQL says of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.routines import run
from phantomdb.query.errors import InsufficientPrivilege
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


def test_a_repeated_block_is_compiled_once(sql: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    block = "DO $$ DECLARE n int := 1; BEGIN n := n + 1; UPDATE item SET grp = grp + n WHERE id = 1; END $$"
    sql.execute(block)
    monkeypatch.delattr(run, "compiled")
    sql.execute(block)
    assert sql.execute("SELECT grp FROM item WHERE id = 1").fetchall() == [(14,)]


def test_a_repeated_block_means_the_tables_of_its_session() -> None:
    block = "DO $$ DECLARE r t; BEGIN SELECT * INTO r FROM t; RAISE NOTICE '%', r; END $$"
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        first, temporary = SqlSession(db.session()), SqlSession(db.session())
        first.execute("CREATE DATABASE second")
        second = SqlSession(db.session("second"))
        first.execute("CREATE TABLE t AS SELECT 1 AS a")
        second.execute("CREATE TABLE t AS SELECT 'second' AS b")
        temporary.execute("CREATE TEMP TABLE t AS SELECT 2 AS a, 3 AS b")
        for sql, shown in [(first, "(1)"), (second, "(second)"), (temporary, "(2,3)")] * 2:
            sql.execute(block)
            assert sql.notices == [shown]
        first.execute("ALTER TABLE t ADD b int DEFAULT 4")
        first.execute(block)
        assert first.notices == ["(1,4)"]


def test_a_repeated_block_has_the_rights_of_its_session(sql: SqlSession) -> None:
    block = "DO $$ BEGIN PERFORM FROM item WHERE id = 1; END $$"
    sql.execute(f"CREATE ROLE clerk; {block}; {block}; SET ROLE clerk")
    with pytest.raises(InsufficientPrivilege):
        sql.execute(block)
