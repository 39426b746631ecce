"""A clause that changes what a statement means is obeyed, refused, or warned of."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE item (id int, name text); INSERT INTO item VALUES (1, 'a');
            CREATE UNIQUE INDEX ON item (name) WHERE id > 5;
            CREATE TABLE part (a int, b int) PARTITION BY LIST (a); CREATE TABLE rest PARTITION OF part DEFAULT""")
        yield SqlSession(db.session())


@pytest.mark.parametrize(
    ("predicate", "stated"), [("WHERE id < 3", "id = 0 OR id = 2"), ("", "id > 5"), ("WHERE id > 0", "id > 5")]
)
def test_on_conflict_takes_the_widest_index_that_is_implied(sql: SqlSession, predicate: str, stated: str) -> None:
    sql.execute(f"CREATE UNIQUE INDEX ON item (name) {predicate}")
    sql.execute(f"INSERT INTO item VALUES (2, 'a') ON CONFLICT (name) WHERE {stated} DO UPDATE SET id = 2")
    assert sql.execute("TABLE item").fetchall() == [(2, "a")]


@pytest.mark.parametrize(
    ("statement", "code"),
    [
        ("INSERT INTO item VALUES (1) ON CONFLICT (name) WHERE id > 5 OR name = 'a' DO NOTHING", "42P10"),
        ("INSERT INTO item VALUES (1) ON CONFLICT (name) WHERE id > 4 DO NOTHING", "42P10"),
        ("ALTER TABLE item ALTER nothing SET STATISTICS 5", "42703"),
        ("ALTER TABLE ONLY part DROP b", "42P16"),
        ("ALTER TABLE ONLY part ADD c int", "42P16"),
        ("ALTER TABLE ONLY part ALTER b SET DEFAULT 1", "0A000"),
        ("CREATE TABLE turned (b int, a int); ALTER TABLE part ATTACH PARTITION turned FOR VALUES IN (1)", "0A000"),
        ("SELECT rank() FILTER (WHERE id = 2) OVER () FROM item", "0A000"),
    ],
)
def test_a_clause_that_cannot_hold_is_refused(sql: SqlSession, statement: str, code: str) -> None:
    with pytest.raises(QueryError) as raised:
        sql.execute(statement)
    assert raised.value.sqlstate == code


def test_a_variable_has_its_collation(sql: SqlSession) -> None:
    sql.execute("""CREATE FUNCTION f() RETURNS bool LANGUAGE plpgsql AS $$
        DECLARE a text COLLATE "en-x-icu" := 'a'; BEGIN RETURN a < 'B'; END $$""")
    assert sql.execute("SELECT f()").scalar() is True
